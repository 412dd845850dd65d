//! Functions and operators of `ltree`.

use super::{Environment, Function, f, int_at, invalid, scalar_of, text_at};
use trandb_sql_types::budget::spend;
use trandb_sql_types::data_types::Type::{self, Bool, Int4, Lquery, Ltree, Ltxtquery, Text};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Value, from_text, ltree, to_text};

const PATHS: Type = Type::Array(&Ltree);
const QUERIES: Type = Type::Array(&Lquery);

/// Compares a path with another path or a pattern.
type Test = fn(&ltree::Ltree, &Value) -> Result<bool>;

fn is_ancestor(path: &ltree::Ltree, other: &Value) -> Result<bool> {
    Ok(path.is_ancestor_of(scalar_of(other)?))
}

fn is_descendant(path: &ltree::Ltree, other: &Value) -> Result<bool> {
    Ok(scalar_of::<ltree::Ltree>(other)?.is_ancestor_of(path))
}

fn is_match(path: &ltree::Ltree, pattern: &Value) -> Result<bool> {
    match pattern.as_scalar::<ltree::Lquery>() {
        Some(query) => query.matches(path),
        None => scalar_of::<ltree::Ltxtquery>(pattern)?.matches(path),
    }
}

/// A single value, or the elements of an array.
fn items(value: &Value) -> Result<&[Value]> {
    match value {
        Value::Array(array) if array.dimensions.len() > 1 => {
            Err(SqlError::new(state::ARRAY_SUBSCRIPT_ERROR, "array must be one-dimensional"))
        }
        Value::Array(array) if array.elements.iter().any(Value::is_null) => {
            Err(SqlError::new(state::NULL_VALUE_NOT_ALLOWED, "array must not contain nulls"))
        }
        Value::Array(array) => Ok(&array.elements),
        single => Ok(std::slice::from_ref(single)),
    }
}

/// The first path that passes the test with one of the operands, or NULL.
fn first(paths: &Value, operands: &Value, test: Test) -> Result<Value> {
    let operands = items(operands)?;
    for path in items(paths)? {
        for operand in operands {
            spend(path.weight())?;
            if test(scalar_of(path)?, operand)? {
                return Ok(path.clone());
            }
        }
    }
    Ok(Value::Null)
}

fn any(paths: &Value, operands: &Value, test: Test) -> Result<Value> {
    Ok((!first(paths, operands, test)?.is_null()).into())
}

fn labels(path: &Value) -> Result<Vec<&str>> {
    Ok(scalar_of::<ltree::Ltree>(path)?.labels().collect())
}

fn concatenate(args: &[Value], _: &Environment) -> Result<Value> {
    let parts: Vec<String> =
        args.iter().map(|arg| to_text(arg, Ltree)).filter(|part| !part.is_empty()).collect();
    from_text(&parts.join("."), Ltree)
}

fn between(labels: &[&str], start: i64, end: i64) -> Result<Value> {
    if !(0..labels.len() as i64).contains(&start) || end < start {
        return Err(invalid("invalid positions"));
    }
    from_text(&labels[start as usize..labels.len().min(end as usize)].join("."), Ltree)
}

fn subpath(args: &[Value], _: &Environment) -> Result<Value> {
    let labels = labels(&args[0])?;
    let count = labels.len() as i64;
    // In PostgreSQL 15, a negative offset wraps around twice.
    let from_end = |offset: i64| if offset < 0 { offset + count } else { offset };
    let start = from_end(from_end(int_at(args, 1)));
    let end = args
        .get(2)
        .and_then(Value::as_int)
        .map_or(count, |length| length + if length < 0 { count } else { start });
    between(&labels, start, end)
}

fn index(args: &[Value], _: &Environment) -> Result<Value> {
    let (all, part, offset) = (labels(&args[0])?, labels(&args[1])?, int_at(args, 2));
    let start = if offset < 0 { (all.len() as i64 + offset).max(0) } else { offset };
    for (at, window) in (0..).zip(all.windows(part.len().max(1))).skip(start as usize) {
        spend(part.len())?;
        if window == &part[..] {
            return Ok(Value::Int(at));
        }
    }
    Ok(Value::Int(-1))
}

/// The longest path that is a proper ancestor of all.
fn common_ancestor(paths: &[Value], _: &Environment) -> Result<Value> {
    let Some(first) = paths.first() else { return Ok(Value::Null) };
    let mut common = labels(first)?;
    for path in paths {
        let mut parent = labels(path)?;
        if parent.pop().is_none() {
            return Ok(Value::Null);
        }
        common.truncate(common.iter().zip(&parent).take_while(|(left, right)| left == right).count());
    }
    from_text(&common.join("."), Ltree)
}

/// Lists functions, then tests. Each test also gets a variant with `^`, which uses no index.
macro_rules! with_tests {
    ([$($function:expr,)*] $($left:ident $sign:literal $right:ident = $test:ident($paths:literal, $operands:literal);)*) => {
        &[$($function,)* $(
            f($sign, &[$left, $right], Bool, |args, _| any(&args[$paths], &args[$operands], $test)),
            f(concat!("^", $sign), &[$left, $right], Bool, |args, _| any(&args[$paths], &args[$operands], $test)),
        )*]
    };
}

pub(super) const FUNCTIONS: &[Function] = with_tests! {
    [
        f("||", &[Ltree, Ltree], Ltree, concatenate),
        f("||", &[Ltree, Text], Ltree, concatenate),
        f("||", &[Text, Ltree], Ltree, concatenate),
        f("?@>", &[PATHS, Ltree], Ltree, |args, _| first(&args[0], &args[1], is_ancestor)),
        f("?<@", &[PATHS, Ltree], Ltree, |args, _| first(&args[0], &args[1], is_descendant)),
        f("?~", &[PATHS, Lquery], Ltree, |args, _| first(&args[0], &args[1], is_match)),
        f("?@", &[PATHS, Ltxtquery], Ltree, |args, _| first(&args[0], &args[1], is_match)),
        f("subltree", &[Ltree, Int4, Int4], Ltree, |args, _| {
            between(&labels(&args[0])?, int_at(args, 1), int_at(args, 2))
        }),
        f("subpath", &[Ltree, Int4], Ltree, subpath),
        f("subpath", &[Ltree, Int4, Int4], Ltree, subpath),
        f("nlevel", &[Ltree], Int4, |args, _| Ok(Value::Int(labels(&args[0])?.len() as i64))),
        f("index", &[Ltree, Ltree], Int4, index),
        f("index", &[Ltree, Ltree, Int4], Int4, index),
        f("text2ltree", &[Text], Ltree, |args, _| from_text(text_at(args, 0), Ltree)),
        f("ltree2text", &[Ltree], Text, |args, _| Ok(to_text(&args[0], Ltree).into())),
        f("lca", &[PATHS], Ltree, |args, environment| common_ancestor(items(&args[0])?, environment)),
        f("lca", &[Ltree; 2], Ltree, common_ancestor),
        f("lca", &[Ltree; 3], Ltree, common_ancestor),
        f("lca", &[Ltree; 4], Ltree, common_ancestor),
        f("lca", &[Ltree; 5], Ltree, common_ancestor),
        f("lca", &[Ltree; 6], Ltree, common_ancestor),
        f("lca", &[Ltree; 7], Ltree, common_ancestor),
        f("lca", &[Ltree; 8], Ltree, common_ancestor),
    ]
    Ltree "@>" Ltree = is_ancestor(0, 1);
    PATHS "@>" Ltree = is_ancestor(0, 1);
    Ltree "@>" PATHS = is_ancestor(0, 1);
    Ltree "<@" Ltree = is_descendant(0, 1);
    PATHS "<@" Ltree = is_descendant(0, 1);
    Ltree "<@" PATHS = is_descendant(0, 1);
    Ltree "~" Lquery = is_match(0, 1);
    Lquery "~" Ltree = is_match(1, 0);
    PATHS "~" Lquery = is_match(0, 1);
    Lquery "~" PATHS = is_match(1, 0);
    Ltree "?" QUERIES = is_match(0, 1);
    QUERIES "?" Ltree = is_match(1, 0);
    PATHS "?" QUERIES = is_match(0, 1);
    QUERIES "?" PATHS = is_match(1, 0);
    Ltree "@" Ltxtquery = is_match(0, 1);
    Ltxtquery "@" Ltree = is_match(1, 0);
    PATHS "@" Ltxtquery = is_match(0, 1);
    Ltxtquery "@" PATHS = is_match(1, 0);
};
