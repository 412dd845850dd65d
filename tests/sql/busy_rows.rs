//! Rows whose locks pass to the next writer while the previous commit is still being replicated.

use crate::backups::cli;
use crate::harness::{Cluster, Node, eventually, within};
use crate::sql::row_locks::{ask, pid, run, wait_for_blockers};
use crate::sql::statements::connect;
use crate::sql::states::{evict, evicting_cluster, split};
use postgres::Client;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::scope;
use std::time::Duration;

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

const EARLY_LOCKS: &str = "trandb_txn_early_locks_total";

/// How long a statement must go without an answer to count as waiting.
const SILENCE: Duration = Duration::from_millis(150);

/// The followers may pause for this long without an election.
const PAUSE_MAX: Duration = Duration::from_secs(2);

fn early_locks(cluster: &Cluster) -> f64 {
    cluster.nodes.iter().map(|node| node.metric(EARLY_LOCKS, &[])).sum()
}

/// One partition, whose leader's lease outlasts a short pause of both followers.
fn start() -> Cluster {
    let timeouts = [("TRANDB_RAFT__ELECTION_MIN_MS", "4000"), ("TRANDB_RAFT__ELECTION_MAX_MS", "4500")];
    let cluster =
        Cluster::start_with(3, &["--partitions", "1"], timeouts.map(|(name, ms)| (name, ms.into())).into());
    cluster.wait_voters(3);
    cluster.wait_spread();
    run(&mut connect(&cluster.nodes[0].ports.postgres), SCHEMA);
    cluster
}

fn leader(cluster: &Cluster) -> &Node {
    let leads = |node: &&Node| node.metric("trandb_raft_is_leader", &["partition=\"1\""]) > 0.0;
    eventually("a leader", || cluster.nodes.iter().find(leads).ok_or("none"))
}

fn await_early_lock(node: &Node, before: f64) {
    eventually("an early lock", || (node.metric(EARLY_LOCKS, &[]) > before).then_some(()).ok_or("none"));
}

/// They continue when this is dropped.
struct PausedFollowers<'a>(Vec<&'a Node>);

impl<'a> PausedFollowers<'a> {
    fn of(cluster: &'a Cluster, leader: &Node) -> Self {
        let followers = cluster.nodes.iter().filter(|node| node.ports.postgres != leader.ports.postgres);
        Self(followers.inspect(|node| node.sigstop()).collect())
    }
}

impl Drop for PausedFollowers<'_> {
    fn drop(&mut self) {
        self.0.iter().for_each(|node| node.sigcont());
    }
}

/// Runs `work` in a session of the leader, while the commit of `predecessor` waits for the stopped followers. Returns whether `work` has
/// ended in that time, and its result.
fn behind(
    cluster: &Cluster,
    predecessor: &str,
    work: impl FnOnce(&mut Client) -> String + Send,
) -> (bool, String) {
    behind_for(cluster, predecessor, SILENCE, work)
}

/// The same for a pause of this length after the early lock. It ends as soon as `work` does.
fn behind_for(
    cluster: &Cluster,
    predecessor: &str,
    pause: Duration,
    work: impl FnOnce(&mut Client) -> String + Send,
) -> (bool, String) {
    let leader = leader(cluster);
    let [mut first, mut second, mut probe] = [(); 3].map(|()| connect(&leader.ports.postgres));
    run(&mut first, &format!("BEGIN; {predecessor}"));
    run(&mut second, "BEGIN");

    let outcome = scope(|scope| {
        let paused = PausedFollowers::of(cluster, leader);
        scope.spawn(|| run(&mut first, "COMMIT"));
        // Every predecessor writes this row, so this returns once its commit is pending.
        run(&mut probe, "BEGIN; UPDATE totals SET n = n WHERE id = 1; ROLLBACK");
        let before = leader.metric(EARLY_LOCKS, &[]);
        let working = scope.spawn(|| work(&mut second));
        await_early_lock(leader, before);
        let has_ended = within(pause, || working.is_finished().then_some(()).ok_or(())).is_ok();
        drop(paused);
        (has_ended, working.join().expect("the session ends"))
    });
    run(&mut second, "COMMIT");
    outcome
}

#[test]
#[ignore = "ci"]
fn only_the_row_count_of_a_write_returns_before_the_predecessor_has_committed() {
    let cluster = start();
    let mut client = connect(&cluster.nodes[0].ports.postgres);
    let count =
        |statement: &str, client: &mut Client| client.execute(statement, &[]).expect(statement).to_string();
    for write in [SELL, UPSERT, &format!("{SELL} AND sold >= 0")] {
        assert_eq!(
            behind_for(&cluster, SELL, PAUSE_MAX, |client| count(write, client)),
            (true, "1".to_owned()),
            "{write}"
        );
    }
    assert_eq!(ask(&mut client, AUDIT), "6 6 6");
    run(&mut client, "DELETE FROM seats; UPDATE shows SET sold = 4 WHERE id = 1");

    // Each follows one further sale.
    for (statement, expected) in [
        (format!("{SELL} RETURNING sold"), "6"),
        ("SELECT sold FROM shows WHERE id = 1 FOR UPDATE".to_owned(), "7"),
        (format!("{SELL} AND sold = 7"), ""),
        ("UPDATE shows SET sold = 1 / (sold - 9) WHERE id = 1".to_owned(), "22012"),
        (format!("{SELL}; SELECT count(*) FROM seats"), "8"),
        (format!("{SELL}; SELECT seat FROM seats WHERE show = 1 AND seat = 12"), "12"),
        (format!("{SELL}; INSERT INTO seats VALUES (1, 14)"), "23505"),
        (format!("SAVEPOINT s; {SELL}; ROLLBACK TO s"), ""),
        ("UPDATE totals SET n = n WHERE id = 1; SHOW server_encoding".to_owned(), "UTF8"),
        (format!("{SELL} AND sold >= 0; DO $$ BEGIN PERFORM pg_advisory_lock(1); END $$"), ""),
    ] {
        assert_eq!(
            behind(&cluster, SELL, |client| ask(client, &statement)),
            (false, expected.to_owned()),
            "{statement}"
        );
    }

    run(
        &mut client,
        "CREATE FUNCTION tell() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE NOTICE '%', NEW.n; RETURN NULL; END $$;
        CREATE TRIGGER tell AFTER UPDATE ON totals FOR EACH ROW EXECUTE FUNCTION tell()",
    );
    assert_eq!(behind(&cluster, SELL, |client| count(SELL, client)), (false, "1".to_owned()));
    assert_eq!(ask(&mut client, AUDIT), "20 17 23");
}

#[test]
#[ignore = "ci"]
fn timeouts_end_the_wait_for_a_predecessor() {
    let cluster = start();
    for (setting, state) in [("lock_timeout", "55P03"), ("statement_timeout", "57014")] {
        for savepoint in ["", "SAVEPOINT s"] {
            let work = |client: &mut Client| {
                run(client, &format!("{savepoint}; SET {setting} = 200"));
                ask(client, &format!("{SELL} RETURNING sold"))
            };
            assert_eq!(
                behind_for(&cluster, SELL, PAUSE_MAX, work),
                (true, state.to_owned()),
                "{setting} {savepoint}"
            );
        }
    }
}

#[test]
#[ignore = "ci"]
fn a_successor_can_take_a_unique_value_that_its_predecessor_has_freed() {
    let cluster = start();
    let free = "UPDATE totals SET n = n + 1 WHERE id = 1; UPDATE shows SET code = 20, sold = 1 WHERE id = 2";
    let take = "UPDATE totals SET n = n + 1 WHERE id = 1; INSERT INTO shows VALUES (3, 0, 2) RETURNING id";
    assert_eq!(behind(&cluster, free, |client| ask(client, take)).1, "3");
}

#[test]
#[ignore = "ci"]
fn a_successor_maintains_an_index_that_was_added_while_it_waited() {
    let cluster = start();
    let leader = leader(&cluster);
    let [mut admin, mut builder, mut first, mut second] = [(); 4].map(|()| connect(&leader.ports.postgres));
    let mut others = [(); 9].map(|()| connect(&leader.ports.postgres));
    let raise = "UPDATE totals SET n = n + 1 WHERE id = 1";
    run(&mut admin, "CREATE TABLE others (id int PRIMARY KEY)");
    run(&mut first, &format!("BEGIN; {raise}"));
    let [first_pid, second_pid, builder_pid] = [&mut first, &mut second, &mut builder].map(pid);
    scope(|scope| {
        scope.spawn(|| run(&mut second, raise));
        wait_for_blockers(&mut admin, &second_pid, &[&first_pid]);
        scope.spawn(|| run(&mut builder, "CREATE UNIQUE INDEX CONCURRENTLY ON totals (n)"));
        let is_waiting = format!("SELECT {first_pid} = ANY (pg_blocking_pids({builder_pid}))");
        eventually("the index is built", || (ask(&mut admin, &is_waiting) == "t").then_some(()).ok_or("no"));
        run(&mut first, "UPDATE totals SET n = n WHERE id = 1");

        // These fill the entries in flight, so the predecessor stays in the queue, where no read waits for it.
        let _paused = PausedFollowers::of(&cluster, leader);
        for (id, other) in others.iter_mut().enumerate() {
            scope.spawn(move || run(other, &format!("INSERT INTO others VALUES ({id})")));
            std::thread::sleep(SILENCE / 10);
        }
        scope.spawn(|| run(&mut first, "COMMIT"));
        await_early_lock(leader, 0.0);
        std::thread::sleep(SILENCE);
    });
    assert_eq!(
        ask(&mut admin, "INSERT INTO totals VALUES (2, 1), (3, 0); SELECT n FROM totals ORDER BY n"),
        "0 1 2"
    );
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
    let cluster = start();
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
