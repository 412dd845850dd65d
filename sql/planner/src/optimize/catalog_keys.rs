//! Finds the predicates by which the rows of a system table can be looked up.

use super::predicate::{is_row_independent, like_prefix};
use trandb_sql_expr::plan::{Expr, Kind, Test};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::value::Comparison;

/// The values that a predicate allows in a column of OIDs or names.
pub enum CatalogKey<'a> {
    /// The value of one of these expressions, which do not read the row.
    OneOf(&'a [Expr]),
    /// An element of this array.
    Element(&'a Expr),
    Name(String),
    Prefix(String),
}

/// The column of OIDs or names that an expression is, apart from casts that keep each value.
pub fn catalog_column(expr: &Expr) -> Option<usize> {
    match &expr.kind {
        Kind::Cast { expr: inner, .. } if expr.modifier == Modifier::NONE => {
            let keeps_value = match expr.ty {
                Type::Text | Type::Varchar => inner.ty == Type::Name,
                ty => inner.ty.is_object_number() && (ty.is_object_number() || ty == Type::Int8),
            };
            catalog_column(inner).filter(|_| keeps_value)
        }
        _ => expr.as_column().filter(|_| expr.ty.is_object_number() || expr.ty == Type::Name),
    }
}

/// The column that a predicate restricts, and its values.
pub fn catalog_key(predicate: &Expr) -> Option<(usize, CatalogKey<'_>)> {
    match &predicate.kind {
        Kind::Compare { op: Comparison::Equal, left, right } => {
            let mut sides =
                [(left, right), (right, left)].into_iter().filter(|(_, value)| is_row_independent(value));
            sides.find_map(|(column, value)| {
                Some((catalog_column(column)?, CatalogKey::OneOf(std::slice::from_ref(&**value))))
            })
        }
        Kind::In { expr, list } if list.iter().all(is_row_independent) => {
            Some((catalog_column(expr)?, CatalogKey::OneOf(list)))
        }
        Kind::Quantified { test: Test::Compare(Comparison::Equal), left, right, all: false }
            if is_row_independent(right) =>
        {
            Some((catalog_column(left)?, CatalogKey::Element(right)))
        }
        _ => {
            let (tested, text, is_whole) = like_prefix(predicate).or_else(|| regex_prefix(predicate))?;
            let column = catalog_column(tested).filter(|_| !text.is_empty())?;
            Some((column, if is_whole { CatalogKey::Name(text) } else { CatalogKey::Prefix(text) }))
        }
    }
}

/// Like [`like_prefix`], for the regular expressions by which psql and pg_dump find a name: `^(name)$` and `^(prefix.*)$`.
fn regex_prefix(predicate: &Expr) -> Option<(&Expr, String, bool)> {
    let Kind::Call { function, args } = &predicate.kind else { return None };
    let ("~", [tested, pattern]) = (function.name, &args[..]) else { return None };
    let inner = pattern.as_const()?.as_text()?.strip_prefix("^(")?.strip_suffix(")$")?;
    let (text, is_whole) = inner.strip_suffix(".*").map_or((inner, true), |prefix| (prefix, false));
    text.chars()
        .all(|sign| sign.is_alphanumeric() || sign == '_')
        .then(|| (tested, text.to_owned(), is_whole))
}
