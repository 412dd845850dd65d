//! Transactions. Each open one has a coordinator actor on the node where it began.
//!
//! A coordinator is not replicated. Its read set and buffered writes are lost with it. Once the commit has begun, its state is in the
//! partitions' logs, so any node can finish or abort it. The node retains the outcome of a transaction for a while, so that it can be
//! queried again; after that, the partitions supply it.
//!
//! A client's request enters in [`requests`], and a SQL session's operation in [`sql_handle`]. Both work on an
//! [`OpenTransaction`](open::OpenTransaction), which ends in [`commit`].

mod actor;
mod batch;
mod catalog_leases;
mod commit;
mod disconnects;
mod forward;
mod ids;
mod locks;
mod open;
mod orphans;
mod outcome;
mod peers;
mod plan;
mod requests;
mod resolver;
mod roles;
mod spill;
mod sql_handle;
mod staging;
mod storage;
mod supervisor;
mod trace;

pub(crate) use forward::Forwarder;
pub(crate) use peers::deliver;
pub(crate) use resolver::Resolver;
pub(crate) use spill::transaction_bounds;
pub(crate) use supervisor::CoordinatorsActor;

use crate::kv::handles;

handles! {
    /// Executes transaction requests and batches, and finds the outcomes of transactions.
    Txns;
    /// Allocates the timestamps of transaction IDs.
    TxnIds;
    /// Stages the parts of a spilled transaction in its partitions.
    Staging;
    /// Orders schema changes and SQL commits across nodes.
    SchemaLeases;
}
