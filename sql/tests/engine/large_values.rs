//! Large values are read and written only by the statements that use them, and none outlives its row.

use crate::harness::{run, shown};
use crate::memory::Memory;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use trandb_sql::session::{Session, Shared};
use trandb_sql::value::Value;

fn session_on(memory: &Memory) -> Session {
    let shared = Shared::new(Arc::new(memory.clone()), Arc::default(), 64 << 20);
    Session::new(Arc::new(shared), "trandb", 1)
}

/// Runs a statement. Returns how many large values it reads and writes, and how many are stored then.
fn work(session: &mut Session, memory: &Memory, text: &str) -> (u64, u64, usize) {
    let [reads, writes] = &*memory.large_accesses;
    let before = [reads, writes].map(|count| count.load(Ordering::Relaxed));
    run(session, text).expect(text);
    (
        reads.load(Ordering::Relaxed) - before[0],
        writes.load(Ordering::Relaxed) - before[1],
        memory.large_values(),
    )
}

#[test]
fn statements_touch_only_the_values_that_they_use() {
    let memory = Memory::default();
    let mut session = session_on(&memory);
    for (text, expected) in [
        ("CREATE TABLE owners AS SELECT 1 AS id", (0, 0, 0)),
        ("ALTER TABLE owners ADD PRIMARY KEY (id)", (0, 0, 0)),
        (
            "CREATE TABLE t (id int PRIMARY KEY, n int, owner int REFERENCES owners ON DELETE CASCADE, doc text)",
            (0, 0, 0),
        ),
        ("INSERT INTO t SELECT g, g, 1, repeat('x', 9000) FROM generate_series(1, 30) g", (0, 30, 30)),
        ("SELECT sum(n) FROM t", (0, 0, 30)),
        ("SELECT doc FROM t WHERE id = 1", (1, 0, 30)),
        ("SELECT doc FROM t WHERE n = 29", (1, 0, 30)),
        ("SELECT max(doc) FROM t WHERE n > 28", (2, 0, 30)),
        ("SELECT n FROM t WHERE id = 1 FOR UPDATE", (0, 0, 30)),
        ("SELECT n FROM t WHERE n < 9 FOR UPDATE", (0, 0, 30)),
        ("UPDATE t SET n = n + 1 WHERE id = 1", (0, 0, 30)),
        ("UPDATE t SET n = u.n + 1 FROM t u WHERE u.id = t.id", (0, 0, 30)),
        ("INSERT INTO t VALUES (1) ON CONFLICT (id) DO UPDATE SET n = t.n + 1", (0, 0, 30)),
        ("MERGE INTO t USING owners ON owner = owners.id WHEN MATCHED THEN UPDATE SET n = 0", (0, 0, 30)),
        ("UPDATE t SET id = 100 WHERE id = 1", (0, 0, 30)),
        ("CREATE INDEX ON t (n)", (0, 0, 30)),
        ("ANALYZE t", (0, 0, 30)),
        ("UPDATE t SET n = length(doc) WHERE id = 2", (1, 0, 30)),
        ("UPDATE t SET doc = repeat('y', 9000) WHERE id = 2", (0, 1, 30)),
        ("UPDATE t SET doc = 'small' WHERE id = 2", (0, 0, 29)),
        ("DELETE FROM t WHERE id < 10", (0, 0, 22)),
        ("ALTER TABLE t ALTER n TYPE numeric", (22, 22, 22)),
        ("ALTER TABLE t DROP doc", (0, 0, 22)),
        ("UPDATE t SET n = 1 WHERE id < 20", (0, 0, 12)),
        ("DELETE FROM owners", (0, 0, 0)),
    ] {
        assert_eq!(work(&mut session, &memory, text), expected, "{text}");
    }
}

#[test]
fn inline_values_move_with_their_next_update() {
    let memory = Memory::default();
    let mut session = session_on(&memory);
    run(&mut session, "CREATE TABLE t (id int PRIMARY KEY, n int, doc text)").expect("is created");
    memory.put_old_row("t", &[Value::Int(1), Value::Int(0), Value::text("x".repeat(9000))]);

    assert_eq!(work(&mut session, &memory, "UPDATE t SET n = 1"), (0, 1, 1));
    assert_eq!(shown(&mut session, "SELECT n, length(doc) FROM t"), "1|9000\n");
}

#[test]
fn a_row_that_moves_to_another_partition_takes_its_value_along() {
    let memory = Memory::default();
    let mut session = session_on(&memory);
    for text in [
        "CREATE TABLE t (k int, doc text) PARTITION BY LIST (k)",
        "CREATE TABLE t1 PARTITION OF t FOR VALUES IN (1, 2)",
        "CREATE TABLE t2 PARTITION OF t DEFAULT",
        "INSERT INTO t VALUES (1, repeat('x', 9000))",
    ] {
        run(&mut session, text).expect(text);
    }
    assert_eq!(work(&mut session, &memory, "UPDATE t SET k = 2"), (0, 0, 1));
    assert_eq!(work(&mut session, &memory, "UPDATE t SET k = 3"), (1, 1, 1));
    assert_eq!(work(&mut session, &memory, "TRUNCATE t2"), (0, 0, 0));
}

#[test]
fn records_are_joined_by_hash() {
    let mut session = session_on(&Memory::default());
    for text in ["CREATE TABLE l (a int, b text)", "CREATE TABLE r (a int, b text)"] {
        run(&mut session, text).expect(text);
    }
    for query in ["l x JOIN l y ON x = y", "l JOIN r ON l = r", "l WHERE EXISTS (SELECT FROM r WHERE l = r)"]
    {
        let plan = shown(&mut session, &format!("EXPLAIN SELECT count(*) FROM {query}"));
        assert!(plan.contains("Hash"), "{plan}");
    }
}
