//! Reads all entries of some runs, a bounded step at a time, to find the size of each run and the newest version of each key.

use super::block::Entry;
use super::cursor::Cursor;
use super::{Access, Run, RunError};
use crate::timestamp::Timestamp;
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::sync::Arc;

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct Census {
    /// Oldest first.
    inputs: Vec<Cursor>,
    /// The current key and the position of each input that has entries left, the smallest key and the newest run first.
    heads: Option<BinaryHeap<(Reverse<Vec<u8>>, usize)>>,
    last_key: Vec<u8>,
    /// The size of each run's entries so far.
    pub(crate) bytes: Vec<u64>,
}

impl Census {
    /// A census of these runs, oldest first.
    pub(crate) fn new(runs: &[Arc<Run>]) -> Self {
        let inputs = runs.iter().map(|run| Cursor::new(run.clone(), Access::Background)).collect();
        Self { inputs, heads: None, last_key: Vec::new(), bytes: vec![0; runs.len()] }
    }

    /// Reads about `bytes_max` of entries, and visits the newest one of each key. Returns whether all were read.
    pub(crate) fn step(
        &mut self,
        bytes_max: usize,
        mut visit: impl FnMut(Entry<'_>),
    ) -> Result<bool, RunError> {
        let heads = match &mut self.heads {
            Some(heads) => heads,
            none => {
                let mut heads = BinaryHeap::new();
                for (nth, input) in self.inputs.iter_mut().enumerate() {
                    input.seek(&[], Timestamp::MAX)?;
                    input.skip_hidden(None)?;
                    heads.extend(input.entry().map(|entry| (Reverse(entry.key.to_vec()), nth)));
                }
                none.insert(heads)
            }
        };

        let mut bytes = 0;
        while bytes < bytes_max {
            let Some((Reverse(mut key), nth)) = heads.pop() else { return Ok(true) };
            let input = &mut self.inputs[nth];
            let entry = input.entry().expect("an input with a head has an entry");
            bytes += entry.bytes();
            self.bytes[nth] += entry.bytes() as u64;
            if key != self.last_key {
                visit(entry);
                std::mem::swap(&mut key, &mut self.last_key);
            }

            input.next()?;
            input.skip_hidden(None)?;
            if let Some(entry) = input.entry() {
                entry.key.clone_into(&mut key);
                heads.push((Reverse(key), nth));
            }
        }
        Ok(false)
    }
}
