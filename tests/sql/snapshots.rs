//! `pg_export_snapshot` and `SET TRANSACTION SNAPSHOT`, across nodes.

use crate::sql::row_locks::{ask, run, start};
use crate::sql::statements::connect;

fn import(snapshot: &str) -> String {
    format!("BEGIN ISOLATION LEVEL REPEATABLE READ; SET TRANSACTION SNAPSHOT '{snapshot}'")
}

#[test]
#[ignore = "ci"]
fn every_node_reads_what_the_exporter_reads() {
    let (cluster, mut exporter, mut writer) = start();
    let mut sum = 60;
    for level in ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE", "READ COMMITTED READ ONLY"] {
        run(&mut exporter, &format!("BEGIN ISOLATION LEVEL {level}"));
        run(&mut exporter, "SELECT count(*) FROM t");
        run(&mut writer, "UPDATE t SET n = n + 1");
        let snapshot = ask(&mut exporter, "SELECT pg_export_snapshot()");
        let seen = if level == "READ COMMITTED" { sum + 3 } else { sum };
        assert_eq!(ask(&mut exporter, "SELECT sum(n) FROM t"), seen.to_string(), "{level}");
        run(&mut writer, "UPDATE t SET n = n + 1; CREATE TABLE later (n int)");
        sum += 6;

        for node in &cluster.nodes {
            let mut importer = connect(&node.ports.postgres);
            run(&mut importer, &import(&snapshot));
            assert_eq!(ask(&mut importer, "SELECT sum(n) FROM t"), seen.to_string(), "{level}");
            assert_eq!(ask(&mut importer, "SELECT pg_export_snapshot()"), snapshot);
            assert_eq!(ask(&mut importer, "SELECT * FROM later"), "42P01");
            run(&mut importer, "ROLLBACK");
            assert_eq!(ask(&mut importer, "SELECT sum(n) FROM t"), sum.to_string());
        }
        run(&mut exporter, "COMMIT");
        run(&mut writer, "DROP TABLE later");
    }
}

#[test]
#[ignore = "ci"]
fn an_import_that_cannot_be_honored_is_refused() {
    let (_cluster, mut exporter, mut importer) = start();
    let snapshot = ask(&mut exporter, "SELECT pg_export_snapshot()");
    let set = format!("SET TRANSACTION SNAPSHOT '{snapshot}'");
    for (statements, state) in [
        (set.clone(), "0A000"),
        (format!("BEGIN; {set}"), "0A000"),
        (format!("BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT 1; {set}"), "25001"),
        (format!("{}; {set}", import(&snapshot)), "25001"),
        (format!("{}; SET TRANSACTION READ WRITE", import(&snapshot)), "25001"),
        (format!("{}; DELETE FROM t", import(&snapshot)), "25006"),
        (import("nonsense"), "22023"),
        (import("FFFFFFFF-FFFFFFFF-1"), "22023"),
    ] {
        assert_eq!(ask(&mut importer, &statements), state, "{statements}");
        run(&mut importer, "ROLLBACK");
    }
}
