//! Derives facts from the nodes' logs: leaders by term, message counts, and the last lines before a run hung. Nodes need no hooks for this,
//! because the relevant events are logged with their fields.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tracing::Event;
use tracing::field::{Field, Visit};

/// The log message of a leader that has changed its group's membership.
pub const MEMBERSHIP_CHANGED: &str = "membership changed";

/// The log message of a leader that is asked to transfer leadership.
const TRANSFER_BEGINS: &str = "leadership transfer begins";

/// The number of log lines kept for diagnosing a hung run.
const LAST_LINES: usize = 20;

/// The maximum number of distinct messages counted; further ones are ignored. Nodes have far fewer.
const MESSAGES_MAX: usize = 1_000;

/// The maximum number of calls in one recording; further ones are omitted.
const CALLS_MAX: usize = 200;

/// A request from one node to another.
#[derive(Debug, Clone)]
pub struct Call {
    /// The time since the recording began.
    pub after: Duration,
    /// The sender, the receiver, its actor and the message.
    pub name: String,
}

/// Observes the logs of all nodes. Clones share their state.
#[derive(Debug, Clone, Default)]
pub struct Observer(Arc<Mutex<Seen>>);

#[derive(Debug, Default)]
struct Seen {
    counts: BTreeMap<String, u64>,
    /// The leaders that nodes have reported for each group and term.
    leaders: BTreeMap<(String, u64), Vec<String>>,
    /// The voters of each group, as its leader last logged them.
    voters: BTreeMap<String, String>,
    voter_changes: u64,
    /// The number of the group whose leadership transfer began last.
    transfer: Option<usize>,
    last: VecDeque<String>,
    /// When the running recording began, and its calls.
    calls: Option<(Duration, Vec<Call>)>,
}

impl Observer {
    /// How often something was logged.
    pub fn count(&self, message: &str) -> u64 {
        self.seen().counts.get(message).copied().unwrap_or_default()
    }

    /// How often a group's voters differed from those of its previous membership change.
    pub fn voter_changes(&self) -> u64 {
        self.seen().voter_changes
    }

    /// Whether a leader has logged a membership change of this group, such as `p0`.
    pub fn has_changed(&self, partition: &str) -> bool {
        self.seen().voters.contains_key(partition)
    }

    /// The number of a group whose leadership transfer has begun since the last call.
    pub fn take_transfer(&self) -> Option<usize> {
        self.seen().transfer.take()
    }

    /// All leaders that were seen of each group in each term.
    pub fn leaders(&self) -> BTreeMap<(String, u64), Vec<String>> {
        self.seen().leaders.clone()
    }

    /// The most recent log lines, oldest first.
    pub fn last_lines(&self) -> Vec<String> {
        self.seen().last.iter().cloned().collect()
    }

    /// Records the calls between nodes until [`Observer::take_calls`].
    pub fn record_calls(&self) {
        self.seen().calls = Some((turmoil::sim_elapsed().unwrap_or_default(), Vec::new()));
    }

    /// Ends the recording, and returns its calls.
    pub fn take_calls(&self) -> Vec<Call> {
        self.seen().calls.take().map(|(_, calls)| calls).unwrap_or_default()
    }

    /// Records a call from one node to another.
    pub fn call(&self, event: &Event<'_>) {
        let mut seen = self.seen();
        let Some((began, calls)) = seen.calls.as_mut().filter(|(_, calls)| calls.len() < CALLS_MAX) else {
            return;
        };
        let mut fields = Fields::default();
        event.record(&mut fields);
        let [from, to, actor, variant] =
            ["from", "to", "actor", "variant"].map(|name| fields.get(name).unwrap_or_default());
        let after = turmoil::sim_elapsed().unwrap_or_default().saturating_sub(*began);
        calls.push(Call { after, name: format!("{from}>{to} {actor}.{variant}") });
    }

    /// Records a node's log event.
    pub fn event(&self, event: &Event<'_>) {
        let mut fields = Fields::default();
        event.record(&mut fields);
        let mut seen = self.seen();
        if seen.counts.len() < MESSAGES_MAX || seen.counts.contains_key(&fields.message) {
            *seen.counts.entry(fields.message.clone()).or_default() += 1;
        }
        if fields.message == "leader seen"
            && let (Some(partition), Some(term), Some(leader)) =
                (fields.get("partition"), fields.get("term"), fields.get("leader"))
            && let Ok(term) = term.parse()
        {
            let leaders = seen.leaders.entry((partition, term)).or_default();
            if !leaders.contains(&leader) {
                leaders.push(leader);
            }
        }
        if fields.message == MEMBERSHIP_CHANGED
            && let (Some(partition), Some(voters)) = (fields.get("partition"), fields.get("voters"))
            && seen.voters.insert(partition, voters.clone()).is_some_and(|before| before != voters)
        {
            seen.voter_changes += 1;
        }
        if fields.message == TRANSFER_BEGINS {
            seen.transfer = fields.get("partition").and_then(|id| id.strip_prefix('p')?.parse().ok());
        }
        if seen.last.len() >= LAST_LINES {
            seen.last.pop_front();
        }
        seen.last.push_back(format!("{} {} {:?}", event.metadata().target(), fields.message, fields.rest));
    }

    fn seen(&self) -> MutexGuard<'_, Seen> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// An event's fields as text.
#[derive(Default)]
struct Fields {
    message: String,
    rest: Vec<(&'static str, String)>,
}

impl Fields {
    fn get(&self, name: &str) -> Option<String> {
        self.rest.iter().find(|(field, _)| *field == name).map(|(_, value)| value.clone())
    }
}

impl Visit for Fields {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        match field.name() {
            "message" => self.message = format!("{value:?}"),
            name => self.rest.push((name, format!("{value:?}"))),
        }
    }
}
