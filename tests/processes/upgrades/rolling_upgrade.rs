//! Three nodes go from the previous release to this one, back, and forward again under load, and lose nothing.
//!
//! `just upgrade-test` builds the previous release and runs this.

use crate::harness::{Cluster, Node, Ports, StopOnDrop, chosen, eventually, trandb};
use crate::security::privileges::{run, sign_in, superuser};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use postgres::NoTls;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use trandb_client::blocking::Client;
use trandb_runtime::datadir::FORMAT;

/// Names the previous release's `trandb-node`.
const PREVIOUS: &str = "TRANDB_PREVIOUS_NODE";

/// Writes of each load that must be acknowledged between two restarts.
const PROGRESS: usize = 10;

/// The pause after a failed write.
const RETRY: Duration = Duration::from_millis(50);

/// The numbers of a load's acknowledged writes.
type Acknowledged = Mutex<BTreeSet<i64>>;

/// A command line that runs the program that `link` points to, instead of the one that the harness names.
pub(super) fn through(link: &Path) -> Vec<String> {
    ["sh", "-c", "shift; exec \"$0\" \"$@\"", link.to_str().expect("is text")].map(str::to_owned).into()
}

pub(super) fn point(link: &Path, program: &Path) {
    let next = link.with_extension("next");
    std::os::unix::fs::symlink(program, &next).expect("the folder is ours");
    std::fs::rename(next, link).expect("the folder is ours");
}

fn connect(addr: &str) -> Result<postgres::Client, postgres::Error> {
    let (host, port) = addr.rsplit_once(':').expect("an address has a port");
    postgres::Client::connect(
        &format!("host={host} port={port} user=ada dbname=trandb connect_timeout=5"),
        NoTls,
    )
}

/// Runs `write` with 1, 2, 3… until `stop`.
fn load(stop: &AtomicBool, acknowledged: &Acknowledged, mut write: impl FnMut(i64) -> bool) {
    for number in (1..).take_while(|_| !stop.load(Ordering::Relaxed)) {
        if write(number) {
            acknowledged.lock().expect("nobody panics with it").insert(number);
        } else {
            std::thread::sleep(RETRY);
        }
    }
}

/// A transaction over several partitions: a row with a foreign key and an index entry, and a transfer.
fn transfer(addr: &str, number: i64) -> Result<(), postgres::Error> {
    connect(addr)?.batch_execute(&format!(
        "BEGIN ISOLATION LEVEL SERIALIZABLE;
         INSERT INTO transfers (id, account) VALUES ({number}, 2);
         UPDATE accounts SET balance = balance - 1 WHERE id = 1;
         UPDATE accounts SET balance = balance + 1 WHERE id = 2;
         COMMIT"
    ))
}

/// Fails unless each kind of lock that is taken through one node excludes a session of another.
fn locks_exclude(holder: &str, rival: &str) -> Result<(), String> {
    for lock in ["SELECT FROM gate FOR UPDATE", "SELECT pg_advisory_xact_lock(1)", "LOCK TABLE gate"] {
        let take = |addr: &str, timeout_ms: u32| {
            let mut sql = connect(addr)?;
            sql.batch_execute(&format!("BEGIN; SET LOCAL lock_timeout = {timeout_ms}; {lock}")).map(|()| sql)
        };
        let mut held = take(holder, 10_000).map_err(|error| format!("{lock}: {error:?}"))?;
        let refusal = take(rival, 100).err();
        let commit = held.batch_execute("INSERT INTO gate VALUES (2); COMMIT");
        assert!(refusal.is_some() || commit.is_err(), "two sessions have run {lock}");
        commit.map_err(|error| format!("{lock}: {error:?}"))?;
    }
    Ok(())
}

fn numbers(sql: &mut postgres::Client, query: &str) -> Vec<i64> {
    eventually(query, || sql.query(query, &[])).iter().map(|row| row.get(0)).collect()
}

fn check_sql(addr: &str, acknowledged: &BTreeSet<i64>, tables: i64) {
    let sql = &mut connect(addr).expect("the node answers");
    let found: BTreeSet<i64> = numbers(sql, "SELECT id FROM transfers").into_iter().collect();
    assert_eq!(acknowledged.difference(&found).collect::<Vec<_>>(), [&0; 0], "lost transactions");
    let count = found.len() as i64;
    assert_eq!(numbers(sql, "SELECT balance FROM accounts ORDER BY id"), [-count, count]);
    assert_eq!(numbers(sql, "SELECT count(*) FROM transfers WHERE account = 2"), [count]);
    for table in 0..tables {
        assert_eq!(numbers(sql, &format!("SELECT id FROM step_{table} WHERE mood = 'fine'")), [1]);
    }
}

/// The node programs of the previous release and of this one.
pub(super) fn programs() -> [PathBuf; 2] {
    let previous =
        PathBuf::from(std::env::var_os(PREVIOUS).unwrap_or_else(|| panic!("{PREVIOUS} is not set")));
    [previous, chosen(env!("CARGO_BIN_EXE_trandb-node"))]
        .map(|program| program.canonicalize().expect("is built"))
}

#[test]
#[ignore = "long/old-logins: needs the program of release 1595379"]
fn a_warning_names_the_users_whose_restrictions_predate_the_upgrade() {
    let ([previous, current], folder) = (programs(), tempfile::tempdir().expect("a folder"));
    let link = folder.path().join("node");
    point(&link, &previous);
    let mut cluster =
        Cluster::start_on(vec![(Ports::free(1).remove(0), through(&link))], &["--partitions", "2"]);
    let node = &mut cluster.nodes[0];
    run(
        &mut superuser(node),
        "CREATE ROLE bob PASSWORD 'example'; CREATE USER eve PASSWORD 'example' VALID UNTIL '2001-01-01';
        CREATE USER olga VALID UNTIL 'infinity'",
    );

    stop_in_order(node);
    point(&link, &current);
    node.restart();
    node.wait_logged("does not restrict the key-value protocols, for: bob, eve.");
    let status = |credentials: &str| {
        let basic = format!("Basic {}", STANDARD.encode(credentials));
        node.http("GET", "/admin/upgrade", &[("authorization", &basic)], b"")
    };
    assert!(status("bob:example").text().contains("for: bob, eve."));

    run(&mut sign_in(node, "ada"), "ALTER USER bob NOLOGIN; ALTER USER eve CREATEDB");
    assert_eq!(status("bob:example").status, 401);
    assert!(status("eve:example").text().contains("for: eve."));
}

#[test]
#[ignore = "long/upgrade: needs the previous release's program"]
fn a_rolling_upgrade_under_load_loses_nothing() {
    let [previous, current] = programs();
    let current = current.as_path();
    let folder = tempfile::tempdir().expect("a folder");
    let links = ["0", "1", "2"].map(|name| folder.path().join(name));
    links.iter().for_each(|link| point(link, &previous));
    let hosts = Ports::free(3)
        .into_iter()
        .map(|ports| Ports { grpc: String::new(), ..ports })
        .zip(links.iter().map(|link| through(link)))
        .collect();
    let mut cluster = Cluster::start_on(hosts, &["--partitions", "4"]);
    let addrs = cluster.addrs();
    let postgres: Vec<String> = cluster.nodes.iter().map(|node| node.ports.postgres.clone()).collect();
    let schema = "CREATE TYPE mood AS ENUM ('low', 'fine');
        CREATE TABLE accounts (id bigint PRIMARY KEY, balance bigint NOT NULL);
        CREATE TABLE transfers (id bigint PRIMARY KEY, account bigint REFERENCES accounts, n serial, mood mood DEFAULT 'fine');
        CREATE INDEX ON transfers (account);
        CREATE TABLE gate (n int);
        INSERT INTO gate VALUES (1);
        INSERT INTO accounts VALUES (1, 0), (2, 0)";
    for statement in schema.split(';') {
        connect(&postgres[0])
            .and_then(|mut sql| sql.batch_execute(statement))
            .expect("the schema is created");
    }

    let (stop, puts, transfers) = (AtomicBool::new(false), Acknowledged::default(), Acknowledged::default());
    let (mut tables, mut has_new_version) = (0, false);
    let writer = Client::connect(addrs.as_str()).expect("a node answers");
    std::thread::scope(|scope| {
        let _stop = StopOnDrop(&stop);
        scope.spawn(|| {
            load(&stop, &puts, |number| writer.put(format!("k{number}"), number.to_string()).is_ok())
        });
        scope.spawn(|| {
            load(&stop, &transfers, |number| transfer(&postgres[number as usize % 3], number).is_ok())
        });

        // The node that has just started also changes the schema, which all others have to read.
        let mut go_on = |node: usize| {
            let sql = &mut connect(&postgres[node]).expect("the node answers");
            let create =
                format!("CREATE TABLE IF NOT EXISTS step_{tables} (id bigserial PRIMARY KEY, mood mood)");
            eventually(&create, || sql.batch_execute(&create).map_err(|error| format!("{error:?}")));
            let insert = format!("INSERT INTO step_{tables} VALUES (1, 'fine') ON CONFLICT DO NOTHING");
            eventually(&insert, || sql.batch_execute(&insert).map_err(|error| format!("{error:?}")));
            tables += 1;
            for (holder, rival) in [(node, (node + 1) % 3), ((node + 1) % 3, node)] {
                eventually("the locks", || locks_exclude(&postgres[holder], &postgres[rival]));
            }
            for acknowledged in [&puts, &transfers] {
                let count = || acknowledged.lock().expect("nobody panics with it").len();
                let wanted = count() + PROGRESS;
                eventually("progress", || {
                    if count() >= wanted { Ok(()) } else { Err(format!("after step {tables}")) }
                });
            }
        };
        let finalize = || trandb(&addrs, &["cluster", "upgrade", "finalize", "--yes"]);

        for (round, program) in [current, previous.as_path(), current].into_iter().enumerate() {
            for (at, link) in links.iter().enumerate() {
                let node = &mut cluster.nodes[at];
                if at == round {
                    node.kill9()
                } else {
                    stop_in_order(node)
                }
                point(link, program);
                if program == previous {
                    // The previous release refuses a migrated directory, and copies the data from the other nodes instead.
                    node.restart_with(&[]);
                    assert_eq!(node.wait_exit(), Some(65), "{}", node.log());
                    assert!(node.log().contains("need TranDB 0.1.5 or later"), "{}", node.log());
                    node.restart_with(&["--repair"]);
                    node.wait_ready();
                    cluster.wait_identical(3);
                } else {
                    node.restart();
                }
                let node = &cluster.nodes[at];
                go_on(at);
                // Two releases with the same cluster version have nothing to finalize.
                if (round, at) == (0, 1) && !is_finalized(node) {
                    has_new_version = true;
                    let (code, _, said) = finalize();
                    assert!(code != 0 && said.contains("the upgrade cannot be finalized"), "{said}");
                }
            }
            cluster.client().checkpoint().expect("is answered");
        }
        eventually("finalizing", || match finalize() {
            (0, ..) => Ok(()),
            (.., said) => Err(said),
        });
        go_on(0);
    });

    if has_new_version {
        check_refused(&mut cluster, &links[2], &previous);
        point(&links[2], current);
        cluster.nodes[2].restart();
    }

    let client = cluster.client();
    for number in puts.into_inner().expect("nobody panics with it") {
        let found =
            client.get(format!("k{number}")).expect("is read").unwrap_or_else(|| panic!("k{number} is lost"));
        assert_eq!(found.value, number.to_string());
    }
    let transfers = transfers.into_inner().expect("nobody panics with it");
    postgres.iter().for_each(|addr| check_sql(addr, &transfers, tables));
    cluster.wait_identical(3);
    for node in &cluster.nodes {
        let log = node.log();
        let is_bad = |line: &&str| {
            ["panic", "undecodable", "cannot be decoded", "rebuilt"].iter().any(|word| line.contains(word))
        };
        // The rollback rebuilds each node on request.
        assert_eq!(log.lines().filter(|line| !line.contains("need TranDB 0.1.5")).find(is_bad), None);
    }
}

fn is_finalized(node: &Node) -> bool {
    eventually("the upgrade's status", || {
        let (_, out, error) = trandb(&node.ports.native, &["-o", "json", "cluster", "upgrade", "status"]);
        let status: serde_json::Value = serde_json::from_slice(&out).unwrap_or_default();
        status["finalized"].as_bool().ok_or(error)
    })
}

/// The previous release refuses the third node's data directory, and is refused as a peer.
fn check_refused(cluster: &mut Cluster, link: &Path, previous: &Path) {
    let node = &mut cluster.nodes[2];
    node.kill9();
    point(link, previous);
    node.restart_with(&[]);
    assert_eq!(node.wait_exit(), Some(78));
    assert!(node.log().contains(&format!("has format {FORMAT}, this release reads up to")), "{}", node.log());
    let mut arguments = cluster.invite().to_vec();
    arguments.extend(["--seeds".to_owned(), cluster.nodes[0].ports.peer.clone()]);
    let late = Node::start_by(
        through(link),
        &link.with_file_name("late"),
        Ports { grpc: String::new(), ..Ports::free(1).remove(0) },
        &arguments,
        Vec::new(),
    );
    cluster.nodes[0].wait_logged("the cluster's upgrade is finalized: upgrade the peer");
    drop(late);
}

pub(super) fn stop_in_order(node: &mut Node) {
    node.sigterm();
    assert_eq!(node.wait_exit(), Some(0), "{}", node.log());
}
