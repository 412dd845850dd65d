//! Multi-statement transactions at `READ COMMITTED` contend for a few rows, while nodes are killed and indexes are built.

use crate::harness::{Cluster, StopOnDrop, eventually};
use crate::sql::row_locks::{ask, run};
use crate::sql::statements::connect;
use std::hash::{BuildHasher, RandomState};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};

const TABLES: &str = "
    CREATE TABLE counter (id int PRIMARY KEY, n int);
    CREATE TABLE parent (id int PRIMARY KEY, code int UNIQUE, n int DEFAULT 0);
    CREATE TABLE child (id int PRIMARY KEY, owner int REFERENCES parent ON DELETE CASCADE,
                        code int REFERENCES parent (code) ON UPDATE CASCADE ON DELETE SET NULL);
    INSERT INTO counter SELECT generate_series(0, 9), 0";

/// Each `#` becomes a random digit.
const STATEMENTS: &[&str] = &[
    "INSERT INTO parent VALUES (#, #)",
    "INSERT INTO parent VALUES (#, #) ON CONFLICT DO NOTHING",
    "INSERT INTO parent VALUES (#, #) ON CONFLICT (code) DO UPDATE SET n = parent.n + 1",
    "UPDATE parent SET code = # WHERE id = #",
    "DELETE FROM parent WHERE id = #",
    "SELECT FROM parent WHERE id = # FOR SHARE",
    "INSERT INTO child VALUES (##, #, #)",
    "INSERT INTO child VALUES (##, #)",
    "UPDATE child SET owner = # WHERE code = #",
    "UPDATE child SET id = ## WHERE owner = #",
];

/// Each finds nothing.
const VIOLATIONS: &[&str] = &[
    "SELECT id FROM child WHERE owner NOT IN (SELECT id FROM parent) OR code + 0 NOT IN (SELECT code FROM parent UNION SELECT -1)",
    "SELECT code FROM parent GROUP BY code HAVING count(*) > 1",
];

fn below(limit: usize) -> usize {
    RandomState::new().hash_one(0) as usize % limit
}

fn with_digits(text: &str) -> String {
    text.chars()
        .map(|letter| if letter == '#' { char::from(b'0' + below(10) as u8) } else { letter })
        .collect()
}

fn write(addr: &str, stop: &AtomicBool, commits: &AtomicUsize) {
    let mut client = connect(addr);
    while !stop.load(Relaxed) {
        run(&mut client, "BEGIN");
        for _ in 0..2 {
            let statement = with_digits(STATEMENTS[below(STATEMENTS.len())]);
            if let Err(error) = client.batch_execute(&format!("SAVEPOINT last; {statement}")) {
                let state = error.code().map(|state| state.code());
                assert!(matches!(state, Some("23503" | "23505" | "40P01")), "{statement}: {error:?}");
                run(&mut client, "ROLLBACK TO last");
            }
        }
        run(&mut client, &with_digits("UPDATE counter SET n = n + 1 WHERE id = #"));
        run(&mut client, "COMMIT");
        commits.fetch_add(1, Relaxed);
    }
}

#[test]
#[ignore = "ci"]
fn constraints_hold_and_no_commit_fails_while_nodes_die() {
    let mut cluster = Cluster::start(3, &["--partitions", "6"]);
    let addr = cluster.nodes[0].ports.postgres.clone();
    let mut client = connect(&addr);
    run(&mut client, TABLES);
    let (stop, commits) = (AtomicBool::new(false), AtomicUsize::new(0));
    std::thread::scope(|scope| {
        let _stop = StopOnDrop(&stop);
        for _ in 0..8 {
            scope.spawn(|| write(&addr, &stop, &commits));
        }
        let mut check = || {
            let enough = commits.load(Relaxed) + 100;
            eventually("transactions commit", || {
                VIOLATIONS.iter().for_each(|query| assert_eq!(ask(&mut client, query), "", "{query}"));
                if commits.load(Relaxed) >= enough { Ok(()) } else { Err("too few") }
            });
        };
        for (node, change) in [(1, "CREATE INDEX ON child (owner)"), (2, "CREATE INDEX ON counter (n)")] {
            check();
            cluster.nodes[node].kill9();
            check();
            cluster.nodes[node].restart();
            run(&mut connect(&addr), change);
        }
        check();
    });
    assert_eq!(ask(&mut client, "SELECT sum(n) FROM counter"), commits.into_inner().to_string());
}
