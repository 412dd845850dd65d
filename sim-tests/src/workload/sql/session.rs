//! A PostgreSQL client on the simulated network, which reconnects after a failure.

use crate::cluster::Cluster;
use crate::host::POSTGRES_PORT;
use crate::net::SimNet;
use std::cell::RefCell;
use std::fmt;
use std::future::poll_fn;
use std::rc::Rc;
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};
use tokio_postgres::error::SqlState;
use tokio_postgres::{AsyncMessage, Client, Config, NoTls, SimpleQueryMessage};
use trandb_runtime::net::Net;

/// How long a statement may take before its connection is given up. Schema changes wait for all nodes.
const STATEMENT_MAX: Duration = Duration::from_secs(8);

/// The time in which a statement must succeed again after a fault.
const RECOVERY_MAX: Duration = Duration::from_secs(15);

/// Why a statement failed.
#[derive(Debug)]
pub(crate) struct Failure {
    /// The server's SQLSTATE; none if there was no answer.
    pub(super) state: Option<SqlState>,
    pub(super) message: String,
}

impl Failure {
    fn unanswered(why: impl fmt::Display) -> Self {
        Self { state: None, message: why.to_string() }
    }

    /// Its SQLSTATE.
    pub(crate) fn code(&self) -> &str {
        self.state.as_ref().map_or("no answer", SqlState::code)
    }

    /// Whether the statement certainly had no effect.
    pub(crate) fn is_definite(&self) -> bool {
        let unknown = [SqlState::T_R_STATEMENT_COMPLETION_UNKNOWN, SqlState::TRANSACTION_RESOLUTION_UNKNOWN];
        self.state.as_ref().is_some_and(|state| !unknown.contains(state))
    }
}

impl From<tokio_postgres::Error> for Failure {
    fn from(error: tokio_postgres::Error) -> Self {
        match error.as_db_error() {
            Some(error) => Self { state: Some(error.code().clone()), message: error.message().to_owned() },
            None => Self::unanswered(error),
        }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.message, self.code())
    }
}

/// A connection and the task that drives it.
struct Connection {
    client: Client,
    task: JoinHandle<Result<(), tokio_postgres::Error>>,
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// What the server has sent apart from results.
#[derive(Default)]
struct Received {
    warnings: usize,
    /// The payloads of notifications.
    notifications: Vec<String>,
}

/// A session with one node. After a failed statement it is outside any transaction.
pub(crate) struct Session {
    address: String,
    database: &'static str,
    net: SimNet,
    connection: Option<Connection>,
    received: Rc<RefCell<Received>>,
}

impl Session {
    pub(crate) fn new(cluster: &Cluster, node: usize) -> Self {
        let address = format!("{}:{POSTGRES_PORT}", cluster.names()[node]);
        Self {
            address,
            database: "trandb",
            net: SimNet { background_faults: cluster.background_faults().clone() },
            connection: None,
            received: Rc::default(),
        }
    }

    /// How many warnings it has received.
    pub(crate) fn warnings(&self) -> usize {
        self.received.borrow().warnings
    }

    /// The payloads of the notifications that it has received.
    pub(crate) fn notifications(&self) -> Vec<String> {
        self.received.borrow().notifications.clone()
    }

    pub(crate) fn in_database(self, database: &'static str) -> Self {
        Self { database, connection: None, ..self }
    }

    /// Runs statements, and returns their rows as text. NULL is the empty string.
    pub(crate) async fn query(&mut self, sql: &str) -> Result<Vec<Vec<String>>, Failure> {
        let rows = self.run(sql).await?.into_iter().filter_map(|message| match message {
            SimpleQueryMessage::Row(row) => {
                Some((0..row.len()).map(|column| row.get(column).unwrap_or_default().to_owned()).collect())
            }
            _ => None,
        });
        Ok(rows.collect())
    }

    /// Repeats statements until they succeed.
    pub(crate) async fn persist(&mut self, sql: &str) -> turmoil::Result<Vec<Vec<String>>> {
        let deadline = Instant::now() + RECOVERY_MAX;
        loop {
            match self.query(sql).await {
                Ok(rows) => return Ok(rows),
                Err(failure) if Instant::now() >= deadline => return Err(format!("{sql}: {failure}").into()),
                Err(_) => sleep(Duration::from_millis(100)).await,
            }
        }
    }

    /// Runs statements, and returns the number of rows that the last one returned or changed.
    pub(crate) async fn execute(&mut self, sql: &str) -> Result<u64, Failure> {
        Ok(match self.run(sql).await?.last() {
            Some(SimpleQueryMessage::CommandComplete(rows)) => *rows,
            _ => 0,
        })
    }

    async fn run(&mut self, sql: &str) -> Result<Vec<SimpleQueryMessage>, Failure> {
        let result = self.timed(sql).await;
        if let Err(failure) = &result {
            tracing::debug!(sql, %failure, "an SQL statement failed");
            if failure.state.is_none() || self.timed("ROLLBACK").await.is_err() {
                self.connection = None;
            }
        }
        result
    }

    /// As [`Session::query`], for rows of `N` integers.
    pub(crate) async fn integers<const N: usize>(&mut self, sql: &str) -> Result<Vec<[i64; N]>, Failure> {
        // Anything but an integer becomes a value that fails the audit.
        let integer = |text: Option<&String>| text.and_then(|text| text.parse().ok()).unwrap_or(-1_000_000);
        let rows = self.query(sql).await?;
        Ok(rows.iter().map(|row| std::array::from_fn(|column| integer(row.get(column)))).collect())
    }

    async fn timed(&mut self, sql: &str) -> Result<Vec<SimpleQueryMessage>, Failure> {
        tokio::time::timeout(STATEMENT_MAX, self.send(sql)).await.map_err(Failure::unanswered)?
    }

    async fn send(&mut self, sql: &str) -> Result<Vec<SimpleQueryMessage>, Failure> {
        let connection = match &mut self.connection {
            Some(connection) => connection,
            none => {
                let stream = self.net.dial(&self.address).await.map_err(Failure::unanswered)?;
                let mut config = Config::new();
                let (client, mut driver) =
                    config.user("trandb").dbname(self.database).connect_raw(stream, NoTls).await?;
                let received = self.received.clone();
                let task = tokio::task::spawn_local(async move {
                    while let Some(message) = poll_fn(|context| driver.poll_message(context)).await {
                        let mut received = received.borrow_mut();
                        match message? {
                            AsyncMessage::Notice(notice) if notice.severity() == "WARNING" => {
                                received.warnings += 1
                            }
                            AsyncMessage::Notification(it) => {
                                received.notifications.push(it.payload().to_owned())
                            }
                            _ => {}
                        }
                    }
                    Ok(())
                });
                none.insert(Connection { client, task })
            }
        };
        Ok(connection.client.simple_query(sql).await?)
    }
}
