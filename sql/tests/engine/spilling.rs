//! Queries over more rows than a statement may have in memory answer what they answer where there is room.

use super::harness::{run, shared, shown};
use std::sync::Arc;
use trandb_sql::session::Session;

/// Two sessions: one whose statements have a megabyte of memory, and one whose statements have enough.
struct Sessions {
    tight: Session,
    roomy: Session,
}

impl Sessions {
    fn new() -> Self {
        let session = |bytes| Session::new(Arc::new(shared(bytes)), "trandb", 1);
        Self { tight: session(1 << 20), roomy: session(1 << 30) }
    }

    /// Asks both, and makes sure that the answer begins like this.
    fn ask(&mut self, query: &str, answer: &str) {
        let found = shown(&mut self.roomy, query);
        assert!(found.starts_with(answer), "in memory: {query}: {found}");
        assert_eq!(shown(&mut self.tight, query), found, "on disk: {query}");
    }
}

#[test]
#[ignore = "long/components: takes a minute"]
fn sets_of_rows_beyond_memory() {
    let mut sessions = Sessions::new();
    // 30,000 rows, of which 10,000 are there twice, and 25,000 rows, of which 5,000 are there three times.
    let left = "SELECT n % 20000 AS n, repeat('x', 40) AS t FROM generate_series(0, 29999) AS n";
    let right = "SELECT 15000 + n % 15000, repeat('x', 40) FROM generate_series(0, 34999) AS n";
    for (operation, answer) in [
        ("UNION ALL", "65000|1012467500\n"),
        ("UNION", "30000|449985000\n"),
        ("INTERSECT", "5000|87497500\n"),
        ("INTERSECT ALL", "5000|87497500\n"),
        ("EXCEPT", "15000|112492500\n"),
        ("EXCEPT ALL", "25000|162487500\n"),
    ] {
        sessions.ask(&format!("SELECT count(*), sum(n) FROM ({left} {operation} {right}) AS s"), answer);
        sessions.ask(&format!("{left} {operation} {right} ORDER BY n, t LIMIT 3 OFFSET 4500"), "");
    }
}

#[test]
fn the_first_rows_of_many() {
    let mut sessions = Sessions::new();
    let rows = "SELECT DISTINCT ON (k) k, n, repeat('x', 40) AS t FROM (SELECT n, n * 7919 % 20011 AS k FROM generate_series(1, 40000) AS n) AS r";
    sessions.ask(&format!("SELECT count(*), sum(k) FROM ({rows}) AS d"), "20011|200210055\n");
    sessions.ask(&format!("SELECT count(*), sum(n) FROM ({rows} ORDER BY k, n DESC) AS d"), "20011|");
}

#[test]
fn sorts_groups_and_joins_beyond_memory() {
    let mut sessions = Sessions::new();
    let rows =
        "(SELECT n, (n * 7919) % 20011 AS k, repeat('x', 20) AS t FROM generate_series(1, 40000) AS n) AS r";
    let others = "(SELECT nullif(m, 7) AS m, repeat('y', 30) AS t FROM generate_series(-3, 20006) AS m) AS o";
    for (query, answer) in [
        (
            format!("SELECT k, n, t FROM {rows} ORDER BY k, n DESC LIMIT 3 OFFSET 39990"),
            "20006|34867|xxxxxxxxxxxxxxxxxxxx\n",
        ),
        (
            format!(
                "SELECT count(*), sum(c), max(c) FROM (SELECT k, t, count(*) AS c FROM {rows} GROUP BY k, t) AS g"
            ),
            "20011|40000|2\n",
        ),
        (
            format!("SELECT count(*), sum(k) FROM (SELECT DISTINCT k, t FROM {rows}) AS d"),
            "20011|200210055\n",
        ),
        (
            format!(
                "SELECT count(*), count(o.m), sum(o.m), count(r.n) FROM {rows} FULL JOIN {others} ON k = m AND n % 3 <> 1"
            ),
            "40012|26669|266776069|40000\n",
        ),
        (format!("SELECT count(*), sum(o.m) FROM {rows} JOIN {others} ON k = m"), "39990|400068206\n"),
    ] {
        sessions.ask(&query, answer);
    }
}

/// 40,000 rows in an order that `n` does not tell, of which five at a time have the same `k`.
const MANY: &str =
    "(SELECT n, n * 7919 % 40009 / 5 AS k, repeat('x', 60) AS t FROM generate_series(1, 40000) AS n) AS r";

#[test]
#[ignore = "long/components: takes a minute"]
fn window_functions_over_a_partition_beyond_memory() {
    let mut sessions = Sessions::new();
    let windows = "WINDOW n AS (ORDER BY n), k AS (ORDER BY k), kn AS (ORDER BY k, n)";
    for (functions, answer) in [
        (
            &[
                "row_number() OVER n",
                "rank() OVER k",
                "dense_rank() OVER k",
                "ntile(7) OVER kn",
                "cume_dist() OVER k",
                "lag(n, 3) OVER kn",
                "lead(n, 30000) OVER kn",
                "last_value(n) OVER kn",
                "nth_value(n, 39999) OVER n",
            ][..],
            "800020000|",
        ),
        (
            &[
                "count(*) OVER ()",
                "sum(1) OVER n",
                "count(*) OVER (n ROWS 9 PRECEDING)",
                "count(*) OVER (ORDER BY n DESC RANGE BETWEEN 2 PRECEDING AND 1 FOLLOWING)",
                "count(*) OVER (PARTITION BY n % 2 ORDER BY n)",
                "max(n) FILTER (WHERE n % 2 = 0) OVER k",
                "sum(n) OVER (k GROUPS BETWEEN 1 PRECEDING AND 1 FOLLOWING)",
            ],
            "1600000000|800020000|399955|159996|400020000|",
        ),
    ] {
        let name = |(at, function): (usize, &&str)| format!("{function} AS v{at}");
        let columns: Vec<String> = functions.iter().enumerate().map(name).collect();
        let sums: Vec<String> = (0..functions.len()).map(|at| format!("sum(v{at})")).collect();
        let (columns, sums) = (columns.join(", "), sums.join(", "));
        sessions.ask(&format!("SELECT {sums} FROM (SELECT t, {columns} FROM {MANY} {windows}) AS s"), answer);
    }
    // The results stand beside the rows that they belong to.
    let beside = "sum(n) OVER (PARTITION BY k % 2 ORDER BY n), rank() OVER (ORDER BY k), count(*) OVER ()";
    sessions.ask(&format!("SELECT n, {beside}, length(t) FROM {MANY} ORDER BY n OFFSET 39998"), "39999|");
}

#[test]
fn frames_beyond_memory_are_refused() {
    let mut sessions = Sessions::new();
    let query = format!(
        "SELECT sum(n) OVER (ORDER BY n ROWS BETWEEN CURRENT ROW AND UNBOUNDED FOLLOWING) FROM {MANY}"
    );
    let error = run(&mut sessions.tight, &query).expect_err("has no room");
    assert_eq!(error.state(), "53200");
    assert!(
        format!("{error:?}").contains("The frame of a window function exceeds the memory limit of 1 MiB"),
        "{error:?}"
    );
}

#[test]
fn joins_without_equal_columns_beyond_memory() {
    let mut sessions = Sessions::new();
    let left = "generate_series(1, 200) AS l (a)";
    // Over a megabyte, in which 30 to 1,029 are there.
    let right = "(SELECT n, repeat('x', 1000) AS t FROM generate_series(30, 1029) AS n) AS r";
    for (join, answer) in [
        ("JOIN", "14706|14706|14706|14706000\n"),
        ("LEFT JOIN", "14735|14735|14706|14706000\n"),
        ("RIGHT JOIN", "15535|14706|15535|15535000\n"),
        ("FULL JOIN", "15564|14735|15535|15535000\n"),
    ] {
        let counts = "SELECT count(*), count(a), count(n), sum(length(t))";
        sessions.ask(&format!("{counts} FROM {left} {join} {right} ON n <= a"), answer);
    }
}

#[test]
fn joins_by_a_value_that_most_rows_have_beyond_memory() {
    let mut sessions = Sessions::new();
    let left = "(SELECT a, a / 90 AS k FROM generate_series(1, 100) AS a) AS l";
    let right = "(SELECT n, n / 1900 AS k, repeat('x', 1000) AS t FROM generate_series(1, 2000) AS n) AS r";
    let counts = "SELECT count(*), count(a), count(n), sum(length(t))";
    sessions.ask(&format!("{counts} FROM {left} JOIN {right} USING (k)"), "170122|170122|170122|170122000\n");
    sessions.ask(
        &format!("{counts} FROM {left} FULL JOIN {right} ON l.k = r.k AND n % 50 = a"),
        "2051|1913|2000|2000000\n",
    );
}

#[test]
fn named_queries_beyond_memory() {
    let mut sessions = Sessions::new();
    let query = format!(
        "WITH w AS (SELECT n, t FROM {MANY}) SELECT count(*), sum(w.n), (SELECT max(length(t)) FROM w) FROM w JOIN w AS v ON w.n = v.n + 1"
    );
    sessions.ask(&query, "39999|800019999|60\n");
    let rounds = "WITH RECURSIVE r (n, round, t) AS (SELECT n, 1, repeat('x', 60) FROM generate_series(1, 10000) AS n UNION ALL SELECT n, round + 1, t FROM r WHERE round < n AND round < 4)";
    sessions.ask(&format!("{rounds} SELECT count(*), sum(round), max(length(t)) FROM r"), "39994|99980|60\n");
}

#[test]
fn rows_of_a_table_are_inserted_into_it_beyond_memory() {
    let mut sessions = Sessions::new();
    for text in [
        "CREATE TABLE t (id int PRIMARY KEY, t text)",
        "INSERT INTO t SELECT n, repeat('x', 400) FROM generate_series(1, 4000) AS n",
        "INSERT INTO t SELECT id + 4000, t FROM t",
    ] {
        run(&mut sessions.roomy, text).expect(text);
        run(&mut sessions.tight, text).expect(text);
    }
    sessions.ask("SELECT count(*), sum(id), sum(length(t)) FROM t", "8000|32004000|3200000\n");
}

#[test]
fn returned_rows_transition_tables_and_before_images_beyond_memory() {
    let mut sessions = Sessions::new();
    for text in [
        "CREATE TABLE t (id int PRIMARY KEY, t text)",
        "CREATE TABLE log (rows bigint, bytes bigint)",
        "INSERT INTO t SELECT n, repeat('x', 6000) FROM generate_series(1, 800) AS n",
        "CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
             INSERT INTO log SELECT (SELECT count(*) FROM o WHERE t > ''), sum(length(t)) FROM n; RETURN NULL; END $$",
        "CREATE TRIGGER note AFTER UPDATE ON t REFERENCING OLD TABLE o NEW TABLE n EXECUTE FUNCTION note()",
        "CREATE FUNCTION size(int) RETURNS int STABLE LANGUAGE plpgsql AS $$ BEGIN RETURN (SELECT length(t) FROM t WHERE id = $1); END $$",
        "CREATE FUNCTION sizes() RETURNS text STABLE LANGUAGE plpgsql AS $$ BEGIN
             RETURN concat_ws(' ', (SELECT sum(length(t)) FROM t), (SELECT sum(length(t)) FROM (SELECT t FROM t ORDER BY id DESC LIMIT 790) s));
         END $$",
        "CREATE FUNCTION change(text) RETURNS int LANGUAGE plpgsql AS $$ BEGIN EXECUTE $1; RETURN 1; END $$",
    ] {
        run(&mut sessions.roomy, text).expect(text);
        run(&mut sessions.tight, text).expect(text);
    }
    let update = "WITH u AS (UPDATE t SET t = t || 'y' RETURNING *) SELECT count(*), sum(length(t)) FROM u";
    sessions.ask(update, "800|4800800\n");
    sessions.ask("SELECT * FROM log", "800|4800800\n");

    // The query sees none of the changes of its function. Their images take more than one page.
    let changes =
        "change('UPDATE t SET t = id'), change('DELETE FROM t'), change('INSERT INTO t VALUES (0, ''new'')')";
    sessions
        .ask(&format!("SELECT {changes}, size(0), size(400), sizes()"), "1|1|1|NULL|6001|4800800 4740790\n");
    sessions.ask("SELECT * FROM t", "0|new\n");
}

#[test]
fn large_computed_values_count_as_memory() {
    let mut sessions = Sessions::new();
    let (large, rows) = ("repeat('x', 20000 - n)", "generate_series(1, 500) n");
    sessions.ask(
        &format!("SELECT sum(length(v)) FROM (SELECT {large} AS v FROM {rows} ORDER BY -n) s"),
        "9874750\n",
    );
    sessions.ask(&format!("SELECT n FROM {rows} ORDER BY {large} OFFSET 499"), "1\n");
    run(&mut sessions.tight, &format!("CREATE TABLE t AS SELECT n FROM {rows}")).expect("is made");
    for statement in [
        "SELECT n FROM t ORDER BY repeat('x', 2000000 + n)".to_owned(),
        format!("SELECT array_agg(n ORDER BY {large}) FROM t"),
        format!("SELECT count(*) FROM generate_series(1, 500) m JOIN t ON {large} = repeat('x', 20000 - m)"),
        format!("DELETE FROM t RETURNING {large}"),
    ] {
        assert_eq!(run(&mut sessions.tight, &statement).expect_err(&statement).state(), "53200");
    }
}

#[test]
fn semi_and_anti_joins_beyond_memory() {
    let mut sessions = Sessions::new();
    let left = "SELECT count(*), sum(n) FROM generate_series(1, 300) AS n";
    // One key has more rows than fit, so the left rows are read several times.
    let right = "SELECT FROM (SELECT least(m, 100) AS k, m, repeat('y', 200) AS t FROM generate_series(1, 8000) AS m) AS r \
                 WHERE k = n AND t > n::text AND (m + n) % 2 = 0";
    sessions.ask(&format!("{left} WHERE EXISTS ({right})"), "100|5050\n");
    sessions.ask(&format!("{left} WHERE NOT EXISTS ({right})"), "200|40100\n");
}

/// Each of these plans expects far fewer rows than there are.
#[test]
#[ignore = "long/components: takes a minute"]
fn plans_adapt_to_wrong_estimates() {
    let mut sessions = Sessions::new();
    let update = |part| {
        format!("UPDATE t SET a = id % 2, b = id % 3, pad = repeat('x', 300) WHERE (id - 1) / 200 = {part}")
    };
    for text in [
        "CREATE TABLE t (id int PRIMARY KEY, a int, b int, c int, pad text)",
        "CREATE INDEX ON t (a)",
        "CREATE INDEX ON t (b)",
        "INSERT INTO t SELECT n, n, n, n, '' FROM generate_series(1, 2500) AS n",
        "ANALYZE t",
        "BEGIN",
    ]
    .map(str::to_owned)
    .into_iter()
    .chain((0..12).map(update))
    {
        run(&mut sessions.tight, &text).expect(&text);
        run(&mut sessions.roomy, &text).expect(&text);
    }
    let many = "x.id + 0 = x.c + 0 AND x.c + 1 = x.id + 1";
    for (query, plan, answer) in [
        ("SELECT count(c) FROM t WHERE a = 1 OR b = 1".to_owned(), "Index Union", "1600\n"),
        (
            format!("SELECT count(c) FROM t WHERE id IN (SELECT x.c FROM t x WHERE {many}) AND c > 7"),
            "Switched To",
            "2493\n",
        ),
        (
            format!("SELECT count(*), max(length(y.pad)) FROM t x JOIN t y ON y.id = x.c WHERE {many}"),
            "Switched To: Hash",
            "2500|300\n",
        ),
        (
            "SELECT count(y.c) FROM t x JOIN t y ON y.b = x.a WHERE x.id IN (1, 2, 3)".to_owned(),
            "Lookup Join",
            "2400\n",
        ),
        ("SELECT id FROM t ORDER BY b, c DESC LIMIT 2".to_owned(), "Incremental Sort", "2400\n2397\n"),
        (
            "SELECT id FROM t ORDER BY pad DESC, c % 1000, c DESC LIMIT 3".to_owned(),
            "Top-N Sort",
            "2000\n1000\n2001\n",
        ),
    ] {
        let explained = shown(&mut sessions.tight, &format!("EXPLAIN ANALYZE {query}"));
        assert!(explained.contains(plan), "{query}: {explained}");
        // The store pushes every second fragment down.
        sessions.ask(&query, answer);
        sessions.ask(&query, answer);
    }
}

#[test]
fn cursors_beyond_memory() {
    let mut sessions = Sessions::new();
    let rows = "SELECT n, repeat('x', 200) FROM generate_series(1, 30000) AS n";
    sessions.ask(&format!("DECLARE held SCROLL CURSOR WITH HOLD FOR {rows}"), "");
    for (direction, answer) in
        [("LAST", "30000|"), ("ABSOLUTE 7", "7|"), ("RELATIVE 20000", "20007|"), ("PRIOR", "20006|")]
    {
        sessions.ask(&format!("FETCH {direction} FROM held"), answer);
    }

    // Without `SCROLL`, the passed rows are kept only up to a statement's memory.
    for statement in
        ["BEGIN".to_owned(), format!("DECLARE c CURSOR FOR {rows}"), "MOVE 29000 IN c".to_owned()]
    {
        sessions.ask(&statement, "");
    }
    sessions.ask("FETCH c", "29001|");
    assert!(shown(&mut sessions.roomy, "FETCH PRIOR c").starts_with("29000|"));
    assert!(shown(&mut sessions.tight, "FETCH PRIOR c").contains("55000"));
}

#[test]
fn temporary_tables_beyond_memory() {
    let mut sessions = Sessions::new();
    sessions.ask("CREATE TEMP TABLE t (id int PRIMARY KEY, k int UNIQUE, pad text)", "");
    let insert = |from: u32| {
        format!(
            "INSERT INTO t SELECT n, n * 7919 % 100003, repeat('x', 200) FROM generate_series({from}, {from} + 9999) AS n"
        )
    };
    let state = "SELECT count(*), sum(id), sum(k), sum(length(pad)) FROM t";
    for (statement, answer) in [
        (&*insert(1), "10000|50005000|"),
        ("BEGIN", "10000|"),
        ("DELETE FROM t WHERE id % 3 = 0", "6667|"),
        ("SAVEPOINT a", "6667|"),
        (&insert(10001), "16667|"),
        ("SAVEPOINT b", "16667|"),
        ("UPDATE t SET pad = 'y', k = -k", "16667|"),
        ("ROLLBACK TO b", "16667|"),
        ("DELETE FROM t WHERE id > 15000", "11667|"),
        ("RELEASE a", "11667|"),
        ("COMMIT", "11667|"),
        ("BEGIN", "11667|"),
        ("DELETE FROM t", "0|"),
        (&insert(5), "10000|"),
        ("ROLLBACK", "11667|"),
    ] {
        sessions.ask(statement, "");
        sessions.ask(state, answer);
        sessions.ask("SELECT id, k FROM t ORDER BY k DESC LIMIT 3 OFFSET 2000", "");
    }
    sessions.ask("INSERT INTO t VALUES (3, 7919) ON CONFLICT (k) DO UPDATE SET pad = 'z' RETURNING id", "1");
}
