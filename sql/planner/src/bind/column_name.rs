//! The name of an output column that has no alias.
//!
//! Stored definitions keep the legacy names, by which they may refer to their own subqueries. A new definition gets an alias
//! wherever PostgreSQL's name differs, so its text means the same under both rules. A function whose body is a string keeps the old names
//! until it is replaced.

use super::Binder;
use super::type_name::resolve;
use trandb_sql_catalog::definitions::Catalog;
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::parse::ast::{
    Accessor, CallSyntax, Expr, Literal, Query, QueryBody, SelectItem, Span, TypeName,
};

const UNNAMED: &str = "?column?";

/// A name, by whether a cast or a `CASE` around its expression replaces it.
enum Name {
    None,
    Weak(String),
    Strong(String),
}

impl Binder<'_> {
    /// The name of a bound item of a select list.
    pub(super) fn output_name(&self, expr: &Expr, span: Span) -> String {
        let (stored, name) = match self.name_of(expr) {
            Name::Weak(name) | Name::Strong(name) => (stored_name(expr), name),
            Name::None => (stored_name(expr), UNNAMED.to_owned()),
        };
        let is_recorded = self.record.borrow().is_some();
        let is_in_old_body = self.variables().is_some_and(|variables| variables.has_release_names);
        if name == stored
            || self.has_resolved_calls()
            || !is_recorded && (is_in_old_body || self.reads_as_release())
        {
            return stored;
        }
        self.record(|record| record.aliases.extend((span.end > 0).then(|| (span.end, name.clone()))));
        name
    }

    /// Keeps the name of a scalar subquery's column, for [`Self::output_name`].
    pub(super) fn note_subquery_name(&self, query: &Query, name: &str) {
        self.subquery_names.borrow_mut().insert(std::ptr::from_ref(query).addr(), name.to_owned());
    }

    fn name_of(&self, expr: &Expr) -> Name {
        let unless_strong =
            |inner: Option<&Expr>, weak: &dyn Fn() -> String| match inner.map(|inner| self.name_of(inner)) {
                Some(strong @ Name::Strong(_)) => strong,
                _ => Name::Weak(weak()),
            };
        let of_element = |ty: &TypeName| name_of_type(&TypeName { is_array: false, ..ty.clone() });
        match expr {
            Expr::Paren(inner) | Expr::Collate { operand: inner, .. } => self.name_of(inner),
            Expr::Cast { operand, ty, .. } => unless_strong(Some(operand), &|| of_element(ty)),
            Expr::Case { otherwise, .. } => unless_strong(otherwise.as_deref(), &|| "case".to_owned()),
            // A bit string, such as `B'01'`.
            Expr::TypedLiteral(literal)
                if literal.ty.name.last.is_quoted && literal.ty.name.name() == "bit" =>
            {
                Name::None
            }
            Expr::TypedLiteral(literal) => Name::Weak(of_element(&literal.ty)),
            Expr::Indirection { base, accessors } => {
                let field = accessors.iter().rev().find_map(|accessor| match accessor {
                    Accessor::Field(field) => Some(Name::Strong(field.name.clone())),
                    _ => None,
                });
                field.unwrap_or_else(|| self.name_of(base))
            }
            Expr::Subquery(query) => {
                let bound = self.subquery_names.borrow().get(&std::ptr::from_ref(&**query).addr()).cloned();
                Name::Strong(bound.unwrap_or_else(|| stored_name(expr)))
            }
            Expr::Literal(..) => Name::None,
            _ => Some(stored_name(expr)).filter(|name| name != UNNAMED).map_or(Name::None, Name::Strong),
        }
    }
}

/// The name in a stored definition.
pub(super) fn stored_name(expr: &Expr) -> String {
    match expr {
        Expr::Column(name) | Expr::WholeRow(name) => name.name(),
        Expr::Call(call) if matches!(call.syntax, CallSyntax::IsJson(_)) => UNNAMED,
        Expr::Call(call) => call.name.name(),
        Expr::Paren(inner) | Expr::Collate { operand: inner, .. } => return stored_name(inner),
        Expr::Cast { operand, ty, .. } => {
            let name = Some(stored_name(operand)).filter(|name| name != UNNAMED);
            return name.unwrap_or_else(|| name_of_type(ty));
        }
        Expr::TypedLiteral(literal) => return name_of_type(&literal.ty),
        Expr::Indirection { base, accessors } => match accessors.last() {
            Some(Accessor::Field(field)) => &field.name,
            _ => return stored_name(base),
        },
        Expr::Subquery(query) => match &query.body {
            QueryBody::Select(select) => match select.items.first() {
                Some(SelectItem::Expr { alias: Some(alias), .. }) => &alias.name,
                Some(SelectItem::Expr { expr, .. }) => return stored_name(expr),
                _ => UNNAMED,
            },
            _ => UNNAMED,
        },
        Expr::Case { otherwise, .. } => {
            let name = otherwise.as_deref().filter(|value| !matches!(value, Expr::Call(_))).map(stored_name);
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
    // A stored text may have this spelling of `double precision`.
    if written.keyword() == Some("double") && !written.is_array {
        return Type::Float8.catalog_name();
    }
    let found =
        resolve(written, &Catalog::default(), &|name| Some((Type::named(name.name())?, Modifier::NONE)));
    found.map_or_else(|_| written.name.name().to_owned(), |(ty, _)| ty.catalog_name())
}
