//! Transactions through the HTTP listener: a golden script of responses, and the cases that it cannot cover.

use super::*;
use goldenscript::{Command, Context, Runner};
use regex::Regex;
use std::error::Error as StdError;
use std::fmt::Write as _;

/// The headers that a client must act on.
const SHOWN_HEADERS: [&str; 4] = ["location", "etag", "retry-after", "allow"];

/// The values that differ from run to run: cursors and current timestamps.
const VARIABLE_VALUES: &str = r#""cursor":"([^"]+)|([0-9]{18,})"#;

/// Sends each request `METHOD "path" [header=value]… [body="…"] [as=NAME]…` and prints its response. `idle "path"` waits until a
/// transaction has timed out.
///
/// Each `as` names the next new timestamp or cursor in the response. From then on, `<NAME>` stands for it in requests and responses.
struct Script {
    runtime: tokio::runtime::Runtime,
    listener: TestServer,
    variable_values: Regex,
    /// Each `<NAME>` and its value.
    named: BTreeMap<String, String>,
}

impl Script {
    fn with_values(&self, text: &str) -> String {
        self.named.iter().fold(text.to_owned(), |text, (name, value)| text.replace(name, value))
    }

    fn with_names(&self, text: String) -> String {
        self.named.iter().fold(text, |text, (name, value)| text.replace(value, name))
    }

    fn name_new_values(&mut self, text: &str, names: &[&str]) {
        let mut names = names.iter();
        for found in self.variable_values.captures_iter(text) {
            let (_, [value]) = found.extract();
            if self.named.values().all(|known| known != value)
                && let Some(name) = names.next()
            {
                self.named.insert(format!("<{name}>"), value.to_owned());
            }
        }
    }
}

impl Runner for Script {
    type Command = Command;

    fn run(&mut self, command: &Command, _: &Context) -> Result<String, Box<dyn StdError>> {
        let mut args = command.consume_args();
        let target = self.with_values(args.next_pos().ok_or("no path")?);
        if command.name == "idle" {
            self.runtime.block_on(async {
                while get(&self.listener, &target).await.json()["outcome"] == "open" {
                    tokio::time::sleep(Duration::from_millis(100)).await;
                }
            });
            return Ok(String::new());
        }

        let (mut headers, mut body, mut names) = (Vec::new(), String::new(), Vec::new());
        while let Some((name, value)) = args.next_key() {
            match name {
                "as" => names.push(value),
                "body" => body = self.with_values(value),
                name => headers.push((name, self.with_values(value))),
            }
        }
        args.reject_next()?;

        let headers: Vec<_> = headers.iter().map(|(name, value)| (*name, value.as_str())).collect();
        let answer =
            self.runtime.block_on(send(&self.listener, &command.name, &target, &headers, body.as_bytes()));
        let shown = show(&answer);
        self.name_new_values(&shown, &names);
        Ok(self.with_names(shown))
    }
}

fn show(answer: &Answer) -> String {
    let mut shown = answer.status.to_string();
    for name in SHOWN_HEADERS {
        if let Some(value) = answer.headers.get(name) {
            let _ = write!(shown, " {name}={value}");
        }
    }
    if answer.headers.get("content-type").is_some_and(|kind| kind == "application/problem+json") {
        if !answer.body.is_empty() {
            let _ =
                write!(shown, "\n{}: {}", answer.problem(), answer.json()["detail"].as_str().expect("text"));
        }
    } else if !answer.body.is_empty() {
        let _ = write!(
            shown,
            "\n{}",
            String::from_utf8_lossy(answer.body.strip_suffix(b"\n").unwrap_or(&answer.body))
        );
    }
    shown
}

#[test]
fn responses_match_the_golden_script() {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()
        .expect("a runtime");
    let listener = runtime.block_on(open());
    let variable_values = Regex::new(VARIABLE_VALUES).expect("a valid pattern");
    let mut script = Script { runtime, listener, variable_values, named: BTreeMap::new() };
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/src/http/tests/txn_answers.golden");
    if let Err(error) = goldenscript::run(&mut script, path) {
        panic!("{error}");
    }
}

async fn begin(listener: &TestServer) -> String {
    send(listener, "POST", "/txn", &[], b"").await.headers["location"].clone()
}

#[tokio::test]
async fn lock_wait_times_out_after_one_second() {
    let listener = open().await;
    let (holder, waiter) = (begin(&listener).await, begin(&listener).await);
    assert_eq!(send(&listener, "POST", &format!("{holder}/keys/k/lock"), &[], b"").await.status, 204);
    let started = Instant::now();
    let answer = get(&listener, &format!("{waiter}/keys/k?for_update=true")).await;
    assert_eq!((answer.status, answer.problem()), (503, "unavailable".to_owned()));
    assert_eq!(answer.headers["retry-after"], "1");
    let waited_ms = started.elapsed().as_millis();
    assert!((900..3000).contains(&waited_ms), "{waited_ms} ms");

    let path = format!("{waiter}/keys/k/lock");
    let waiting = send(&listener, "POST", &path, &[], b"");
    let release = async {
        tokio::time::sleep(Duration::from_millis(100)).await;
        send(&listener, "POST", &format!("{holder}/abort"), &[], b"").await
    };
    let (waiting, release) = tokio::join!(waiting, release);
    assert_eq!((waiting.status, release.status), (204, 204));
}

#[tokio::test]
async fn the_largest_value_fits_into_a_transaction_and_a_batch() {
    let listener = open().await;
    let txn = begin(&listener).await;
    let largest = filled(VALUE_BYTES_MAX);
    let path = format!("{txn}/keys/large");
    assert_eq!(send(&listener, "PUT", &path, &[], &largest).await.status, 200);
    assert_eq!(get(&listener, &path).await.body, largest);
    let over = send(&listener, "PUT", &path, &[], &filled(VALUE_BYTES_MAX + 1)).await;
    assert_eq!((over.status, over.problem()), (413, "too_large".to_owned()));
    assert_eq!(send(&listener, "POST", &format!("{txn}/commit"), &[], b"").await.status, 200);
    assert_eq!(get(&listener, "/keys/large").await.body, largest);

    use base64::Engine;
    // The bytes are not UTF-8, so the whole value must be sent in base64.
    let value = vec![0xff; VALUE_BYTES_MAX];
    let batch = |value: &[u8]| {
        let value = base64::engine::general_purpose::STANDARD.encode(value);
        format!("{{\"ops\":[{{\"op\":\"put\",\"key\":\"b\",\"value_base64\":\"{value}\"}}]}}")
    };
    assert_eq!(send(&listener, "POST", "/batch", &[], batch(&value).as_bytes()).await.status, 200);
    assert_eq!(get(&listener, "/keys/b").await.body, value);
    let over =
        send(&listener, "POST", "/batch", &[], batch(&vec![0xff; VALUE_BYTES_MAX + 1]).as_bytes()).await;
    assert_eq!((over.status, over.problem()), (413, "too_large".to_owned()));
    assert_eq!(over.json()["detail"], "operation 0: the value has 4194305 bytes, the limit is 4194304");
    let over = send(&listener, "POST", "/batch", &[], &filled(body::BATCH_BYTES_MAX + 1)).await;
    assert_eq!(over.json()["detail"], "the batch has 6291457 bytes, the limit is 6291456");
}

#[tokio::test]
async fn a_batch_has_a_bounded_number_of_operations() {
    use trandb_cluster::limits::TXN_OPS_MAX;
    let listener = open().await;
    let batch = |count| format!("{{\"ops\":[{}]}}", vec![r#"{"op":"get","key":"k"}"#; count].join(","));
    let most = send(&listener, "POST", "/batch", &[], batch(TXN_OPS_MAX).as_bytes()).await;
    assert_eq!(most.status, 200);
    let over = send(&listener, "POST", "/batch", &[], batch(TXN_OPS_MAX + 1).as_bytes()).await;
    assert_eq!((over.status, over.problem()), (413, "too_large".to_owned()));
    assert_eq!(over.json()["detail"], "the batch has more than 10000 operations");
}

#[tokio::test]
async fn bodies_accept_exactly_the_documented_fields() {
    let listener = open().await;
    let document = get(&listener, "/openapi.json").await.json();
    let schemas = &document["components"]["schemas"];
    let names = |schema: &Value| -> Vec<String> {
        assert_eq!(schema["additionalProperties"], false);
        schema["properties"].as_object().expect("properties").keys().cloned().collect()
    };
    let mut cases = vec![
        ("/txn", "{\"more\":1}".to_owned(), names(&schemas["Begin"])),
        ("/batch", "{\"more\":1}".to_owned(), names(&schemas["Batch"])),
    ];
    for (path, schema) in [("/batch", "BatchOp"), ("/keys/k", "Change")] {
        for op in schemas[schema]["oneOf"].as_array().expect("operations") {
            let tag = &op["properties"]["op"]["const"];
            let fields = names(op).into_iter().filter(|name| name != "op").collect();
            let op = format!("{{\"op\":{tag},\"more\":1}}");
            cases.push((path, if path == "/batch" { format!("{{\"ops\":[{op}]}}") } else { op }, fields));
        }
    }
    assert_eq!(cases.len(), 9);
    for (path, body, documented) in cases {
        let answer = send(&listener, "POST", path, &[], body.as_bytes()).await;
        assert_eq!((answer.status, answer.problem()), (400, "invalid".to_owned()), "{body}");
        // The error names the unknown field, and then all valid ones.
        let detail = answer.json()["detail"].as_str().expect("text").to_owned();
        let named: Vec<&str> = detail.split('`').skip(1).step_by(2).collect();
        assert_eq!(named[0], "more", "{detail}");
        let taken: BTreeSet<&str> = named[1..].iter().copied().collect();
        assert_eq!(taken, documented.iter().map(String::as_str).collect(), "{detail}");
    }
}

#[tokio::test]
async fn timeout_is_unknown_for_writes_and_unavailable_for_reads() {
    let database = TestBackend::paused().await;
    database.gate.send_replace(false);
    let http = serving(&database, http_options(GatewayOptions::default()));
    let router = || routes::router(http.clone());
    for (method, path, status) in [
        ("PUT", "/keys/k", 504),
        ("POST", "/txn/1-1/commit", 504),
        ("PUT", "/txn/1-1/keys/k", 504),
        ("POST", "/batch", 504),
        ("GET", "/keys/k", 503),
        ("GET", "/txn/1-1/keys/k", 503),
        ("POST", "/txn/1-1/abort", 503),
        ("GET", "/txn/1-1", 503),
        ("POST", "/txn", 503),
    ] {
        let body = if path == "/batch" { r#"{"ops":[{"op":"get","key":"k"}]}"# } else { "" };
        let request = Request::builder().method(method).uri(path).header("host", "localhost");
        let request = request.body(body.into()).expect("a request");
        let response = answer::answer(&http, router(), request).await;
        assert_eq!(response.status().as_u16(), status, "{method} {path}");
    }
    assert_eq!(database.calls.borrow().len(), 9, "each request has waited at the gate");
}
