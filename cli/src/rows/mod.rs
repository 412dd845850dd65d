//! Keys and values in files: what `export` writes, `import` reads back bit for bit.
//!
//! | format | a row | bytes that are not text | expiry, in Unix milliseconds; 0 is never |
//! |---|---|---|---|
//! | `json` | a line `{"key":"k","value":"v"}` | `"key_base64"`, `"value_base64"` | `"expires_ms"` |
//! | `csv` | `k,v` below the header `key,value` | as they are | a third column, if any key has one |

mod columns;
mod csv;
mod dialect;
mod encoding;
mod json;
mod meter;
#[cfg(test)]
mod tests;

pub(crate) use columns::ColumnArgs;
pub(crate) use csv::CsvRows;
pub(crate) use encoding::{Decoded, decode};
pub(crate) use json::JsonRows;
pub(crate) use meter::Meter;

use super::failure::{Failure, USAGE};
use bytes::Bytes;
use std::io;
use std::path::Path;
use trandb_client::{Lifetime, Timestamp};
use trandb_cluster::limits::VALUE_BYTES_MAX;

/// Bytes of one row in a file at the most: a largest value all of whose characters are escaped, and its key. Beyond it
/// the file is not read on, since a row without an end, as after a quote that is never closed, would fill the memory.
const ROW_BYTES_MAX: u64 = 6 * VALUE_BYTES_MAX as u64 + (64 << 10);

/// How rows stand in a file.
#[derive(clap::ValueEnum, Clone, Copy, PartialEq, Eq, Debug, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum RowFormat {
    /// Comma-separated values (RFC 4180).
    Csv,
    /// JSON lines: one object per line.
    #[value(alias = "jsonl", alias = "ndjson")]
    Json,
}

impl RowFormat {
    /// The format asked for, or else the one that the file's name ends with.
    pub(crate) fn of(path: &Path, asked: Option<Self>) -> Result<Self, Failure> {
        let ending = path.extension().and_then(|ending| ending.to_str()).unwrap_or_default();
        match (asked, ending.to_ascii_lowercase().as_str()) {
            (Some(format), _) => Ok(format),
            (None, "csv" | "tsv") => Ok(Self::Csv),
            (None, "json" | "jsonl" | "ndjson") => Ok(Self::Json),
            (None, _) => {
                let message = format!(
                    "{}: cannot infer the format from the file name: use --format csv or json",
                    path.display()
                );
                Err(Failure::new(USAGE, message))
            }
        }
    }

    /// What stands before the first row.
    pub(crate) fn header(self, with_expiry: bool) -> Vec<u8> {
        match self {
            Self::Csv => csv::header(with_expiry),
            Self::Json => Vec::new(),
        }
    }

    /// Appends rows. `with_expiry` must be as for the header.
    pub(crate) fn write(self, rows: &[Row], with_expiry: bool, out: &mut Vec<u8>) -> io::Result<()> {
        match self {
            Self::Csv => csv::write(rows, with_expiry, out),
            Self::Json => json::write(rows, out),
        }
    }
}

/// A key and its value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Row {
    pub(crate) key: Bytes,
    pub(crate) value: Bytes,
    /// `Until` or `Unlimited`; none leaves it to the keyspace's default TTL.
    pub(crate) lifetime: Option<Lifetime>,
}

/// A row's expiry time as files have it.
pub(crate) fn expiry_ms(row: &Row) -> Option<u64> {
    row.lifetime.map(|lifetime| lifetime.end(Timestamp::ZERO).map_or(0, Timestamp::millis))
}

/// The inverse of [`expiry_ms`].
fn lifetime_of(expiry_ms: u64) -> Result<Lifetime, String> {
    match expiry_ms {
        0 => Ok(Lifetime::Unlimited),
        ms if ms <= Timestamp::MAX.millis() => Ok(Lifetime::Until(Timestamp::from_millis(ms))),
        ms => Err(format!("the expiry time {ms} is out of range: it counts milliseconds since 1970")),
    }
}

/// A row that cannot be taken.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Fault {
    /// Where the row begins, from 1 on.
    pub(crate) line: u64,
    pub(crate) why: String,
    /// The exit code if nothing after it can be read, either.
    pub(crate) fatal: Option<u8>,
}

/// The rows of a file, in order.
pub(crate) trait ReadRows: Send {
    /// The next row; none at the end of the file.
    fn next(&mut self) -> Option<Result<Row, Fault>>;

    /// Where the row that was read last begins, from 1 on.
    fn line(&self) -> u64;

    /// Bytes of the file up to here.
    fn bytes(&self) -> u64;

    /// A remark for the user on how the file is being read.
    fn take_note(&mut self) -> Option<String> {
        None
    }
}
