//! A table whose searches make the advisor build an index while it is written.

use super::{Problem, Session, expect_rows};
use rand::RngExt;
use rand::rngs::StdRng;

/// The number of rows and codes in use. It is small, so that searches find changed rows.
const HOT: i64 = 6;

pub(super) const SCHEMA: &str = "
    CREATE TABLE tickets (id int PRIMARY KEY, code int);
    INSERT INTO tickets SELECT n, n FROM generate_series(0, 1200) n;
    ANALYZE tickets;
    ALTER DATABASE trandb SET trandb.auto_index = on";

pub(super) fn change(random: &mut StdRng) -> String {
    format!(
        "UPDATE tickets SET code = {} WHERE id = {}",
        random.random_range(0..HOT),
        random.random_range(0..HOT)
    )
}

pub(super) async fn search(session: &mut Session, random: &mut StdRng) -> Result<(), Problem> {
    let code = random.random_range(0..HOT);
    let search = format!("SELECT id, code FROM tickets WHERE code = {code}");
    session.query("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY").await?;
    let found: Vec<[i64; 2]> = session.integers(&search).await?;
    let mut expected: Vec<[i64; 2]> =
        session.integers(&format!("SELECT id, code FROM tickets WHERE id < {HOT}")).await?;
    expected.retain(|row| row[1] == code);
    if session.query(&format!("EXPLAIN {search}; COMMIT")).await?.concat().concat().contains("Index") {
        tracing::debug!("a search has used an automatic index");
    }
    expect_rows("automatic index", found, expected)
}
