//! The SQL/JSON constructors and `IS JSON`.

use super::{Binder, Scope, unknown};
use trandb_sql_expr::functions::{CastKind, invalid};
use trandb_sql_expr::plan::{AggregateKind, Expr, Kind};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{Call, CallSyntax, JsonClauses, JsonTest};
use trandb_sql_types::value::Value;

const DOCUMENTS: Type = Type::Array(&Type::Json);

fn flag(value: bool) -> Expr {
    Expr::value(Value::Bool(value), Type::Bool)
}

impl Binder<'_> {
    pub(super) fn json_constructor(
        &self,
        call: &Call,
        clauses: JsonClauses,
        args: Vec<Expr>,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        let name = call.name.name();
        if self.means_user_function(call, clauses)? {
            return self.call_with(&Call { syntax: CallSyntax::Plain, ..call.clone() }, args, None, scope);
        }
        let (is_object, is_aggregate) = (name.starts_with("json_object"), name.ends_with("agg"));
        if is_object && args.iter().step_by(2).any(|key| matches!(key.ty, Type::Json | Type::Jsonb)) {
            return Err(invalid("key value must be scalar, not array, composite, or json"));
        }
        let returns_jsonb =
            clauses.returns_jsonb.unwrap_or_else(|| args.iter().any(|arg| arg.ty == Type::Jsonb));
        let items = args.into_iter().map(|arg| self.json_of(arg, Type::Json)).collect::<Result<_>>()?;
        let mut items = Expr::new(Kind::Array(items), DOCUMENTS);
        if is_aggregate {
            items = self.with_clauses(call, (AggregateKind::Collect, DOCUMENTS), vec![items], scope)?;
        }

        let mut args = vec![items, flag(clauses.omits_nulls)];
        if is_object {
            args.extend([clauses.has_unique_keys, is_aggregate].map(flag));
        }
        let document = self.call_bound(if is_object { "::json_object" } else { "::json_array" }, args)?;
        let ty = if returns_jsonb { Type::Jsonb } else { Type::Json };
        self.coerce(document, ty, Modifier::NONE, CastKind::Explicit)
    }

    /// Applications for PostgreSQL 15 may define `json_array` and `json_arrayagg`. A call without a clause means theirs.
    fn means_user_function(&self, call: &Call, clauses: JsonClauses) -> Result<bool> {
        let (catalog, name) = (&self.environment.catalog, call.name.name());
        let is_plain =
            name.starts_with("json_array") && clauses.omits_nulls && clauses.returns_jsonb.is_none();
        if !is_plain
            || self.has_resolved_calls()
            || catalog.routines(&catalog.object_name(&call.name)?, &self.environment.path).is_empty()
        {
            return Ok(false);
        }
        if self.record.borrow().is_some() {
            return Err(SqlError::new(state::AMBIGUOUS_FUNCTION, format!("function {name} is not unique"))
                .hint("Qualify your function with its schema, or add RETURNING json to the constructor."));
        }
        Ok(true)
    }

    pub(super) fn json_test(&self, test: JsonTest, mut args: Vec<Expr>) -> Result<Expr> {
        let operand = args.remove(0);
        let text = match operand.ty {
            Type::Bytea => self.call_bound("convert_from", vec![operand, unknown("UTF8")])?,
            ty if ty.category() == 'S' || matches!(ty, Type::Unknown | Type::Json | Type::Jsonb) => {
                self.coerce(operand, Type::Text, Modifier::NONE, CastKind::Explicit)?
            }
            ty => {
                let message = format!("cannot use type {ty} in IS JSON predicate");
                return Err(SqlError::new(state::DATATYPE_MISMATCH, message));
            }
        };
        self.call_bound("::is_json", vec![text, unknown(test.item), flag(test.has_unique_keys)])
    }
}
