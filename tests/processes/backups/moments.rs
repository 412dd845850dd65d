//! Point-in-time restores equal the source at that moment.

use super::{cli, entries, listed, refused, single_node};
use crate::harness::{Cluster, StopOnDrop, eventually};
use crate::sql::row_locks::{ask, run};
use crate::sql::statements::{connect, try_connect};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use trandb_client::{Batch, Timestamp};
use trandb_runtime::calendar::format_time;

const MOMENTS: usize = 20;

/// Schema changes, one after each moment, over and over.
const CHANGES: [&str; 8] = [
    "CREATE TABLE IF NOT EXISTS side AS SELECT id, balance FROM accounts",
    "CREATE INDEX IF NOT EXISTS by_balance ON accounts (balance)",
    "ALTER TABLE side ADD IF NOT EXISTS note text DEFAULT 'added'",
    "TRUNCATE side",
    "INSERT INTO side (id, balance) SELECT n, n FROM generate_series(1, 1500) n",
    "ALTER TABLE side ALTER balance TYPE numeric",
    "DROP INDEX IF EXISTS by_balance",
    "DROP TABLE IF EXISTS side",
];

fn transfer(addrs: &[String], stop: &AtomicBool, seed: u64) {
    let mut random = StdRng::seed_from_u64(seed);
    while !stop.load(Ordering::Relaxed) {
        let Ok(mut sql) = try_connect(&addrs[random.random_range(0..addrs.len())]) else { continue };
        for _ in 0..20 {
            let (low, high) = (random.random_range(0..10), random.random_range(10..20));
            let amount = random.random_range(-9..10);
            let statements = format!(
                "UPDATE accounts SET balance = balance - {amount} WHERE id = {low};
                 UPDATE accounts SET balance = balance + {amount} WHERE id = {high};
                 INSERT INTO transfers (amount) VALUES ({amount})"
            );
            if sql.batch_execute(&statements).is_err() {
                break;
            }
            std::thread::sleep(Duration::from_millis(10));
        }
    }
}

fn write_keys(client: &trandb_client::blocking::Client, stop: &AtomicBool) {
    for number in (0..).take_while(|_| !stop.load(Ordering::Relaxed)) {
        let key = |offset: u32| format!("k{}", (number * 7 + offset) % 30);
        // The restores are compared with the source at each moment, so a failed write does not matter.
        let _ = client.batch(Batch::new().put(key(0), number.to_string()).put(key(1), "pair").delete(key(2)));
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// The contents of all tables. `begin` selects the snapshot that is read.
fn dump(addr: &str, begin: &str) -> Result<Vec<String>, String> {
    let mut sql = try_connect(addr).map_err(|error| error.to_string())?;
    sql.batch_execute(begin).map_err(|error| format!("{error:?}"))?;
    let dump = [
        "SELECT sum(balance) FROM accounts",
        "SELECT id || ':' || balance FROM accounts ORDER BY balance, id",
        "SELECT id || ':' || amount FROM transfers ORDER BY id",
        "SELECT indexname FROM pg_indexes WHERE tablename = 'accounts' ORDER BY 1",
        "SELECT md5(string_agg(side::text, ' ' ORDER BY side::text)) FROM side",
    ];
    let dump = dump.map(|query| ask(&mut sql, query)).to_vec();
    let is_error = |answer: &String| ["40001", "57P03", "25P02"].contains(&answer.as_str());
    if dump[0] == "2000" && !dump.iter().any(is_error) { Ok(dump) } else { Err(format!("{dump:?}")) }
}

#[test]
#[ignore = "ci"]
fn restores_to_random_moments_equal_the_source_under_transfers_schema_changes_and_kills() {
    let mut source = Cluster::start(3, &["--partitions", "3"]);
    let folder = tempfile::tempdir().expect("a folder");
    let destination = folder.path().display();
    let addrs: Vec<String> = source.nodes.iter().map(|node| node.ports.postgres.clone()).collect();
    run(
        &mut connect(&addrs[0]),
        "CREATE TABLE accounts (id int PRIMARY KEY, balance int); CREATE TABLE transfers (id serial PRIMARY KEY, amount int);
         INSERT INTO accounts SELECT n, 100 FROM generate_series(0, 19) n",
    );
    cli(&source, &format!("backup schedule {destination} --continuous=1s --full-every 4s"));
    eventually("the first backup", || super::try_cli(&source.addrs(), &format!("backup list {destination}")));

    let (stop, mut moments, mut random) = (AtomicBool::new(false), Vec::new(), StdRng::seed_from_u64(44));
    let (client, writer) = (source.client(), source.client());
    std::thread::scope(|scope| {
        let (_stop, stop, addrs) = (StopOnDrop(&stop), &stop, &addrs);
        (0..2).for_each(|seed| drop(scope.spawn(move || transfer(addrs, stop, seed))));
        scope.spawn(move || write_keys(&writer, stop));
        for number in 0..MOMENTS {
            std::thread::sleep(Duration::from_millis(random.random_range(5..250)));
            let (victim, alive) = (number / 7, &addrs[(number / 7 + 1) % 3]);
            match number % 7 {
                2 => source.nodes[victim].kill9(),
                4 => source.nodes[victim].restart(),
                _ => {}
            }
            let now = eventually("a write", || client.put("clock", "tick")).version;
            let at = Timestamp::from_millis(now.millis());
            let begin = format!("SET trandb.as_of = '{}'", format_time(at));
            moments.push((at, eventually("the source", || dump(alive, &begin)), entries(&client, Some(at))));
            eventually("a schema change", || {
                try_connect(alive)?.batch_execute(CHANGES[number % CHANGES.len()])
            });
        }
    });
    // A scheduled backup may finish first.
    eventually("a last backup", || super::try_cli(&source.addrs(), &format!("backup create {destination}")));
    assert!(cli(&source, &format!("backup verify {destination}")).contains("are intact"));
    let fulls =
        listed(&source, &format!("backup list {destination}")).into_iter().filter(|it| it["kind"] == "full");
    assert!(fulls.count() > 1);
    drop(source);

    for (number, (at, tables, keys)) in moments.iter().enumerate() {
        let target =
            if number == MOMENTS - 1 { Cluster::start(3, &["--partitions", "5"]) } else { single_node() };
        if number == 0 {
            refused(&target, &format!("restore {destination} --at 2020-01-01T00:00:00Z"), "no backup covers");
            refused(
                &target,
                &format!("restore {destination} --at 2200-01-01T00:00:00Z"),
                "the latest moment",
            );
        }
        cli(&target, &format!("restore {destination} --at {}", format_time(*at)));
        let addr = &target.nodes.last().expect("a node").ports.postgres;
        assert_eq!(dump(addr, "BEGIN").as_ref(), Ok(tables), "moment {number}");
        assert_eq!(entries(&target.client(), None), *keys, "moment {number}");
        // The sequence continues after all restored values.
        run(&mut connect(addr), "INSERT INTO transfers (amount) VALUES (0)");
    }
    assert!(
        moments.windows(2).filter(|pair| pair[0].1[2] != pair[1].1[2]).count() > MOMENTS / 2,
        "few transfers ran"
    );
}
