//! The name of an output column that has no alias.

use super::type_name::resolve;
use trandb_sql_catalog::definitions::Catalog;
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::parse::ast::{Accessor, Expr, Literal, QueryBody, SelectItem, TypeName};

const UNNAMED: &str = "?column?";

pub(super) fn name_of(expr: &Expr) -> String {
    match expr {
        Expr::Column(name) | Expr::WholeRow(name) => name.name(),
        Expr::Call(call) => call.name.name(),
        Expr::Paren(inner) | Expr::Collate { operand: inner, .. } => return name_of(inner),
        Expr::Cast { operand, ty, .. } => {
            return Some(name_of(operand)).filter(|name| name != UNNAMED).unwrap_or_else(|| name_of_type(ty));
        }
        Expr::TypedLiteral(literal) => return name_of_type(&literal.ty),
        Expr::Indirection { base, accessors } => match accessors.last() {
            Some(Accessor::Field(field)) => &field.name,
            _ => return name_of(base),
        },
        Expr::Subquery(query) => match &query.body {
            QueryBody::Select(select) => match select.items.first() {
                Some(SelectItem::Expr { alias: Some(alias), .. }) => &alias.name,
                Some(SelectItem::Expr { expr, .. }) => return name_of(expr),
                _ => UNNAMED,
            },
            _ => UNNAMED,
        },
        Expr::Case { otherwise, .. } => {
            let name = otherwise.as_deref().filter(|value| !matches!(value, Expr::Call(_))).map(name_of);
            return name.filter(|name| name != UNNAMED).unwrap_or_else(|| "case".to_owned());
        }
        Expr::Literal(Literal::Bool(_), _) => "bool",
        Expr::Array(_) | Expr::ArraySubquery(_) => "array",
        Expr::Row(_) => "row",
        Expr::Exists(_) => "exists",
        Expr::AtTimeZone { .. } => "timezone",
        _ => UNNAMED,
    }
    .to_owned()
}

fn name_of_type(written: &TypeName) -> String {
    let found =
        resolve(written, &Catalog::default(), &|name| Some((Type::named(name.name())?, Modifier::NONE)));
    found.map_or_else(|_| written.name.name().to_owned(), |(ty, _)| ty.catalog_name())
}
