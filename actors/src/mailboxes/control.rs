//! The mailbox of a node's door for other nodes.

use trandb_cluster::calls::{ControlAnswer, ControlCall};
use trandb_runtime::rpc::Reply;

/// What a node's door is sent.
#[derive(Debug)]
pub(crate) enum ControlMessage {
    /// Do this.
    Control(ControlCall, Reply<Result<ControlAnswer, String>>),
}

trandb_runtime::wire_message! {
    ControlMessage {
        call Control(ControlCall);
    }
}
