//! Requests and responses between a client and a transaction's coordinator.

use super::{Isolation, TxnId, TxnOutcome};
use crate::condition::Condition;
use crate::limits::TXN_OPS_MAX;
use crate::read::{Page, ScanRequest, Versioned};
use crate::times::Lifetime;
use crate::timestamp::Timestamp;
use bytes::Bytes;
use serde::de::{IgnoredAny, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use std::fmt;
use std::marker::PhantomData;

/// A key as a client specifies it. It is unvalidated, so that an invalid key gets a specific error.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TxnKey {
    /// The key.
    pub key: Bytes,
    /// None is `default`.
    #[serde(default)]
    pub keyspace: Option<String>,
}

/// A buffered write.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "FlatWrite", into = "FlatWrite")]
pub struct TxnWrite {
    /// The key.
    pub key: TxnKey,
    /// Its new value; none deletes.
    pub value: Option<Bytes>,
    /// A condition on the key as the transaction sees it. If it does not hold, the operation fails with
    /// `condition_failed` and the transaction stays open.
    pub condition: Condition,
    /// The value's time to live; none uses the keyspace's default.
    pub lifetime: Option<Lifetime>,
}

/// The wire format of a write, with the key's fields inlined. Serde's `flatten` produces the same encoding,
/// but copies each value twice.
#[derive(Serialize, Deserialize)]
struct FlatWrite {
    key: Bytes,
    #[serde(default)]
    keyspace: Option<String>,
    value: Option<Bytes>,
    #[serde(default)]
    condition: Condition,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    lifetime: Option<Lifetime>,
}

impl From<FlatWrite> for TxnWrite {
    fn from(FlatWrite { key, keyspace, value, condition, lifetime }: FlatWrite) -> Self {
        Self { key: TxnKey { key, keyspace }, value, condition, lifetime }
    }
}

impl From<TxnWrite> for FlatWrite {
    fn from(TxnWrite { key: TxnKey { key, keyspace }, value, condition, lifetime }: TxnWrite) -> Self {
        Self { key, keyspace, value, condition, lifetime }
    }
}

impl TxnWrite {
    /// Approximate encoded size in bytes.
    pub fn weight(&self) -> usize {
        self.key.key.len() + self.value.as_ref().map_or(0, Bytes::len) + 128
    }
}

/// One operation of an open transaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum TxnOp {
    /// A key's value as the transaction sees it, its own writes included.
    Get(TxnKey),
    /// Locks the key until the transaction ends, and reads the value that was committed when the lock was
    /// acquired. No other transaction that locks the key can change it in the meantime.
    GetForUpdate(TxnKey),
    /// Takes the key's lock only.
    Lock(TxnKey),
    /// Writes or deletes a key when the transaction commits.
    Write(TxnWrite),
    /// One page of keys as the transaction sees them.
    Scan(ScanRequest),
    /// Applies writes in order until a condition fails. The response is [`TxnResponse::Upto`]. After an error, none is applied.
    Writes(Vec<TxnWrite>),
}

/// Operations that are executed atomically, in one request.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TxnBatch {
    /// An ID from [`TxnRequest::Names`], by which the outcome can be queried. The batch runs once, on the
    /// node in the ID, however often it is sent. If none, the node assigns an ID.
    #[serde(default)]
    pub id: Option<TxnId>,
    /// The attempt number, starting at zero. Used only for metrics.
    #[serde(default)]
    pub run: u32,
    /// The isolation level.
    #[serde(default)]
    pub isolation: Isolation,
    /// Executed in order; each sees the effects of the earlier ones. A failed condition fails the whole batch.
    #[serde(deserialize_with = "operations")]
    pub ops: Vec<TxnOp>,
}

impl TxnBatch {
    /// Whether it consists only of unconditional writes.
    pub fn reads_nothing(&self) -> bool {
        let blind = |op: &TxnOp| matches!(op, TxnOp::Write(write) if write.condition == Condition::Any);
        !self.ops.is_empty() && self.ops.iter().all(blind)
    }
}

impl TxnResponse {
    /// An upper bound on its encoded size as one of a batch's results.
    pub fn weight(&self) -> usize {
        const FIELDS: usize = 64;
        match self {
            Self::Done => 8,
            Self::Value(None) => 16,
            Self::Value(Some(found)) => FIELDS + found.value.len(),
            Self::Page(page) => {
                let entries = page.entries.iter().map(|entry| FIELDS + entry.key.len() + entry.value.len());
                2 * FIELDS + page.cursor.as_ref().map_or(0, Bytes::len) + entries.sum::<usize>()
            }
            Self::Begun { .. } | Self::Outcome(_) | Self::Names { .. } => 2 * FIELDS,
            Self::Upto(_) => 16,
            Self::Batch { results, .. } => 2 * FIELDS + results.iter().map(Self::weight).sum::<usize>(),
        }
    }
}

/// Decodes a batch's operations, keeping at most one more than the limit. Small operations take many times
/// their encoded size once they are decoded.
///
/// # Errors
/// Any error of the deserializer.
pub fn operations<'de, T, D>(deserializer: D) -> Result<Vec<T>, D::Error>
where
    T: Deserialize<'de>,
    D: Deserializer<'de>,
{
    struct Operations<T>(PhantomData<T>);

    impl<'de, T: Deserialize<'de>> Visitor<'de> for Operations<T> {
        type Value = Vec<T>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("operations")
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Vec<T>, A::Error> {
            // The sender's length hint is not trusted, so nothing is preallocated.
            let mut operations = Vec::new();
            while operations.len() <= TXN_OPS_MAX
                && let Some(operation) = seq.next_element()?
            {
                operations.push(operation);
            }
            while seq.next_element::<IgnoredAny>()?.is_some() {}
            Ok(operations)
        }
    }

    deserializer.deserialize_seq(Operations(PhantomData))
}

/// A transaction request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum TxnRequest {
    /// Begins a transaction on the node that receives the request.
    Begin {
        /// The isolation level.
        #[serde(default)]
        isolation: Isolation,
        /// A read-only transaction takes no locks and is never aborted by a conflict.
        #[serde(default)]
        read_only: bool,
        /// Reads as of this timestamp instead of now. Only for a read-only transaction.
        #[serde(default)]
        at: Option<Timestamp>,
        /// The transaction is aborted after being idle for this long. Zero means the node's
        /// `txn.idle_timeout_ms`, which is also the maximum.
        #[serde(default)]
        idle_timeout_ms: u32,
        /// The attempt number, starting at zero. Used only for metrics.
        #[serde(default)]
        run: u32,
    },
    /// Executes one operation. Any node forwards it to the coordinator.
    Op {
        /// The transaction.
        txn: TxnId,
        /// The operation.
        op: TxnOp,
    },
    /// Commits the transaction. A repeated request gets the same response.
    Commit {
        /// The transaction.
        txn: TxnId,
    },
    /// Aborts the transaction. If it has already ended, the response is its unchanged outcome.
    Abort {
        /// The transaction.
        txn: TxnId,
    },
    /// Queries the outcome. A transaction that no node knows can never commit after this query.
    Outcome {
        /// The transaction.
        txn: TxnId,
    },
    /// Begins, executes and commits a transaction in one request.
    Batch(TxnBatch),
    /// Reserves unique IDs for future batches. They are valid for [`TXN_NAME_MS_MAX`].
    ///
    /// [`TXN_NAME_MS_MAX`]: crate::limits::TXN_NAME_MS_MAX
    Names {
        /// The number of IDs, at most [`TXN_NAMES_MAX`](crate::limits::TXN_NAMES_MAX).
        count: u32,
    },
}

/// The response to a [`TxnRequest`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum TxnResponse {
    /// The response to a begin.
    Begun {
        /// The transaction's ID.
        txn: TxnId,
        /// Its read timestamp.
        read_at: Timestamp,
    },
    /// The response to a get.
    Value(Option<Versioned>),
    /// The response to a lock or write.
    Done,
    /// The response to a scan.
    Page(Page),
    /// The response to a commit, abort or outcome query, and to a batch that was already executed. A refused
    /// commit returns the error `conflict` instead.
    Outcome(TxnOutcome),
    /// The response to a batch.
    Batch {
        /// The transaction's ID.
        txn: TxnId,
        /// The commit timestamp.
        committed: Timestamp,
        /// One response per operation, in order.
        results: Vec<TxnResponse>,
    },
    /// The reserved IDs: `first` and its successors, obtained by incrementing `begin`. They may be combined
    /// with any node, because `begin` alone is unique.
    Names {
        /// The first ID.
        first: TxnId,
        /// The number of IDs.
        count: u32,
    },
    /// The number of writes that were applied.
    Upto(usize),
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::generic;
    use crate::read::Entry;

    #[test]
    fn weight_bounds_the_encoded_size() {
        let bytes = |count| Bytes::from(vec![0xff; count]);
        let version = Timestamp(u64::MAX);
        let entry = |count| Entry { key: bytes(count), value: bytes(count), version };
        let page = |cursor, count| {
            let entries = (0..count).map(|n| entry(n * 40)).collect();
            TxnResponse::Page(Page { entries, cursor, at: version })
        };
        let results = vec![
            TxnResponse::Done,
            TxnResponse::Value(None),
            TxnResponse::Value(Some(Versioned { value: bytes(0), version, ends: Some(version) })),
            TxnResponse::Value(Some(Versioned { value: bytes(70_000), version, ends: Some(version) })),
            page(None, 0),
            page(Some(bytes(1100)), 50),
        ];
        for result in &results {
            let encoded = generic::encode(result).len();
            assert!(encoded <= result.weight(), "{encoded} bytes, {} said: {result:?}", result.weight());
        }
        let txn = TxnId { begin: version, node: crate::NodeId(u64::MAX) };
        // The maximum number of the result that is largest relative to its weight.
        let results = vec![TxnResponse::Value(None); TXN_OPS_MAX];
        let batch = TxnResponse::Batch { txn, committed: version, results };
        assert!(generic::encode(&batch).len() <= batch.weight());
    }

    #[test]
    fn write_encoding_matches_serde_flatten() {
        #[derive(Serialize)]
        struct Flattened {
            #[serde(flatten)]
            key: TxnKey,
            value: Option<Bytes>,
            condition: Condition,
        }
        let key = TxnKey { key: Bytes::from_static(b"k"), keyspace: Some("other".to_owned()) };
        let (value, condition) = (Some(Bytes::from_static(b"\xff")), Condition::Absent);
        let write = TxnWrite { key: key.clone(), value: value.clone(), condition, lifetime: None };
        let flattened = generic::encode(&Flattened { key, value, condition });
        assert_eq!(generic::encode(&write), flattened);
        assert_eq!(generic::decode(&flattened), Ok(write));
    }

    #[test]
    fn decoding_keeps_at_most_one_operation_over_the_limit() {
        let of = |count| {
            let get = TxnOp::Get(TxnKey { key: Bytes::from_static(b"k"), keyspace: None });
            TxnBatch { id: None, run: 0, isolation: Isolation::Snapshot, ops: vec![get; count] }
        };
        let kept =
            |count| generic::decode::<TxnBatch>(&generic::encode(&of(count))).map(|batch| batch.ops.len());
        assert_eq!(kept(TXN_OPS_MAX), Ok(TXN_OPS_MAX));
        assert_eq!(kept(TXN_OPS_MAX + 1), Ok(TXN_OPS_MAX + 1));
        assert_eq!(kept(TXN_OPS_MAX + 100), Ok(TXN_OPS_MAX + 1));
    }
}
