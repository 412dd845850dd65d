//! The keys, schema changes and large rows of a table's change feed.

use super::feeds::{events, now};
use crate::backups::{cli, refused, single_node};
use crate::harness::Cluster;
use crate::sql::row_locks::{ask, run};
use crate::sql::statements::connect;
use serde_json::{Value, json};
use trandb_client::blocking::Client;
use trandb_client::{Error, ErrorCode, Timestamp, WatchEvent};

/// The events that are not progress marks, up to a timestamp or an error.
fn read(
    feed: impl Iterator<Item = Result<WatchEvent, Error>>,
    end: Timestamp,
) -> (Vec<WatchEvent>, Option<Error>) {
    let mut read = Vec::new();
    for event in feed {
        let event = match event {
            Ok(event) => event,
            Err(error) => return (read, Some(error)),
        };
        let is_last = event.cursor >= end;
        if !event.changes.is_empty() || event.schema.is_some() {
            read.push(event);
        }
        if is_last {
            break;
        }
    }
    (read, None)
}

/// Each change of a table since a cursor, as its operation and key.
fn keys(client: &Client, table: &str, start: Timestamp) -> Vec<String> {
    let (events, error) = read(client.watch_table(None, table, Some(start)), now(client));
    assert_eq!(error, None);
    let changes = events.into_iter().flat_map(|event| event.changes);
    changes
        .map(|change| {
            let op = if change.value.is_some() { "put" } else { "delete" };
            format!("{op} {}", String::from_utf8_lossy(&change.key))
        })
        .collect()
}

#[test]
#[ignore = "ci"]
fn keys_of_every_type_are_exact() {
    let cluster = Cluster::start(3, &["--partitions", "2"]);
    let (client, mut sql) = (cluster.client(), connect(&cluster.nodes[0].ports.postgres));
    run(
        &mut sql,
        "CREATE EXTENSION citext; CREATE TYPE mood AS ENUM ('low', 'high'); CREATE TYPE pair AS (a numeric, b mood);
        CREATE DOMAIN price AS numeric(8, 2); CREATE TABLE other ()",
    );
    let cases = [
        ("numeric", "1.500"),
        ("numeric", "NaN"),
        ("price", "0"),
        ("real", "0.1"),
        ("float8", "-Infinity"),
        ("interval", "1 day -2 hours"),
        ("citext", "MiXed"),
        ("char(5)", "ab"),
        ("timetz", "10:00+02"),
        ("inet", "10.0.0.1/8"),
        ("mood", "high"),
        ("int[]", "{{1,2},{3,NULL}}"),
        ("jsonb", r#"{"a": [1.0]}"#),
        ("pair", "(2.50,low)"),
        ("numrange", "[1.0,2.00)"),
        ("regclass", "other"),
        ("regtype[]", "{mood,int4}"),
        ("regconfig", "english"),
        ("regrole", "pg_database_owner"),
    ];
    let columns = cases.iter().enumerate().map(|(nth, (ty, _))| format!("k{nth} {ty}"));
    let names: Vec<String> = (0..cases.len()).map(|nth| format!("k{nth}")).collect();
    let values: Vec<String> = cases.iter().map(|(_, value)| format!("'{value}'")).collect();
    let insert = |id: u32| format!("INSERT INTO t VALUES ({id}, {})", values.join(", "));
    let columns = columns.collect::<Vec<_>>().join(", ");
    run(&mut sql, &format!("CREATE TABLE t (id int, {columns}, PRIMARY KEY (id, {}))", names.join(", ")));
    run(&mut sql, &insert(1));
    let members: Vec<String> = names
        .iter()
        .map(|name| format!(r#""{name}":{}"#, ask(&mut sql, &format!("SELECT to_jsonb({name}) FROM t"))))
        .collect();
    let key = |op: &str, id: u32| format!(r#"{op} {{"id":{id},{}}}"#, members.join(","));

    let start = now(&client);
    cli(&cluster, "checkpoint");
    run(&mut sql, "DELETE FROM t");
    run(&mut sql, &insert(2));
    run(&mut sql, "DELETE FROM t");
    run(&mut sql, &format!("BEGIN; {}; DELETE FROM t; COMMIT", insert(3)));
    assert_eq!(keys(&client, "t", start), [key("delete", 1), key("put", 2), key("delete", 2)]);

    run(&mut sql, "CREATE TABLE spans (k interval PRIMARY KEY); INSERT INTO spans VALUES ('1 day')");
    run(
        &mut sql,
        "CREATE TABLE many (k numeric(8, 1) PRIMARY KEY); INSERT INTO many SELECT generate_series(1, 5000)",
    );
    let start = now(&client);
    run(&mut sql, "UPDATE spans SET k = '24 hours'; DELETE FROM many");
    assert_eq!(keys(&client, "spans", start), [r#"delete {"k":"1 day"}"#, r#"put {"k":"24:00:00"}"#]);
    let mut deleted = keys(&client, "many", start);
    let mut expected: Vec<String> = (1..=5000).map(|k| format!(r#"delete {{"k":{k}.0}}"#)).collect();
    deleted.sort();
    expected.sort();
    assert_eq!(deleted, expected);
}

#[test]
#[ignore = "ci"]
fn a_schema_change_that_alters_rows_is_an_event_or_ends_the_feed() {
    let cluster = single_node();
    let (client, mut sql) = (cluster.client(), connect(&cluster.nodes[0].ports.postgres));
    run(
        &mut sql,
        "CREATE TYPE mood AS ENUM ('low'); CREATE TYPE pair AS (a int, b mood); CREATE DOMAIN one AS int DEFAULT 1;
        CREATE TABLE t (id serial PRIMARY KEY, note varchar(9), pairs pair[]); INSERT INTO t DEFAULT VALUES",
    );
    let cases = [
        ("CREATE INDEX ON t (lower(note))", None, false),
        ("GRANT SELECT ON t TO PUBLIC", None, false),
        ("ALTER TABLE t ALTER note SET DEFAULT 'x'", None, false),
        ("ALTER TYPE mood ADD VALUE 'lowest' BEFORE 'low'", None, false),
        ("ALTER TABLE t ADD n int", Some(json!({"op": "add_column", "column": "n", "value": null})), false),
        ("ALTER TABLE t ALTER note TYPE text", Some(json!({"op": "alter_type", "column": "note"})), false),
        (
            "ALTER TABLE t ADD plan text DEFAULT 'free'",
            Some(json!({"op": "add_column", "column": "plan", "value": "free"})),
            true,
        ),
        ("ALTER TABLE t ADD d one", Some(json!({"op": "add_column", "column": "d", "value": 1})), true),
        (
            "ALTER TABLE t RENAME plan TO tier",
            Some(json!({"op": "rename_column", "from": "plan", "to": "tier"})),
            true,
        ),
        ("ALTER TABLE t DROP tier", Some(json!({"op": "drop_column", "column": "tier"})), true),
        (
            "ALTER TYPE mood RENAME VALUE 'low' TO 'sad'",
            Some(
                json!({"op": "rename_label", "column": "pairs", "type": "mood", "from": "low", "to": "sad"}),
            ),
            true,
        ),
        (
            "ALTER TYPE pair DROP ATTRIBUTE a",
            Some(json!({"op": "drop_attribute", "column": "pairs", "type": "pair", "attribute": "a"})),
            true,
        ),
    ];
    for (statement, change, alters) in cases {
        let start = now(&client);
        run(&mut sql, "INSERT INTO t DEFAULT VALUES");
        let before = now(&client);
        run(&mut sql, statement);
        run(&mut sql, "INSERT INTO t DEFAULT VALUES");
        let end = now(&client);

        let (plain, error) = read(client.watch_table(None, "t", Some(start)), end);
        assert_eq!((plain.len(), error.is_some()), (if alters { 1 } else { 2 }, alters), "{statement}");
        assert!(error.is_none_or(|error| error.message.contains("read the data again")), "{statement}");
        assert_eq!(read(client.watch_table(None, "t", Some(start)), before).1, None, "{statement}");

        let (all, error) = read(client.watch_table_with_schema_events(None, "t", Some(start)), end);
        assert_eq!((all.len(), error), (2 + usize::from(change.is_some()), None), "{statement}");
        let schema = all[1].schema.as_ref().map(|json| serde_json::from_str::<Value>(json).expect("is JSON"));
        let reported = schema.map(|schema| (schema["changes"].clone(), schema["alters_values"].clone()));
        assert_eq!(reported, change.map(|change| (json!([change]), json!(alters))), "{statement}");
    }

    let start = now(&client);
    run(&mut sql, "ALTER TABLE t ADD m int DEFAULT 7; UPDATE t SET n = 1 WHERE id < 3");
    let query = format!("table=t&from={start}&schema_events=true");
    let event = events(&cluster.nodes[0].ports.http, &query, "").find(|(kind, ..)| kind != "progress");
    let (kind, data, id) = event.expect("an event");
    assert_eq!((kind.as_str(), &data["cursor"]), ("schema", &json!(id)));
    assert_eq!(
        (&data["schema"]["changes"][0]["value"], &data["changes"][1]["row"]["m"]),
        (&json!(7), &json!(7))
    );

    let start = now(&client);
    run(&mut sql, "CREATE TABLE child () INHERITS (t)");
    let (_, error) = read(client.watch_table(None, "t", Some(start)), now(&client));
    assert_eq!(error.map(|error| error.code), Some(ErrorCode::NotFound));
    refused(&cluster, "watch --table t", "inheritance children");
}

#[test]
#[ignore = "ci"]
fn a_row_whose_json_exceeds_a_frame_arrives_whole() {
    const BYTES: usize = 5 << 20;
    let cluster = single_node();
    let (client, mut sql) = (cluster.client(), connect(&cluster.nodes[0].ports.postgres));
    run(&mut sql, "CREATE TABLE t (id numeric PRIMARY KEY, body text)");
    let start = now(&client);
    run(&mut sql, &format!("INSERT INTO t VALUES (1.0, repeat('x', {BYTES}))"));
    run(&mut sql, "DELETE FROM t");

    let (events, error) = read(client.watch_table(None, "t", Some(start)), now(&client));
    assert_eq!((events.len(), error), (2, None));
    let row = format!(r#"{{"id":1.0,"body":"{}"}}"#, "x".repeat(BYTES));
    assert!(events[0].changes[0].value.as_deref() == Some(row.as_bytes()));
    assert_eq!(&events[1].changes[0].key[..], br#"{"id":1.0}"#);
}

#[test]
#[ignore = "ci"]
fn changes_carry_the_large_values_that_they_have_kept() {
    let cluster = Cluster::start(1, &[]);
    let (client, mut sql) = (cluster.client(), connect(&cluster.nodes[0].ports.postgres));
    run(&mut sql, "CREATE TABLE t (k numeric PRIMARY KEY, n int, doc text)");
    let start = now(&client);
    for text in [
        "INSERT INTO t VALUES (1, 0, repeat('a', 9000))",
        "UPDATE t SET n = 1",
        "UPDATE t SET doc = repeat('b', 9000)",
        "DELETE FROM t",
    ] {
        run(&mut sql, text);
    }

    let (events, error) = read(client.watch_table(None, "t", Some(start)), now(&client));
    assert_eq!(error, None);
    let changes = events.into_iter().flat_map(|event| event.changes);
    let rows: Vec<Option<Value>> = changes
        .map(|change| change.value.map(|row| serde_json::from_slice(&row).expect("is JSON")))
        .collect();
    let row = |n: i32, letter: &str| Some(json!({"k": 1, "n": n, "doc": letter.repeat(9000)}));
    assert_eq!(rows, [row(0, "a"), row(1, "a"), row(1, "b"), None]);
}
