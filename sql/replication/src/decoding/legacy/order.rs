//! Orders the net changes of a transaction, so that a subscriber can apply them one by one without violating a unique index.
//!
//! Deletes come first and inserts last. An update follows those that free the unique keys which it takes. In a cycle, such as a swap, one
//! update is split into a delete and an insert. So are the updates that could conflict in an exclusion constraint.
//!
//! A transient row, which the transaction has inserted and deleted, is sent before the inserts. An update that would conflict with it is split.

use super::image::Image;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use trandb_sql_catalog::definitions::ObjectId;
use trandb_sql_catalog::definitions::publications::Operation;
use trandb_sql_types::error::Result;

/// The size of the changes that are ordered in memory. A larger transaction is read twice, and uses [`Change::split`].
const BYTES_MAX: usize = 16 << 20;

/// The unique keys of transient rows that are remembered. Beyond it, all updates of their tables count as conflicts.
const TRANSIENT_KEYS_MAX: usize = 1 << 20;

/// The unique keys that a transaction's transient rows take at the subscriber.
#[derive(Default)]
pub(super) struct TransientKeys {
    hashes: BTreeSet<u64>,
    /// The keyspaces in which any row may conflict.
    tables: BTreeSet<u32>,
}

impl TransientKeys {
    pub(super) fn add(&mut self, change: &Change) {
        let Some(row) = &change.new else { return };
        // Otherwise no update can be split, and the subscriber would not have the row, or would keep it.
        if !row.table.publishes(Operation::Insert) || !row.table.publishes(Operation::Delete) {
            return;
        }
        if row.excluding.is_empty() && self.hashes.len() < TRANSIENT_KEYS_MAX {
            self.hashes.extend(row.unique_keys.iter().map(hash_key));
        } else {
            self.tables.insert(row.table.keyspace);
        }
    }

    fn conflict_with(&self, change: &Change) -> bool {
        change.old.as_ref().and(change.new.as_ref()).is_some_and(|new| {
            self.tables.contains(&new.table.keyspace)
                || !self.hashes.is_empty()
                    && new.unique_keys.iter().any(|key| self.hashes.contains(&hash_key(key)))
        })
    }
}

fn hash_key(key: &(ObjectId, Bytes)) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(key)
}

/// An insert, an update, a delete, a transient row, or nothing.
#[derive(Default)]
pub(super) struct Change {
    pub(super) old: Option<Image>,
    pub(super) new: Option<Image>,
}

impl Change {
    /// Whether both are versions of one row. Otherwise a row has taken the key of another.
    fn is_update(&self) -> bool {
        matches!((&self.old, &self.new), (Some(old), Some(new)) if old.identity == new.identity)
    }

    /// The keyspace of an update that changes a column of an exclusion constraint.
    fn exclusion_table(&self) -> Option<u32> {
        let (old, new) = self.old.as_ref().zip(self.new.as_ref())?;
        (old.excluding != new.excluding).then_some(new.table.keyspace)
    }

    /// Removes the images that are not published. An update can so become an insert or a delete.
    pub(super) fn filtered(self) -> Result<Self> {
        let is_update = self.is_update();
        let keep = |image: Option<Image>, operation| match image {
            Some(image) => image
                .is_published(if is_update { Operation::Update } else { operation })
                .map(|is| is.then_some(image)),
            None => Ok(None),
        };
        Ok(Self { old: keep(self.old, Operation::Delete)?, new: keep(self.new, Operation::Insert)? })
    }

    /// The insert and the delete of a transient row, as far as they are published.
    pub(super) fn insert_and_delete(self) -> Result<[Self; 2]> {
        Ok([Self { old: None, new: self.new }.filtered()?, Self { old: self.old, new: None }.filtered()?])
    }

    /// Returns its parts for the two passes over a large transaction. The first pass frees all unique keys that the second one takes.
    /// `vacated` collects the keyspaces in which a row has left its key.
    pub(super) fn split(self, vacated: &mut BTreeSet<u32>, transient: &TransientKeys) -> Result<[Self; 2]> {
        if !self.is_update() {
            vacated.extend(self.old.as_ref().map(|old| old.table.keyspace));
            // The two halves of a changed primary key are not paired here.
            if let Some(new) =
                self.new.as_ref().filter(|new| new.was_updated() && vacated.contains(&new.table.keyspace))
            {
                new.table.require_published(&[Operation::Delete, Operation::Insert, Operation::Update])?;
            }
        }
        let change = self.filtered()?;
        let [old, new] =
            [&change.old, &change.new].map(|image| image.as_ref().map(|image| &image.unique_keys));
        if change.is_update()
            && old == new
            && change.exclusion_table().is_none()
            && !transient.conflict_with(&change)
        {
            return Ok([Self::default(), change]);
        }
        change.halves()
    }

    fn halves(self) -> Result<[Self; 2]> {
        if let Some(new) = self.new.as_ref().filter(|_| self.is_update()) {
            new.table.require_published(&[Operation::Delete, Operation::Insert])?;
        }
        Ok([Self { old: self.old, new: None }, Self { old: None, new: self.new }])
    }
}

/// The changes of one transaction, by stored key.
#[derive(Default)]
pub(super) struct Changes {
    updates: Vec<Change>,
    removed: Vec<Change>,
    added: Vec<Image>,
    transient: Vec<Change>,
    bytes: usize,
}

impl Changes {
    /// Returns false if the transaction is too large.
    pub(super) fn add(&mut self, change: Change) -> bool {
        let is_below_limit = self.bytes <= BYTES_MAX;
        self.bytes += change.old.iter().chain(&change.new).map(Image::weight).sum::<usize>();
        if change.new.as_ref().is_some_and(|new| new.is_transient) {
            self.transient.push(change);
        } else if change.is_update() {
            self.updates.push(change);
        } else {
            self.removed.extend(change.old.map(|old| Change { old: Some(old), new: None }));
            self.added.extend(change.new);
        }
        is_below_limit
    }

    /// Joins the two halves of each update that has changed a primary key.
    fn paired(self) -> Vec<Change> {
        let row_of = |image: &Image| (image.table.keyspace, image.identity);
        let mut all = self.removed;
        let mut unpaired: BTreeMap<_, usize> =
            all.iter().flat_map(|change| &change.old).map(row_of).zip(0..).collect();
        for new in self.added {
            match new.was_updated().then(|| unpaired.remove(&row_of(&new))).flatten() {
                Some(nth) => all[nth].new = Some(new),
                None => all.push(Change { old: None, new: Some(new) }),
            }
        }
        all.extend(self.updates);
        all
    }

    /// The published changes, in the order in which they are sent.
    pub(super) fn ordered(mut self) -> Result<Vec<Change>> {
        let (transient, mut taken) = (std::mem::take(&mut self.transient), TransientKeys::default());
        transient.iter().for_each(|change| taken.add(change));

        let (mut all, mut updates, mut inserts) = (Vec::new(), Vec::new(), Vec::new());
        let mut excluding = BTreeSet::new();
        for change in self.paired() {
            let change = change.filtered()?;
            // One such update in a table is safe, because the others have been deleted before it.
            let may_conflict = change.exclusion_table().is_some_and(|table| !excluding.insert(table));
            match (&change.old, &change.new) {
                _ if may_conflict || taken.conflict_with(&change) => {
                    let [delete, insert] = change.halves()?;
                    all.push(delete);
                    inserts.push(insert);
                }
                (Some(_), None) => all.push(change),
                (Some(_), Some(_)) => updates.push(change),
                (None, Some(_)) => inserts.push(change),
                (None, None) => {}
            }
        }

        let (order, cyclic) = sort_topologically(prerequisites(&updates));
        for nth in cyclic {
            let [delete, insert] = std::mem::take(&mut updates[nth]).halves()?;
            all.push(delete);
            updates[nth] = insert;
        }
        all.extend(order.into_iter().map(|nth| std::mem::take(&mut updates[nth])));
        for change in transient {
            all.extend(change.insert_and_delete()?);
        }
        all.extend(inserts);
        Ok(all)
    }
}

/// For each update, the others that free a unique key which it takes.
fn prerequisites(updates: &[Change]) -> Vec<Vec<usize>> {
    let mut holders = BTreeMap::new();
    for (nth, old) in updates.iter().flat_map(|update| &update.old).enumerate() {
        holders.extend(old.unique_keys.iter().map(|key| (key, nth)));
    }
    let of_update = |(nth, new): (usize, &Image)| -> Vec<usize> {
        new.unique_keys
            .iter()
            .filter_map(|key| holders.get(key).copied())
            .filter(|other| *other != nth)
            .collect()
    };
    updates.iter().flat_map(|update| &update.new).enumerate().map(of_update).collect()
}

/// Returns the nodes, each after its prerequisites, and those prerequisites that a cycle has made late.
fn sort_topologically(mut prerequisites: Vec<Vec<usize>>) -> (Vec<usize>, Vec<usize>) {
    let count = prerequisites.len();
    let (mut is_seen, mut is_done) = (vec![false; count], vec![false; count]);
    let (mut order, mut cyclic, mut path) = (Vec::new(), Vec::new(), Vec::new());
    for first in 0..count {
        path.extend((!is_seen[first]).then_some(first));
        while let Some(&node) = path.last() {
            is_seen[node] = true;
            match prerequisites[node].pop() {
                Some(other) if !is_seen[other] => path.push(other),
                Some(other) => {
                    cyclic.extend((!std::mem::replace(&mut is_done[other], true)).then_some(other))
                }
                None => {
                    is_done[node] = true;
                    order.extend(path.pop());
                }
            }
        }
    }
    (order, cyclic)
}
