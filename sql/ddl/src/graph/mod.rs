//! `CREATE` and `ALTER PROPERTY GRAPH`, with the traversal indexes.

mod draft;

use super::Schema;
use super::errors::fail;
use super::names::Target;
use draft::Draft;
use std::sync::Arc;
use trandb_sql_catalog::definitions::graph::Element;
use trandb_sql_catalog::definitions::{Catalog, Object, Relation, View};
use trandb_sql_catalog::encoding::{check_type, is_exact};
use trandb_sql_expr::functions::Environment;
use trandb_sql_planner::bind::graph::{Term, elements_of, stored_form};
use trandb_sql_planner::bind::{is_valid, kept_query, map_definitions};
use trandb_sql_types::error::{Result, state};
use trandb_sql_types::parse::ast::{
    AlterGraph, CreateIndex, ElementTable, IndexKey, ObjectKind, QualifiedName, SortBy,
};

/// Returns a record with the definition of a draft.
fn record_of(draft: &Draft<'_>, view: View) -> Result<View> {
    draft.check_labels()?;
    let (graph, query) = stored_form(&draft.elements)?;
    let (query, needs) = kept_query(&query, &view.name, Vec::new(), draft.environment)?;
    Ok(View {
        query,
        needs,
        columns: draft.property_types()?,
        collations: draft.property_collations()?,
        dependencies: None,
        graph: Some(graph),
        ..view
    })
}

impl Schema<'_> {
    pub(super) async fn create_graph(
        &mut self,
        name: &QualifiedName,
        is_temporary: bool,
        tables: &[ElementTable],
    ) -> Result<()> {
        let mut draft = Draft { environment: self.environment, elements: Vec::new() };
        tables.iter().try_for_each(|table| draft.add(table))?;
        let view = record_of(&draft, View::default())?;

        let reads_temporary =
            view.needs.iter().any(|id| self.catalog.object(*id).is_some_and(Object::is_temporary));
        if reads_temporary && !is_temporary {
            self.notices.push(format!("property graph \"{}\" will be temporary", name.name()));
        }
        let (schema, name) = self.place(&self.catalog.object_name(name)?, is_temporary || reads_temporary)?;
        if let Some(id) = self.graph_placeholder(schema, &name)? {
            // The dump has the traversal indexes that still existed.
            self.put(Object::View(Arc::new(View { id, schema, name, ..view })));
            return Ok(());
        }
        if self.catalog.is_taken(schema, &name) {
            return Err(self.already_exists(&name));
        }
        let id = self.next_id().await?;
        self.put(Object::View(Arc::new(View { id, schema, name, ..view })));
        self.index_edges(&draft.elements).await
    }

    pub(super) async fn alter_graph(
        &mut self,
        name: &QualifiedName,
        if_exists: bool,
        action: &AlterGraph,
    ) -> Result<()> {
        let Some(Target::Relation(Object::View(view))) =
            self.target(ObjectKind::PropertyGraph, name, if_exists)?
        else {
            return Ok(());
        };
        let mut draft = Draft { environment: self.environment, elements: elements_of(&view)? };
        let known = draft.elements.len();
        draft.apply(action)?;
        self.put(Object::View(Arc::new(record_of(&draft, Arc::unwrap_or_clone(view))?)));
        self.index_edges(draft.elements.get(known..).unwrap_or_default()).await
    }

    /// Creates the missing indexes on both ends of new edge tables, and on the columns that they reference.
    async fn index_edges(&mut self, elements: &[Element<Term>]) -> Result<()> {
        for element in elements {
            for (near, far) in element.ends.iter().zip(element.ends.iter().rev()) {
                self.create_traversal_index(&near.columns, &far.columns).await?;
                self.create_traversal_index(&near.referenced, &[]).await?;
            }
        }
        Ok(())
    }

    /// With the columns of the `far` end in its entries, a traversal need not fetch the rows.
    async fn create_traversal_index(&mut self, near: &[Term], far: &[Term]) -> Result<()> {
        let Environment { authority, catalog, path, .. } = self.environment;
        let Relation::Table(table) =
            self.catalog.relation(&self.catalog.object_name(&near[0].table)?, path)?
        else {
            return Ok(());
        };
        let column = |term: &Term| table.column_named(term.expr.as_name()?);
        let ids: Vec<u32> = near.iter().filter_map(column).map(|column| column.id).collect();
        if table.all_indexes().any(|index| index.leading(&ids).is_some()) || table.compression().is_some() {
            return Ok(());
        }
        let is_indexable = near.iter().filter_map(column).try_for_each(|column| check_type(column.ty()));
        if let Err(error) = is_indexable.and_then(|()| authority.require_owner(table.id, catalog)) {
            self.notices.push(format!(
                "no traversal index is created on \"{}\": {}",
                table.name,
                error.fields().message
            ));
            return Ok(());
        }

        let covered = far.iter().filter(|term| {
            column(term).is_some_and(|column| is_exact(column.ty()) && !ids.contains(&column.id))
        });
        let key = |term: &Term| IndexKey {
            sort: SortBy { expr: term.expr.clone(), descending: false, nulls_first: None },
            operator_class: None,
        };
        let create = CreateIndex::plain(near[0].table.clone(), near.iter().chain(covered).map(key).collect());
        self.create_index_tree(&create).await
    }
}

/// Refuses a change of a graph after which a view, a policy or a function that reads it would no longer bind.
pub(super) fn check_readers(
    before: &Environment,
    after: &Catalog,
    environment_of: &impl Fn(Arc<Catalog>) -> Environment,
) -> Result<()> {
    for graph in after.changed_objects(&before.catalog).into_iter().filter(|object| object.is_graph()) {
        if !matches!((before.catalog.object(graph.id()), graph), (Some(Object::View(old)), Object::View(new)) if old.graph != new.graph)
        {
            continue;
        }
        let later = environment_of(Arc::new(after.clone()));
        for reader in after.dependents(graph.id(), None).iter().filter_map(|(id, _)| after.object(*id)) {
            let mut breaks = false;
            map_definitions(reader, after, |_, text, kind| {
                breaks |= is_valid(text, kind, before) && !is_valid(text, kind, &later);
                None
            });
            if breaks || graph.reads(reader.id()) {
                let message = format!(
                    "cannot alter {} in this way because {} depends on it",
                    graph.description(),
                    reader.description()
                );
                return fail(state::DEPENDENT_OBJECTS_STILL_EXIST, message);
            }
        }
    }
    Ok(())
}
