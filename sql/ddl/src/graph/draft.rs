//! Edits and validates the element tables of a graph.

use crate::errors::{fail, wrong_object};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use trandb_sql_catalog::definitions::graph::{Element, End, Label};
use trandb_sql_catalog::definitions::{Column, ObjectId, Relation, Table};
use trandb_sql_expr::functions::Environment;
use trandb_sql_planner::bind::graph::Term;
use trandb_sql_planner::bind::{Binder, view_as_table};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{
    self, Accessor, AlterElement, AlterGraph, EdgeEnd, ElementKind, ElementTable, Ident, LabelDefinition,
    QualifiedName,
};
use trandb_sql_types::value::Comparison;

/// The element tables of one graph. Its stored query must stay within the binder's limit on tables.
const ELEMENTS_MAX: usize = 200;

pub(super) struct Draft<'a> {
    pub(super) environment: &'a Environment,
    pub(super) elements: Vec<Element<Term>>,
}

fn invalid<T>(message: String) -> Result<T> {
    fail(state::INVALID_OBJECT_DEFINITION, message)
}

fn column(name: &Ident) -> ast::Expr {
    ast::Expr::Column(name.clone().into())
}

fn names_of(table: &Table, ids: impl IntoIterator<Item = u32>) -> Vec<Ident> {
    let columns = ids.into_iter().filter_map(|id| table.column(id)).filter(|column| column.is_visible());
    columns.map(|column| Ident::quoted(&column.name)).collect()
}

impl Draft<'_> {
    pub(super) fn apply(&mut self, action: &AlterGraph) -> Result<()> {
        match action {
            AlterGraph::Add(tables) => tables.iter().try_for_each(|table| self.add(table)),
            AlterGraph::Drop { kind, aliases, cascade } => {
                aliases.iter().try_for_each(|alias| self.remove(*kind, alias, *cascade))
            }
            AlterGraph::Alter { kind, alias, action } => self.alter(self.find(*kind, alias)?, action),
        }
    }

    fn find(&self, kind: ElementKind, alias: &Ident) -> Result<usize> {
        let is_edge = kind == ElementKind::Edge;
        match self
            .elements
            .iter()
            .position(|element| element.alias == alias.name && element.is_edge() == is_edge)
        {
            Some(position) => Ok(position),
            None => {
                let kind = if is_edge { "edge" } else { "vertex" };
                fail(
                    state::UNDEFINED_OBJECT,
                    format!("the property graph has no {kind} table \"{}\"", alias.name),
                )
            }
        }
    }

    fn table(&self, name: &QualifiedName) -> Result<Arc<Table>> {
        let (name, catalog) = (self.environment.catalog.object_name(name)?, &self.environment.catalog);
        Binder::new(self.environment, Vec::new()).require_schema(&name)?;
        match catalog.relation(&name, &self.environment.path)? {
            Relation::Table(table) => Ok(table),
            Relation::View(view) => Ok(Arc::new(view_as_table(&view, catalog))),
            _ => wrong_object(format!("\"{name}\" cannot be an element table of a property graph")),
        }
    }

    fn key(&self, name: &QualifiedName, columns: &[Ident]) -> Result<Vec<Term>> {
        let (table, mut seen) = (self.table(name)?, BTreeSet::new());
        let catalog = &self.environment.catalog;
        let is_nondeterministic = |column: &Column| {
            catalog
                .collator(catalog.column_collation(column), column.ty())
                .is_some_and(|collator| !collator.is_deterministic)
        };
        for Ident { name, .. } in columns {
            if table.column_named(name).is_none() {
                return fail(
                    state::UNDEFINED_COLUMN,
                    format!("column \"{name}\" of relation \"{}\" does not exist", table.name),
                );
            }
            if table.column_named(name).is_some_and(is_nondeterministic) {
                return Err(SqlError::unsupported("a graph key with a nondeterministic collation"));
            }
            if !seen.insert(name) {
                return fail(state::DUPLICATE_COLUMN, format!("column \"{name}\" appears twice in a key"));
            }
        }
        if columns.is_empty() {
            return invalid(format!("\"{}\" needs a primary key or a KEY clause", table.name));
        }
        Ok(columns.iter().map(|own| Term { table: name.clone(), alias: None, expr: column(own) }).collect())
    }

    pub(super) fn add(&mut self, written: &ElementTable) -> Result<()> {
        let (alias, table) = (written.alias.name.clone(), self.table(&written.table)?);
        if self.elements.iter().any(|element| element.alias == alias) {
            return fail(
                state::DUPLICATE_TABLE,
                format!("alias \"{alias}\" is used for more than one element table"),
            );
        }
        if self.elements.len() == ELEMENTS_MAX {
            return fail(
                state::PROGRAM_LIMIT_EXCEEDED,
                format!("a property graph can have at most {ELEMENTS_MAX} element tables"),
            );
        }

        let primary = names_of(
            &table,
            table.rows.columns.iter().map(|part| part.column).filter(|_| table.has_primary_key()),
        );
        let key = self.key(&written.table, if written.key.is_empty() { &primary } else { &written.key })?;
        let ends =
            written.ends.iter().flatten().map(|end| self.end(&written.table, end)).collect::<Result<_>>()?;
        self.elements.push(Element { alias, key, ends, labels: Vec::new(), properties: Vec::new() });
        written.labels.iter().try_for_each(|label| self.add_label(self.elements.len() - 1, label))
    }

    fn end(&self, edge: &QualifiedName, written: &EdgeEnd) -> Result<End<Term>> {
        let vertex = &self.elements[self.find(ElementKind::Vertex, &written.vertex)?].key[0].table;
        let (from, to) = (self.table(edge)?, self.table(vertex)?);
        let (columns, referenced) =
            match Vec::from_iter(from.foreign_keys.iter().filter(|key| key.to == to.id))[..] {
                _ if !written.columns.is_empty() => (written.columns.clone(), written.referenced.clone()),
                [key] => (names_of(&from, key.columns.clone()), names_of(&to, key.to_columns.clone())),
                _ => {
                    return invalid(format!(
                        "\"{}\" needs exactly one foreign key to \"{}\", or KEY … REFERENCES",
                        from.name, to.name
                    ));
                }
            };
        if columns.len() != referenced.len() {
            return invalid(format!(
                "the numbers of referencing and referenced columns of \"{}\" differ",
                from.name
            ));
        }

        let (columns, referenced) = (self.key(edge, &columns)?, self.key(vertex, &referenced)?);
        for (column, referenced) in columns.iter().zip(&referenced) {
            let binder = Binder::new(self.environment, Vec::new());
            binder.compare(
                Comparison::Equal,
                column.bind(self.environment)?,
                referenced.bind(self.environment)?,
            )?;
        }
        Ok(End { vertex: written.vertex.name.clone(), columns, referenced })
    }

    fn remove(&mut self, kind: ElementKind, alias: &Ident, cascade: bool) -> Result<()> {
        self.elements.remove(self.find(kind, alias)?);
        let depends = |edge: &Element<Term>| edge.ends.iter().any(|end| end.vertex == alias.name);
        if let Some(edge) = self.elements.iter().find(|edge| depends(edge) && !cascade) {
            let message = format!(
                "cannot drop vertex table {} because edge table {} depends on it",
                alias.name, edge.alias
            );
            return fail(state::DEPENDENT_OBJECTS_STILL_EXIST, message);
        }
        self.elements.retain(|edge| !depends(edge));
        Ok(())
    }

    fn alter(&mut self, position: usize, action: &AlterElement) -> Result<()> {
        let Element { alias, labels, .. } = &mut self.elements[position];
        let find =
            |labels: &[Label], name: &Ident| match labels.iter().position(|label| label.name == name.name) {
                Some(label) => Ok(label),
                None => fail(
                    state::UNDEFINED_OBJECT,
                    format!("element table \"{alias}\" has no label \"{}\"", name.name),
                ),
            };
        match action {
            AlterElement::AddLabels(new) => {
                new.iter().try_for_each(|label| self.add_label(position, label))?
            }
            AlterElement::DropLabel(name) => drop(labels.remove(find(labels, name)?)),
            AlterElement::AddProperties { label, properties } => {
                let label = find(labels, label)?;
                self.add_properties(position, label, properties)?;
            }
            AlterElement::DropProperties { label, properties } => {
                let label = find(labels, label)?;
                let Label { name: label, properties: known } = &mut labels[label];
                for Ident { name, .. } in properties {
                    if known.extract_if(.., |known| known == name).count() == 0 {
                        return fail(
                            state::UNDEFINED_OBJECT,
                            format!("label \"{label}\" has no property \"{name}\""),
                        );
                    }
                }
            }
        }

        let Element { alias, labels, properties, .. } = &mut self.elements[position];
        properties.retain(|(name, _)| labels.iter().any(|label| label.properties.contains(name)));
        if labels.is_empty() {
            invalid(format!("cannot drop the last label of element table \"{alias}\""))
        } else {
            Ok(())
        }
    }

    fn add_label(&mut self, position: usize, written: &LabelDefinition) -> Result<()> {
        let (table, name) = (self.table(&self.elements[position].key[0].table)?, written.name.name.clone());
        let element = &mut self.elements[position];
        if element.label(&name).is_some() {
            return fail(
                state::DUPLICATE_OBJECT,
                format!("element table \"{}\" already has label \"{name}\"", element.alias),
            );
        }
        let label = element.labels.len();
        element.labels.push(Label { name, properties: Vec::new() });

        let all = names_of(&table, table.columns.iter().map(|column| column.id))
            .into_iter()
            .map(|name| (column(&name), name));
        self.add_properties(position, label, &written.properties.clone().unwrap_or_else(|| all.collect()))
    }

    fn add_properties(
        &mut self,
        position: usize,
        label: usize,
        properties: &[(ast::Expr, Ident)],
    ) -> Result<()> {
        let (element, environment) = (&mut self.elements[position], self.environment);
        for (expr, Ident { name, .. }) in properties {
            if matches!(expr, ast::Expr::WholeRow(_))
                || matches!(expr, ast::Expr::Indirection { accessors, .. } if accessors.contains(&Accessor::Star))
            {
                return invalid(format!("property \"{name}\" must be a single value"));
            }
            let mut term = Term { table: element.key[0].table.clone(), alias: None, expr: expr.clone() };
            let bound = term.check(environment)?;
            match element.property(name) {
                _ if element.labels[label].properties.contains(name) => {
                    return fail(
                        state::DUPLICATE_OBJECT,
                        format!("property \"{name}\" specified more than once"),
                    );
                }
                Some(known) if known.bind(environment)? != bound => {
                    return invalid(format!(
                        "property \"{name}\" of element table \"{}\" has two different expressions",
                        element.alias
                    ));
                }
                Some(_) => {}
                None => element.properties.push((name.clone(), term)),
            }
            element.labels[label].properties.push(name.clone());
        }
        Ok(())
    }

    /// Requires a label to have the same properties in all element tables.
    pub(super) fn check_labels(&self) -> Result<()> {
        let mut known = BTreeMap::new();
        for label in self.elements.iter().flat_map(|element| &element.labels) {
            let names = BTreeSet::from_iter(&label.properties);
            if *known.entry(&label.name).or_insert_with(|| names.clone()) != names {
                return invalid(format!(
                    "label \"{}\" has different properties in two element tables",
                    label.name
                ));
            }
        }
        Ok(())
    }

    /// Returns the name, type and modifier of each property, which must be the same in all element tables.
    pub(super) fn property_types(&self) -> Result<Vec<(String, u32, i32)>> {
        let mut known = BTreeMap::new();
        for (name, term) in self.elements.iter().flat_map(|element| &element.properties) {
            let bound = term.bind(self.environment)?;
            let (ty, modifier) = *known.entry(name).or_insert((bound.ty, bound.modifier));
            if (ty, modifier) != (bound.ty, bound.modifier) {
                let (first, second) = (modifier.describe(ty), bound.modifier.describe(bound.ty));
                return fail(
                    state::DATATYPE_MISMATCH,
                    format!("property \"{name}\" has two types: {first} and {second}"),
                );
            }
        }
        Ok(known.into_iter().map(|(name, (ty, modifier))| (name.clone(), ty.oid(), modifier.0)).collect())
    }

    /// The collations of the properties, numbered as in [`Self::property_types`].
    pub(super) fn property_collations(&self) -> Result<Vec<(u32, ObjectId)>> {
        let mut known = BTreeMap::new();
        for (name, term) in self.elements.iter().flat_map(|element| &element.properties) {
            let collation = term
                .bind(self.environment)?
                .collation
                .unless_default()
                .filter(|id| !self.environment.catalog.is_legacy_order(*id));
            if *known.entry(name).or_insert(collation) != collation {
                return fail(state::COLLATION_MISMATCH, format!("property \"{name}\" has two collations"));
            }
        }
        Ok((1..)
            .zip(known.into_values())
            .filter_map(|(number, collation)| Some((number, collation?)))
            .collect())
    }
}
