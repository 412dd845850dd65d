//! The functions behind PostgreSQL's operators, such as `int4pl` and `textcat`. Definitions of aggregates name them.

use super::Binder;
use super::aggregates::undefined;
use trandb_sql_expr::plan::Expr;
use trandb_sql_types::data_types::Type::{
    self, Bool, Bytea, Float4, Float8, Int2, Int4, Int8, Interval, Numeric, Text,
};
use trandb_sql_types::error::Result;

const PREFIXES: [(&str, Type); 10] = [
    ("int2", Int2),
    ("int4", Int4),
    ("int8", Int8),
    ("float4", Float4),
    ("float8", Float8),
    ("numeric_", Numeric),
    ("interval_", Interval),
    ("text", Text),
    ("bytea", Bytea),
    ("bool", Bool),
];

/// The operator of a function, and the type of both its operands.
pub(super) fn operator_of(name: &str) -> Option<(&'static str, Type)> {
    let (suffix, ty) = PREFIXES.iter().find_map(|(prefix, ty)| Some((name.strip_prefix(prefix)?, *ty)))?;
    let operator = match suffix {
        "pl" | "add" => "+",
        "mi" | "sub" => "-",
        "mul" => "*",
        "div" => "/",
        "mod" => "%",
        "and" => "&",
        "or" => "|",
        "xor" => "#",
        "cat" => "||",
        "eq" => "=",
        "ne" => "<>",
        "lt" => "<",
        "le" => "<=",
        "gt" => ">",
        "ge" => ">=",
        _ => return None,
    };
    Some((operator, ty))
}

impl Binder<'_> {
    /// Calls a built-in scalar function.
    pub(super) fn built_in_call(&self, name: &str, args: Vec<Expr>) -> Result<Expr> {
        match (operator_of(name), &args[..]) {
            (Some((operator, ty)), [left, right]) if !trandb_sql_expr::functions::exists(name) => {
                let operand = |arg: &Expr| self.implicit(arg.clone(), ty).map_err(|_| undefined(name, &args));
                self.binary(operator, operand(left)?, operand(right)?)
            }
            _ => self.call_bound(name, args),
        }
    }
}
