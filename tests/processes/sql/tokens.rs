//! Work with one token in a spread database: where it runs, which partitions it writes, and that its results stay the same.

use crate::harness::Cluster;
use crate::sql::row_locks::{ask, run};
use crate::sql::statements::connect;
use postgres::Client;

fn total(cluster: &Cluster, metric: &str) -> f64 {
    cluster.nodes.iter().map(|node| node.metric(metric, &[])).sum()
}

/// How much a metric of the cluster rises during some work.
pub(super) fn increase(cluster: &Cluster, metric: &str, work: impl FnOnce()) -> f64 {
    let before = total(cluster, metric);
    work();
    total(cluster, metric) - before
}

/// The bytes that the nodes send for a query. The automatic `ANALYZE` after a load adds to them, so a result over the budget is repeated.
pub(super) fn sent_bytes(cluster: &Cluster, budget: f64, mut query: impl FnMut()) -> f64 {
    let deadline = std::time::Instant::now() + std::time::Duration::from_secs(20);
    loop {
        let bytes = increase(cluster, "trandb_peer_sent_bytes_total", &mut query);
        if bytes < budget || std::time::Instant::now() > deadline {
            return bytes;
        }
    }
}

pub(super) const TWO_PHASE_COMMITS: &str = "trandb_txn_prepare_seconds_count";

#[test]
#[ignore = "ci"]
fn work_with_one_token_stays_in_one_partition() {
    let cluster = Cluster::start(3, &["--partitions", "6"]);
    cluster.wait_spread();
    let mut client = connect(&cluster.nodes[0].ports.postgres);
    run(
        &mut client,
        "CREATE TABLE shops (name text PRIMARY KEY, sales int, logo text);
         CREATE TABLE orders (shop text REFERENCES shops, id bigserial, total int, PRIMARY KEY (shop, id));
         CREATE TABLE journal (note text);
         CREATE TABLE numbers (n int PRIMARY KEY, twice int UNIQUE);
         CREATE FUNCTION sell(amount int, seller text) RETURNS bigint LANGUAGE sql AS $$
             UPDATE shops SET sales = sales + amount WHERE name = seller;
             INSERT INTO journal VALUES (seller);
             INSERT INTO orders (shop, total) VALUES (seller, amount) RETURNING id $$;
         INSERT INTO shops SELECT 'shop''/' || n, 0 FROM generate_series(1, 24) n;
         INSERT INTO numbers SELECT n, 2 * n FROM generate_series(-20, 20) n WHERE n <> 1",
    );
    // It comes first, because no table has changed enough yet for an automatic `ANALYZE`, whose commit can have two phases.
    large_values_follow_their_row(&cluster, &mut client);
    functions_follow_their_token(&cluster, &mut client);
    token_reads_see_their_transaction(&cluster, &mut client);
    short_ranges_keep_their_rows(&mut client);
    explain_names_the_obstacle(&mut client);
}

fn shop(number: i64) -> String {
    format!("'shop''/{number}'")
}

fn functions_follow_their_token(cluster: &Cluster, client: &mut Client) {
    let mut ids = Vec::new();
    let mut sell_everywhere = || {
        for number in 1..=24 {
            ids.push(
                ask(client, &format!("SELECT sell(1, {})", shop(number))).parse::<i64>().expect("is an ID"),
            );
            let row =
                client.query_one("SELECT sell($1, $2)", &[&1, &format!("shop'/{number}")]).expect("sells");
            ids.push(row.get(0));
        }
    };
    let mut forwarded = 0.0;
    let two_phase = increase(cluster, TWO_PHASE_COMMITS, || {
        forwarded = increase(cluster, "trandb_txn_forwarded_total", &mut sell_everywhere);
    });
    // The three tables may be analyzed meanwhile.
    assert!(forwarded >= 16.0 && two_phase <= 3.0, "{forwarded} forwarded, {two_phase} in two phases");
    assert_eq!(ids, Vec::from_iter(1..=48));
    assert_eq!(ask(client, "SELECT currval('orders_id_seq') || ' ' || count(*) FROM journal"), "48 48");

    let load = || run(client, "INSERT INTO journal SELECT 'bulk' FROM generate_series(1, 500)");
    assert!(increase(cluster, TWO_PHASE_COMMITS, load) >= 1.0);
}

fn large_values_follow_their_row(cluster: &Cluster, client: &mut Client) {
    let update = |number| format!("UPDATE shops SET logo = repeat(name, 3000) WHERE name = {}", shop(number));
    assert_eq!(
        increase(cluster, TWO_PHASE_COMMITS, || (1..=12).for_each(|number| run(client, &update(number)))),
        0.0
    );
    assert_eq!(ask(client, "SELECT count(*) FROM shops WHERE logo = repeat(name, 3000)"), "12");
}

fn token_reads_see_their_transaction(cluster: &Cluster, client: &mut Client) {
    let mut other = connect(&cluster.nodes[1].ports.postgres);
    let snapshots = increase(cluster, "trandb_sql_token_snapshots_total", || {
        for shop in (1..=12).map(shop) {
            let totals =
                format!("SELECT string_agg(total::text, ' ' ORDER BY id) FROM orders WHERE shop = {shop}");
            let insert = |total: i32| format!("INSERT INTO orders VALUES ({shop}, 100 + {total}, {total})");
            run(client, "BEGIN");
            run(client, &insert(5));
            assert_eq!(ask(client, &totals), "1 1 5");
            run(&mut other, &insert(7));
            assert_eq!((ask(client, &totals), ask(&mut other, &totals)), ("1 1 5 7".into(), "1 1 7".into()));
            assert_eq!(
                ask(
                    client,
                    &format!(
                        "SELECT total FROM orders WHERE shop = {shop} ORDER BY id DESC LIMIT 1 OFFSET 1"
                    )
                ),
                "5"
            );
            run(client, "ROLLBACK");
        }
    });
    assert!(snapshots > 0.0);

    // The snapshot of the former token would be stale for the new one.
    let switching = "SELECT (SELECT count(*) FROM orders WHERE shop = current_setting('app.shop')) \
        FROM (SELECT set_config('app.shop', 'other', true) OFFSET 0) switched";
    let snapshots = increase(cluster, "trandb_sql_token_snapshots_total", || {
        for shop in (1..=12).map(shop) {
            run(&mut other, &format!("SET app.shop = {shop}"));
            assert_eq!(ask(&mut other, switching), "0");
        }
    });
    assert_eq!(snapshots, 0.0);
}

fn short_ranges_keep_their_rows(client: &mut Client) {
    for (condition, expected) in [
        ("n BETWEEN -1 AND 2 ORDER BY n", "-1 0 2"),
        ("n > -2 AND n < 3 ORDER BY n DESC", "2 0 -1"),
        ("n >= 19 AND n <= 22 ORDER BY n", "19 20"),
        ("n > 3 AND n < 4", ""),
        ("n BETWEEN 9223372036854775806 AND 9223372036854775807", ""),
        ("twice BETWEEN 4 AND 8 ORDER BY twice", "2 3 4"),
    ] {
        let query = format!("SELECT array_to_string(ARRAY(SELECT n FROM numbers WHERE {condition}), ' ')");
        assert_eq!(ask(client, &query), expected, "{condition}");
    }
}

fn explain_names_the_obstacle(client: &mut Client) {
    for (statement, expected) in [
        ("SELECT * FROM orders JOIN shops ON name = shop WHERE shop = 'a'", "one"),
        ("INSERT INTO orders (shop) VALUES ('a'), ('a')", "one"),
        (
            "INSERT INTO orders (shop) VALUES ('a'), ('b')",
            "several (the first key columns have different values)",
        ),
        (
            "SELECT * FROM orders WHERE total = 1",
            "several (no condition fixes the first key column of orders)",
        ),
        (
            "DELETE FROM numbers WHERE n = 1",
            "several (numbers_twice_key does not begin like the primary key)",
        ),
        (
            "SELECT * FROM orders a JOIN orders b ON b.shop = a.shop AND b.id = a.total WHERE a.shop = 'a'",
            "one",
        ),
        (
            "INSERT INTO shops VALUES ('a') ON CONFLICT (name) DO UPDATE SET name = 'b'",
            "several (the first key column of shops is not given)",
        ),
        ("SELECT sell(1, 'a')", "unknown"),
    ] {
        let lines = client.query(&format!("EXPLAIN (TOKENS) {statement}"), &[]).expect("is explained");
        assert_eq!(lines.last().map(|line| line.get(0)), Some(format!("Tokens: {expected}")), "{statement}");
    }
}

#[test]
#[ignore = "ci"]
fn reports_by_tenant_run_at_the_leaders() {
    let cluster = Cluster::start(3, &["--partitions", "6"]);
    cluster.wait_spread();
    let mut client = connect(&cluster.nodes[0].ports.postgres);
    // Every third line has no sale. One name is a prefix of others.
    run(
        &mut client,
        "CREATE TABLE sales (tenant int, code text, buyer int, PRIMARY KEY (tenant, code));
         CREATE TABLE lines (tenant int, code text, line int, product int, PRIMARY KEY (tenant, code, line));
         CREATE TABLE ranged (tenant int, id int, PRIMARY KEY (tenant, id)) WITH (placement = 'range');
         INSERT INTO sales SELECT t, n, n % 7 FROM generate_series(1, 12) t, generate_series(1, 600) n WHERE n % 3 > 0;
         INSERT INTO lines SELECT t, n, l, nullif((n * l) % 50, 0) FROM generate_series(1, 12) t, generate_series(1, 600) n, generate_series(1, 3) l;
         INSERT INTO ranged SELECT 1, generate_series(1, 3000)",
    );
    run(&mut client, "ANALYZE");
    let on = "ON l.tenant = s.tenant AND l.code = s.code";
    for query in [
        format!("SELECT buyer, count(*), sum(product) FROM {{sales}} s JOIN {{lines}} l {on} GROUP BY 1"),
        format!(
            "SELECT buyer, count(*) FROM {{lines}} l LEFT JOIN {{sales}} s {on} AND buyer < line GROUP BY 1"
        ),
        "SELECT tenant, count(DISTINCT product), sum(DISTINCT line), count(*) FROM {lines} l GROUP BY 1"
            .to_owned(),
        "SELECT line, count(DISTINCT tenant) FILTER (WHERE product > tenant * 4) FROM {lines} l GROUP BY 1"
            .to_owned(),
    ] {
        let ordered = |query: String| {
            format!("SELECT string_agg(result::text, ' ' ORDER BY result::text) FROM ({query}) result")
        };
        // A materialized table is read whole by the session's node.
        let tables = "WITH all_sales AS MATERIALIZED (TABLE sales), all_lines AS MATERIALIZED (TABLE lines)";
        let expected =
            ask(&mut client, &ordered(format!("{tables} {}", query.replace('{', "all_").replace('}', ""))));
        let pushed = ordered(query.replace(['{', '}'], ""));
        let bytes =
            sent_bytes(&cluster, 100_000.0, || assert_eq!(ask(&mut client, &pushed), expected, "{query}"));
        assert!(bytes < 100_000.0, "{query}: {bytes} bytes");
    }
    assert_eq!(ask(&mut client, "SELECT count(DISTINCT id % 10) FROM ranged GROUP BY tenant"), "10");
}
