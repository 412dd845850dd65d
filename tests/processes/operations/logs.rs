//! `trandb logs`, and the export of logs over OTLP.

use super::rows;
use crate::harness::{Cluster, eventually, trandb};
use axum::Router;
use axum::body::Bytes;
use axum::routing::post;
use opentelemetry_proto::tonic::collector::logs::v1::ExportLogsServiceRequest;
use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::logs::v1::{LogRecord, SeverityNumber};
use prost::Message;
use std::sync::{Arc, Mutex};

#[test]
#[ignore = "ci"]
fn logs_of_all_nodes_are_merged_and_a_missing_node_is_named() {
    let mut cluster = Cluster::start(3, &["--partitions", "1"]);
    let third = cluster.nodes.iter().position(|node| node.view().answered_by.0 == 3).expect("n3");
    let addr = cluster.nodes[(third + 1) % 3].ports.native.clone();
    for node in ["n2", "n3", "n1"] {
        assert_eq!(trandb(&addr, &["config", "reload", "--node", node]).0, 0);
    }
    let nodes = |options: &[&str]| {
        let (code, rows, messages) =
            rows(&addr, &[&["logs", "--contains", "RELOADED the"], options].concat());
        let nodes: Vec<_> = rows.iter().map(|row| row["node"].as_str().expect("a node")).collect();
        (code, nodes.join(" "), messages)
    };

    assert_eq!(nodes(&[]), (0, "n2 n3 n1".to_owned(), String::new()));
    assert_eq!(nodes(&["--node", "n3", "--since", "1h"]).1, "n3");
    assert_eq!(nodes(&["--level", "warn"]).1, "");
    assert_eq!(nodes(&["--since", "1ms"]).1, "");
    let (_, newest, messages) = nodes(&["--limit", "2"]);
    assert!(newest == "n3 n1" && messages.contains("older records are omitted"), "{newest} {messages}");

    cluster.nodes[third].kill9();
    let (code, others, messages) = nodes(&[]);
    assert!(code == 69 && others == "n2 n1" && messages.contains("n3: "), "{code} {others} {messages}");
}

#[test]
#[ignore = "ci"]
fn a_collector_receives_records_with_their_fields_but_no_debug_lines() {
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let listener = runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0")).expect("a free port");
    let endpoint = format!("http://{}", listener.local_addr().expect("bound"));
    let records = Arc::<Mutex<Vec<LogRecord>>>::default();
    let received = records.clone();
    let receive = post(async move |body: Bytes| {
        let request = ExportLogsServiceRequest::decode(body).expect("an export request");
        let scopes = request.resource_logs.into_iter().flat_map(|resource| resource.scope_logs);
        received.lock().expect("no panic").extend(scopes.flat_map(|scope| scope.log_records));
    });
    runtime.spawn(async move { axum::serve(listener, Router::new().route("/v1/logs", receive)).await });

    let environment = vec![
        ("OTEL_EXPORTER_OTLP_ENDPOINT", endpoint),
        ("OTEL_LOGS_EXPORTER", "otlp".to_owned()),
        ("OTEL_TRACES_EXPORTER", "none".to_owned()),
        ("RUST_LOG", "debug,ractor=debug".to_owned()),
    ];
    let cluster = Cluster::start_with(1, &["--partitions", "1"], environment);
    cluster.nodes[0].wait_logged("DEBUG");
    cluster.nodes[0].sighup();

    let text = |text: &str| Some(Value::StringValue(text.to_owned()));
    let record = eventually("the record of the reload", || {
        let is_reload = |record: &&LogRecord| {
            record.body.as_ref().is_some_and(|body| body.value == text("reloaded the configuration"))
        };
        records.lock().expect("no panic").iter().find(is_reload).cloned().ok_or("it has not arrived")
    });
    let attribute = |key| record.attributes.iter().find(|pair| pair.key == key)?.value.clone()?.value;
    assert_eq!((attribute("node"), attribute("applied")), (text("n1"), text("")));
    assert!(record.time_unix_nano > 0);
    let lowest = records.lock().expect("no panic").iter().map(|record| record.severity_number).min();
    assert_eq!(lowest, Some(SeverityNumber::Info as i32));
}
