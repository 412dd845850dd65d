//! Sorted batches replace keys that transactions read.
//!
//! Each client is the only writer of its keys, so it must read what its last batch has written. A key that a transaction has read must
//! be unchanged at the transaction's commit.

use super::{Board, Kind, Work, Workload};
use crate::cluster::Cluster;
use crate::history::History;
use bytes::Bytes;
use futures_util::future::try_join;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::rc::Rc;
use trandb_client::{Client, Error, ErrorCode, Isolation, TxnOptions};

/// The kind.
pub(super) const KIND: Kind = Kind {
    name: "imports",
    about: "sorted batches replace keys that transactions read",
    make: |board| Rc::new(Imports { board }),
};

/// The keys of a client that both batches and transactions use.
const SHARED_KEYS: u32 = 3;

/// The new keys of a batch.
const NEW_KEYS: u32 = 3;

struct Imports {
    board: Board,
}

fn shared_key(owner: u64, random: &mut StdRng) -> String {
    format!("import-{owner:x}-{}", random.random_range(0..SHARED_KEYS))
}

impl Workload for Imports {
    fn client(self: Rc<Self>, cluster: Cluster, node: usize, mut random: StdRng) -> Work {
        Box::pin(async move {
            let (client, owner) = (cluster.user(node, random.random()).await?, random.random::<u64>());
            let other = StdRng::seed_from_u64(random.random());
            try_join(self.import(&client, owner, random), self.read(&client, owner, other)).await?;
            Ok(())
        })
    }

    fn violations(&self, _: &History) -> Vec<String> {
        Vec::new()
    }
}

impl Imports {
    async fn import(&self, client: &Client, owner: u64, mut random: StdRng) -> Result<(), String> {
        let mut round = 0;
        while self.board.should_continue(&mut random).await {
            round += 1;
            let keys: Vec<String> = match random.random_ratio(1, 4) {
                true => (0..NEW_KEYS).map(|nth| format!("import-{owner:x}-new-{round:06}-{nth}")).collect(),
                false => vec![shared_key(owner, &mut random)],
            };
            let value = Bytes::from(round.to_string());
            let puts = keys.iter().map(|key| (Bytes::from(key.clone()), value.clone())).collect();
            match client.import(puts, false).await {
                Ok(_) => tracing::debug!("a batch was imported"),
                // It may still replace a later batch.
                Err(error) if error.code == ErrorCode::Unknown => return Ok(()),
                Err(_) => continue,
            }

            let key = &keys[random.random_range(0..keys.len())];
            if let Ok(found) = client.get(key).await
                && found.as_ref().map(|found| &found.value) != Some(&value)
            {
                return Err(format!("{key} was imported as {round}, but holds {found:?}"));
            }
        }
        Ok(())
    }

    async fn read(&self, client: &Client, owner: u64, mut random: StdRng) -> Result<(), String> {
        while self.board.should_continue(&mut random).await {
            let key = shared_key(owner, &mut random);
            // It is often in another partition, so that the read needs a guard.
            let written = format!("import-{owner:x}-copy-{}", random.random_range(0..8));
            let copy = async {
                let options = TxnOptions { isolation: Isolation::Serializable, ..TxnOptions::default() };
                let txn = client.begin_with(options).await?;
                let read = txn.get(&key).await?;
                txn.put(&written, "copied").await?;
                let at = txn.commit().await?;
                Ok::<_, Error>((read, client.get_at(&key, at).await?))
            };
            if let Ok((read, at_commit)) = copy.await
                && read != at_commit
            {
                return Err(format!(
                    "a transaction read {read:?} from {key}, which held {at_commit:?} at its commit"
                ));
            }
        }
        Ok(())
    }
}
