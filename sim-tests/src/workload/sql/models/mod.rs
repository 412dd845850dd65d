//! The data models and their background jobs. Audits compare each with plain tables, during the faults and once more after them.

mod automatic;
mod places;
mod series;

use super::session::Session;
use super::{Problem, tolerate};
use crate::cluster::Cluster;
use crate::history::History;
use crate::settings::pick;
use crate::workload::{Board, Kind, Work, Workload};
use rand::RngExt;
use rand::rngs::StdRng;
use std::cell::Cell;
use std::fmt::Debug;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::sleep;

pub(in crate::workload) const KIND: Kind = Kind {
    name: "models",
    about: "a graph, a spatial index, a compressed hypertable, its aggregate and jobs, and automatic indexes; only on request",
    make: |board| Rc::new(Models { board, is_ready: Cell::new(false) }),
};

/// Compares rows in any order.
fn expect_rows<T: Ord + Debug>(what: &str, mut found: Vec<T>, mut expected: Vec<T>) -> Result<(), Problem> {
    found.sort_unstable();
    expected.sort_unstable();
    if found == expected {
        return Ok(());
    }
    Err(Problem::Violation(format!("models: the {what} yields {found:?} instead of {expected:?}")))
}

struct Models {
    board: Board,
    /// Whether all objects exist.
    is_ready: Cell<bool>,
}

impl Workload for Models {
    fn client(self: Rc<Self>, cluster: Cluster, node: usize, mut random: StdRng) -> Work {
        Box::pin(async move {
            let mut session = Session::new(&cluster, node);
            if node == 0 {
                self.create(&mut session).await?;
            }
            while self.board.should_continue(&mut random).await {
                sleep(Duration::from_millis(random.random_range(0..100))).await;
                if !self.is_ready.get() {
                    continue;
                }
                match step(&mut session, &mut random).await {
                    Ok(()) => {}
                    Err(Problem::Failed(failure)) => tolerate(Err(failure)).await?,
                    Err(Problem::Violation(violation)) => return Err(violation.into()),
                }
            }
            if node == 0 {
                self.finish(&mut session).await?;
            }
            Ok(())
        })
    }

    fn violations(&self, _: &History) -> Vec<String> {
        Vec::new()
    }
}

impl Models {
    async fn create(&self, session: &mut Session) -> turmoil::Result {
        for script in [places::SCHEMA, series::SCHEMA, automatic::SCHEMA] {
            let create = async || match session.query(script).await {
                // An earlier attempt has committed.
                Err(failure) if failure.state == Some(tokio_postgres::error::SqlState::DUPLICATE_TABLE) => {
                    Ok(())
                }
                result => result.map(drop),
            };
            self.board
                .eventually(create)
                .await
                .map_err(|failure| format!("models: the objects cannot be created: {failure}"))?;
        }
        self.is_ready.set(true);
        Ok(())
    }

    async fn finish(&self, session: &mut Session) -> turmoil::Result {
        let last_audit = async || match audit(session).await {
            Err(Problem::Failed(failure)) => Err(format!("models: the last audit cannot be run: {failure}")),
            Err(Problem::Violation(violation)) => Ok(Err(violation)),
            Ok(()) => Ok(Ok(())),
        };
        self.board.eventually(last_audit).await??;

        let refreshed = async || {
            sleep(Duration::from_secs(1)).await;
            series::expect_refreshed(session).await
        };
        Ok(self
            .board
            .eventually(refreshed)
            .await
            .map_err(|problem| format!("after the last refresh: {problem:?}"))?)
    }
}

async fn step(session: &mut Session, random: &mut StdRng) -> Result<(), Problem> {
    let change = match random.random_range(0..12) {
        0 => return audit(session).await,
        1..3 => return automatic::search(session, random).await,
        3 => automatic::change(random),
        4..7 => places::change(random),
        _ => series::change(random),
    };
    let level = pick(random, &["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"]);
    session.query(&format!("BEGIN ISOLATION LEVEL {level}; {change}; COMMIT")).await?;
    Ok(())
}

async fn audit(session: &mut Session) -> Result<(), Problem> {
    session.query("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY").await?;
    places::audit(session).await?;
    series::audit(session).await?;
    session.query("COMMIT").await?;
    tracing::debug!("an audit of the data models is complete");
    Ok(())
}
