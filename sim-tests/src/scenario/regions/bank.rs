//! Writers in every region, and the record of their acknowledged writes.
//!
//! Each region has its own accounts, both as keys and as SQL rows, so that transfers do not conflict and many are in flight.

use super::world::{HOME, REGIONS, World, within};
use crate::history::now;
use crate::workload::{Session, tolerate};
use futures_util::future::try_join_all;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::sleep;
use trandb_client::{
    Batch, Client, Compression, KeyKind, KeyspaceRequest, KeyspaceSettings, NewKeyspace, Placement,
};

pub(super) const KEYSPACE: &str = "bank";

const ACCOUNTS_PER_REGION: usize = 4;
pub(super) const ACCOUNTS: usize = REGIONS * ACCOUNTS_PER_REGION;
const OPENING_BALANCE: i64 = 100;
pub(super) const TOTAL: i64 = ACCOUNTS as i64 * OPENING_BALANCE;

pub(super) const ACCOUNT_PREFIX: &str = "account-";

/// Puts stop at this number of keys, because each makes all scans longer.
const PUTS_MAX: usize = 300;

/// The longest staleness of a read.
pub(super) const STALENESS_MS_MAX: u64 = 4_000;

/// How long the keyspace may take to serve.
const OPEN_MAX: Duration = Duration::from_secs(10);

pub(super) fn account(number: usize) -> String {
    format!("{ACCOUNT_PREFIX}{number}")
}

/// An acknowledged write. The version of a key is its timestamp, and that of a row is the number of its updates.
#[derive(Debug)]
pub(super) struct Write {
    pub(super) key: String,
    pub(super) version: u64,
    pub(super) acknowledged: Duration,
}

#[derive(Default)]
pub(super) struct Ledger(RefCell<Vec<Write>>);

impl Ledger {
    fn record(&self, key: String, version: u64) {
        self.0.borrow_mut().push(Write { key, version, acknowledged: now() });
    }

    /// The newest version of each key among the selected writes.
    pub(super) fn newest(&self, is_selected: impl Fn(&Write) -> bool) -> BTreeMap<String, u64> {
        let mut newest = BTreeMap::<String, u64>::new();
        for write in self.0.borrow().iter().filter(|write| is_selected(write)) {
            let version = newest.entry(write.key.clone()).or_default();
            *version = write.version.max(*version);
        }
        newest
    }

    pub(super) fn count(&self) -> usize {
        self.0.borrow().len()
    }
}

/// Which writers run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Writers {
    Puts,
    PutsAndTransfers,
}

pub(super) struct Bank<'a> {
    world: &'a World,
    pub(super) keys: Ledger,
    pub(super) rows: Ledger,
    /// Each put has a new key, so that no later write hides its loss.
    puts: Cell<usize>,
}

impl<'a> Bank<'a> {
    /// Creates the keyspace, the tables and the accounts, and waits until every stale snapshot must contain them.
    pub(super) async fn open(world: &'a World) -> turmoil::Result<Self> {
        let bank = Self { world, keys: Ledger::default(), rows: Ledger::default(), puts: Cell::new(0) };
        let keyspace = NewKeyspace {
            name: KEYSPACE.to_owned(),
            placement: Placement::Whole,
            keys: KeyKind::default(),
            compression: Compression::default(),
            bounds: Vec::new(),
            settings: KeyspaceSettings::default(),
        };
        let create = async || {
            world.clients[HOME].keyspaces(KeyspaceRequest::Make(keyspace.clone())).await?;
            let put = |batch: Batch, number| batch.put(account(number), OPENING_BALANCE.to_string());
            bank.client(HOME).batch((0..ACCOUNTS).fold(Batch::new(), put)).await
        };
        within(OPEN_MAX, "opening the accounts", create).await?;

        let schema = format!(
            "CREATE TABLE IF NOT EXISTS accounts (id int PRIMARY KEY, balance int NOT NULL, updates int NOT NULL);
             CREATE TABLE IF NOT EXISTS notes (id int PRIMARY KEY, body text);
             INSERT INTO accounts SELECT generate_series(0, {}), {OPENING_BALANCE}, 0 ON CONFLICT DO NOTHING",
            ACCOUNTS - 1
        );
        let mut session = Session::new(&world.cluster, HOME);
        within(OPEN_MAX, "creating the tables", async || session.execute(&schema).await).await?;
        sleep(Duration::from_millis(STALENESS_MS_MAX)).await;
        Ok(bank)
    }

    pub(super) fn client(&self, node: usize) -> Client {
        self.world.clients[node].with_keyspace(KEYSPACE)
    }

    /// Runs `work` while the last node of each region has writers.
    pub(super) async fn while_busy<T>(
        &self,
        writers: Writers,
        work: impl Future<Output = turmoil::Result<T>>,
    ) -> turmoil::Result<T> {
        let nodes = self.world.plan.nodes;
        let writing = (nodes - REGIONS..nodes).map(|node| async move {
            let random =
                |nth: u64| StdRng::seed_from_u64(self.world.plan.seed ^ ((node as u64) << 32) ^ (nth << 48));
            if writers == Writers::Puts {
                return self.put_keys(node, random(2)).await;
            }
            futures_util::try_join!(
                self.transfer_keys(node, random(1)),
                self.put_keys(node, random(2)),
                self.transfer_rows(node, random(3))
            )
            .map(drop)
        });
        tokio::select! {
            biased;
            done = work => done,
            ended = try_join_all(writing) => Err(ended.expect_err("writers end only with a violation").into()),
        }
    }

    /// Each batch sets all of the region's accounts, so the total holds whichever of the earlier ones have committed.
    async fn transfer_keys(&self, node: usize, mut random: StdRng) -> Result<(), String> {
        let (client, first) = (self.client(node), node % REGIONS * ACCOUNTS_PER_REGION);
        loop {
            pause(&mut random).await;
            let mut balances = [OPENING_BALANCE; ACCOUNTS_PER_REGION];
            for payer in 0..ACCOUNTS_PER_REGION {
                let amount = random.random_range(1..OPENING_BALANCE);
                balances[payer] -= amount;
                balances[(payer + 1) % ACCOUNTS_PER_REGION] += amount;
            }
            let put = |batch: Batch, (number, balance): (usize, i64)| {
                batch.put(account(number), balance.to_string())
            };
            if let Ok(committed) = client.batch((first..).zip(balances).fold(Batch::new(), put)).await {
                for number in first..first + ACCOUNTS_PER_REGION {
                    self.keys.record(account(number), committed.at.0);
                }
            }
        }
    }

    async fn put_keys(&self, node: usize, mut random: StdRng) -> Result<(), String> {
        let client = self.client(node);
        while self.puts.get() < PUTS_MAX {
            let key = format!("put-{}", self.puts.replace(self.puts.get() + 1));
            if let Ok(written) = client.put(&key, "value").await {
                self.keys.record(key, written.version.0);
            }
            pause(&mut random).await;
        }
        std::future::pending().await
    }

    async fn transfer_rows(&self, node: usize, mut random: StdRng) -> Result<(), String> {
        let (mut session, first) =
            (Session::new(&self.world.cluster, node), node % REGIONS * ACCOUNTS_PER_REGION);
        loop {
            pause(&mut random).await;
            let nth = random.random_range(0..ACCOUNTS_PER_REGION);
            let (payer, payee) = (first + nth, first + (nth + 1) % ACCOUNTS_PER_REGION);
            let amount = random.random_range(1..OPENING_BALANCE);
            let transfer = format!(
                "UPDATE accounts SET balance = balance + CASE id WHEN {payer} THEN -{amount} ELSE {amount} END, \
                 updates = updates + 1 WHERE id IN ({payer}, {payee}) RETURNING id, updates"
            );
            match session.integers::<2>(&transfer).await {
                Ok(rows) => rows.into_iter().try_for_each(|[id, updates]| self.record_update(id, updates))?,
                Err(failure) => tolerate(Err(failure)).await?,
            }
        }
    }

    fn record_update(&self, id: i64, updates: i64) -> Result<(), String> {
        let (key, version) = (id.to_string(), u64::try_from(updates).unwrap_or_default());
        let before = self.rows.newest(|write| write.key == key).remove(&key).unwrap_or_default();
        if version <= before {
            return Err(format!(
                "a lost update: row {id} has {updates} updates, after {before} and one more"
            ));
        }
        self.rows.record(key, version);
        Ok(())
    }
}

async fn pause(random: &mut StdRng) {
    sleep(Duration::from_millis(random.random_range(20..250))).await;
}
