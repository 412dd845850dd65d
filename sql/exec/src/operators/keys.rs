//! Evaluates an access path into the keys and key ranges of its index.

use super::{Exec, Outer};
use bytes::Bytes;
use smallvec::{SmallVec, smallvec};
use trandb_sql_catalog::definitions::{IndexMethod, Table};
pub(super) use trandb_sql_catalog::encoding::after;
use trandb_sql_catalog::encoding::{KeyBuilder, Part};
use trandb_sql_catalog::index::kind_of;
use trandb_sql_expr::eval::eval_integers;
use trandb_sql_expr::plan::{Access, Bound, KeyValues, Scan};
use trandb_sql_types::budget::{STEP, reserve};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Value, zone};

const DAY_MICROS: i64 = 86_400_000_000;

/// A range of integers with more values is scanned in all partitions.
const TOKENS_MAX: usize = 256;

/// Some keys of an index. Those of one access path sort in key order.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Keys {
    One(Bytes),
    /// From the first up to but excluding the second.
    Range(Bytes, Option<Bytes>),
}

/// The values of a bound, and whether they are included.
type End = Option<(SmallVec<[Value; 1]>, bool)>;

/// The keys of an access path, without the paths that it is combined with. They are sorted and disjoint.
pub(super) async fn keys_of(
    table: &Table,
    access: &Access,
    row: &[Value],
    outer: &Outer,
    exec: &mut Exec<'_>,
) -> Result<Vec<Keys>> {
    keys_with_parts(table, (access, &table.parts(access.index_of(table))), row, outer, exec).await
}

/// The same with the parts of the path's index.
pub(super) async fn keys_with_parts(
    table: &Table,
    (access, parts): (&Access, &[Part]),
    row: &[Value],
    outer: &Outer,
    exec: &mut Exec<'_>,
) -> Result<Vec<Keys>> {
    let mut prefixes: SmallVec<[KeyBuilder; 1]> = smallvec![KeyBuilder::default()];
    for (values, part) in access.prefix.iter().zip(parts) {
        let value = match values {
            KeyValues::Null => Value::Null,
            KeyValues::One(expr) => match exec.compute(expr, row, outer).await? {
                Value::Null => return Ok(Vec::new()),
                value => value,
            },
            many => {
                let values = Box::pin(values_of(many, row, outer, exec)).await?;
                reserve(values.len() * 8 * STEP)?;
                let extend = |value: &Value| prefixes[0].extended(std::slice::from_ref(value), [*part]);
                prefixes = values.iter().filter(|value| !value.is_null()).map(extend).collect();
                continue;
            }
        };
        prefixes.iter_mut().for_each(|prefix| prefix.push(&value, *part));
    }
    if access.index.is_some() && !access.prefix.is_empty() {
        let kind = kind_of(access.index_of(table));
        prefixes.iter_mut().for_each(|prefix| *prefix = kind.search_key(std::mem::take(prefix)));
    }

    let mut keys = Vec::with_capacity(prefixes.len());
    if access.is_whole_key(table) {
        keys.extend(prefixes.iter_mut().map(|key| Keys::One(std::mem::take(key).finish())));
    } else {
        let (parts, mut ends) = (&parts[access.prefix.len()..], [None, None]);
        for (is_upper, bound) in [(false, &access.lower), (true, &access.upper)] {
            if let Some(bound) = bound {
                let end = end_of(bound, parts[0].ty, is_upper, row, outer, exec).await?;
                if end.is_none() {
                    return Ok(Vec::new());
                }
                ends[usize::from(is_upper)] = end;
            }
        }
        keys.extend(prefixes.iter().filter_map(|prefix| range(prefix, parts, &ends, access.skips_nulls)));
    }
    if keys.len() > 1 {
        keys.sort_unstable();
        keys.dedup();
    }
    Ok(keys)
}

/// Builds the key of an access path that [has one](Access::is_one_key) in an existing allocation. False if a part is NULL.
#[inline(always)]
pub(super) fn build_key(
    (access, parts): (&Access, &[Part]),
    row: &[Value],
    outer: &Outer,
    key: &mut KeyBuilder,
    exec: &Exec<'_>,
) -> Result<bool> {
    key.clear();
    for (values, part) in access.prefix.iter().zip(parts) {
        let value = exec.value(&values.exprs()[0], row, outer)?;
        if value.is_null() {
            return Ok(false);
        }
        key.push(&value, *part);
    }
    Ok(true)
}

/// Divides a short range of an integer first column by its values, if these are in fewer partitions than the range is.
pub(super) fn keys_by_token(scan: &Scan, outer: &Outer, exec: &Exec<'_>) -> Option<Vec<Keys>> {
    let (table, access) = (&*scan.table, &scan.access);
    let (lower, upper) =
        access.lower.as_ref().zip(access.upper.as_ref()).filter(|_| access.prefix.is_empty())?;
    let index = access.index_of(table);
    let partitions = exec.database.partition_count(&index.keyspace);
    let (part, is_point) = (*scan.facts().parts.first()?, index.is_unique && index.columns.len() == 1);
    // Ordered ranges would be read one after the other.
    if partitions < 2
        || !part.ty.is_integer()
        || index.options.method != IndexMethod::Btree
        || index.options.is_local
        || !is_point && scan.order.is_some()
    {
        return None;
    }

    let first = integer_of(lower, outer, exec)?.checked_add((!lower.is_included).into())?;
    let last = integer_of(upper, outer, exec)?.checked_sub((!upper.is_included).into())?;
    let count = usize::try_from(last.checked_sub(first)?).ok()?.checked_add(1)?;
    if count > TOKENS_MAX || count >= partitions {
        return None;
    }
    let keys_of = |number| {
        let key = KeyBuilder::default().extended(&[Value::Int(number)], [part]).finish();
        if is_point { Keys::One(key) } else { Keys::Range(key.clone(), after(&key)) }
    };
    let mut keys: Vec<Keys> = (first..=last).map(keys_of).collect();
    keys.sort_unstable();
    Some(keys)
}

fn integer_of(bound: &Bound, outer: &Outer, exec: &Exec<'_>) -> Option<i64> {
    match &bound.exprs[..] {
        [expr] if let Some(Value::Int(number)) = eval_integers(expr, &[], exec.params) => Some(number),
        [expr] if expr.ty.is_integer() && expr.is_movable() => exec.value(expr, &[], outer).ok()?.as_int(),
        _ => None,
    }
}

/// How many keys a range of integers holds at most, if it bounds the last column of a unique index.
pub(super) fn keys_in_range(table: &Table, access: &Access, outer: &Outer, exec: &Exec<'_>) -> Option<usize> {
    let index = access.index_of(table);
    if !index.is_unique || access.prefix.len() + 1 != index.columns.len() {
        return None;
    }
    let number = |bound| integer_of(bound, outer, exec);
    let (lower, upper) = (access.lower.as_ref()?, access.upper.as_ref()?);
    usize::try_from(number(upper)?.checked_sub(number(lower)?)?).ok()?.checked_add(1)
}

pub(super) async fn values_of(
    values: &KeyValues,
    row: &[Value],
    outer: &Outer,
    exec: &mut Exec<'_>,
) -> Result<Vec<Value>> {
    if let KeyValues::Subquery(subquery) = values {
        return exec.subquery_values(subquery, outer).await;
    }
    let mut all = Vec::with_capacity(values.exprs().len());
    for expr in values.exprs() {
        match (exec.compute(expr, row, outer).await?, values) {
            (Value::Array(array), KeyValues::Array(_)) => all.extend_from_slice(&array.elements),
            (value, _) => all.push(value),
        }
    }
    Ok(all)
}

/// Evaluates a bound of a column of this type. None if it is NULL, which no value passes.
pub(super) async fn end_of(
    bound: &Bound,
    column: Type,
    is_upper: bool,
    row: &[Value],
    outer: &Outer,
    exec: &mut Exec<'_>,
) -> Result<End> {
    let mut values = SmallVec::new();
    for expr in &bound.exprs {
        match exec.compute(expr, row, outer).await? {
            // A row comparison may be decided by the columns before.
            Value::Null => return Ok((!values.is_empty()).then_some((values, true))),
            Value::Timestamp(time)
                if values.is_empty()
                    && matches!(column, Type::Date | Type::Timestamp)
                    && expr.ty != column =>
            {
                return Ok(Some((smallvec![local_bound(time, expr.ty, column, is_upper)], true)));
            }
            value => values.push(value),
        }
    }
    Ok(Some((values, bound.is_included)))
}

/// An inclusive bound for a `date` or `timestamp` column that is compared with a time of another type. Near a change of the clocks it
/// is wider than necessary.
fn local_bound(time: i64, from: Type, to: Type, is_upper: bool) -> Value {
    let is_infinite = time == i64::MIN || time == i64::MAX;
    let mut local = time;
    if from == Type::Timestamptz && !is_infinite {
        let zone = zone::present();
        let offsets = [-2, 0, 2].map(|days| zone.ahead(time.saturating_add(days * DAY_MICROS))).into_iter();
        let offset = if is_upper { offsets.max() } else { offsets.min() };
        local = time.saturating_add(i64::from(offset.unwrap_or(0)) * 1_000_000);
    }
    match to {
        Type::Date if is_infinite => Value::Date(if time < 0 { i32::MIN } else { i32::MAX }),
        Type::Date => Value::Date(local.div_euclid(DAY_MICROS) as i32),
        _ => Value::Timestamp(local),
    }
}

/// The keys with a prefix whose next columns are within bounds. None if there can be none.
fn range(prefix: &KeyBuilder, parts: &[Part], [lower, upper]: &[End; 2], skips_nulls: bool) -> Option<Keys> {
    // NULL sorts after all values, so it is the exclusive upper bound of any comparison.
    let null = (skips_nulls || lower.is_some()).then_some((&[Value::Null][..], false));
    let [lower, upper] =
        [lower, upper].map(|end| end.as_ref().map(|(values, is_included)| (&values[..], *is_included)));
    let upper = upper.or(null);
    let is_descending = parts.first().is_some_and(|part| part.descending);
    let (first, last) = if is_descending { (upper, lower) } else { (lower, upper) };

    let key = |values: &[Value]| prefix.extended(values, parts.iter().copied());
    let start = match first.unwrap_or((&[], true)) {
        (values, true) => key(values).finish(),
        (values, false) => key(values).finish_after()?,
    };
    let end = match last.unwrap_or((&[], true)) {
        (values, true) => key(values).finish_after(),
        (values, false) => Some(key(values).finish()),
    };
    end.as_ref().is_none_or(|end| start < *end).then_some(Keys::Range(start, end))
}
