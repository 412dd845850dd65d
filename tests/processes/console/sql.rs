//! SQL over HTTP, and the console's SQL section in Chromium. With `SCREENSHOTS` set to a directory, its pictures are saved there.

use crate::console::browser::Browser;
use crate::console::sign_in::sign_in;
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
    let last_row = |result: &Value| {
        json!([result["tag"], result["rows"].as_array().and_then(|rows| rows.last()), result["truncated"]])
    };
    assert_eq!(
        (status, last_row(&reply["results"][1])),
        (200, json!(["INSERT 0 1500", ["1500", null], false]))
    );
    let truncated =
        |sql| last_row(&post(&cluster, &[], json!({ "sql": sql, "max_rows": 2 })).1["results"][0]);
    assert_eq!(truncated("VALUES (1), (2)"), json!(["SELECT 2", ["2"], false]));
    assert_eq!(truncated("VALUES (1), (2), (3)"), json!(["SELECT 3", ["2"], true]));
    assert_eq!(truncated("SELECT repeat('x', 5 << 20)"), json!(["SELECT 1", null, true]));

    let delete = "DELETE FROM t RETURNING repeat('x', 3000)";
    for (body, state) in [
        (json!({ "sql": "SELECT repeat('x', 5 << 20)" }), "54000"),
        (json!({ "sql": delete }), "54000"),
        (json!({ "sql": format!("SELECT 1; {delete}") }), "54000"),
        (json!({ "sql": format!("WITH gone AS ({delete}) TABLE gone") }), "54000"),
        (json!({ "sql": format!("COPY ({delete}) TO STDOUT") }), "54000"),
        (json!({ "sql": format!("PREPARE clear AS {delete}; EXECUTE clear") }), "54000"),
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
    browser.wait_text("#results", "<i>\tmissing\n<b>bold</b>\tNULL");
    browser.run("document.querySelectorAll('#relations details')[1].open = true");
    browser.wait_text("#relations", "total numeric(8,2)\nsales_pkey btree (id)");
    sql.batch_execute(r#"DROP TABLE "<img src=x>'; --""#).expect("is dropped");
    browser.run_sql("run", "SELECT nothing FROM sales");
    browser.wait_text("#results", "42703");

    let query = "SELECT city, sum(total)\nFROM sales JOIN shops ON shops.id = shop\nWHERE product = 7 GROUP BY city ORDER BY city";
    browser.run_sql("run", query);
    browser.wait_text("#results", "SELECT 3");
    browser.run("document.querySelector('#slowest').open = true");
    browser.wait_text("#statements .suggestion", "sales (product)");
    browser.screenshot("#sql", "query");

    (0..3).for_each(|_| sql.batch_execute(query).expect("runs"));
    browser.run("document.querySelector('#advisor').open = true");
    browser.wait_text("#advice .suggestion", "CREATE INDEX ON public.sales (product)");
    browser.wait_text("#advice", "WHERE product = ?");

    browser.run_sql("analyze", query);
    browser.wait_text(".plan ul ul", "12 rows");
    browser.screenshot("#sql", "plan");
    browser.run(
        "document.querySelector('.plan .suggestion').click(), document.querySelector('#sql-run').click()",
    );
    browser.wait_text("#relations", "btree (product)");
    browser.wait_text("#advice", "There are no recommendations");

    let mut wait_for_sleepers = |count: usize| {
        eventually("the sessions", || {
            let rows = sql
                .query("SELECT FROM pg_stat_activity WHERE query ILIKE 'select pg_sleep%'", &[])
                .expect("is read");
            if rows.len() == count { Ok(()) } else { Err(rows.len()) }
        });
    };
    browser.run_sql("run", "SELECT pg_sleep(600)");
    wait_for_sleepers(1);
    browser.run("document.querySelector('#sql-cancel').click()");
    browser.wait_text("#results", "Cancelled\nOutcome unknown");
    wait_for_sleepers(0);
    assert_eq!(browser.faults(), [] as [String; 0]);
}

#[test]
#[ignore = "ci/console: needs Chromium"]
fn the_console_explains_what_a_script_has_done() {
    let cluster = Cluster::single(&[]);
    let mut sql = connect(&cluster.nodes[0].ports.postgres);
    sql.batch_execute("CREATE TABLE t (n int); INSERT INTO t VALUES (0)").expect("is created");
    sql.batch_execute("CREATE DATABASE doomed").expect("is created");
    let browser = &mut Browser::open(&format!("http://{}/", cluster.nodes[0].ports.http));
    let increment = "UPDATE t SET n = n + 1";
    let mut check = |browser: &mut Browser, button, script: &str, texts: &[&str], n: i32| {
        browser.run_sql(button, script);
        texts.iter().for_each(|text| browser.wait_text("#results", text));
        assert_eq!(sql.query_one("TABLE t", &[]).expect("is read").get::<_, i32>(0), n, "{script}");
    };

    let script = format!("{increment}; -- ;\nSELECT ';', $a$;$a$ /* /* ; */ ; */;; SELECT 1 / 0");
    let failed = "Statement 3 of 3, line 2:\nSELECT 1 / 0\nThe statements before it were rolled back.";
    check(browser, "run", &script, &[failed, "UPDATE 1 (rolled back)"], 0);
    let script = format!("BEGIN; {increment}; COMMIT; DELETE FROM t; SELECT 1 / 0");
    check(browser, "run", &script, &["UPDATE 1\n\nCOMMIT\n\nDELETE 1 (rolled back)"], 1);
    check(browser, "run", "SELECT '😀';\n SELEC 2", &["Statement 2 of 2, line 2, column 2"], 1);
    check(browser, "explain", "SELECT nothing FROM t", &["line 1, column 8"], 1);
    browser.wait_text("#results mark", "nothing");
    check(browser, "run", "SET search_path = other", &["each run has its own session"], 1);
    check(
        browser,
        "run",
        "SELECT repeat('x', 5 << 20)",
        &["no row is shown, because a response is limited"],
        1,
    );
    check(browser, "run", "SELECT generate_series(1, 1001)", &["the first 1,000 rows are shown"], 1);
    browser.lose_next_reply("/sql");
    check(browser, "run", increment, &["not responding\nOutcome unknown"], 2);
    browser.resend_next_request("/sql");
    check(browser, "run", increment, &["has arrived before", "Outcome unknown"], 3);

    browser.run("document.querySelectorAll('details').forEach((part) => { part.open = true; })");
    browser.wait_text("#relations", "n integer");
    browser.wait_text("#advice", "trandb.auto_index is");
    browser.wait_text("#statements", "UPDATE t");
    browser.wait("find('database').options.length === 2");
    browser.run("find('database').value = 'doomed'");
    sql.batch_execute("DROP DATABASE doomed WITH (FORCE)").expect("is dropped");
    browser.run_sql("run", "SELECT 1");
    browser.wait_text("#relations", "does not exist");
    assert_eq!(browser.run("find('database').value"), "doomed", "no script runs elsewhere by accident");

    browser.show("sessions");
    browser.wait("(window.before = document.querySelector('#sessions .terminate')).focus() ?? true");
    browser.wait("!before.isConnected && document.activeElement.dataset.action === before.dataset.action");

    browser.show("statements");
    browser.wait_text("#cluster-statements", "UPDATE t");
    let listed = browser.run("find('cluster-statements').innerText").to_string();
    for own in ["pg_", "trandb_", "auto_index", "EXPLAIN", "ROLLBACK"] {
        assert!(!listed.contains(own), "{listed}");
    }
    assert_eq!(browser.run("[1.25, 40].map(saving)"), json!(["20 %", "40 times"]));

    browser.show("jobs");
    let row =
        "[...document.querySelectorAll('#jobs tr')].find((row) => row.cells[1].innerText === 'analyze')";
    browser.wait(&format!("{row}.cells[5].innerText === ''"));

    browser.set_width(320);
    for page in ["jobs", "statements", "sessions", "overview"] {
        browser.show(page);
        browser.wait("document.documentElement.scrollWidth <= document.documentElement.clientWidth");
    }

    // A user who may not connect to the built-in database names another.
    let root = [("Authorization", "Basic cm9vdDpwYXNzd29yZA==")];
    sql.batch_execute("CREATE USER root SUPERUSER PASSWORD 'password'").expect("is created");
    for sql in [
        "CREATE DATABASE own",
        "CREATE USER guest PASSWORD 'password'",
        "REVOKE CONNECT ON DATABASE trandb FROM PUBLIC",
    ] {
        assert_eq!(post(&cluster, &root, json!({ "sql": sql })).0, 200, "{sql}");
    }
    sign_in(browser, "guest", "password");
    browser.run("find('sql').scrollIntoView()");
    browser.fill("#database-name", "own");
    browser.run("find('script').focus()");
    browser.wait_text("#relations", "No tables yet");
    browser.show("sessions");
    browser.wait_text("#lock-holders", "No session that you may inspect");
    assert_eq!(browser.faults(), [] as [String; 0]);
}
