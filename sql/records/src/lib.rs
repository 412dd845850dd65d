//! The stored form of catalog objects.
//!
//! serde's derived code is compiled in the crate that instantiates it. This crate is optimized for size, which takes a
//! fraction of the time and of the code that the codecs of all definitions would take in `trandb-sql-catalog`.

use bytes::Bytes;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{Object, Table};
use trandb_sql_types::error::{Result, SqlError};

/// An object's stored record.
#[inline(never)]
pub fn encode_object(object: &Object) -> Result<Vec<u8>, rmp_serde::encode::Error> {
    rmp_serde::to_vec_named(object)
}

/// The inverse of [`encode_object`].
#[inline(never)]
pub fn decode_object(record: &[u8]) -> Result<Object, rmp_serde::decode::Error> {
    rmp_serde::from_slice(record)
}

/// An object's record for the change log. It omits statistics, whose values a placement policy may restrict.
pub fn logged_definition(object: &Object) -> Result<Bytes> {
    let encoded = match object.as_table().filter(|table| table.statistics.is_some()) {
        Some(table) => {
            encode_object(&Object::Table(Arc::new(Table { statistics: None, ..Table::clone(table) })))
        }
        None => encode_object(object),
    };
    encoded
        .map(Bytes::from)
        .map_err(|error| SqlError::internal(format!("cannot encode a definition: {error}")))
}
