//! The wait-for graph, and deadlock detection by edge chasing (Chandy, Misra, Haas: Distributed deadlock detection, 1983).
//!
//! A transaction waits for one lock at a time, and its coordinator's node knows its blockers. When the wait begins, a *probe* is sent to
//! each blocker's node. If the blocker is waiting too, the probe's path is extended and it is forwarded. A probe that reaches a transaction
//! on its own path has found a cycle. The youngest member is the victim.
//!
//! A node learns of its waiters' edges by messages, which can be late. So a cycle counts only after its [`Confirmation`].
//!
//! A waiter that is queued behind another waiter depends on it only while that one keeps its place. Each place has a [ticket](Tickets), and a
//! probe follows such an edge only if the ticket is still current. Otherwise a waiter that left the queue and joined it again would close a cycle.
//!
//! An SQL session may hold locks in several transactions. While one of them waits, its *siblings* release nothing, so a probe that reaches a
//! sibling follows the waiter's edges. They all run on one node, and other nodes need not know of them.

use super::TxnId;
use crate::fault::{Planted, is_planted};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Maximum length of a probe's path. Longer wait chains are left to time out.
pub const PROBE_MAX: usize = 64;

/// Probes into which one probe may split at shared locks. Further paths are not followed.
const BRANCHES_MAX: usize = 4096;

/// The waits of the transactions of one node.
#[derive(Debug, Default)]
pub struct Waits {
    behind: BTreeMap<TxnId, (Vec<TxnId>, Tickets)>,
    /// For the siblings of a transaction that requests a lock, that transaction.
    requesters: BTreeMap<TxnId, TxnId>,
    /// The latest edges of each waiter. Unlike `behind`, they outlast the pause between two steps of a wait.
    blockers: BTreeMap<TxnId, Vec<TxnId>>,
}

/// Identifies a waiter's place in the queue of a key.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tickets {
    /// The waiter's ticket.
    pub own: u64,
    /// The ticket of the waiter directly ahead of it. None if it waits for holders.
    pub ahead: Option<u64>,
}

/// A search for a cycle, on its way to the node of its path's last transaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Probe {
    /// Each transaction waits for the next one.
    pub path: Vec<TxnId>,
    /// Its share of [`BRANCHES_MAX`].
    branches: usize,
    /// The ticket that the last transaction must hold, if it was reached as a waiter.
    #[serde(default)]
    ticket: Option<u64>,
}

/// A cycle whose edges the leaders of their locks check one after another: backwards from the victim's, which is checked again at the end.
///
/// A waiter releases no lock, so an edge to a waiter lasts as long as that one's own wait. If the victim has had one place in its queue
/// throughout, the deadlock is therefore real, although a timeout or a cancellation may have ended it since.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Confirmation {
    /// Its first transaction is the victim.
    cycle: Vec<TxnId>,
    /// The victim's ticket at the first check.
    ticket: Option<u64>,
    /// The position in the cycle of the next waiter to check. The victim's is the cycle's length at first.
    position: usize,
}

/// The action to take after a leader has confirmed an edge.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Confirmed {
    /// Check the preceding edge.
    Next(Confirmation),
    /// Abort the first transaction of this cycle.
    Deadlock(Vec<TxnId>),
}

impl Confirmation {
    /// Begins with the first transaction of a cycle, which is the victim.
    pub fn of(cycle: Vec<TxnId>) -> Self {
        Self { position: cycle.len(), cycle, ticket: None }
    }

    /// The waiter and the blocker to check next.
    pub fn edge(&self) -> Option<(TxnId, TxnId)> {
        let waiter = self.position.checked_rem(self.cycle.len())?;
        Some((self.cycle[waiter], self.cycle[(waiter + 1) % self.cycle.len()]))
    }

    /// Follows the confirmation of [`Self::edge`] for a waiter with this ticket. None if the victim has left its place meanwhile.
    pub fn advance(self, ticket: u64) -> Option<Confirmed> {
        match self.position.checked_sub(1) {
            Some(position) => {
                Some(Confirmed::Next(Self { position, ticket: self.ticket.or(Some(ticket)), ..self }))
            }
            None => (self.ticket == Some(ticket)).then_some(Confirmed::Deadlock(self.cycle)),
        }
    }
}

/// The action to take after a probe or a new wait.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Probed {
    /// Forward these probes. Empty if the chain ends here.
    Forward(Vec<Probe>),
    /// A cycle. Its first transaction is the victim, whose node must be notified.
    Deadlock(Vec<TxnId>),
}

impl Waits {
    /// Records the blockers of a local transaction, and starts a probe.
    pub fn set(&mut self, txn: TxnId, behind: Vec<TxnId>, tickets: Tickets) -> Probed {
        self.blockers.insert(txn, behind.clone());
        self.behind.insert(txn, (behind, tickets));
        self.probe(Probe { path: vec![txn], branches: BRANCHES_MAX, ticket: None })
    }

    /// Records that a transaction is no longer waiting.
    pub fn clear(&mut self, txn: TxnId) {
        self.behind.remove(&txn);
    }

    /// Records that the siblings of a transaction wait for its lock request. Without a requester, that request has ended.
    pub fn set_requester(&mut self, siblings: &[TxnId], requester: Option<TxnId>) {
        for sibling in siblings {
            match requester.filter(|_| !is_planted(Planted::ProbesIgnoreSiblings)) {
                Some(requester) => self.requesters.insert(*sibling, requester),
                None => self.requesters.remove(sibling),
            };
        }
    }

    /// Whether a sibling of this transaction is requesting a lock.
    pub fn has_requester(&self, txn: TxnId) -> bool {
        self.requesters.contains_key(&txn)
    }

    /// The transaction whose wait holds up this one: a sibling, or itself.
    pub fn waiter_for(&self, txn: TxnId) -> TxnId {
        self.requesters.get(&txn).copied().unwrap_or(txn)
    }

    /// The transactions that a waiter was last known to wait for.
    pub fn blockers(&self, txn: TxnId) -> &[TxnId] {
        self.blockers.get(&txn).map_or(&[], Vec::as_slice)
    }

    /// No further step of a transaction's wait follows.
    pub fn forget_blockers(&mut self, txn: TxnId) {
        self.blockers.remove(&txn);
    }

    /// Handles a probe whose last transaction runs on this node.
    pub fn probe(&self, Probe { path, branches, ticket }: Probe) -> Probed {
        let ended = Probed::Forward(Vec::new());
        let Some((last, before)) = path.split_last() else { return ended };
        let is_current = |(_, tickets): &&(_, Tickets)| ticket.is_none_or(|ticket| ticket == tickets.own);
        let Some((next, tickets)) = self.behind.get(&self.waiter_for(*last)).filter(is_current) else {
            return ended;
        };

        if let Some(place) = before.iter().position(|txn| txn == last) {
            return if next.contains(&path[place + 1]) { deadlock(&before[place..]) } else { ended };
        }
        // An edge to a waiter closes a cycle only after that waiter's node has checked the ticket.
        if tickets.ahead.is_none()
            && let Some(place) = path.iter().rposition(|txn| next.contains(txn))
        {
            return deadlock(&path[place..]);
        }

        let count = if path.len() <= PROBE_MAX { next.len().min(branches) } else { 0 };
        let branch = |&txn| Probe {
            path: [&path[..], &[txn]].concat(),
            branches: branches / count,
            ticket: tickets.ahead,
        };
        Probed::Forward(next[..count].iter().map(branch).collect())
    }

    /// Whether a cycle's victim, a local transaction, is still waiting for the next transaction in the cycle.
    pub fn confirms(&self, cycle: &[TxnId]) -> bool {
        match cycle {
            [victim, next, ..] => {
                self.behind.get(&self.waiter_for(*victim)).is_some_and(|(behind, _)| behind.contains(next))
            }
            _ => false,
        }
    }
}

/// A cycle with its youngest transaction first.
fn deadlock(cycle: &[TxnId]) -> Probed {
    let mut cycle = cycle.to_vec();
    let youngest = (0..cycle.len()).max_by_key(|&place| cycle[place]).unwrap_or(0);
    cycle.rotate_left(youngest);
    Probed::Deadlock(cycle)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Timestamp;
    use crate::ids::NodeId;

    fn txn(number: u64) -> TxnId {
        TxnId { begin: Timestamp(number), node: NodeId(number % 3) }
    }

    /// Delivers probes between the nodes in an order determined by `pick`. Returns the cycles found.
    fn deliver(nodes: &BTreeMap<NodeId, Waits>, mut probes: Vec<Probe>, mut pick: u64) -> Vec<Vec<TxnId>> {
        let mut found = Vec::new();
        while !probes.is_empty() {
            pick = pick.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            let probe = probes.swap_remove((pick >> 33) as usize % probes.len());
            let node = probe.path.last().expect("a path is never empty").node;
            match nodes[&node].probe(probe) {
                Probed::Forward(next) => probes.extend(next),
                Probed::Deadlock(cycle) => found.push(cycle),
            }
        }
        found
    }

    fn wait(nodes: &mut BTreeMap<NodeId, Waits>, edges: &[(u64, u64)]) -> Vec<Probe> {
        for number in 0..3 {
            nodes.entry(NodeId(number)).or_default();
        }
        let mut probes = Vec::new();
        for &(from, _) in edges {
            let waits = nodes.get_mut(&txn(from).node).expect("was made");
            let behind = edges.iter().filter(|edge| edge.0 == from).map(|edge| txn(edge.1)).collect();
            if let Probed::Forward(next) = waits.set(txn(from), behind, Tickets::default()) {
                probes.extend(next);
            }
        }
        probes
    }

    #[test]
    fn cycles_of_every_length_have_one_victim_the_youngest() {
        for length in 2..=5 {
            for pick in 0..20 {
                let edges: Vec<(u64, u64)> =
                    (0..length).map(|at| (10 + at, 10 + (at + 1) % length)).collect();
                let mut nodes = BTreeMap::new();
                let probes = wait(&mut nodes, &edges);
                let found = deliver(&nodes, probes, pick);
                assert!(!found.is_empty());
                for cycle in found {
                    assert_eq!(cycle[0], txn(10 + length - 1));
                    assert_eq!(cycle.len() as u64, length);
                    assert!(nodes[&cycle[0].node].confirms(&cycle));
                }
            }
        }
    }

    #[test]
    fn a_cycle_through_one_of_several_holders_is_found() {
        let mut nodes = BTreeMap::new();
        let probes = wait(&mut nodes, &[(1, 7), (1, 2), (1, 8), (2, 9), (2, 3), (3, 7), (3, 1)]);
        assert_eq!(deliver(&nodes, probes, 1)[0], [3, 1, 2].map(txn));
    }

    #[test]
    fn a_cycle_through_siblings_is_found() {
        let mut nodes = BTreeMap::new();
        let probes = wait(&mut nodes, &[(4, 2), (5, 1)]);
        assert_eq!(deliver(&nodes, probes.clone(), 1), Vec::<Vec<TxnId>>::new());

        for (holder, waiter) in [(1, 4), (2, 5)] {
            let waits = nodes.get_mut(&txn(holder).node).expect("exists");
            waits.set_requester(&[txn(holder)], Some(txn(waiter)));
        }
        let found = deliver(&nodes, probes, 1);
        assert_eq!(found, [[2, 1].map(txn); 2]);
        assert!(nodes[&txn(2).node].confirms(&found[0]));
    }

    #[test]
    fn a_probe_does_not_split_without_bound() {
        // There are a million million paths, and each ends in the cycle of 60 and 61.
        let mut edges: Vec<_> = (0..60).flat_map(|from| [(from, from + 1), (from, from + 2)]).collect();
        edges.extend([(60, 61), (61, 60)]);
        let mut nodes = BTreeMap::new();
        let of_first = wait(&mut nodes, &edges)[..2].to_vec();
        assert_eq!(deliver(&nodes, of_first, 1).len(), BRANCHES_MAX);
    }

    #[test]
    fn no_cycle_no_victim() {
        for pick in 0..50 {
            // Each transaction waits for an older one, which yields chains and trees.
            let edges: Vec<(u64, u64)> = (1..12).map(|from| (from, (from * 7 + pick) % from)).collect();
            let mut nodes = BTreeMap::new();
            let probes = wait(&mut nodes, &edges);
            assert_eq!(deliver(&nodes, probes, pick), Vec::<Vec<TxnId>>::new());
        }
    }

    #[test]
    fn a_waiter_that_joined_the_queue_again_closes_no_cycle() {
        let queued = |own, ahead| Tickets { own, ahead: Some(ahead) };
        // The node of 1 has not heard yet that 2 left its place 7 and is now behind 1.
        for (ticket_of_2, cycles) in [(9, 0), (7, 1)] {
            let mut nodes = BTreeMap::new();
            wait(&mut nodes, &[]);
            nodes.get_mut(&txn(1).node).expect("exists").set(txn(1), vec![txn(2)], queued(8, 7));
            let probed = nodes.get_mut(&txn(2).node).expect("exists").set(
                txn(2),
                vec![txn(1)],
                queued(ticket_of_2, 8),
            );
            let Probed::Forward(probes) = probed else { panic!("{probed:?}") };
            assert_eq!(deliver(&nodes, probes, 1).len(), cycles);
        }
    }

    #[test]
    fn a_cycle_is_confirmed_backwards_and_only_if_its_victim_has_kept_its_place() {
        let cycle = [7, 1, 2].map(txn);
        let mut confirmation = Confirmation::of(cycle.to_vec());
        for (waiter, blocker) in [(7, 1), (2, 7), (1, 2)] {
            assert_eq!(confirmation.edge(), Some((txn(waiter), txn(blocker))));
            let Some(Confirmed::Next(next)) = confirmation.advance(waiter) else { panic!("edges remain") };
            confirmation = next;
        }
        assert_eq!(confirmation.edge(), Some((txn(7), txn(1))));
        assert_eq!(confirmation.clone().advance(8), None);
        assert_eq!(confirmation.advance(7), Some(Confirmed::Deadlock(cycle.to_vec())));
    }

    #[test]
    fn victim_that_stopped_waiting_is_not_confirmed() {
        let mut nodes = BTreeMap::new();
        let probes = wait(&mut nodes, &[(1, 2), (2, 1)]);
        let found = deliver(&nodes, probes, 1);
        nodes.get_mut(&txn(2).node).expect("is there").clear(txn(2));
        assert!(!nodes[&txn(2).node].confirms(&found[0]));
        assert_eq!(
            crate::Error::deadlock(&found[0]).message,
            "deadlock: 2-2 waits for 1-1 waits for 2-2; the youngest is aborted"
        );
    }
}
