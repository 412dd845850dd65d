//! Reads and writes of a few keys. The only check is the linearizability of the history.

use super::{Board, Kind, Work, Workload};
use crate::cluster::Cluster;
use crate::history::History;
use bytes::Bytes;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::rc::Rc;
use trandb_client::{Client, Condition};

/// The kind.
pub(super) const KIND: Kind = Kind {
    name: "register",
    about: "reads and writes of a few keys",
    make: |board| Rc::new(Register { board }),
};

/// Few enough that clients conflict, and enough that every partition has some.
pub const REGISTERS: usize = 16;

/// The name of a register.
pub fn register(index: usize) -> String {
    format!("register-{index}")
}

/// The number of concurrent operations per client, so that one waiting for a leaderless partition does not block the others.
const CONCURRENCY: usize = 4;

struct Register {
    board: Board,
}

impl Register {
    /// Runs operations in sequence.
    async fn one(&self, client: &Client, node: usize, seed: u64) {
        let mut random = StdRng::seed_from_u64(seed);
        let mut writes = 0u64;
        while self.board.should_continue(&mut random).await {
            let key = register(random.random_range(0..REGISTERS));
            // The history records each outcome.
            if random.random_bool(0.5) {
                writes += 1;
                let value = Bytes::from(format!("c{}-{:04x}-{writes}", node + 1, seed as u16));
                let _ = self.board.put(client, &key, value, Condition::Any).await;
            } else {
                let _ = self.board.get(client, &key).await;
            }
        }
    }
}

impl Workload for Register {
    fn client(self: Rc<Self>, cluster: Cluster, node: usize, mut random: StdRng) -> Work {
        Box::pin(async move {
            let client = cluster.user(node, random.random()).await?;
            let seeds: Vec<u64> = (0..CONCURRENCY).map(|_| random.random()).collect();
            let turns = seeds.iter().map(|&seed| self.one(&client, node, seed));
            futures_util::future::join_all(turns).await;
            Ok(())
        })
    }

    fn violations(&self, _: &History) -> Vec<String> {
        Vec::new()
    }
}
