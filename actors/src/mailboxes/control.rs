//! The mailbox for control requests from other nodes.

use trandb_cluster::calls::{ControlCall, ControlResponse};
use trandb_codecs::Rare;
use trandb_runtime::rpc::Reply;

/// A message to a node's control actor.
#[derive(Debug)]
pub(crate) enum ControlMessage {
    /// Executes a control request.
    Control(Rare<ControlCall>, Reply<Rare<Result<ControlResponse, String>>>),
}

trandb_runtime::wire_message! {
    ControlMessage {
        call Control(Rare<ControlCall>);
    }
}
