//! The definitions of scheduled jobs. Each is stored in the record of its table, and belongs to that table's owner.

use super::{Catalog, Table};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use trandb_sql_types::value::Interval;

/// A stored `interval`: months, days and microseconds.
#[derive(Debug, Default, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct Period(i32, i32, i64);

impl Period {
    pub const fn of(interval: Interval) -> Self {
        Self(interval.months, interval.days, interval.micros)
    }

    pub const fn of_micros(micros: i64) -> Self {
        Self(0, 0, micros)
    }

    pub fn interval(self) -> Interval {
        Interval { months: self.0, days: self.1, micros: self.2 }
    }

    /// Its length, with months of 30 days.
    pub fn micros(self) -> i64 {
        self.interval().length().clamp(i64::MIN.into(), i64::MAX.into()) as i64
    }
}

/// The work of a job. Each period counts back from the time of the run.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub enum Action {
    Retention {
        drop_after: Period,
    },
    Compression {
        compress_after: Period,
    },
    /// None leaves that end of the window open.
    Refresh {
        start_offset: Option<Period>,
        end_offset: Option<Period>,
    },
}

/// A table has at most one job of each kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum JobKind {
    Retention,
    Compression,
    Refresh,
}

impl Action {
    pub fn kind(self) -> JobKind {
        match self {
            Self::Retention { .. } => JobKind::Retention,
            Self::Compression { .. } => JobKind::Compression,
            Self::Refresh { .. } => JobKind::Refresh,
        }
    }
}

impl JobKind {
    pub fn name(self) -> &'static str {
        match self {
            Self::Retention => "retention",
            Self::Compression => "compression",
            Self::Refresh => "refresh",
        }
    }
}

/// When a job runs. Times are microseconds since 2000.
#[derive(Debug, Default, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct Timing {
    /// From the end of a run to the next one.
    pub interval: Period,
    /// The same after a failure, if it is shorter.
    pub retry_period: Period,
    /// Zero is no limit.
    pub max_runtime: Period,
    /// If set, runs start at whole intervals after this time instead.
    pub initial_start: Option<i64>,
    /// The start that was requested when the job was added or altered. It applies once.
    pub requested_start: i64,
    /// Counts these requests.
    pub request: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct Job {
    /// Unique in its database.
    pub id: i32,
    pub action: Action,
    pub timing: Timing,
    pub is_scheduled: bool,
}

impl Table {
    /// For a copy that is restored from a backup, whose old rows are wanted.
    pub fn pause_retention(&mut self) {
        self.jobs.iter_mut().for_each(|job| job.is_scheduled &= job.action.kind() != JobKind::Retention);
    }
}

impl Catalog {
    /// The jobs of the current database.
    pub fn jobs(&self) -> impl Iterator<Item = (&Arc<Table>, &Job)> {
        self.marked_tables(super::Mark::Jobs).flat_map(|table| table.jobs.iter().map(move |job| (table, job)))
    }
}
