//! The messages of the `pgoutput` plugin.

use bytes::Bytes;

pub(super) const TRUNCATE_CASCADE: u8 = 1;
pub(super) const TRUNCATE_RESTART_IDENTITY: u8 = 2;

/// A change names its table by the OID of an earlier [`Message::Relation`] of the same stream.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Message {
    /// `commit_lsn` is the same as in the transaction's [`Message::Commit`].
    Begin {
        commit_lsn: u64,
        time: i64,
        xid: u32,
    },
    /// A stream that is started at `end_lsn` continues with the next transaction.
    Commit {
        commit_lsn: u64,
        end_lsn: u64,
        time: i64,
    },
    /// The publisher has itself received the transaction by replication.
    Origin {
        commit_lsn: u64,
        name: String,
    },
    /// Of `pg_logical_emit_message`. Unless it is transactional, it stands between transactions.
    Logical {
        is_transactional: bool,
        lsn: u64,
        prefix: String,
        content: Bytes,
    },
    /// Precedes the first change of a table, and the first one after its definition has changed.
    Relation(Relation),
    /// Names a user-defined type of the next [`Message::Relation`].
    Type {
        oid: u32,
        schema: String,
        name: String,
    },
    Insert {
        relation: u32,
        new: Tuple,
    },
    /// Without `old`, the replica identity is unchanged and is taken from `new`.
    Update {
        relation: u32,
        old: Option<OldTuple>,
        new: Tuple,
    },
    Delete {
        relation: u32,
        old: OldTuple,
    },
    Truncate {
        relations: Vec<u32>,
        cascade: bool,
        restart_identity: bool,
    },
}

/// A table's published columns.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Relation {
    pub oid: u32,
    /// Empty for `pg_catalog`.
    pub schema: String,
    pub name: String,
    /// As `pg_class.relreplident`: `d`, `n`, `f` or `i`.
    pub replica_identity: u8,
    pub columns: Vec<Column>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Column {
    /// Whether it is part of the replica identity.
    pub key: bool,
    pub name: String,
    pub type_oid: u32,
    pub type_modifier: i32,
}

/// One datum for each column of the [`Relation`].
pub type Tuple = Vec<Datum>;

/// A row before its change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OldTuple {
    /// The columns outside of the replica identity are NULL.
    Key(Tuple),
    /// With `REPLICA IDENTITY FULL`.
    Full(Tuple),
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Datum {
    Null,
    /// A TOAST value that the update has not changed.
    Unchanged,
    Text(Bytes),
    Binary(Bytes),
}
