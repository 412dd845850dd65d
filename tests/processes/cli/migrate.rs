//! `trandb migrate`.

use crate::harness::{Cluster, eventually, program};
use crate::sql::row_locks::{ask, run};
use crate::sql::statements::connect;
use crate::sql::states::{PASSWORD, create_plain_owner, sign_in};
use postgres::Client;
use serde_json::Value;
use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::process::{Child, Command, Stdio};
use tempfile::TempDir;

/// A directory of migrations, and the options that select its database.
struct Project {
    folder: TempDir,
    pg: String,
    options: Vec<&'static str>,
}

impl Project {
    fn new(cluster: &Cluster) -> Self {
        let pg = cluster.nodes[0].ports.postgres.clone();
        Self { folder: tempfile::tempdir().expect("a folder"), pg, options: Vec::new() }
    }

    fn write(&self, name: &str, text: impl AsRef<[u8]>) {
        std::fs::write(self.folder.path().join(name), text).expect("is written");
    }

    fn remove(&self, name: &str) {
        std::fs::remove_file(self.folder.path().join(name)).expect("exists");
    }

    fn command(&self, arguments: &str) -> Command {
        let (mut words, mut command) = (arguments.split(' '), program(env!("CARGO_BIN_EXE_trandb")));
        command.arg("migrate").args(words.next()).arg(self.folder.path()).args(words);
        command.args(["-o", "json", "--timeout", "60s"]).args(&self.options);
        command.env("TRANDB_PG", &self.pg).env("TRANDB_PASSWORD", PASSWORD);
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }

    fn spawn(&self, arguments: &str) -> Child {
        self.command(arguments).spawn().expect("the program runs")
    }

    /// One field of each row that the command prints.
    #[track_caller]
    fn ok(&self, arguments: &str, field: &str) -> String {
        succeeded(self.spawn(arguments), field)
    }

    #[track_caller]
    fn fails(&self, arguments: &str, exit: i32, expected: &str) {
        let output = self.command(arguments).output().expect("the program runs");
        let messages = String::from_utf8_lossy(&output.stderr);
        assert!(
            output.status.code() == Some(exit) && messages.contains(expected),
            "{}: {messages}",
            output.status
        );
    }
}

#[track_caller]
fn succeeded(child: Child, field: &str) -> String {
    let output = child.wait_with_output().expect("the program ends");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let rows: Vec<Value> = serde_json::from_slice(&output.stdout).expect("is a JSON array");
    Vec::from_iter(rows.iter().map(|row| row[field].to_string().replace('"', ""))).join(" ")
}

fn wait_for_answer(client: &mut Client, query: &str, expected: &str) {
    eventually(query, || match ask(client, query) {
        answer if answer == expected => Ok(()),
        answer => Err(answer),
    });
}

#[test]
fn a_plain_owner_applies_and_reverts_migrations() {
    let cluster = Cluster::single(&[]);
    create_plain_owner(&cluster);
    let project = Project { options: vec!["--user", "bob"], ..Project::new(&cluster) };
    assert!(project.command("new create_orders").status().expect("the program runs").success());
    project.fails("new ../escape", 2, "letters");
    let project = Project { options: vec!["--user", "bob", "--database", "shop"], ..project };
    project.fails("up", 65, "0001_create_orders.up.sql has no statements");

    project.write("0001_create_orders.up.sql", "CREATE TABLE orders (id int PRIMARY KEY, note text);");
    project.write("0001_create_orders.down.sql", "DROP TABLE orders;");
    let other_schema = "BEGIN ISOLATION LEVEL SERIALIZABLE; CREATE SCHEMA archive; SET search_path = archive;
        CREATE TEMP TABLE orders (id int); CREATE TABLE old (id int); COMMIT;";
    project.write("0002_archive.up.sql", other_schema);
    project.write(
        "10_rows.up.sql",
        "COPY orders FROM STDIN;\n1\tit's; one\n\\.\nCREATE UNIQUE INDEX ON orders (note);",
    );
    project.write("10_rows.down.sql", "DELETE FROM orders; DROP INDEX orders_note_idx;");
    project.write("README.md", "Not a migration.");
    assert_eq!(project.ok("status", "state"), "pending pending pending");
    assert_eq!(project.ok("up --to 1", "version"), "1");
    assert_eq!(project.ok("up", "name"), "archive rows");
    assert_eq!(project.ok("up", "name"), "");
    assert_eq!(project.ok("status", "state"), "applied applied applied");
    assert_eq!(project.ok("status", "applied_by"), "bob bob bob");
    let mut bob = sign_in(&cluster.nodes[0], "bob", "shop");
    assert_eq!(ask(&mut bob, "SELECT note FROM orders"), "it's; one");

    project.fails("down", 2, "--yes");
    project.fails("down --to 7 --yes", 2, "no version 7");
    project.fails("down --all --yes", 1, "0002_archive.up.sql has no .down.sql file");
    assert_eq!(project.ok("down --yes", "version"), "10");
    assert_eq!(ask(&mut bob, "SELECT count(*) FROM orders"), "0");
    project.write("0002_archive.down.sql", "DROP SCHEMA archive CASCADE;");
    assert_eq!(project.ok("down --all --yes", "version"), "2 1");
    assert_eq!(ask(&mut bob, "SELECT count(*) FROM orders"), "42P01");
    assert_eq!(project.ok("status", "state"), "pending pending pending");
}

#[test]
#[ignore = "ci"]
fn the_history_is_current_although_the_database_reads_stale_snapshots() {
    let cluster = Cluster::single(&[]);
    let project = Project::new(&cluster);
    project.write("1_table.up.sql", "CREATE TABLE t (n int); INSERT INTO t VALUES (0);");
    project.write("1_table.down.sql", "DROP TABLE t;");
    assert_eq!(project.ok("up", "version"), "1");
    run(&mut connect(&project.pg), "ALTER DATABASE trandb SET trandb.staleness = '1min'");
    let mut client = connect(&project.pg);
    eventually("a stale read", || match ask(&mut client, "UPDATE t SET n = n + 1 RETURNING n") {
        current if current == ask(&mut client, "SELECT n FROM t") => Err(current),
        _ => Ok(()),
    });

    project.write("2_row.up.sql", "INSERT INTO t VALUES (-1);");
    project.write("2_row.down.sql", "DELETE FROM t WHERE n = -1;");
    assert_eq!(project.ok("up", "version"), "2");
    assert_eq!(project.ok("down --yes", "version"), "2");
}

#[test]
#[ignore = "ci"]
fn faulty_files_change_nothing() {
    let cluster = Cluster::single(&[]);
    let (project, mut client) = (Project::new(&cluster), connect(&cluster.nodes[0].ports.postgres));
    let first = "CREATE TABLE t (n int, note text);\nINSERT INTO t VALUES (1, 'ë\nx');\n";
    let windows = format!("\u{feff}{}", first.replace('\n', "\r\n"));
    project.write("0002_first.up.sql", Vec::from_iter(windows.encode_utf16().flat_map(u16::to_le_bytes)));
    assert_eq!(project.ok("up", "version"), "2");
    assert_eq!(ask(&mut client, "SELECT note FROM t"), "ë\nx");
    for same in [&windows, first.trim_end(), first] {
        project.write("0002_first.up.sql", same);
        assert_eq!(project.ok("status", "state"), "applied");
    }

    project.write("0003_next.up.sql", "INSERT INTO t VALUES (3);");
    for (name, text, exit, expected) in [
        ("0001_late.up.sql", "SELECT 1", 1, "0001_late.up.sql is out of order"),
        ("3_twin.up.sql", "SELECT 1", 65, "have the same version"),
        ("0004_lone.down.sql", "SELECT 1", 65, "has no .up.sql file"),
        ("0004_plain.sql", "SELECT 1", 65, "must be named like"),
        ("0004_notepad.up.sql.txt", "SELECT 1", 65, "must be named like"),
        (
            "0004_x.up.sql",
            "DELETE FROM t;\ncommit;\nSELECT 1",
            65,
            "0004_x.up.sql:2: a migration is one transaction",
        ),
        ("0004_x.up.sql", "BEGIN;\nDELETE FROM t;\nROLLBACK;", 65, "one transaction"),
        ("0004_x.up.sql", "BEGIN; DELETE FROM t; END; BEGIN; COMMIT;", 65, "one transaction"),
        ("0004_x.up.sql", "SELECT 1;\nSELECT 'open", 65, "line 2 is never closed"),
    ] {
        project.write(name, text);
        project.fails("up", exit, expected);
        project.remove(name);
    }
    project.write("0002_first.up.sql", first.replace('1', "2"));
    project.fails("up", 1, "0002_first.up.sql was edited");
    project.fails("status", 1, "was edited");
    project.remove("0002_first.up.sql");
    project.fails("up", 1, "its file is missing");
    project.write("0002_first.up.sql", first);
    assert_eq!(ask(&mut client, "SELECT n FROM t"), "1");

    for (text, expected) in [
        ("DELETE FROM t;\r\n\r\nSELECT n,\r\n  nothing FROM t;", "0004_x.up.sql:4: column \"nothing\""),
        ("DELETE FROM t;\nDO $$ BEGIN COMMIT; END $$;", "2D000"),
        ("DELETE FROM t; DELETE FROM trandb_migrations.applied;", "its own record"),
        ("INSERT INTO t VALUES (1); CREATE UNIQUE INDEX ON t (n);", "23505"),
    ] {
        project.write("0004_x.up.sql", text);
        project.fails("up", 1, expected);
        assert_eq!(ask(&mut client, "SELECT n FROM t ORDER BY n"), "1 3");
        assert_eq!(project.ok("status", "state"), "applied applied pending");
    }
    // Databases of this release keep their checksums.
    assert_eq!(
        ask(&mut client, "SELECT checksum FROM trandb_migrations.applied WHERE version = 3"),
        "819038fd0cdfbe5fe6f9b6ba61364ce8"
    );
}

#[test]
#[ignore = "ci"]
fn concurrent_runners_apply_each_migration_once() {
    let cluster = Cluster::start(3, &[]);
    let project = Project::new(&cluster);
    project.write("1_log.up.sql", "CREATE TABLE log (version int);");
    // Without the lock, only the record excludes the other runners.
    project.write(
        "2_unlocked.up.sql",
        "INSERT INTO log VALUES (2); SELECT pg_advisory_unlock_all(), pg_sleep(1);",
    );
    project.write("3_column.up.sql", "ALTER TABLE log ADD n int; INSERT INTO log VALUES (3);");
    let runners = Vec::from_iter(
        cluster.nodes.iter().map(|node| project.spawn(&format!("up --pg {}", node.ports.postgres))),
    );
    let printed = Vec::from_iter(runners.into_iter().map(|runner| succeeded(runner, "version"))).join(" ");
    let mut versions = Vec::from_iter(printed.split_whitespace());
    versions.sort_unstable();
    assert_eq!(versions, ["1", "2", "3"]);
    assert_eq!(ask(&mut connect(&project.pg), "SELECT version FROM log ORDER BY 1"), "2 3");
}

#[test]
#[ignore = "ci"]
fn a_killed_runner_is_succeeded_by_the_next() {
    let cluster = Cluster::single(&[]);
    let project = Project::new(&cluster);
    let [mut client, mut blocker] = [0; 2].map(|_| connect(&project.pg));
    run(
        &mut client,
        "CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 1); CREATE TABLE log (n int)",
    );
    let kill = |mut runner: Child| runner.kill().and_then(|()| runner.wait()).expect("is killed");

    // Before its commit.
    project.write("1_update.up.sql", "INSERT INTO log VALUES (1); UPDATE t SET n = n + 1;");
    run(&mut blocker, "BEGIN; SELECT FROM t FOR UPDATE");
    let runner = project.spawn("up");
    wait_for_answer(&mut client, "SELECT count(*) FROM pg_stat_activity WHERE query LIKE 'UPDATE t%'", "1");
    project.fails("up --wait 200ms", 75, "another runner");
    kill(runner);
    run(&mut blocker, "ROLLBACK");
    assert_eq!(project.ok("up", "version"), "1");

    // While it builds an index online, beside a writer.
    project.write("2_index.up.sql", "ALTER TABLE t ADD CONSTRAINT t_n UNIQUE (n);");
    run(&mut blocker, "BEGIN; UPDATE t SET n = n");
    let runner = project.spawn("up");
    wait_for_answer(&mut client, "SELECT count(*) FROM pg_stat_progress_create_index", "1");
    run(&mut client, "INSERT INTO t VALUES (3, 3)");
    kill(runner);
    wait_for_answer(&mut client, "SELECT count(*) FROM pg_stat_progress_create_index", "0");
    run(&mut blocker, "COMMIT");
    assert_eq!(project.ok("status", "state"), "applied pending");
    assert_eq!(project.ok("up", "version"), "2");
    assert_eq!(ask(&mut client, "INSERT INTO t VALUES (2, 2)"), "23505");
    assert_eq!(ask(&mut client, "SELECT n FROM log"), "1");
}

#[test]
#[ignore = "ci"]
fn a_migration_that_an_earlier_release_left_incomplete_is_refused() {
    let cluster = Cluster::single(&[]);
    let project = Project::new(&cluster);
    let mut client = connect(&project.pg);
    project.write("1_table.up.sql", "CREATE TABLE t (n int); INSERT INTO t VALUES (1), (1);");
    assert_eq!(project.ok("up", "version"), "1");
    let missing = "ALTER TABLE public.t ADD CONSTRAINT t_n UNIQUE (n)";
    run(&mut client, &format!("INSERT INTO trandb_migrations.unconfirmed VALUES (1, 1, '{missing}')"));
    ["status", "up"]
        .iter()
        .for_each(|command| project.fails(command, 1, "version 1 is committed, but incomplete"));
    run(&mut client, "DELETE FROM trandb_migrations.unconfirmed");
    assert_eq!(project.ok("up", "version"), "");
}

#[test]
#[ignore = "ci"]
fn a_retry_locks_the_table_whose_writer_has_failed_the_migration() {
    let cluster = Cluster::single(&[]);
    let project = Project::new(&cluster);
    let mut writer = connect(&project.pg);
    run(&mut writer, "CREATE TABLE \"Old\" (n int)");
    project.write(
        "1_move.up.sql",
        "CREATE TABLE new AS TABLE \"Old\"; SELECT pg_sleep(0.5); DROP TABLE \"Old\";",
    );
    let (runner, mut written) = (project.spawn("up"), 0);
    while ask(&mut writer, "INSERT INTO \"Old\" VALUES (1)").is_empty() {
        written += 1;
    }
    assert_eq!(succeeded(runner, "version"), "1");
    assert_eq!(ask(&mut writer, "SELECT count(*) FROM new"), written.to_string());
}

/// Relays one connection. With `cut`, it hangs up on the client at its `COMMIT`, which reaches the server only if `cut` is true.
fn relay(mut client: TcpStream, server: &str, cut: Option<bool>) -> bool {
    let mut server = TcpStream::connect(server).expect("the node listens");
    let (mut replies, mut to_client) =
        (server.try_clone().expect("a socket"), client.try_clone().expect("a socket"));
    let copier = std::thread::spawn(move || drop(std::io::copy(&mut replies, &mut to_client)));
    let mut buffer = vec![0; 1 << 16];
    while let Ok(length @ 1..) = client.read(&mut buffer) {
        if let Some(delivers) = cut.filter(|_| buffer[..length].ends_with(b"COMMIT\0")) {
            client.shutdown(Shutdown::Both).expect("is open");
            if delivers {
                // The copier ends when it cannot pass on the reply.
                server.write_all(&buffer[..length]).expect("is sent");
                copier.join().expect("no panic");
            }
            drop(server.shutdown(Shutdown::Both));
            return true;
        }
        server.write_all(&buffer[..length]).expect("is sent");
    }
    drop(server.shutdown(Shutdown::Both));
    false
}

#[test]
#[ignore = "ci"]
fn a_commit_with_an_unknown_outcome_takes_effect_once() {
    let cluster = Cluster::single(&[]);
    let project = Project::new(&cluster);
    project.write("1_log.up.sql", "CREATE TABLE IF NOT EXISTS log (n int); INSERT INTO log VALUES (1);");
    let proxy = TcpListener::bind("127.0.0.1:0").expect("a port");
    let runner = project.spawn(&format!("up --pg {}", proxy.local_addr().expect("is bound")));
    let server = project.pg.clone();
    let relays = std::thread::spawn(move || {
        // The status is read, a commit is lost, the reply to one is lost, and the record is found.
        [None, Some(false), Some(true), None]
            .map(|cut| relay(proxy.accept().expect("a client").0, &server, cut))
    });
    assert_eq!(succeeded(runner, "version"), "1");
    assert_eq!(relays.join().expect("no panic"), [false, true, true, false]);
    assert_eq!(ask(&mut connect(&project.pg), "SELECT count(*) FROM log"), "1");
}
