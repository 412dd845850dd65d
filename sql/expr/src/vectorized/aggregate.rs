//! Partial aggregation of one batch.

use super::kernels::{evaluate, predicate};
use super::{Batch, Layout, Vector, power_of_ten};
use crate::plan::{Aggregate, AggregateKind, Expr};
use foldhash::quality::FixedState;
use std::collections::HashMap;
use std::hash::{BuildHasher, Hash};
use std::rc::Rc;
use trandb_sql_types::budget::reserve;
use trandb_sql_types::value::{Decimal, Row, Value};

/// The groups of a batch, in order of their first rows.
pub(crate) struct Groups {
    pub keys: Vec<Row>,
    /// For each aggregate and then each group: the number of values, and their sum, minimum or maximum.
    pub states: Vec<Vec<(i64, Value)>>,
}

/// Groups and aggregates the selected rows. Returns `None` if they need row-wise evaluation.
pub(crate) fn aggregate<'a>(
    batch: &mut Batch<'a>,
    keys: &'a [Expr],
    aggregates: &'a [Aggregate],
) -> Option<Groups> {
    use AggregateKind::{Average, Count, CountRows, Max, Min, Sum};
    if !aggregates
        .iter()
        .all(|aggregate| matches!(aggregate.kind, CountRows | Count | Sum | Average | Min | Max))
    {
        return None;
    }
    let length = batch.selection().len();
    let keys: Vec<_> = keys.iter().map(|key| evaluate(key, batch)).collect::<Option<_>>()?;
    let (group_of_row, first_rows) = assign_groups(&keys, length);

    let mut states = Vec::with_capacity(aggregates.len());
    for aggregate in aggregates {
        let filter = match &aggregate.filter {
            Some(filter) => Some(predicate(filter, batch)?),
            None => None,
        };
        let rows = group_of_row.iter().copied().enumerate();
        let rows = rows.filter(|(row, _)| filter.as_ref().is_none_or(|filter| filter.is_true(*row)));
        let mut counts = vec![0; first_rows.len()];
        let values = if aggregate.kind == CountRows {
            match (&mut counts[..], &filter) {
                ([only], None) => *only = length as i64,
                (counts, _) => rows.for_each(|(_, group)| counts[group] += 1),
            }
            vec![Value::Null; first_rows.len()]
        } else {
            let argument = evaluate(aggregate.args.first()?, batch)?;
            let rows =
                rows.filter(|(row, _)| !argument.nulls[*row]).inspect(|(_, group)| counts[*group] += 1);
            match aggregate.kind {
                Sum | Average => sums(&argument, rows, first_rows.len())?,
                Min | Max => extremes(&argument, rows, first_rows.len(), aggregate.kind == Max)?,
                _ => {
                    rows.for_each(drop);
                    vec![Value::Null; first_rows.len()]
                }
            }
        };
        states.push(counts.into_iter().zip(values).collect());
    }
    let key = |row: &usize| keys.iter().map(|key| value(key, *row)).collect();
    Some(Groups { keys: first_rows.iter().map(key).collect::<Option<_>>()?, states })
}

/// Copies a value out of a vector. A long constant would be copied once per group, so the memory is counted.
fn value(vector: &Vector<'_>, row: usize) -> Option<Value> {
    reserve(vector.strings.get(row).map_or(0, |string| string.len())).ok()?;
    vector.value(row)
}

/// Returns the group of each row, and the first row of each group.
fn assign_groups(keys: &[Rc<Vector<'_>>], length: usize) -> (Vec<usize>, Vec<usize>) {
    match keys {
        [] => return (vec![0; length], vec![0; length.min(1)]),
        [key] if key.layout.is_string() => {
            return assign_by_key(length, |row| (!key.nulls[row]).then(|| key.significant(row)));
        }
        [key] => return assign_by_key(length, |row| (!key.nulls[row]).then(|| key.numbers[row])),
        _ => {}
    }
    let (hasher, mut hashes) = (FixedState::default(), vec![0_u64; length]);
    for key in keys {
        for (row, hash) in hashes.iter_mut().enumerate().filter(|(row, _)| !key.nulls[*row]) {
            *hash = if key.layout.is_string() {
                hasher.hash_one((*hash, key.significant(row)))
            } else {
                hasher.hash_one((*hash, key.numbers[row]))
            };
        }
    }
    let is_same = |row: usize, other: usize| {
        keys.iter().all(|key| {
            key.nulls[row] == key.nulls[other] && (key.nulls[row] || key.compare(row, key, other).is_eq())
        })
    };

    // Open addressing in a table that is at most half full.
    let mask = (2 * length).next_power_of_two() - 1;
    let (mut table, mut first_rows) = (vec![None; mask + 1], Vec::new());
    let assign = |(row, hash): (usize, u64)| {
        let mut slot = hash as usize & mask;
        while table[slot].is_some_and(|group: usize| !is_same(row, first_rows[group])) {
            slot = (slot + 1) & mask;
        }
        *table[slot].get_or_insert_with(|| {
            first_rows.push(row);
            first_rows.len() - 1
        })
    };
    (hashes.into_iter().enumerate().map(assign).collect(), first_rows)
}

/// The same for a single key. A row with the key of the previous one needs no lookup.
fn assign_by_key<K: Copy + Eq + Hash>(
    length: usize,
    key_of: impl Fn(usize) -> K,
) -> (Vec<usize>, Vec<usize>) {
    let mut groups = HashMap::with_capacity_and_hasher(length, foldhash::fast::FixedState::default());
    let (mut first_rows, mut previous): (Vec<usize>, Option<(K, usize)>) = (Vec::new(), None);
    let assign = |row: usize| {
        let key = key_of(row);
        let group = match previous {
            Some((same, group)) if same == key => group,
            _ => *groups.entry(key).or_insert_with(|| {
                first_rows.push(row);
                first_rows.len() - 1
            }),
        };
        previous = Some((key, group));
        group
    };
    ((0..length).map(assign).collect(), first_rows)
}

/// Sums the pairs of row and group. A sum has the largest display scale of its terms.
fn sums(
    argument: &Vector<'_>,
    rows: impl Iterator<Item = (usize, usize)>,
    groups: usize,
) -> Option<Vec<Value>> {
    let mut totals = vec![(0_i128, 0_u8); groups];
    for (row, group) in rows {
        let (total, scale) = &mut totals[group];
        *total += i128::from(*argument.numbers.get(row)?);
        *scale = argument.scales.get(row).map_or(0, |own| *own.max(scale));
    }
    let finish = |(total, scale): (i128, u8)| match argument.layout {
        Layout::Int => {
            Some(total.try_into().map_or_else(|_| Value::Numeric(Decimal::wide(total, 0)), Value::Int))
        }
        Layout::Decimal(common) => Some(Value::Numeric(Decimal::wide(
            total / i128::from(power_of_ten(common - scale)?),
            scale.into(),
        ))),
        _ => None,
    };
    totals.into_iter().map(finish).collect()
}

fn extremes(
    argument: &Vector<'_>,
    rows: impl Iterator<Item = (usize, usize)>,
    groups: usize,
    is_maximum: bool,
) -> Option<Vec<Value>> {
    let mut best_rows = vec![None; groups];
    for (row, group) in rows {
        // Ties go to the same row as in `Accumulator::add`.
        let is_better = best_rows[group].is_none_or(|best| {
            let order = argument.compare(row, argument, best);
            if order.is_eq() { argument.layout != Layout::Character } else { order.is_gt() == is_maximum }
        });
        if is_better {
            best_rows[group] = Some(row);
        }
    }
    best_rows.into_iter().map(|row| row.map_or(Some(Value::Null), |row| value(argument, row))).collect()
}
