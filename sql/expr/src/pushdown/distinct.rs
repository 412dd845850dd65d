//! The inputs that the `DISTINCT` aggregates of a fragment have seen.
//!
//! Such an aggregate is pushed down only if equal inputs of a group have the same token. The rows of a token are adjacent in a scan, so
//! their inputs can be forgotten after it, and the partial results add up. One [`Run`](super::Run) must read all rows of a token.

use std::iter::once;
use trandb_sql_catalog::encoding::token_prefix;
use trandb_sql_types::budget::reserve;
use trandb_sql_types::error::Result;
use trandb_sql_types::hashing::{ByHash, hash};
use trandb_sql_types::value::{Row, Value, equal};

/// The memory of an input beside its values.
const INPUT_BYTES: usize = 64;

/// See the [module](self).
#[derive(Default)]
pub(super) struct Distinct {
    token: Vec<u8>,
    /// The number of the aggregate, the key of the group and the arguments; and another input with the same hash.
    inputs: Vec<(Row, Option<usize>)>,
    by_hash: ByHash<usize>,
}

impl Distinct {
    /// Precedes the inputs from the row with this key.
    pub(super) fn begin_row(&mut self, key: &[u8]) {
        if self.token.is_empty() || !key.starts_with(&self.token) {
            *self = Self { token: token_prefix(key).to_vec(), ..Self::default() };
        }
    }

    /// Records an input, and returns whether it is new.
    pub(super) fn insert(&mut self, aggregate: usize, group: &[Value], args: &[Value]) -> Result<bool> {
        let input: Row = once(&Value::Int(aggregate as i64)).chain(group).chain(args).cloned().collect();
        let hash = hash(&input);
        let mut same =
            std::iter::successors(self.by_hash.get(&hash).copied(), |&position| self.inputs[position].1);
        if same.any(|position| equal(&self.inputs[position].0, &input)) {
            return Ok(false);
        }
        reserve(INPUT_BYTES + input.iter().map(Value::weight).sum::<usize>())?;
        let next = self.by_hash.insert(hash, self.inputs.len());
        self.inputs.push((input, next));
        Ok(true)
    }
}
