//! Arithmetic on `pg_lsn`.

use super::{Environment, Function, f, invalid};
use trandb_sql_types::data_types::Type::{Numeric, PgLsn};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::scalars::Lsn;
use trandb_sql_types::value::{Decimal, Value};

/// An LSN or a distance, in bytes.
fn bytes(value: &Value) -> Decimal {
    match value {
        Value::Numeric(number) => number.clone(),
        lsn => Decimal::wide(lsn.as_scalar::<Lsn>().map_or(0, |lsn| i128::from(lsn.0)), 0),
    }
}

fn lsn(bytes: &Decimal) -> Result<Value> {
    if !bytes.is_finite() {
        return Err(SqlError::new(state::FEATURE_NOT_SUPPORTED, format!("cannot convert {bytes} to pg_lsn")));
    }
    Ok(Lsn(bytes.round(0).to_string().parse().map_err(|_| invalid("pg_lsn out of range"))?).into())
}

fn add(args: &[Value], _: &Environment) -> Result<Value> {
    lsn(&bytes(&args[0]).add(&bytes(&args[1])))
}

fn difference(args: &[Value]) -> Decimal {
    bytes(&args[0]).subtract(&bytes(&args[1]))
}

pub(super) const FUNCTIONS: &[Function] = &[
    f("+", &[PgLsn, Numeric], PgLsn, add),
    f("+", &[Numeric, PgLsn], PgLsn, add),
    f("-", &[PgLsn, PgLsn], Numeric, |args, _| Ok(Value::numeric(difference(args)))),
    f("-", &[PgLsn, Numeric], PgLsn, |args, _| lsn(&difference(args))),
    f("pg_wal_lsn_diff", &[PgLsn, PgLsn], Numeric, |args, _| Ok(Value::numeric(difference(args)))),
];
