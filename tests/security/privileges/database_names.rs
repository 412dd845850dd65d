//! Sessions of a database whose name passes to another one.

use super::{ask, connect, expect, run, superuser};
use crate::harness::{Cluster, eventually};

const SWAP: &str = "BEGIN; ALTER DATABASE live RENAME TO old; ALTER DATABASE copy RENAME TO live; ALTER DATABASE old RENAME TO copy; COMMIT";

#[test]
#[ignore = "ci"]
fn a_transaction_stays_in_one_database_and_a_session_needs_connect_on_the_next() {
    let cluster = Cluster::start(3, &[]);
    let mut ada = superuser(&cluster.nodes[0]);
    run(&mut ada, "CREATE USER bob PASSWORD 'example'; CREATE DATABASE live; CREATE DATABASE copy");
    let session = |user, database| eventually("a session", || connect(&cluster.nodes[1], user, database));
    for database in ["live", "copy"] {
        run(&mut session("ada", database), "CREATE TABLE t (n int); GRANT ALL ON t TO bob");
    }

    let mut bob = session("bob", "live");
    for isolation in ["READ COMMITTED", "SERIALIZABLE"] {
        for first in ["INSERT INTO t VALUES (1)", "SELECT * FROM t"] {
            run(&mut bob, &format!("BEGIN ISOLATION LEVEL {isolation}; {first}"));
            run(&mut ada, SWAP);
            expect(&mut bob, &[("INSERT INTO t VALUES (2)", "40001"), ("ROLLBACK", "")]);
        }
    }
    run(&mut bob, "BEGIN; INSERT INTO t VALUES (1)");
    run(&mut ada, SWAP);
    expect(&mut bob, &[("COMMIT", "40001"), ("INSERT INTO t VALUES (3)", "")]);
    assert_eq!(["live", "copy"].map(|database| ask(&mut session("ada", database), "TABLE t")), ["3", ""]);

    run(&mut ada, "REVOKE CONNECT ON DATABASE live FROM PUBLIC");
    expect(&mut bob, &[("TABLE t", "42501"), ("INSERT INTO t VALUES (4)", "42501")]);
    run(&mut ada, SWAP);
    expect(&mut bob, &[("SELECT count(*) FROM t", "0")]);
}
