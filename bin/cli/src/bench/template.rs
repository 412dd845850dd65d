//! Request templates: one encoded frame per request type, into which each request's ID and keys are patched. The later requests of a
//! read-modify-write transaction contain its ID, so they are encoded individually.

use bytes::Bytes;
use serde::Deserialize;
use serde::de::IgnoredAny;
use trandb_client::{
    Change, Condition, Error, Increment, Isolation, Request, RequestFrame, Response, ScanRequest,
    ServerFrame, TxnId,
};
use trandb_cluster::txn::{TxnBatch, TxnKey, TxnOp, TxnRequest, TxnResponse, TxnWrite};
use trandb_cluster::wire;

/// Ids have the highest bit set, so that each is encoded in the same nine bytes.
const ID_BASE: u64 = 1 << 63;

/// Placeholder for the request ID. No other bytes of a template match it.
const ID_MARK: u64 = 0xF1F2_F3F4_F5F6_F7F8;

/// Digits of a key's number.
const KEY_DIGITS: usize = 10;

/// Placeholders for the key numbers.
const KEY_MARKS: [&str; 2] = ["##########", "%%%%%%%%%%"];

/// Placeholder for a scan's limit. It is encoded in four bytes, and the actual limit keeps that width.
const LIMIT_MARK: u32 = 0xF1F3_F5F7;

/// Precedes a key's number. Keys have 16 bytes in total, as in the benchmarks of other databases.
const KEY_PREFIX: &str = "bench:";

/// The deadline of each request, after which the node responds with an error.
const DEADLINE_MS: u32 = 10_000;

/// The request type.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    Get,
    Put,
    Scan,
    /// Two puts on one partition, as one transaction in one request.
    Single,
    /// Two puts on two partitions, as one transaction in one request.
    Cross,
    /// A transaction of four requests: begin, get, put, commit.
    Rmw,
    /// A put of a new key.
    Insert,
    /// A get, and then a put of the same key, without a transaction.
    Modify,
    /// Adds one to a number.
    Increment,
}

impl Kind {
    pub(crate) const ALL: [Self; 9] = [
        Self::Get,
        Self::Put,
        Self::Scan,
        Self::Single,
        Self::Cross,
        Self::Rmw,
        Self::Insert,
        Self::Modify,
        Self::Increment,
    ];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Get => "get",
            Self::Put => "put",
            Self::Scan => "scan",
            Self::Single => "single",
            Self::Cross => "cross",
            Self::Rmw => "rmw",
            Self::Insert => "insert",
            Self::Modify => "modify",
            Self::Increment => "increment",
        }
    }

    /// Whether it reads keys that should be there.
    pub(crate) fn reads(self) -> bool {
        matches!(self, Self::Get | Self::Scan | Self::Rmw | Self::Modify)
    }
}

/// The steps of a read-modify-write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Step {
    /// The first request of any kind, and the only one of most.
    First,
    Get(TxnId),
    Put(TxnId),
    Commit(TxnId),
    /// The put of [`Kind::Modify`].
    PlainPut,
}

/// A generated operation: its type and parameters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Operation {
    pub(crate) kind: Kind,
    /// Key numbers; most request types use only the first.
    pub(crate) keys: [u64; 2],
    /// The maximum number of keys that a scan returns.
    pub(crate) limit: u32,
}

struct Template {
    frame: Vec<u8>,
    id_at: usize,
    /// The offset of each key number in the frame.
    keys_at: Vec<usize>,
    /// The offset of a scan's limit.
    limit_at: Option<usize>,
}

/// The prefix that all successful responses share, apart from the ID. The generator ignores the rest of the frame.
struct SuccessPrefix {
    before_id: Vec<u8>,
    after_id: Vec<u8>,
}

impl SuccessPrefix {
    fn new(forwarded: bool) -> Self {
        let (body, result) = (wire::encode(&Response::Pong), Ok(Response::Pong));
        let frame = wire::encode(&ServerFrame::Response { id: ID_MARK, forwarded, result });
        let id_at = find(&frame, &ID_MARK.to_be_bytes()).expect("the mark was encoded");
        let (before_id, rest) = frame[..frame.len() - body.len()].split_at(id_at);
        Self { before_id: before_id.into(), after_id: rest[size_of::<u64>()..].into() }
    }

    fn slot(&self, frame: &[u8]) -> Option<usize> {
        let (id, rest) = frame.strip_prefix(&*self.before_id)?.split_first_chunk()?;
        rest.starts_with(&self.after_id).then(|| slot(u64::from_be_bytes(*id)))
    }
}

/// The pipeline slot that a request ID refers to.
fn slot(id: u64) -> usize {
    (id & !ID_BASE) as usize
}

fn find(frame: &[u8], mark: &[u8]) -> Option<usize> {
    frame.windows(mark.len()).position(|window| window == mark)
}

/// One template per request type, and the prefixes of successful responses, both direct and forwarded.
pub(crate) struct Templates {
    templates: [Template; Kind::ALL.len()],
    done: [SuccessPrefix; 2],
    value: Bytes,
    keyspace: Option<String>,
    isolation: Isolation,
}

impl Templates {
    pub(crate) fn new(value_bytes: u32, keyspace: Option<String>, isolation: Isolation) -> Self {
        // Text that is not trivially compressible, and that cannot contain a placeholder.
        let value: Bytes =
            (0..value_bytes).map(|i| b'a' + (i.wrapping_mul(2_654_435_761) >> 24) as u8 % 26).collect();
        let marked = |mark: &str| Bytes::from(format!("{KEY_PREFIX}{mark}"));
        let templates = Kind::ALL.map(|kind| {
            let key = marked(KEY_MARKS[0]);
            let keyspace = keyspace.clone();
            let body = match kind {
                Kind::Get | Kind::Modify => Request::Get { key, at: None, keyspace },
                Kind::Put | Kind::Insert => Request::Put {
                    key,
                    value: value.clone(),
                    condition: Condition::Any,
                    keyspace,
                    lifetime: None,
                },
                Kind::Increment => {
                    // Increments use separate keys, because the values of puts are not numbers.
                    let key = Bytes::from(format!("{KEY_PREFIX}number:{}", KEY_MARKS[0]));
                    let change = Change::Increment(Increment { by: 1 });
                    Request::Change { key, change, condition: Condition::Any, keyspace, lifetime: None }
                }
                Kind::Scan => {
                    let start = Some(key);
                    Request::Scan(ScanRequest {
                        start,
                        limit: LIMIT_MARK,
                        keyspace,
                        ..ScanRequest::default()
                    })
                }
                Kind::Single | Kind::Cross => {
                    let put = |mark| write(marked(mark), &keyspace, value.clone());
                    Request::Txn(TxnRequest::Batch(TxnBatch {
                        id: None,
                        run: 0,
                        isolation,
                        ops: KEY_MARKS.map(put).into(),
                    }))
                }
                Kind::Rmw => Request::Txn(begin(isolation)),
            };
            let frame = encode(ID_MARK, body);
            let find = |mark: &[u8]| find(&frame, mark);
            Template {
                id_at: find(&ID_MARK.to_be_bytes()).expect("the mark was encoded"),
                keys_at: KEY_MARKS.iter().filter_map(|mark| find(mark.as_bytes())).collect(),
                limit_at: find(&LIMIT_MARK.to_be_bytes()),
                frame,
            }
        });
        Self { templates, done: [false, true].map(SuccessPrefix::new), value, keyspace, isolation }
    }

    /// The first or only frame of request number `slot`.
    pub(crate) fn request(&self, slot: usize, Operation { kind, keys, limit }: Operation) -> Bytes {
        let template = &self.templates[kind as usize];
        let mut frame = template.frame.clone();
        frame[template.id_at..template.id_at + 8].copy_from_slice(&(ID_BASE | slot as u64).to_be_bytes());
        for (at, key) in template.keys_at.iter().zip(keys) {
            digits(key, &mut frame[*at..*at + KEY_DIGITS]);
        }
        if let Some(at) = template.limit_at {
            frame[at..at + 4].copy_from_slice(&limit.to_be_bytes());
        }
        frame.into()
    }

    /// The frame of a later step of a read-modify-write.
    pub(crate) fn step(&self, step: Step, slot: usize, key: u64) -> Bytes {
        let put = Operation { kind: Kind::Put, keys: [key; 2], limit: 0 };
        let op = |txn, op| TxnRequest::Op { txn, op };
        let named = Bytes::from(key_of(key));
        let request = match step {
            Step::First => begin(self.isolation),
            Step::PlainPut => return self.request(slot, put),
            Step::Get(txn) => op(txn, TxnOp::Get(TxnKey { key: named, keyspace: self.keyspace.clone() })),
            Step::Put(txn) => op(txn, write(named, &self.keyspace, self.value.clone())),
            Step::Commit(txn) => TxnRequest::Commit { txn },
        };
        encode(ID_BASE | slot as u64, Request::Txn(request)).into()
    }

    /// Decodes a response's slot and status.
    pub(crate) fn verdict(&self, frame: &[u8]) -> Result<(usize, Result<(), Error>), Error> {
        if let Some(slot) = self.done.iter().find_map(|done| done.slot(frame)) {
            return Ok((slot, Ok(())));
        }
        match wire::generic::decode(frame)? {
            Verdict::Response { id, result } => Ok((slot(id), result.map(|_| ()))),
            Verdict::Refused(error) => Err(error),
            Verdict::Welcome(_) => Err(Error::internal("unexpected second welcome message")),
        }
    }
}

fn begin(isolation: Isolation) -> TxnRequest {
    TxnRequest::Begin { isolation, read_only: false, at: None, idle_timeout_ms: 0, run: 0 }
}

fn write(key: Bytes, keyspace: &Option<String>, value: Bytes) -> TxnOp {
    let key = TxnKey { key, keyspace: keyspace.clone() };
    TxnOp::Write(TxnWrite { key, value: Some(value), condition: Condition::Any, lifetime: None })
}

fn encode(id: u64, body: Request) -> Vec<u8> {
    wire::encode(&RequestFrame { id, deadline_ms: DEADLINE_MS, trace: None, body })
}

/// The key with the number `key`.
pub(crate) fn key_of(key: u64) -> Vec<u8> {
    let mut named = format!("{KEY_PREFIX}{}", KEY_MARKS[0]).into_bytes();
    digits(key, &mut named[KEY_PREFIX.len()..]);
    named
}

fn digits(key: u64, digits: &mut [u8]) {
    let mut rest = key;
    for digit in digits.iter_mut().rev() {
        *digit = b'0' + (rest % 10) as u8;
        rest /= 10;
    }
}

/// A server frame, decoded only as far as the generator needs it.
#[derive(Deserialize)]
enum Verdict {
    Welcome(IgnoredAny),
    Refused(Error),
    Response { id: u64, result: Result<IgnoredAny, Error> },
}

/// Extracts the transaction ID from the response to a begin.
pub(crate) fn begun(frame: &[u8]) -> Result<TxnId, Error> {
    match wire::decode(frame)? {
        ServerFrame::Response { result: Ok(Response::Txn(TxnResponse::Begun { txn, .. })), .. } => Ok(txn),
        _ => Err(Error::unexpected_response()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use trandb_client::{NodeId, Timestamp, Versioned};

    #[test]
    fn patched_template_decodes_to_the_intended_request() {
        let templates = Templates::new(100, Some("other".to_owned()), Isolation::Snapshot);
        for kind in Kind::ALL {
            let asked = Operation { kind, keys: [9_876_543_210, 42], limit: 7 };
            let frame: RequestFrame = wire::decode(&templates.request(5, asked)).expect("decodes");
            assert_eq!((frame.id, frame.deadline_ms), (ID_BASE | 5, DEADLINE_MS));
            let (wanted, name) = ("bench:9876543210", Some("other"));
            match frame.body {
                Request::Get { key, at: None, keyspace } => {
                    assert_eq!((&key[..], keyspace.as_deref()), (wanted.as_bytes(), name));
                }
                Request::Put { key, value, condition: Condition::Any, keyspace, .. } => {
                    assert_eq!((&key[..], keyspace.as_deref()), (wanted.as_bytes(), name));
                    assert_eq!(value.len(), 100);
                }
                Request::Change { key, keyspace, .. } => {
                    assert_eq!((&key[..], keyspace.as_deref()), (&b"bench:number:9876543210"[..], name));
                }
                Request::Scan(scan) => {
                    assert_eq!(scan.start.as_deref(), Some(wanted.as_bytes()));
                    assert_eq!((scan.limit, scan.keyspace.as_deref()), (7, name));
                }
                Request::Txn(TxnRequest::Batch(batch)) => {
                    assert_eq!(batch.isolation, Isolation::Snapshot);
                    let keys: Vec<_> = batch.ops.iter().map(|op| written(op, name)).collect();
                    assert_eq!(keys, [wanted.as_bytes(), b"bench:0000000042"]);
                }
                Request::Txn(TxnRequest::Begin { isolation: Isolation::Snapshot, .. }) => {
                    assert_eq!(kind, Kind::Rmw);
                }
                other => panic!("{other:?}"),
            }
        }
        let txn = TxnId { begin: Timestamp(7), node: NodeId(2) };
        let step = |step| {
            let frame: RequestFrame = wire::decode(&templates.step(step, 6, 42)).expect("decodes");
            assert_eq!(frame.id, ID_BASE | 6);
            frame.body
        };
        assert!(matches!(step(Step::First), Request::Txn(TxnRequest::Begin { .. })));
        assert_eq!(step(Step::Commit(txn)), Request::Txn(TxnRequest::Commit { txn }));
        assert!(matches!(step(Step::PlainPut), Request::Put { key, .. } if key == key_of(42)));
        let Request::Txn(TxnRequest::Op { op, .. }) = step(Step::Put(txn)) else { panic!("no put") };
        assert_eq!(written(&op, Some("other")), "bench:0000000042");
        let Request::Txn(TxnRequest::Op { op: TxnOp::Get(key), .. }) = step(Step::Get(txn)) else {
            panic!("no get")
        };
        assert_eq!((key.key, key.keyspace.as_deref()), (key_of(42).into(), Some("other")));
    }

    fn written<'a>(op: &'a TxnOp, keyspace: Option<&str>) -> &'a Bytes {
        match op {
            TxnOp::Write(TxnWrite { key, value: Some(value), condition: Condition::Any, .. }) => {
                assert_eq!((value.len(), key.keyspace.as_deref()), (100, keyspace));
                &key.key
            }
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn verdicts_are_read_from_real_responses() {
        let templates = Templates::new(100, None, Isolation::Snapshot);
        let encode =
            |forwarded, result| wire::encode(&ServerFrame::Response { id: ID_BASE | 3, forwarded, result });
        let value = Versioned { value: "v".into(), version: Timestamp(1), ends: None };
        for response in [Response::Value(Some(value)), Response::Pong, Response::Exists(None)] {
            for (forwarded, done) in [false, true].into_iter().zip(&templates.done) {
                let frame = encode(forwarded, Ok(response.clone()));
                assert_eq!(done.slot(&frame), Some(3), "its beginning is enough");
                assert_eq!(templates.verdict(&frame), Ok((3, Ok(()))));
            }
        }
        let error = Error::unavailable("no leader");
        assert_eq!(templates.verdict(&encode(true, Err(error.clone()))), Ok((3, Err(error.clone()))));
        assert_eq!(templates.verdict(&wire::encode(&ServerFrame::Refused(error.clone()))), Err(error));
    }
}
