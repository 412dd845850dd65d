//! Query pushdown: the partition leaders scan, filter and aggregate rows.

use crate::harness::Cluster;
use postgres::{Client, NoTls};

const ROWS: i32 = 60_000;

fn connect(addr: &str) -> Client {
    let (host, port) = addr.rsplit_once(':').expect("an address has a port");
    Client::connect(&format!("host={host} port={port} user=ada dbname=trandb"), NoTls)
        .expect("the node answers")
}

/// Returns grouped counts and sums of all rows, and the IDs of the rows that match a filter.
fn ask(client: &mut Client) -> (Vec<(i32, i64, i64)>, Vec<i32>) {
    let groups = "SELECT a, count(*), sum(id) FROM items WHERE name LIKE 'item %' GROUP BY a ORDER BY a";
    let groups = client.query(groups, &[]).expect("answers");
    let rows = client.query("SELECT id FROM items WHERE name LIKE '%99' AND a = $1", &[&3]).expect("answers");
    let mut rows: Vec<i32> = rows.iter().map(|row| row.get(0)).collect();
    rows.sort_unstable();
    (groups.iter().map(|row| (row.get(0), row.get(1), row.get(2))).collect(), rows)
}

#[test]
#[ignore = "ci"]
fn leaders_run_query_fragments_and_survive_a_node_crash() {
    let mut cluster = Cluster::start(3, &["--partitions", "3"]);
    cluster.wait_spread();
    let mut client = connect(&cluster.nodes[0].ports.postgres);
    client
        .batch_execute(&format!(
            "CREATE TABLE items (id int PRIMARY KEY, a int, name text, body text);
             INSERT INTO items SELECT n, n % 4, 'item ' || n, repeat('x', 100) FROM generate_series(1, {ROWS}) n"
        ))
        .expect("is made");
    let group = |a: i32| {
        let ids = (1..=ROWS).filter(|id| id % 4 == a);
        (a, ids.clone().count() as i64, ids.map(i64::from).sum())
    };
    let rows = (1..=ROWS).filter(|id| id % 100 == 99 && id % 4 == 3).collect();
    let expected = ((0..4).map(group).collect(), rows);
    for node in &cluster.nodes {
        assert_eq!(ask(&mut connect(&node.ports.postgres)), expected);
    }
    // A partition has more rows than fit into one response, and more groups than are aggregated at once.
    let rows = client.query("SELECT id, body FROM items", &[]).expect("answers");
    let mut ids: Vec<i32> = rows.iter().map(|row| row.get(0)).collect();
    ids.sort_unstable();
    assert!(ids.into_iter().eq(1..=ROWS));
    let groups =
        "SELECT count(*), sum(n)::bigint FROM (SELECT id, count(*) AS n FROM items GROUP BY id) AS s";
    let row = client.query_one(groups, &[]).expect("answers");
    assert_eq!((row.get(0), row.get(1)), (i64::from(ROWS), i64::from(ROWS)));
    // A join's keys are pushed down as a runtime filter, unless the join preserves unmatched rows.
    for (join, count) in [("JOIN", 30), ("RIGHT JOIN", 31), ("LEFT JOIN", ROWS)] {
        let joined = format!(
            "SELECT count(*)::int FROM (SELECT id FROM items) i {join} generate_series(0, {ROWS}, 2000) n ON id = n"
        );
        assert_eq!(client.query_one(&joined, &[]).expect("answers").get::<_, i32>(0), count, "{join}");
    }
    let done: f64 = cluster.nodes.iter().map(|node| node.metric("trandb_sql_errands_total", &[])).sum();
    assert!(done >= 12.0, "other nodes did {done} parts");
    cluster.nodes[2].kill9();
    assert_eq!(ask(&mut client), expected);
}

#[test]
fn transactions_push_down_what_their_snapshot_allows() {
    use crate::sql::row_locks::{ask, run};

    let cluster = Cluster::start(3, &["--partitions", "3"]);
    cluster.wait_spread();
    let [mut reader, mut writer] = [0, 1].map(|node| connect(&cluster.nodes[node].ports.postgres));
    run(&mut writer, "CREATE TABLE t (id int PRIMARY KEY, n int); CREATE TABLE other (n int)");
    let sent = || cluster.nodes.iter().map(|node| node.metric("trandb_sql_errands_total", &[])).sum::<f64>();
    let total = "SELECT sum(n) FROM t";
    run(&mut writer, "INSERT INTO t SELECT generate_series(1, 3000), 1");

    for (level, sees_commits, is_pushed) in [
        ("READ COMMITTED", true, true),
        ("REPEATABLE READ", false, true),
        ("SERIALIZABLE READ ONLY", false, true),
        ("SERIALIZABLE", false, false),
    ] {
        run(&mut writer, "UPDATE t SET n = 1 WHERE id = 1");
        run(&mut reader, &format!("BEGIN ISOLATION LEVEL {level}"));
        assert_eq!(ask(&mut reader, total), "3000", "{level}");
        run(&mut writer, "UPDATE t SET n = 2 WHERE id = 1");
        let (before, mut seen) = (sent(), 3000 + i32::from(sees_commits));
        assert_eq!(ask(&mut reader, total), seen.to_string(), "{level}");
        assert_eq!(sent() > before, is_pushed, "{level}");

        if level == "SERIALIZABLE" {
            // A row that it has read has changed, so its first write may already fail.
            run(&mut reader, "ROLLBACK; BEGIN ISOLATION LEVEL SERIALIZABLE");
            seen += 1;
        }
        if !level.ends_with("READ ONLY") {
            run(&mut reader, "INSERT INTO other VALUES (1)");
            assert_eq!(ask(&mut reader, total), seen.to_string(), "{level}");
            run(&mut reader, "INSERT INTO t VALUES (0, 100); DELETE FROM t WHERE id = 3000");
            assert_eq!(ask(&mut reader, total), (seen + 99).to_string(), "{level}");
        }
        run(&mut reader, "ROLLBACK");
    }
}

#[test]
#[ignore = "ci"]
fn leaders_return_only_what_a_report_by_token_needs() {
    use crate::sql::row_locks::{ask, run};
    use crate::sql::tokens::sent_bytes;

    let cluster = Cluster::start(3, &["--partitions", "6"]);
    cluster.wait_spread();
    let mut client = connect(&cluster.nodes[0].ports.postgres);
    run(
        &mut client,
        "CREATE TABLE sales (shop int, id int, cents int, note text, PRIMARY KEY (shop, id));
         CREATE TABLE refunds (shop int, sale int, cents int, PRIMARY KEY (shop, sale));
         INSERT INTO sales SELECT n % 12, n, nullif(n * 37 % 500, 499), repeat('x', 100) FROM generate_series(1, 12000) n;
         CREATE TABLE rates (cents int PRIMARY KEY, rate int);
         INSERT INTO rates SELECT n, n % 7 FROM generate_series(0, 99) n;
         INSERT INTO refunds SELECT shop, id, id % 500 FROM sales WHERE id % 5 > 0",
    );
    run(&mut client, "ANALYZE");
    let ranked = |function: &str, order: &str, bound: &str| {
        format!("SELECT count(note) || ' ' || sum(cents * r) FROM
            (SELECT *, {function} OVER (PARTITION BY shop ORDER BY {order}) AS r FROM sales) ranked WHERE {bound}")
    };
    let refunded = |test: &str, also: &str| {
        format!(
            "SELECT max(note) || sum(id) FROM sales s WHERE {test} (SELECT FROM refunds r WHERE r.shop = s.shop AND r.sale = s.id {also})"
        )
    };
    let reports = [
        ranked("row_number()", "cents", "r <= 3"),
        ranked("rank()", "cents DESC", "r < 20"),
        ranked("dense_rank()", "cents", "2 = r"),
        "SELECT sum(id) || max(note) FROM (SELECT DISTINCT ON (shop) * FROM sales ORDER BY shop, cents, id DESC) cheapest".to_owned(),
        "SELECT count(*) FROM (SELECT DISTINCT shop, note FROM sales) notes".to_owned(),
        "SELECT sum(id) || max(note) FROM (SELECT *, row_number() OVER () AS r FROM (SELECT * FROM sales ORDER BY id) s) n WHERE r < 6".to_owned(),
        "SELECT max(note) || sum(rate) FROM sales JOIN rates USING (cents)".to_owned(),
        refunded("EXISTS", ""),
        refunded("NOT EXISTS", ""),
        refunded("NOT EXISTS", "AND r.cents < s.cents"),
    ];
    for report in reports {
        // A serializable transaction pushes nothing down.
        let expected = ask(&mut client, &format!("BEGIN ISOLATION LEVEL SERIALIZABLE; {report}; ROLLBACK"));
        let bytes = sent_bytes(&cluster, 100_000.0, || assert_eq!(ask(&mut client, &report), expected));
        assert!(expected.len() != 5 && bytes < 100_000.0, "{bytes} bytes for {expected} from {report}");
    }
}

#[test]
#[ignore = "ci"]
fn leaders_join_colocated_tables() {
    use crate::sql::row_locks::{ask, run};

    let cluster = Cluster::start(3, &["--partitions", "3"]);
    cluster.wait_spread();
    let mut client = connect(&cluster.nodes[0].ports.postgres);
    // Every third child has no parent, and each partition has several pages of both tables.
    run(
        &mut client,
        "CREATE TABLE parent (id int PRIMARY KEY, n int);
         CREATE TABLE ranged (id int PRIMARY KEY, n int) WITH (placement = 'range');
         CREATE TABLE child (id bigint, line int, PRIMARY KEY (id, line));
         INSERT INTO parent SELECT id, 1 FROM generate_series(1, 15000) id WHERE id % 3 > 0;
         INSERT INTO ranged SELECT * FROM parent;
         INSERT INTO child SELECT id, line FROM generate_series(2, 15000, 2) id, generate_series(1, 2) line",
    );
    run(&mut client, "ANALYZE");
    let check = |client: &mut Client, table: &str, expected: &str, is_colocated: bool| {
        let query =
            format!("SELECT count(*) || ' ' || sum(n * line) FROM child LEFT JOIN {table} USING (id)");
        assert_eq!(ask(client, &query), expected, "{query}");
        let plan = client.query(&format!("EXPLAIN ANALYZE {query}"), &[]).expect("is explained");
        let plan: String = plan.iter().map(|row| row.get::<_, &str>(0)).collect();
        assert_eq!(plan.contains("Co-located Join"), is_colocated, "{plan}");
    };
    check(&mut client, "parent", "15000 15000", true);
    check(&mut client, "ranged", "15000 15000", false);

    run(&mut client, "BEGIN");
    check(&mut client, "parent", "15000 15000", true);
    run(&mut client, "INSERT INTO parent VALUES (6, 100)");
    check(&mut client, "parent", "15000 15300", false);
    run(&mut client, "COMMIT");
    check(&mut client, "parent", "15000 15300", true);
}

#[test]
#[ignore = "ci"]
fn leaders_look_up_the_rows_of_a_token() {
    use crate::sql::row_locks::{ask, run};
    use crate::sql::tokens::sent_bytes;

    let cluster = Cluster::start(3, &["--partitions", "3"]);
    cluster.wait_spread();
    let mut client = connect(&cluster.nodes[0].ports.postgres);
    // Each partition has several pages of `sales`. The photos of one page do not fit in its hash table.
    run(
        &mut client,
        "CREATE TABLE buyers (shop text, id int, name text, photo text, PRIMARY KEY (shop, id));
         CREATE TABLE coupons (shop varchar, code text, off int, PRIMARY KEY (shop, code));
         CREATE TABLE sales (shop text, id int, buyer bigint, code text, PRIMARY KEY (shop, id));
         CREATE TABLE lines (shop text, sale int, line int, cents int, PRIMARY KEY (shop, sale, line));
         INSERT INTO buyers SELECT 'a/' || n % 9, n, repeat('n', 40) || n, CASE WHEN n % 9 = 0 AND n < 400 THEN repeat(md5(n::text), 9000) END
             FROM generate_series(1, 6000) n WHERE n % 7 > 0;
         INSERT INTO coupons SELECT 'a/' || n % 9, 'c' || n, n % 30 FROM generate_series(1, 4500) n;
         INSERT INTO sales SELECT 'a/' || n % 9, n, nullif(n * 10 % 6300, 90), 'c' || n % 5400 FROM generate_series(1, 15000) n;
         INSERT INTO sales VALUES ('a/1', 0, 5e9, repeat('c', 20000));
         INSERT INTO lines SELECT shop, id, line, id * line % 100 FROM sales, generate_series(1, 2) line WHERE id % 5 > 0",
    );
    run(&mut client, "ANALYZE");
    let (buyer, coupon) = (
        "{buyers} b ON b.id = buyer AND b.shop = s.shop",
        "{coupons} c ON c.shop = s.shop AND c.code = s.code",
    );
    let lines = "(SELECT FROM {lines} l WHERE l.shop = s.shop AND l.sale = s.id AND cents > 20)";
    let children = "{lines} l ON l.shop = s.shop AND l.sale = s.id AND cents > 20";
    let reports = [
        format!("SELECT concat_ws(' ', count(*), count(line), sum(s.id), sum(cents)) FROM sales s LEFT JOIN {children}"),
        format!("SELECT max(name) || sum(coalesce(cents, s.id)) FROM sales s LEFT JOIN {children} LEFT JOIN {buyer} AND b.id > coalesce(cents, 30)"),
        "SELECT count(*) || ' ' || sum(id) FROM {lines} l RIGHT JOIN sales s ON l.shop = s.shop AND sale = id WHERE coalesce(cents, 0) < 9".to_owned(),
        format!("SELECT max(name) || sum(s.id) FROM sales s JOIN {buyer}"),
        "SELECT max(name) || sum(s.id - b.id) FROM {buyers} b JOIN sales s ON b.id = buyer AND b.shop = s.shop AND b.id < s.id".to_owned(),
        format!("SELECT count(name) || ' ' || count(*) FROM sales s LEFT JOIN {buyer} AND name = repeat('n', 40) || s.id * 10"),
        format!("SELECT count(name) || ' ' || count(*) FROM sales s LEFT JOIN {buyer} AND b.id < s.id AND name NOT LIKE '%1'"),
        format!("SELECT sum(length(photo)) || ' ' || count(*) FROM sales s JOIN {buyer}"),
        format!("SELECT max(name) || sum(off * s.id) FROM sales s JOIN {buyer} LEFT JOIN {coupon}"),
        format!("SELECT max(name) || sum(cents) FROM lines l LEFT JOIN sales s ON s.shop = l.shop AND s.id = sale LEFT JOIN {buyer}"),
        "SELECT 'n' || sum(id) FROM sales s WHERE NOT EXISTS (SELECT FROM {buyers} b WHERE b.shop = s.shop AND b.id = buyer)".to_owned(),
        format!("SELECT 'n' || sum(id) FROM sales s WHERE EXISTS {lines}"),
        format!("SELECT 'n' || sum(id) FROM sales s WHERE NOT EXISTS {lines} AND id < 12000"),
    ];
    let own_writes =
        "BEGIN; DELETE FROM buyers WHERE id < 500 AND photo IS NULL; DELETE FROM lines WHERE sale < 99;";
    for report in reports {
        let with = |table: fn(&str) -> String| {
            ["buyers", "coupons", "lines"]
                .iter()
                .fold(report.clone(), |text, name| text.replace(&format!("{{{name}}}"), &table(name)))
        };
        // A join with a subquery that has a limit runs on the session's node.
        let (pushed, plain) =
            (with(str::to_owned), with(|name| format!("(SELECT * FROM {name} LIMIT 99999)")));
        let expected = ask(&mut client, &plain);
        // Large values may be in other partitions than their rows.
        let budget = if pushed.contains("photo") { f64::INFINITY } else { 60_000.0 };
        let bytes = sent_bytes(&cluster, budget, || assert_eq!(ask(&mut client, &pushed), expected));
        let plan = ask(&mut client, &format!("EXPLAIN ANALYZE {pushed}"));
        assert!(plan.contains("Co-located Join") && !plan.contains("never executed"), "{plan}");
        assert!(expected.len() != 5 && bytes < budget, "{bytes} bytes for {expected} from {plan}");

        let [changed, of_pushed] =
            [plain, pushed].map(|query| ask(&mut client, &format!("{own_writes} {query}; ROLLBACK")));
        assert!(
            changed != expected && of_pushed == changed,
            "{of_pushed} instead of {changed} from {report}"
        );
    }
}

#[test]
#[ignore = "ci"]
fn leaders_probe_broadcast_hash_tables_and_scan_indexes() {
    use crate::sql::row_locks::{ask, run};

    let cluster = Cluster::start(3, &["--partitions", "3"]);
    cluster.wait_spread();
    let mut client = connect(&cluster.nodes[0].ports.postgres);
    run(
        &mut client,
        "CREATE TABLE kinds (id int PRIMARY KEY, name text); CREATE TABLE facts (id int PRIMARY KEY, kind int, day int);
         CREATE INDEX ON facts (day);
         INSERT INTO kinds VALUES (0, 'a'), (1, 'b'), (2, 'a');
         INSERT INTO facts SELECT n, n % 4, n % 1000 FROM generate_series(1, 80000) n",
    );
    run(&mut client, "ANALYZE");
    let join =
        "SELECT count(*) FROM facts f LEFT JOIN kinds k ON k.id = f.kind GROUP BY k.name ORDER BY k.name";
    let range = "SELECT count(*) FROM facts WHERE day >= 100 AND day < 150";
    assert!(ask(&mut client, &format!("EXPLAIN ANALYZE {join}")).contains("Hash Joins Pushed Down: 1"));
    let inner = "SELECT count(*) FROM facts f JOIN kinds k ON k.id = f.kind WHERE day < 500 GROUP BY k.name";
    let explained = ask(&mut client, &format!("EXPLAIN ANALYZE {inner}"));
    assert!(explained.contains("Rows Removed by Filters and Joins: 50000"), "{explained}");
    assert!(ask(&mut client, &format!("EXPLAIN {range}")).contains("Index Only Scan"));

    let sent = || cluster.nodes.iter().map(|node| node.metric("trandb_sql_errands_total", &[])).sum::<f64>();
    for (query, committed, with_own_row) in
        [(join, "40000 20000 20000", "40000 20001 20000"), (range, "4000", "4001")]
    {
        let before = sent();
        // A node sends a fragment once it has the statistics and knows that another node leads the partition.
        crate::harness::eventually(query, || {
            for node in &cluster.nodes {
                assert_eq!(ask(&mut connect(&node.ports.postgres), query), committed);
            }
            (sent() > before).then_some(()).ok_or("no fragment was sent")
        });
        assert_eq!(
            ask(&mut client, &format!("BEGIN; INSERT INTO facts VALUES (0, 1, 120); {query}; ROLLBACK")),
            with_own_row
        );
    }
}
