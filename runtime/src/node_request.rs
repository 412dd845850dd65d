//! Requests that concern one node's process instead of the data. Any node forwards them, as `Extension::Node`.

use crate::monitoring::MonitoringRequest;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use trandb_cluster::NodeId;
use trandb_cluster::extension::Extension;
use trandb_cluster::wire::encode;

/// The client name of `trandb config reload`. A node admits a few such connections above `limits.connections`, so that the limit can be raised.
pub const RELOAD_CLIENT: &str = "trandb config reload";

/// The longest CPU profile. A request's deadline is at most a minute.
pub const PROFILE_SECONDS_MAX: u32 = 50;

/// The most log records in one response.
pub const LOG_RECORDS_MAX: u32 = 10_000;

/// A request to one node. Each can be repeated safely.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum NodeRequest {
    /// Reads the configuration again, and returns a [`ReloadReport`].
    Reload,
    /// Returns a [`LogPage`].
    Logs(LogQuery),
    /// Samples the process's stacks, and returns a [`Profile`].
    Profile {
        /// From 1 to [`PROFILE_SECONDS_MAX`].
        seconds: u32,
        /// The encoding of the result.
        format: ProfileFormat,
    },
    /// See [`MonitoringRequest`].
    Monitoring(MonitoringRequest),
}

impl NodeRequest {
    /// The request in the form that clients and gateways send.
    pub fn encoded(&self) -> Bytes {
        encode(self).into()
    }

    /// The request, addressed to a node.
    pub fn to(&self, node: NodeId) -> Extension {
        Extension::Node(node, self.encoded())
    }
}

/// The result of reading the configuration again.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReloadReport {
    /// The settings that now have a new value.
    pub applied: Vec<String>,
    /// The settings whose new value takes effect at the next start.
    pub needs_restart: Vec<String>,
}

/// The severity of a log record, in ascending order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LogLevel {
    /// Normal operation.
    Info,
    /// A problem that the node works around.
    Warn,
    /// A failure.
    Error,
}

impl LogLevel {
    /// The name in commands and responses.
    pub fn name(self) -> &'static str {
        match self {
            Self::Info => "info",
            Self::Warn => "warn",
            Self::Error => "error",
        }
    }
}

impl std::str::FromStr for LogLevel {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        [Self::Info, Self::Warn, Self::Error]
            .into_iter()
            .find(|level| level.name().eq_ignore_ascii_case(text))
            .ok_or_else(|| "the level must be info, warn or error".to_owned())
    }
}

/// Selects among the log records that a node keeps in memory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogQuery {
    /// The lowest severity.
    pub level: LogLevel,
    /// The greatest age, by the node's clock.
    pub within_ms: Option<u64>,
    /// Text that the message or the target contains, in any case. Empty matches all.
    pub contains: String,
    /// The newest records are returned, up to this number: from 1 to [`LOG_RECORDS_MAX`].
    pub limit: u32,
}

/// One line of a node's log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogRecord {
    /// Microseconds since the Unix epoch, by the node's clock.
    pub time_us: u64,
    /// Its severity.
    pub level: LogLevel,
    /// The module that wrote it.
    pub target: String,
    /// The message, followed by the fields as `name=value`.
    pub message: String,
}

/// The records that match a [`LogQuery`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogPage {
    /// Oldest first.
    pub records: Vec<LogRecord>,
    /// Older matches were omitted, because of the query's limit.
    pub is_truncated: bool,
}

/// Orders the records of several nodes by time, and keeps the newest `limit`. The flag is set if older matches were omitted.
pub fn merge_logs(pages: Vec<(NodeId, LogPage)>, limit: usize) -> (Vec<(NodeId, LogRecord)>, bool) {
    let is_truncated = pages.iter().any(|(_, page)| page.is_truncated);
    let mut records: Vec<_> = pages
        .into_iter()
        .flat_map(|(node, page)| page.records.into_iter().map(move |record| (node, record)))
        .collect();
    records.sort_by_key(|(node, record)| (record.time_us, *node));

    let excess = records.len().saturating_sub(limit);
    records.drain(..excess);
    (records, is_truncated || excess > 0)
}

/// The encoding of a CPU profile.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ProfileFormat {
    /// pprof's protocol buffer, compressed with gzip.
    Pprof,
    /// UTF-8 text with one line per stack: its frames from the outermost, separated by `;`, then a space and the number of samples.
    Folded,
}

/// A CPU profile.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Profile {
    /// The number of samples that were taken.
    pub samples: u64,
    /// The profile, in the requested format.
    pub bytes: Bytes,
}

trandb_cluster::messages!(rare: NodeRequest, ReloadReport, LogPage, Profile);
