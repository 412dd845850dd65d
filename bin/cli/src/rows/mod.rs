//! File formats for keys and values. `import` restores the output of `export` bit for bit.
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

/// Maximum size of a row in a file: the largest value with every character escaped, plus its key. Reading stops beyond this, because an
/// unterminated row, such as one with an unclosed quote, would exhaust memory.
const ROW_BYTES_MAX: u64 = 6 * VALUE_BYTES_MAX as u64 + (64 << 10);

/// The file format of rows.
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
    /// The requested format, or else the one that the file extension implies.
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

    /// The bytes that precede the first row.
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

/// A row's expiry time in the files' representation.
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

/// An error in a row of the input.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Fault {
    /// The line on which the row begins, starting at 1.
    pub(crate) line: u64,
    pub(crate) why: String,
    /// The exit code, if the error prevents further reading.
    pub(crate) fatal: Option<u8>,
}

/// The rows of a file, in order.
pub(crate) trait ReadRows: Send {
    /// The next row; none at the end of the file.
    fn next(&mut self) -> Option<Result<Row, Fault>>;

    /// The line on which the last row read begins, starting at 1.
    fn line(&self) -> u64;

    /// The number of bytes read so far.
    fn bytes(&self) -> u64;

    /// Whether the key column was guessed, so that any further row can refute the guess. Known from the first row on.
    fn guesses_key(&self) -> bool {
        false
    }

    /// A remark for the user on how the file is being read.
    fn take_note(&mut self) -> Option<String> {
        None
    }
}
