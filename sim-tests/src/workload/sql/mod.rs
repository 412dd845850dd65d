//! SQL through a real PostgreSQL driver: transfers between accounts, orders that refer to customers, and schema changes on the same tables.
//! [`audit`] checks totals, foreign keys and indexes, during the faults and once more after them.

mod audit;
pub(super) mod deadlocks;
mod documents;
mod migrations;
pub(super) mod models;
pub(super) mod mutexes;
pub(super) mod rows;
pub(super) mod session;
pub(super) mod tickets;

use super::{Board, Kind, Work, Workload};
use crate::cluster::Cluster;
use crate::history::History;
use crate::settings::pick;
use audit::Ledger;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use session::{Failure, Session};
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;
use tokio::time::sleep;

/// The kind.
pub(super) const KIND: Kind = Kind {
    name: "sql",
    about: "SQL transfers, foreign keys, triggers, policies and schema changes, with audits of totals, orphans and indexes",
    make: |board| {
        Rc::new(Sql {
            board,
            ledger: RefCell::default(),
            is_ready: Cell::new(false),
            has_documents: Cell::new(false),
        })
    },
};

const ACCOUNTS: i64 = 5;
const OPENING_BALANCE: i64 = 100;
const CUSTOMERS: i64 = 4;
const ORDERS: i64 = 12;

/// Each statement can be repeated.
const SCHEMA: &str = "
    CREATE TABLE IF NOT EXISTS accounts (id int PRIMARY KEY, balance int NOT NULL);
    CREATE TABLE IF NOT EXISTS transfers (
        id int PRIMARY KEY, payer int REFERENCES accounts, payee int REFERENCES accounts, amount int NOT NULL);
    CREATE TABLE IF NOT EXISTS customers (id int PRIMARY KEY);
    CREATE TABLE IF NOT EXISTS orders (
        id int PRIMARY KEY, customer int NOT NULL REFERENCES customers ON DELETE CASCADE, amount int NOT NULL);
    CREATE INDEX IF NOT EXISTS orders_customer ON orders (customer)";

/// Pairs of a schema change and its reversal. Each is valid in any state.
const SCHEMA_CHANGES: [[&str; 2]; 4] = [
    [
        "CREATE INDEX IF NOT EXISTS accounts_balance ON accounts (balance)",
        "DROP INDEX IF EXISTS accounts_balance",
    ],
    ["CREATE INDEX IF NOT EXISTS orders_amount ON orders (amount)", "DROP INDEX IF EXISTS orders_amount"],
    [
        "ALTER TABLE accounts ADD COLUMN IF NOT EXISTS branch int DEFAULT 7",
        "ALTER TABLE accounts DROP COLUMN IF EXISTS branch",
    ],
    ["ALTER TABLE orders ALTER COLUMN amount TYPE bigint", "ALTER TABLE orders ALTER COLUMN amount TYPE int"],
];

/// Classes of SQLSTATE that no fault explains: unsupported features, bad data, errors in a statement, and internal errors.
const UNEXPECTED_CLASSES: [&str; 4] = ["0A", "22", "42", "XX"];

/// Why an operation did not pass.
#[derive(Debug)]
enum Problem {
    Failed(Failure),
    Violation(String),
}

impl From<Failure> for Problem {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure)
    }
}

struct Sql {
    board: Board,
    ledger: RefCell<Ledger>,
    /// Whether the tables and accounts exist.
    is_ready: Cell<bool>,
    /// Whether the objects of [`documents`] exist. Transfers do not wait for them.
    has_documents: Cell<bool>,
}

impl Workload for Sql {
    fn client(self: Rc<Self>, cluster: Cluster, node: usize, mut random: StdRng) -> Work {
        Box::pin(async move {
            let mut session = Session::new(&cluster, node);
            let migrations = migrations::run(&self.board, Session::new(&cluster, node), random.random());
            let documents = documents::run(
                &self.board,
                &self.has_documents,
                Session::new(&cluster, node),
                random.random(),
            );
            if node != 0 {
                return futures_util::try_join!(self.work(&mut session, &mut random), migrations, documents)
                    .map(drop);
            }

            let created = self.board.eventually(async || create(&mut session).await).await;
            created.map_err(|failure| format!("sql: the tables cannot be created: {failure}"))?;
            self.is_ready.set(true);
            let documents = async {
                let mut session = Session::new(&cluster, node);
                let created = self.board.eventually(async || documents::create(&mut session).await).await;
                created.map_err(|failure| format!("sql: the documents cannot be created: {failure}"))?;
                self.has_documents.set(true);
                documents.await
            };
            let changes = self.change_schema(Session::new(&cluster, node), random.random());
            futures_util::try_join!(self.work(&mut session, &mut random), changes, migrations, documents)
                .map(drop)
        })
    }

    fn violations(&self, _: &History) -> Vec<String> {
        Vec::new()
    }
}

impl Sql {
    async fn work(&self, session: &mut Session, random: &mut StdRng) -> turmoil::Result {
        while self.board.should_continue(random).await {
            if !self.is_ready.get() {
                continue;
            }
            let result = match random.random_range(0..10) {
                0 => match audit::run(session, &self.ledger).await {
                    Ok(verdict) => Ok(verdict?),
                    Err(failure) => Err(failure),
                },
                1..5 => self.transfer(session, random).await,
                _ => session.query(&order_statement(random)).await.map(drop),
            };
            tolerate(result).await?;
        }

        if self.is_ready.get() {
            let audited = self.board.eventually(async || audit::run(session, &self.ledger).await).await;
            audited.map_err(|failure| format!("sql: the last audit cannot be run: {failure}"))??;
        }
        Ok(())
    }

    async fn transfer(&self, session: &mut Session, random: &mut StdRng) -> Result<(), Failure> {
        let id = self.ledger.borrow_mut().begin();
        let (payer, payee) = (random.random_range(0..ACCOUNTS), random.random_range(0..ACCOUNTS));
        let amount = random.random_range(1..20);
        let level = pick(random, &["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"]);
        for statement in [
            format!(
                "BEGIN ISOLATION LEVEL {level}; UPDATE accounts SET balance = balance - {amount} WHERE id = {payer}"
            ),
            format!("UPDATE accounts SET balance = balance + {amount} WHERE id = {payee}"),
            format!("INSERT INTO transfers VALUES ({id}, {payer}, {payee}, {amount})"),
        ] {
            session.query(&statement).await.inspect_err(|_| self.ledger.borrow_mut().failed(id))?;
        }

        let result = session.query("COMMIT").await;
        match &result {
            Ok(_) => {
                self.ledger.borrow_mut().committed(id);
                tracing::debug!("an SQL transfer has committed");
            }
            Err(failure) if failure.is_definite() => self.ledger.borrow_mut().failed(id),
            Err(_) => {}
        }
        result.map(drop)
    }

    async fn change_schema(&self, mut session: Session, seed: u64) -> turmoil::Result {
        let mut random = StdRng::seed_from_u64(seed);
        let mut is_applied = [false; SCHEMA_CHANGES.len()];
        while self.board.should_continue(&mut random).await {
            let change = random.random_range(0..SCHEMA_CHANGES.len());
            let result = session.query(SCHEMA_CHANGES[change][usize::from(is_applied[change])]).await;
            if result.is_ok() {
                is_applied[change] = !is_applied[change];
                tracing::debug!("an SQL schema change has committed");
            }
            tolerate(result.map(drop)).await?;
            sleep(Duration::from_millis(random.random_range(0..600))).await;
        }
        Ok(())
    }
}

async fn create(session: &mut Session) -> Result<(), Failure> {
    let accounts: Vec<String> = (0..ACCOUNTS).map(|id| format!("({id}, {OPENING_BALANCE})")).collect();
    let accounts = accounts.join(", ");
    let sql =
        format!("{SCHEMA}; INSERT INTO accounts (id, balance) VALUES {accounts} ON CONFLICT DO NOTHING");
    session.query(&sql).await.map(drop)
}

/// A statement on customers or orders. Those that would leave an order without its customer must fail or cascade.
fn order_statement(random: &mut StdRng) -> String {
    let (customer, order) = (random.random_range(0..CUSTOMERS), random.random_range(0..ORDERS));
    let amount = random.random_range(1..100);
    match random.random_range(0..8) {
        0 => format!("DELETE FROM customers WHERE id = {customer}"),
        1 | 2 => format!("INSERT INTO customers VALUES ({customer}) ON CONFLICT DO NOTHING"),
        3 => format!("UPDATE orders SET amount = {amount} WHERE customer = {customer}"),
        _ => format!(
            "INSERT INTO orders VALUES ({order}, {customer}, {amount}) \
             ON CONFLICT (id) DO UPDATE SET customer = excluded.customer, amount = excluded.amount"
        ),
    }
}

/// Accepts a failure that a fault or a conflict explains.
pub(crate) async fn tolerate(result: Result<(), Failure>) -> Result<(), String> {
    let Err(failure) = result else { return Ok(()) };
    match &failure.state {
        Some(state) if UNEXPECTED_CLASSES.iter().any(|class| state.code().starts_with(class)) => {
            return Err(format!("sql: unexpected error: {failure}"));
        }
        Some(_) => {}
        // A node that is down refuses connections at once.
        None => sleep(Duration::from_millis(100)).await,
    }
    Ok(())
}
