//! Sessions on all nodes send notifications, while nodes crash, pause and lose their links.
//!
//! A listener that is still connected must have the notifications of all committed transactions, in each sender's order, and no others.
//! Finds `lost-link-hides-gap` and `unconfirmed-hides-gap`.

use super::{Scenario, Script};
use crate::cluster::Cluster;
use crate::liveness::Liveness;
use crate::plan::Plan;
use crate::workload::{Board, Session, places};
use futures_util::future::{join, join_all};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::time::Duration;
use tokio::time::{Instant, sleep};
use trandb_runtime::fault::{
    InjectedFault, NOTIFICATIONS_COMMITTED, NOTIFICATIONS_RECEIVED, choose, is_chosen, remove_fault,
};

/// The scenario.
pub(super) const SCENARIO: Scenario = Scenario {
    name: "notifications",
    about: "listeners receive every notification, or are disconnected",
    // Nodes listen for SQL only with an SQL workload.
    plan: |seed| Plan { partitions: 4, workloads: places(&["rows"]), ..Plan::calm(seed, NODES) },
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

const NODES: usize = 3;

/// How long each round sends, and how long its fault lasts.
const SENDING: Duration = Duration::from_secs(2);

/// The time in which a notification or a gap reaches a listener, once the cluster is whole.
const SETTLING: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Trouble {
    None,
    /// The node crashes between a commit and its notifications.
    Crash,
    /// The node refuses notifications, while its links stay up.
    Refusal,
    Isolation,
    Pause,
}

async fn inflict(cluster: &Cluster, trouble: Trouble, victim: usize) {
    match trouble {
        Trouble::None => {}
        Trouble::Crash => {
            choose(None, NOTIFICATIONS_COMMITTED, InjectedFault::Slow(SENDING));
            while is_chosen(NOTIFICATIONS_COMMITTED) {
                sleep(Duration::from_millis(1)).await;
            }
            cluster.crash(victim).await;
            sleep(SENDING).await;
            cluster.bounce(victim).await;
        }
        Trouble::Refusal => {
            let node = cluster.host(victim).member();
            choose(node, NOTIFICATIONS_RECEIVED, InjectedFault::Death);
            sleep(SENDING / 2).await;
            remove_fault(node, NOTIFICATIONS_RECEIVED, InjectedFault::Death);
        }
        Trouble::Isolation => {
            cluster.isolate(victim);
            sleep(SENDING).await;
            cluster.heal(victim);
        }
        Trouble::Pause => {
            cluster.hold_all(victim);
            sleep(SENDING).await;
            cluster.release_all(victim);
        }
    }
}

/// Commits a row with each notification. The numbers of a round's sender rise from `first`.
async fn send(cluster: &Cluster, node: usize, first: usize) {
    let (mut session, end) = (Session::new(cluster, node), Instant::now() + SENDING);
    for number in (first..).take_while(|_| Instant::now() < end) {
        let ending = if number % 5 == 4 { "ROLLBACK" } else { "COMMIT" };
        let sql = format!("BEGIN; NOTIFY events, '{number}'; INSERT INTO sent VALUES ({number}); {ending}");
        // The table tells which transactions have committed.
        session.query(&sql).await.ok();
        sleep(Duration::from_millis(100)).await;
    }
}

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    const NUMBERS_PER_SENDER: usize = 1000;
    let (liveness, mut random) = (Liveness::new(&cluster, &plan, board)?, StdRng::seed_from_u64(plan.seed));
    liveness.whole("after forming").await?;
    Session::new(&cluster, 0).persist("CREATE TABLE sent (number int PRIMARY KEY)").await?;

    for trouble in [Trouble::None, Trouble::Crash, Trouble::Refusal, Trouble::Isolation, Trouble::Pause] {
        let victim = random.random_range(0..NODES);
        let mut listeners: Vec<Session> = (0..NODES).map(|node| Session::new(&cluster, node)).collect();
        for listener in &mut listeners {
            listener.persist("DELETE FROM sent; LISTEN events").await?;
        }
        let senders = (0..NODES).filter(|&node| trouble != Trouble::Crash || node == victim);
        let sending = join_all(senders.map(|node| send(&cluster, node, node * NUMBERS_PER_SENDER)));
        join(inflict(&cluster, trouble, victim), sending).await;
        liveness.whole("after a fault").await?;
        sleep(SETTLING).await;

        let sent = Session::new(&cluster, 0).persist("SELECT number FROM sent ORDER BY 1").await?.concat();
        for (node, listener) in listeners.iter_mut().enumerate() {
            let mut heard = listener.notifications();
            heard
                .sort_by_key(|number| number.parse::<usize>().ok().map(|number| number / NUMBERS_PER_SENDER));
            let is_connected = listener.query("SELECT").await.is_ok();
            let is_right = match is_connected {
                true => heard == sent && !sent.is_empty(),
                false => trouble != Trouble::None && heard.iter().all(|number| sent.contains(number)),
            };
            if !is_right {
                let state = if is_connected { "connected" } else { "disconnected" };
                return Err(format!(
                    "after {trouble:?} of node {victim}, a {state} listener on node {node} has {heard:?} of {sent:?}"
                )
                .into());
            }
        }
    }
    liveness.ends_well().await
}
