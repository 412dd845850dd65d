//! Maps the counter of a sequence to its values.

use trandb_sql_catalog::definitions::Sequence;
use trandb_sql_types::error::{Result, SqlError, state};

/// The number for a value of the counter, before [`within`] maps it to the sequence's range.
pub(super) fn number_at(sequence: &Sequence, counter: i64) -> i128 {
    i128::from(sequence.origin()) + i128::from(counter)
}

/// How many values a sequence has between its bounds.
pub(super) fn length(sequence: &Sequence) -> u64 {
    sequence.max.abs_diff(sequence.min) / sequence.increment.unsigned_abs()
}

/// How many values follow the one at `counter`, up to the end of the sequence or of its lap.
pub(super) fn remaining(sequence: &Sequence, counter: i64) -> u64 {
    let bound = if sequence.increment > 0 { sequence.max } else { sequence.min };
    within(sequence, number_at(sequence, counter))
        .map_or(0, |next| next.abs_diff(bound) / sequence.increment.unsigned_abs())
}

/// The last value that was allocated, given the next one as the counter has it. Failed calls push the counter past the end.
pub(super) fn value_before(sequence: &Sequence, next: i128) -> i64 {
    let increment = i128::from(sequence.increment);
    within(sequence, next - increment).unwrap_or_else(|_| {
        let (min, max) = (i128::from(sequence.min), i128::from(sequence.max));
        let last = if increment > 0 {
            max - (max - next).rem_euclid(increment)
        } else {
            min + (next - min).rem_euclid(increment)
        };
        last.clamp(min, max) as i64
    })
}

/// The value for a number that may lie beyond the end. A sequence that cycles starts each lap at its bound.
pub(super) fn within(sequence: &Sequence, number: i128) -> Result<i64> {
    let (min, max) = (i128::from(sequence.min), i128::from(sequence.max));
    if (min..=max).contains(&number) {
        return Ok(number as i64);
    }
    if !sequence.cycles {
        let (end, bound) =
            if sequence.increment > 0 { ("maximum", sequence.max) } else { ("minimum", sequence.min) };
        let message = format!("nextval: reached {end} value of sequence \"{}\" ({bound})", sequence.name);
        return Err(SqlError::new(state::SEQUENCE_GENERATOR_LIMIT_EXCEEDED, message));
    }

    let increment = i128::from(sequence.increment);
    let (first, beyond) = if increment > 0 { (min, number - max - 1) } else { (max, min - number - 1) };
    let lap = (max - min) / increment.abs() + 1;
    Ok((first + beyond.div_euclid(increment.abs()).rem_euclid(lap) * increment) as i64)
}
