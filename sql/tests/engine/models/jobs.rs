//! Policies, their schedule, and the built-in routines that run in the session.

use super::{Client, with_client};
use crate::harness::now;
use trandb_sql::jobs::{DueJob, JobRun, Schedule};
use trandb_sql::session::Session;

const SETUP: &str = "
    CREATE EXTENSION timescaledb;
    CREATE TABLE m (at timestamptz NOT NULL, age int);
    SELECT create_hypertable('m', 'at', chunk_time_interval => interval '1 day');
    INSERT INTO m SELECT now() - age * interval '1 day', age FROM unnest(ARRAY[0, 5, 20, 40]) age;
    CREATE MATERIALIZED VIEW daily WITH (timescaledb.continuous) AS
        SELECT time_bucket('1 day', at), sum(100 / age) AS share FROM m GROUP BY 1 WITH NO DATA;
";

fn due(client: &Client, kind: &str) -> Option<DueJob> {
    let jobs = now(Schedule::default().poll(&client.shared, "trandb")).expect("polls");
    jobs.into_iter().find(|job| job.kind() == kind)
}

fn run(client: &Client, job: &DueJob) -> JobRun {
    now(trandb_sql::jobs::run_due_job(Session::new(client.shared.clone(), "trandb", 2), job)).expect("runs")
}

#[test]
fn policies_apply_to_their_windows() {
    for ty in ["timestamptz", "timestamp", "date"] {
        with_client(|client| {
            client.execute(&SETUP.replace("timestamptz", ty));
            client.rows("ALTER TABLE m SET (timescaledb.compress)");
            for add in [
                "add_compression_policy('m', compress_after => '2 days')",
                "add_continuous_aggregate_policy('daily', '1 month', interval '2 days', '1 hour')",
                "add_retention_policy('m', interval '10 days')",
            ] {
                let id = client.rows(&format!("SELECT {add}")).concat();
                client.rows(&format!("CALL run_job({id})"));
            }
            assert_eq!(client.rows("SELECT age FROM m ORDER BY 1"), ["0", "5"]);
            assert_eq!(client.rows("SELECT share FROM daily ORDER BY 1"), ["5", "20"]);
        });
    }
}

#[test]
fn a_due_job_runs_once_and_only_while_it_is_scheduled() {
    with_client(|client| {
        client.execute(SETUP);
        client.rows("SELECT add_retention_policy('m', interval '10 days')");
        let job = due(client, "retention").expect("due at once");
        client.rows("SELECT alter_job(job_id, scheduled => false) FROM timescaledb_information.jobs");
        assert!(matches!(run(client, &job), JobRun::Skipped));
        client.rows("SELECT alter_job(1000, scheduled => true)");
        assert!(matches!([run(client, &job), run(client, &job)], [JobRun::Succeeded, JobRun::Skipped]));
        assert_eq!(client.rows("SELECT max(age) FROM m"), ["5"]);
        let stats =
            "SELECT total_runs, next_start - last_successful_finish FROM timescaledb_information.job_stats";
        assert_eq!(client.rows(stats), ["1|1 day"]);

        assert!(due(client, "retention").is_none());
        client.rows("SELECT alter_job(1000, next_start => now())");
        assert!(due(client, "retention").is_some());
        client.rows("SELECT remove_retention_policy('m')");
        assert!(matches!(run(client, &job), JobRun::Skipped));
    });
}

#[test]
fn a_failure_is_recorded_and_retried_early() {
    with_client(|client| {
        client.execute(SETUP);
        client.rows("SELECT add_continuous_aggregate_policy('daily', NULL, NULL, '1 day')");
        assert!(matches!(run(client, &due(client, "refresh").expect("due")), JobRun::Failed(_)));
        let stats = "SELECT last_run_status, total_failures, last_error, next_start < now() + '6 min' FROM timescaledb_information.job_stats";
        assert_eq!(client.rows(stats), ["Failed|1|division by zero|t"]);
        client.rows(
            "SELECT delete_job(job_id) FROM timescaledb_information.jobs WHERE hypertable_name = 'daily'",
        );
        assert!(client.rows(stats).is_empty());
    });
}

#[test]
fn policies_are_transactional_and_follow_their_table() {
    with_client(|client| {
        let jobs = "SELECT hypertable_name, config ->> 'drop_after' FROM timescaledb_information.jobs";
        client.execute(SETUP);
        client.execute(
            "BEGIN;
            SELECT add_retention_policy('m', '1 day');
            ROLLBACK;
            DO $$ BEGIN PERFORM add_retention_policy('m', '1 week'); END $$;
            CREATE TABLE copy (LIKE m INCLUDING ALL);
            TRUNCATE m;
            ALTER TABLE m RENAME TO n;",
        );
        assert_eq!(client.rows("SELECT add_retention_policy('n', '1 day', if_not_exists => true)"), ["-1"]);
        assert_eq!(client.rows(jobs), ["n|7 days"]);
        client.rows("DROP TABLE n CASCADE");
        assert!(client.rows(jobs).is_empty());
    });
}

#[test]
fn invalid_and_unauthorized_calls_fail() {
    with_client(|client| {
        client.execute(SETUP);
        client.rows("SELECT add_retention_policy('m', '1 day')");
        for (call, state) in [
            ("add_retention_policy('m', '1 day')", "42710"),
            ("add_retention_policy('m', 5)", "22023"),
            ("add_retention_policy('m')", "22023"),
            ("add_retention_policy(NULL, '1 day')", "22004"),
            ("add_retention_policy('pg_class', '1 day')", "42809"),
            ("add_retention_policy('m', nonsense => 1)", "42883"),
            ("add_retention_policy('m', '1 day', timezone => 'UTC')", "0A000"),
            ("add_compression_policy('m', '1 day')", "55000"),
            ("add_continuous_aggregate_policy('daily', '2 days', '1 day', '1 day')", "22023"),
            ("remove_compression_policy('m')", "42704"),
            ("alter_job(1000, schedule_interval => '0')", "22023"),
            ("alter_job(7)", "42704"),
            ("run_job(1000)", "42809"),
        ] {
            assert_eq!(client.error(&format!("SELECT {call}")), state, "{call}");
        }

        client.execute("CREATE ROLE other;\nGRANT ALL ON m TO other;");
        for (setting, state) in [("ROLE other", "42501"), ("default_transaction_read_only = on", "25006")] {
            client.rows(&format!("SET {setting}"));
            for statement in [
                "CALL run_job(1000)",
                "SELECT alter_job(1000)",
                "SELECT delete_job(1000)",
                "SELECT remove_retention_policy('m')",
                "SELECT add_retention_policy('m', '1 day')",
            ] {
                assert_eq!(client.error(statement), state, "{statement}");
            }
        }
    });
}

#[test]
fn a_user_defined_routine_hides_a_native_one() {
    with_client(|client| {
        client.rows("CREATE FUNCTION alter_job(bigint) RETURNS text RETURN 'own'");
        assert_eq!(client.rows("SELECT alter_job(1)"), ["own"]);
        assert_eq!(client.error("SELECT pg_catalog.alter_job(1)"), "42704");
    });
}
