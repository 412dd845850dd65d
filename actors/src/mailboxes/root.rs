//! Messages to the root supervisor.

use ractor::RpcReplyPort;
use trandb_backend::SqlJobs;
use trandb_cluster::Error;

/// A request to the root supervisor.
#[derive(Debug)]
pub(crate) enum RootMessage {
    /// Kills all actors of the named kind. Only debug builds have a route that sends it.
    Kill(String, RpcReplyPort<Result<(), Error>>),
    /// The node has begun to serve SQL: starts the scheduler of SQL jobs.
    ScheduleSqlJobs(Box<dyn SqlJobs>),
}

impl ractor::Message for RootMessage {}
