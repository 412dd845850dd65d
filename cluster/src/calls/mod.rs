//! The requests and answers that the actors of different nodes exchange.
//!
//! They are defined here, apart from their mailboxes, so that their codecs are compiled once: see [`crate::wire::Message`].

mod control;
mod coordinators;
mod forward;
mod gossip;
mod leaders;
mod oracle;
mod partition;
mod responses;

pub use control::{BaseProgress, ClosedPartitions, ControlCall, ControlResponse, CopyPage, FragmentCall};
pub use coordinators::{
    ClaimsAnswer, ClaimsCall, DeadlockCall, ForwardedTxnRequest, HoldersAnswer, HoldersCall,
};
pub use forward::{ForwardCall, Forwarded, ProgressCall, Work};
pub use gossip::Gossip;
pub use leaders::{LockAndReadCall, NodeScanCall, NodeScanPages, ReadTarget, SnapshotRead, SnapshotReadCall};
pub use oracle::{GrantAnswer, GrantCall, GrantWithRevocations};
pub use partition::{
    DigestCall, DigestReply, Execute, LockCall, Opened, PeerCall, ScanCall, SuspectCall, TransferCall,
    TransferResponse, TxnCall,
};
pub use responses::{LeaderResponse, LockOperation, LockResponse};
