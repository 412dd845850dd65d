//! Locks and elections.

use crate::json::{Outcome, from_hex, hex, number, text};
use serde_json::{Value, json};
use std::time::Duration;
use trandb_client::{Client, Leader, Lock, Txn};

pub(crate) const OPERATIONS: [&str; 8] =
    ["try_lock", "wait_lock", "campaign", "leader", "leader_changed", "wait_lost", "fenced_put", "release"];

/// The lock that was acquired last, and the leader that was read last.
#[derive(Default)]
pub(crate) struct Locks {
    lock: Option<Lock>,
    known: Option<Leader>,
}

impl Locks {
    pub(crate) async fn run(&mut self, client: &Client, request: &Value) -> Outcome {
        let key = || text(&request["key"]);
        let value = || from_hex(&request["value"]);
        let ttl = || Duration::from_millis(number(&request["ttl_ms"]));
        Ok(match text(&request["op"]) {
            "try_lock" => client.try_lock(key(), ttl()).await?.map(|lock| self.keep(lock)).into(),
            "wait_lock" => self.keep(client.lock(key(), ttl()).await?),
            "campaign" => self.keep(client.election(key()).campaign(value(), ttl()).await?),
            "leader" => {
                self.known = client.election(key()).leader().await?;
                leader(self.known.as_ref())
            }
            "leader_changed" => leader(client.election(key()).changed(self.known.as_ref()).await?.as_ref()),
            "wait_lost" => {
                self.lock.as_ref().expect("a lock").lost().await;
                ().into()
            }
            "fenced_put" => {
                let lock = self.lock.as_ref().expect("a lock");
                let fenced = |txn: Txn| async move {
                    lock.check(&txn).await?;
                    txn.put(key(), value()).await
                };
                client.with_keyspace(text(&request["keyspace"])).transact(fenced).await?.into()
            }
            "release" => self.lock.take().expect("a lock").release().await?.into(),
            other => panic!("unknown request {other}"),
        })
    }

    fn keep(&mut self, lock: Lock) -> Value {
        self.lock.insert(lock).token().to_string().into()
    }
}

fn leader(found: Option<&Leader>) -> Value {
    found.map(|leader| json!([hex(&leader.value), leader.token.to_string()])).into()
}
