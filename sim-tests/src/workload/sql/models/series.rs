//! A hypertable that jobs compress and aggregate, and a plain table that receives the same changes.

use super::{Problem, Session, expect_rows};
use rand::RngExt;
use rand::rngs::StdRng;

const DEVICES: i64 = 2;
const HOURS: i64 = 48;

/// In `expected`, a deleted reading has a NULL value. The retention policy is due only once.
pub(super) const SCHEMA: &str = "
    CREATE EXTENSION IF NOT EXISTS timescaledb;
    CREATE TABLE expected (device int, time timestamptz, value int, PRIMARY KEY (device, time));
    CREATE TABLE readings (LIKE expected INCLUDING ALL);
    SELECT create_hypertable('readings', by_range('time', interval '1 day'));
    ALTER TABLE readings SET (timescaledb.compress, timescaledb.compress_segmentby = 'device');
    CREATE MATERIALIZED VIEW totals WITH (timescaledb.continuous) AS
        SELECT time_bucket('2 hours', time) AS bucket, sum(value) FROM readings GROUP BY 1 WITH NO DATA;
    INSERT INTO expected SELECT n % 2, to_timestamp(n / 2 * 3600 - 864000), n FROM generate_series(0, 95) n;
    INSERT INTO readings SELECT * FROM expected;
    SELECT add_compression_policy('readings', interval '1 day', schedule_interval => interval '1 s');
    SELECT add_continuous_aggregate_policy('totals', NULL, NULL, interval '1 s');
    SELECT add_retention_policy('readings', interval '500 years', schedule_interval => interval '10 years')";

/// The update of `expected` locks the reading, so both tables change in the same order at every isolation level.
pub(super) fn change(random: &mut StdRng) -> String {
    let [device, hour, value] = [DEVICES, HOURS, 100].map(|limit| random.random_range(0..limit));
    let time = format!("to_timestamp({hour} * 3600 - 864000)");
    let key = format!("device = {device} AND time = {time}");
    match random.random_range(0..3) {
        0 => format!("UPDATE expected SET value = NULL WHERE {key}; DELETE FROM readings WHERE {key}"),
        1 => format!(
            "UPDATE expected SET value = value + 1 WHERE {key}; UPDATE readings SET value = value + 1 WHERE {key}"
        ),
        _ => format!(
            "UPDATE expected SET value = {value} WHERE {key}; \
             INSERT INTO readings VALUES ({device}, {time}, {value}) ON CONFLICT (device, time) DO UPDATE SET value = {value}"
        ),
    }
}

pub(super) async fn audit(session: &mut Session) -> Result<(), Problem> {
    let expected = session.query("SELECT * FROM expected WHERE value IS NOT NULL").await?;
    expect_rows("hypertable", session.query("SELECT * FROM readings").await?, expected)?;

    let jobs = "SELECT (proc_name = 'policy_retention')::int, total_successes \
                FROM timescaledb_information.jobs JOIN timescaledb_information.job_stats USING (job_id)";
    let jobs: Vec<[i64; 2]> = session.integers(jobs).await?;
    if jobs.iter().filter(|[_, successes]| *successes > 0).count() == 3 {
        tracing::debug!("all SQL policies have run");
    }
    match jobs.iter().find(|[is_due_once, successes]| *is_due_once == 1 && *successes > 1) {
        Some([_, successes]) => {
            Err(Problem::Violation(format!("models: a job that was due once has run {successes} times")))
        }
        None => Ok(()),
    }
}

/// Only the policy refreshes the aggregate, so this holds some time after the last change.
pub(super) async fn expect_refreshed(session: &mut Session) -> Result<(), Problem> {
    let plain = "SELECT date_bin('2 hours', time, 'epoch'), sum(value) FROM expected WHERE value IS NOT NULL GROUP BY 1";
    let expected = session.query(plain).await?;
    expect_rows("continuous aggregate", session.query("SELECT * FROM totals").await?, expected)
}
