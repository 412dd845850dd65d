//! Decodes and validates requests, and groups them into batches.
//!
//! The requests of one run are grouped into as few database calls as keep them independent: reads do not wait for writes, nothing waits for
//! a large value, and requests with different deadlines or traces are kept apart.

use super::super::metrics::Kind;
use bytes::Bytes;
use serde::Deserialize;
use trandb_backend::{Backend, LARGE_BYTES, rules};
use trandb_cluster::access::{AccessRequest, Credentials};
use trandb_cluster::extension::{Extension, PartRequest};
use trandb_cluster::invitations::InvitationRequest;
use trandb_cluster::keyspace::KeyspaceRequest;
use trandb_cluster::txn::TxnRequest;
use trandb_cluster::upgrade::UpgradeRequest;
use trandb_cluster::wire::{ClientFrame, KeyOp, Request, ScanRequest, TraceContext, decode, generic};
use trandb_cluster::{Error, NodeId};

/// The most operations for which a batch reserves memory. Each frame of a run may need a batch of its own.
const BATCH_OPS_RESERVED: usize = 16;

/// A request that waits for its reply.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Waiting {
    pub(super) id: u64,
    pub(super) kind: Kind,
}

/// The deadline and trace that all requests of a batch share.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Terms {
    pub(super) deadline_ms: u32,
    pub(super) trace: Option<TraceContext>,
}

/// Operations that go to the database in one call.
#[derive(Debug)]
pub(super) struct Batch {
    pub(super) terms: Terms,
    class: Class,
    pub(super) waiting: Vec<Waiting>,
    pub(super) ops: Vec<KeyOp>,
}

impl Batch {
    /// The name of the batch's span.
    pub(super) fn name(&self) -> &'static str {
        match self.ops.as_slice() {
            [_] => self.waiting[0].kind.name(),
            _ if self.class == Class::Read => "reads",
            _ => "writes",
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Class {
    Read,
    Write,
    /// Alone in its batch.
    Large,
}

/// A request that goes to the database by itself.
#[derive(Debug)]
pub(super) enum Call {
    Scan(ScanRequest),
    Topology,
    Cluster,
    Verify,
    Checkpoint,
    Ping,
    Txn(TxnRequest),
    Invitations(InvitationRequest),
    RemoveNode(NodeId),
    Keyspaces(KeyspaceRequest),
    SignIn(Credentials),
    Access(AccessRequest),
    Upgrade(UpgradeRequest),
    Extension(Box<Extension>),
}

impl Call {
    pub(super) fn kind(&self) -> Kind {
        match self {
            Self::Scan(_) => Kind::Scan,
            Self::Topology => Kind::Topology,
            Self::Cluster | Self::Upgrade(_) => Kind::Cluster,
            Self::Extension(extension) => match **extension {
                Extension::Watch(_) | Extension::Part(PartRequest::Watch(_)) => Kind::Watch,
                Extension::Job(_) | Extension::Part(PartRequest::Job(_)) => Kind::Job,
                Extension::Layout(_)
                | Extension::Databases(_)
                | Extension::Node(..)
                | Extension::Policies(_) => Kind::Cluster,
                Extension::AlterKeyspace(..) => Kind::Keyspaces,
                Extension::StaleScan(..) => Kind::Scan,
                Extension::Read(_) => Kind::Get,
                Extension::ImportClock | Extension::StaleSnapshot(_) => Kind::TxnNames,
                Extension::Import(_) => Kind::Batch,
                Extension::Replication(_) | Extension::Part(_) => Kind::Replication,
            },
            Self::Verify => Kind::Verify,
            Self::Checkpoint => Kind::Checkpoint,
            Self::Ping => Kind::Ping,
            Self::Txn(request) => Kind::of_txn(request),
            Self::Invitations(_) => Kind::Invitations,
            Self::RemoveNode(_) => Kind::RemoveNode,
            Self::Keyspaces(_) => Kind::Keyspaces,
            Self::SignIn(_) => Kind::SignIn,
            Self::Access(_) => Kind::Access,
        }
    }

    /// Whether it may have taken effect if no response arrives.
    pub(super) fn is_write(&self) -> bool {
        match self {
            Self::Txn(request) => rules::txn_is_write(request),
            Self::Invitations(request) => request.is_write(),
            Self::Keyspaces(request) => request.is_write(),
            Self::Access(request) => request.is_write(),
            Self::Upgrade(request) => *request == UpgradeRequest::Finalize,
            Self::Extension(extension) => {
                matches!(**extension, Extension::Import(_) | Extension::AlterKeyspace(..))
            }
            _ => false,
        }
    }
}

/// The requests decoded from a run of frames.
#[derive(Debug, Default)]
pub(super) struct Work {
    pub(super) batches: Vec<Batch>,
    pub(super) calls: Vec<(u64, Terms, Call)>,
    /// Requests that are answered without being run.
    pub(super) refused: Vec<(Waiting, Error)>,
    /// The connection switches to SQL once its requests are answered.
    pub(super) opens_sql: bool,
    /// The capacity of a new batch.
    batch_ops: usize,
}

impl Work {
    pub(super) fn for_frames(count: usize) -> Self {
        Self { batch_ops: count.min(BATCH_OPS_RESERVED), ..Self::default() }
    }

    /// Decodes and adds one frame's payload.
    ///
    /// # Errors
    /// `invalid` if it is not a request and has no ID to respond to. The rest of the stream cannot be trusted then.
    pub(super) fn take(&mut self, payload: &[u8], backend: &dyn Backend) -> Result<(), Error> {
        let ClientFrame { id, deadline_ms, trace, body, extension, upgrade, postgres } = match decode(payload)
        {
            Ok(frame) => frame,
            Err(error) => {
                // A request of a newer protocol is undecodable as a whole but still names its id.
                let Ok(OnlyId { id }) = generic::decode::<OnlyId>(payload) else { return Err(error) };
                self.refused.push((Waiting { id, kind: Kind::Other }, error));
                return Ok(());
            }
        };
        let (terms, kind) = (Terms { deadline_ms, trace }, body.as_ref().map_or(Kind::Other, kind));
        let prepared = match (body, extension, upgrade, postgres) {
            (Some(body), None, None, None) => prepare(body, backend),
            (None, Some(extension), None, None) => Ok(Prepared::Call(Call::Extension(extension))),
            (None, None, Some(upgrade), None) => Ok(Prepared::Call(Call::Upgrade(upgrade))),
            (None, None, None, Some(3)) => {
                self.opens_sql = true;
                Ok(Prepared::Call(Call::Ping))
            }
            _ => Err(Error::undecodable("a frame must have exactly one known request")),
        };
        match prepared {
            Ok(Prepared::Op(op)) => self.add(Waiting { id, kind }, terms, op),
            Ok(Prepared::Call(call)) => self.calls.push((id, terms, call)),
            Err(error) => self.refused.push((Waiting { id, kind }, error)),
        }
        Ok(())
    }

    fn add(&mut self, waiting: Waiting, terms: Terms, op: KeyOp) {
        let class = match &op {
            op if op.weight() > LARGE_BYTES => Class::Large,
            KeyOp::Write(_) => Class::Write,
            KeyOp::Get { .. } | KeyOp::Exists { .. } => Class::Read,
        };
        // Search from the end: adjacent requests usually belong to the same batch.
        let fitting = self
            .batches
            .iter_mut()
            .rev()
            .find(|batch| batch.class == class && batch.terms == terms && class != Class::Large);
        match fitting {
            Some(batch) => {
                batch.waiting.push(waiting);
                batch.ops.push(op);
            }
            None => {
                let (mut all_waiting, mut ops) =
                    (Vec::with_capacity(self.batch_ops), Vec::with_capacity(self.batch_ops));
                all_waiting.push(waiting);
                ops.push(op);
                self.batches.push(Batch { terms, class, waiting: all_waiting, ops });
            }
        }
    }
}

/// The part of a request that is needed to refuse it.
#[derive(Deserialize)]
struct OnlyId {
    id: u64,
}

enum Prepared {
    Op(KeyOp),
    Call(Call),
}

fn kind(request: &Request) -> Kind {
    match request {
        Request::Get { .. } => Kind::Get,
        Request::Exists { .. } => Kind::Exists,
        Request::Put { .. } => Kind::Put,
        Request::Delete { .. } => Kind::Delete,
        Request::Scan(_) => Kind::Scan,
        Request::Topology => Kind::Topology,
        Request::ClusterStatus => Kind::Cluster,
        Request::Verify => Kind::Verify,
        Request::Checkpoint => Kind::Checkpoint,
        Request::Ping => Kind::Ping,
        Request::Txn(request) => Kind::of_txn(request),
        Request::Invitations(_) => Kind::Invitations,
        Request::RemoveNode(_) => Kind::RemoveNode,
        Request::Keyspaces(_) => Kind::Keyspaces,
        Request::Change { .. } => Kind::Change,
        Request::SignIn(_) => Kind::SignIn,
        Request::Access(_) => Kind::Access,
    }
}

fn prepare(request: Request, backend: &dyn Backend) -> Result<Prepared, Error> {
    let encode =
        |key: Bytes, keyspace: Option<String>| rules::key(backend.keyspace(keyspace.as_deref())?, key);
    Ok(match request {
        Request::Get { key, at, keyspace } => Prepared::Op(KeyOp::Get { key: encode(key, keyspace)?, at }),
        Request::Exists { key, keyspace } => Prepared::Op(KeyOp::Exists { key: encode(key, keyspace)? }),
        Request::Put { key, value, condition, keyspace, lifetime } => {
            let write = rules::write(encode(key, keyspace)?, Some(value), condition)?;
            Prepared::Op(KeyOp::Write(rules::ending(write, lifetime)?))
        }
        Request::Delete { key, condition, keyspace } => {
            Prepared::Op(KeyOp::Write(rules::write(encode(key, keyspace)?, None, condition)?))
        }
        Request::Change { key, change, condition, keyspace, lifetime } => {
            let write = rules::change(encode(key, keyspace)?, change, condition)?;
            Prepared::Op(KeyOp::Write(rules::ending(write, lifetime)?))
        }
        Request::Scan(scan) => Prepared::Call(Call::Scan(scan)),
        Request::Topology => Prepared::Call(Call::Topology),
        Request::ClusterStatus => Prepared::Call(Call::Cluster),
        Request::Verify => Prepared::Call(Call::Verify),
        Request::Checkpoint => Prepared::Call(Call::Checkpoint),
        Request::Ping => Prepared::Call(Call::Ping),
        Request::Invitations(request) => Prepared::Call(Call::Invitations(request)),
        Request::RemoveNode(node) => Prepared::Call(Call::RemoveNode(node)),
        Request::Keyspaces(request) => Prepared::Call(Call::Keyspaces(request)),
        Request::SignIn(credentials) => Prepared::Call(Call::SignIn(credentials)),
        Request::Access(request) => Prepared::Call(Call::Access(request)),
        Request::Txn(request) => {
            rules::txn(&request, backend)?;
            Prepared::Call(Call::Txn(request))
        }
    })
}
