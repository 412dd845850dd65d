//! Choosing the cluster that a client belongs to.
//!
//! Before its first request the client greets all of its addresses at once. Each node names its cluster, and the client
//! joins the one that is named most often. It decides as soon as the outstanding answers cannot change the result, and
//! waits for them at most half of its time. The choice is final: [`Node`] refuses connections to other clusters.
//!
//! **Caveats.** Addresses that do not answer have no vote. Nodes that are still forming a cluster have none either;
//! while only such nodes answer, every attempt greets the addresses again.

use crate::Error;
use crate::address::parse_address;
use crate::connection::ConnectionError;
use crate::node::Node;
use crate::options::Options;
use futures_util::future::BoxFuture;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use tokio::sync::{Mutex, mpsc};
use tokio::time::{Instant, timeout_at};
use trandb_protocol::ClusterId;

/// The response of an address: its cluster, if it has one yet.
type Answer = Result<Option<ClusterId>, ConnectionError>;

/// The client's cluster, once it is chosen.
#[derive(Default)]
pub(crate) struct Membership {
    cluster: OnceLock<ClusterId>,
    /// Held while addresses are greeted, so that concurrent callers share one round and its result.
    last_round: Mutex<Option<(Instant, Result<(), Error>)>>,
}

impl Membership {
    pub(crate) fn cluster(&self) -> Option<ClusterId> {
        self.cluster.get().copied()
    }

    /// Chooses the cluster, unless that is done. Succeeds without a choice if only forming nodes answer.
    pub(crate) fn join<'a>(
        &'a self,
        nodes: &'a [Arc<Node>],
        options: &'a Options,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            let asked = Instant::now();
            let Ok(mut last_round) = timeout_at(deadline, self.last_round.lock()).await else {
                return Err(Error::unavailable("no node responded before the deadline"));
            };
            if self.cluster().is_some() {
                return Ok(());
            }
            if let Some((ended, result)) = &*last_round
                && *ended > asked
            {
                return result.clone();
            }

            let result = Votes::collect(nodes, options, deadline).await.winner(nodes).map(|winner| {
                if let Some(cluster) = winner {
                    self.cluster.get_or_init(|| cluster);
                    nodes.iter().for_each(|node| node.disconnect());
                }
            });
            *last_round = Some((Instant::now(), result.clone()));
            result
        })
    }
}

/// The answer of each address, in their order; none while it is outstanding.
struct Votes(Vec<Option<Answer>>);

impl Votes {
    async fn collect(nodes: &[Arc<Node>], options: &Options, deadline: Instant) -> Self {
        let remaining = deadline.saturating_duration_since(Instant::now());
        let halfway = deadline - remaining / 2;
        let (sender, mut answers) = mpsc::channel(nodes.len().max(1));
        for (index, node) in nodes.iter().enumerate() {
            let (greeting, sender) = (node.greet(options, remaining), sender.clone());
            // It outlives the decision, so that a slow node is used once it has answered.
            tokio::spawn(async move { sender.send((index, greeting.await)).await });
        }
        drop(sender);

        let mut votes = Self(vec![None; nodes.len()]);
        while !votes.is_decided() {
            let next = match votes.has_welcome() {
                true => timeout_at(halfway, answers.recv()).await.ok().flatten(),
                false => answers.recv().await,
            };
            let Some((index, answer)) = next else { break };
            votes.0[index] = Some(answer);
        }
        votes
    }

    fn has_welcome(&self) -> bool {
        self.0.iter().flatten().any(Result::is_ok)
    }

    /// Clusters with their votes, in descending order of votes.
    fn ranking(&self) -> Vec<(ClusterId, usize)> {
        let mut counts = BTreeMap::new();
        for cluster in self.0.iter().flatten().flatten().flatten() {
            *counts.entry(*cluster).or_insert(0) += 1;
        }
        let mut ranking: Vec<_> = counts.into_iter().collect();
        ranking.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
        ranking
    }

    fn is_decided(&self) -> bool {
        let ranking = self.ranking();
        let count = |rank: usize| ranking.get(rank).map_or(0, |(_, count)| *count);
        count(0) > count(1) + self.0.iter().filter(|answer| answer.is_none()).count()
    }

    fn winner(&self, nodes: &[Arc<Node>]) -> Result<Option<ClusterId>, Error> {
        match self.ranking()[..] {
            [(_, first), (_, second), ..] if first == second => Err(self.tie(nodes)),
            [(cluster, _), ..] => Ok(Some(cluster)),
            [] if self.has_welcome() => Ok(None),
            [] => Err(self.failure(nodes)),
        }
    }

    fn tie(&self, nodes: &[Arc<Node>]) -> Error {
        let members: Vec<String> = (nodes.iter().zip(&self.0))
            .filter_map(|(node, answer)| match answer {
                Some(Ok(Some(cluster))) => Some(format!("{} to {cluster}", node.addr())),
                _ => None,
            })
            .collect();
        let message = format!("the addresses belong to different clusters: {}", members.join(", "));
        // An address that has not voted may break the tie later.
        if members.len() < nodes.len() { Error::unavailable(message) } else { Error::invalid(message) }
    }

    /// Why no address answered. A reason that retries cannot remove comes first.
    fn failure(&self, nodes: &[Arc<Node>]) -> Error {
        let malformed: Option<Vec<Error>> =
            nodes.iter().map(|node| parse_address(node.addr()).err()).collect();
        let errors = self.0.iter().flatten().filter_map(|answer| answer.clone().err());
        let errors = errors.map(ConnectionError::into_error).chain(malformed.into_iter().flatten());
        errors
            .max_by_key(|error| !error.is_retryable())
            .unwrap_or_else(|| Error::unavailable("no address to connect to"))
    }
}
