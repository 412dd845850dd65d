//! The console's pages find planted faults. With `SCREENSHOTS` set to a directory, their pictures are saved there.

use crate::console::browser::Browser;
use crate::console::sign_in::sign_in;
use crate::harness::{Cluster, Node};
use crate::monitoring::forecast::{node_with_one_thread, plant_history};
use crate::sql::statements::connect;
use serde_json::json;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::sleep;
use std::time::Duration;

const MARKUP: &str = "<img src=x onerror=alert(1)>";

fn open_console(node: &Node) -> Browser {
    Browser::open(&format!("http://{}/", node.ports.http))
}

fn assert_no_faults(browser: &mut Browser) {
    assert_eq!(browser.run("document.querySelectorAll('img').length"), 0, "text became markup");
    assert_eq!(browser.faults(), [] as [String; 0]);
}

/// Repeats `fault` on another thread while `inspect` runs.
fn during(mut fault: impl FnMut() + Send, inspect: impl FnOnce()) {
    struct SetOnDrop<'a>(&'a AtomicBool);
    impl Drop for SetOnDrop<'_> {
        fn drop(&mut self) {
            self.0.store(true, Ordering::Relaxed);
        }
    }

    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let _end = SetOnDrop(&is_over);
        scope.spawn(|| {
            while !is_over.load(Ordering::Relaxed) {
                fault();
            }
        });
        inspect();
    });
}

#[test]
#[ignore = "ci/console: needs Chromium"]
fn the_pages_find_a_missing_index_a_lock_holder_and_a_hot_key() {
    let cluster = Cluster::start(3, &["--partitions", "2"]);
    // The console runs on the first node, and the faults on the others.
    let [mut holder, mut waiter] = [1, 2].map(|node| connect(&cluster.nodes[node].ports.postgres));
    let tables = "CREATE TABLE sales (id int PRIMARY KEY, product int, total int);
        INSERT INTO sales SELECT n, n % 1000, n FROM generate_series(1, 6000) n; ANALYZE";
    holder.batch_execute(tables).expect("is created");
    for product in 0..10 {
        let query = format!("SELECT total AS \"{MARKUP}\" FROM sales WHERE product = {product}");
        waiter.batch_execute(&query).expect("runs");
    }

    let browser = &mut open_console(&cluster.nodes[0]);
    browser.show("statements");
    browser.wait_text("#missing-indexes", "CREATE INDEX ON public.sales (product)");
    let row = "[...document.querySelectorAll('#cluster-statements tr')].find((row) => row.innerText.includes('<img'))";
    let cells = browser.run(&format!("[2, 7, 8].map((at) => {row}.cells[at].innerText)"));
    assert_eq!(cells, json!(["10", "6", "6"]), "calls, estimated rows and actual rows");
    browser.run(&format!("{row}.querySelector('button').click()"));
    browser.wait_text("#statement-plan .suggestion", "sales (product)");
    browser.screenshot("header", "statements");
    browser.run("document.querySelector('#missing-indexes .suggestion').click()");
    browser.wait("document.activeElement.value === 'CREATE INDEX ON public.sales (product)'");

    let pid: i32 = holder.query_one("SELECT pg_backend_pid()", &[]).expect("runs").get(0);
    holder.batch_execute(&format!("SET application_name = '{MARKUP}'")).expect("is set");
    holder.batch_execute("BEGIN; UPDATE sales SET total = 0 WHERE id = 7").expect("locks the row");
    let blocked = std::thread::spawn(move || {
        waiter.batch_execute("UPDATE sales SET total = 1 WHERE id = 7").map(|()| waiter)
    });
    browser.show("sessions");
    browser.wait_text("#lock-holders", &format!("Session {pid} (ada, {MARKUP}, 127.0.0.1) blocks 1 session"));
    browser.wait_text("#lock-holders", "idle in transaction");
    browser.screenshot("header", "sessions");
    browser.click("#lock-holders .terminate");
    browser.wait_text("#signalled", "was signalled");
    let mut reader = blocked.join().expect("does not panic").expect("gets the lock");

    // A partition that would split at a lower rate samples more of its requests.
    crate::backups::cli(&cluster, "setting set split.enabled off");
    crate::backups::cli(&cluster, "setting set split.requests_per_second 10");
    browser.show("hot");
    let client = cluster.client();
    let read_key = || assert!(client.get(MARKUP).expect("is read").is_none());
    let read_row = || reader.batch_execute("SELECT total FROM sales WHERE id = 4711").expect("is read");
    during(read_row, || browser.wait_text("#hot-partitions", "(4711) in table sales of database trandb"));
    during(read_key, || {
        browser.wait_text("#hot-keys", &format!("Hot key: {MARKUP} in keyspace default"));
        browser.screenshot("header", "hot");
    });
    assert_no_faults(browser);
}

#[test]
#[ignore = "ci/console: needs Chromium"]
fn the_charts_find_a_slow_node() {
    let cluster = Cluster::start(3, &["--partitions", "2"]);
    let (slow, name) = (&cluster.nodes[2], cluster.nodes[2].view().answered_by);
    let pause = || {
        slow.sigstop();
        sleep(Duration::from_millis(1100));
        slow.sigcont();
        sleep(Duration::from_millis(130));
    };
    during(pause, || {
        let browser = &mut open_console(&cluster.nodes[0]);
        browser.show("charts");
        browser.wait_text("#slow-nodes", &format!("{name} lacks CPU time or is being paused"));
        browser.wait("document.querySelectorAll('#chart-cpu_cores .u-series').length === 4");
        browser.screenshot("header", "charts");
        assert_no_faults(browser);
    });
}

#[test]
#[ignore = "ci/console: needs Chromium"]
fn the_pages_show_the_forecast_jobs_logs_and_a_profile_to_administrators_only() {
    let mut cluster = node_with_one_thread();
    plant_history(&mut cluster.nodes[0]);
    let (node, backups) = (&cluster.nodes[0], tempfile::tempdir().expect("a folder"));
    crate::backups::cli(&cluster, &format!("backup create {}", backups.path().display()));
    let mut sql = connect(&node.ports.postgres);
    sql.batch_execute(&format!("SET log_min_duration_statement = 0; SELECT 1 AS \"{MARKUP}\"; RESET ALL"))
        .expect("runs");

    let browser = &mut open_console(node);
    browser.show("capacity");
    browser.wait_text("#shortages", "Add 1 node for the next 90 days");
    browser.wait("document.querySelectorAll('#forecasts canvas').length === 3");
    browser.screenshot("header", "capacity");
    browser.wait("/CPU cores.*\\d{4}-\\d\\d-\\d\\d\\t1\\t/.test(find('forecast').innerText)");
    browser.run("find('horizon').value = '365', find('horizon').dispatchEvent(new Event('change', { bubbles: true }))");
    browser.wait_text("#shortages", "nodes for the next 365 days");

    browser.show("jobs");
    browser.wait_text("#jobs", "full backup 1");
    browser.wait_text("#backups", &backups.path().display().to_string());
    browser.screenshot("header", "jobs");

    browser.show("logs");
    browser.wait_text("#logs", MARKUP);
    browser.screenshot("header", "logs");
    browser.fill("#log-contains", "ONERROR");
    browser.run("document.activeElement.dispatchEvent(new Event('change', { bubbles: true }))");
    browser.wait("document.querySelectorAll('#logs tbody tr').length === 1");

    browser.show("profile");
    let compute = || sql.batch_execute("SELECT sum(n) FROM generate_series(1, 100000) n").expect("runs");
    let narrow =
        "[...document.querySelectorAll('#flames button')].find((frame) => frame.style.width !== '100%')";
    browser.run("document.querySelector('#profile-seconds').value = '1'");
    during(compute, || {
        // On a busy machine, one profile may have too few samples.
        let is_drawn = format!("!!{narrow} && !!document.querySelector('#flames [title*=trandb_sql]')");
        browser.wait(&format!("{is_drawn} || (document.querySelector('#profile-take').click(), false)"));
    });
    browser.screenshot("header", "profile");
    let title = browser.run(&format!("{{ const frame = {narrow}; frame.click(); frame.title }}"));
    browser.wait(&format!("[...document.querySelectorAll('#flames button')].some((frame) => frame.title === {title} && frame.style.width === '100%')"));

    sql.batch_execute("CREATE USER root SUPERUSER PASSWORD 'password'").expect("is created");
    let root = [("Authorization", "Basic cm9vdDpwYXNzd29yZA==")];
    let guest = json!({ "sql": "CREATE USER guest PASSWORD 'password'" }).to_string();
    assert_eq!(node.http("POST", "/sql", &root, guest.as_bytes()).status, 200);
    sign_in(browser, "guest", "password");
    for (page, role) in [("capacity", "operator"), ("jobs", "admin"), ("logs", "operator")] {
        browser.show(page);
        browser.wait_text("#problem", &format!("permission denied: it requires the role {role}"));
    }
    browser.show("statements");
    browser.wait_text("#missing-indexes", "no recommendations");
    assert_eq!(
        browser.run("document.querySelector('#cluster-statements').innerText.includes('<img')"),
        false
    );
    assert_no_faults(browser);
}

#[test]
#[ignore = "ci/console: needs Chromium"]
fn a_standby_says_that_it_is_read_only_until_it_is_promoted() {
    let [primary, standby] = [(); 2].map(|()| Cluster::single(&["--partitions", "1"]));
    primary.client().put("copied", "old").expect("is written");
    crate::backups::cli(&standby, &format!("standby start {} --plaintext", primary.addrs()));
    let browser = &mut open_console(&standby.nodes[0]);
    browser.wait_text("#read-only", "The cluster is read-only: it is a standby.");
    browser.open_key("copied");
    browser.fill("#value", "new");
    browser.click("#save");
    browser.wait_text("#said", "Not applied: ");
    browser.wait_text("#said", "it is a standby");

    browser.show("jobs");
    browser.wait_text("#standby", &format!("This cluster follows {}", primary.addrs()));
    browser.show("capacity");
    browser.wait_text("#shortages", "There is too little history");

    crate::backups::cli(&standby, "standby promote --yes");
    browser.wait("find('read-only').hidden");
    browser.show("overview");
    browser.click("#save");
    browser.wait_text("#said", "Saved");
    assert_no_faults(browser);
}
