//! Records the relations and columns that a view's query refers to.
//!
//! A view is stored as text. Two texts mean the same if their [`References`] list the same columns, which is how a schema change verifies
//! that it preserves the meaning of a view.

use super::stored::{Edit, reading};
use super::{Binder, Field, Scope};
use trandb_sql_catalog::catalog::ObjectId;
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::plan::{Expr, Kind};
use trandb_sql_types::error::Result;
use trandb_sql_types::parse::ast::{Alias, QualifiedName, Span};

/// A relation's OID and the number of one of its columns.
pub type ColumnId = (ObjectId, u32);

/// A relation in `FROM`.
#[derive(Debug)]
pub struct FromItem {
    pub relation: ObjectId,
    /// The name that qualifies its columns.
    pub name: String,
    pub has_alias: bool,
    /// Each visible column's number, and its name in the query.
    pub columns: Vec<(u32, String)>,
    /// How many of those names come from the alias.
    pub aliased_columns: usize,
    /// From the relation's name to the end of its alias.
    span: Span,
}

impl FromItem {
    /// Replaces the item, including its alias.
    pub fn replace_with(&self, text: String) -> Edit {
        (self.span, text)
    }
}

/// The references of one query, without those inside the views that it reads.
#[derive(Debug, Default)]
pub struct References {
    pub items: Vec<FromItem>,
    /// Each column reference in binding order: its query level, and its source unless it is computed.
    pub columns: Vec<(usize, Option<ColumnId>)>,
    /// The relations whose rows are used as records.
    pub whole_rows: Vec<ObjectId>,
}

impl References {
    /// Binds a stored query.
    pub fn of(query: &str, environment: &Environment) -> Result<Self> {
        Ok(reading(query, environment)?.record.take().unwrap_or_default().references)
    }
}

impl Binder<'_> {
    /// Resolves a column reference.
    pub(super) fn column(&self, scope: &Scope<'_>, table: Option<&str>, name: &str) -> Result<Expr> {
        if let Some(column) = self.system_column(scope, table, name)? {
            return Ok(column);
        }
        let column = scope.column(table, name)?;
        if let Kind::Column { level, index } = column.kind
            && let Some(scope) = std::iter::successors(Some(scope), |scope| scope.parent).nth(level)
        {
            self.refer_to_column(level, &scope.fields[index]);
        }
        Ok(column)
    }

    pub(super) fn refer_to_column(&self, level: usize, field: &Field) {
        self.record(|record| record.references.columns.push((level, field.source)));
    }

    pub(super) fn refer_to_whole_row<'a>(&self, fields: impl Iterator<Item = &'a Field>) {
        self.record(|record| {
            record.references.whole_rows.extend(fields.filter_map(|field| Some(field.source?.0)))
        });
    }

    /// `fields` already have the names of the alias.
    pub(super) fn refer_to_relation(
        &self,
        relation: ObjectId,
        (written, name): (&QualifiedName, &str),
        alias: Option<&Alias>,
        fields: &[Field],
    ) {
        self.record(|record| {
            let visible = (1..).zip(fields).filter(|(_, field)| !field.is_hidden);
            let column = |(number, field): (u32, &Field)| {
                (field.source.map_or(number, |(_, column)| column), field.name.clone())
            };
            record.references.items.push(FromItem {
                relation,
                name: alias.map_or_else(|| name.to_owned(), |alias| alias.name.name.clone()),
                has_alias: alias.is_some(),
                columns: visible.map(column).collect(),
                aliased_columns: alias.map_or(0, |alias| alias.columns.len()),
                span: written.span().to(alias.map_or(written.span(), |alias| alias.span)),
            });
        });
    }
}
