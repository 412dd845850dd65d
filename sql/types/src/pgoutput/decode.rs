//! Decodes the messages of `pgoutput`. No allocation is sized by a count in the input.

use super::message::{
    Column, Datum, Message, OldTuple, Relation, TRUNCATE_CASCADE, TRUNCATE_RESTART_IDENTITY, Tuple,
};
use super::reader::{Reader, malformed};
use crate::error::Result;
use bytes::Bytes;

impl Message {
    /// Fails with 08P01 unless `bytes` is exactly one message. The data of its tuples share `bytes`.
    pub fn decode(bytes: Bytes) -> Result<Self> {
        let mut reader = Reader(bytes);
        let message = match reader.u8()? {
            b'B' => Self::Begin { commit_lsn: reader.u64()?, time: reader.time()?, xid: reader.u32()? },
            b'C' => match reader.u8()? {
                0 => Self::Commit { commit_lsn: reader.u64()?, end_lsn: reader.u64()?, time: reader.time()? },
                _ => return Err(malformed("a commit has unknown flags")),
            },
            b'O' => Self::Origin { commit_lsn: reader.u64()?, name: reader.string()? },
            b'M' => Self::Logical {
                is_transactional: match reader.u8()? {
                    flags @ 0..=1 => flags == 1,
                    _ => return Err(malformed("a message has unknown flags")),
                },
                lsn: reader.u64()?,
                prefix: reader.string()?,
                content: reader.counted()?,
            },
            b'R' => Self::Relation(relation(&mut reader)?),
            b'Y' => Self::Type { oid: reader.u32()?, schema: reader.string()?, name: reader.string()? },
            b'I' => Self::Insert { relation: reader.u32()?, new: new_tuple(&mut reader)? },
            b'U' => {
                let relation = reader.u32()?;
                let old = if reader.0.starts_with(b"N") { None } else { Some(old_tuple(&mut reader)?) };
                Self::Update { relation, old, new: new_tuple(&mut reader)? }
            }
            b'D' => Self::Delete { relation: reader.u32()?, old: old_tuple(&mut reader)? },
            b'T' => {
                let (count, options) = (reader.u32()?, reader.u8()?);
                Self::Truncate {
                    relations: (0..count).map(|_| reader.u32()).collect::<Result<_>>()?,
                    cascade: options & TRUNCATE_CASCADE != 0,
                    restart_identity: options & TRUNCATE_RESTART_IDENTITY != 0,
                }
            }
            other => return Err(malformed(&format!("unknown message type {:?}", char::from(other)))),
        };
        reader.finish()?;
        Ok(message)
    }
}

fn relation(reader: &mut Reader) -> Result<Relation> {
    Ok(Relation {
        oid: reader.u32()?,
        schema: reader.string()?,
        name: reader.string()?,
        replica_identity: reader.u8()?,
        columns: (0..reader.u16()?).map(|_| column(reader)).collect::<Result<_>>()?,
    })
}

fn column(reader: &mut Reader) -> Result<Column> {
    Ok(Column {
        key: reader.u8()? & 1 != 0,
        name: reader.string()?,
        type_oid: reader.u32()?,
        type_modifier: reader.u32()?.cast_signed(),
    })
}

fn new_tuple(reader: &mut Reader) -> Result<Tuple> {
    match reader.u8()? {
        b'N' => tuple(reader),
        _ => Err(malformed("the new tuple is missing")),
    }
}

fn old_tuple(reader: &mut Reader) -> Result<OldTuple> {
    match reader.u8()? {
        b'K' => tuple(reader).map(OldTuple::Key),
        b'O' => tuple(reader).map(OldTuple::Full),
        _ => Err(malformed("the old tuple is missing")),
    }
}

fn tuple(reader: &mut Reader) -> Result<Tuple> {
    (0..reader.u16()?).map(|_| datum(reader)).collect()
}

fn datum(reader: &mut Reader) -> Result<Datum> {
    match reader.u8()? {
        b'n' => Ok(Datum::Null),
        b'u' => Ok(Datum::Unchanged),
        b't' => reader.counted().map(Datum::Text),
        b'b' => reader.counted().map(Datum::Binary),
        _ => Err(malformed("a column has an unknown format")),
    }
}
