//! Tests the contents of a backup, and restores of one keyspace or database.

use super::{cli, entries, file, listed, refused, single_node, try_cli};
use crate::harness::{Cluster, eventually};
use crate::sql::row_locks::{ask, run};
use crate::sql::statements::connect;
use postgres::NoTls;
use std::time::Duration;
use trandb_runtime::calendar::format_time;

pub(super) fn connect_to(cluster: &Cluster, settings: &str) -> postgres::Client {
    let (host, port) = cluster.nodes[0].ports.postgres.split_once(':').expect("has a port");
    postgres::Client::connect(&format!("host={host} port={port} {settings}"), NoTls).expect("connects")
}

#[test]
fn a_dropped_table_and_keyspace_are_recovered_from_one_second_before_the_drop() {
    // The backup's hold must outlast this history.
    let cluster = Cluster::start_with(
        1,
        &["--partitions", "2"],
        vec![("TRANDB_STORAGE__HISTORY_MS", "1000".to_owned())],
    );
    let folder = tempfile::tempdir().expect("a folder");
    let (destination, mut sql) = (folder.path().display(), connect(&cluster.nodes[0].ports.postgres));
    run(
        &mut sql,
        "CREATE SCHEMA app; CREATE TYPE mood AS ENUM ('sad', 'glad');
         CREATE TABLE people (id serial PRIMARY KEY, name text UNIQUE CHECK (name <> ''), mood mood, moods mood[]);
         CREATE TABLE app.notes (id int GENERATED ALWAYS AS IDENTITY, person int REFERENCES people ON DELETE CASCADE, body text);
         CREATE INDEX ON app.notes (lower(body)); COMMENT ON INDEX app.notes_lower_idx IS 'searched';
         CREATE VIEW glad AS SELECT name FROM people WHERE mood = 'glad';
         CREATE FUNCTION cheer(m mood) RETURNS mood LANGUAGE sql AS $$ SELECT 'glad'::mood $$;
         INSERT INTO people (name, mood, moods) VALUES ('ada', 'glad', '{sad,glad}')",
    );
    cli(&cluster, "keyspace create ordered --placement range");
    cli(&cluster, &format!("backup create {destination}"));

    run(
        &mut sql,
        "ALTER SEQUENCE people_id_seq RESTART 50; INSERT INTO people (name, mood) VALUES ('bob', 'sad')",
    );
    run(
        &mut sql,
        "INSERT INTO app.notes (person, body) SELECT 50, 'Note ' || n FROM generate_series(1, 300) n",
    );
    cli(&cluster, "put --keyspace ordered k before");
    std::thread::sleep(Duration::from_millis(1100));
    let dropped = cluster.client().put("clock", "tick").expect("is written").version;
    run(&mut sql, "DROP TABLE people, app.notes CASCADE");
    cli(&cluster, "keyspace drop ordered --yes");
    for _ in 0..25 {
        cluster.client().put("clock", "tick").expect("is written");
        std::thread::sleep(Duration::from_millis(100));
    }
    cli(&cluster, "checkpoint");
    assert!(cli(&cluster, &format!("backup create {destination}")).starts_with("incremental backup 2 "));

    let restore = format!("restore {destination} --at {}", format_time(dropped.minus_millis(1000)));
    refused(&cluster, &format!("{restore} --database trandb"), "already exists");
    refused(&cluster, &format!("{restore} --database missing --as other"), "no database");
    refused(&cluster, &format!("restore {destination} --keyspace ordered"), "no keyspace called ordered");
    refused(&cluster, &format!("{restore} --keyspace ordered --as default"), "already exists");
    cli(&cluster, &format!("{restore} --keyspace ordered --as recovered"));
    assert_eq!(cli(&cluster, "get --keyspace recovered k").trim(), "before");

    cli(&cluster, &format!("{restore} --database trandb --as recovered"));
    let mut recovered = connect_to(&cluster, "user=trandb dbname=recovered");
    for (query, expected) in [
        (
            "SELECT name || ' ' || cheer(mood) || ' ' || moods[1] FROM people JOIN glad USING (name)",
            "ada glad sad",
        ),
        ("SELECT count(*) FROM app.notes WHERE lower(body) = 'note 7'", "1"),
        ("SELECT obj_description('app.notes_lower_idx'::regclass)", "searched"),
        ("INSERT INTO people (name) VALUES ('cy') RETURNING id", "51"),
        ("INSERT INTO app.notes (person) VALUES (51) RETURNING id > 300", "t"),
        ("INSERT INTO people (name) VALUES ('ada')", "23505"),
        ("INSERT INTO people (name) VALUES ('')", "23514"),
        ("INSERT INTO app.notes (person) VALUES (9)", "23503"),
        ("DROP TABLE people", "2BP01"),
        ("DELETE FROM people WHERE id = 50; SELECT count(*) FROM app.notes", "1"),
    ] {
        assert_eq!(ask(&mut recovered, query), expected, "{query}");
    }
    assert_eq!(ask(&mut sql, "SELECT * FROM people"), "42P01");

    // The next increment contains the restored data, although it was written under hidden names.
    assert!(cli(&cluster, &format!("backup create {destination}")).starts_with("incremental"));
    let target = single_node();
    run(&mut connect(&target.nodes[0].ports.postgres), "CREATE TABLE used (id serial); DROP TABLE used");
    cli(&target, &format!("restore {destination}"));
    assert_eq!(
        ask(&mut connect_to(&target, "user=trandb dbname=recovered"), "SELECT name FROM people ORDER BY 1"),
        "ada cy"
    );
    assert_eq!(cli(&target, "get --keyspace recovered k").trim(), "before");
    drop(recovered);
    run(&mut sql, "DROP DATABASE recovered");
    assert_eq!(ask(&mut sql, "SELECT 'glad'::mood"), "glad");
}

#[test]
#[ignore = "ci"]
fn settings_expiry_users_and_grants_are_restored_and_only_by_administrators() {
    let (source, target, folder) = (single_node(), single_node(), tempfile::tempdir().expect("a folder"));
    let (directory, password) = (folder.path().join("backups"), file(folder.path(), "password", "secret"));
    let (destination, [ada, bob, eve]) = (
        directory.display(),
        ["ada", "bob", "eve"].map(|user| format!("--user {user} --password-file {password}")),
    );
    cli(&source, "keyspace create cache --placement prefix --separator : --compression lz4 --ttl 1h");
    let mut cache = source.client();
    cache.set_keyspace("cache");
    cache.put("long:1", "v".repeat(1000)).expect("is written");
    cache.put_for("short", "v", Duration::from_secs(2)).expect("is written");
    let expires = cache.get("long:1").expect("is read").and_then(|found| found.ends);
    run(
        &mut connect(&source.nodes[0].ports.postgres),
        "CREATE TABLE open AS SELECT 1 n; CREATE TABLE closed AS SELECT 2 n",
    );
    cli(&source, &format!("user create ada --roles admin --new-password-file {password}"));
    cli(&source, &format!("{ada} backup create {destination}"));

    cli(&source, &format!("{ada} user create eve --roles operator,writer --new-password-file {password}"));
    run(
        &mut connect_to(&source, "user=ada password=secret"),
        "CREATE USER bob PASSWORD 'secret'; GRANT SELECT ON open TO bob",
    );
    cli(&source, &format!("{ada} keyspace alter cache --ttl 2h"));
    cli(&source, &format!("{ada} backup create {destination}"));
    for command in [
        "backup create",
        "backup list",
        "backup verify",
        "backup prune -y --keep 1s",
        "backup schedule --continuous",
        "restore",
    ] {
        refused(&source, &format!("{eve} {command} {destination}/other"), "denied");
        refused(&source, &format!("{command} {destination}/other"), "unauthenticated");
    }
    refused(&source, &format!("{eve} job list"), "denied");
    assert!(!directory.join("other").exists());

    cli(&target, &format!("restore {destination}"));
    refused(&target, "get k", "unauthenticated");
    refused(&target, &format!("{bob} get k"), "denied");
    let mut as_bob = connect_to(&target, "user=bob password=secret");
    assert_eq!(
        [ask(&mut as_bob, "SELECT n FROM open"), ask(&mut as_bob, "SELECT n FROM closed")],
        ["1", "42501"]
    );
    let described = |cluster| {
        let mut all = listed(cluster, &format!("{ada} keyspace list"));
        all.iter_mut().for_each(|keyspace| drop(keyspace.as_object_mut().and_then(|it| it.remove("id"))));
        all
    };
    assert_eq!(described(&target), described(&source));

    let builder = trandb_client::Client::builder().user("ada", "secret");
    let mut cache = trandb_client::blocking::Client::connect_with(builder, target.addrs()).expect("connects");
    cache.set_keyspace("cache");
    assert_eq!(
        cache.get("long:1").expect("is read").map(|found| (found.value.len(), found.ends)),
        Some((1000, expires))
    );
    eventually("the short value to expire", || {
        if entries(&cache, None).len() == 1 { Ok(()) } else { Err("it is there") }
    });

    cli(&source, &format!("{ada} restore {destination} --database trandb --as copy"));
    let mut as_bob = connect_to(&source, "user=bob password=secret dbname=copy");
    assert_eq!(
        [ask(&mut as_bob, "SELECT n FROM open"), ask(&mut as_bob, "SELECT n FROM closed")],
        ["1", "42501"]
    );
    assert!(try_cli(&source.addrs(), &format!("{ada} job list")).is_ok_and(|jobs| !jobs.contains("secret")));
}
