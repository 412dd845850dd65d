//! Encodings, the flags of settings, and control data. TranDB has no control file, so the fields that describe one are NULL.

use super::declare::{Outputs, TEXTS, record, scalar, text_array};
use crate::functions::keywords::is_listed;
use crate::functions::{Environment, Function, int_at, invalid, text_at};
use trandb_sql_types::data_types::Type::{Array, Bool, Int4, Name, Oid, PgLsn, Text, Timestamptz, Xid};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::Value;

/// The names of encodings, in the order of their numbers.
const ENCODINGS: &str = "\
    SQL_ASCII EUC_JP EUC_CN EUC_KR EUC_TW EUC_JIS_2004 UTF8 MULE_INTERNAL LATIN1 LATIN2 LATIN3 LATIN4 LATIN5 LATIN6 LATIN7 \
    LATIN8 LATIN9 LATIN10 WIN1256 WIN1258 WIN866 WIN874 KOI8R WIN1251 WIN1252 ISO_8859_5 ISO_8859_6 ISO_8859_7 ISO_8859_8 \
    WIN1250 WIN1253 WIN1254 WIN1255 WIN1257 KOI8U SJIS BIG5 GBK UHC GB18030 JOHAB SHIFT_JIS_2004";

/// Other names of encodings, in upper case and without punctuation.
const ENCODING_ALIASES: &str = "\
    ABC=WIN1258 ALT=WIN866 ISO88591=LATIN1 ISO88592=LATIN2 ISO88593=LATIN3 ISO88594=LATIN4 ISO88599=LATIN5 ISO885910=LATIN6 \
    ISO885913=LATIN7 ISO885914=LATIN8 ISO885915=LATIN9 ISO885916=LATIN10 KOI8=KOI8R MSKANJI=SJIS SHIFTJIS=SJIS TCVN=WIN1258 \
    TCVN5712=WIN1258 UNICODE=UTF8 VSCII=WIN1258 WIN=WIN1251 WIN932=SJIS WIN936=GBK WIN949=UHC WIN950=BIG5";

/// Beside these, all settings that begin with `enable_` concern the planner.
const PLANNER_SETTINGS: &str = "\
    constraint_exclusion cpu_tuple_cost cursor_tuple_fraction effective_cache_size effective_io_concurrency \
    from_collapse_limit geqo jit join_collapse_limit max_parallel_workers_per_gather plan_cache_mode random_page_cost \
    search_path seq_page_cost temp_buffers work_mem";

/// These describe the server or the connection.
const UNCONFIGURED_SETTINGS: &str = "\
    application_name block_size in_hot_standby integer_datetimes lc_collate lc_ctype max_identifier_length max_index_keys \
    server_encoding server_version server_version_num";

fn encoding_number(args: &[Value], _: &Environment) -> Result<Value> {
    let plain = |name: &str| name.replace(|sign: char| !sign.is_ascii_alphanumeric(), "").to_uppercase();
    let name = plain(text_at(args, 0)).replace("WINDOWS", "WIN");
    let alias = ENCODING_ALIASES.split(' ').find_map(|pair| pair.strip_prefix(&name)?.strip_prefix('='));
    let found = ENCODINGS.split(' ').position(|known| Some(known) == alias || plain(known) == name);
    Ok(Value::Int(found.map_or(-1, |number| number as i64)))
}

fn setting_flags(args: &[Value], environment: &Environment) -> Result<Value> {
    let name = text_at(args, 0).to_lowercase();
    if environment.setting(&name).is_none() {
        return Ok(Value::Null);
    }
    let is_identity = is_listed(&name, "is_superuser role session_authorization");
    let is_custom = name.split_once('.').is_some_and(|(prefix, _)| !is_listed(prefix, "pg_trgm trandb"));
    let is_kept = is_identity || name.starts_with("transaction_");
    let is_hidden = is_identity || is_custom || is_listed(&name, "default_with_oids transaction_timeout");
    let flags = [
        ("EXPLAIN", name.starts_with("enable_") || is_listed(&name, PLANNER_SETTINGS)),
        ("NO_RESET_ALL", is_kept),
        ("NO_SHOW_ALL", is_hidden),
        ("NOT_IN_SAMPLE", is_kept || is_hidden || is_listed(&name, UNCONFIGURED_SETTINGS)),
    ];
    Ok(text_array(flags.into_iter().filter_map(|(flag, is_set)| is_set.then_some(flag))))
}

/// A node writes its log to standard error, like PostgreSQL without the logging collector.
fn log_file(args: &[Value], _: &Environment) -> Result<Value> {
    match args.first().and_then(Value::as_text) {
        None | Some("stderr" | "csvlog" | "jsonlog") => Ok(Value::Null),
        Some(format) => Err(invalid(format!("log format \"{format}\" is not supported"))),
    }
}

fn control_data(outputs: Outputs, environment: &Environment) -> Result<Value> {
    let setting = |name: &str| environment.setting(name)?.parse::<i64>().ok();
    let field = |name: &str| match name {
        "database_block_size" => setting("block_size"),
        "max_identifier_length" => setting(name).map(|bytes| bytes + 1),
        "max_index_columns" => setting("max_index_keys"),
        _ => None,
    };
    Ok(Value::Record(outputs.iter().map(|(name, _)| field(name).map_or(Value::Null, Value::Int)).collect()))
}

const CHECKPOINT: Outputs = &[
    ("checkpoint_lsn", PgLsn),
    ("redo_lsn", PgLsn),
    ("redo_wal_file", Text),
    ("timeline_id", Int4),
    ("prev_timeline_id", Int4),
    ("full_page_writes", Bool),
    ("next_xid", Text),
    ("next_oid", Oid),
    ("next_multixact_id", Xid),
    ("next_multi_offset", Xid),
    ("oldest_xid", Xid),
    ("oldest_xid_dbid", Oid),
    ("oldest_active_xid", Xid),
    ("oldest_multi_xid", Xid),
    ("oldest_multi_dbid", Oid),
    ("oldest_commit_ts_xid", Xid),
    ("newest_commit_ts_xid", Xid),
    ("checkpoint_time", Timestamptz),
];

const INIT: Outputs = &[
    ("max_data_alignment", Int4),
    ("database_block_size", Int4),
    ("blocks_per_segment", Int4),
    ("wal_block_size", Int4),
    ("bytes_per_wal_segment", Int4),
    ("max_identifier_length", Int4),
    ("max_index_columns", Int4),
    ("max_toast_chunk_size", Int4),
    ("large_object_chunk_size", Int4),
    ("float8_pass_by_value", Bool),
    ("data_page_checksum_version", Int4),
];

const RECOVERY: Outputs = &[
    ("min_recovery_end_lsn", PgLsn),
    ("min_recovery_end_timeline", Int4),
    ("backup_start_lsn", PgLsn),
    ("backup_end_lsn", PgLsn),
    ("end_of_backup_record_required", Bool),
];

pub(super) const FUNCTIONS: &[Function] = &[
    scalar("pg_char_to_encoding", &[Name], Int4, encoding_number),
    scalar("pg_encoding_to_char", &[Int4], Name, |args, _| {
        let name = usize::try_from(int_at(args, 0)).ok().and_then(|number| ENCODINGS.split(' ').nth(number));
        Ok(Value::text(name.unwrap_or_default()))
    }),
    scalar("pg_settings_get_flags", &[Text], TEXTS, setting_flags),
    scalar("pg_current_logfile", &[], Text, log_file),
    scalar("pg_current_logfile", &[Text], Text, log_file),
    scalar("pg_jit_available", &[], Bool, |_, _| Ok(Value::Bool(false))),
    // Every snapshot is safe, so no transaction waits for one.
    scalar("pg_safe_snapshot_blocking_pids", &[Int4], Array(&Int4), |_, _| {
        Ok(Value::Array(Default::default()))
    }),
    record("pg_control_checkpoint", &[], CHECKPOINT, |_, environment| control_data(CHECKPOINT, environment)),
    record("pg_control_init", &[], INIT, |_, environment| control_data(INIT, environment)),
    record("pg_control_recovery", &[], RECOVERY, |_, environment| control_data(RECOVERY, environment)),
];
