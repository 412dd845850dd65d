//! Fault injection for tests. It is compiled out of release builds.
//!
//! The code contains named injection *points*. A test injects an [`InjectedFault`] at a point, on one node or in the whole process:
//!
//! | point | hook | possible fault |
//! |---|---|---|
//! | before each message of an actor | [`pace`] | a delay, or a panic of the actor |
//! | at a step of a commit | [`dies`] | the coordinator stops |
//! | at a step of a node | [`reach`] | the process aborts, or the thread blocks |
//! | at a step of a switchover | [`linger`] | a single delay |
//! | around a task that is not an actor | [`killable`] | a panic of the task |
//! | at a decision | [`is_planted`] | a planted bug makes the wrong decision |
//!
//! The chosen faults are global, because a simulation, or a node that is tested externally, has its process to itself.

pub use trandb_cluster::fault::{PLANTED, Planted, is_planted, plant_named};

use std::time::Duration;
use trandb_cluster::NodeId;

/// Points before the messages of actors.
pub const ACTORS: &[&str] = &["partition", "group", "oracle", "router", "coordinators"];

/// The tasks that keep up the peer links.
pub const PEER_TASKS: &[&str] = &["listener", "heartbeats", "flush", "dialer", "session", "bulk_connection"];

/// The tasks that outlast a node's supervisors.
pub const PROCESS_TASKS: &[&str] = &["signals", "reload"];

/// The task of each listener that accepts clients.
pub const ACCEPT_TASK: &str = "accept";

/// All of these tasks.
pub fn killable_tasks() -> impl Iterator<Item = &'static str> {
    PEER_TASKS.iter().chain(PROCESS_TASKS).copied().chain([ACCEPT_TASK])
}

/// Points in a multi-partition commit: after one partition has prepared, after all have, after the decision, and after one of the other
/// partitions has learned the decision.
pub const DEATHS: &[&str] = &["preparing", "prepared", "decided", "telling"];

/// The point at which [`InjectedFault::Death`] makes other nodes believe that a running node has exited.
pub const FALSE_EXIT: &str = "false-exit";

/// The point between a commit and the sending of its notifications.
pub const NOTIFICATIONS_COMMITTED: &str = "notifications-committed";

/// The point at which [`InjectedFault::Death`] makes a node refuse the notifications of other nodes.
pub const NOTIFICATIONS_RECEIVED: &str = "notifications-received";

/// Points at steps of a node: as a coordinator; as a partition's leader that has accepted or applied a commit step; and as the oracle's
/// leader that has received a timestamp request, has issued timestamps but not responded, or is before or after reserving more. At
/// `snapshot-going` it has sent a part of a snapshot and is about to send the next. The others are the stages of a split or merge, and of a
/// commit that changes roles. At `standby-replays`, a standby is about to apply a journal entry.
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
    "roles-prepared",
    "roles-committed",
    "roles-resolved",
    "standby-replays",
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

/// Points after the steps of the migration of a data directory. `TRANDB_ABORT_AT` makes a node abort at one of them.
pub const MIGRATION_STEPS: &[&str] = &[
    "migration-marked",
    "migration-runs-moved",
    "migration-run-copied",
    "migration-run-written",
    "migration-partition-copied",
    "migration-copied",
    "migration-group-converted",
    "migration-finished",
];

/// A fault that a test can inject at a point.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InjectedFault {
    /// Each message is delayed by this duration.
    Slow(Duration),
    /// The actor panics on its next message.
    Panic,
    /// Coordinators stop at the point.
    Death,
    /// The process aborts at the point, without a graceful shutdown.
    End,
    /// The next thread that reaches the point blocks for this duration.
    Hold(Duration),
}

/// The message of an injected panic.
pub const INJECTED_PANIC: &str = "asked to, by a test";

/// Returns the delay for the next actor message, if any.
pub type MessageDelays = Box<dyn Fn() -> Option<Duration> + Send>;

#[cfg(debug_assertions)]
mod chosen {
    use super::{InjectedFault, MessageDelays};
    use std::sync::{LazyLock, Mutex, MutexGuard, PoisonError};
    use tokio::sync::watch;
    use trandb_cluster::NodeId;

    /// The node (`None` for the whole process), the point, and the fault.
    pub(super) type Choice = (Option<NodeId>, &'static str, InjectedFault);

    static CHOICES: Mutex<Vec<Choice>> = Mutex::new(Vec::new());

    /// Called before each message of every actor, on all nodes.
    static STUMBLES: Mutex<Option<MessageDelays>> = Mutex::new(None);

    /// The task that has been killed.
    pub(super) static KILLED: LazyLock<watch::Sender<Option<&str>>> = LazyLock::new(watch::Sender::default);

    pub(super) fn choices() -> MutexGuard<'static, Vec<Choice>> {
        CHOICES.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn stumbles() -> MutexGuard<'static, Option<MessageDelays>> {
        STUMBLES.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Removes the first matching choice, and returns its fault.
    pub(super) fn take(fits: impl Fn(&Choice) -> bool) -> Option<InjectedFault> {
        let mut choices = choices();
        let place = choices.iter().position(fits)?;
        Some(choices.remove(place).2)
    }
}

/// Injects a fault at a point from now on, in addition to those chosen earlier.
pub fn choose(node: Option<NodeId>, point: &'static str, happens: InjectedFault) {
    #[cfg(debug_assertions)]
    chosen::choices().push((node, point, happens));
    let _ = (node, point, happens);
}

/// Removes an injected fault.
pub fn remove_fault(node: Option<NodeId>, point: &'static str, happens: InjectedFault) {
    #[cfg(debug_assertions)]
    chosen::take(|choice| *choice == (node, point, happens));
    let _ = (node, point, happens);
}

/// Installs the callback that determines the delay before each actor message, on all nodes. `None` removes it.
pub fn set_message_delays(asked: Option<MessageDelays>) {
    #[cfg(debug_assertions)]
    let asked = std::mem::replace(&mut *chosen::stumbles(), asked);
    drop(asked);
}

/// Waits for the delay that was injected for this actor, or for this message.
///
/// # Panics
/// If a panic was injected.
#[allow(clippy::unused_async, reason = "it waits in debug builds")]
pub async fn pace(node: NodeId, actor: &str) {
    #[cfg(debug_assertions)]
    {
        let is_here = |choice: &chosen::Choice| choice.0 == Some(node) && choice.1 == actor;
        let panics = chosen::take(|choice| is_here(choice) && choice.2 == InjectedFault::Panic);
        assert!(panics.is_none(), "{INJECTED_PANIC}");
        let slow = chosen::choices().iter().find_map(|choice| match choice.2 {
            InjectedFault::Slow(by) if is_here(choice) => Some(by),
            _ => None,
        });
        let by = slow.or_else(|| chosen::stumbles().as_ref()?());
        if let Some(by) = by {
            tokio::time::sleep(by).await;
        }
    }
    let _ = (node, actor);
}

/// Runs one of the [`killable_tasks`].
///
/// # Panics
/// If [`kill_task`] names it.
pub async fn killable(name: &'static str, task: impl Future<Output = ()>) {
    debug_assert!(killable_tasks().any(|known| known == name), "{name} is not listed");
    #[cfg(debug_assertions)]
    {
        let mut killed = chosen::KILLED.subscribe();
        let is_killed = tokio::select! {
            biased;
            () = task => false,
            _ = killed.wait_for(|killed| *killed == Some(name)) => true,
        };
        assert!(!is_killed, "{INJECTED_PANIC}");
    }
    #[cfg(not(debug_assertions))]
    task.await;
}

/// Makes the [`killable`] tasks of this name panic. Returns whether the name is known.
pub fn kill_task(name: &str) -> bool {
    let known = killable_tasks().find(|known| *known == name);
    #[cfg(debug_assertions)]
    if known.is_some() {
        chosen::KILLED.send_replace(known);
    }
    known.is_some()
}

/// Waits if a delay was injected at this step, and removes that fault.
#[allow(clippy::unused_async, reason = "it waits in debug builds")]
pub async fn linger(step: &str) {
    #[cfg(debug_assertions)]
    if let Some(InjectedFault::Slow(by)) = chosen::take(|choice| choice.1 == step) {
        tokio::time::sleep(by).await;
    }
    let _ = step;
}

/// Whether a fault is still pending at this point.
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
        .any(|choice| (choice.0, choice.1, choice.2) == (Some(node), step, InjectedFault::Death));
    #[cfg(not(debug_assertions))]
    {
        let _ = node;
        false
    }
}

/// Marks a step. Aborts the process or blocks the thread if such a fault was injected there.
pub fn reach(step: &str) {
    #[cfg(debug_assertions)]
    {
        if chosen::choices().iter().any(|choice| choice.1 == step && choice.2 == InjectedFault::End) {
            std::process::abort();
        }
        let holds = |choice: &chosen::Choice| choice.1 == step && matches!(choice.2, InjectedFault::Hold(_));
        if let Some(InjectedFault::Hold(time)) = chosen::take(holds) {
            hold(time);
        }
    }
    let _ = step;
}

#[cfg(debug_assertions)]
#[allow(clippy::disallowed_methods, reason = "only real node processes block, never a simulation")]
fn hold(time: Duration) {
    // The thread's other tasks move to another thread, so the rest of the node keeps working.
    tokio::task::block_in_place(|| std::thread::sleep(time));
}

/// Removes all pending [`InjectedFault::Hold`] faults.
pub fn clear_holds() {
    #[cfg(debug_assertions)]
    chosen::choices().retain(|choice| !matches!(choice.2, InjectedFault::Hold(_)));
}
