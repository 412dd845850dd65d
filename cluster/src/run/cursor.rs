//! A position among the entries of one run's file. Only [`Cursor::find`] and [`Cursor::skip_hidden`] apply the run's slice, so that the
//! caller can bound the search for a visible entry.

use super::block::{Block, Child, Entry, Position};
use super::slice::Hidden;
use super::{Access, Run, RunError, filter};
use crate::change_records::RECORDS;
use crate::key::after_prefix;
use crate::timestamp::Timestamp;
use std::cmp::Reverse;
use std::ops::ControlFlow;
use std::sync::Arc;

/// Hidden entries that a cursor steps over before it seeks past their common prefix.
const HIDDEN_STEPS_MAX: usize = if cfg!(test) { 1 } else { 8 };

impl Run {
    /// The description of the child that an index block lists at that position.
    fn child(&self, index: &Block, nth: usize) -> Result<Child, RunError> {
        let child = index.get(nth).and_then(Child::decode);
        child.ok_or_else(|| RunError::damaged(self.id, "an index entry is malformed"))
    }

    fn read_child(&self, index: &Block, nth: usize, access: Access) -> Result<Block, RunError> {
        self.blocks.block(self.child(index, nth)?.number, access)
    }

    pub(super) fn read_last_key(&self) -> Result<Option<Box<[u8]>>, RunError> {
        let section = self.read_child(&self.root, self.root.len() - 1, Access::Background)?;
        let block = self.read_child(&section, section.len() - 1, Access::Background)?;
        Ok(block.get(block.len() - 1).map(|entry| entry.key.into()))
    }

    /// Visits the entries from a position on, in order, but skips the blocks that `is_wanted` rejects and those from `end` on.
    pub(crate) fn visit_from(
        &self,
        (key, timestamp): (&[u8], Timestamp),
        end: &[u8],
        is_wanted: impl Fn(Child) -> bool,
        mut visit: impl FnMut(Entry<'_>) -> ControlFlow<()>,
    ) -> Result<(), RunError> {
        if !self.overlaps(key, end) {
            return Ok(());
        }
        let (mut start, mut end) = ((key, Reverse(timestamp)), end);
        if let Some(slice) = &self.slice {
            start = start.max((slice.start.as_bytes(), Reverse(Timestamp::MAX)));
            end = end.min(slice.limit());
        }
        let newest = self.visible_at(Timestamp::MAX);
        let is_visible = |entry: &Entry<'_>| entry.timestamp <= newest && self.hides(entry.key).is_none();
        let children = |index: &Block| {
            let first = containing(index, start).unwrap_or(0);
            first..index.partition_point(|(key, _)| key < end)
        };
        for nth in children(&self.root) {
            if !is_wanted(self.child(&self.root, nth)?) {
                continue;
            }
            let section = self.read_child(&self.root, nth, Access::Background)?;
            for nth in children(&section) {
                if !is_wanted(self.child(&section, nth)?) {
                    continue;
                }
                let block = self.read_child(&section, nth, Access::Background)?;
                let mut entries = block
                    .entries()
                    .filter(|entry| entry.position() >= start && entry.key < end && is_visible(entry));
                if entries.try_for_each(&mut visit).is_break() {
                    return Ok(());
                }
            }
        }
        Ok(())
    }
}

/// The child of an index block whose range contains the position; none if the position is before all.
fn containing(index: &Block, target: Position<'_>) -> Option<usize> {
    index.partition_point(|bound| bound <= target).checked_sub(1)
}

/// See the [module](self).
#[derive(Debug)]
pub(super) struct Cursor {
    run: Arc<Run>,
    access: Access,
    /// The current section and data block, each with its position in its parent.
    section: Option<(usize, Block)>,
    block: Option<(usize, Block)>,
    /// Equal to the block's length only at the end of the run.
    nth: usize,
}

impl Cursor {
    /// It has no position until the first seek.
    pub(super) fn new(run: Arc<Run>, access: Access) -> Self {
        Self { run, access, section: None, block: None, nth: 0 }
    }

    pub(super) fn run(&self) -> &Run {
        &self.run
    }

    /// Moves forward to the first entry that the run's slice includes, or to the first one at or after `end`.
    #[inline]
    pub(super) fn skip_hidden(&mut self, end: Option<&[u8]>) -> Result<(), RunError> {
        let mut steps = 0;
        while let Some(slice) = &self.run.slice
            && let Some(entry) = self.entry().filter(|entry| end.is_none_or(|end| entry.key < end))
        {
            let target = match slice.hides(entry.key) {
                None if entry.timestamp <= slice.upto => break,
                Some(Hidden::After) if slice.has_records && *entry.key < RECORDS.start[..] => {
                    Some(RECORDS.start.to_vec())
                }
                Some(Hidden::After) => {
                    self.block = None;
                    break;
                }
                Some(Hidden::Before) => Some(slice.start.as_bytes().to_vec()),
                Some(Hidden::Prefix(prefix)) if steps >= HIDDEN_STEPS_MAX => after_prefix(prefix),
                _ => None,
            };
            match target {
                Some(key) => self.seek(&key, Timestamp::MAX)?,
                None => self.next()?,
            }
            steps += 1;
        }
        Ok(())
    }

    #[inline]
    pub(super) fn entry(&self) -> Option<Entry<'_>> {
        self.block.as_ref()?.1.get(self.nth)
    }

    /// Moves to the newest version of `key` at or below `at`, if the run has one.
    pub(super) fn find(
        &mut self,
        key: &[u8],
        hash: u64,
        at: Timestamp,
    ) -> Result<Option<Entry<'_>>, RunError> {
        if self.run.hides(key).is_some() {
            return Ok(None);
        }
        let at = self.run.visible_at(at);
        let Some(section) = containing(&self.run.root, (key, Reverse(at))) else { return Ok(None) };
        if !filter::may_contain(self.enter_section(section)?.trailer(), hash) {
            return Ok(None);
        }
        self.seek(key, at)?;
        Ok(self.entry().filter(|entry| entry.key == key))
    }

    /// Moves to the first entry at or after that position.
    pub(super) fn seek(&mut self, key: &[u8], at: Timestamp) -> Result<(), RunError> {
        let target = (key, Reverse(at));
        if let Some((_, block)) = &self.block {
            self.nth = block.partition_point(|position| position < target);
            if (1..block.len()).contains(&self.nth) {
                return Ok(());
            }
        }
        let section = self.enter_section(containing(&self.run.root, target).unwrap_or(0))?;
        let nth = containing(section, target).unwrap_or(0);
        self.nth = self.enter_block(nth)?.partition_point(|position| position < target);
        self.leave_exhausted_block()
    }

    pub(super) fn next(&mut self) -> Result<(), RunError> {
        self.nth += 1;
        self.leave_exhausted_block()
    }

    /// Moves back by one entry. False at the start of the run.
    pub(super) fn previous(&mut self) -> Result<bool, RunError> {
        let (Some((section, _)), Some((block, _))) = (&self.section, &self.block) else { return Ok(false) };
        if self.nth == 0 {
            let block = match (section.checked_sub(1), block.checked_sub(1)) {
                (_, Some(block)) => block,
                (Some(section), None) => self.enter_section(section)?.len() - 1,
                (None, None) => return Ok(false),
            };
            self.nth = self.enter_block(block)?.len();
        }
        self.nth -= 1;
        Ok(true)
    }

    fn leave_exhausted_block(&mut self) -> Result<(), RunError> {
        let (Some((nth_section, section)), Some((nth_block, block))) = (&self.section, &self.block) else {
            return Ok(());
        };
        if self.nth < block.len() {
            return Ok(());
        }
        if nth_block + 1 < section.len() {
            self.enter_block(nth_block + 1)?;
        } else if nth_section + 1 < self.run.root.len() {
            self.enter_section(nth_section + 1)?;
            self.enter_block(0)?;
        } else {
            return Ok(());
        }
        self.nth = 0;
        Ok(())
    }

    fn enter_section(&mut self, nth: usize) -> Result<&Block, RunError> {
        let section = match self.section.take() {
            Some((current, section)) if current == nth => section,
            _ => {
                self.block = None;
                self.run.read_child(&self.run.root, nth, self.access)?
            }
        };
        Ok(&self.section.insert((nth, section)).1)
    }

    fn enter_block(&mut self, nth: usize) -> Result<&Block, RunError> {
        let (_, section) = self.section.as_ref().expect("a section is entered first");
        let block = match self.block.take() {
            Some((current, block)) if current == nth => block,
            _ => self.run.read_child(section, nth, self.access)?,
        };
        Ok(&self.block.insert((nth, block)).1)
    }
}
