//! Faults that tests cause on purpose. Release builds have none of it.
//!
//! Code passes *points*, which have names. A test chooses what [`Happens`] at a point, on one node or in the whole process:
//!
//! | where | the code says | what can happen |
//! |---|---|---|
//! | before each message of an actor | [`pace`] | it takes longer, or the actor panics |
//! | at a step of a commit | [`dies`] | the coordinator is gone |
//! | at a step of a node | [`reach`] | the process ends, or stands still |
//! | at a step of a switchover | [`linger`] | it takes longer, once |
//! | where something is decided | [`is_planted`] | it is decided wrongly |
//!
//! Choices are global: a simulation, or a node that is tested from outside, is the only thing in its process.

pub use trandb_cluster::fault::{PLANTED, Planted, is_planted, plant_named};

use std::time::Duration;
use trandb_cluster::NodeId;

/// Points before the messages of actors.
pub const ACTORS: &[&str] = &["partition", "group", "oracle", "router", "coordinators"];

/// Points at steps of a commit over several partitions: when one of them has prepared, when all have, when it is decided, and when one
/// of the others knows.
pub const DEATHS: &[&str] = &["preparing", "prepared", "decided", "telling"];

/// The point at which [`Happens::Death`] makes other nodes believe that a running node has exited.
pub const FALSE_EXIT: &str = "false-exit";

/// Points at steps of a node: as a coordinator, as a partition's leader that takes a step up or has applied it, and as the oracle's
/// leader that is asked for timestamps, has given them out and not answered, and is about to reserve more or has done so. At
/// `snapshot-going` it has sent a part of a snapshot and is about to send the next. The others are the stages of a split or merge.
pub const STEPS: &[&str] = &[
    "one-prepared",
    "prepared",
    "decided",
    "telling",
    "commit-taken",
    "commit-applied",
    "prepare-taken",
    "prepare-applied",
    "decide-taken",
    "decide-applied",
    "resolve-taken",
    "resolve-applied",
    "finish-taken",
    "finish-applied",
    "grant",
    "granted",
    "reserving",
    "reserved",
    "snapshot-going",
    "reshape-pinned",
    "base-chosen",
    "base-built",
    "base-stored",
    "reshape-filled",
    "reshape-fenced",
    "reshape-opened",
    "reshape-published",
    "reshape-cleared",
];

/// Points after the steps of a switchover. At those that end in `-unanswered`, the primary has yet to answer.
pub const SWITCHOVER_STEPS: &[&str] = &[
    "switchover-recorded",
    "switchover-caught-up",
    "switchover-fence-unanswered",
    "switchover-fenced",
    "switchover-drained",
    "switchover-demotion-unanswered",
    "switchover-demoted",
    "switchover-checked",
    "switchover-final",
];

/// What a test can choose for a point.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Happens {
    /// Each message takes so much longer.
    Slow(Duration),
    /// The actor panics on its next message.
    Panic,
    /// Coordinators end there.
    Death,
    /// The process ends there, without a farewell.
    End,
    /// Whoever comes there next stands still for so long.
    Hold(Duration),
}

/// What those say that panic because it was asked for.
pub const ASKED_TO: &str = "asked to, by a test";

/// Says of a message whether it waits, and for how long.
pub type Stumbles = Box<dyn Fn() -> Option<Duration> + Send>;

#[cfg(debug_assertions)]
mod chosen {
    use super::{Happens, Stumbles};
    use std::sync::{Mutex, MutexGuard, PoisonError};
    use trandb_cluster::NodeId;

    /// On which node, none for the whole process; at which point; and what.
    pub(super) type Choice = (Option<NodeId>, &'static str, Happens);

    static CHOICES: Mutex<Vec<Choice>> = Mutex::new(Vec::new());

    /// Asked before each message of the actors of all nodes.
    static STUMBLES: Mutex<Option<Stumbles>> = Mutex::new(None);

    pub(super) fn choices() -> MutexGuard<'static, Vec<Choice>> {
        CHOICES.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn stumbles() -> MutexGuard<'static, Option<Stumbles>> {
        STUMBLES.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes the first choice that fits.
    pub(super) fn take(fits: impl Fn(&Choice) -> bool) -> Option<Happens> {
        let mut choices = choices();
        let place = choices.iter().position(fits)?;
        Some(choices.remove(place).2)
    }
}

/// Chooses what happens at a point from now on; beside what was chosen before.
pub fn choose(node: Option<NodeId>, point: &'static str, happens: Happens) {
    #[cfg(debug_assertions)]
    chosen::choices().push((node, point, happens));
    let _ = (node, point, happens);
}

/// Takes a choice back.
pub fn take_back(node: Option<NodeId>, point: &'static str, happens: Happens) {
    #[cfg(debug_assertions)]
    chosen::take(|choice| *choice == (node, point, happens));
    let _ = (node, point, happens);
}

/// Asks this before each message of each actor, of all nodes, how long it waits, if at all; or nobody any more.
pub fn let_stumble(asked: Option<Stumbles>) {
    #[cfg(debug_assertions)]
    let asked = std::mem::replace(&mut *chosen::stumbles(), asked);
    drop(asked);
}

/// Waits for as long as this actor is slow, or stumbles over this message.
///
/// # Panics
/// If that was chosen.
#[allow(clippy::unused_async, reason = "it waits in debug builds")]
pub async fn pace(node: NodeId, actor: &str) {
    #[cfg(debug_assertions)]
    {
        let is_here = |choice: &chosen::Choice| choice.0 == Some(node) && choice.1 == actor;
        let panics = chosen::take(|choice| is_here(choice) && choice.2 == Happens::Panic);
        assert!(panics.is_none(), "{ASKED_TO}");
        let slow = chosen::choices().iter().find_map(|choice| match choice.2 {
            Happens::Slow(by) if is_here(choice) => Some(by),
            _ => None,
        });
        let by = slow.or_else(|| chosen::stumbles().as_ref()?());
        if let Some(by) = by {
            tokio::time::sleep(by).await;
        }
    }
    let _ = (node, actor);
}

/// Waits if this step was chosen to be slow, and takes that choice back.
#[allow(clippy::unused_async, reason = "it waits in debug builds")]
pub async fn linger(step: &str) {
    #[cfg(debug_assertions)]
    if let Some(Happens::Slow(by)) = chosen::take(|choice| choice.1 == step) {
        tokio::time::sleep(by).await;
    }
    let _ = step;
}

/// Whether something is still to happen at this point.
pub fn is_chosen(point: &str) -> bool {
    #[cfg(debug_assertions)]
    return chosen::choices().iter().any(|choice| choice.1 == point);
    #[cfg(not(debug_assertions))]
    {
        let _ = point;
        false
    }
}

/// Whether a coordinator of this node dies at this step.
pub fn dies(node: NodeId, step: &str) -> bool {
    reach(step);
    #[cfg(debug_assertions)]
    return chosen::choices()
        .iter()
        .any(|choice| (choice.0, choice.1, choice.2) == (Some(node), step, Happens::Death));
    #[cfg(not(debug_assertions))]
    {
        let _ = node;
        false
    }
}

/// Comes to a step, and no further if the process is to end there.
pub fn reach(step: &str) {
    #[cfg(debug_assertions)]
    {
        if chosen::choices().iter().any(|choice| choice.1 == step && choice.2 == Happens::End) {
            std::process::abort();
        }
        let holds = |choice: &chosen::Choice| choice.1 == step && matches!(choice.2, Happens::Hold(_));
        if let Some(Happens::Hold(time)) = chosen::take(holds) {
            hold(time);
        }
    }
    let _ = step;
}

#[cfg(debug_assertions)]
#[allow(clippy::disallowed_methods, reason = "not in a simulation: only a process that is one node is held")]
fn hold(time: Duration) {
    // The thread's other tasks go on elsewhere: the node is well otherwise.
    tokio::task::block_in_place(|| std::thread::sleep(time));
}

/// Nobody is held any more.
pub fn hold_nobody() {
    #[cfg(debug_assertions)]
    chosen::choices().retain(|choice| !matches!(choice.2, Happens::Hold(_)));
}
