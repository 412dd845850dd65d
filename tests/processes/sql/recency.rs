//! A read sees every write that was acknowledged before it began, whichever partition it reads first.

use crate::harness::Cluster;
use crate::sql::row_locks::{ask, run};
use crate::sql::statements::connect;

const SCHEMA: &str = "
    CREATE TABLE t (id int PRIMARY KEY, a int, tags int[], v int);
    CREATE INDEX ON t (a);
    CREATE INDEX ON t USING gin (tags);
    CREATE TABLE links (source int, target int, PRIMARY KEY (source, target));
    INSERT INTO t SELECT n, -n, ARRAY[n], 0 FROM generate_series(1, 1000) n;
    INSERT INTO links SELECT -n, n FROM generate_series(1, 1000) n;
    ANALYZE";

/// Each returns `v` of the row `$`.
const QUERIES: [&str; 8] = [
    "SELECT v FROM t WHERE id = $",
    "SELECT v FROM t WHERE a = -$",
    "SELECT v FROM t WHERE a IN (-5000, -$)",
    "SELECT v FROM t WHERE a = -$ ORDER BY id DESC LIMIT 1",
    "SELECT v FROM t WHERE tags @> ARRAY[$]",
    "SELECT v FROM links JOIN t ON id = target WHERE source = -$",
    "SELECT target FROM links WHERE source = $ UNION ALL SELECT max(v) FROM t",
    "SELECT (SELECT v FROM t WHERE id = target) FROM links WHERE source = -$",
];

#[test]
#[ignore = "ci"]
fn queries_see_the_last_update_through_every_node_and_access_path() {
    for size in [1, 3] {
        let cluster = Cluster::start(size, &["--partitions", "4"]);
        let mut clients: Vec<_> = cluster.nodes.iter().map(|node| connect(&node.ports.postgres)).collect();
        run(&mut clients[0], SCHEMA);
        let mut id = 0;
        for query in QUERIES {
            for turn in 0..18 {
                id += 1;
                run(&mut clients[turn % size], &format!("UPDATE t SET v = {id} WHERE id = {id}"));
                let query = query.replace('$', &id.to_string());
                assert_eq!(ask(&mut clients[turn / size % size], &query), id.to_string(), "{query}");
            }
        }
    }
}
