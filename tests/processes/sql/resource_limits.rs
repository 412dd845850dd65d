//! Statements that would overflow the stack, use up the memory or block the threads of a node.

use crate::harness::{Cluster, eventually};
use crate::sql::row_locks::{ask, run};
use crate::sql::statements::connect;
use postgres::{Client, NoTls};

/// A node with little memory and one thread, and a table of 3,000 rows.
fn start() -> (Cluster, Client) {
    start_with_memory("512MiB")
}

fn start_with_memory(limit: &str) -> (Cluster, Client) {
    let settings = [("TRANDB_MEMORY__LIMIT", limit), ("TRANDB_NODE__THREADS", "1")];
    let cluster = Cluster::start_with(
        1,
        &["--partitions", "2"],
        settings.map(|(name, value)| (name, value.to_owned())).into(),
    );
    let mut client = connect(&cluster.nodes[0].ports.postgres);
    run(
        &mut client,
        "CREATE TABLE t (n int PRIMARY KEY, v int); INSERT INTO t SELECT generate_series(1, 3000)",
    );
    (cluster, client)
}

/// Repeats `part` `count` times, and replaces `#` with the number of each repetition.
fn list(part: &str, between: &str, count: usize) -> String {
    (0..count).map(|number| part.replace('#', &number.to_string())).collect::<Vec<_>>().join(between)
}

fn nested(before: &str, inner: &str, behind: &str, depth: usize) -> String {
    [before.repeat(depth), inner.to_owned(), behind.repeat(depth)].concat()
}

/// Computes a value `v` from its previous value, `times` times.
fn repeated(first: &str, next: &str, times: usize) -> String {
    format!(
        "WITH RECURSIVE r (n, v) AS (SELECT 0, {first} UNION ALL SELECT n + 1, {next} FROM r WHERE n < {times}) SELECT max(n) FROM r"
    )
}

#[track_caller]
fn expect(client: &mut Client, statement: &str, answer: &str) {
    assert_eq!(ask(client, statement), answer, "{statement:.200}");
}

#[test]
#[ignore = "ci"]
fn the_deepest_statements_run_and_deeper_ones_are_refused() {
    // The stacks of earlier statements stay resident, and the parser reserves 350 MiB for the longest text.
    let (_cluster, mut client) = start_with_memory("1GiB");
    let mut bound = |max: usize, answer: &str, refusal: &str, make: fn(usize) -> String| {
        expect(&mut client, &make(max), answer);
        expect(&mut client, &make(max + 1), refusal);
    };
    bound(1000, "1000", "54001", |count| format!("SELECT {} FROM t WHERE n = 1", list("n", "+", count)));
    bound(1000, "1", "54001", |count| list("SELECT 1", " UNION ", count));
    bound(60_000, "t", "54001", |count| format!("SELECT {}", list("'t'", " OR ", count)));
    bound(1000, "1", "54001", |count| format!("SELECT 1 FROM {}", list("(SELECT 1) a#", ",", count)));
    bound(1000, "1", "54001", |count| format!("WITH {} SELECT 1", list("a# AS (SELECT 1)", ",", count)));
    bound(1664, "0", "54011", |count| format!("SELECT {}", list("#", ",", count)));
    bound(6, "{}", "54000", |count| format!("SELECT (ARRAY[1]){}", "[1:1]".repeat(count)));
    bound(1000, "2000", "54001", |depth| {
        format!("SELECT length('{}'::jsonb::text)", nested("[", "", "]", depth))
    });
    bound(1000, "1000", "54001", |depth| repeated("'1'::jsonb", "jsonb_build_array(v)", depth));
    expect(&mut client, &format!("SELECT {}", nested("position('1' IN ", "'1'", ")::text", 400)), "1");
    expect(&mut client, &format!("CREATE TABLE u (n int CHECK ({} > 0))", list("n", "+", 19_900)), "54001");
    expect(&mut client, &format!("CREATE TABLE u AS {}", list("(SELECT 1)", " UNION ", 19_900)), "54001");
    expect(&mut client, &format!("SELECT 7 IN ({})", list("-#::int", ",", 30_000)), "f");
}

#[test]
#[ignore = "ci"]
fn a_short_statement_cannot_double_its_plan_again_and_again() {
    let (_cluster, mut client) = start();
    expect(&mut client, &format!("SELECT {}", nested("replace(", "'a'", ", 'a', 'b')", 60)), "b");
    expect(&mut client, &format!("SELECT {}", nested("(", "true", " BETWEEN true AND true)", 40)), "54001");
    expect(&mut client, &format!("SELECT 1 FROM {}", nested("(SELECT *, * FROM ", "t", ") s", 30)), "54011");
    let views: String =
        (0..40).map(|at| format!("CREATE VIEW v{} AS SELECT a.n FROM v{at} a, v{at} b;", at + 1)).collect();
    expect(&mut client, &format!("CREATE VIEW v0 AS SELECT 1 AS n; {views}"), "54001");
}

#[test]
#[ignore = "ci"]
fn a_value_cannot_grow_without_bound() {
    let (_cluster, mut client) = start();
    expect(&mut client, "SELECT octet_length(repeat('x', 67108000))", "67108000");
    for value in [
        "repeat('x', 67108865)",
        "replace(repeat('x', 1000000), 'x', repeat('y', 100000))",
        "regexp_replace(repeat('x', 1000000), 'x', repeat('y', 100000), 'g')",
        r"regexp_replace(repeat('x', 1000000), '.*', repeat('\&', 100000))",
        "array_to_string(ARRAY(SELECT n FROM t), repeat('y', 10000000))",
        "array_replace(ARRAY(SELECT 'a'::text FROM t), 'a', repeat('y', 10000000))::text",
        "string_to_array(repeat('x', 20000000), NULL)",
        &nested("ROW(", "'\"'", ")", 40),
    ] {
        expect(&mut client, &format!("SELECT {value}"), "54000");
    }
    expect(&mut client, &repeated("'x'::text", "v || v", 60), "54000");
}

/// Each statement makes over a gigabyte on a node that may use half of one.
#[test]
#[ignore = "ci"]
fn large_rows_pass_in_small_batches_or_end_at_the_memory_of_the_node() {
    let (_cluster, mut client) = start();
    let large = "repeat('x', 1000000 + n % 1)";
    for rows in [
        format!("(SELECT {large} AS large FROM generate_series(1, 3000) n OFFSET 0) s"),
        format!("(SELECT {large} AS large FROM t OFFSET 0) s"),
        format!("t, LATERAL (SELECT {large} AS large OFFSET 0) s"),
    ] {
        expect(&mut client, &format!("SELECT sum(octet_length(large)) FROM {rows}"), "3000000000");
    }
    expect(&mut client, &format!("SELECT sum(octet_length({large})) FROM t"), "3000000000");
    // No statement counts this memory; only the node's allocator does.
    for statement in [
        format!("SELECT count(m) FROM (SELECT max({large}) AS m FROM t GROUP BY n) s"),
        format!("SELECT {}", list("repeat('x', 10000000)", ",", 200)),
        format!("SELECT 1 IN ({}1)", "1,".repeat(4_000_000)),
    ] {
        let error = client.batch_execute(&statement).expect_err("is too much");
        let detail = error.as_db_error().and_then(|error| error.detail()).unwrap_or_default();
        // A read that has waited until its deadline gives neither reason.
        let is_prompt =
            detail.contains("the statement needs") || detail.ends_with("no memory is being freed");
        assert!(detail.contains("of 512 MiB") && is_prompt, "{statement:.100}: {error:?}");
    }
    expect(&mut client, "SELECT count(*) FROM t", "3000");
}

/// Each statement would keep the node's only thread for many minutes within one call of a function.
#[test]
#[ignore = "ci"]
fn a_long_call_lets_others_work_and_can_be_stopped() {
    let (cluster, mut other) = start();
    for (number, endless) in [
        "repeat('x', 4000000) LIKE '%' || repeat('x', 2000000) || '_y%'",
        "string_to_array(repeat('x', 500000) || 'y', NULL) @> string_to_array(repeat('y', 500000), NULL)",
    ]
    .into_iter()
    .enumerate()
    {
        let mut client = connect(&cluster.nodes[0].ports.postgres);
        run(&mut client, "SET statement_timeout = '1s'");
        expect(&mut client, &format!("SELECT {endless}"), "57014");
        run(&mut client, "RESET statement_timeout");
        let cancel = client.cancel_token();
        let statement = format!("SELECT pg_advisory_lock({number}), {endless}");
        let running = std::thread::spawn(move || ask(&mut client, &statement));
        eventually("the statement runs", || {
            match &*ask(&mut other, &format!("SELECT pg_try_advisory_xact_lock({number})")) {
                "f" => Ok(()),
                _ => Err("not yet"),
            }
        });
        for _ in 0..50 {
            expect(&mut other, "UPDATE t SET v = 1 WHERE n = 1 RETURNING v", "1");
        }
        cancel.cancel_query(NoTls).expect("is sent");
        assert_eq!(running.join().expect("it ends"), "57014");
    }
}

/// Its fragments keep responding, but only with the number of rows that they filtered out.
#[test]
#[ignore = "ci"]
fn a_slow_aggregate_ends_with_its_timeout() {
    let (_cluster, mut client) = start();
    run(&mut client, "INSERT INTO t SELECT generate_series(3001, 30000)");
    run(&mut client, "SET statement_timeout = '1s'");
    expect(&mut client, "SELECT count(*) FROM t WHERE md5(repeat('x', 1000000 + n)) = ''", "57014");
}
