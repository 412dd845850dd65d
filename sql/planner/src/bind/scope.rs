//! Scopes for name resolution.

use super::window::Windows;
use std::rc::Rc;
use trandb_sql_expr::plan::{Derivation, Expr, Kind};
use trandb_sql_types::data_types::{Attribute, Modifier, ObjectId, Type};
use trandb_sql_types::error::{Result, SqlError, state};

/// The column of each system table that holds the table's OID.
pub(super) const TABLE_NUMBER: &str = "tableoid";

/// An output column of a query, or a column in its scope.
#[derive(Debug, Clone, PartialEq)]
pub struct Field {
    /// The table, or its alias.
    pub table: Option<String>,
    /// The column.
    pub name: String,
    /// Its type.
    pub ty: Type,
    /// Its type's modifier.
    pub modifier: Modifier,
    /// Pending if it is that of the type.
    pub collation: Derivation,
    /// The OID of its source table, and its column number there.
    pub source: Option<(u32, u32)>,
    /// It needs its table's name, and `*` omits it, because `USING` has merged it with the column of the other side.
    pub is_merged: bool,
    /// `*` omits it, and it cannot be named, except for the column `tableoid`.
    pub is_hidden: bool,
    /// It is on the nullable side of an outer join.
    pub is_null_extended: bool,
    /// The kind of item in `FROM` that it belongs to.
    pub origin: Origin,
    /// It can be named although it is hidden.
    pub is_nameable: bool,
    /// It is a copy of the column this many places further on, as `USING` makes one.
    pub original_offset: usize,
    /// It is the result of a scalar function, which the name of its table stands for too.
    pub is_whole_row: bool,
    /// The table or view that it comes from directly.
    pub row_type: Option<ObjectId>,
    /// The error of reading it, if the user lacks the privilege.
    pub denied: Option<SqlError>,
}

/// The kind of an item in `FROM`, as `FOR UPDATE` needs it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// A table. Its columns are adjacent.
    Table,
    /// A view, a subquery or a system table, whose rows cannot be locked from outside.
    Derived,
    /// An item without locks, such as a function or a CTE.
    Other,
}

impl Field {
    /// A column of that name.
    pub fn new(name: impl Into<String>, ty: Type, modifier: Modifier) -> Self {
        Self {
            table: None,
            name: name.into(),
            ty,
            modifier,
            collation: Derivation::PENDING,
            source: None,
            is_merged: false,
            is_hidden: false,
            is_null_extended: false,
            origin: Origin::Other,
            is_nameable: false,
            original_offset: 0,
            is_whole_row: false,
            row_type: None,
            denied: None,
        }
    }

    /// The column that an expression computes.
    pub(super) fn of(name: impl Into<String>, expr: &Expr) -> Self {
        Self { collation: expr.collation, ..Self::new(name, expr.ty, expr.modifier) }
    }

    pub(super) fn of_attribute(attribute: &Attribute) -> Self {
        Self {
            collation: Derivation::declared(attribute.collation),
            ..Self::new(&attribute.name, attribute.ty, attribute.modifier)
        }
    }

    /// A reference to it at a position of the current row.
    pub(super) fn column(&self, index: usize) -> Expr {
        self.outer_column(0, index)
    }

    /// The same in the row of an enclosing query.
    pub(super) fn outer_column(&self, level: usize, index: usize) -> Expr {
        Expr {
            kind: Kind::Column { level, index },
            ty: self.ty,
            modifier: self.modifier,
            collation: self.collation.as_implicit(),
        }
    }

    pub(super) fn check_readable(&self) -> Result<()> {
        self.denied.clone().map_or(Ok(()), Err)
    }
}

/// A CTE.
#[derive(Debug, Clone)]
pub struct NamedQuery {
    /// Its name.
    pub name: String,
    /// The ID by which plans refer to its rows.
    pub id: usize,
    /// Its columns.
    pub fields: Vec<Field>,
    /// False if it changes rows and has no `RETURNING`.
    pub returns_rows: bool,
}

/// The names that are visible at one point in a query.
#[derive(Debug, Clone, Default)]
pub struct Scope<'a> {
    /// Columns of the row.
    pub fields: Vec<Field>,
    /// The scope of the enclosing query.
    pub parent: Option<&'a Scope<'a>>,
    /// The CTEs, the nearest last.
    pub named: Rc<Vec<NamedQuery>>,
    /// The named windows.
    pub windows: Rc<Windows>,
}

impl<'a> Scope<'a> {
    /// Creates the scope of a subquery, or of the outermost query.
    pub fn below(parent: Option<&'a Scope<'a>>) -> Self {
        let named = parent.map(|parent| parent.named.clone()).unwrap_or_default();
        Self { parent, named, ..Self::default() }
    }

    /// The column that a name stands for.
    ///
    /// # Errors
    /// `42703` and `42P01` if there is none, `42702` if there are several.
    pub fn column(&self, table: Option<&str>, name: &str) -> Result<Expr> {
        let mut scope = Some(self);
        let mut level = 0;
        while let Some(here) = scope {
            let is_meant = |field: &Field| {
                (!field.is_hidden || field.is_nameable || name == TABLE_NUMBER)
                    && field.name == name
                    && match table {
                        Some(table) => field.table.as_deref() == Some(table),
                        None => !field.is_merged,
                    }
            };
            let mut found = here.fields.iter().enumerate().filter(|(_, field)| is_meant(field));
            if let Some((index, field)) = found.next() {
                if found.next().is_some() {
                    let message = format!("column reference \"{name}\" is ambiguous");
                    return Err(SqlError::new(state::AMBIGUOUS_COLUMN, message));
                }
                field.check_readable()?;
                return Ok(field.outer_column(level, index + field.original_offset));
            }
            scope = here.parent;
            level += 1;
        }
        Err(match table {
            Some(table) if !self.has_table(table) => SqlError::new(
                state::UNDEFINED_TABLE,
                format!("missing FROM-clause entry for table \"{table}\""),
            ),
            Some(table) => {
                SqlError::new(state::UNDEFINED_COLUMN, format!("column {table}.{name} does not exist"))
            }
            None => SqlError::missing_column(name),
        })
    }

    fn has_table(&self, table: &str) -> bool {
        self.with_table(table).is_some()
    }

    /// The nearest scope that has a table of that name, and its level.
    pub(super) fn with_table(&self, table: &str) -> Option<(usize, &Self)> {
        let mut scopes = std::iter::successors(Some(self), |scope| scope.parent).enumerate();
        scopes.find(|(_, scope)| scope.fields.iter().any(|field| field.table.as_deref() == Some(table)))
    }

    /// The CTE of that name.
    pub fn named_query(&self, name: &str) -> Option<&NamedQuery> {
        self.named.iter().rev().find(|query| query.name == name)
    }
}

/// References to all of these columns.
pub(super) fn columns(fields: &[Field]) -> Vec<Expr> {
    fields.iter().enumerate().map(|(at, field)| field.column(at)).collect()
}
