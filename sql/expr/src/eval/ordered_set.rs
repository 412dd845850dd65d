//! Ordered-set and hypothetical-set aggregates.

use super::order;
use crate::plan::{Aggregate, AggregateKind, Ranking, SortKey};
use std::sync::Arc;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Array, Row, Value, compare, equal};

/// Computes the aggregate from its sorted inputs: the direct arguments and the sort keys of each row.
pub fn ordered_set(aggregate: &Aggregate, inputs: &[(Row, Row)]) -> Result<Value> {
    if let AggregateKind::Hypothetical(ranking) = aggregate.kind {
        return Ok(rank(ranking, &aggregate.order, inputs));
    }
    let list: Row = inputs.iter().map(|(_, keys)| keys[0].clone()).filter(|key| !key.is_null()).collect();
    if list.is_empty() {
        return Ok(Value::Null);
    }

    let AggregateKind::Percentile { between } = aggregate.kind else { return Ok(mode(&list)) };
    match &inputs[0].0[0] {
        Value::Array(fractions) => {
            let elements = fractions
                .elements
                .iter()
                .map(|fraction| percentile(&list, fraction, between))
                .collect::<Result<_>>()?;
            Ok(Value::Array(Arc::new(Array { elements, dimensions: fractions.dimensions.clone() })))
        }
        fraction => percentile(&list, fraction, between),
    }
}

fn rank(ranking: Ranking, keys: &[SortKey], inputs: &[(Row, Row)]) -> Value {
    let before = inputs.partition_point(|(direct, row)| order(keys, row, direct).is_lt());
    match ranking {
        Ranking::Rank => Value::Int(before as i64 + 1),
        Ranking::DenseRank => {
            Value::Int(inputs[..before].chunk_by(|left, right| equal(&left.1, &right.1)).count() as i64 + 1)
        }
        Ranking::PercentRank => Value::Float(before as f64 / inputs.len().max(1) as f64),
        Ranking::CumeDist => {
            let through = inputs.partition_point(|(direct, row)| order(keys, row, direct).is_le());
            Value::Float((through + 1) as f64 / (inputs.len() + 1) as f64)
        }
    }
}

/// The value at a fraction of a sorted list.
fn percentile(list: &[Value], fraction: &Value, between: bool) -> Result<Value> {
    let Value::Float(fraction) = *fraction else { return Ok(Value::Null) };
    if !(0.0..=1.0).contains(&fraction) {
        let message = format!("percentile value {fraction} is not between 0 and 1");
        return Err(SqlError::new(state::NUMERIC_VALUE_OUT_OF_RANGE, message));
    }
    if !between {
        let number = (fraction * list.len() as f64).ceil() as usize;
        return Ok(list[number.saturating_sub(1)].clone());
    }
    let place = fraction * (list.len() - 1) as f64;
    let (low, high) = (&list[place.floor() as usize], &list[place.ceil() as usize]);
    if place.fract() == 0.0 {
        return Ok(low.clone());
    }
    Ok(match (low, high) {
        (Value::Float(low), Value::Float(high)) => Value::Float(low + (high - low) * place.fract()),
        (Value::Interval(low), Value::Interval(high)) => {
            let step = low.negate().and_then(|low| high.plus(low)?.multiply(place.fract()));
            step.and_then(|step| low.plus(step)).map_or(Value::Null, Value::Interval)
        }
        _ => low.clone(),
    })
}

/// The most frequent value of a sorted list. Of several, the first one.
fn mode(list: &[Value]) -> Value {
    let runs = list.chunk_by(|left, right| compare(left, right).is_eq());
    let longest = runs.reduce(|best, run| if run.len() > best.len() { run } else { best });
    longest.map_or(Value::Null, |run| run[0].clone())
}
