//! Large values on a cluster, where they may be in other partitions than their rows.

use crate::harness::Cluster;
use crate::sql::row_locks::{ask, run};
use crate::sql::statements::connect;
use std::sync::atomic::{AtomicBool, Ordering};

#[test]
#[ignore = "ci"]
fn readers_get_whole_values_while_these_are_replaced() {
    let cluster = Cluster::start(3, &["--partitions", "3"]);
    let session = |node: usize| connect(&cluster.nodes[node].ports.postgres);
    let mut sql = session(0);
    run(
        &mut sql,
        "CREATE TABLE t (id int PRIMARY KEY, n int, doc text) WITH (toast_tuple_target = 128);
         INSERT INTO t SELECT g, 200, repeat('x', 200) FROM generate_series(1, 600) g",
    );

    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        for node in [1, 2] {
            let (mut reader, is_done) = (session(node), &is_done);
            scope.spawn(move || {
                for round in 0.. {
                    let block = if round % 2 == 0 { "" } else { "BEGIN" };
                    run(&mut reader, block);
                    assert_eq!(ask(&mut reader, "SELECT n - length(doc) FROM t WHERE id = 1"), "0");
                    run(&mut reader, if block.is_empty() { "" } else { "COMMIT" });
                    if is_done.load(Ordering::Relaxed) {
                        break;
                    }
                }
            });
        }
        let updates =
            (0..40).map(|_| sql.batch_execute("UPDATE t SET n = n + 1, doc = doc || 'y' WHERE id = 1"));
        let result: Result<(), _> = updates.collect();
        is_done.store(true, Ordering::Relaxed);
        result.expect("the updates succeed");
    });

    for node in 0..3 {
        assert_eq!(ask(&mut session(node), "SELECT sum(length(doc)) FROM t WHERE id % 2 = 1"), "60040");
    }
}
