//! Keyspaces with their own partitions are created, written together with their predecessor, and dropped.
//!
//! Each client has a chain of them. It creates the next one, commits transactions that write to both, and drops the older one, in which
//! those transactions were decided. The newer one must keep the writes, their outcome must stay true, and a reused name must start empty.
//! In half of the rounds more transactions commit during the drop.

use super::{Board, Kind, Work, Workload};
use crate::cluster::Cluster;
use crate::history::History;
use futures_util::future::join_all;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;
use trandb_client::{
    Client, Compression, Error, ErrorCode, KeyKind, KeyspaceRequest, KeyspaceSettings, NewKeyspace,
    Placement, ScanRequest, TxnId, TxnOutcome,
};

/// The kind.
pub(super) const KIND: Kind = Kind {
    name: "keyspaces",
    about: "keyspaces are dropped and created again while transactions span them",
    make: |board| {
        board.drops_partitions.set(true);
        Rc::new(Keyspaces { board, names: Cell::new(0) })
    },
};

/// The most transactions between two drops.
const TRANSACTIONS_MAX: u32 = 12;

/// The most clients that commit during a drop.
const RACERS_MAX: usize = 6;

/// Such a client stops after this many transactions, so that the keys fit in one page.
const RACED_MAX: u32 = 10;

struct Keyspaces {
    board: Board,
    /// How many names have been used.
    names: Cell<u32>,
}

/// A keyspace that exists.
struct Keyspace {
    name: String,
    /// False if a request for it failed, and so may still take effect on a successor of the same name.
    is_reusable: bool,
}

/// The outcomes of the transactions that wrote to two keyspaces.
#[derive(Default)]
struct Writes {
    /// The acknowledged ones, by the key that they wrote.
    committed: BTreeMap<String, TxnId>,
    /// The keys of those with an unknown outcome.
    unknown: BTreeSet<String>,
}

impl Workload for Keyspaces {
    fn client(self: Rc<Self>, cluster: Cluster, node: usize, mut random: StdRng) -> Work {
        Box::pin(async move {
            // Creating a keyspace waits for an election, which takes longer than most plans' clients wait.
            // The operator uses another node, so that a drop goes on while the transactions' coordinator is down.
            let operator = cluster.client((node + 1) % cluster.clients(), random.random())?;
            let user = cluster.user(node, random.random()).await?;
            let (mut older, mut free_name) = (self.create(&operator, None).await?, None);
            while self.board.should_continue(&mut random).await {
                let newer = self.create(&operator, free_name).await?;
                let names = [older.name.clone(), newer.name.clone()];
                let count = random.random_range(1..=TRANSACTIONS_MAX);
                let mut writes = write(&user, &names, count, random.random()).await;

                let racers = if random.random_bool(0.5) { random.random_range(1..=RACERS_MAX) } else { 0 };
                let racers = join_all((0..racers).map(|_| write(&user, &names, RACED_MAX, random.random())));
                let (removed, raced) = futures_util::join!(self.remove(&operator, older), racers);
                free_name = removed?;
                for Writes { committed, unknown } in raced {
                    writes.committed.extend(committed);
                    writes.unknown.extend(unknown);
                }
                self.check(&operator, &newer.name, writes).await?;
                tracing::debug!("a keyspace was dropped beside another");
                older = newer;
            }
            Ok(())
        })
    }

    fn violations(&self, _: &History) -> Vec<String> {
        Vec::new()
    }
}

impl Keyspaces {
    /// Creates a keyspace under this name or a new one, and checks that it is empty.
    async fn create(&self, operator: &Client, name: Option<String>) -> Result<Keyspace, String> {
        let name = name.unwrap_or_else(|| format!("chain-{}", self.names.replace(self.names.get() + 1)));
        let request = KeyspaceRequest::Make(NewKeyspace {
            name: name.clone(),
            placement: Placement::Range,
            keys: KeyKind::Text,
            compression: Compression::None,
            bounds: Vec::new(),
            settings: KeyspaceSettings::default(),
        });
        let mut attempts = 0;
        let created = self.board.eventually(async || {
            attempts += 1;
            operator.keyspaces(request.clone()).await
        });
        created.await.map_err(|error| format!("keyspace {name} cannot be created: {error}"))?;

        match self.keys(operator, &name).await?.first() {
            Some(key) => Err(format!("the new keyspace {name} holds {key}")),
            None => Ok(Keyspace { name, is_reusable: attempts == 1 }),
        }
    }

    /// Drops a keyspace. Returns its name if that can be used again.
    async fn remove(&self, operator: &Client, keyspace: Keyspace) -> Result<Option<String>, String> {
        let Keyspace { name, is_reusable } = keyspace;
        let mut attempts = 0;
        let dropped = self.board.eventually(async || {
            attempts += 1;
            match operator.keyspaces(KeyspaceRequest::Drop { name: name.clone() }).await {
                // An attempt whose response was lost has dropped it.
                Err(error) if error.code == ErrorCode::NotFound => Ok(false),
                answer => answer.map(|_| true),
            }
        });
        let is_answered =
            dropped.await.map_err(|error| format!("keyspace {name} cannot be dropped: {error}"))?;
        Ok((is_reusable && is_answered && attempts == 1).then_some(name))
    }

    /// Checks the remaining keyspace after the other one was dropped.
    async fn check(&self, operator: &Client, name: &str, writes: Writes) -> Result<(), String> {
        let found = self.keys(operator, name).await?;
        if let Some(key) = writes.committed.keys().find(|&key| !found.contains(key)) {
            return Err(format!("keyspace {name} lacks the committed key {key} after a drop"));
        }
        let is_explained = |key: &String| writes.committed.contains_key(key) || writes.unknown.contains(key);
        if let Some(key) = found.iter().find(|key| !is_explained(key)) {
            return Err(format!("keyspace {name} holds {key}, whose transaction failed"));
        }

        if let Some(&txn) = writes.committed.values().next()
            && let Ok(TxnOutcome::Aborted(why)) = operator.outcome(txn).await
        {
            return Err(format!("{txn} committed, but is reported as aborted after a drop: {why}"));
        }
        Ok(())
    }

    /// All keys of a keyspace. They fit in one page.
    async fn keys(&self, operator: &Client, name: &str) -> Result<BTreeSet<String>, String> {
        let client = operator.with_keyspace(name);
        let page = self.board.eventually(async || client.scan(ScanRequest::default()).await).await;
        let page = page.map_err(|error| format!("keyspace {name} stays unreadable: {error}"))?;
        Ok(page.entries.iter().map(|entry| String::from_utf8_lossy(&entry.key).into_owned()).collect())
    }
}

/// Commits `count` transactions that write to both keyspaces. Stops at the first failure, so that the drop runs into the same fault.
async fn write(user: &Client, names: &[String; 2], count: u32, seed: u64) -> Writes {
    let (mut writes, mut random) = (Writes::default(), StdRng::seed_from_u64(seed));
    for _ in 0..count {
        tokio::time::sleep(Duration::from_millis(random.random_range(0..30))).await;
        // A second write of a key would resolve the intent that the first one may have left.
        let key = format!("{:x}", random.random::<u64>());
        let prepare = async {
            let txn = user.begin().await?;
            for name in names {
                txn.with_keyspace(name).put(&key, "written").await?;
            }
            Ok::<_, Error>(txn)
        };
        let Ok(txn) = prepare.await else { break };
        let id = txn.id();
        match txn.commit().await {
            Ok(_) => drop(writes.committed.insert(key, id)),
            Err(error) => {
                if matches!(error.code, ErrorCode::Unknown | ErrorCode::Internal) {
                    writes.unknown.insert(key);
                }
                break;
            }
        }
    }
    writes
}
