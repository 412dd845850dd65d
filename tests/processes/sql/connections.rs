//! What ends a PostgreSQL connection or its statement, and what does not: cancellation, slow readers, large messages and shutdown.

use super::raw::{Raw, Server, message, query, run};
use crate::harness::{Cluster, eventually};
use std::time::Duration;

/// A result that exceeds all buffers between a statement and its client.
const LARGE_RESULT: &str = "SELECT repeat('x', 10000) || n FROM generate_series(1, 5000) n";

/// Cancels a statement that waits for a lock.
fn check_cancel(holder: &mut Raw, waiter: &mut Raw, cancel: impl Fn(&[u8])) {
    holder.query("SELECT pg_advisory_lock(1)", "D , C SELECT 1, Z I");
    waiter.send(&query("SELECT pg_advisory_lock(1)"));
    let key = waiter.key.clone();
    std::thread::scope(|scope| {
        let replies = scope.spawn(|| waiter.replies());
        // A request that arrives before the statement has started has no effect.
        while !replies.is_finished() {
            cancel(&key);
            std::thread::sleep(Duration::from_millis(100));
        }
        assert_eq!(replies.join().expect("answered"), "E 57014, Z I");
    });
}

/// Returns the number of rows, and the replies after them.
fn read_rows(raw: &mut Raw) -> (usize, String) {
    let mut rows = 0;
    loop {
        match raw.receive() {
            (b'T', _) => {}
            (b'D', _) => rows += 1,
            (_, last) => return (rows, String::from_utf8_lossy(&last).into_owned()),
        }
    }
}

fn wait_for(raw: &mut Raw, condition: &str) {
    eventually(condition, || {
        raw.send(&query(format!("SELECT {condition}")));
        Some(raw.replies()).filter(|replies| !replies.starts_with("D t")).map_or(Ok(()), Err)
    });
}

#[test]
fn a_cancel_request_works_through_another_node() {
    let cluster = Cluster::start(3, &["--partitions", "2"]);
    let [own, other] = [0, 1].map(|node| Server::plain(&cluster.nodes[node].ports.postgres));
    let [mut holder, mut waiter] = [(); 2].map(|()| Raw::connect(&own, &[]));
    check_cancel(&mut holder, &mut waiter, |key| other.cancel(key, false));
}

#[test]
#[ignore = "ci"]
fn a_node_with_tls_accepts_only_cancel_requests_without_it_even_at_its_connection_limit() {
    let folder = tempfile::tempdir().expect("a folder");
    let config = folder.path().join("node.toml");
    std::fs::write(&config, "[limits]\nconnections = 4\n").expect("is written");
    let (node, mut server) =
        Server::start(folder.path(), true, &["--config", config.to_str().expect("is text")]);
    let (kind, refusal) = Raw::open(&node.ports.postgres, 0, &[("user", "trandb")]).receive();
    assert!(kind == b'E' && String::from_utf8_lossy(&refusal).contains("TLS"));

    let [mut holder, mut waiter] = [(); 2].map(|()| Raw::connect(&server, &[]));
    for (uses_tls, is_paced) in [(false, false), (false, true), (true, true)] {
        server.is_paced = is_paced;
        check_cancel(&mut holder, &mut waiter, |key| server.cancel(key, uses_tls));
    }

    let mut others = Vec::new();
    while others.len() < 2 {
        let mut other = Raw::start(&server, 0, &[("user", "trandb")]);
        // The connection of the last cancel request may still count.
        others.extend((other.receive().0 == b'R').then_some(other));
    }
    Raw::start(&server, 0, &[("user", "trandb")]).expect_fatal("53300");
    check_cancel(&mut holder, &mut waiter, |key| server.cancel(key, false));
}

#[test]
#[ignore = "ci"]
fn direct_tls_selects_the_protocol_name_of_postgresql() {
    let folder = tempfile::tempdir().expect("a folder");
    let (node, _) = Server::start(folder.path(), true, &[]);
    let mut openssl = std::process::Command::new("openssl");
    openssl.args(["s_client", "-alpn", "postgresql", "-connect", &node.ports.postgres]);
    openssl.args(["-CAfile", "ca.pem", "-cert", "client.pem", "-key", "client.key"]);
    let output = openssl.current_dir(folder.path().join("certificates")).output().expect("openssl runs");
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(text.contains("ALPN protocol: postgresql"), "{text}");
}

#[test]
#[ignore = "ci"]
fn a_statement_that_waits_for_its_reader_ends_by_timeout_cancellation_or_termination() {
    for has_tls in [false, true] {
        let folder = tempfile::tempdir().expect("a folder");
        let (_node, server) = Server::start(folder.path(), has_tls, &[]);
        let [mut reader, mut other] = [(); 2].map(|()| Raw::connect(&server, &[]));
        let (is_locked, is_free) = ("count(*) = 1", "count(*) = 0");
        let locks = |count: &str| format!("{count} FROM pg_locks WHERE locktype = 'advisory'");
        let pid = i32::from_be_bytes(reader.key[..4].try_into().expect("four bytes"));

        other.query("CREATE TABLE many AS SELECT generate_series(1, 300) AS a", "C SELECT 300, Z I");
        // These rows are sent only after the statement has run.
        let returning = "UPDATE many SET a = a RETURNING repeat('x', 100000)";

        for (statement, timeout, ending) in [
            (returning, "3s", None),
            (returning, "0", Some("cancel")),
            (LARGE_RESULT, "3s", None),
            (LARGE_RESULT, "0", Some("cancel")),
            (LARGE_RESULT, "0", Some("terminate")),
        ] {
            reader.query(format!("SET statement_timeout = '{timeout}'"), "C SET, Z I");
            reader.query("BEGIN; SELECT pg_advisory_xact_lock(1)", "C BEGIN, D , C SELECT 1, Z T");
            wait_for(&mut other, &locks(is_locked));
            reader.send(&query(statement));
            if let Some(ending) = ending {
                assert_eq!(reader.receive().0, b'T');
                other.query(format!("SELECT pg_{ending}_backend({pid})"), "D t, C SELECT 1, Z I");
            }
            wait_for(&mut other, &locks(is_free));

            if ending != Some("terminate") {
                let (_, error) = read_rows(&mut reader);
                assert!(error.contains("57014"), "{error}");
                assert_eq!(reader.replies(), "Z E");
                reader.query("ROLLBACK", "C ROLLBACK, Z I");
            }
        }
    }
}

#[test]
#[ignore = "long/chaos: waits for over a minute"]
fn a_reader_that_pauses_keeps_its_connection() {
    let cluster = Cluster::single(&["--partitions", "2"]);
    let server = Server::plain(&cluster.nodes[0].ports.postgres);
    let mut readers = [(); 2].map(|()| Raw::connect(&server, &[]));
    readers[0].query(format!("CREATE TABLE t AS {LARGE_RESULT}"), "C SELECT 5000, Z I");
    readers[1].query("BEGIN", "C BEGIN, Z T");
    readers.iter_mut().for_each(|reader| reader.send(&query("TABLE t")));
    std::thread::sleep(Duration::from_secs(70));
    for reader in &mut readers {
        assert_eq!(read_rows(reader), (5000, "SELECT 5000\0".to_owned()));
    }
}

#[test]
#[ignore = "ci"]
fn a_message_above_the_limit_fails_only_its_statement() {
    let cluster = Cluster::single(&["--partitions", "2"]);
    let mut raw = Raw::connect(&Server::plain(&cluster.nodes[0].ports.postgres), &[]);
    let large = vec![b' '; (64 << 20) + 1];
    raw.query("CREATE TABLE t (a text)", "C CREATE TABLE, Z I");
    let inserts =
        [&b"small"[..], &large, b"skipped"].map(|value| run("INSERT INTO t VALUES ($1)", 0, &[value]));
    raw.sync(&inserts, "C INSERT 0 1, E 54000, Z I");
    raw.query(&large, "E 54000, Z I");

    let data = message(b"d", &[&b"\\.\n"[..], &large].concat());
    raw.exchange(&[query("COPY t FROM STDIN"), data, message(b"c", b"")].concat(), "C COPY 0, Z I");
    raw.query("SELECT count(*) FROM t", "D 0, C SELECT 1, Z I");
}

#[test]
#[ignore = "ci"]
fn shutdown_waits_for_open_transactions() {
    let mut cluster = Cluster::start(3, &["--partitions", "2"]);
    let [stopping, other] = [0, 1].map(|node| Server::plain(&cluster.nodes[node].ports.postgres));
    let [mut idle, mut block, mut batch, mut copy] = [(); 4].map(|()| Raw::connect(&stopping, &[]));
    idle.query(
        "CREATE TABLE t (a int PRIMARY KEY); INSERT INTO t VALUES (0)",
        "C CREATE TABLE, C INSERT 0 1, Z I",
    );
    block.query("BEGIN; UPDATE t SET a = 1", "C BEGIN, C UPDATE 1, Z T");
    batch.send(&[run("INSERT INTO t VALUES (10)", 0, &[]), message(b"H", b"")].concat());
    while batch.receive().0 != b'C' {}
    copy.send(&query("COPY t FROM STDIN"));
    assert_eq!(copy.receive().0, b'G');

    let mut waiter = Raw::connect(&stopping, &[]);
    waiter.query("BEGIN", "C BEGIN, Z T");

    cluster.nodes[0].sigterm();
    idle.expect_fatal("57P01");
    Raw::start(&stopping, 0, &[("user", "trandb")]).expect_fatal("57P03");
    waiter.send(&query("SELECT pg_sleep(600)"));
    let key = waiter.key.clone();
    std::thread::scope(|scope| {
        let replies = scope.spawn(|| waiter.replies());
        while !replies.is_finished() {
            stopping.cancel(&key, false);
            std::thread::sleep(Duration::from_millis(100));
        }
        assert_eq!(replies.join().expect("answered"), "E 57014, Z E");
    });
    drop(waiter);
    block.query("INSERT INTO t VALUES (100)", "C INSERT 0 1, Z T");
    block.query("COMMIT", "C COMMIT, Z I");
    batch.sync(&[], "Z I");
    copy.exchange(&[message(b"d", b"1000\n"), message(b"c", b"")].concat(), "C COPY 1, Z I");
    for mut session in [block, batch, copy] {
        session.expect_fatal("57P01");
    }
    assert_eq!(cluster.nodes[0].wait_exit(), Some(0));
    Raw::connect(&other, &[]).query("SELECT sum(a) FROM t", "D 1111, C SELECT 1, Z I");
}

#[test]
#[ignore = "ci"]
fn a_transaction_that_outlasts_the_drain_time_is_terminated() {
    let folder = tempfile::tempdir().expect("a folder");
    let config = folder.path().join("node.toml");
    std::fs::write(&config, "[shutdown]\ndrain_ms = 5000\n").expect("is written");
    let (mut node, server) =
        Server::start(folder.path(), false, &["--config", config.to_str().expect("is text")]);
    let mut raw = Raw::connect(&server, &[]);
    raw.query("BEGIN; SELECT 1", "C BEGIN, D 1, C SELECT 1, Z T");
    node.sigterm();
    raw.expect_fatal("57P01");
    drop(raw);
    assert_eq!(node.wait_exit(), Some(0));
}
