//! Internal functions that the binder adds to the relations in `FROM`.

use super::{ANY, Environment, Function, f, local, text_at, variadic, volatile};
use md5::{Digest, Md5};
use trandb_sql_catalog::row_version::{RowVersion, checksum};
use trandb_sql_types::data_types::Type::{Bool, Float8, Int8, Text, Xid};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Value, pack};

/// Whether a row is in a `TABLESAMPLE`. The arguments are the percentage and, for `REPEATABLE`, the seed and the row's key.
fn is_sampled(args: &[Value], environment: &Environment) -> Result<Value> {
    let Value::Float(percentage @ 0.0..=100.0) = args[0] else {
        return Err(SqlError::new("2202H", "sample percentage must be between 0 and 100"));
    };
    let draw = match &args[1..] {
        [] => environment.random() as u32,
        [Value::Null, ..] => {
            return Err(SqlError::new("2202G", "TABLESAMPLE REPEATABLE parameter cannot be null"));
        }
        seeded => {
            let mut bytes = Vec::new();
            pack(seeded, &mut bytes);
            Md5::digest(bytes)[..4].iter().fold(0, |draw, byte| draw << 8 | u32::from(*byte))
        }
    };
    Ok(Value::Bool(f64::from(draw) < percentage / 100.0 * 2_f64.powi(32)))
}

fn unpopulated(args: &[Value], _: &Environment) -> Result<Value> {
    let message = format!("materialized view \"{}\" has not been populated", text_at(args, 0));
    Err(SqlError::new(state::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
        .hint("Use the REFRESH MATERIALIZED VIEW command."))
}

/// The system column `xmin`, from a row's version and its columns. A row without a version gets a checksum of these, so that an
/// update is noticed there too.
fn xmin(args: &[Value], _: &Environment) -> Result<Value> {
    let Some(mut version) = RowVersion::of(&args[0]) else { return Ok(Value::Null) };
    if version.xmin() == 0 {
        let mut bytes = Vec::new();
        pack(&args[1..], &mut bytes);
        version = RowVersion::inserted_by(checksum(&[&bytes]).into());
    }
    Ok(Value::Int(version.xmin().into()))
}

/// The rows of system catalogs have an `xmin` below this.
pub(super) const CATALOG_XMIN_END: i64 = 1 << 20;

/// The `xmin` of a catalog row, from its table's OID and its columns. It is a checksum, which changes with the row.
fn catalog_xmin(args: &[Value], _: &Environment) -> Result<Value> {
    let mut bytes = Vec::new();
    pack(args, &mut bytes);
    let version = RowVersion::inserted_by(i64::from(checksum(&[&bytes])) % CATALOG_XMIN_END);
    Ok(if args[0].is_null() { Value::Null } else { Value::Int(version.xmin().into()) })
}

pub(super) const FUNCTIONS: &[Function] = &[
    local(variadic("::catalog_xmin", &[ANY], Xid, catalog_xmin)),
    local(variadic("::xmin", &[Int8, ANY], Xid, xmin)),
    volatile(variadic("::tablesample", &[Float8, ANY], Bool, is_sampled)),
    volatile(f("::unpopulated", &[Text], Int8, unpopulated)),
];
