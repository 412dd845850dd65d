//! `trandb logs`: the recent logs of all nodes, merged by time.

use crate::args::{Format, Global};
use crate::failure::Failure;
use crate::members;
use crate::output::{Rows, escaped};
use serde_json::json;
use std::io::{self, Write};
use trandb_client::{Client, Timestamp};
use trandb_cluster::NodeId;
use trandb_runtime::calendar::format_time;
use trandb_runtime::node_request::{LOG_RECORDS_MAX, LogLevel, LogQuery, LogRecord, NodeRequest, merge_logs};

#[derive(clap::Args)]
pub(crate) struct Args {
    /// Only this node's log, such as n2.
    #[arg(long)]
    node: Option<NodeId>,
    /// The lowest level: info, warn or error.
    #[arg(long, default_value = "info")]
    level: LogLevel,
    /// Only records of this last period: 30s, 10m, 2h.
    #[arg(long, value_name = "TIME", value_parser = trandb_cluster::times::parse_ms)]
    since: Option<u64>,
    /// Only records that contain this text, in any case.
    #[arg(long, value_name = "TEXT")]
    contains: Option<String>,
    /// Print the newest records, up to this number.
    #[arg(long, default_value_t = 200, value_parser = clap::value_parser!(u32).range(1..=i64::from(LOG_RECORDS_MAX)))]
    limit: u32,
}

pub(crate) async fn run(args: Args, global: &Global, client: &Client) -> Result<(), Failure> {
    let Args { node, level, since, contains, limit } = args;
    let query = LogQuery { level, within_ms: since, contains: contains.unwrap_or_default(), limit };
    let (mut pages, mut errors) = (Vec::new(), Vec::new());
    for (node, response) in members::query_members(client, node, &NodeRequest::Logs(query)).await? {
        match response {
            Ok(page) => pages.push((node, page)),
            Err(error) => errors.push((node, error)),
        }
    }

    if !pages.is_empty() {
        let (records, is_truncated) = merge_logs(pages, limit as usize);
        if is_truncated {
            eprintln!("older records are omitted: raise --limit");
        }
        let mut out = io::stdout().lock();
        print(records, global.output, &mut out)?;
        out.flush()?;
    }
    members::check(errors)
}

fn print(records: Vec<(NodeId, LogRecord)>, format: Format, out: &mut dyn Write) -> io::Result<()> {
    let mut rows = Rows::new(&["time", "node", "level", "target", "message"]);
    for (node, LogRecord { time_us, level, target, message }) in records {
        let (time, level) = (format_time(Timestamp::from_millis(time_us / 1000)), level.name());
        match format {
            // A table would shorten the messages.
            Format::Table => writeln!(out, "{time} {node} {level:5} {}", escaped(&message, usize::MAX))?,
            Format::Json | Format::Csv => {
                rows.push(vec![
                    json!(time),
                    json!(node.to_string()),
                    json!(level),
                    json!(target),
                    json!(message),
                ]);
            }
        }
    }
    if format == Format::Table { Ok(()) } else { rows.print(format, out) }
}
