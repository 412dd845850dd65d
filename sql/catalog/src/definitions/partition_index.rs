//! The partitions of one table, ordered by their parsed bounds.
//!
//! The index is built on first use. Later versions of the catalog inherit it, and update it for each partition that changes.

use super::partition::{PartitionBound, RangeDatum, compare_bounds, compare_limits, first_difference};
use super::{Catalog, Object, ObjectId, Table, partition_hash};
use std::cmp::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use trandb_collections::{SharedMap, SharedSet};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Collator, Value, compare, from_text};

type Bound = PartitionBound<Value>;

/// Defines a key that consists of something with a comparison function, and of a partition's OID.
macro_rules! key {
    ($name:ident($ty:ty), $compare:expr) => {
        #[derive(Debug, Clone)]
        struct $name($ty, ObjectId);

        impl Ord for $name {
            fn cmp(&self, other: &Self) -> Ordering {
                $compare(&self.0, &other.0).then(self.1.cmp(&other.1))
            }
        }

        impl PartialOrd for $name {
            fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
                Some(self.cmp(other))
            }
        }

        impl PartialEq for $name {
            fn eq(&self, other: &Self) -> bool {
                self.cmp(other).is_eq()
            }
        }

        impl Eq for $name {}
    };
}

key!(ByBound(Arc<Bound>), compare_bounds);
key!(ByValue(Value), compare);

/// The direct partitions of one table.
#[derive(Debug, Default, Clone)]
pub struct Partitions {
    by_id: SharedMap<ObjectId, (Arc<Table>, Arc<Bound>)>,
    /// The default partition is the last.
    by_bound: SharedSet<ByBound>,
    /// The values of all lists.
    by_value: SharedSet<ByValue>,
    /// The partition that lists NULL. While a change is being applied, there may be two.
    with_null: SharedSet<ObjectId>,
    /// The collators of the key columns. The values in the bounds are collated.
    collators: Vec<Option<Collator>>,
}

fn listed(bound: &Bound) -> &[Option<Value>] {
    if let PartitionBound::List(values) = bound { values } else { &[] }
}

impl Partitions {
    fn insert(&mut self, parent: &Table, child: &Arc<Table>) -> Result<()> {
        let Some(bound) = &child.bound else { return Ok(()) };
        self.collators =
            (0..parent.partition_columns().len()).map(|at| parent.partition_collator(at)).collect();
        let bound = Arc::new(
            bound
                .try_map(|at, text| Ok(self.comparable(at, &from_text(text, parent.partition_type(at))?)))?,
        );
        for value in listed(&bound) {
            match value {
                Some(value) => self.by_value.insert(ByValue(value.clone(), child.id)),
                None => self.with_null.insert(child.id),
            };
        }
        self.by_bound.insert(ByBound(bound.clone(), child.id));
        self.by_id.insert(child.id, (child.clone(), bound));
        Ok(())
    }

    fn remove(&mut self, child: ObjectId) {
        let Some((_, bound)) = self.by_id.remove(&child) else { return };
        for value in listed(&bound).iter().flatten() {
            self.by_value.remove(&ByValue(value.clone(), child));
        }
        self.with_null.remove(&child);
        self.by_bound.remove(&ByBound(bound, child));
    }

    fn entry(&self, id: ObjectId) -> (&Arc<Table>, &Bound) {
        let (table, bound) = &self.by_id[&id];
        (table, bound)
    }

    /// All of them, in the order in which PostgreSQL scans them.
    pub fn all(&self) -> impl Iterator<Item = (&Arc<Table>, &Bound)> {
        self.by_bound.iter().map(|key| self.entry(key.1))
    }

    /// Some of them in that order, each once.
    pub fn in_order(&self, ids: impl IntoIterator<Item = ObjectId>) -> Vec<(&Arc<Table>, &Bound)> {
        let mut found: Vec<_> = ids.into_iter().map(|id| self.entry(id)).collect();
        found.sort_by(|(one, left), (other, right)| compare_bounds(left, right).then(one.id.cmp(&other.id)));
        found.dedup_by_key(|(table, _)| table.id);
        found
    }

    /// The last one in that order.
    pub fn last(&self) -> Option<(&Arc<Table>, &Bound)> {
        self.by_bound.last_where(|_| true).map(|key| self.entry(key.1))
    }

    pub fn bound_of(&self, id: ObjectId) -> Option<&Bound> {
        self.by_id.get(&id).map(|(_, bound)| &**bound)
    }

    pub fn default_partition(&self) -> Option<&Arc<Table>> {
        self.last().filter(|(_, bound)| **bound == PartitionBound::Default).map(|(table, _)| table)
    }

    /// Returns a value of the key column at a position in the form that the bounds have.
    pub fn comparable(&self, position: usize, value: &Value) -> Value {
        value.collated(self.collators.get(position).copied().flatten())
    }

    /// Returns the partition that holds a key.
    pub fn find(&self, key: &[Value]) -> Option<&Arc<Table>> {
        let collate = || Vec::from_iter(key.iter().enumerate().map(|(at, value)| self.comparable(at, value)));
        let collated = self.collators.iter().any(Option::is_some).then(collate);
        self.bounding(collated.as_deref().unwrap_or(key))
            .map(|id| self.entry(id).0)
            .or_else(|| self.default_partition())
    }

    /// Returns the partition whose bounds hold a key, ignoring the default partition.
    fn bounding(&self, key: &[Value]) -> Option<ObjectId> {
        use PartitionBound::{Default, Hash, List, Range};
        let has_null = key.iter().any(Value::is_null);
        match *self.by_bound.last_where(|known| *known.0 != Default)?.0 {
            List(_) => self.listing((!has_null).then_some(&key[0])),
            Hash { .. } => self.hashing(partition_hash(key)),
            Range { .. } if !has_null => {
                let is_above = |limit: &[RangeDatum<Value>]| {
                    first_difference(limit.iter().zip(key).map(|(datum, value)| datum.compare(value))).is_gt()
                };
                let found = self
                    .by_bound
                    .last_where(|known| matches!(&*known.0, Range { from, .. } if !is_above(from)))?;
                matches!(&*found.0, Range { to, .. } if is_above(to)).then_some(found.1)
            }
            Range { .. } | Default => None,
        }
    }

    /// The partition that lists a value, or NULL.
    fn listing(&self, value: Option<&Value>) -> Option<ObjectId> {
        let Some(value) = value else { return self.with_null.first().copied() };
        let found = self.by_value.last_where(|known| compare(&known.0, value).is_le())?;
        compare(&found.0, value).is_eq().then_some(found.1)
    }

    /// Searches once for each modulus.
    fn hashing(&self, hash: u64) -> Option<ObjectId> {
        let numbers = |key: &ByBound| match *key.0 {
            PartitionBound::Hash { modulus, remainder } => (u64::from(modulus), u64::from(remainder)),
            _ => (u64::MAX, 0),
        };
        let mut below = u64::MAX;
        loop {
            let (modulus, _) = numbers(self.by_bound.last_where(|known| numbers(known).0 < below)?);
            let wanted = (modulus, hash % modulus);
            match self.by_bound.last_where(|known| numbers(known) <= wanted) {
                Some(found) if numbers(found) == wanted => return Some(found.1),
                _ => below = modulus,
            }
        }
    }

    /// The partitions that may have a key whose first column is between two inclusive limits. None for hash partitions.
    pub fn between(&self, lower: Option<&Value>, upper: Option<&Value>) -> Option<Vec<ObjectId>> {
        use PartitionBound::{Default, Hash, List, Range};
        let limits = [lower, upper].map(|limit| limit.map(|value| self.comparable(0, value)));
        let [lower, upper] = limits.each_ref().map(Option::as_ref);
        let mut found: Vec<ObjectId> = match *self.by_bound.last_where(|known| *known.0 != Default)?.0 {
            List(_) => {
                let from =
                    self.by_value.seek(|known| lower.is_some_and(|lower| compare(&known.0, lower).is_lt()));
                let within =
                    from.take_while(|known| upper.is_none_or(|upper| compare(&known.0, upper).is_le()));
                within.map(|known| known.1).collect()
            }
            Range { .. } => self.ranges_between(
                |from| lower.is_some_and(|lower| from[0].compare(lower).is_lt()),
                |from| upper.is_none_or(|upper| from[0].compare(upper).is_le()),
            ),
            Hash { .. } | Default => return None,
        };
        found.extend(self.default_partition().map(|table| table.id));
        Some(found)
    }

    /// The last range that starts before an interval, and those that start within it.
    fn ranges_between(
        &self,
        starts_before: impl Fn(&[RangeDatum<Value>]) -> bool,
        starts_in_time: impl Fn(&[RangeDatum<Value>]) -> bool,
    ) -> Vec<ObjectId> {
        let is_before =
            |known: &ByBound| matches!(&*known.0, PartitionBound::Range { from, .. } if starts_before(from));
        let is_within = |known: &&ByBound| matches!(&*known.0, PartitionBound::Range { from, .. } if starts_in_time(from));
        let within = self.by_bound.seek(is_before).take_while(is_within);
        self.by_bound.last_where(is_before).into_iter().chain(within).map(|known| known.1).collect()
    }

    /// The partitions that could conflict with a new bound, in order.
    pub fn near(&self, bound: &Bound) -> Vec<(&Arc<Table>, &Bound)> {
        match bound {
            PartitionBound::Default => Vec::from_iter(self.last()),
            PartitionBound::List(values) => {
                self.in_order(values.iter().filter_map(|value| self.listing(value.as_ref())))
            }
            PartitionBound::Range { from, to } => self.in_order(self.ranges_between(
                |start| compare_limits(start, from).is_lt(),
                |start| compare_limits(start, to).is_lt(),
            )),
            PartitionBound::Hash { .. } => self.all().collect(),
        }
    }
}

/// The indexes that have been built, by partitioned table. Equal copies of a catalog share it; a change continues with a copy.
#[derive(Debug, Default, Clone)]
pub(super) struct Cache(Arc<Mutex<SharedMap<ObjectId, Arc<Partitions>>>>);

impl Cache {
    fn lock(&self) -> MutexGuard<'_, SharedMap<ObjectId, Arc<Partitions>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The types of a partition key.
fn key_types(object: Option<&Object>) -> Option<Vec<u32>> {
    let table = object?.as_table()?;
    Some((0..table.partition_columns().len()).map(|at| table.partition_type(at).oid()).collect())
}

impl Catalog {
    /// Returns the direct partitions of a table.
    pub fn partitions(&self, table: &Table) -> Result<Arc<Partitions>> {
        if let Some(cached) = self.partition_cache.lock().get(&table.id) {
            return Ok(cached.clone());
        }
        let mut partitions = Partitions::default();
        self.children(table.id).into_iter().try_for_each(|child| partitions.insert(table, child))?;
        let partitions = Arc::new(partitions);
        self.partition_cache.lock().insert(table.id, partitions.clone());
        Ok(partitions)
    }

    /// Updates the indexes after the record `old` was replaced or removed, or a record was added.
    pub(super) fn update_partitions(&mut self, id: ObjectId, old: Option<&Object>) {
        let (mut built, new) = (self.partition_cache.lock().clone(), self.object(id));
        if built.contains_key(&id) && key_types(old) != key_types(new) {
            built.remove(&id);
        }

        let versions = [old, new].map(|object| object.and_then(Object::as_table));
        for parent in versions.into_iter().flatten().filter_map(|table| table.partition_parent()) {
            let Some((mut partitions, parent)) = built.remove(&parent).zip(self.table(parent)) else {
                continue;
            };
            let index = Arc::make_mut(&mut partitions);
            index.remove(id);
            let child = versions[1].filter(|child| child.partition_parent() == Some(parent.id));
            // The next use reports a bound that cannot be parsed.
            if child.is_none_or(|child| index.insert(parent, child).is_ok()) {
                built.insert(parent.id, partitions);
            }
        }
        self.partition_cache = Cache(Arc::new(Mutex::new(built)));
    }
}
