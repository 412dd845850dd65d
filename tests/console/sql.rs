//! SQL over HTTP, and the console's SQL section in Chromium. With `SCREENSHOTS` set to a directory, its pictures are saved there.

use crate::console::browser::Browser;
use crate::harness::{Cluster, eventually};
use crate::sql::statements::connect;
use serde_json::{Value, json};

fn post(cluster: &Cluster, headers: &[(&str, &str)], body: Value) -> (u16, Value) {
    let answer = cluster.nodes[0].http("POST", "/sql", headers, body.to_string().as_bytes());
    (answer.status, answer.json())
}

#[test]
fn scripts_over_http_are_atomic_bounded_and_authorized() {
    let cluster = Cluster::single(&[]);
    let run = |sql: &str| post(&cluster, &[], json!({ "sql": sql }));
    let (status, reply) =
        run("CREATE TABLE t (a int); INSERT INTO t SELECT generate_series(1, 1500) RETURNING a, NULL");
    let inserted = &reply["results"][1];
    assert_eq!(
        (status, &inserted["tag"], &inserted["truncated"]),
        (200, &json!("INSERT 0 1500"), &json!(true))
    );
    assert_eq!(inserted["rows"].as_array().and_then(|rows| rows.last()), Some(&json!(["1000", null])));
    assert_eq!(run("SELECT repeat('x', 5 << 20)").1["results"][0]["truncated"], true);

    for (body, state) in [
        (json!({ "sql": "DELETE FROM t; SELECT 1 / 0" }), "22012"),
        (json!({ "sql": "BEGIN; DELETE FROM t" }), "25000"),
        (json!({ "sql": "DELETE FROM t; COPY t FROM STDIN" }), "57014"),
        (json!({ "sql": "DELETE FROM t", "database": "missing" }), "3D000"),
        (json!({ "sql": "SELECT 1; COMMIT; DELETE FROM t", "explain": "plan" }), "42601"),
    ] {
        let (status, reply) = post(&cluster, &[], body);
        assert_eq!((status, &reply["error"]["state"]), (422, &json!(state)));
    }
    assert_eq!(post(&cluster, &[], json!({ "sql": "DELETE FROM t", "explain": "analyze" })).0, 200);
    assert_eq!(post(&cluster, &[("Origin", "http://example.com")], json!({ "sql": "DELETE FROM t" })).0, 403);
    assert_eq!(run("DELETE FROM t\0 WHERE false").0, 400);
    assert_eq!(run("SELECT count(*) FROM t").1["results"][0]["rows"], json!([["1500"]]));

    assert_eq!(run("CREATE USER root SUPERUSER PASSWORD 'password'").0, 200);
    assert_eq!(run("SELECT 1").0, 401);
    let [admin, guest] =
        ["Basic cm9vdDpwYXNzd29yZA==", "Basic Z3Vlc3Q6cGFzc3dvcmQ="].map(|basic| [("Authorization", basic)]);
    assert_eq!(post(&cluster, &admin, json!({ "sql": "CREATE USER guest PASSWORD 'password'" })).0, 200);
    assert_eq!(post(&cluster, &guest, json!({ "sql": "TABLE t" })).1["error"]["state"], "42501");
    let policy = "GRANT SELECT ON t TO guest; ALTER TABLE t ENABLE ROW LEVEL SECURITY; CREATE POLICY one ON t USING (a = 7)";
    assert_eq!(post(&cluster, &admin, json!({ "sql": policy })).0, 200);
    assert_eq!(post(&cluster, &guest, json!({ "sql": "TABLE t" })).1["results"][0]["rows"], json!([["7"]]));
}

fn submit(browser: &mut Browser, button: &str, sql: &str) {
    browser.fill("#script", sql);
    browser.run(&format!("document.querySelector('#sql-{button}').click()"));
}

pub(super) fn wait_for_text(browser: &mut Browser, selector: &str, text: &str) {
    browser.wait(&format!("document.querySelector('{selector}')?.innerText.includes({})", json!(text)));
}

#[test]
#[ignore = "ci/console: needs Chromium"]
fn the_console_runs_queries_draws_plans_and_suggests_indexes() {
    let cluster = Cluster::single(&[]);
    let mut sql = connect(&cluster.nodes[0].ports.postgres);
    sql.batch_execute(
        r#"CREATE TABLE "<img src=x>'; --" AS SELECT '<b>bold</b>' AS "<i>", NULL::int AS missing;
        CREATE TABLE shops (id int PRIMARY KEY, city text NOT NULL);
        CREATE TABLE sales (id int PRIMARY KEY, shop int, product int, total numeric(8, 2));
        INSERT INTO shops VALUES (0, 'Oslo'), (1, 'Lima'), (2, 'Accra');
        INSERT INTO sales SELECT n, n % 3, n % 1000, n / 7.0 FROM generate_series(1, 12000) n; ANALYZE"#,
    )
    .expect("is created");
    let browser = &mut Browser::open(&format!("http://{}/", cluster.nodes[0].ports.http));
    browser.wait("(document.querySelector('#sql').scrollIntoView(), document.querySelectorAll('#relations details').length === 3)");

    browser.run("document.querySelector('#relations button').click()");
    wait_for_text(browser, "#results", "<i>\tmissing\n<b>bold</b>\tNULL");
    browser.run("document.querySelectorAll('#relations details')[1].open = true");
    wait_for_text(browser, "#relations", "total numeric(8,2)\nsales_pkey btree (id)");
    sql.batch_execute(r#"DROP TABLE "<img src=x>'; --""#).expect("is dropped");
    submit(browser, "run", "SELECT nothing FROM sales");
    wait_for_text(browser, "#results", "42703");

    let query = "SELECT city, sum(total)\nFROM sales JOIN shops ON shops.id = shop\nWHERE product = 7 GROUP BY city ORDER BY city";
    submit(browser, "run", query);
    wait_for_text(browser, "#results", "SELECT 3");
    browser.run("document.querySelector('#slowest').open = true");
    wait_for_text(browser, "#statements .suggestion", "sales (product)");
    browser.screenshot("#sql", "query");

    (0..3).for_each(|_| sql.batch_execute(query).expect("runs"));
    browser.run("document.querySelector('#advisor').open = true");
    wait_for_text(browser, "#advice .suggestion", "CREATE INDEX ON public.sales (product)");
    wait_for_text(browser, "#advice", "WHERE product = ?");

    submit(browser, "analyze", query);
    wait_for_text(browser, ".plan ul ul", "12 rows");
    browser.screenshot("#sql", "plan");
    browser.run(
        "document.querySelector('.plan .suggestion').click(), document.querySelector('#sql-run').click()",
    );
    wait_for_text(browser, "#relations", "btree (product)");
    wait_for_text(browser, "#advice", "There are no recommendations");

    let mut wait_for_sleepers = |count: usize| {
        eventually("the sessions", || {
            let rows = sql
                .query("SELECT FROM pg_stat_activity WHERE query ILIKE 'select pg_sleep%'", &[])
                .expect("is read");
            if rows.len() == count { Ok(()) } else { Err(rows.len()) }
        });
    };
    submit(browser, "run", "SELECT pg_sleep(600)");
    wait_for_sleepers(1);
    browser.run("document.querySelector('#sql-cancel').click()");
    wait_for_text(browser, "#results", "Cancelled");
    wait_for_sleepers(0);
    assert_eq!(browser.faults(), [] as [String; 0]);
}
