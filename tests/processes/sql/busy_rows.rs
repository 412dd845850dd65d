//! Rows whose locks pass to the next writer while the previous commit is still being replicated.
//! The scenario `predecessors` of the simulation checks which statements wait.

use crate::backups::cli;
use crate::harness::{Cluster, Node, eventually};
use crate::sql::row_locks::{ask, run};
use crate::sql::statements::connect;
use crate::sql::states::{evict, evicting_cluster, split};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::scope;

const SCHEMA: &str = "
    CREATE TABLE shows (id int PRIMARY KEY, sold int NOT NULL CHECK (sold < 1000000), code int UNIQUE);
    CREATE INDEX ON shows (sold);
    CREATE TABLE seats (show int REFERENCES shows, seat int, PRIMARY KEY (show, seat));
    CREATE TABLE totals (id int PRIMARY KEY, n int);
    INSERT INTO shows VALUES (1, 0, 1), (2, 0, 2);
    INSERT INTO totals VALUES (1, 0);
    CREATE FUNCTION sell() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
        INSERT INTO seats VALUES (NEW.id, NEW.sold); UPDATE totals SET n = n + 1 WHERE id = 1; RETURN NULL; END $$;
    CREATE TRIGGER sell AFTER UPDATE ON shows FOR EACH ROW EXECUTE FUNCTION sell();
    CREATE FUNCTION book() RETURNS void LANGUAGE sql AS 'UPDATE shows SET sold = sold + 1 WHERE id = 1'";

const SELL: &str = "UPDATE shows SET sold = sold + 1 WHERE id = 1";

const UPSERT: &str = "INSERT INTO shows VALUES (1, 0) ON CONFLICT (id) DO UPDATE SET sold = shows.sold + 1";

const AUDIT: &str = "SELECT concat_ws(' ', sold, (SELECT count(*) FROM seats), (SELECT n FROM totals)) FROM shows WHERE id = 1";

fn early_locks(cluster: &Cluster) -> f64 {
    cluster.nodes.iter().map(|node| node.metric("trandb_txn_early_locks_total", &[])).sum()
}

fn leader(cluster: &Cluster) -> &Node {
    let leads = |node: &&Node| node.metric("trandb_raft_is_leader", &["partition=\"1\""]) > 0.0;
    eventually("a leader", || cluster.nodes.iter().find(leads).ok_or("none"))
}

/// Ends the clients even if the test fails.
struct SetOnDrop<'a>(&'a AtomicBool);

impl Drop for SetOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Sells seats through all nodes while `meanwhile` runs. No statement may fail, and each sale must count once.
fn sell_during(cluster: &Cluster, meanwhile: impl FnOnce()) {
    let statements = [SELL, UPSERT, "SELECT book()", &format!("BEGIN; {SELL}; COMMIT")];
    let is_over = AtomicBool::new(false);
    let sell = |number: usize| {
        let mut client = connect(&cluster.nodes[number % cluster.nodes.len()].ports.postgres);
        let sales = statements.iter().cycle().skip(number).take_while(|_| !is_over.load(Ordering::Relaxed));
        sales.map(|statement| run(&mut client, statement)).count()
    };
    let sold: usize = scope(|scope| {
        let sellers: Vec<_> = (0..9).map(|number| scope.spawn(move || sell(number))).collect();
        let stop = SetOnDrop(&is_over);
        eventually("early locks", || (early_locks(cluster) > 20.0).then_some(()).ok_or("few"));
        meanwhile();
        drop(stop);
        sellers.into_iter().map(|seller| seller.join().expect("no sale fails")).sum()
    });
    assert_eq!(ask(&mut connect(&cluster.nodes[0].ports.postgres), AUDIT), format!("{sold} {sold} {sold}"));
}

#[test]
#[ignore = "ci"]
fn planned_moves_and_splits_fail_no_transaction_of_a_chain() {
    let cluster = Cluster::start(3, &["--partitions", "1"]);
    cluster.wait_voters(3);
    cluster.wait_spread();
    run(&mut connect(&cluster.nodes[0].ports.postgres), SCHEMA);
    sell_during(&cluster, || {
        let first = leader(&cluster).ports.postgres.clone();
        let id = cluster.nodes[0]
            .view()
            .partitions
            .last()
            .and_then(|partition| partition.leader)
            .expect("there is a leader");
        cli(&cluster, &format!("cluster drain {id}"));
        eventually("another leader", || {
            (leader(&cluster).ports.postgres != first).then_some(()).ok_or("the same")
        });
        split(&cluster);
    });
}

#[test]
#[ignore = "ci"]
fn chains_continue_while_rows_are_evicted() {
    let cluster = evicting_cluster(1);
    run(&mut connect(&cluster.nodes[0].ports.postgres), SCHEMA);
    sell_during(&cluster, || (0..5).for_each(|_| evict(&cluster)));
}
