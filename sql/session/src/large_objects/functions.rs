//! The server-side functions for large objects.

use super::descriptors::{
    described_object, find_descriptor, lock_descriptor, open_descriptor, read_descriptor,
};
use super::objects::{
    Requirement, create_large_object, find_large_object, lock_large_object, open_storage,
    remove_large_object, with_new_version,
};
use super::storage::check_position;
use crate::natives::{Call, Native, Returns, required};
use std::future::ready;
use std::sync::Arc;
use trandb_sql_catalog::definitions::Privileges;
use trandb_sql_catalog::large_objects::PRIVILEGES;
use trandb_sql_expr::functions::invalid;
use trandb_sql_types::data_types::Type::{Bytea, Int4, Int8, Oid, Text, Void};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::Value;

/// The modes of `lo_open`.
const INV_WRITE: i64 = 0x2_0000;
const INV_READ: i64 = 0x4_0000;

/// Zero if the overload has no such parameter.
fn number(call: &Call<'_>, name: &str) -> i64 {
    call.arg(name).as_int().unwrap_or_default()
}

fn data(call: &Call<'_>) -> Arc<[u8]> {
    if let Value::Bytes(bytes) = call.arg("data") { bytes } else { Arc::default() }
}

async fn create(call: Call<'_>) -> Result<Value> {
    call.require_writable()?;
    let (id, contents) = (number(&call, "loid") as u32, data(&call));
    Ok(Value::Int(create_large_object(call.session, id, &contents).await?.into()))
}

async fn unlink(call: Call<'_>) -> Result<Value> {
    call.require_writable()?;
    let id = number(&call, "loid") as u32;
    let (store, object) = lock_large_object(call.session, id, Requirement::Ownership).await?;
    remove_large_object(call.session, &store, &object).await?;
    Ok(Value::Int(1))
}

async fn get(call: Call<'_>) -> Result<Value> {
    let (id, start) = (number(&call, "loid") as u32, number(&call, "offset"));
    let length = call.arg("length").as_int().unwrap_or(i64::MAX);
    if length < 0 {
        return Err(invalid("requested length cannot be negative"));
    }
    let (store, object) =
        find_large_object(call.session, id, Requirement::Privileges(Privileges::SELECT)).await?;
    let start = check_position(start, "seek")?;
    Ok(Value::Bytes(
        open_storage(call.session.transaction(), &store).read(&object, start, length).await?.into(),
    ))
}

async fn put(call: Call<'_>) -> Result<Value> {
    call.require_writable()?;
    let (id, start, bytes) = (number(&call, "loid") as u32, number(&call, "offset"), data(&call));
    let (store, object) = lock_large_object(call.session, id, Requirement::Privileges(PRIVILEGES)).await?;
    let object = with_new_version(&call.session.shared, object);
    open_storage(call.session.transaction(), &store).write(object, start, &bytes).await?;
    Ok(Value::text(""))
}

/// JDBC opens objects for writing in read-only transactions too, so only the writes themselves are refused there.
async fn open(call: Call<'_>) -> Result<Value> {
    let (id, mode) = (number(&call, "loid") as u32, number(&call, "mode"));
    if mode & (INV_READ | INV_WRITE) == 0 {
        return Err(invalid(format!("invalid flags for opening a large object: {mode}")));
    }
    open_descriptor(call.session, id, mode & INV_WRITE != 0).await.map(Value::Int)
}

async fn close(call: Call<'_>) -> Result<Value> {
    let fd = number(&call, "fd");
    call.session.transaction().descriptors.close(fd).map(|()| Value::Int(0))
}

async fn read(call: Call<'_>) -> Result<Value> {
    let (fd, length) = (number(&call, "fd"), number(&call, "length"));
    let descriptor = find_descriptor(call.session.transaction(), fd)?.clone();
    let bytes = read_descriptor(call.session, &descriptor, length).await?;
    find_descriptor(call.session.transaction(), fd)?.position += bytes.len() as i64;
    Ok(Value::Bytes(bytes.into()))
}

async fn write(call: Call<'_>) -> Result<Value> {
    call.require_writable()?;
    let (fd, bytes) = (number(&call, "fd"), data(&call));
    let (descriptor, object) = lock_descriptor(call.session, fd).await?;
    open_storage(call.session.transaction(), &descriptor.store)
        .write(object, descriptor.position, &bytes)
        .await?;
    find_descriptor(call.session.transaction(), fd)?.position += bytes.len() as i64;
    Ok(Value::Int(bytes.len() as i64))
}

async fn truncate(call: Call<'_>) -> Result<Value> {
    call.require_writable()?;
    let (fd, length) = (number(&call, "fd"), number(&call, "length"));
    let (descriptor, object) = lock_descriptor(call.session, fd).await?;
    open_storage(call.session.transaction(), &descriptor.store).truncate(object, length).await?;
    Ok(Value::Int(0))
}

/// Without the parameters `offset` and `whence`, it only returns the position.
async fn seek(call: Call<'_>) -> Result<Value> {
    let (fd, offset, whence) = (number(&call, "fd"), number(&call, "offset"), call.arg("whence").as_int());
    let descriptor = find_descriptor(call.session.transaction(), fd)?.clone();
    let origin = match whence {
        Some(0) => 0,
        Some(1) | None => descriptor.position,
        Some(2) => described_object(call.session.transaction(), &descriptor).await?.size,
        Some(other) => return Err(invalid(format!("invalid whence setting: {other}"))),
    };
    let position = check_position(origin.saturating_add(offset), "seek")?;
    find_descriptor(call.session.transaction(), fd)?.position = position;
    Ok(Value::Int(position))
}

async fn seek_32(call: Call<'_>) -> Result<Value> {
    let fd = number(&call, "fd");
    let position = seek(call).await?;
    if position.as_int() > Some(i32::MAX.into()) {
        let message = format!("result out of range for large-object descriptor {fd}");
        return Err(SqlError::new(state::NUMERIC_VALUE_OUT_OF_RANGE, message));
    }
    Ok(position)
}

async fn refuse_server_file(_: Call<'_>) -> Result<Value> {
    Err(SqlError::unsupported("access to files on the server")
        .hint("Use psql's \\lo_import and \\lo_export."))
}

/// Declares functions that return NULL for a NULL argument.
macro_rules! strict {
    ($($name:ident($($parameter:ident: $ty:ident),*) -> $returns:ident = $body:ident;)*) => {
        &[$(Native {
            name: stringify!($name),
            inputs: &[$(required(stringify!($parameter), $ty)),*],
            returns: Returns::Value($returns),
            body: |call| {
                if $(call.arg(stringify!($parameter)).is_null())||* {
                    return Box::pin(ready(Ok(Value::Null)));
                }
                Box::pin($body(call))
            },
        }),*]
    };
}

pub const NATIVES: &[Native] = strict! {
    lo_creat(mode: Int4) -> Oid = create;
    lo_create(loid: Oid) -> Oid = create;
    lo_from_bytea(loid: Oid, data: Bytea) -> Oid = create;
    lo_unlink(loid: Oid) -> Int4 = unlink;
    lo_get(loid: Oid) -> Bytea = get;
    lo_get(loid: Oid, offset: Int8, length: Int4) -> Bytea = get;
    lo_put(loid: Oid, offset: Int8, data: Bytea) -> Void = put;
    lo_open(loid: Oid, mode: Int4) -> Int4 = open;
    lo_close(fd: Int4) -> Int4 = close;
    loread(fd: Int4, length: Int4) -> Bytea = read;
    lowrite(fd: Int4, data: Bytea) -> Int4 = write;
    lo_truncate(fd: Int4, length: Int4) -> Int4 = truncate;
    lo_truncate64(fd: Int4, length: Int8) -> Int4 = truncate;
    lo_lseek(fd: Int4, offset: Int4, whence: Int4) -> Int4 = seek_32;
    lo_lseek64(fd: Int4, offset: Int8, whence: Int4) -> Int8 = seek;
    lo_tell(fd: Int4) -> Int4 = seek_32;
    lo_tell64(fd: Int4) -> Int8 = seek;
    lo_import(path: Text) -> Oid = refuse_server_file;
    lo_import(path: Text, loid: Oid) -> Oid = refuse_server_file;
    lo_export(loid: Oid, path: Text) -> Int4 = refuse_server_file;
};
