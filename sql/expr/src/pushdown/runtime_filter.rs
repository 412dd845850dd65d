//! Runtime filters: a hash join tells the scan of its other side which keys can match, so that most other rows are not transferred.
//!
//! A filter is a bitmap over the low bits of integers. It passes every key of the join, and some others. It uses no hash function, so
//! all nodes and releases agree on it.

use serde::{Deserialize, Serialize};
use trandb_sql_types::value::Value;

/// The bits per key. About one in this many other numbers is a false positive.
const BITS_PER_KEY: usize = 32;

/// Bits of a runtime filter, which travels with every request of its fragment. With more than a quarter as many keys no runtime filter is made.
const BITS_MAX: usize = 1 << 20;

/// See the [module](self).
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RuntimeFilter(Vec<u64>);

impl RuntimeFilter {
    /// None unless the keys are integers, and few enough.
    pub fn of<'a>(keys: impl ExactSizeIterator<Item = &'a Value>) -> Option<Self> {
        if keys.len() > BITS_MAX / 4 {
            return None;
        }
        let bits = (keys.len() * BITS_PER_KEY).next_power_of_two().clamp(64, BITS_MAX);
        let mut runtime_filter = Self(vec![0; bits / 64]);
        for key in keys.filter(|key| !key.is_null()) {
            let (word, bit) = runtime_filter.place(key.as_int()?);
            runtime_filter.0[word] |= bit;
        }
        Some(runtime_filter)
    }

    /// False only if the number is none of the keys.
    pub(super) fn passes(&self, number: i64) -> bool {
        let (word, bit) = self.place(number);
        self.0.get(word).is_none_or(|word| word & bit != 0)
    }

    fn place(&self, number: i64) -> (usize, u64) {
        ((number >> 6) as usize & self.0.len().wrapping_sub(1), 1 << (number & 63))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_keys_pass_and_few_others() {
        let keys: Vec<Value> =
            (-50..50).map(|n| n * 977).chain([i64::MIN, i64::MAX]).map(Value::Int).collect();
        let runtime_filter = RuntimeFilter::of(keys.iter()).expect("they are numbers");
        assert!(keys.iter().filter_map(Value::as_int).all(|key| runtime_filter.passes(key)));
        assert!((0..10_000).filter(|&number| runtime_filter.passes(number)).count() < 500);
        assert_eq!(RuntimeFilter::of([Value::text("a")].iter()), None);
    }
}
