//! The actors' message types, and the scheduling of partition turns. Any module may import this one; it imports no other.

mod control;
mod coordinators;
mod oracle;
mod partition;
mod root;
mod router;
mod system;
mod turns;
mod waiting_caller;

pub(crate) use control::ControlMessage;
pub(crate) use coordinators::{COORDINATORS, CoordinatorsMessage, TxnAction, TxnMessage};
pub(crate) use oracle::{GrantSink, LocalOracle, OracleMessage, Waiter};
pub(crate) use partition::{
    CheckpointStep, Fetched, LocalPartition, PartitionMessage, StartedCheckpoint, Written,
};
pub(crate) use root::RootMessage;
pub(crate) use router::{Lead, RouterMessage};
pub(crate) use system::{Proposer, SystemMessage};
pub(crate) use trandb_cluster::calls::{
    ControlCall, ControlResponse, DeadlockCall, DigestCall, DigestReply, Execute, ForwardedTxnRequest,
    FragmentCall, GrantCall, LockCall, Opened, PeerCall, ScanCall, SuspectCall, TransferCall,
    TransferResponse, TxnCall,
};
pub(crate) use trandb_replica::{LeaderResponse, LockOperation, LockResponse};
pub(crate) use turns::{InputQueue, Turns};
pub(crate) use waiting_caller::{Port, WaitingCaller, ends_at};
