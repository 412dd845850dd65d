//! `get`, `put`, `increment`, `append`, `del`, `exists`, `scan`, on the cluster or within the open transaction of a session.

use super::args::{Format, Global};
use super::failure::{FAILED, Failure};
use super::output::{self, Rows};
use super::place::{Get, Place};
use serde_json::{Value, json};
use std::io::{IsTerminal, Read, Write};
use std::process::ExitCode;
use trandb_client::{Change, Condition, Entry, Lifetime, ScanRequest, Timestamp, Written};
use trandb_cluster::limits::{SCAN_PAGE_ENTRIES_DEFAULT, SCAN_PAGE_ENTRIES_MAX, VALUE_BYTES_MAX};
use trandb_cluster::times::parse_ms;

pub(crate) async fn get(
    args: Get,
    global: &Global,
    place: Place<'_>,
    out: &mut dyn Write,
) -> Result<ExitCode, Failure> {
    let Some(found) = place.get(&args).await? else { return Err(absent(&args.key)) };
    match global.output {
        Format::Table => {
            out.write_all(&found.value)?;
            // A file or pipe receives the exact value; a terminal or the REPL also gets a newline.
            if global.in_lines || std::io::stdout().is_terminal() {
                writeln!(out)?;
            }
        }
        format => {
            let (name, value) = json_value(&found.value);
            let headings: &[&str] =
                if name == "value" { &["key", "value", "version"] } else { &["key", "value_hex", "version"] };
            let fields = vec![json!(args.key), value, output::version(found.version)];
            output::print_fields(headings, fields, format, out)?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

#[derive(clap::Args)]
pub(crate) struct Put {
    /// The key.
    pub(crate) key: String,
    /// The value; `-` reads it from stdin.
    #[arg(allow_hyphen_values = true)]
    pub(crate) value: String,
    /// Write only if the key has this version.
    #[arg(long, value_name = "VERSION", conflicts_with = "if_absent")]
    pub(crate) if_version: Option<Timestamp>,
    /// Write only if the key does not exist.
    #[arg(long)]
    pub(crate) if_absent: bool,
    /// Time to live: 500ms, 2s, 5m, 1h, 7d; 0 means no expiry. Defaults to the keyspace's TTL.
    #[arg(long, value_name = "TIME", value_parser = lifetime)]
    pub(crate) ttl: Option<Lifetime>,
}

/// Parses a TTL such as `5m`.
fn lifetime(text: &str) -> Result<Lifetime, String> {
    let lifetime = Lifetime::of_ms(parse_ms(text)?);
    lifetime.check().map(|()| lifetime).map_err(|error| error.message)
}

pub(crate) async fn put(
    args: Put,
    global: &Global,
    place: Place<'_>,
    out: &mut dyn Write,
) -> Result<ExitCode, Failure> {
    let value = match args.value.as_str() {
        // In the REPL, standard input supplies the commands, so `-` is a literal value.
        "-" if !global.in_lines => {
            // Reads one byte more than the limit, so that the client rejects an oversized value.
            let mut value = Vec::new();
            std::io::stdin().lock().take(VALUE_BYTES_MAX as u64 + 1).read_to_end(&mut value)?;
            value
        }
        _ => args.value.into_bytes(),
    };
    let condition = match (args.if_version, args.if_absent) {
        (Some(version), _) => Condition::Version(version),
        (None, true) => Condition::Absent,
        (None, false) => Condition::Any,
    };
    written(place.put(&args.key, value, condition, args.ttl).await?, global, out)
}

#[derive(clap::Args)]
pub(crate) struct Increment {
    /// The key.
    pub(crate) key: String,
    /// The amount to add; may be negative.
    #[arg(default_value_t = 1, allow_negative_numbers = true)]
    pub(crate) by: i64,
}

pub(crate) async fn increment(
    args: Increment,
    global: &Global,
    place: Place<'_>,
    out: &mut dyn Write,
) -> Result<ExitCode, Failure> {
    let change = Change::Increment(trandb_client::Increment { by: args.by });
    changed(&["value"], place.change(&args.key, change).await?, global, out)
}

#[derive(clap::Args)]
pub(crate) struct Append {
    /// The key.
    pub(crate) key: String,
    /// The text to append.
    #[arg(allow_hyphen_values = true)]
    pub(crate) value: String,
}

pub(crate) async fn append(
    args: Append,
    global: &Global,
    place: Place<'_>,
    out: &mut dyn Write,
) -> Result<ExitCode, Failure> {
    let change = Change::Append(trandb_client::Append { bytes: args.value.into() });
    changed(&["bytes"], place.change(&args.key, change).await?, global, out)
}

/// Prints the result of an increment or append.
fn changed(
    heading: &'static [&'static str; 1],
    result: i64,
    global: &Global,
    out: &mut dyn Write,
) -> Result<ExitCode, Failure> {
    match global.output {
        Format::Table => writeln!(out, "{result}")?,
        format => output::print_fields(heading, vec![json!(result)], format, out)?,
    }
    Ok(ExitCode::SUCCESS)
}

#[derive(clap::Args)]
pub(crate) struct Del {
    /// The key.
    pub(crate) key: String,
    /// Delete only if the key has this version.
    #[arg(long, value_name = "VERSION")]
    pub(crate) if_version: Option<Timestamp>,
}

pub(crate) async fn del(
    args: Del,
    global: &Global,
    place: Place<'_>,
    out: &mut dyn Write,
) -> Result<ExitCode, Failure> {
    let condition = args.if_version.map_or(Condition::Any, Condition::Version);
    let deleted = place.delete_if(&args.key, condition).await?;
    let code = written(deleted, global, out)?;
    match deleted {
        // Deleting a missing key is not an error, so the exit code is zero.
        Some(Written { previous: None, .. }) => {
            Err(Failure::new(0, format!("there was no key {:?}", args.key)))
        }
        _ => Ok(code),
    }
}

#[derive(clap::Args)]
pub(crate) struct Exists {
    /// The key.
    pub(crate) key: String,
}

pub(crate) async fn exists(
    args: Exists,
    global: &Global,
    place: Place<'_>,
    out: &mut dyn Write,
) -> Result<ExitCode, Failure> {
    let Some(version) = place.exists(&args.key).await? else { return Err(absent(&args.key)) };
    match global.output {
        Format::Table => writeln!(out, "{}", output::text(&output::version(version)))?,
        format => {
            let fields = vec![json!(args.key), output::version(version)];
            output::print_fields(&["key", "version"], fields, format, out)?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

#[derive(clap::Args)]
pub(crate) struct Scan {
    /// Return only keys with this prefix.
    #[arg(long, default_value = "")]
    pub(crate) prefix: String,
    /// Start of the key range (inclusive).
    #[arg(long)]
    pub(crate) start: Option<String>,
    /// End of the key range (exclusive).
    #[arg(long)]
    pub(crate) end: Option<String>,
    /// Maximum number of keys; by default 100 in a table on a terminal, and otherwise unlimited.
    #[arg(long, conflicts_with = "all", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) limit: Option<u32>,
    /// Omit the values.
    #[arg(long)]
    pub(crate) keys_only: bool,
    /// Return keys in descending order.
    #[arg(long)]
    pub(crate) reverse: bool,
    /// Return all keys, also on a terminal.
    #[arg(long)]
    pub(crate) all: bool,
    /// Continue from the cursor of an earlier scan.
    #[arg(long, value_parser = output::unhex)]
    pub(crate) cursor: Option<bytes::Bytes>,
    /// Read as of this version.
    #[arg(long, value_name = "VERSION")]
    pub(crate) at: Option<Timestamp>,
    /// Let the replicas nearest to the first node of --addr serve a snapshot that is at most this old.
    #[arg(long, value_name = "TIME", conflicts_with = "at", value_parser = parse_ms)]
    pub(crate) staleness: Option<u64>,
}

pub(crate) async fn scan(
    args: Scan,
    global: &Global,
    place: Place<'_>,
    out: &mut dyn Write,
) -> Result<ExitCode, Failure> {
    let is_preview = !args.all && global.output == Format::Table && std::io::stdout().is_terminal();
    let default_limit = if is_preview { SCAN_PAGE_ENTRIES_DEFAULT } else { usize::MAX };
    let mut left = args.limit.map_or(default_limit, |limit| limit as usize);
    let mut request = ScanRequest {
        prefix: args.prefix.into_bytes().into(),
        start: args.start.map(|start| start.into_bytes().into()),
        end: args.end.map(|end| end.into_bytes().into()),
        cursor: args.cursor,
        at: args.at,
        keys_only: args.keys_only,
        ..ScanRequest::default()
    };
    if args.reverse {
        request = request.reversed();
        if !trandb_cluster::cursor::Cursor::of(&request)?.is_reverse {
            return Err(
                trandb_client::Error::invalid("the cursor belongs to a scan without --reverse").into()
            );
        }
    }
    let mut printer = Printer { format: global.output, keys_only: args.keys_only, entries: 0 };
    // Prints page by page, so that a full scan needs memory for only one page.
    loop {
        request.limit = left.min(SCAN_PAGE_ENTRIES_MAX) as u32;
        let page = place.scan(request.clone(), args.staleness).await?;
        left = left.saturating_sub(page.entries.len());
        printer.page(page.entries, out)?;
        match page.cursor {
            Some(cursor) if left > 0 => request.cursor = Some(cursor),
            cursor => {
                printer.end(out)?;
                if let Some(cursor) = cursor {
                    out.flush()?;
                    eprintln!("trandb: there are more keys: use --all, or --cursor {}", output::hex(&cursor));
                }
                return Ok(ExitCode::SUCCESS);
            }
        }
    }
}

/// Prints successive pages as one table, one JSON array, or one CSV file.
struct Printer {
    format: Format,
    keys_only: bool,
    entries: usize,
}

impl Printer {
    fn page(&mut self, entries: Vec<Entry>, out: &mut dyn Write) -> std::io::Result<()> {
        let first = self.entries == 0;
        self.entries += entries.len();
        match self.format {
            Format::Json => {
                for (i, entry) in entries.iter().enumerate() {
                    write!(out, "{}", if first && i == 0 { "[\n  " } else { ",\n  " })?;
                    serde_json::to_writer(&mut *out, &self.object(entry))?;
                }
                Ok(())
            }
            Format::Csv => self.rows(&entries).print_csv(first, out),
            Format::Table if entries.is_empty() => Ok(()),
            Format::Table => self.rows(&entries).print_table(out),
        }
    }

    fn end(&self, out: &mut dyn Write) -> std::io::Result<()> {
        match self.format {
            Format::Json => writeln!(out, "{}", if self.entries == 0 { "[]" } else { "\n]" }),
            Format::Csv | Format::Table => Ok(()),
        }
    }

    fn rows(&self, entries: &[Entry]) -> Rows {
        let headings: &[&str] =
            if self.keys_only { &["key", "version"] } else { &["key", "value", "version"] };
        let mut rows = Rows::new(headings);
        for entry in entries {
            let (key, version) = (output::bytes(&entry.key), output::version(entry.version));
            rows.push(match self.keys_only {
                true => vec![key, version],
                false => vec![key, output::bytes(&entry.value), version],
            });
        }
        rows
    }

    fn object(&self, entry: &Entry) -> Value {
        let mut object =
            json!({ "key": output::bytes(&entry.key), "version": output::version(entry.version) });
        if std::str::from_utf8(&entry.key).is_err() {
            object["key_hex"] = json!(output::hex(&entry.key));
        }
        if !self.keys_only {
            let (name, value) = json_value(&entry.value);
            object[name] = value;
        }
        object
    }
}

/// Prints the new version. Within a transaction there is none before it commits.
fn written(written: Option<Written>, global: &Global, out: &mut dyn Write) -> Result<ExitCode, Failure> {
    match global.output {
        Format::Table => written.map_or(Ok(()), |written| writeln!(out, "{}", written.version))?,
        format => {
            let version = written.map_or(Value::Null, |written| output::version(written.version));
            let previous = written.and_then(|written| written.previous).map_or(Value::Null, output::version);
            let fields = vec![version, previous];
            output::print_fields(&["version", "previous"], fields, format, out)?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// The JSON field for a value: `value` if it is UTF-8, otherwise `value_hex`, so that no bytes are lost.
fn json_value(value: &[u8]) -> (&'static str, Value) {
    match std::str::from_utf8(value) {
        Ok(text) => ("value", json!(text)),
        Err(_) => ("value_hex", json!(output::hex(value))),
    }
}

fn absent(key: &str) -> Failure {
    Failure::new(FAILED, format!("no value for key {key:?}"))
}
