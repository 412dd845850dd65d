//! The list-append workload over SQL: each row holds one list, which is found through a unique index.

use super::super::sql::connect::PORT_OFFSET;
use super::CLIENT_TIMEOUT;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, PoisonError};
use tokio::time::timeout;
use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, Config, NoTls};
use trandb_client::Error;
use trandb_judge::{Micro, Seen};

/// Maximum attempts to create the table.
const TRIES: usize = 100;

pub(super) struct Table {
    /// Hosts and ports.
    nodes: Vec<(String, u16)>,
    /// How many connections were opened.
    opened: AtomicUsize,
    /// The pool of idle connections.
    idle: Mutex<Vec<Client>>,
}

impl Table {
    /// Creates the table's client for the nodes with these native addresses.
    pub(super) fn new(addresses: &[String]) -> Self {
        let nodes = addresses.iter().filter_map(|address| {
            let (host, port) = address.rsplit_once(':')?;
            Some((host.to_owned(), port.parse::<u16>().ok()? + PORT_OFFSET))
        });
        Self { nodes: nodes.collect(), opened: AtomicUsize::new(0), idle: Mutex::default() }
    }

    fn idle(&self) -> std::sync::MutexGuard<'_, Vec<Client>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes an idle connection, or opens a new one to the next node in round-robin order.
    async fn client(&self) -> Result<Client, Error> {
        if let Some(client) = self.idle().pop() {
            return Ok(client);
        }
        let (host, port) = &self.nodes[self.opened.fetch_add(1, Ordering::Relaxed) % self.nodes.len()];
        let mut config = Config::new();
        config.host(host).port(*port).user("soak").dbname("trandb");
        let connected = timeout(CLIENT_TIMEOUT, config.connect(NoTls)).await;
        let (client, connection) = connected
            .map_err(|_| Error::unavailable("no connection in time"))?
            .map_err(|error| Error::unavailable(error.to_string()))?;
        // The task ends when the client is dropped. The client gets its errors, too.
        tokio::spawn(async { connection.await.ok() });
        Ok(client)
    }

    pub(super) async fn create(&self) -> Result<(), Error> {
        let text = "CREATE TABLE IF NOT EXISTS lists (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, \
                    name text NOT NULL UNIQUE, numbers bigint[] NOT NULL)";
        let mut last = Ok(());
        for _ in 0..TRIES {
            last = match self.client().await {
                Ok(client) => client.batch_execute(text).await.map_err(|error| failed(&error)),
                Err(error) => Err(error),
            };
            if last.is_ok() {
                break;
            }
        }
        last
    }

    pub(super) async fn transaction(&self, steps: Vec<Micro>) -> Result<Vec<Micro>, Error> {
        let client = self.client().await?;
        // A transaction without COMMIT has no effect.
        let steps = match timeout(CLIENT_TIMEOUT, run(&client, steps)).await {
            Err(_) => return Err(Error::unavailable("no answer in time")),
            Ok(Err(error)) => {
                if let Ok(Ok(())) = timeout(CLIENT_TIMEOUT, client.batch_execute("ROLLBACK")).await {
                    self.idle().push(client);
                }
                return Err(failed(&error));
            }
            Ok(Ok(steps)) => steps,
        };
        match timeout(CLIENT_TIMEOUT, client.batch_execute("COMMIT")).await {
            Ok(Ok(())) => {
                self.idle().push(client);
                Ok(steps)
            }
            Ok(Err(error)) if error.as_db_error().is_some() => Err(failed(&error)),
            _ => Err(Error::unknown("no answer to COMMIT")),
        }
    }
}

async fn run(client: &Client, mut steps: Vec<Micro>) -> Result<Vec<Micro>, tokio_postgres::Error> {
    client.batch_execute("BEGIN ISOLATION LEVEL SERIALIZABLE").await?;
    for step in &mut steps {
        match step {
            Micro::Append(key, number) => {
                let text = "INSERT INTO lists (name, numbers) VALUES ($1, ARRAY[$2::bigint]) \
                            ON CONFLICT (name) DO UPDATE SET numbers = lists.numbers || excluded.numbers";
                client.execute(text, &[&&**key, number]).await?;
            }
            Micro::Read(key, seen) => {
                let row = client.query_opt("SELECT numbers FROM lists WHERE name = $1", &[&&**key]).await?;
                *seen = row.map_or(Seen::Nothing, |row| Seen::List(row.get(0)));
            }
            Micro::Write(..) => unreachable!("lists are not overwritten"),
        }
    }
    Ok(steps)
}

/// Classifies a node's error as a definite failure or an unknown outcome.
fn failed(error: &tokio_postgres::Error) -> Error {
    match error.code() {
        Some(&SqlState::T_R_STATEMENT_COMPLETION_UNKNOWN) => Error::unknown(error.to_string()),
        Some(&SqlState::INTERNAL_ERROR) => Error::internal(error.to_string()),
        _ => Error::conflict(error.to_string()),
    }
}
