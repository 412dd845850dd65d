//! The JSON form of a change feed, which `GET /watch` and `trandb watch` share.

use crate::calendar::format_time;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use trandb_cluster::Timestamp;
use trandb_cluster::feed::FeedChange;

/// The members that every event starts with. The cursor is a string, because JSON readers round numbers above 2^53.
pub fn cursor_members(cursor: Timestamp) -> String {
    format!(r#""cursor":"{cursor}","time":"{}""#, format_time(cursor))
}

/// The members of a transaction's event, up to the opening bracket of its changes.
pub fn transaction_members(cursor: Timestamp, schema: Option<&str>) -> String {
    let schema = schema.map(|json| format!(r#","schema":{json}"#)).unwrap_or_default();
    format!(r#"{}{schema},"changes":["#, cursor_members(cursor))
}

/// A member with text, or in base64 under a longer name if the bytes are not UTF-8.
fn member(name: &str, bytes: &[u8]) -> String {
    match std::str::from_utf8(bytes) {
        Ok(text) => format!(r#""{name}":{}"#, Value::from(text)),
        Err(_) => format!(r#""{name}_base64":"{}""#, STANDARD.encode(bytes)),
    }
}

/// One change as an object on one line. The key and value of a table's change are JSON already.
pub fn change_json(change: &FeedChange, is_table: bool) -> String {
    let embed = |name: &str, json: &[u8]| format!(r#""{name}":{}"#, String::from_utf8_lossy(json));
    let key = if is_table { embed("key", &change.key) } else { member("key", &change.key) };
    let Some(value) = &change.value else { return format!(r#"{{"op":"delete",{key}}}"#) };
    let value = if is_table { embed("row", value) } else { member("value", value) };
    let expires = change.expires.map(|at| format!(r#","expires":"{}""#, format_time(at))).unwrap_or_default();
    format!(r#"{{"op":"put",{key},{value}{expires}}}"#)
}
