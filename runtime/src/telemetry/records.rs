//! Log events as data, and the recent ones that a node keeps in memory.
//!
//! Events below the level info may contain keys and values, so they never leave standard error.

use crate::node_request::{LOG_RECORDS_MAX, LogLevel, LogPage, LogQuery, LogRecord};
use std::collections::VecDeque;
use std::fmt::{self, Write};
use std::sync::{Mutex, PoisonError};
use tracing::Level;
use tracing::field::{Field, Visit};
use trandb_cluster::Error;

/// The size of all kept records. Beyond it the oldest are discarded. All of them fit in one response.
const KEPT_BYTES_MAX: usize = 2 << 20;

/// The size of a record apart from its text, in memory or encoded.
const RECORD_OVERHEAD_BYTES: usize = 96;

/// A longer message or field is truncated.
const TEXT_BYTES_MAX: usize = 4 << 10;

/// An event at the level info or above.
pub(super) struct Event {
    pub(super) time_us: u64,
    pub(super) level: LogLevel,
    pub(super) target: &'static str,
    pub(super) message: String,
    pub(super) fields: Vec<(&'static str, String)>,
}

impl Event {
    pub(super) fn of(event: &tracing::Event<'_>) -> Option<Self> {
        let level = match *event.metadata().level() {
            Level::ERROR => LogLevel::Error,
            Level::WARN => LogLevel::Warn,
            Level::INFO => LogLevel::Info,
            _ => return None,
        };
        let target = event.metadata().target();
        let mut data = Self { time_us: now_us(), level, target, message: String::new(), fields: Vec::new() };
        event.record(&mut data);
        Some(data)
    }

    fn add(&mut self, field: &Field, mut text: String) {
        if text.len() > TEXT_BYTES_MAX {
            text.truncate(text.floor_char_boundary(TEXT_BYTES_MAX));
            text.push('…');
        }
        match field.name() {
            "message" => self.message = text,
            name => self.fields.push((name, text)),
        }
    }

    fn into_record(self) -> LogRecord {
        let Self { time_us, level, target, mut message, fields } = self;
        for (name, value) in fields {
            // Writing to a string cannot fail.
            let _ = write!(message, " {name}={value}");
        }
        message.shrink_to_fit();
        LogRecord { time_us, level, target: target.to_owned(), message }
    }
}

impl Visit for Event {
    fn record_str(&mut self, field: &Field, value: &str) {
        self.add(field, value.to_owned());
    }

    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.add(field, format!("{value:?}"));
    }
}

#[allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "the simulation starts no telemetry")]
fn now_us() -> u64 {
    use std::time::{SystemTime, UNIX_EPOCH};
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_micros() as u64)
}

/// The newest records.
#[derive(Debug, Default)]
pub(super) struct RecentRecords(Mutex<Kept>);

#[derive(Debug, Default)]
struct Kept {
    records: VecDeque<LogRecord>,
    bytes: usize,
}

fn size(record: &LogRecord) -> usize {
    RECORD_OVERHEAD_BYTES + record.target.len() + record.message.len()
}

impl RecentRecords {
    pub(super) fn push(&self, event: Event) {
        let record = event.into_record();
        let mut kept = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        kept.bytes += size(&record);
        kept.records.push_back(record);
        while kept.bytes > KEPT_BYTES_MAX
            && let Some(oldest) = kept.records.pop_front()
        {
            kept.bytes -= size(&oldest);
        }
    }

    pub(super) fn select(&self, query: &LogQuery) -> Result<LogPage, Error> {
        if !(1..=LOG_RECORDS_MAX).contains(&query.limit) {
            return Err(Error::invalid(format!("the limit must be from 1 to {LOG_RECORDS_MAX}")));
        }
        let oldest_us = query.within_ms.map_or(0, |ms| now_us().saturating_sub(ms.saturating_mul(1000)));
        let mut records: Vec<_> = {
            let kept = self.0.lock().unwrap_or_else(PoisonError::into_inner);
            let is_wanted = |record: &&LogRecord| record.level >= query.level && record.time_us >= oldest_us;
            kept.records.iter().filter(is_wanted).cloned().collect()
        };

        // Outside the lock, for which every thread that logs would wait.
        let wanted = query.contains.to_lowercase();
        let has_text = |text: &str| wanted.is_empty() || text.to_lowercase().contains(&wanted);
        records.retain(|record| has_text(&record.message) || has_text(&record.target));

        let excess = records.len().saturating_sub(query.limit as usize);
        records.drain(..excess);
        Ok(LogPage { records, is_truncated: excess > 0 })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use trandb_cluster::limits::CLIENT_FRAME_BYTES_MAX;
    use trandb_cluster::wire::encode;

    #[test]
    fn the_newest_records_are_kept_and_fit_in_one_frame() {
        let recent = RecentRecords::default();
        for time_us in 0..5000 {
            let (message, fields) = ("x".repeat(1000), Vec::new());
            recent.push(Event { time_us, level: LogLevel::Warn, target: "test", message, fields });
        }

        let query =
            LogQuery { level: LogLevel::Info, within_ms: None, contains: "X".into(), limit: LOG_RECORDS_MAX };
        let page = recent.select(&query).expect("a valid query");
        assert_eq!(page.records.len(), KEPT_BYTES_MAX / 1100);
        assert_eq!(page.records.last().map(|record| record.time_us), Some(4999));
        assert!(encode(&page).len() < CLIENT_FRAME_BYTES_MAX);
    }
}
