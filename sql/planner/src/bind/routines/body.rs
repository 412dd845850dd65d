//! Examines a SQL-standard body, which is a stored definition like the query of a view.

use crate::bind::references::{Meaning, NameUse};
use crate::bind::{Binder, Scope};
use std::borrow::Cow;
use trandb_sql_catalog::definitions::routines::Language;
use trandb_sql_catalog::definitions::{Relation, Routine};
use trandb_sql_expr::functions::routines::CallSignature;
use trandb_sql_expr::functions::variables::{Variables, parameter_names};
use trandb_sql_expr::plan::ChangeKind;
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::parse::ast::{
    Assignment, ConflictTarget, CteBody, Dml, DmlKind, Expr, Ident, MergeAction, Statement, With,
};
use trandb_sql_types::parse::plpgsql::Conflict;

fn assigned(assignment: &Assignment) -> &[Ident] {
    match assignment {
        Assignment::Column(name, _) | Assignment::Part(name, ..) => std::slice::from_ref(name),
        Assignment::Row(names, _) | Assignment::Subquery(names, _) => names,
    }
}

/// Returns the columns that a statement names as the targets of values, or as the keys of `ON CONFLICT`.
fn targets(dml: &Dml) -> Vec<&Ident> {
    match &dml.kind {
        DmlKind::Insert(insert) => {
            let updates =
                insert.on_conflict.iter().flat_map(|conflict| conflict.assignments.iter().flatten());
            let keys = insert.on_conflict.iter().flat_map(|conflict| match &conflict.target {
                Some(ConflictTarget::Index { keys, .. }) => &keys[..],
                _ => &[],
            });
            let keys = keys.filter_map(|key| {
                if let Expr::Column(name) = key {
                    name.qualifier().is_none().then_some(&name.last)
                } else {
                    None
                }
            });
            insert.columns.iter().chain(keys).chain(updates.flat_map(assigned)).collect()
        }
        DmlKind::Update { assignments, .. } => assignments.iter().flat_map(assigned).collect(),
        DmlKind::Delete { .. } => Vec::new(),
        DmlKind::Merge(merge) => {
            let actions = merge.clauses.iter().flat_map(|clause| match &clause.action {
                MergeAction::Update(assignments) => assignments.iter().flat_map(assigned).collect(),
                MergeAction::Insert { columns, .. } => columns.iter().collect(),
                MergeAction::Nothing | MergeAction::Delete => Vec::new(),
            });
            actions.collect()
        }
    }
}

impl Binder<'_> {
    /// Binds a body, in order to record the objects and columns that it uses.
    pub(in crate::bind) fn read_body(&mut self, text: &str, routine: &Routine, is_new: bool) -> Result<()> {
        let catalog = &self.environment.catalog;
        let types = CallSignature::new(routine, &routine.parameter_types(catalog), catalog)?.parameters;
        let names =
            parameter_names(routine).into_iter().map(|name| (name.clone(), types[name.slot])).collect();
        let variables = Variables {
            names,
            conflict: Conflict::UseColumn,
            constants: None,
            is_stored: !is_new,
            has_release_names: false,
            dialect: routine.dialect(),
            collations: Default::default(),
        };
        self.body.variables = Some(Cow::Owned(variables));

        if routine.language == Language::SqlReturn {
            return self
                .expr(&trandb_sql_parser::expression(routine.dialect(), text)?, &Scope::default())
                .map(drop);
        }
        for (statement, _) in
            trandb_sql_types::parse::script_in(routine.dialect(), text, &|_| false)?.statements
        {
            match &statement {
                Statement::Query(query) => {
                    self.whole_query(query)?;
                    self.refer_to_targets_in(query.with.as_ref())?;
                }
                Statement::Dml(dml) => self.read_change(dml)?,
                other => {
                    return Err(SqlError::unsupported(format!(
                        "{} in an unquoted SQL function body",
                        other.command()
                    )));
                }
            }
            self.named.take();
        }
        Ok(())
    }

    fn read_change(&self, dml: &Dml) -> Result<()> {
        let (change, _) = self.change(dml)?;
        // Without a column list, an insert depends on the first columns.
        if let ChangeKind::Insert { places, .. } = &change.kind {
            let columns =
                places.iter().map(|place| (0, Some((change.table.id, change.table.columns[*place].id))));
            self.record(|record| record.references.columns.extend(columns));
        }
        self.refer_to_targets(dml)?;
        self.refer_to_targets_in(dml.with.as_ref())
    }

    fn refer_to_targets_in(&self, with: Option<&With>) -> Result<()> {
        with.iter().flat_map(|with| &with.ctes).try_for_each(|cte| match &cte.body {
            CteBody::Dml(dml) => self.refer_to_targets(dml),
            CteBody::Query(_) => Ok(()),
        })
    }

    fn refer_to_targets(&self, dml: &Dml) -> Result<()> {
        let table = match self.named_relation(&dml.table)? {
            Relation::Table(table) => table,
            Relation::View(view) => crate::bind::view_as_table(&view, &self.environment.catalog).into(),
            _ => return Ok(()),
        };
        for name in targets(dml) {
            let Some(column) = table.column_named(&name.name) else { continue };
            let (id, ty) = ((table.id, column.id), (column.ty(), column.modifier()));
            self.record(|record| {
                record.references.columns.push((0, Some(id)));
                let used = NameUse {
                    written: name.clone().into(),
                    meaning: Meaning::Target(id),
                    ty,
                    names_output: false,
                };
                record.references.names.retain(|other| other.written != used.written);
                record.references.names.push(used);
            });
        }
        Ok(())
    }
}
