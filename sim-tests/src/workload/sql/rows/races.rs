//! An insert and an upsert of the same new key at almost the same time. A single-row insert takes no lock, so the upsert can get its lock
//! while that write is in flight, and must still see it.

use super::Problem;
use crate::workload::sql::session::Session;
use rand::RngExt;
use rand::rngs::StdRng;
use std::time::Duration;
use tokio::time::sleep;

/// Can be repeated.
pub(super) const SCHEMA: &str = "CREATE TABLE IF NOT EXISTS races (id int PRIMARY KEY, n int NOT NULL)";

/// The longest head start of the insert: about the duration of a commit.
const HEAD_START_MS_MAX: u64 = 15;

/// Races for a key that was never used.
pub(super) async fn run(
    id: u64,
    [inserter, upserter]: &mut [Session; 2],
    random: &mut StdRng,
) -> Result<(), Problem> {
    let head_start = Duration::from_millis(random.random_range(0..HEAD_START_MS_MAX));
    let insert = format!("INSERT INTO races VALUES ({id}, 1)");
    let upsert = format!("{insert} ON CONFLICT (id) DO UPDATE SET n = races.n + 1 RETURNING n");
    let upsert = if random.random() { format!("BEGIN; {upsert}; COMMIT") } else { upsert };
    let (inserted, upserted) = futures_util::join!(inserter.query(&insert), async {
        sleep(head_start).await;
        upserter.integers::<1>(&upsert).await
    });

    let (_, rows) = (inserted?, upserted?);
    if rows == [[2]] {
        Ok(())
    } else {
        Err(Problem::Violation(format!(
            "lost update: an insert has committed, and {upsert} returns {rows:?}"
        )))
    }
}
