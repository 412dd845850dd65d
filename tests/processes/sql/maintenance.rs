//! The maintenance window, and retention on continuous aggregates.

use crate::backups::listed;
use crate::harness::{Cluster, eventually, trandb};
use crate::sql::row_locks::{ask, run};
use crate::sql::statements::connect;
use crate::sql::states::{create_plain_owner, sign_in};
use postgres::Client;

/// Returns the value as the cluster shows it, or the error.
fn set(cluster: &Cluster, name: &str, value: &str) -> Result<String, String> {
    match trandb(&cluster.addrs(), &["setting", "set", name, value, "-o", "json"]) {
        (0, out, _) => {
            let rows: serde_json::Value = serde_json::from_slice(&out).expect("is JSON");
            Ok(rows[0]["value"].as_str().expect("is text").to_owned())
        }
        (_, _, error) => Err(error),
    }
}

fn wait_for_answer(client: &mut Client, query: &str, expected: &str) {
    eventually(query, || match ask(client, query) {
        answer if answer == expected => Ok(()),
        answer => Err(answer),
    });
}

fn wait_for_job(cluster: &Cluster, kind: &str, matches: impl Fn(&str) -> bool) {
    eventually(kind, || {
        let jobs = listed(cluster, "job list");
        let found =
            jobs.iter().any(|job| job["kind"] == kind && job["message"].as_str().is_some_and(&matches));
        if found { Ok(()) } else { Err(format!("{jobs:?}")) }
    });
}

#[test]
#[ignore = "ci"]
fn deferred_jobs_wait_for_the_window() {
    let cluster = Cluster::single(&[]);
    let mut client = connect(&cluster.nodes[0].ports.postgres);
    // It opens an hour ago, in a zone that is 25 hours ahead of the other one.
    let window = "SELECT to_char(opens, 'Dy HH24:MI-') || to_char(opens + interval '3 hours', 'HH24:MI')
        FROM (SELECT now() AT TIME ZONE 'Pacific/Kiritimati' - interval '1 hour' AS opens) AS local";
    let window = ask(&mut client, window);
    let [open, closed] = ["Pacific/Kiritimati", "Pacific/Pago_Pago"].map(|zone| format!("{window} {zone}"));
    assert_eq!(set(&cluster, "maintenance.window", &closed.to_lowercase()), Ok(closed));
    assert_eq!(
        set(&cluster, "maintenance.defer", "retention, auto_index").as_deref(),
        Ok("auto_index,retention")
    );
    for (name, value, expected) in [
        ("maintenance.window", "Sat 01:00-02:00 Mars/Olympus", "a time zone such as"),
        ("maintenance.defer", "retention,backup", "none, or any of analyze,"),
    ] {
        assert!(set(&cluster, name, value).is_err_and(|error| error.contains(expected)), "{value}");
    }

    run(&mut client, "CREATE TABLE m (at timestamptz NOT NULL); SELECT create_hypertable('m', 'at')");
    run(
        &mut client,
        "INSERT INTO m VALUES ('2000-01-01'); SELECT add_retention_policy('m', interval '1 day')",
    );
    run(&mut client, "CREATE TABLE t AS SELECT n, n % 500 AS k FROM generate_series(1, 1000) n; ANALYZE t");
    (0..20).for_each(|k| run(&mut client, &format!("SELECT n FROM t WHERE k = {k}")));
    run(&mut client, "ALTER DATABASE trandb SET trandb.auto_index = on");

    // The advisor's job is not deferred, so its run shows that the scheduler has seen the policy.
    wait_for_job(&cluster, "auto_index", |message| {
        message.starts_with("next run") && !message.ends_with("runs: 0")
    });
    wait_for_job(&cluster, "retention", |message| message == "waiting for the maintenance window; runs: 0");
    let progress = "SELECT count(*) FROM m; SELECT state = 'recommended' FROM trandb_auto_indexes";
    assert_eq!(ask(&mut client, progress), "1 t");

    assert_eq!(set(&cluster, "maintenance.window", &open), Ok(open));
    wait_for_answer(&mut client, progress, "0 f");
}

#[test]
#[ignore = "ci"]
fn continuous_aggregates_take_retention() {
    let cluster = Cluster::single(&[]);
    create_plain_owner(&cluster);
    let mut bob = sign_in(&cluster.nodes[0], "bob", "shop");
    let aggregate = "WITH (timescaledb.continuous) AS SELECT time_bucket";
    for statement in [
        "CREATE TABLE m (day date PRIMARY KEY, n int)",
        "SELECT create_hypertable('m', 'day', chunk_time_interval => interval '1 day')",
        "INSERT INTO m SELECT date '2020-01-01' + n, 1 FROM generate_series(0, 90) n UNION SELECT current_date, 1",
        &format!(
            "CREATE MATERIALIZED VIEW monthly {aggregate}('1 month', day) AS month, sum(n) AS n FROM m GROUP BY 1"
        ),
        &format!(
            "CREATE MATERIALIZED VIEW yearly {aggregate}('1 year', month), sum(n) AS n FROM monthly GROUP BY 1"
        ),
        "CREATE INDEX ON monthly (n)",
    ] {
        run(&mut bob, statement);
    }
    let months = "SELECT n FROM monthly ORDER BY month";
    let refresh = |bob: &mut Client, arguments: &str| {
        run(bob, &format!("CALL refresh_continuous_aggregate({arguments})"))
    };

    // February extends beyond the bound, although its chunk does not.
    let bound = "('monthly', older_than => date '2020-02-29')";
    assert_eq!(ask(&mut bob, &format!("SELECT count(*) FROM show_chunks{bound}")), "1");
    run(&mut bob, &format!("BEGIN; SELECT drop_chunks{bound}; ROLLBACK"));
    assert_eq!(ask(&mut bob, months), "31 29 31 1");
    assert_eq!(ask(&mut bob, &format!("SELECT count(*) FROM drop_chunks{bound}")), "1");
    refresh(&mut bob, "'monthly', NULL, NULL");
    assert_eq!(ask(&mut bob, months), "29 31 1");
    assert_eq!(ask(&mut bob, "SELECT count(*) FROM monthly WHERE n = 31; SELECT count(*) FROM m"), "1 92");

    // The aggregate above keeps its total, even when a remaining month changes.
    run(&mut bob, "UPDATE m SET n = 2 WHERE day = '2020-03-01'");
    refresh(&mut bob, "'monthly', NULL, NULL");
    refresh(&mut bob, "'yearly', NULL, NULL");
    assert_eq!(ask(&mut bob, &format!("{months}; SELECT n FROM yearly ORDER BY 1")), "29 32 1 1 91");

    let job = ask(&mut bob, "SELECT add_retention_policy('monthly', interval '1 year')");
    wait_for_answer(&mut bob, months, "1");
    run(
        &mut bob,
        &format!("SELECT alter_job({job}, scheduled => false); SELECT remove_retention_policy('monthly')"),
    );
    assert_eq!(ask(&mut bob, "SELECT add_compression_policy('monthly', interval '1 year')"), "0A000");

    let mut ada = sign_in(&cluster.nodes[0], "ada", "shop");
    run(&mut ada, "CREATE ROLE guest; GRANT SELECT ON yearly TO guest; SET ROLE guest");
    assert_eq!(ask(&mut ada, "SELECT count(*) FROM show_chunks('yearly')"), "2");
    assert_eq!(ask(&mut ada, "SELECT drop_chunks('yearly', interval '1 year')"), "42501");
    assert_eq!(ask(&mut ada, "SELECT show_chunks('monthly')"), "42501");

    refresh(&mut bob, "'yearly', NULL, NULL");
    run(&mut bob, "SELECT drop_chunks('yearly', interval '2 years')");
    assert_eq!(ask(&mut bob, "SELECT n FROM yearly"), "1");
}

#[test]
#[ignore = "ci"]
fn vacuum_frees_the_space_of_deleted_rows() {
    let settings = vec![("TRANDB_STORAGE__HISTORY_MS", "1000".to_owned())];
    let cluster = Cluster::start_with(1, &["--partitions", "1"], settings);
    let mut client = connect(&cluster.nodes[0].ports.postgres);
    let row = "g, (SELECT string_agg(md5(g || '/' || part), '') FROM generate_series(1, 30) part)";
    run(&mut client, "CREATE TABLE t (id int PRIMARY KEY, v text)");
    run(&mut client, &format!("INSERT INTO t SELECT {row} FROM generate_series(1, 10000) g"));
    assert_eq!(trandb(&cluster.addrs(), &["checkpoint"]).0, 0);
    let stored = || cluster.nodes[0].metric("trandb_tier_bytes", &["tier=\"warm\""]);
    eventually("the rows are on disk", || if stored() > 4e6 { Ok(()) } else { Err(stored()) });

    // Too little garbage for the ordinary rules.
    let before = stored();
    run(&mut client, "DELETE FROM t WHERE id % 5 = 0");
    run(&mut client, "VACUUM t");
    eventually(
        "the space is freed",
        || if stored() < 0.9 * before { Ok(()) } else { Err(stored() / before) },
    );
    assert_eq!(ask(&mut client, "SELECT count(*) FROM t"), "8000");
}
