//! `cluster forecast`.

use crate::args::Format;
use crate::failure::Failure;
use crate::output::{self, Rows};
use indicatif::HumanBytes;
use serde_json::{Value, json};
use std::io::{self, Write};
use trandb_client::{Client, Timestamp};
use trandb_cluster::wire::decode;
use trandb_runtime::calendar::format_time;
use trandb_runtime::monitoring::{
    FORECAST_DAYS, FORECAST_DAYS_MAX, Forecast, MonitoringRequest, Resource, ResourceForecast,
};
use trandb_runtime::node_request::NodeRequest;

const HEADINGS: &[&str] = &[
    "resource",
    "current",
    "growth_per_day",
    "peak",
    "capacity",
    "exhausted_at",
    "nodes_to_add",
    "backtest_error",
    "naive_error",
];

#[derive(clap::Args)]
pub(crate) struct Args {
    /// How many days to look ahead.
    #[arg(long, default_value_t = FORECAST_DAYS, value_parser = clap::value_parser!(u32).range(1..=i64::from(FORECAST_DAYS_MAX)))]
    days: u32,
}

pub(crate) async fn run(
    args: Args,
    format: Format,
    client: &Client,
    out: &mut dyn Write,
) -> Result<(), Failure> {
    let node = client.cluster_status().await?.answered_by;
    let request = NodeRequest::Monitoring(MonitoringRequest::Forecast { days: args.days });
    let forecast: Forecast = decode(&client.ask_node(node, request.encoded()).await?)?;

    for node in &forecast.unreachable {
        eprintln!("trandb: {node} did not send its history; it is assumed to resemble the other nodes");
    }
    Ok(print(&forecast, format, out)?)
}

fn print(forecast: &Forecast, format: Format, out: &mut dyn Write) -> io::Result<()> {
    let mut rows = Rows::new(HEADINGS);
    for resource in &forecast.resources {
        rows.push(row(resource, format == Format::Table));
    }

    match format {
        Format::Json => {
            let body = json!({
                "summary": summary(forecast),
                "days": forecast.days,
                "nodes": forecast.nodes,
                "unreachable": forecast.unreachable,
                "history_hours": forecast.history_hours,
                "history_hours_min": forecast.history_hours_min,
                "resources": rows.into_objects(),
            });
            output::print_json(&body, out)
        }
        Format::Csv => {
            eprintln!("trandb: {}", summary(forecast));
            rows.print(format, out)
        }
        Format::Table if forecast.resources.is_empty() => writeln!(out, "{}", summary(forecast)),
        Format::Table => {
            writeln!(out, "{}\n", summary(forecast))?;
            rows.print(format, out)
        }
    }
}

fn summary(forecast: &Forecast) -> String {
    let Forecast { days, history_hours, history_hours_min, resources, .. } = forecast;
    if resources.is_empty() {
        return format!(
            "too little history: {history_hours} of the required {history_hours_min} hours are recorded"
        );
    }

    let exhausted = resources.iter().filter_map(|known| Some((known.exhausted_at?, known.resource)));
    let Some((time, resource)) = exhausted.min_by_key(|(time, _)| *time) else {
        return format!("capacity lasts for the next {}", counted(u64::from(*days), "day"));
    };
    let when = match (time - forecast.time) / (24 * 3600) {
        _ if time == forecast.time => "is exhausted now".to_owned(),
        0 => "runs out within a day".to_owned(),
        days => format!("runs out in {}", counted(days, "day")),
    };
    let nodes = resources.iter().map(|known| known.nodes_to_add).max().unwrap_or(0);
    let (nodes, days) = (counted(nodes.into(), "node"), counted(u64::from(*days), "day"));
    format!("{} capacity {when}: add {nodes} for the next {days}", resource.name())
}

fn counted(number: u64, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

/// A table has units, and the other formats have plain numbers.
fn row(forecast: &ResourceForecast, has_units: bool) -> Vec<Value> {
    let amount = |value: f64| match forecast.resource {
        _ if !has_units => json!(value),
        Resource::Cpu => json!(format!("{value:.3} cores")),
        Resource::Disk => {
            json!(format!("{}{}", if value < 0.0 { "-" } else { "" }, HumanBytes(value.abs() as u64)))
        }
        Resource::Load => json!(format!("{value:.0}/s")),
    };
    let error = |error: f64| if has_units { json!(format!("{:.1} %", 100.0 * error)) } else { json!(error) };
    vec![
        json!(forecast.resource.name()),
        amount(forecast.current),
        amount(forecast.growth_per_day),
        amount(forecast.peak),
        forecast.capacity.map_or(Value::Null, amount),
        json!(forecast.exhausted_at.map(|time| format_time(Timestamp::from_millis(time * 1000)))),
        json!(forecast.capacity.map(|_| forecast.nodes_to_add)),
        forecast.backtest_error.map_or(Value::Null, error),
        forecast.naive_error.map_or(Value::Null, error),
    ]
}
