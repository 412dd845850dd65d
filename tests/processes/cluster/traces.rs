//! Each request produces one trace, with spans from the receiving node and the executing node. A mock collector receives them.

use crate::harness::{Cluster, eventually, trandb, within};
use crate::sql::row_locks::{ask_blocked, run};
use crate::sql::statements::connect;
use axum::Router;
use axum::body::Bytes;
use axum::routing::post;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::trace::v1;
use prost::Message;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::runtime::Runtime;

/// The longest that the export of a trace may take before another request is tried.
const EXPORT: Duration = Duration::from_secs(10);

/// The span ID of the caller.
const CALLER: &str = "00f067aa0ba902b7";

/// An exported span, with hexadecimal IDs.
#[derive(Debug, Clone)]
struct Span {
    name: String,
    trace: String,
    id: String,
    parent: String,
    node: String,
    /// Its numeric attributes.
    figures: BTreeMap<String, f64>,
    /// Its other attributes, and those of its resource.
    texts: BTreeMap<String, String>,
    state: String,
    has_failed: bool,
}

impl From<v1::Span> for Span {
    fn from(span: v1::Span) -> Self {
        let hexadecimal = |id: Vec<u8>| id.iter().map(|byte| format!("{byte:02x}")).collect();
        let figures = span.attributes.iter().filter_map(|attribute| match attribute.value.as_ref()?.value {
            Some(Value::IntValue(count)) => Some((attribute.key.clone(), count as f64)),
            Some(Value::DoubleValue(time)) => Some((attribute.key.clone(), time)),
            _ => None,
        });
        let figures = figures.collect();
        let texts = span.attributes.into_iter().filter_map(|attribute| match attribute.value?.value {
            Some(Value::StringValue(text)) => Some((attribute.key, text)),
            _ => None,
        });
        let texts: BTreeMap<String, String> = texts.collect();
        Self {
            name: span.name,
            trace: hexadecimal(span.trace_id),
            id: hexadecimal(span.span_id),
            parent: hexadecimal(span.parent_span_id),
            node: texts.get("node").cloned().unwrap_or_default(),
            figures,
            texts,
            state: span.trace_state,
            has_failed: span.status.is_some_and(|status| status.code() == v1::status::StatusCode::Error),
        }
    }
}

/// Receives spans over HTTP until it is dropped.
struct Collector {
    runtime: Runtime,
    addr: SocketAddr,
    spans: Arc<Mutex<Vec<Span>>>,
}

impl Collector {
    fn start() -> Self {
        let runtime = Runtime::new().expect("a runtime");
        let bound = runtime.block_on(TcpListener::bind((Ipv4Addr::LOCALHOST, 0)));
        let listener = bound.expect("a free port");
        let addr = listener.local_addr().expect("bound");
        let spans = Arc::<Mutex<Vec<Span>>>::default();
        let taken = spans.clone();
        let take = post(async move |body: Bytes| {
            let request = ExportTraceServiceRequest::decode(body).expect("an export request");
            for exported in request.resource_spans {
                let resource = exported.resource.expect("is set");
                for mut span in exported.scope_spans.into_iter().flat_map(|scope| scope.spans) {
                    span.attributes.extend(resource.attributes.iter().cloned());
                    taken.lock().expect("no panic").push(span.into());
                }
            }
        });
        runtime.spawn(async move { axum::serve(listener, Router::new().route("/v1/traces", take)).await });
        Self { runtime, addr, spans }
    }

    fn trace(&self, id: &str) -> Vec<Span> {
        self.spans.lock().expect("no panic").iter().filter(|span| span.trace == id).cloned().collect()
    }

    /// Starts a TLS proxy for the collector, with the certificates in a directory, and returns its address.
    fn behind_tls(&self, certificates: &std::path::Path) -> SocketAddr {
        let listener =
            self.runtime.block_on(TcpListener::bind((Ipv4Addr::LOCALHOST, 0))).expect("a free port");
        let (outer, inner) = (listener.local_addr().expect("bound"), self.addr);
        let tls = trandb_tls::NodeTls::from_directory(certificates).expect("certificates");
        self.runtime.spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let Ok((mut stream, _)) = tls.accept(stream, trandb_tls::RequiredCertificate::Optional).await
                else {
                    continue;
                };
                let mut plain = tokio::net::TcpStream::connect(inner).await.expect("it listens");
                // The exporter closes the connection without a TLS shutdown.
                let _ = tokio::io::copy_bidirectional(&mut stream, &mut plain).await;
            }
        });
        outer
    }

    /// Starts three nodes that export their spans to this collector.
    fn cluster(&self) -> Cluster {
        // Enough partitions that each node leads some besides the anchor.
        self.cluster_of("16")
    }

    fn cluster_of(&self, partitions: &str) -> Cluster {
        let environment = vec![
            ("OTEL_EXPORTER_OTLP_ENDPOINT", format!("http://{}", self.addr)),
            ("OTEL_BSP_SCHEDULE_DELAY", "100".into()),
        ];
        Cluster::start_with(3, &["--partitions", partitions], environment)
    }
}

/// The `traceparent` header for a trace ID.
fn traceparent(id: &str) -> String {
    format!("00-{id}-{CALLER}-01")
}

/// Whether a span named `name` is a child of one named `parent`.
fn has(spans: &[Span], name: &str, parent: &str) -> bool {
    spans.iter().any(|span| {
        span.name == name && spans.iter().any(|above| above.id == span.parent && above.name == parent)
    })
}

#[test]
fn a_request_is_one_trace_over_the_nodes_that_serve_it() {
    let collector = Collector::start();
    let cluster = collector.cluster();

    // Whichever node leads the key's partition, the other two have to forward the request.
    for (number, node) in cluster.nodes.iter().enumerate() {
        let requests =
            [(1, "PUT", "/keys/traced"), (2, "GET", "/keys/traced"), (3, "GET", "/keys?prefix=traced")];
        for (kind, method, path) in requests {
            let parent = traceparent(&format!("{kind}{number:031x}"));
            // The request is retried during an election, so a trace may contain more than one request.
            let answer = node.http(method, path, &[("traceparent", &parent)], b"v");
            assert_eq!(answer.status, 200, "{method} {path}: {}", answer.text());
        }
    }

    let mut crossings = BTreeSet::new();
    for number in 0..cluster.nodes.len() {
        for (kind, outer, inner) in [
            (1, "PUT /keys/{key}", "partition write"),
            (2, "GET /keys/{key}", "partition read"),
            (3, "GET /keys", "partition scan"),
        ] {
            let id = format!("{kind}{number:031x}");
            let wanted: BTreeSet<&str> =
                if kind == 1 { [outer, inner, "replicate"].into() } else { [outer, inner].into() };
            let spans = eventually(&format!("the export of {outer} with {inner}"), || {
                let spans = collector.trace(&id);
                let names: BTreeSet<&str> = spans.iter().map(|span| span.name.as_str()).collect();
                let here = |id: &str| id == CALLER || spans.iter().any(|span| span.id == id);
                let whole = names.is_superset(&wanted) && spans.iter().all(|span| here(&span.parent));
                if whole { Ok(spans) } else { Err(format!("{spans:?}")) }
            });
            let by_id: BTreeMap<&str, &Span> = spans.iter().map(|span| (span.id.as_str(), span)).collect();
            for span in &spans {
                match span.name.as_str() {
                    "replicate" => assert_eq!(by_id[span.parent.as_str()].name, inner, "{spans:?}"),
                    name if name == inner => {
                        let request = by_id[span.parent.as_str()];
                        assert_eq!(request.name, outer, "{spans:?}");
                        assert!(!span.node.is_empty() && !request.node.is_empty(), "{spans:?}");
                        if span.node != request.node {
                            crossings.insert((kind, request.node.clone()));
                        }
                    }
                    _ => assert_eq!((span.name.as_str(), span.parent.as_str()), (outer, CALLER), "{spans:?}"),
                }
            }
        }
    }
    for kind in 1..=3 {
        let crossed = crossings.iter().filter(|(crossed, _)| *crossed == kind).count();
        assert!(crossed >= 2, "traces of kind {kind} that go to another node: {crossings:?}");
    }
}

#[test]
#[ignore = "ci"]
fn spans_have_the_codes_of_failures_the_callers_state_and_their_instance() {
    let collector = Collector::start();
    let mut cluster = collector.cluster_of("1");
    let find = |name: &str, code: &str| {
        eventually(&format!("the export of {name} with {code}"), || {
            let spans = collector.spans.lock().expect("no panic");
            let has_code =
                |span: &Span| span.texts.get("db.response.status_code").map_or("", |it| it) == code;
            spans.iter().find(|span| span.name == name && has_code(span)).cloned().ok_or("not exported")
        })
    };

    let mut sql = connect(&cluster.nodes[0].ports.postgres);
    for (text, name, code) in [("SELECT 1 / 0", "select", "22012"), ("SELEC", "error", "42601")] {
        sql.batch_execute(text).expect_err("fails");
        let span = find(name, code);
        assert!(span.has_failed && span.texts["error.type"] == code, "{span:?}");
    }
    run(&mut sql, "SELECT 1");
    assert!(!find("select", "").has_failed);
    let errors = collector.spans.lock().expect("no panic").iter().filter(|span| span.name == "error").count();
    assert_eq!(errors, 1, "an executed statement reports its error only in its own span");

    let parent = traceparent(&format!("8{:031x}", 1));
    let headers = [("traceparent", parent.as_str()), ("tracestate", "a=1, b=2"), ("tracestate", "c=3")];
    assert_eq!(cluster.nodes[1].http("GET", "/keys/missing", &headers, b"").status, 404);
    let missing = find("GET /keys/{key}", "not_found");
    assert!(!missing.has_failed && missing.figures["http.response.status_code"] == 404.0, "{missing:?}");
    assert_eq!(missing.state, "a=1,b=2,c=3");
    assert_ne!(missing.texts["service.instance.id"], find("select", "").texts["service.instance.id"]);

    let mut client = cluster.client();
    client.set_keyspace("missing");
    client.scan(trandb_client::ScanRequest::default()).expect_err("there is no such keyspace");
    assert!(!find("scan", "not_found").has_failed);

    cluster.nodes[1].kill9();
    cluster.nodes[2].kill9();
    let failed = eventually("the export of a failed request", || {
        cluster.nodes[0].http_once("GET", "/readyz", &[], b"");
        let spans = collector.spans.lock().expect("no panic");
        let is_wanted = |span: &&Span| span.figures.get("http.response.status_code") == Some(&503.0);
        spans.iter().find(|span| is_wanted(span) && span.has_failed).cloned().ok_or("not exported")
    });
    assert!(failed.texts.contains_key("error.type"), "{failed:?}");
}

/// The phases of a transaction, each with its parent span.
const PHASES: &[(&str, &str)] = &[
    ("txn begin", "POST /batch"),
    ("txn prepare", "POST /batch"),
    ("partition prepare", "txn prepare"),
    ("txn decide", "POST /batch"),
    ("partition decide", "txn decide"),
    ("txn resolve", "POST /batch"),
    ("partition resolve", "txn resolve"),
    ("partition finish", "txn resolve"),
];

#[test]
#[ignore = "ci"]
fn each_phase_of_a_batch_is_a_span_of_its_request() {
    let collector = Collector::start();
    let cluster = collector.cluster();
    cluster.wait_spread();
    let ops: Vec<String> =
        (0..32).map(|key| format!(r#"{{"op":"put","key":"phases/{key}","value":"v"}}"#)).collect();
    let batch = format!("{{\"ops\":[{}]}}", ops.join(","));

    // Traces one batch that spans all partitions, and thus all nodes, each of which exports separately. This is repeated if a leadership
    // change has left a node out.
    let mut number = 0;
    let spans = eventually("the export of all phases by all nodes", || {
        number += 1;
        let id = format!("4{number:031x}");
        let parent = traceparent(&id);
        let answer = cluster.nodes[0].http("POST", "/batch", &[("traceparent", &parent)], batch.as_bytes());
        assert_eq!(answer.status, 200, "{}", answer.text());
        within(EXPORT, || {
            let spans = collector.trace(&id);
            // The anchor has no prepare phase, and may be the only partition that its node leads.
            let partitions = spans.iter().filter(|span| span.name.starts_with("partition "));
            let leading = partitions.map(|span| &span.node).collect::<BTreeSet<_>>().len();
            let all = leading == 3 && PHASES.iter().all(|(name, parent)| has(&spans, name, parent));
            if all { Ok(spans) } else { Err(format!("{spans:?}")) }
        })
    });
    for (name, parent) in PHASES {
        for span in spans.iter().filter(|span| span.name == *name) {
            let above = spans.iter().find(|above| above.id == span.parent);
            assert_eq!(above.map(|above| above.name.as_str()), Some(*parent), "{span:?}");
        }
    }
    assert!(has(&spans, "replicate", "partition prepare"), "{spans:?}");
}

#[test]
#[ignore = "ci"]
fn each_step_of_a_transaction_is_a_span_of_its_own_request() {
    let collector = Collector::start();
    let cluster = collector.cluster();
    let ask = |node: usize, method: &str, path: &str, id: &str, status: u16| {
        let parent = traceparent(id);
        let answer = cluster.nodes[node].http(method, path, &[("traceparent", &parent)], b"");
        assert_eq!(answer.status, status, "{method} {path}: {}", answer.text());
        answer
    };

    // A lock wait and a single-partition commit, both requested through another node than the coordinator.
    let (begun, lock, commit) = (format!("5{:031x}", 1), format!("6{:031x}", 1), format!("7{:031x}", 1));
    let answer = ask(1, "POST", "/txn", &begun, 201).json();
    let txn = answer["id"].as_str().expect("an id");
    let path = format!("/txn/{txn}/keys/locked");
    ask(2, "POST", &format!("{path}/lock"), &lock, 204);
    assert_eq!(cluster.nodes[0].http("PUT", &path, &[], b"v").status, 200);
    ask(2, "POST", &format!("/txn/{txn}/commit"), &commit, 200);
    for (id, name, parent) in [
        (&begun, "txn begin", "POST /txn"),
        (&lock, "txn lock wait", "/txn/{id}/keys"),
        (&commit, "txn commit", "POST /txn/{id}/commit"),
        (&commit, "partition commit", "txn commit"),
    ] {
        eventually(&format!("the export of {name} within {parent}"), || {
            let spans = collector.trace(id);
            if has(&spans, name, parent) { Ok(()) } else { Err(format!("{spans:?}")) }
        });
    }
}

#[test]
#[ignore = "ci"]
fn a_statement_span_has_its_round_trips_lock_waits_and_commit_time() {
    let collector = Collector::start();
    let cluster = collector.cluster();
    let [mut holder, mut waiter] = [0, 1].map(|node| connect(&cluster.nodes[node].ports.postgres));
    run(&mut holder, "CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 0)");
    run(&mut holder, "BEGIN; UPDATE t SET n = 1 WHERE id = 1");
    ask_blocked(&mut waiter, "DELETE FROM t WHERE id = 1", &mut holder, "COMMIT");

    let figures = |name: &str| {
        eventually(&format!("the export of {name}"), || {
            let spans = collector.spans.lock().expect("no panic");
            let root = spans.iter().find(|span| span.name == name && span.parent.is_empty());
            root.map(|span| span.figures.clone()).ok_or("not exported")
        })
    };
    let (update, delete) = (figures("update"), figures("delete"));
    assert!(update.contains_key("round_trips") && !update.contains_key("commit_ms"), "{update:?}");
    assert!(delete["lock_waits"] >= 1.0 && delete["lock_wait_ms"] > 0.0, "{delete:?}");
    assert!(delete["commit_round_trips"] >= 1.0 && delete["commit_ms"] > 0.0, "{delete:?}");
    assert!(delete["round_trips"] >= delete["commit_round_trips"], "{delete:?}");
}

#[test]
#[ignore = "ci"]
fn the_span_of_a_forwarded_statement_includes_its_commit() {
    let collector = Collector::start();
    let cluster = collector.cluster_of("1");
    let mut clients = [0, 1, 2].map(|node| connect(&cluster.nodes[node].ports.postgres));
    run(&mut clients[0], "CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 0)");

    eventually("a forwarded statement with the hop and the commit", || {
        clients.iter_mut().for_each(|client| run(client, "UPDATE t SET n = n + 1 WHERE id = 1"));
        let spans = collector.spans.lock().expect("no panic");
        let is_forwarded =
            |root: &&Span| spans.iter().any(|span| span.name == "forwarded" && span.parent == root.id);
        let has_commit = |root: &Span| {
            let commit = root.figures.get("commit_round_trips");
            commit.is_some_and(|commit| *commit >= 1.0 && root.figures["round_trips"] > *commit)
        };
        let mut roots = spans.iter().filter(|span| span.name == "update").filter(is_forwarded);
        roots.any(has_commit).then_some(()).ok_or("not exported")
    });
}

#[test]
#[ignore = "ci"]
fn a_node_starts_without_traces_if_their_protocol_is_not_built() {
    let environment = [("OTEL_TRACES_EXPORTER", "otlp"), ("OTEL_EXPORTER_OTLP_PROTOCOL", "grpc")];
    let cluster = Cluster::start_with(
        1,
        &["--partitions", "1"],
        environment.map(|(name, value)| (name, value.to_owned())).into(),
    );
    cluster.nodes[0].wait_logged("traces are not exported");
}

#[test]
#[ignore = "ci"]
fn sql_statements_are_traced_to_a_collector_behind_tls() {
    let collector = Collector::start();
    let folder = tempfile::tempdir().expect("a folder");
    let certificates = folder.path().to_str().expect("is text");
    assert_eq!(trandb("localhost", &["cert", "create", "--dir", certificates]).0, 0);
    let environment = vec![
        ("OTEL_EXPORTER_OTLP_ENDPOINT", format!("https://{}", collector.behind_tls(folder.path()))),
        ("OTEL_BSP_SCHEDULE_DELAY", "100".into()),
        ("SSL_CERT_FILE", format!("{certificates}/ca.pem")),
    ];
    let cluster = Cluster::start_with(1, &["--partitions", "2"], environment);
    let ports = &cluster.nodes[0].ports;
    for statement in ["CREATE TABLE t (id int PRIMARY KEY)", "INSERT INTO t VALUES (1)", "SELECT * FROM t"] {
        let (code, _, error) = trandb(&ports.native, &["sql", "--pg", &ports.postgres, "-c", statement]);
        assert_eq!(code, 0, "{error}");
    }
    for name in ["insert", "select"] {
        eventually(&format!("a trace from {name} to a partition"), || {
            let spans = collector.spans.lock().expect("no panic").clone();
            let is_root = |span: &&Span| span.name == name && span.parent.is_empty() && !span.node.is_empty();
            let reaches_partition = |root: &Span| {
                spans.iter().any(|span| span.trace == root.trace && span.name.starts_with("partition "))
            };
            if spans.iter().filter(is_root).any(reaches_partition) {
                Ok(())
            } else {
                Err(format!("{spans:?}"))
            }
        });
    }
}
