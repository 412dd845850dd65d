//! Message digests, with those of `pgcrypto`, and the generators of `uuid-ossp`.

use super::bytes::bytes_at;
use super::{ANY, Environment, Function, f, int_at, invalid, local, text_at, volatile};
use hmac::digest::common::BlockSizeUser;
use hmac::{KeyInit, Mac, SimpleHmac};
use md5::{Digest, Md5};
use sha1::Sha1;
use sha2::{Sha224, Sha256, Sha384, Sha512};
use std::sync::Arc;
use trandb_sql_catalog::definitions::lookup3;
use trandb_sql_types::data_types::Type::{Bytea, Int4, Int8, Text, Uuid};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Value, pack};

/// Intervals of 100 ns from 1582-10-15, the epoch of UUIDs, to 2000-01-01.
const UUID_EPOCH: i64 = 131_659_776_000_000_000;

fn data_at(args: &[Value], at: usize) -> &[u8] {
    args[at].as_text().map_or_else(|| bytes_at(args, at), str::as_bytes)
}

/// The digest of a message, or its HMAC if there is a key.
fn hash<D: Digest + BlockSizeUser>(message: &[u8], key: Option<&[u8]>) -> Value {
    let digest = match key {
        None => D::digest(message),
        Some(key) => SimpleHmac::<D>::new_from_slice(key)
            .expect("a key may have any length")
            .chain_update(message)
            .finalize()
            .into_bytes(),
    };
    Value::Bytes(digest[..].into())
}

/// `digest(data, algorithm)` and `hmac(data, key, algorithm)`.
fn named_hash(args: &[Value], _: &Environment) -> Result<Value> {
    let hash = match text_at(args, args.len() - 1).to_lowercase().as_str() {
        "md5" => hash::<Md5>,
        "sha1" => hash::<Sha1>,
        "sha224" => hash::<Sha224>,
        "sha256" => hash::<Sha256>,
        "sha384" => hash::<Sha384>,
        "sha512" => hash::<Sha512>,
        other => return Err(invalid(format!("Cannot use \"{other}\": No such hash algorithm"))),
    };
    Ok(hash(data_at(args, 0), (args.len() == 3).then(|| data_at(args, 1))))
}

fn md5(args: &[Value], _: &Environment) -> Result<Value> {
    Ok(Value::text(
        Md5::digest(data_at(args, 0)).iter().map(|byte| format!("{byte:02x}")).collect::<String>(),
    ))
}

/// Sets the version and the variant of RFC 4122.
fn uuid(bits: u128, version: u8) -> Result<Value> {
    let mut bytes = bits.to_be_bytes();
    bytes[6] = bytes[6] & 0x0f | version << 4;
    bytes[8] = bytes[8] & 0x3f | 0x80;
    Ok(Value::Uuid(Arc::new(bytes)))
}

fn name_based<D: Digest>(args: &[Value], version: u8) -> Result<Value> {
    let Value::Uuid(namespace) = &args[0] else { return Ok(Value::Null) };
    let digest = D::digest([&namespace[..], data_at(args, 1)].concat());
    uuid(digest[..16].iter().fold(0, |bits, byte| bits << 8 | u128::from(*byte)), version)
}

/// The statement's time, with a random clock sequence and a random multicast address.
fn time_based(_: &[Value], environment: &Environment) -> Result<Value> {
    let time = (environment.statement_time * 10 + UUID_EPOCH) as u64;
    let fields = time << 32 | (time >> 32 & 0xffff) << 16 | time >> 48;
    uuid(u128::from(fields) << 64 | u128::from(environment.secure_random()? | 1 << 40), 1)
}

pub(super) fn random_uuid(_: &[Value], environment: &Environment) -> Result<Value> {
    uuid(u128::from(environment.secure_random()?) << 64 | u128::from(environment.secure_random()?), 4)
}

fn namespace(number: u128) -> Result<Value> {
    uuid(0x6ba7_b810_9dad_11d1_80b4_00c0_4fd4_30c8 | number << 96, 1)
}

/// Differs for any two rows that are not identical, whether or not their types have an equality.
fn row_digest(args: &[Value], _: &Environment) -> Result<Value> {
    let mut bytes = Vec::new();
    pack(args, &mut bytes);
    Ok(hash::<Sha256>(&bytes, None))
}

pub(super) const FUNCTIONS: &[Function] = &[
    f("md5", &[Text], Text, md5),
    f("digest", &[Text, Text], Bytea, named_hash),
    f("hmac", &[Text, Text, Text], Bytea, named_hash),
    f("md5", &[Bytea], Text, md5),
    f("digest", &[Bytea, Text], Bytea, named_hash),
    f("hmac", &[Bytea, Bytea, Text], Bytea, named_hash),
    local(f("::row_digest", &[ANY], Bytea, row_digest)),
    f("sha224", &[Bytea], Bytea, |args, _| Ok(hash::<Sha224>(bytes_at(args, 0), None))),
    f("sha256", &[Bytea], Bytea, |args, _| Ok(hash::<Sha256>(bytes_at(args, 0), None))),
    f("sha384", &[Bytea], Bytea, |args, _| Ok(hash::<Sha384>(bytes_at(args, 0), None))),
    f("sha512", &[Bytea], Bytea, |args, _| Ok(hash::<Sha512>(bytes_at(args, 0), None))),
    f("uuid_ns_dns", &[], Uuid, |_, _| namespace(0)),
    f("uuid_ns_url", &[], Uuid, |_, _| namespace(1)),
    f("uuid_ns_oid", &[], Uuid, |_, _| namespace(2)),
    f("uuid_ns_x500", &[], Uuid, |_, _| namespace(4)),
    f("hashtext", &[Text], Int4, |args, _| Ok(Value::Int((lookup3(data_at(args, 0), 0) as i32).into()))),
    f("hashtextextended", &[Text, Int8], Int8, |args, _| {
        Ok(Value::Int(lookup3(data_at(args, 0), int_at(args, 1).cast_unsigned()).cast_signed()))
    }),
    f("uuid_nil", &[], Uuid, |_, _| Ok(Value::Uuid(Arc::default()))),
    volatile(f("uuid_generate_v1", &[], Uuid, time_based)),
    volatile(f("uuid_generate_v1mc", &[], Uuid, time_based)),
    f("uuid_generate_v3", &[Uuid, Text], Uuid, |args, _| name_based::<Md5>(args, 3)),
    volatile(f("uuid_generate_v4", &[], Uuid, random_uuid)),
    f("uuid_generate_v5", &[Uuid, Text], Uuid, |args, _| name_based::<Sha1>(args, 5)),
];
