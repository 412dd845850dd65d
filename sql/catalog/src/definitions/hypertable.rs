//! The record of a hypertable: a table whose rows are divided into chunks by time.
//!
//! A chunk is a span of time, and has no record. A *time* is the integer inside a value of the time column: microseconds or days since
//! 2000-01-01, or the number itself.

use super::{IndexColumn, ObjectId, Table, is_default};
use crate::store::KeyspaceName;
use serde::{Deserialize, Serialize};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::value::{DAY, Value};

/// 1970-01-01, at which chunks are aligned.
const UNIX_EPOCH_DAYS: i64 = -10_957;

/// See the [module](self).
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Hypertable {
    /// The number of the time column. It is part of the row key and of every unique index.
    pub time_column: u32,
    /// The width of new chunks, in the unit of times.
    pub chunk_width: i64,
    /// Earlier widths, each after the time up to which it applies, in ascending order.
    #[serde(default, skip_serializing_if = "is_default")]
    pub earlier_widths: Vec<(i64, i64)>,
    /// Set if chunks may be compressed.
    #[serde(default, skip_serializing_if = "is_default")]
    pub compression: Option<Compression>,
}

/// The compression settings of a hypertable. Only `order_by` changes without a table rewrite.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Compression {
    /// The keyspace of the batches.
    pub keyspace: KeyspaceName,
    /// The numbers of the columns that identify a series.
    pub segment_by: Vec<u32>,
    /// The order of the rows in a batch. Their keys break ties.
    pub order_by: Vec<IndexColumn>,
}

/// The times from `first` to `last`, both included.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct TimeSpan {
    pub first: i64,
    pub last: i64,
}

impl TimeSpan {
    /// The schema in the names of chunks. It does not exist.
    pub const CHUNK_SCHEMA: &str = "_timescaledb_internal";

    pub const ALL: Self = Self { first: i64::MIN, last: i64::MAX };

    /// The smallest span that contains all times. None if there are none.
    pub fn around(times: impl IntoIterator<Item = i64>) -> Option<Self> {
        let spans = times.into_iter().map(|time| Self { first: time, last: time });
        spans.reduce(|all, one| Self { first: all.first.min(one.first), last: all.last.max(one.last) })
    }

    /// Its unqualified name as a chunk of a table. An `n` stands for a minus sign.
    pub fn chunk_name(self, table: ObjectId) -> String {
        format!("_hyper_{table}_{}_chunk", self.first).replace('-', "n")
    }

    /// The table and the first time in a chunk's name, which may be qualified.
    pub fn parse_chunk_name(name: &str) -> Option<(ObjectId, i64)> {
        let name = name.strip_prefix(Self::CHUNK_SCHEMA).map_or(Some(name), |rest| rest.strip_prefix('.'))?;
        let (table, first) = name.strip_prefix("_hyper_")?.strip_suffix("_chunk")?.split_once('_')?;
        Some((table.parse().ok()?, first.replace('n', "-").parse().ok()?))
    }

    pub fn contains(self, time: i64) -> bool {
        (self.first..=self.last).contains(&time)
    }

    pub fn overlaps(self, other: Self) -> bool {
        self.first.max(other.first) <= self.last.min(other.last)
    }
}

impl Hypertable {
    /// The time of a value of a time column. None for NULL.
    pub fn time_of(value: &Value) -> Option<i64> {
        match *value {
            Value::Int(time) | Value::Timestamp(time) => Some(time),
            Value::Date(days) => Some(days.into()),
            _ => None,
        }
    }

    /// The value of a time in a column of this type.
    pub fn value_of(time: i64, ty: Type) -> Value {
        match ty {
            Type::Date => Value::Date(time.clamp(i32::MIN.into(), i32::MAX.into()) as i32),
            Type::Timestamp | Type::Timestamptz => Value::Timestamp(time),
            _ => Value::Int(time),
        }
    }

    /// The chunk that contains a time of this type.
    fn chunk_of(&self, time: i64, ty: Type) -> TimeSpan {
        let era = self.earlier_widths.partition_point(|(last, _)| *last < time);
        let first = era.checked_sub(1).map_or(i64::MIN, |before| self.earlier_widths[before].0 + 1);
        let (last, width) = self.earlier_widths.get(era).copied().unwrap_or((i64::MAX, self.chunk_width));
        let origin = match ty {
            Type::Date => UNIX_EPOCH_DAYS,
            Type::Timestamp | Type::Timestamptz => UNIX_EPOCH_DAYS * DAY,
            _ => 0,
        };

        let offset = (i128::from(time) - i128::from(origin)).rem_euclid(width.into()) as i64;
        TimeSpan {
            first: time.saturating_sub(offset).max(first),
            last: time.saturating_add(width - 1 - offset).min(last),
        }
    }

    /// Changes the width of the chunks after `newest`, the last existing one.
    pub fn set_chunk_width(&mut self, width: i64, newest: Option<TimeSpan>) {
        self.earlier_widths.push((i64::MAX, std::mem::replace(&mut self.chunk_width, width)));
        let Some(newest) = newest else { return self.earlier_widths.clear() };

        let era = self.earlier_widths.partition_point(|(last, _)| *last < newest.last);
        self.earlier_widths.truncate(era + 1);
        self.earlier_widths[era].0 = newest.last;
    }
}

impl Table {
    /// The position of the time column of a hypertable.
    pub fn time_place(&self) -> Option<usize> {
        self.place(self.hypertable.as_ref()?.time_column)
    }

    pub fn time_type(&self) -> Type {
        self.time_place().map_or(Type::Unknown, |place| self.columns[place].ty())
    }

    /// The chunk that contains a time.
    pub fn chunk_of(&self, time: i64) -> TimeSpan {
        self.hypertable
            .as_ref()
            .map_or(TimeSpan::ALL, |hypertable| hypertable.chunk_of(time, self.time_type()))
    }

    /// Set if some rows may be in compressed batches, and so neither in the keyspace of the rows nor in any index.
    pub fn compression(&self) -> Option<&Compression> {
        self.hypertable.as_ref()?.compression.as_ref()
    }

    pub fn compression_mut(&mut self) -> Option<&mut Compression> {
        self.hypertable.as_mut()?.compression.as_mut()
    }

    /// The keyspace of its compressed batches.
    pub fn batch_keyspace(&self) -> Option<&KeyspaceName> {
        self.compression().map(|compression| &compression.keyspace)
    }
}
