//! A standby cluster follows its primary, refuses writes, and is promoted.

use crate::backups::{cli, entries, file, fill, listed, refused, single_node, try_cli};
use crate::harness::{Cluster, Node, Ports, eventually};
use crate::sql::row_locks::{ask, run};
use crate::sql::statements::connect;
use serde_json::Value;

pub(crate) fn status(standby: &Cluster) -> Value {
    serde_json::from_str(&cli(standby, "standby status -o json")).expect("is JSON")
}

/// Waits until the standby has everything that the primary has committed.
pub(crate) fn catch_up(primary: &Cluster, standby: &Cluster) {
    let written = primary.client().put("clock", "tick").expect("is written").version;
    eventually("the standby to catch up", || {
        let status = status(standby);
        let cursor = status["cursor"].as_str().and_then(|cursor| cursor.parse().ok());
        if cursor >= Some(written) { Ok(()) } else { Err(status) }
    });
}

#[test]
#[ignore = "ci"]
fn a_standby_follows_data_and_schema_changes_through_a_kill_and_is_promoted_without_its_primary() {
    let (primary, mut standby) = (single_node(), Cluster::start(3, &["--partitions", "3"]));
    let mut sql = connect(&primary.nodes[0].ports.postgres);
    run(
        &mut sql,
        "CREATE TABLE t (id serial PRIMARY KEY, n int); INSERT INTO t (n) SELECT generate_series(1, 3000)",
    );
    fill(&primary.client(), "copied", 100);
    let start = format!("standby start {} --plaintext", primary.addrs());
    refused(&standby, &format!("standby start {} --plaintext", standby.addrs()), "its own standby");
    cli(&standby, &start);
    refused(&standby, &start, "not empty");

    let job = status(&standby)["job"].clone();
    let runner =
        listed(&standby, "job list").into_iter().find(|it| it["id"] == job).expect("is listed")["node"]
            .clone();
    let victim = standby.nodes.iter().position(|node| runner == node.view().answered_by.0).expect("a member");
    let mut reader = connect(&standby.nodes[(victim + 1) % 3].ports.postgres);
    assert_eq!(ask(&mut reader, "SELECT count(*) FROM t"), "3000");
    for statement in [
        "INSERT INTO t (id) VALUES (0)",
        "DELETE FROM t",
        "CREATE TABLE own ()",
        "SELECT nextval('t_id_seq')",
        "DROP TABLE t",
    ] {
        assert_eq!(ask(&mut reader, statement), "25006", "{statement}");
    }
    for command in ["put k v", "del copied1", "keyspace create own", "role grant own read"] {
        refused(&standby, command, "the cluster is read-only: it is a standby");
    }
    refused(&standby, &format!("job cancel {job}"), "standby promote");

    standby.nodes[victim].kill9();
    run(
        &mut sql,
        "CREATE INDEX ON t (n); ALTER TABLE t ADD note text DEFAULT 'x'; DELETE FROM t WHERE id % 3 = 0",
    );
    run(&mut sql, "CREATE TABLE brief AS SELECT * FROM t; DROP TABLE brief");
    run(&mut sql, "ALTER TABLE t ALTER n TYPE bigint");
    for command in [
        "keyspace create k --placement range",
        "put --keyspace k a old",
        "keyspace drop k -y",
        "keyspace create k",
        "put --keyspace k b new",
    ] {
        cli(&primary, command);
    }
    fill(&primary.client(), "followed", 300);
    catch_up(&primary, &standby);

    let query = "SELECT count(*) || ' ' || sum(n) || ' ' || max(note) FROM t WHERE n > 0";
    assert_eq!(ask(&mut reader, query), ask(&mut sql, query));
    assert_eq!(
        cli(&standby, "scan --keyspace k --keys-only -o csv")
            .lines()
            .skip(1)
            .map(|line| &line[..1])
            .collect::<String>(),
        "b"
    );
    let expected = entries(&primary.client(), None);
    drop((sql, primary));
    assert!(cli(&standby, "standby promote --yes").contains("later ones are missing, if there are any"));
    assert!(entries(&standby.client(), None) == expected);
    assert_eq!(ask(&mut reader, "INSERT INTO t (n) VALUES (0) RETURNING id > 3000"), "t");
    refused(&standby, "standby status", "not a standby");
}

#[test]
#[ignore = "ci"]
fn a_standby_connects_over_tls_as_an_administrator_and_a_planned_promotion_loses_nothing() {
    let folder = tempfile::tempdir().expect("a folder");
    let (certificates, password) =
        (folder.path().join("certs").display().to_string(), file(folder.path(), "password", "secret"));
    try_cli("localhost", &format!("cert create --dir {certificates}")).expect("is created");
    let options = ["--tls-dir", &certificates, "--partitions", "2"].map(str::to_owned);
    let primary = Node::start(&folder.path().join("primary"), Ports::free(1).remove(0), &options);
    let ada = format!("--user ada --password-file {password}");
    let on_primary =
        |command: &str| try_cli(&primary.ports.native, &format!("--tls-dir {certificates} {command}"));
    eventually("the primary", || {
        on_primary(&format!("user create ada --roles admin --new-password-file {password}"))
    });
    on_primary(&format!("{ada} user create bob --roles reader --new-password-file {password}"))
        .expect("is created");

    let standby = single_node();
    let start = |transport: &str, user| {
        format!(
            "standby start {} {transport} --primary-user {user} --primary-password-file {password}",
            primary.ports.native
        )
    };
    let tls = format!("--primary-tls-dir {certificates}");
    refused(&standby, &start("--plaintext", "ada"), "the primary");
    refused(&standby, &start(&tls, "bob"), "permission denied");
    cli(&standby, &start(&tls, "ada"));
    assert!(on_primary(&format!("{ada} job list")).expect("is listed").contains("standby "));

    on_primary(&format!("{ada} user create eve --roles writer --new-password-file {password}"))
        .expect("is created");
    on_primary(&format!("{ada} put last write")).expect("is written");
    assert!(cli(&standby, &format!("{ada} standby promote --yes")).contains("all that it had acknowledged"));
    assert_eq!(cli(&standby, &format!("--user eve --password-file {password} append last !")).trim(), "6");
    assert!(!on_primary(&format!("{ada} job list")).expect("is listed").contains("standby "));
}
