//! The parameters of built-in functions, as they compete with those of a user's overloads.

use trandb_sql_catalog::definitions::Catalog;
use trandb_sql_catalog::definitions::extensions::extension_of;
use trandb_sql_expr::functions::{ANY, ANY_ARRAY, resolve, rows_named};
use trandb_sql_expr::plan::LockFunction;
use trandb_sql_types::data_types::Type::{self, *};

/// Functions that PostgreSQL does not have, and whose names are therefore free.
const INTERNAL: [&str; 4] = ["json_time", "jsonb_assign", "row_id", "similar_to"];

/// Built-in functions that yield to a user's function of the same name, so that it keeps its calls.
const ADDED: [&str; 4] = ["any_value", "crypt", "gen_random_bytes", "gen_salt"];

const NUMBERS: [Type; 6] = [Int2, Int4, Int8, Numeric, Float4, Float8];

/// Returns the parameters of the built-in functions that a call with these arguments could mean.
pub(super) fn built_in_signatures(name: &str, args: &[Type], catalog: &Catalog) -> Vec<Vec<Type>> {
    if INTERNAL.contains(&name)
        || ADDED.contains(&name)
        || extension_of(name).is_some_and(|extension| !catalog.has_extension(extension))
    {
        return Vec::new();
    }
    let declared = |ty: &Type| match *ty {
        ANY => Any,
        ANY_ARRAY => AnyCompatibleArray,
        ty => ty,
    };
    let scalar = resolve(name, args).ok().map(|function| {
        let repeated = function.args.iter().chain(function.args.last().into_iter().cycle());
        repeated.take(args.len()).map(declared).collect()
    });
    let sets = rows_named(name)
        .filter(|function| {
            (function.args.len() - function.optional..=function.args.len()).contains(&args.len())
        })
        .map(|function| function.args[..args.len()].iter().map(declared).collect());
    scalar.into_iter().chain(sets).chain(of_binder(name, args)).collect()
}

/// Aggregates, window functions, and the functions that the binder plans itself.
fn of_binder(name: &str, args: &[Type]) -> Vec<Vec<Type>> {
    let each = |types: &[Type]| types.iter().map(|ty| vec![*ty]).collect();
    let only = |types: &[Type]| vec![types.iter().copied().take(args.len().max(1)).collect()];
    match name {
        "sum" => each(&[&NUMBERS[..], &[Interval, Money]].concat()),
        "avg" => each(&[&NUMBERS[..], &[Interval]].concat()),
        "variance" | "var_pop" | "var_samp" | "stddev" | "stddev_pop" | "stddev_samp" => each(&NUMBERS),
        "min" | "max" => {
            let others = [
                Text,
                Char,
                Oid,
                Inet,
                Money,
                PgLsn,
                Date,
                Time,
                Timetz,
                Timestamp,
                Timestamptz,
                Interval,
                AnyArray,
                AnyEnum,
            ];
            each(&[&NUMBERS[..], &others].concat())
        }
        "bit_and" | "bit_or" | "bit_xor" => each(&[Int2, Int4, Int8, Bit]),
        "bool_and" | "bool_or" | "every" => each(&[Bool]),
        "count" => vec![Vec::new(), vec![Any]],
        "pg_typeof" => each(&[Any]),
        "array_agg" | "json_agg" | "jsonb_agg" | "first_value" | "last_value" => each(&[AnyElement]),
        "range_agg" | "range_intersect_agg" => each(&[AnyRange, AnyMultirange]),
        "json_object_agg" | "jsonb_object_agg" => vec![vec![Any, Any]],
        "string_agg" => vec![vec![Text, Text], vec![Bytea, Bytea]],
        _ if name == "corr" || name.starts_with("covar_") || name.starts_with("regr_") => {
            vec![vec![Float8, Float8]]
        }
        "row_number" | "rank" | "dense_rank" | "percent_rank" | "cume_dist" | "lastval"
        | "pg_export_snapshot" => vec![Vec::new()],
        "ntile" | "pg_cancel_backend" | "pg_terminate_backend" => each(&[Int4]),
        "lag" | "lead" => only(&[AnyCompatible, Int4, AnyCompatible]),
        "nth_value" => vec![vec![AnyElement, Int4]],
        "nextval" | "currval" => each(&[Regclass]),
        "setval" => vec![vec![Regclass, Int8], vec![Regclass, Int8, Bool]],
        "pg_sleep" => each(&[Float8]),
        "pg_sleep_for" => each(&[Interval]),
        "quote_literal" | "quote_nullable" => each(&[AnyElement]),
        _ if LockFunction::named(name).is_some() => vec![vec![Int8], vec![Int4, Int4]],
        _ => Vec::new(),
    }
}
