//! The definitions of scheduled jobs. Each is stored in the record of its table, and belongs to that table's owner.

use super::{Catalog, Table};
use crate::value::Interval;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// A stored `interval`: months, days and microseconds.
#[derive(Debug, Default, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(crate) struct Period(i32, i32, i64);

impl Period {
    pub(crate) const fn of(interval: Interval) -> Self {
        Self(interval.months, interval.days, interval.micros)
    }

    pub(crate) const fn of_micros(micros: i64) -> Self {
        Self(0, 0, micros)
    }

    pub(crate) fn interval(self) -> Interval {
        Interval { months: self.0, days: self.1, micros: self.2 }
    }

    /// Its length, with months of 30 days.
    pub(crate) fn micros(self) -> i64 {
        self.interval().length().clamp(i64::MIN.into(), i64::MAX.into()) as i64
    }
}

/// The work of a job. Each period counts back from the time of the run.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(crate) enum Action {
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
pub(crate) enum JobKind {
    Retention,
    Compression,
    Refresh,
}

impl Action {
    pub(crate) fn kind(self) -> JobKind {
        match self {
            Self::Retention { .. } => JobKind::Retention,
            Self::Compression { .. } => JobKind::Compression,
            Self::Refresh { .. } => JobKind::Refresh,
        }
    }
}

impl JobKind {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Retention => "retention",
            Self::Compression => "compression",
            Self::Refresh => "refresh",
        }
    }
}

/// When a job runs. Times are microseconds since 2000.
#[derive(Debug, Default, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(crate) struct Timing {
    /// From the end of a run to the next one.
    pub(crate) interval: Period,
    /// The same after a failure, if it is shorter.
    pub(crate) retry_period: Period,
    /// Zero is no limit.
    pub(crate) max_runtime: Period,
    /// If set, runs start at whole intervals after this time instead.
    pub(crate) initial_start: Option<i64>,
    /// The start that was requested when the job was added or altered. It applies once.
    pub(crate) requested_start: i64,
    /// Counts these requests.
    pub(crate) request: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(crate) struct Job {
    /// Unique in its database.
    pub(crate) id: i32,
    pub(crate) action: Action,
    pub(crate) timing: Timing,
    pub(crate) is_scheduled: bool,
}

impl Table {
    /// For a copy that is restored from a backup, whose old rows are wanted.
    pub(crate) fn pause_retention(&mut self) {
        self.jobs.iter_mut().for_each(|job| job.is_scheduled &= job.action.kind() != JobKind::Retention);
    }
}

impl Catalog {
    /// The jobs of the current database.
    pub(crate) fn jobs(&self) -> impl Iterator<Item = (&Arc<Table>, &Job)> {
        self.tables().flat_map(|table| table.jobs.iter().map(move |job| (table, job)))
    }
}
