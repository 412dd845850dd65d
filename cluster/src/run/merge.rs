//! Merges runs, a bounded step at a time.

use super::block::Entry;
use super::builder::RunBuilder;
use super::cursor::Cursor;
use super::{Access, Cuts, Run, RunError};
use crate::fault::{Planted, is_planted};
use crate::timestamp::Timestamp;
use std::sync::Arc;

/// A merge's decision on an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// Keep it, and examine the key's older versions.
    Keep,
    /// Keep it, and discard the key's older versions.
    KeepLast,
    /// Discard it and the key's older versions.
    Discard,
}

/// Decides which entries a merge keeps. It sees the versions of each key from newest to oldest.
pub trait MergeFilter: Send {
    /// The verdict on one entry.
    fn decide(&self, entry: &Entry<'_>) -> Verdict;
}

/// A merge in progress.
pub struct Merge {
    /// Newest first.
    inputs: Vec<Cursor>,
    filter: Box<dyn MergeFilter>,
    has_begun: bool,
    /// The key whose remaining versions are discarded.
    finished_key: Vec<u8>,
    cuts: Cuts,
    is_at_cut: bool,
}

impl Merge {
    /// A merge of these runs, oldest first.
    pub fn new(runs: &[Arc<Run>], filter: Box<dyn MergeFilter>) -> Self {
        let inputs = runs.iter().rev().map(|run| Cursor::new(run.clone(), Access::Background)).collect();
        Self {
            inputs,
            filter,
            has_begun: false,
            finished_key: Vec::new(),
            cuts: Cuts::default(),
            is_at_cut: false,
        }
    }

    /// The same with several outputs.
    #[must_use]
    pub fn with_cuts(self, cuts: Cuts) -> Self {
        Self { cuts, ..self }
    }

    /// Whether the last step has completed its output. The next step needs a new one.
    pub fn is_at_cut(&self) -> bool {
        self.is_at_cut
    }

    /// Reads about `bytes_max` of entries and adds those that are kept to `output`. Returns whether the merge is complete.
    ///
    /// # Errors
    /// When a block cannot be read.
    pub fn step(&mut self, output: &mut RunBuilder, bytes_max: usize) -> Result<bool, RunError> {
        if !std::mem::replace(&mut self.has_begun, true) {
            for input in &mut self.inputs {
                input.seek(&[], Timestamp::MAX)?;
                input.skip_hidden(None)?;
            }
        }
        let mut bytes = 0;
        while bytes < bytes_max {
            let heads =
                self.inputs.iter().enumerate().filter_map(|(nth, input)| Some((input.entry()?.key, nth)));
            let Some((_, nth)) = heads.min() else { return Ok(true) };
            let input = &mut self.inputs[nth];
            if let Some(entry) = input.entry() {
                self.is_at_cut = self.cuts.is_before(entry.key, output);
                if self.is_at_cut {
                    break;
                }
                bytes += entry.bytes();
                let is_lost = entry.value.is_none() && is_planted(Planted::MergeDropsTombstones);
                if *entry.key != *self.finished_key && !is_lost {
                    let verdict = self.filter.decide(&entry);
                    if verdict != Verdict::Discard {
                        output.add(entry);
                    }
                    if verdict != Verdict::Keep {
                        entry.key.clone_into(&mut self.finished_key);
                    }
                }
            }
            input.next()?;
            input.skip_hidden(None)?;
        }
        Ok(false)
    }
}
