//! A client that loads tables in sorted batches. In the history, each table is a key that has a value if the table has all its rows.

use super::judge::Found;
use super::load::{Attempt, History, Stamp, value};
use crate::sql::row_locks::{ask, run};
use crate::sql::statements::try_connect;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// The smallest number of rows that is loaded by bulk ingest.
const ROWS: u64 = 1000;

const TABLES_MAX: usize = 8;

/// Spreads the loads over several checkpoints.
const PAUSE: Duration = Duration::from_millis(150);

/// Loads tables until `over` is set. This blocks.
pub(super) fn load(addr: &str, over: &AtomicBool, stamp: &Stamp) -> History {
    let (mut client, mut history) = (try_connect(addr).expect("the node answers"), History::new());
    for number in (0..TABLES_MAX).take_while(|_| !over.load(Ordering::Relaxed)) {
        let (name, sent) = (format!("loaded_{number}"), stamp());
        run(&mut client, &format!("CREATE TABLE {name} AS SELECT generate_series(1, {ROWS}) AS id"));
        history.insert(name, vec![Attempt { bytes: Some(0), sent, acked: Some(stamp()) }]);
        std::thread::sleep(PAUSE);
    }
    history
}

/// The loaded tables of a node. This blocks.
pub(super) fn read(addr: &str) -> Result<Found, String> {
    let mut client = try_connect(addr).map_err(|error| format!("the node refuses SQL: {error}"))?;
    let mut found = Found::new();
    for name in (0..TABLES_MAX).map(|number| format!("loaded_{number}")) {
        match ask(&mut client, &format!("SELECT count(*) || '/' || sum(id) FROM {name}")) {
            answer if answer == "42P01" => {}
            answer if answer == format!("{ROWS}/{}", ROWS * (ROWS + 1) / 2) => {
                found.insert(name.clone(), value(&name, 1, 0));
            }
            answer => return Err(format!("the table {name} is incomplete: {answer:?}")),
        }
    }
    Ok(found)
}
