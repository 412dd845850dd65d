//! The rows and index entries of a session's temporary tables. They continue on disk, as [sorted runs](crate::spill::sorted_runs).
//!
//! A keyspace is a stack of layers, and the newest entry of a key counts. Each layer has a level: [`COMMITTED`], the open transaction, or
//! one of its savepoints. So a rollback only drops layers and a commit only relabels them, and neither can fail.

use super::SessionResources;
use crate::kv::{out_of_memory, spill_bytes};
use crate::spill::sorted_runs::{Entries, File, Run, Window, bytes_of};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use trandb_memory::{Account, Charge, Kind};
use trandb_sql_catalog::store::{KeyspaceName, Page, Range};
use trandb_sql_types::error::{Result, SqlError, state};

pub(super) const COMMITTED: usize = 0;

/// The size of a page of a scan or a merge.
const PAGE_BYTES_MAX: usize = 1 << 20;

/// The newest runs are merged once there are so many of a similar size.
const MERGED_RUNS: usize = 4;

#[derive(Clone)]
enum Layer {
    /// With its size.
    Memory(Arc<Entries>, usize),
    Disk(Arc<Run>),
}

impl Layer {
    fn may_contain(&self, key: &Bytes) -> bool {
        match self {
            Self::Memory(entries, _) => entries.contains_key(key),
            Self::Disk(run) => run.may_contain(key),
        }
    }
}

/// The layers of a keyspace with their levels, oldest first.
#[derive(Default)]
struct Stack(Vec<(usize, Layer)>);

impl Stack {
    fn write(&mut self, level: usize, key: Bytes, value: Option<Bytes>) {
        if !matches!(self.0.last(), Some((top, Layer::Memory(..))) if *top == level) {
            self.0.push((level, Layer::Memory(Arc::default(), 0)));
        }
        let Some(((_, Layer::Memory(entries, bytes)), older)) = self.0.split_last_mut() else { return };
        let (entries, key_bytes) = (Arc::make_mut(entries), bytes_of(&key, None));
        let before = if value.is_some() || older.iter().any(|(_, layer)| layer.may_contain(&key)) {
            *bytes += bytes_of(&key, value.as_ref());
            entries.insert(key, value)
        } else {
            entries.remove(&key)
        };
        *bytes -= before.map_or(0, |value| key_bytes + value.map_or(0, |value| value.len()));
    }

    /// Moves the layers above a level into it.
    fn release(&mut self, level: usize) {
        for (_, layer) in self.0.split_off(self.0.partition_point(|(own, _)| *own <= level)) {
            match (layer, self.0.last()) {
                (Layer::Memory(entries, _), Some((top, Layer::Memory(..)))) if *top == level => {
                    Arc::unwrap_or_clone(entries)
                        .into_iter()
                        .for_each(|(key, value)| self.write(level, key, value));
                }
                (layer, _) => self.0.push((level, layer)),
            }
        }
    }

    /// The size of its entries in memory, and that of the indexes of its runs.
    fn bytes(&self) -> (usize, usize) {
        self.0.iter().fold((0, 0), |(entries, indexes), (_, layer)| match layer {
            Layer::Memory(_, bytes) => (entries + bytes, indexes),
            Layer::Disk(run) => (entries, indexes + run.index_bytes),
        })
    }

    /// The position from which the newest layers should become one run.
    fn merge_start(&self) -> Option<usize> {
        let (level, mut newer_bytes, mut count) = (self.0.last()?.0, 0, 0);
        for (own, layer) in self.0.iter().rev() {
            match layer {
                Layer::Disk(run) if *own == level && (count == 0 || run.bytes <= 2 * newer_bytes) => {
                    (newer_bytes, count) = (newer_bytes + run.bytes, count + 1);
                }
                _ => break,
            }
        }
        (count >= MERGED_RUNS).then(|| self.0.len() - count)
    }
}

struct State {
    keyspaces: BTreeMap<KeyspaceName, Stack>,
    /// The keyspaces with layers above [`COMMITTED`].
    written: BTreeSet<KeyspaceName>,
    /// The sums of [`Stack::bytes`].
    bytes: (usize, usize),
    charge: Charge,
}

impl State {
    /// Changes a keyspace, and keeps the sizes current.
    fn change(&mut self, keyspace: &KeyspaceName, change: impl FnOnce(&mut Stack)) {
        let stack = self.keyspaces.entry(keyspace.clone()).or_default();
        let before = stack.bytes();
        change(stack);
        let after = stack.bytes();
        if stack.0.is_empty() {
            self.keyspaces.remove(keyspace);
        }
        self.bytes = (self.bytes.0 + after.0 - before.0, self.bytes.1 + after.1 - before.1);
    }

    fn update_charge(&mut self) {
        self.charge.set(self.bytes.0 + self.bytes.1);
    }

    fn layers(&self, keyspace: &str) -> &[(usize, Layer)] {
        self.keyspaces.get(keyspace).map_or(&[], |stack| &stack.0)
    }
}

/// See the [module](self). Clones share the rows.
#[derive(Clone)]
pub struct TemporaryRows(Arc<Mutex<State>>);

async fn fill(mut window: Window, layers: &[(usize, Layer)]) -> Result<Window> {
    for (_, layer) in layers.iter().rev() {
        match layer {
            Layer::Memory(entries, _) => window.add_entries(entries),
            Layer::Disk(run) => window.add_run(run).await?,
        }
    }
    Ok(window)
}

impl TemporaryRows {
    pub fn new(account: &Account) -> Self {
        let (keyspaces, written, bytes) = Default::default();
        Self(Arc::new(Mutex::new(State {
            keyspaces,
            written,
            bytes,
            charge: account.charge(Kind::TemporaryTable),
        })))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) async fn get(&self, keyspace: &str, key: &Bytes) -> Result<Option<Bytes>> {
        let (mut runs, mut older) = (Vec::new(), None);
        for (_, layer) in self.state().layers(keyspace).iter().rev() {
            match layer {
                Layer::Memory(entries, _) if let Some(value) = entries.get(key) => {
                    older.clone_from(value);
                    break;
                }
                Layer::Disk(run) if run.may_contain(key) => runs.push(run.clone()),
                _ => {}
            }
        }
        for run in runs {
            if let Some(value) = run.get(key).await? {
                return Ok(value);
            }
        }
        Ok(older)
    }

    pub(super) async fn scan(&self, range: Range, is_reverse: bool) -> Result<Page> {
        let layers = self.state().layers(&range.keyspace).to_vec();
        let (mut bounds, mut page) = ((range.start, range.end), Page::default());
        // A window may consist of deleted keys.
        loop {
            let window =
                Window::new(bounds.clone(), is_reverse, range.limit - page.entries.len(), PAGE_BYTES_MAX);
            let window = fill(window, &layers).await?;
            page.next = window.next();
            let entries = window.entries.into_iter().filter_map(|(key, value)| Some((key, value?)));
            if is_reverse {
                page.entries.extend(entries.rev())
            } else {
                page.entries.extend(entries)
            }
            match page.next.clone().filter(|_| page.entries.is_empty()) {
                Some(next) if is_reverse => bounds.1 = Some(next),
                Some(next) => bounds.0 = next,
                None => return Ok(page),
            }
        }
    }

    pub(super) fn write(&self, level: usize, keyspace: &KeyspaceName, key: Bytes, value: Option<Bytes>) {
        let mut state = self.state();
        if !state.written.contains(keyspace) {
            state.written.insert(keyspace.clone());
        }
        state.change(keyspace, |stack| stack.write(level, key, value));
    }

    fn change_written(&self, keeps_level: usize, change: impl Fn(&mut Stack)) {
        let mut state = self.state();
        let written = std::mem::take(&mut state.written);
        written.iter().for_each(|keyspace| state.change(keyspace, &change));
        if keeps_level > COMMITTED {
            state.written = written;
        }
        state.update_charge();
    }

    /// Keeps the writes above a level as its own.
    pub(super) fn release(&self, level: usize) {
        self.change_written(level, |stack| stack.release(level));
    }

    /// Takes back the writes above a level.
    pub(super) fn roll_back(&self, level: usize) {
        self.change_written(level, |stack| stack.0.retain(|(own, _)| *own <= level));
    }

    /// Discards the rows of a keyspace.
    pub fn clear(&self, keyspace: &str) {
        let mut state = self.state();
        state.change(&keyspace.into(), |stack| stack.0.clear());
        state.update_charge();
    }

    /// Precedes writes of so many bytes. Spills if the rows are many.
    pub(super) async fn reserve(&self, bytes: usize, resources: &dyn SessionResources) -> Result<()> {
        let limit = resources.statement_bytes_max();
        let is_large = {
            let state = self.state();
            let spill_bytes = spill_bytes(limit, &state.charge, resources.database());
            state.bytes.0 + bytes > spill_bytes.saturating_sub(state.bytes.1).max(spill_bytes / 2)
        };
        if is_large && let Some(scratch) = resources.database().scratch() {
            Box::pin(self.spill(File::new(scratch), resources)).await?;
        }

        let mut state = self.state();
        let (entries, indexes) = state.bytes;
        if entries + bytes > limit {
            let message = format!("temporary tables of this session would take over {limit} bytes");
            return Err(SqlError::new(state::OUT_OF_MEMORY, message));
        }
        state.charge.resize(entries + indexes + bytes).map_err(out_of_memory)
    }

    async fn spill(&self, file: File, resources: &dyn SessionResources) -> Result<()> {
        let keyspaces = Vec::from_iter(self.state().keyspaces.keys().cloned());
        for keyspace in keyspaces {
            let layers = self.state().layers(&keyspace).to_vec();
            for (position, (_, layer)) in layers.into_iter().enumerate() {
                let Layer::Memory(entries, _) = layer else { continue };
                let mut run = Run::new(file.clone());
                run.append(&entries).await?;
                self.state().change(&keyspace, |stack| stack.0[position].1 = Layer::Disk(Arc::new(run)));
            }
            self.merge(&keyspace, resources).await?;
        }
        Ok(())
    }

    /// Merges the newest runs of a keyspace, which bounds their number and frees the space of dead rows.
    async fn merge(&self, keyspace: &KeyspaceName, resources: &dyn SessionResources) -> Result<()> {
        let start = self.state().keyspaces.get(keyspace).and_then(Stack::merge_start);
        let Some((start, scratch)) = start.and_then(|start| Some((start, resources.database().scratch()?)))
        else {
            return Ok(());
        };
        let layers = self.state().layers(keyspace)[start..].to_vec();
        let (mut merged, mut next) = (Run::new(File::new(scratch)), Some(Bytes::new()));
        while let Some(from) = next {
            trandb_sql_types::budget::check_cancelled()?;
            let mut window =
                fill(Window::new((from, None), false, usize::MAX, PAGE_BYTES_MAX), &layers).await?;
            window.entries.retain(|_, value| value.is_some() || start > 0);
            match merged.append(&window.entries).await {
                // The runs serve as they are.
                Err(error) if error.state() == state::DISK_FULL => return Ok(()),
                appended => appended?,
            }
            next = window.next();
        }
        self.state().change(keyspace, |stack| {
            stack.0.truncate(start + 1);
            stack.0[start].1 = Layer::Disk(Arc::new(merged));
        });
        Ok(())
    }
}
