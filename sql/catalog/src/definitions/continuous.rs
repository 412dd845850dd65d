//! The definition of a continuous aggregate.

use super::indexes::Link;
use super::{Catalog, ObjectId, Table};
use crate::store::KeyspaceName;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The width of time buckets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum BucketWidth {
    /// Microseconds, or the units of an integer time column.
    Fixed(i64),
    /// Calendar months.
    Months {
        /// Their number.
        count: i64,
        /// A month in which a bucket starts, counted from January of the year 0.
        origin: i64,
    },
}

/// The arguments of `time_bucket`, in a normal form.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketGrid {
    /// The width.
    pub width: BucketWidth,
    /// The distance of a bucket's start from a multiple of the width, or from the first of its month.
    pub shift: i64,
    /// The zone whose local time is divided. None for UTC.
    pub zone: Option<Arc<str>>,
}

/// The additional properties of a materialized view that is refreshed incrementally.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Continuous {
    /// The hypertable or continuous aggregate that it reads.
    pub source: ObjectId,
    /// Its own column that holds the bucket.
    pub bucket_column: u32,
    /// Its buckets.
    pub grid: BucketGrid,
    /// The keyspace of its invalidation log and its refresh state.
    pub log: KeyspaceName,
    /// If false, queries compute the newest buckets from the source.
    pub materialized_only: bool,
}

impl Catalog {
    /// The continuous aggregates that read a table directly.
    pub fn aggregates_of(&self, source: ObjectId) -> impl Iterator<Item = &Continuous> {
        self.linked(Link::Aggregates(source)).filter_map(|object| object.as_table()?.continuous.as_deref())
    }
}

impl Table {
    /// The column by which a continuous aggregate of this table must be bucketed, if it can have one.
    pub fn time_dimension(&self) -> Option<u32> {
        let bucket = self.continuous.as_ref().map(|continuous| continuous.bucket_column);
        bucket.or(self.hypertable.as_ref().map(|hypertable| hypertable.time_column))
    }
}
