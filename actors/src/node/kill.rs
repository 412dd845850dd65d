//! Kills supervised actors, for tests of the supervisors. Only debug builds have a route to it.

use crate::mailboxes::{PartitionMessage, SystemMessage, TxnMessage};
use crate::replica::ReplicasMessage;
use crate::wal::WalMessage;
use ractor::{ActorCell, ActorId};
use std::any::TypeId;
use trandb_cluster::Error;

/// Kills all actors of one kind below the root supervisor. An actor that is not `named` is identified by its message type.
///
/// # Errors
/// `not_found` if there is none; the message lists the kinds that are running.
pub(super) fn kill_actors(
    root: &ActorCell,
    named: &[(ActorId, &'static str)],
    wanted: &str,
) -> Result<(), Error> {
    let kind = |actor: &ActorCell| {
        named
            .iter()
            .find(|(id, _)| *id == actor.get_id())
            .map_or_else(|| kind_by_mailbox(actor), |(_, name)| *name)
    };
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
        ("coordinator", TypeId::of::<TxnMessage>()),
        ("group", TypeId::of::<SystemMessage>()),
        ("partition", TypeId::of::<PartitionMessage>()),
        ("replicas", TypeId::of::<ReplicasMessage>()),
        ("wal", TypeId::of::<WalMessage>()),
    ];
    kinds.iter().find(|(_, messages)| *messages == actor.get_type_id()).map_or("unknown", |(name, _)| name)
}
