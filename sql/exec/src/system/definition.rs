//! Defines a system table by its columns and their values.

use super::listing::Lookup;
use std::sync::Arc;
use trandb_sql_catalog::definitions::SystemTable;
use trandb_sql_expr::functions::Environment;
use trandb_sql_types::value::{Array, Row, Value};

/// A system table, and the function that computes its rows.
pub(super) struct Definition {
    pub(super) table: SystemTable,
    pub(super) rows: Rows,
}

pub(super) enum Rows {
    /// They are computed all at once.
    Whole(fn(&Environment) -> Vec<Row>),
    Listed(Lookup),
    /// The binder replaces the table by this query.
    Query(&'static str),
}

/// Defines a table with one row for each item. A column without a value is NULL. The first form is for a table with a [`Lookup`].
macro_rules! computed {
    (
        $id:literal $schema:ident.$name:ident($environment:pat, $catalog:pat, $listing:ident)
        by [$($key:ident: $kind:ident),*] density $density:literal
        for $item:pat in $items:expr;
        $($column:ident: $ty:ident $(= $value:expr)?,)*
    ) => {
        super::definition::Definition {
            table: computed!(@table $id $schema $name $($column $ty)*),
            rows: super::definition::Rows::Listed(super::listing::Lookup {
                keys: &[$((stringify!($key), super::listing::Key::$kind)),*],
                density: $density,
                rows: |$listing| {
                    let ($environment, $catalog) = ($listing.environment, $listing.catalog());
                    let items = IntoIterator::into_iter($items);
                    items.map(|$item| vec![$(computed!(@cell $($value)?)),*]).collect()
                },
            }),
        }
    };
    (
        $id:literal $schema:ident.$name:ident($environment:pat, $catalog:pat) for $item:pat in $items:expr;
        $($column:ident: $ty:ident $(= $value:expr)?,)*
    ) => {
        super::definition::Definition {
            table: computed!(@table $id $schema $name $($column $ty)*),
            rows: super::definition::Rows::Whole(|environment| {
                let ($environment, $catalog) = (environment, &*environment.catalog);
                let items = IntoIterator::into_iter($items);
                items.map(|$item| vec![$(computed!(@cell $($value)?)),*]).collect()
            }),
        }
    };
    (@table $id:literal $schema:ident $name:ident $($column:ident $ty:ident)*) => {
        trandb_sql_catalog::definitions::SystemTable {
            id: $id,
            schema: trandb_sql_catalog::definitions::$schema,
            name: stringify!($name),
            columns: &[$((stringify!($column), $ty)),*],
        }
    };
    (@cell) => { trandb_sql_types::value::Value::Null };
    (@cell $value:expr) => { super::definition::Cell::cell(&$value) };
}
pub(super) use computed;

/// A Rust value that can be a column of a system table.
pub(super) trait Cell {
    fn cell(&self) -> Value;
}

macro_rules! cells {
    ($($($ty:ty),* => |$value:ident| $cell:expr;)*) => {
        $($(impl Cell for $ty {
            fn cell(&self) -> Value {
                let $value = self;
                $cell
            }
        })*)*
    };
}

cells! {
    Value => |value| value.clone();
    bool => |flag| Value::Bool(*flag);
    i16, i32, u32 => |number| Value::Int((*number).into());
    i64 => |number| Value::Int(*number);
    usize => |number| Value::Int(*number as i64);
    f64 => |number| Value::Float(*number);
    str, String, char => |text| Value::text(text.to_string());
}

impl<T: Cell + ?Sized> Cell for &T {
    fn cell(&self) -> Value {
        T::cell(self)
    }
}

impl<T: Cell> Cell for Option<T> {
    fn cell(&self) -> Value {
        self.as_ref().map_or(Value::Null, T::cell)
    }
}

/// An option, as `name=value`.
impl Cell for (String, String) {
    fn cell(&self) -> Value {
        Value::text(format!("{}={}", self.0, self.1))
    }
}

/// The system tables have NULL for an empty array.
impl<T: Cell> Cell for Vec<T> {
    fn cell(&self) -> Value {
        if self.is_empty() {
            Value::Null
        } else {
            Value::Array(Arc::new(Array::of(self.iter().map(T::cell).collect())))
        }
    }
}
