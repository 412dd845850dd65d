//! Encodes the messages of `pgoutput`.

use super::message::{Datum, Message, OldTuple, Relation, TRUNCATE_CASCADE, TRUNCATE_RESTART_IDENTITY};
use bytes::BufMut;

impl Message {
    /// Appends the message.
    pub fn encode(&self, out: &mut impl BufMut) {
        match self {
            Self::Begin { commit_lsn, time, xid } => {
                out.put_u8(b'B');
                out.put_u64(*commit_lsn);
                out.put_i64(*time);
                out.put_u32(*xid);
            }
            Self::Commit { commit_lsn, end_lsn, time } => {
                out.put_slice(b"C\0");
                out.put_u64(*commit_lsn);
                out.put_u64(*end_lsn);
                out.put_i64(*time);
            }
            Self::Origin { commit_lsn, name } => {
                out.put_u8(b'O');
                out.put_u64(*commit_lsn);
                put_string(out, name);
            }
            Self::Logical { is_transactional, lsn, prefix, content } => {
                out.put_slice(&[b'M', u8::from(*is_transactional)]);
                out.put_u64(*lsn);
                put_string(out, prefix);
                out.put_u32(content.len() as u32);
                out.put_slice(content);
            }
            Self::Relation(relation) => put_relation(out, relation),
            Self::Type { oid, schema, name } => {
                put_header(out, b'Y', *oid);
                put_string(out, schema);
                put_string(out, name);
            }
            Self::Insert { relation, new } => {
                put_header(out, b'I', *relation);
                put_tuple(out, b'N', new);
            }
            Self::Update { relation, old, new } => {
                put_header(out, b'U', *relation);
                if let Some(old) = old {
                    put_old_tuple(out, old);
                }
                put_tuple(out, b'N', new);
            }
            Self::Delete { relation, old } => {
                put_header(out, b'D', *relation);
                put_old_tuple(out, old);
            }
            Self::Truncate { relations, cascade, restart_identity } => {
                put_header(out, b'T', relations.len() as u32);
                out.put_u8(
                    u8::from(*cascade) * TRUNCATE_CASCADE
                        + u8::from(*restart_identity) * TRUNCATE_RESTART_IDENTITY,
                );
                relations.iter().for_each(|oid| out.put_u32(*oid));
            }
        }
    }
}

fn put_header(out: &mut impl BufMut, tag: u8, number: u32) {
    out.put_u8(tag);
    out.put_u32(number);
}

fn put_string(out: &mut impl BufMut, text: &str) {
    out.put_slice(text.as_bytes());
    out.put_u8(0);
}

fn put_relation(out: &mut impl BufMut, relation: &Relation) {
    put_header(out, b'R', relation.oid);
    put_string(out, &relation.schema);
    put_string(out, &relation.name);
    out.put_u8(relation.replica_identity);
    out.put_u16(relation.columns.len() as u16);
    for column in &relation.columns {
        out.put_u8(u8::from(column.key));
        put_string(out, &column.name);
        out.put_u32(column.type_oid);
        out.put_i32(column.type_modifier);
    }
}

fn put_old_tuple(out: &mut impl BufMut, old: &OldTuple) {
    match old {
        OldTuple::Key(tuple) => put_tuple(out, b'K', tuple),
        OldTuple::Full(tuple) => put_tuple(out, b'O', tuple),
    }
}

fn put_tuple(out: &mut impl BufMut, tag: u8, tuple: &[Datum]) {
    out.put_u8(tag);
    out.put_u16(tuple.len() as u16);
    for datum in tuple {
        match datum {
            Datum::Null => out.put_u8(b'n'),
            Datum::Unchanged => out.put_u8(b'u'),
            Datum::Text(bytes) => put_counted(out, b't', bytes),
            Datum::Binary(bytes) => put_counted(out, b'b', bytes),
        }
    }
}

fn put_counted(out: &mut impl BufMut, tag: u8, bytes: &[u8]) {
    put_header(out, tag, bytes.len() as u32);
    out.put_slice(bytes);
}
