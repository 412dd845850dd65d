//! `/admin/history`, `/admin/hot-partitions` and `/admin/forecast`: the measurements that the console shows.

use super::nodes::{REPORT_WAIT, chosen_nodes, query_node, query_nodes};
use super::problem::Failure;
use super::query::Query;
use super::{RequestInfo, Serving, json};
use axum::extract::Request;
use axum::http::StatusCode;
use axum::response::Response;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::Serialize;
use serde_json::{Value, json};
use std::cmp::Reverse;
use trandb_cluster::NodeId;
use trandb_cluster::access::is_sql_keyspace;
use trandb_cluster::keyspace::SQL_CATALOG;
use trandb_runtime::monitoring::{
    FORECAST_DAYS, FORECAST_DAYS_MAX, Forecast, History, HistoryQuery, HotKey, HotPartitions,
    MonitoringRequest,
};
use trandb_runtime::node_request::NodeRequest;
use trandb_sql::encoding::{LOCAL_SUFFIX_BYTES, Part, decode_key};
use trandb_sql::types::Type;
use trandb_sql::value::{Value as SqlValue, to_text};

const HISTORY_MS: u64 = 24 * 3600 * 1000;

/// For each such number of nodes, one more period is merged into a point. That keeps a response below about 5 MB.
const NODES_PER_PERIOD: usize = 16;

/// Less busy partitions are omitted.
const HOT_PARTITIONS_MAX: usize = 50;

/// A key with more columns is shown as bytes.
const KEY_COLUMNS_MAX: usize = 32;

/// A `serde_json::Value` would print each `f32` with the digits of an `f64`.
#[derive(Serialize)]
struct HistoryBody {
    nodes: Vec<NodeHistory>,
    unreachable: Vec<Value>,
}

#[derive(Serialize)]
struct NodeHistory {
    node: NodeId,
    #[serde(flatten)]
    history: History,
}

pub(super) async fn history(Serving(http): Serving, request: Request) -> Result<Response, Failure> {
    let query = Query::parse(request.uri().query(), &["since", "series", "node"])?;
    let (info, nodes) = (RequestInfo::of(&request), chosen_nodes(&http, &query)?);
    let selection = HistoryQuery {
        within_seconds: query.duration_ms("since")?.unwrap_or(HISTORY_MS).div_ceil(1000),
        series: query.text("series")?.iter().flat_map(|names| names.split(',')).map(str::to_owned).collect(),
        merged_periods: nodes.len().div_ceil(NODES_PER_PERIOD) as u8,
    };
    selection.check()?;
    let asked = NodeRequest::Monitoring(MonitoringRequest::History(selection));
    let responses = query_nodes::<History>(&http, info, nodes, &asked, REPORT_WAIT).await?;

    let unreachable = responses.unreachable();
    let nodes = responses.received.into_iter().map(|(node, history)| NodeHistory { node, history }).collect();
    Ok(json(StatusCode::OK, &HistoryBody { nodes, unreachable }))
}

pub(super) async fn hot_partitions(Serving(http): Serving, request: Request) -> Result<Response, Failure> {
    let query = Query::parse(request.uri().query(), &["node"])?;
    let (info, nodes) = (RequestInfo::of(&request), chosen_nodes(&http, &query)?);
    let asked = NodeRequest::Monitoring(MonitoringRequest::HotPartitions);
    let responses = query_nodes::<HotPartitions>(&http, info, nodes, &asked, REPORT_WAIT).await?;

    let mut all = Vec::new();
    for (leader, HotPartitions(partitions)) in &responses.received {
        all.extend(partitions.iter().map(|partition| (leader, partition)));
    }
    all.sort_by_key(|(_, partition)| Reverse(partition.requests_per_second));
    let partitions = all.into_iter().take(HOT_PARTITIONS_MAX).map(|(leader, partition)| {
        json!({
            "id": partition.id,
            "leader": leader,
            "requests_per_second": partition.requests_per_second,
            "samples": partition.samples,
            "keys": partition.keys.iter().map(hot_key).collect::<Vec<_>>(),
        })
    });
    let partitions: Vec<Value> = partitions.collect();
    Ok(json(StatusCode::OK, &json!({ "partitions": partitions, "unreachable": responses.unreachable() })))
}

fn hot_key(hot: &HotKey) -> Value {
    let mut body = json!({ "keyspace": hot.keyspace, "samples": hot.samples });
    let Some(key) = hot.key.as_ref().map(|key| key.user_key()) else { return body };

    let is_row = is_sql_keyspace(&hot.keyspace) && hot.keyspace != SQL_CATALOG;
    // The next page of a scan begins at a key with a zero byte appended.
    let key_of_scan = || key_columns(key.strip_suffix(&[0])?);
    let local_entry = || key_columns(&key[..key.len().checked_sub(LOCAL_SUFFIX_BYTES)?]);
    let columns = || key_columns(&key).or_else(key_of_scan).or_else(local_entry);
    match (is_row.then(columns).flatten(), std::str::from_utf8(&key)) {
        (Some(columns), _) => body["columns"] = columns.into(),
        (None, Ok(text)) => body["key"] = text.into(),
        (None, Err(_)) => body["key_base64"] = STANDARD.encode(&key).into(),
    }
    body
}

/// The columns of a row's or index entry's key, as far as its encoding tells their types. Dates and times appear as integers.
fn key_columns(key: &[u8]) -> Option<Vec<String>> {
    let parts = [Part::bytewise(Type::Text); KEY_COLUMNS_MAX];
    let mut prefixes = (1..=KEY_COLUMNS_MAX).map_while(|count| decode_key(key, &parts[..count]).ok());
    let (values, _) = prefixes.find(|(_, rest)| rest.is_empty())?;
    let text = |value: &SqlValue| match value {
        SqlValue::Int(number) => number.to_string(),
        SqlValue::Float(number) => number.to_string(),
        SqlValue::Bool(is_true) => is_true.to_string(),
        SqlValue::Uuid(_) => to_text(value, Type::Uuid),
        other => other.as_text().unwrap_or("?").to_owned(),
    };
    Some(values.iter().map(text).collect())
}

pub(super) async fn forecast(Serving(http): Serving, request: Request) -> Result<Response, Failure> {
    let query = Query::parse(request.uri().query(), &["days"])?;
    let days = query.bounded("days", FORECAST_DAYS_MAX)?.unwrap_or(FORECAST_DAYS);
    let (info, asked) =
        (RequestInfo::of(&request), NodeRequest::Monitoring(MonitoringRequest::Forecast { days }));
    let forecast: Forecast = query_node(&http, info, http.backend.node(), &asked, 2 * REPORT_WAIT).await?;
    Ok(json(StatusCode::OK, &forecast))
}
