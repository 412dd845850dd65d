//! Concurrent transactions that create and drop a view, and another view that reads it.

use super::session::{Failure, Session};
use super::{Board, tolerate};
use crate::settings::pick;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::time::Duration;
use tokio::time::sleep;

const CHANGES: [&str; 5] = [
    "CREATE OR REPLACE VIEW draft_base AS SELECT 1 AS n",
    "CREATE OR REPLACE VIEW draft_base AS SELECT 2 AS n",
    "CREATE OR REPLACE VIEW draft_top AS SELECT n FROM draft_base",
    "DROP VIEW IF EXISTS draft_top",
    "DROP VIEW IF EXISTS draft_base CASCADE",
];

const NAMES: &str = "SELECT relname FROM pg_class WHERE relname LIKE 'draft%' ORDER BY 1";

pub(super) async fn run(board: &Board, mut session: Session, seed: u64) -> turmoil::Result {
    let mut random = StdRng::seed_from_u64(seed);
    while board.should_continue(&mut random).await {
        match migrate(&mut session, &mut random).await {
            Ok(names) if matches!(&*names.join(" "), "" | "draft_base" | "draft_base draft_top") => {}
            Ok(names) => {
                return Err(format!("sql: concurrent schema changes have left the views {names:?}").into());
            }
            Err(failure) if failure.state.as_ref().is_some_and(|state| state.code() == "42P01") => {}
            Err(failure) => tolerate(Err(failure)).await?,
        }
        sleep(Duration::from_millis(random.random_range(0..1500))).await;
    }
    Ok(())
}

/// Returns the views that exist after the commit.
async fn migrate(session: &mut Session, random: &mut StdRng) -> Result<Vec<String>, Failure> {
    session.query(&format!("BEGIN; {}", pick(random, &CHANGES))).await?;
    sleep(Duration::from_millis(random.random_range(0..1000))).await;
    session.query("COMMIT").await?;
    Ok(session.query(NAMES).await?.concat())
}
