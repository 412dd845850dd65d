//! The codec of logical replication. `tests/postgres/replication/` checks it against PostgreSQL.

use bytes::Bytes;
use std::fmt::Debug;
use trandb_sql::pgoutput::{Column, Datum, Frame, Message, OldTuple, Relation};
use trandb_sql::{Result, state};

fn messages() -> Vec<Message> {
    let tuple = || vec![Datum::Text("é".into()), Datum::Null, Datum::Unchanged, Datum::Binary("\0".into())];
    let columns =
        [true, false].map(|key| Column { key, name: "c".into(), type_oid: 23, type_modifier: -1 }).to_vec();
    vec![
        Message::Begin { commit_lsn: u64::MAX, time: -2, xid: 3 },
        Message::Commit { commit_lsn: 1, end_lsn: 2, time: 3 },
        Message::Logical { is_transactional: true, lsn: 2, prefix: "p".into(), content: "c".into() },
        Message::Origin { commit_lsn: 1, name: "pg_1".into() },
        Message::Relation(Relation {
            oid: 1,
            schema: String::new(),
            name: "t".into(),
            replica_identity: b'd',
            columns,
        }),
        Message::Type { oid: 1, schema: "s".into(), name: "mood".into() },
        Message::Insert { relation: 1, new: tuple() },
        Message::Update { relation: 1, old: None, new: tuple() },
        Message::Update { relation: 1, old: Some(OldTuple::Key(tuple())), new: Vec::new() },
        Message::Delete { relation: 1, old: OldTuple::Full(tuple()) },
        Message::Truncate { relations: vec![1, 2], cascade: true, restart_identity: false },
        Message::Truncate { relations: vec![1], cascade: false, restart_identity: true },
    ]
}

/// Each sample survives a round trip. So does each mutation of its bytes, unless it is rejected.
fn fuzz<T: PartialEq + Debug>(samples: &[T], encode: fn(&T, &mut Vec<u8>), decode: fn(Bytes) -> Result<T>) {
    let round_trip = |item: &T| {
        let mut bytes = Vec::new();
        encode(item, &mut bytes);
        assert_eq!(decode(bytes.clone().into()).as_ref(), Ok(item));
        bytes
    };
    let mut seed = 1_u64;
    let mut below = |bound: usize| {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (seed >> 33) as usize % bound
    };

    for sample in samples.iter().cycle().take(20_000) {
        let mut bytes = round_trip(sample);
        for _ in 0..=below(3) {
            let at = below(bytes.len());
            match below(4) {
                0 => bytes.truncate(at + 1),
                1 => bytes.insert(at, below(256) as u8),
                _ => bytes[at] = below(256) as u8,
            }
        }
        match decode(bytes.into()) {
            Ok(mutated) => drop(round_trip(&mutated)),
            Err(error) => assert_eq!(error.state(), state::PROTOCOL_VIOLATION),
        }
    }
}

#[test]
fn mutated_messages_round_trip_or_are_rejected() {
    fuzz(&messages(), Message::encode, Message::decode);
}

#[test]
fn mutated_frames_round_trip_or_are_rejected() {
    let frames = [
        Frame::XLogData { start_lsn: 1, end_lsn: 2, time: 3, data: "data".into() },
        Frame::Keepalive { end_lsn: 1, time: 2, reply_requested: true },
        Frame::StatusUpdate {
            written_lsn: 1,
            flushed_lsn: 2,
            applied_lsn: 3,
            time: 4,
            reply_requested: false,
        },
    ];
    fuzz(&frames, Frame::encode, Frame::decode);
}

#[test]
fn truncated_and_padded_messages_are_rejected() {
    for message in messages() {
        let mut bytes = Vec::new();
        message.encode(&mut bytes);
        bytes.push(0);
        for length in 0..=bytes.len() {
            let decoded = Message::decode(Bytes::copy_from_slice(&bytes[..length]));
            assert_eq!(decoded.is_ok(), length == bytes.len() - 1, "{length} bytes of {message:?}");
        }
    }
}
