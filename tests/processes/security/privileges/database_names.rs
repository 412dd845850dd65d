//! A database's name passes to another one.

use super::{ask, connect, expect, run, superuser};
use crate::harness::{Cluster, eventually};

const SWAP: &str = "BEGIN; ALTER DATABASE live RENAME TO old; ALTER DATABASE copy RENAME TO live; ALTER DATABASE old RENAME TO copy; COMMIT";

#[test]
#[ignore = "ci"]
fn databases_swap_their_names_only_once_their_sessions_have_ended() {
    let cluster = Cluster::start(3, &[]);
    let mut ada = superuser(&cluster.nodes[0]);
    run(&mut ada, "CREATE USER bob PASSWORD 'example'; CREATE DATABASE live; CREATE DATABASE copy");
    let session = |user, database| eventually("a session", || connect(&cluster.nodes[1], user, database));
    for database in ["live", "copy"] {
        run(&mut session("ada", database), "CREATE TABLE t (n int); GRANT ALL ON t TO bob");
    }

    let mut bob = session("bob", "live");
    run(&mut bob, "INSERT INTO t VALUES (1)");
    expect(&mut ada, &[(SWAP, "55006"), ("ROLLBACK", "")]);
    run(&mut bob, "INSERT INTO t VALUES (2)");
    drop(bob);
    run(&mut ada, SWAP);
    assert_eq!(
        ["live", "copy"].map(|database| ask(&mut session("bob", database), "SELECT count(*) FROM t")),
        ["0", "2"]
    );
}
