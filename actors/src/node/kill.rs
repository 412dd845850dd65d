//! Kills supervised actors, for tests of the supervisors. Only debug builds have a route to it.

use crate::controller::ControllerMessage;
use crate::jobs::JobsMessage;
use crate::mailboxes::{
    ControlMessage, CoordinatorsMessage, OracleMessage, PartitionMessage, RouterMessage, SessionMessage,
    SystemMessage,
};
use crate::replica::ReplicasMessage;
use crate::wal::WalMessage;
use ractor::ActorCell;
use std::any::TypeId;
use trandb_cluster::Error;

/// Kills all actors of one kind below the root supervisor.
///
/// # Errors
/// `not_found` if there is none; the message lists the kinds that are running.
pub(super) fn kill_actors(root: &ActorCell, sql_jobs: Option<&ActorCell>, wanted: &str) -> Result<(), Error> {
    let kind = |actor: &ActorCell| if Some(actor) == sql_jobs { "sql_jobs" } else { kind_by_mailbox(actor) };
    let mut actors = root.get_children();
    actors.extend(actors.iter().flat_map(ActorCell::get_children).collect::<Vec<_>>());
    if !actors.iter().any(|actor| kind(actor) == wanted) {
        let mut kinds: Vec<&str> = actors.iter().map(kind).collect();
        kinds.sort_unstable();
        kinds.dedup();
        return Err(Error::not_found(format!("no such actor; running: {}", kinds.join(" "))));
    }
    actors.iter().filter(|actor| kind(actor) == wanted).for_each(ActorCell::kill);
    Ok(())
}

fn kind_by_mailbox(actor: &ActorCell) -> &'static str {
    let kinds = [
        ("control", TypeId::of::<ControlMessage>()),
        ("controller", TypeId::of::<ControllerMessage>()),
        ("coordinator", TypeId::of::<SessionMessage>()),
        ("coordinators", TypeId::of::<CoordinatorsMessage>()),
        ("group", TypeId::of::<SystemMessage>()),
        ("jobs", TypeId::of::<JobsMessage>()),
        ("oracle", TypeId::of::<OracleMessage>()),
        ("partition", TypeId::of::<PartitionMessage>()),
        ("replicas", TypeId::of::<ReplicasMessage>()),
        ("router", TypeId::of::<RouterMessage>()),
        ("wal", TypeId::of::<WalMessage>()),
    ];
    kinds.iter().find(|(_, messages)| *messages == actor.get_type_id()).map_or("unknown", |(name, _)| name)
}
