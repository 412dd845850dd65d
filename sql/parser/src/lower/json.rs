//! The SQL/JSON constructors and `IS JSON`.

use super::Lowering;
use super::name::implied;
use crate::ast::{
    Alias, Call, CallSyntax, Expr, Ident, JsonClauses, JsonTest, QueryBody, Select, SelectItem, Span,
    TableRef, TypeName,
};
use crate::cst::Node;
use crate::error::{ParseError, Result};
use squawk_parser::SyntaxKind::{self, *};

pub(super) fn is_json_test(kind: SyntaxKind) -> bool {
    matches!(kind, IS_JSON | IS_JSON_VALUE | IS_JSON_SCALAR | IS_JSON_ARRAY | IS_JSON_OBJECT)
        || matches!(
            kind,
            IS_NOT_JSON | IS_NOT_JSON_VALUE | IS_NOT_JSON_SCALAR | IS_NOT_JSON_ARRAY | IS_NOT_JSON_OBJECT
        )
}

/// `node` is the operator.
pub(super) fn json_test(operand: Expr, node: Node<'_>) -> Expr {
    let items = [(SCALAR_KW, "SCALAR"), (ARRAY_KW, "ARRAY"), (OBJECT_KW, "OBJECT")];
    let item = items.into_iter().find(|(keyword, _)| node.has(*keyword)).map_or("VALUE", |(_, item)| item);
    let syntax = CallSyntax::IsJson(JsonTest { item, has_unique_keys: node.has(JSON_WITH_UNIQUE_KEYS) });
    let test = Expr::Call(Box::new(Call::new(implied("is_json", node.span()), syntax, vec![operand])));
    if node.has(NOT_KW) { Expr::Not(Box::new(test)) } else { test }
}

/// The name of the constructor that a node is. `json_object` with a plain list of arguments is a function.
pub(super) fn constructor_name(node: Node<'_>) -> Option<&'static str> {
    let is_argument = |part: Node<'_>| !format!("{:?}", part.kind()).starts_with("JSON_");
    match node.kind() {
        JSON_OBJECT_FN if !node.nodes().any(is_argument) => Some("json_object"),
        JSON_OBJECT_AGG_FN => Some("json_objectagg"),
        JSON_ARRAY_FN => Some("json_array"),
        JSON_ARRAY_AGG_FN => Some("json_arrayagg"),
        _ => None,
    }
}

fn cast(operand: Expr, ty: TypeName) -> Expr {
    Expr::Cast { operand: Box::new(operand), ty: Box::new(ty), is_postfix: true }
}

/// Applies the `FORMAT JSON` of a node, if it has that.
fn formatted(value: Expr, node: Node<'_>) -> Result<Expr> {
    match node.child(JSON_FORMAT_CLAUSE) {
        None => Ok(value),
        Some(format) if let Some(encoding) = format.child(JSON_ENCODING_CLAUSE) => {
            Err(encoding.unsupported())
        }
        Some(_) => Ok(cast(value, TypeName::named(Ident::quoted("json").into()))),
    }
}

impl Lowering<'_> {
    /// Lowers a call whose first part is the constructor of this name.
    pub(super) fn json_constructor(&mut self, name: &str, whole: Node<'_>) -> Result<Expr> {
        let node = whole.first()?;
        let mut clauses = JsonClauses {
            omits_nulls: name.starts_with("json_array"),
            has_unique_keys: false,
            returns_jsonb: None,
        };
        let span = Span { end: node.span().start, ..node.span() };
        let mut call = Box::new(Call::new(implied(name, span), CallSyntax::Plain, Vec::new()));
        let (mut result_type, mut subquery) = (None, None);
        for part in node.nodes() {
            match part.kind() {
                JSON_KEY_VALUE => {
                    let [key, value] = part.exactly()?;
                    call.args.extend([self.expr(key)?, formatted(self.expr(value.first()?)?, value)?]);
                }
                JSON_VALUE_EXPR | JSON_EXPR_FORMAT if subquery.is_none() => {
                    call.args.push(formatted(self.expr(part.first()?)?, part)?)
                }
                JSON_SELECT_FORMAT if call.args.is_empty() => {
                    subquery = Some(self.query(part.first()?)?);
                    call.args.push(formatted(Expr::Column(Ident::quoted("a").into()), part)?);
                }
                ORDER_BY_CLAUSE => call.order_by = self.order_by(part)?,
                JSON_ABSENT_ON_NULL | JSON_NULL_ON_NULL if !call.args.is_empty() && subquery.is_none() => {
                    clauses.omits_nulls = part.kind() == JSON_ABSENT_ON_NULL
                }
                JSON_WITH_UNIQUE_KEYS | JSON_WITHOUT_UNIQUE_KEYS if !call.args.is_empty() => {
                    clauses.has_unique_keys = part.kind() == JSON_WITH_UNIQUE_KEYS
                }
                JSON_RETURNING_CLAUSE => {
                    if let Some(encoding) = part.descendants().find(|own| own.kind() == JSON_ENCODING_CLAUSE)
                    {
                        return Err(encoding.unsupported());
                    }
                    let ty = self.type_name(part.first()?)?;
                    if ty.name.name() == "bytea" {
                        return Err(part.unsupported());
                    }
                    let is_json = matches!(ty.name.name(), "json" | "jsonb") && !ty.is_array;
                    clauses.returns_jsonb = Some(is_json && ty.name.name() == "jsonb");
                    result_type = (!is_json).then_some(ty);
                }
                _ => return Err(part.syntax_error()),
            }
        }
        for clause in whole.nodes().skip(1) {
            if !name.ends_with("agg") || clause.kind() == WITHIN_CLAUSE {
                return Err(ParseError::syntax(format!("{name} takes no such clause"), clause.offset()));
            }
            self.call_clause(clause, &mut call)?;
        }
        call.syntax = CallSyntax::Json(clauses);

        let constructed = match subquery {
            None => Expr::Call(call),
            Some(query) => {
                call.name = implied("json_arrayagg", span);
                let (name, columns) = (Ident::quoted("q"), vec![Ident::quoted("a")]);
                let alias = Some(Alias { name, columns, types: Vec::new(), span: Span::default() });
                let select = Select {
                    items: vec![SelectItem::of(Expr::Call(call), Some(Ident::quoted("json_array")))],
                    from: vec![TableRef::Subquery { query, is_lateral: false, alias }.into()],
                    ..Select::default()
                };
                Expr::Subquery(Box::new(QueryBody::Select(Box::new(select)).into()))
            }
        };
        Ok(result_type.into_iter().fold(constructed, cast))
    }
}
