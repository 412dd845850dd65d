//! Stored definitions keep their functions on every node, and in a restored copy of their database.

use super::cli;
use super::scopes::connect_to;
use crate::harness::Cluster;
use crate::sql::row_locks::{ask, run};

#[test]
#[ignore = "ci"]
fn definitions_keep_their_functions_in_a_restored_database() {
    let (cluster, folder) =
        (Cluster::start_with(3, &["--partitions", "2"], Vec::new()), tempfile::tempdir().expect("a folder"));
    let mut administrator = connect_to(&cluster, "user=trandb dbname=trandb");
    run(&mut administrator, "CREATE ROLE shopkeeper");
    run(&mut administrator, "CREATE DATABASE shop OWNER shopkeeper");
    run(
        &mut connect_to(&cluster, "user=trandb dbname=shop"),
        "SET ROLE shopkeeper;
         CREATE FUNCTION kind(bigint) RETURNS text IMMUTABLE RETURN 'big';
         CREATE TABLE t (a int CHECK (kind(a) = 'big'), d text DEFAULT kind(1), g text GENERATED ALWAYS AS (kind(a)) STORED);
         CREATE UNIQUE INDEX keys ON t ((kind(a) || a));
         CREATE POLICY own ON t USING (kind(a) = 'big' AND a <> 7);
         CREATE VIEW v AS SELECT kind(a) FROM t;
         CREATE FUNCTION body(a int) RETURNS text RETURN kind(a);
         CREATE FUNCTION kind(int) RETURNS text IMMUTABLE RETURN 'int';
         INSERT INTO t SELECT generate_series(1, 1500);
         ALTER TABLE t ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY",
    );
    cli(&cluster, &format!("backup create {}", folder.path().display()));
    cli(&cluster, &format!("restore {} --database shop --as copy", folder.path().display()));

    for (node, database) in [(1, "shop"), (2, "copy")] {
        let (host, port) = cluster.nodes[node].ports.postgres.split_once(':').expect("has a port");
        let settings = format!("host={host} port={port} user=trandb dbname={database}");
        let mut sql = postgres::Client::connect(&settings, postgres::NoTls).expect("connects");
        for (query, expected) in [
            (
                "SET ROLE shopkeeper; INSERT INTO t VALUES (0) RETURNING d || g || body(a) || kind(a)",
                "bigbigbigint",
            ),
            ("INSERT INTO t VALUES (1400)", "23505"),
            ("SELECT count(*) FROM v WHERE kind = 'big'", "1500"),
            ("SELECT pg_get_indexdef('keys'::regclass, 1, true)", "(kind(a::bigint) || a)"),
            ("DROP FUNCTION kind(bigint)", "2BP01"),
        ] {
            assert_eq!(ask(&mut sql, query), expected, "{database}: {query}");
        }
    }
}
