//! Tells the row that an outer join makes up, whose whole-row value is NULL, from a real row of NULLs.
//!
//! A table's row has a key, which is never NULL. Any other relation gets a hidden column that is always true. That column would get in the
//! optimizer's way, so a statement is bound without such markers first, and again if it turns out to need them.

use super::scope::{Origin, columns};
use super::{Binder, Field, Query};
use std::collections::BTreeSet;
use trandb_sql_expr::plan::Expr;
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::Value;

/// Whether the outer joins of a statement get markers.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(super) enum RowMarkers {
    /// No query is being bound.
    #[default]
    Undecided,
    Omitted,
    /// They were omitted, and a whole-row reference needs one.
    Missing,
    Added,
}

impl Binder<'_> {
    /// Binds a query or a change. The outermost one is bound again if it needs markers.
    pub(super) fn with_row_markers<T>(&self, bind: impl Fn() -> Result<T>) -> Result<T> {
        // The examination of a stored definition has no use for the plan.
        if self.row_markers.get() != RowMarkers::Undecided || self.record.borrow().is_some() {
            return bind();
        }
        let (named, counts) = (self.named.borrow().clone(), (self.tables.get(), self.copies.get()));
        self.row_markers.set(RowMarkers::Omitted);
        let mut result = bind();

        if result.is_ok() && self.row_markers.replace(RowMarkers::Added) == RowMarkers::Missing {
            self.named.replace(named);
            self.tables.set(counts.0);
            self.copies.set(counts.1);
            result = bind();
        }
        self.row_markers.set(RowMarkers::Undecided);
        result
    }

    /// Notes a whole-row reference to a relation on the nullable side of an outer join.
    pub(super) fn require_row_marker<'f>(&self, mut fields: impl Iterator<Item = &'f Field>) {
        if self.row_markers.get() == RowMarkers::Omitted && fields.any(|field| field.origin != Origin::Table)
        {
            self.row_markers.set(RowMarkers::Missing);
        }
    }

    /// Adds the markers to the nullable side of an outer join. A relation that is nullable already has got its own before.
    pub(super) fn mark_rows(&self, Query { plan, mut fields }: Query) -> Query {
        if self.row_markers.get() != RowMarkers::Added {
            return Query { plan, fields };
        }
        let needs_marker = |field: &&Field| field.origin != Origin::Table && !field.is_null_extended;
        let relations: BTreeSet<String> =
            fields.iter().filter(needs_marker).filter_map(|field| field.table.clone()).collect();

        let mut exprs = columns(&fields);
        for relation in relations {
            exprs.push(Expr::value(Value::Bool(true), Type::Bool));
            let marker = Field::new("", Type::Bool, Modifier::NONE);
            fields.push(Field { table: Some(relation), is_hidden: true, ..marker });
        }
        Query { plan: plan.project(exprs), fields }
    }
}
