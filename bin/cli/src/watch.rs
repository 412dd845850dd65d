//! `watch`: prints a change feed until it is interrupted, and continues through failures of nodes.

use super::args::{Format, Global};
use super::failure::{Failure, USAGE};
use super::output::{self, Rows};
use serde_json::{Value, json};
use std::io::{self, Write};
use std::time::Duration;
use trandb_client::{Client, Timestamp, WatchEvent};
use trandb_runtime::calendar::parse_time;
use trandb_runtime::feed_json::{change_json, transaction_members};

/// The minimum timeout for fetching a page, which can take several seconds with a long backlog.
const PAGE_TIMEOUT: Duration = Duration::from_secs(30);

/// The pause after the cluster was unavailable.
const RETRY: Duration = Duration::from_millis(500);

#[derive(clap::Args)]
pub(crate) struct Args {
    /// Only keys that start with this.
    #[arg(long, default_value = "", hide_default_value = true, conflicts_with = "table")]
    prefix: String,
    /// Follow the rows of this SQL table instead, as JSON.
    #[arg(long, value_name = "TABLE")]
    table: Option<String>,
    /// The table's database; defaults to the built-in one.
    #[arg(long, value_name = "NAME", requires = "table")]
    database: Option<String>,
    /// Print the table's schema changes; without this, one that alters existing rows ends the feed.
    #[arg(long, requires = "table")]
    schema_events: bool,
    /// Start after this cursor, version or RFC 3339 time; defaults to now.
    #[arg(long, value_name = "CURSOR", value_parser = parse_time)]
    from: Option<Timestamp>,
    /// Exit when everything up to this cursor or time is printed.
    #[arg(long, value_name = "CURSOR", value_parser = parse_time)]
    until: Option<Timestamp>,
}

pub(crate) async fn run(args: Args, global: &Global, client: &Client) -> Result<(), Failure> {
    if args.until.is_some() && args.from > args.until {
        return Err(Failure::new(USAGE, "--from is later than --until"));
    }
    let client = client.with_timeout(PAGE_TIMEOUT.max(Duration::from_millis(global.timeout_ms)));
    let feed = match &args.table {
        Some(_) if global.keyspace.is_some() => {
            return Err(Failure::new(USAGE, "--table and --keyspace cannot be combined"));
        }
        Some(table) if args.schema_events => {
            client.watch_table(args.database.as_deref(), table).with_schema_events()
        }
        Some(table) => client.watch_table(args.database.as_deref(), table),
        None => client.watch(args.prefix.clone()),
    };
    let mut feed = args.from.into_iter().fold(feed, trandb_client::Watch::after);

    let (mut out, mut cursor) = (io::BufWriter::new(io::stdout().lock()), args.from);
    if global.output == Format::Csv {
        rows().print_csv(true, &mut out)?;
    }
    while args.until.is_none_or(|until| cursor < Some(until)) {
        match feed.next().await {
            Ok(event) => {
                if args.until.is_none_or(|until| event.cursor <= until) {
                    print(&event, args.table.is_some(), global.output, &mut out)?;
                    out.flush()?;
                }
                cursor = Some(event.cursor);
            }
            Err(error) if error.is_retryable() => {
                eprintln!("trandb: {error}; trying again");
                tokio::time::sleep(RETRY).await;
            }
            Err(error) => return Err(error.into()),
        }
    }
    Ok(out.flush()?)
}

fn rows() -> Rows {
    Rows::new(&["cursor", "op", "key", "value"])
}

/// JSON has one line per transaction or progress mark. The other formats have one per change.
fn print(event: &WatchEvent, is_table: bool, format: Format, out: &mut dyn Write) -> io::Result<()> {
    if format == Format::Json {
        let changes: Vec<String> = event.changes.iter().map(|change| change_json(change, is_table)).collect();
        let members = transaction_members(event.cursor, event.schema.as_deref());
        return writeln!(out, "{{{members}{}]}}", changes.join(","));
    }
    let mut rows = rows();
    let schema = event.schema.iter().map(|schema| ("schema", Value::Null, json!(schema)));
    let changes = event.changes.iter().map(|change| {
        let op = if change.value.is_some() { "put" } else { "delete" };
        (op, output::bytes(&change.key), change.value.as_deref().map_or(Value::Null, output::bytes))
    });
    for (op, key, value) in schema.chain(changes) {
        if format == Format::Csv {
            rows.push(vec![output::version(event.cursor), json!(op), key, value]);
        } else {
            let [key, value] = [key, value].map(|cell| output::escaped(&output::text(&cell), usize::MAX));
            writeln!(out, "{}\t{op}\t{key}\t{value}", event.cursor)?;
        }
    }
    rows.print_csv(false, out)
}
