//! Local indexes: their entries are written with their rows, and read from all partitions.

use crate::backups::cli;
use crate::harness::{Cluster, StopOnDrop, eventually};
use crate::sql::row_locks::{ask, run};
use crate::sql::statements::connect;
use crate::sql::states::{evict, evicting_cluster, restart, sign_in, split};
use crate::sql::tokens::{TWO_PHASE_COMMITS, increase};
use postgres::Client;
use std::sync::atomic::{AtomicBool, Ordering};

const SCHEMA: &str = "CREATE TABLE events (shop text, id int, made timestamptz, kind int, note text, PRIMARY KEY (shop, id));
    CREATE INDEX by_time ON events (made DESC) INCLUDE (note);
    CREATE INDEX by_kind ON events (kind, lower(note)) WITH (placement = local);
    CREATE INDEX by_note ON events USING hash (note) WITH (placement = 'local');
    INSERT INTO events SELECT 'shop/' || n % 17, n, timestamptz '2030-01-01' + n / 3 * interval '1 min', n % 7, 'Note ' || n % 500
        FROM generate_series(1, 3000) n";

/// Each with the index that it reads.
const QUERIES: [(&str, &str); 5] = [
    ("by_time", "SELECT shop || id FROM events WHERE made > '2030-01-01 16:20' ORDER BY made, id"),
    ("by_time", "SELECT note FROM events WHERE made = '2030-01-01 02:00' ORDER BY note"),
    ("by_time", "SELECT made FROM events ORDER BY made DESC LIMIT 40"),
    (
        "by_kind",
        "SELECT id FROM events WHERE kind = 3 AND lower(note) BETWEEN 'note 30' AND 'note 32' ORDER BY id",
    ),
    ("by_note", "SELECT id FROM events WHERE note = 'Note 7' ORDER BY id"),
];

fn assert_indexes_agree(client: &mut Client) {
    run(client, "CREATE TABLE unindexed AS SELECT * FROM events");
    for (index, query) in QUERIES {
        let expected = ask(client, &query.replace("events", "unindexed"));
        assert!(ask(client, &format!("EXPLAIN {query}")).contains(index), "{query}");
        assert!(expected.len() > 5 && ask(client, query) == expected, "{query}");
    }
    run(client, "DROP TABLE unindexed");
}

fn insert(id: i32) -> String {
    format!(
        "INSERT INTO events VALUES ('shop/{}', {id}, timestamptz '2030-01-01' + {id} * interval '1 s', {id} % 7, 'Note {id}')",
        id % 17
    )
}

fn tokens_of_insert(client: &mut Client) -> String {
    let plan = ask(client, &format!("EXPLAIN (TOKENS) {}", insert(0)));
    plan.split_once("Tokens: ").expect(&plan).1.to_owned()
}

#[test]
#[ignore = "ci"]
fn entries_commit_with_their_rows_and_change_placement_online() {
    let cluster = Cluster::start(3, &["--partitions", "6"]);
    cluster.wait_spread();
    let mut client = connect(&cluster.nodes[0].ports.postgres);
    run(&mut client, SCHEMA);
    run(&mut client, "COMMENT ON INDEX by_time IS 'newest first'; ANALYZE events");
    assert_eq!(tokens_of_insert(&mut client), "one");
    let mut commits = |ids: std::ops::Range<i32>| {
        increase(&cluster, TWO_PHASE_COMMITS, || ids.for_each(|id| run(&mut client, &insert(id))))
    };
    assert!(commits(4000..4030) <= 1.0);

    let stop = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let _stop = StopOnDrop(&stop);
        scope.spawn(|| {
            let mut writer = connect(&cluster.nodes[1].ports.postgres);
            for id in (5000..).take_while(|_| !stop.load(Ordering::Relaxed)) {
                run(&mut writer, &insert(id));
                run(&mut writer, &format!("UPDATE events SET made = made + '1 h', shop = 'moved' WHERE shop = 'shop/{}' AND id = {}", id % 17, id - 17));
                std::thread::sleep(std::time::Duration::from_millis(10));
            }
        });
        run(&mut client, "ALTER INDEX by_time SET (placement = global)");
        assert_eq!(tokens_of_insert(&mut client), "several (by_time does not begin like the primary key)");
        run(&mut client, "ALTER INDEX by_time RESET (placement)");
        run(&mut client, "ALTER INDEX by_kind SET (placement = global)");
        run(&mut client, "ALTER INDEX by_kind SET (placement = local, fillfactor = 70)");
    });
    assert_eq!(tokens_of_insert(&mut client), "one");
    assert_eq!(ask(&mut client, "SELECT obj_description('by_time'::regclass)"), "newest first");
    assert_eq!(
        ask(&mut client, "SELECT reloptions FROM pg_class WHERE relname = 'by_kind'"),
        "{placement=local,fillfactor=70}"
    );
    assert_indexes_agree(&mut client);
}

#[test]
#[ignore = "ci"]
fn entries_survive_splits_eviction_rewrites_and_a_restore() {
    let mut cluster = evicting_cluster(3);
    let mut client = connect(&cluster.nodes[0].ports.postgres);
    run(&mut client, SCHEMA);
    split(&cluster);
    run(&mut client, "DELETE FROM events WHERE id % 5 = 1; ALTER TABLE events ALTER id TYPE bigint");
    split(&cluster);
    evict(&cluster);
    assert_indexes_agree(&mut client);

    let folder = tempfile::tempdir().expect("a folder");
    cli(&cluster, &format!("backup create {}", folder.path().display()));
    cli(&cluster, &format!("restore {} --database trandb --as copy", folder.path().display()));
    restart(&mut cluster);
    let mut copy = sign_in(&cluster.nodes[1], "trandb", "copy");
    eventually("a write", || copy.batch_execute(&format!("{} ON CONFLICT DO NOTHING", insert(4000))));
    assert_indexes_agree(&mut copy);
}

#[test]
fn only_a_plain_index_can_be_local() {
    let cluster = Cluster::single(&[]);
    let mut client = connect(&cluster.nodes[0].ports.postgres);
    run(
        &mut client,
        "CREATE TABLE t (id int PRIMARY KEY, made timestamp, tags int[]);
         CREATE TABLE ordered (id int PRIMARY KEY, made timestamp) WITH (placement = range);
         CREATE TABLE parts (id int, made timestamp) PARTITION BY RANGE (id);
         CREATE TABLE part PARTITION OF parts FOR VALUES FROM (0) TO (9);
         CREATE INDEX parts_by_time ON parts (made);
         INSERT INTO parts VALUES (1, '2030-01-01')",
    );
    for (statement, state) in [
        ("CREATE UNIQUE INDEX ON t (made) WITH (placement = local)", "0A000"),
        ("ALTER TABLE t ADD UNIQUE (made) WITH (placement = local)", "0A000"),
        ("ALTER TABLE t ADD EXCLUDE (made WITH =) WITH (placement = local)", "0A000"),
        ("ALTER INDEX t_pkey SET (placement = local)", "0A000"),
        ("CREATE INDEX ON t USING gin (tags) WITH (placement = local)", "0A000"),
        ("CREATE INDEX ON ordered (made) WITH (placement = local)", "0A000"),
        ("CREATE INDEX ON t (made) WITH (placement = near)", "22023"),
    ] {
        assert_eq!(ask(&mut client, statement), state, "{statement}");
    }

    run(
        &mut client,
        "CREATE INDEX ON t (made) WITH (placement = local); CREATE TABLE copied (LIKE t INCLUDING ALL) WITH (placement = range)",
    );
    assert_eq!(ask(&mut client, "SELECT tablename FROM pg_indexes WHERE indexdef LIKE '%local%'"), "t");

    let local = || cli(&cluster, "keyspace list").matches("local").count();
    let before = local();
    run(&mut client, "ALTER INDEX parts_by_time SET (placement = global)");
    eventually("the drop of the local entries", || if local() < before { Ok(()) } else { Err(before) });
    run(
        &mut client,
        "CREATE TABLE later PARTITION OF parts FOR VALUES FROM (9) TO (20); INSERT INTO parts VALUES (10, '2030-01-01')",
    );
    assert_eq!(ask(&mut client, "SELECT id FROM parts WHERE made = '2030-01-01' ORDER BY id"), "1 10");
}
