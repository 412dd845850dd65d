//! Change feeds through the client library, HTTP and the command line.

use crate::backups::{cli, entries, file, fill, refused, single_node};
use crate::harness::{Cluster, eventually};
use crate::sql::row_locks::run;
use crate::sql::statements::connect;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::time::Duration;
use trandb_client::blocking::Client;
use trandb_client::{Batch, Timestamp};

pub(super) fn now(client: &Client) -> Timestamp {
    client.put("clock", "tick").expect("is written").version
}

/// The server-sent events of a request, each with its type, data and ID.
pub(crate) fn events(
    addr: &str,
    query: &str,
    headers: &str,
) -> impl Iterator<Item = (String, Value, String)> + use<> {
    let mut stream = TcpStream::connect(addr).expect("connects");
    stream.set_read_timeout(Some(Duration::from_secs(60))).expect("is set");
    // Version 1.0 has no chunks.
    write!(stream, "GET /watch?{query} HTTP/1.0\r\n{headers}\r\n").expect("is sent");
    let mut lines = BufReader::new(stream).lines().map(|line| line.expect("is read"));
    let head: Vec<String> = lines.by_ref().take_while(|line| !line.is_empty()).collect();
    assert!(
        head[0].contains("200") && head.iter().any(|line| line == "content-type: text/event-stream"),
        "{head:?}"
    );
    assert!(head.iter().any(|line| line == "x-accel-buffering: no"), "{head:?}");
    std::iter::from_fn(move || {
        let event: Vec<String> = lines.by_ref().take_while(|line| !line.is_empty()).collect();
        let field = |name: &str| event.iter().find_map(|line| line.strip_prefix(name)).map(str::to_owned);
        Some((
            field("event: ")?,
            serde_json::from_str(&field("data: ")?).expect("is JSON"),
            field("id: ").unwrap_or_default(),
        ))
    })
}

#[test]
#[ignore = "ci"]
fn a_backlog_larger_than_every_window_replays_to_the_stored_state_through_any_node() {
    let mut cluster = Cluster::start(3, &["--partitions", "3"]);
    let client = cluster.client();
    let start = now(&client);
    fill(&client, "small", 500);
    let large = client.begin().expect("begins");
    for number in 0..20 {
        large.put(format!("large{number}"), vec![b'a' + number; 1 << 20]).expect("is buffered");
    }
    large.commit().expect("commits");
    cli(&cluster, "checkpoint");
    client
        .batch(Batch::new().delete("small7").put("largest", vec![b'z'; (4 << 20) - 2048]))
        .expect("is written");
    let end = now(&client);

    let (mut state, mut sizes, mut cursor) = (BTreeMap::new(), Vec::new(), start);
    for (number, event) in client.watch("", Some(start)).enumerate() {
        let event = event.expect("is read");
        assert!(event.cursor > std::mem::replace(&mut cursor, event.cursor));
        sizes.push(event.changes.len());
        for change in event.changes {
            match change.value {
                Some(value) => state.insert(change.key, value),
                None => state.remove(&change.key),
            };
        }
        if number == 2 {
            cluster.nodes[0].kill9();
        }
        if cursor >= end {
            break;
        }
    }
    assert_eq!(sizes, [100, 100, 100, 100, 100, 20, 2, 1]);
    assert!(state.into_iter().eq(entries(&client, Some(end))));

    let streamed = events(&cluster.nodes[1].ports.http, &format!("prefix=large&from={start}"), "");
    let sizes: Vec<_> =
        streamed.take(3).map(|(kind, data, _)| (kind, data["changes"].as_array().map(Vec::len))).collect();
    assert_eq!(
        sizes,
        [("transaction".into(), Some(20)), ("transaction".into(), Some(1)), ("progress".into(), None)]
    );
}

#[test]
#[ignore = "ci"]
fn http_resumes_checks_rights_throughout_and_refuses_an_expired_cursor() {
    let cluster = Cluster::start_with(
        1,
        &["--partitions", "2"],
        vec![("TRANDB_STORAGE__HISTORY_MS", "3000".to_owned())],
    );
    let (client, node) = (cluster.client(), &cluster.nodes[0]);
    let mut feed = events(&node.ports.http, "prefix=a", "");
    let (kind, _, start) = feed.next().expect("an event");
    assert_eq!(kind, "progress");
    client
        .batch(Batch::new().put("a1", "two\nlines").put("a2", vec![0xff]).put("b", "unwatched"))
        .expect("is written");
    client.delete("a1").expect("is deleted");

    let mut transactions = feed.by_ref().filter(|(kind, ..)| kind == "transaction");
    let (_, first, id) = transactions.next().expect("an event");
    let expected = json!([{"op": "put", "key": "a1", "value": "two\nlines"}, {"op": "put", "key": "a2", "value_base64": "/w=="}]);
    assert_eq!((&first["changes"], &first["cursor"]), (&expected, &json!(id)));
    let resumed =
        events(&node.ports.http, &format!("prefix=a&from={start}"), &format!("Last-Event-ID: {id}\r\n"))
            .next();
    assert_eq!(
        resumed.as_ref().map(|(_, data, _)| &data["changes"]),
        Some(&json!([{"op": "delete", "key": "a1"}]))
    );
    assert_eq!(resumed, transactions.next());

    let expired = eventually("the cursor to expire", || {
        fill(&client, "b", 4);
        client.watch("a", start.parse().ok()).next().expect("never ends").err().ok_or("it is still valid")
    });
    assert!(expired.message.starts_with("the cursor has expired"), "{expired}");
    for (query, status) in
        [(format!("from={start}"), 400), (format!("from={}", u64::MAX), 400), ("keyspace=no".into(), 404)]
    {
        assert_eq!(node.http("GET", &format!("/watch?{query}"), &[], b"").status, status, "{query}");
    }

    let password = file(&node.data_dir().with_file_name(""), "password", "secret");
    cli(&cluster, &format!("user create ada --roles admin --new-password-file {password}"));
    let (kind, data, _) = feed.last().expect("an event");
    assert_eq!((kind.as_str(), &data["code"]), ("error", &json!("unauthenticated")));
    cli(
        &cluster,
        &format!("--user ada --password-file {password} user create bob --new-password-file {password}"),
    );
    refused(&cluster, &format!("--user bob --password-file {password} watch"), "denied");
}

#[test]
fn a_table_is_decoded_by_the_schema_of_each_transaction() {
    let cluster = single_node();
    let (client, mut sql) = (cluster.client(), connect(&cluster.nodes[0].ports.postgres));
    run(
        &mut sql,
        "CREATE TABLE \"Items\" (shop text, id bigint, price numeric, tags text[], PRIMARY KEY (shop, id))",
    );
    let start = now(&client);
    for statement in [
        "INSERT INTO \"Items\" VALUES ('a', 1, 1.50, '{x}'), ('a', 2, NULL, NULL)",
        "ALTER TABLE \"Items\" DROP tags, ADD doc jsonb DEFAULT '{}'; UPDATE \"Items\" SET price = 2 WHERE id = 2",
        "UPDATE \"Items\" SET id = 3 WHERE id = 1",
    ] {
        run(&mut sql, statement);
    }

    let printed = cli(
        &cluster,
        &format!("watch --table \"Items\" --schema-events --from {start} --until {} -o json", now(&client)),
    );
    let changes =
        printed.lines().map(|line| serde_json::from_str::<Value>(line).expect("is JSON")["changes"].clone());
    let put = |id, row| json!({"op": "put", "key": {"shop": "a", "id": id}, "row": row});
    assert_eq!(
        changes.filter(|changes| *changes != json!([])).collect::<Vec<_>>(),
        [
            json!([
                put(1, json!({"shop": "a", "id": 1, "price": 1.5, "tags": ["x"]})),
                put(2, json!({"shop": "a", "id": 2, "price": null, "tags": null}))
            ]),
            json!([put(2, json!({"shop": "a", "id": 2, "price": 2, "doc": {}}))]),
            json!([{"op": "delete", "key": {"shop": "a", "id": 1}}, put(3, json!({"shop": "a", "id": 3, "price": 1.5, "doc": {}}))]),
        ]
    );

    run(
        &mut sql,
        "CREATE TYPE mood AS ENUM ('low', 'high'); CREATE TABLE moods (id mood PRIMARY KEY, past mood[])",
    );
    refused(&cluster, &format!("watch --table moods --from {start}"), "does not exist at the cursor");
    let created = now(&client);
    run(&mut sql, "INSERT INTO moods VALUES ('high', '{low,high}')");
    let printed =
        cli(&cluster, &format!("watch --table moods --from {created} --until {} -o json", now(&client)));
    assert!(
        printed.contains(r#""key":{"id":"high"},"row":{"id":"high","past":["low", "high"]}"#),
        "{printed}"
    );

    refused(&cluster, "watch --table missing", "does not exist");
    let before = now(&client);
    run(&mut sql, "TRUNCATE \"Items\"");
    refused(&cluster, &format!("watch --table \"Items\" --from {before}"), "truncated or rewritten");

    let password = file(&cluster.nodes[0].data_dir().with_file_name(""), "password", "secret");
    cli(&cluster, &format!("user create ada --roles admin --new-password-file {password}"));
    cli(
        &cluster,
        &format!("--user ada --password-file {password} user create bob --new-password-file {password}"),
    );
    refused(
        &cluster,
        &format!("--user bob --password-file {password} watch --table \"Items\""),
        "permission denied for table",
    );
}
