//! A standby keeps following while it and its primary are upgraded, in either order. A single node finalizes when it starts.

use super::rolling_upgrade::{point, programs, stop_in_order, through};
use crate::backups::{cli, try_cli};
use crate::cluster::standby::catch_up;
use crate::harness::{Cluster, Ports, eventually};
use crate::sql::row_locks::{ask, run};
use crate::sql::statements::connect;
use tempfile::TempDir;

/// A node that starts with the previous release.
struct Site {
    cluster: Cluster,
    folder: TempDir,
}

impl Site {
    fn start() -> Self {
        let ([previous, _], folder) = (programs(), tempfile::tempdir().expect("a folder"));
        let link = folder.path().join("node");
        point(&link, &previous);
        let cluster =
            Cluster::start_on(vec![(Ports::free(1).remove(0), through(&link))], &["--partitions", "2"]);
        Self { cluster, folder }
    }

    fn upgrade(&mut self) {
        let [_, current] = programs();
        stop_in_order(&mut self.cluster.nodes[0]);
        point(&self.folder.path().join("node"), &current);
        self.cluster.nodes[0].restart();
        eventually("finalizing", || try_cli(&self.cluster.addrs(), "cluster upgrade finalize --yes"));
    }

    fn sql(&self) -> postgres::Client {
        connect(&self.cluster.nodes[0].ports.postgres)
    }

    fn follow(&self, primary: &Self) {
        cli(&self.cluster, &format!("standby start {} --plaintext", primary.cluster.addrs()));
    }
}

/// Creates a table and changes its rows, which the standby must then have.
fn check_follows(primary: &Site, standby: &Site, table: &str) {
    run(
        &mut primary.sql(),
        &format!("CREATE TABLE {table} (id serial PRIMARY KEY, n int); CREATE INDEX ON {table} (n)"),
    );
    run(
        &mut primary.sql(),
        &format!("INSERT INTO {table} (n) VALUES (1), (2); UPDATE {table} SET n = n * 10"),
    );
    catch_up(&primary.cluster, &standby.cluster);
    assert_eq!(ask(&mut standby.sql(), &format!("SELECT id + n FROM {table} ORDER BY id")), "11 22");
}

#[test]
#[ignore = "long/upgrade: needs the previous release's program"]
fn a_standby_that_is_upgraded_first_keeps_following() {
    let (mut primary, mut standby) = (Site::start(), Site::start());
    cli(&standby.cluster, "role grant app read default/pay/");
    cli(&primary.cluster, "role grant app read default/shop/");
    standby.follow(&primary);
    check_follows(&primary, &standby, "before");

    standby.upgrade();
    check_follows(&primary, &standby, "during");
    eventually("the primary's roles", || match cli(&standby.cluster, "role list") {
        roles if roles == cli(&primary.cluster, "role list") => Ok(()),
        roles => Err(roles),
    });
    cli(&standby.cluster, "standby resync --yes");

    primary.upgrade();
    check_follows(&primary, &standby, "after");
    assert!(cli(&standby.cluster, "standby promote --yes").contains("all that it had acknowledged"));
}

#[test]
#[ignore = "long/upgrade: needs the previous release's program"]
fn a_standby_that_is_upgraded_last_keeps_following() {
    let (mut primary, mut standby) = (Site::start(), Site::start());
    standby.follow(&primary);
    check_follows(&primary, &standby, "before");

    primary.upgrade();
    cli(&primary.cluster, "cluster policy set --replicas 1");
    check_follows(&primary, &standby, "during");
    run(&mut primary.sql(), "CREATE FUNCTION twice(n int) RETURNS int LANGUAGE sql AS 'SELECT 2 * n'");
    run(
        &mut primary.sql(),
        "CREATE VIEW doubled AS SELECT twice(n) FROM during WHERE trandb_log_bytes('0/0', '0/0') = 0",
    );
    catch_up(&primary.cluster, &standby.cluster);
    assert_eq!(ask(&mut standby.sql(), "SELECT * FROM doubled ORDER BY 1"), "20 40");

    standby.upgrade();
    check_follows(&primary, &standby, "after");
    assert_eq!(ask(&mut standby.sql(), "SELECT * FROM doubled ORDER BY 1"), "20 40");
}
