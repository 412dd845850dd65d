//! The constraints of domains.

use super::of_row;
use std::cell::Cell;
use std::collections::BTreeMap;
use trandb_sql_catalog::definitions::{Domain, UserType};
use trandb_sql_expr::eval::{Context, eval};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::plan::Expr;
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::Value;

/// How many checks may be active within each other: a check can cast to its own domain. Beyond it: `54001`.
const NESTING_MAX: usize = 16;

thread_local! {
    static NESTING: Cell<usize> = const { Cell::new(0) };
}

/// Binds a check of a domain, over a row that consists of the value.
pub fn domain_condition(expression: &str, domain: &Domain, environment: &Environment) -> Result<Expr> {
    let table = domain.value_table(&environment.catalog);
    let condition = of_row(&table, expression, Some((Type::Bool, Modifier::NONE)), environment)?;
    super::select::refuse_aggregates(std::slice::from_ref(&condition), "check constraints")?;
    if condition.any(&mut |part| part.subplan().is_some()) {
        return Err(SqlError::new(state::FEATURE_NOT_SUPPORTED, "cannot use subquery in check constraint"));
    }
    Ok(condition)
}

/// Checks a value against a domain's own constraints, without those of the domain that it is based on.
pub fn check_domain(own: &UserType, value: &Value, environment: &Environment) -> Result<()> {
    let Some(domain) = own.domain() else { return Ok(()) };
    let violation =
        |state, message: String| SqlError::new(state, message).in_schema(own.schema).data_type(&own.name);
    if domain.not_null && value.is_null() {
        return Err(violation(
            state::NOT_NULL_VIOLATION,
            format!("domain {} does not allow null values", own.name),
        ));
    }

    for check in &domain.checks {
        let condition = environment
            .catalog
            .bound_check(check.id, || domain_condition(&check.expression, domain, environment))?;
        if evaluate(&condition, value, environment)? == Value::Bool(false) {
            let message =
                format!("value for domain {} violates check constraint \"{}\"", own.name, check.name);
            return Err(violation(state::CHECK_VIOLATION, message).constraint(&check.name));
        }
    }
    Ok(())
}

fn evaluate(condition: &Expr, value: &Value, environment: &Environment) -> Result<Value> {
    let depth = NESTING.get();
    if depth == NESTING_MAX {
        return Err(SqlError::new(state::STATEMENT_TOO_COMPLEX, "stack depth limit exceeded"));
    }
    NESTING.set(depth + 1);
    let result = eval(
        condition,
        std::slice::from_ref(value),
        Context { params: &[], outer: &[], slots: &BTreeMap::new(), environment },
    );
    NESTING.set(depth);
    result
}
