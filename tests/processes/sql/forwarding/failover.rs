//! Forwarded work takes effect exactly once, and has a known outcome, when its leader fails.

use super::{create_probe, forwarded, forwarding_session, leader, start};
use crate::harness::{Node, StopOnDrop, eventually};
use crate::sql::row_locks::{ask, run};
use crate::sql::statements::connect;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

/// The results of these are in the log entry, and delivered before the commit.
const PADDINGS: [usize; 4] = [0, 0, 0, 4000];

/// Runs increments through one node while `fail` stops the leader. Returns the last result of each row.
fn increments_during(address: &str, fail: impl FnOnce()) -> Vec<u64> {
    let (is_over, done) = (AtomicBool::new(false), AtomicUsize::new(0));
    let increment = |(row, padding): (usize, usize)| {
        let (mut client, mut results) = (connect(address), Vec::new());
        let statement =
            format!("UPDATE counters SET n = n + 1 WHERE id = {row} RETURNING n, repeat('x', {padding})");
        while !is_over.load(Ordering::Relaxed) {
            match client.query_one(&statement, &[]) {
                Ok(row) => results.push(row.get::<_, i64>(0) as u64),
                // Without forwarding too, a statement may find no leader in time. It has then had no effect.
                Err(error) => assert_eq!(error.code().map(|state| state.code()), Some("57P03"), "{error:?}"),
            }
            done.fetch_add(1, Ordering::Relaxed);
        }
        assert!(results.windows(2).all(|pair| pair[1] == pair[0] + 1), "{results:?}");
        results.last().copied().unwrap_or_default()
    };
    let progress = || {
        let enough = done.load(Ordering::Relaxed) + 40;
        eventually("increments", || {
            if done.load(Ordering::Relaxed) >= enough { Ok(()) } else { Err("too few") }
        });
    };

    std::thread::scope(|scope| {
        let stop = StopOnDrop(&is_over);
        let clients: Vec<_> =
            PADDINGS.into_iter().enumerate().map(|work| scope.spawn(move || increment(work))).collect();
        progress();
        fail();
        progress();
        drop(stop);
        clients.into_iter().map(|client| client.join().expect("no panic")).collect()
    })
}

#[test]
#[ignore = "ci"]
fn increments_are_exact_across_the_death_and_the_silence_of_their_leader() {
    let mut cluster = start(Vec::new());
    let mut setup = connect(&cluster.nodes[0].ports.postgres);
    create_probe(&mut setup);
    run(&mut setup, "CREATE TABLE counters (id int PRIMARY KEY, n bigint)");
    run(&mut setup, "INSERT INTO counters SELECT generate_series(0, 3), 0");

    for is_killed in [true, false] {
        let (node, mut client) = forwarding_session(&cluster, |node: &Node| connect(&node.ports.postgres));
        let address = node.ports.postgres.clone();
        let origin = cluster.nodes.iter().position(|node| node.ports.postgres == address).expect("it is one");
        let victim = Some(leader(&cluster)).filter(|leader| *leader != origin).unwrap_or((origin + 1) % 3);
        let failing = &mut cluster.nodes[victim];
        let last =
            increments_during(&address, || if is_killed { failing.kill9() } else { failing.sigstop() });
        if is_killed {
            failing.restart_with(&[]);
            failing.wait_ready();
        } else {
            failing.sigcont();
        }

        let expected: Vec<String> = last.iter().map(u64::to_string).collect();
        assert_eq!(ask(&mut client, "SELECT n FROM counters ORDER BY id FOR UPDATE"), expected.join(" "));
    }
}

#[test]
#[ignore = "ci"]
fn a_batch_without_an_id_runs_at_its_leader() {
    let cluster = start(Vec::new());
    let batch = br#"{"ops": [{"op": "put", "key": "a", "value": "1"}, {"op": "get", "key": "a"}]}"#;
    eventually("a batch is forwarded", || {
        let node = &cluster.nodes[(leader(&cluster) + 1) % 3];
        let before = forwarded(node, "batch");
        let answer = node.http("POST", "/batch", &[], batch);
        assert_eq!(answer.status, 200, "{}", answer.text());
        assert_eq!(answer.json()["results"][1]["value"], "1", "{}", answer.text());
        if forwarded(node, "batch") > before { Ok(()) } else { Err("it ran on its own node") }
    });
    assert_eq!(cluster.nodes[0].http("GET", "/keys/a", &[], b"").text(), "1");
}
