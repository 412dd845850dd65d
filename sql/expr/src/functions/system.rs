//! The functions through which PostgreSQL's tools inspect the session and the catalog.

use super::names::{name_of, number_of, object, parse_name, type_name};
use super::text::quote_name;
use super::{ANY, Environment, Function, f, int_at, lax, text_at, variadic, volatile};
use std::sync::Arc;
use trandb_sql_catalog::definitions::{Column, Index, Object, TEMPORARY};
use trandb_sql_catalog::store::check_notification;
use trandb_sql_types::data_types::Modifier;
use trandb_sql_types::data_types::Type::{self, Bool, Int4, Int8, Name, Oid, Regclass, Regtype, Text};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Array, OutputStyle, Value, natural_type};

/// The OID of the role that clients see as the owner of everything.
pub const OWNER: u32 = 10;

/// The OID of the database that always exists.
pub(crate) const DATABASE_ID: u32 = 16_000;

/// The result of `version()`.
pub(crate) const VERSION: &str = concat!("PostgreSQL 15.18 (TranDB ", env!("CARGO_PKG_VERSION"), ")");

pub(super) fn optional(text: Option<String>) -> Result<Value> {
    Ok(text.map_or(Value::Null, Value::text))
}

/// A setting as `SHOW` displays it. Times are stored in milliseconds, and shown in the largest unit that divides them.
pub fn shown_setting(name: &str, value: &str) -> String {
    const TIMES: [&str; 8] = [
        "deadlock_timeout",
        "idle_session_timeout",
        "trandb.auto_index_unused_after",
        "trandb.staleness",
        "idle_in_transaction_session_timeout",
        "lock_timeout",
        "log_min_duration_statement",
        "statement_timeout",
    ];
    const UNITS: [(u64, &str); 5] =
        [(86_400_000, "d"), (3_600_000, "h"), (60_000, "min"), (1000, "s"), (1, "ms")];

    let is_time = TIMES.iter().any(|time| time.eq_ignore_ascii_case(name));
    let ms = value.parse::<u64>().ok().filter(|ms| is_time && *ms > 0);
    let with_unit = ms.and_then(|ms| {
        let (size, unit) = UNITS.into_iter().find(|(size, _)| ms.is_multiple_of(*size))?;
        Some(format!("{}{unit}", ms / size))
    });
    with_unit.unwrap_or_else(|| value.to_owned())
}

/// The OID of an index's constraint, which must differ from that of the index.
pub fn constraint_of(index: &Index) -> u32 {
    index.id | 1 << 31
}

/// The default of a column as SQL. An identity column has none, and a plain NULL does not count.
pub fn default_of(column: &Column) -> Option<String> {
    let is_null = |default: &String| default == "NULL" && column.modifier() == Modifier::NONE;
    let default = column.default.as_ref().filter(|default| column.identity.is_none() && !is_null(default));
    column.generated.as_ref().or(default).cloned()
}

/// [`default_of`] with [`typed_default`].
pub fn typed_default_of(column: &Column, environment: &Environment) -> Option<String> {
    Some(typed_default(default_of(column)?, column.ty(), environment))
}

/// Adds a cast to a default that is a literal without a type, so that it can be printed without its column.
pub fn typed_default(default: String, ty: Type, environment: &Environment) -> String {
    let literal = default.trim_start_matches('(').trim_end_matches(')');
    let is_string =
        literal.starts_with('\'') && trandb_sql_types::parse::token::significant(literal).count() == 1;
    match ty {
        _ if ty.is_pseudo() || !is_string && literal != "NULL" => default,
        // A cast to `character` would keep one character.
        Type::Char => format!("{default}::bpchar"),
        Type::Bit => format!("{default}::\"bit\""),
        Type::Array(Type::Char) => format!("{default}::bpchar[]"),
        _ => format!("{default}::{}", type_name(ty, Modifier::NONE, &environment.catalog, &[])),
    }
}

fn type_called(args: &[Value], environment: &Environment) -> Option<String> {
    let modifier = args
        .get(1)
        .and_then(Value::as_int)
        .map_or(Modifier::NONE, |modifier| Modifier(modifier.max(-1) as i32));
    let id = args[0].as_int()? as u32;
    let ty = environment.catalog.declared_type(id).filter(|_| !environment.catalog.is_foreign(id));
    let name = |(ty, domain): (Type, Modifier)| match ty {
        _ if domain.domain().is_some() => type_name(ty, domain, &environment.catalog, &environment.path),
        Type::Bit if args.get(1) == Some(&Value::Int(-1)) => "\"bit\"".to_owned(),
        // As the type of a column, `character` would have one character.
        Type::Char if args.get(1) == Some(&Value::Int(-1)) => "bpchar".to_owned(),
        ty => type_name(ty, modifier, &environment.catalog, &environment.path),
    };
    Some(ty.map_or_else(|| if int_at(args, 0) == 0 { "-" } else { "???" }.to_owned(), name))
}

fn is_visible(args: &[Value], ty: Type, environment: &Environment) -> Result<Value> {
    let name = name_of(int_at(args, 0), ty, Some(environment));
    Ok(if name.parse::<u32>().is_ok() {
        Value::Null
    } else {
        Value::Bool(parse_name(&name)?.schema.is_none())
    })
}

fn find(args: &[Value], ty: Type, environment: &Environment) -> Result<Value> {
    match number_of(text_at(args, 0), ty, Some(environment)) {
        Err(error)
            if matches!(error.state(), state::INSUFFICIENT_PRIVILEGE | state::FEATURE_NOT_SUPPORTED) =>
        {
            Err(error)
        }
        found => Ok(found.map_or(Value::Null, Value::Int)),
    }
}

fn setting(args: &[Value], environment: &Environment) -> Result<Value> {
    let name = text_at(args, 0).to_lowercase();
    environment.check_setting_access(&name)?;
    match environment.setting(&name) {
        Some(value) => Ok(Value::text(shown_setting(&name, &value))),
        None if args.get(1).is_some_and(Value::is_true) => Ok(Value::Null),
        None => Err(SqlError::new(
            state::UNDEFINED_OBJECT,
            format!("unrecognized configuration parameter \"{name}\""),
        )),
    }
}

/// The session applies the change after the statement, and reports an invalid value then.
fn set_config(args: &[Value], environment: &Environment) -> Result<Value> {
    let name = text_at(args, 0);
    let value = args[1].as_text().map(|value| {
        let stored =
            environment.calls.setting_rules.and_then(|rules| rules.stored_form(name, value, environment));
        stored.unwrap_or_else(|| value.to_owned())
    });
    if name.eq_ignore_ascii_case("timezone")
        && let (Some(own), Some(rules)) = (&environment.calls.zone, environment.calls.setting_rules)
        && let Some(zone) = value.as_deref().and_then(|value| rules.zone(value))
    {
        own.anticipate(zone);
    }

    let shown = value.as_deref().map(|value| shown_setting(name, value));
    environment.change_setting((name.to_owned(), value, args[2].is_true()));
    optional(shown)
}

fn schemas(environment: &Environment, with_implicit: bool) -> Result<Value> {
    let known =
        environment.path.iter().filter(|schema| environment.catalog.schema(schema).is_some()).cloned();
    let is_explicit = environment.path.iter().any(|schema| schema == "pg_catalog");
    let implicit = (with_implicit && !is_explicit).then(|| "pg_catalog".to_owned());
    Ok(Value::Array(Arc::new(Array::of(implicit.into_iter().chain(known).map(Value::text).collect()))))
}

fn pretty_size(args: &[Value], _: &Environment) -> Result<Value> {
    let bytes = if let Value::Numeric(number) = &args[0] { number.to_i64() } else { args[0].as_int() };
    let bytes = bytes.ok_or_else(|| super::invalid("size out of range"))?;
    let (mut size, mut unit) = (i128::from(bytes), 0);
    while size.abs() >= 10 * 1024 && unit < 5 {
        size = (size + 512 * size.signum()) / 1024;
        unit += 1;
    }
    Ok(Value::text(format!("{size} {}", ["bytes", "kB", "MB", "GB", "TB", "PB"][unit])))
}

const NAMES: Type = Type::Array(&Name);

/// The text of a value in the session's output style.
fn styled(value: &Value, ty: Type, environment: &Environment) -> Value {
    if value.is_null() {
        return Value::Null;
    }
    let named = super::with_object_names(value, ty, Some(environment));
    Value::text(OutputStyle::of_settings(&environment.settings).text(&named, ty))
}

pub(super) const FUNCTIONS: &[Function] = &[
    f("version", &[], Text, |_, _| Ok(Value::text(VERSION))),
    f("current_database", &[], Name, |_, environment| Ok(Value::text(environment.catalog.database_name()))),
    f("current_catalog", &[], Name, |_, environment| Ok(Value::text(environment.catalog.database_name()))),
    f("current_schema", &[], Name, |_, environment| {
        Ok(environment
            .path
            .iter()
            .find(|schema| environment.catalog.schema(schema).is_some())
            .map_or(Value::Null, |schema| Value::text(schema.clone())))
    }),
    f("current_schemas", &[Bool], NAMES, |args, environment| schemas(environment, args[0].is_true())),
    f("pg_my_temp_schema", &[], Oid, |_, environment| {
        Ok(Value::Int(if environment.catalog.in_schema(TEMPORARY).next().is_some() {
            TEMPORARY.into()
        } else {
            0
        }))
    }),
    // A session sees only its own temporary objects.
    f("pg_is_other_temp_schema", &[Oid], Bool, |_, _| Ok(Value::Bool(false))),
    f("pg_backend_pid", &[], Int4, |_, environment| Ok(Value::Int(environment.connection.into()))),
    f("pg_is_in_recovery", &[], Bool, |_, environment| Ok(Value::Bool(environment.is_in_recovery()))),
    f("current_setting", &[Text], Text, setting),
    f("current_setting", &[Text, Bool], Text, setting),
    volatile(lax("set_config", &[Text, Text, Bool], Text, set_config)),
    volatile(lax("pg_notify", &[Text, Text], Type::Void, |args, environment| {
        let (channel, payload) = (text_at(args, 0), text_at(args, 1));
        let notifications = &mut environment.side_effects().notifications;
        check_notification(channel, payload, notifications.len())?;
        notifications.push((channel.to_owned(), payload.to_owned()));
        Ok(Value::text(""))
    })),
    super::typed(f("::text", &[ANY], Text, |args, environment| {
        Ok(styled(&args[0], super::call_types(args).1.args[0], environment))
    })),
    super::typed(f("::texts", &[ANY], Type::Array(&Text), |args, environment| {
        let ty = super::call_types(args).1.args[0].element().unwrap_or(Text);
        let Value::Array(array) = &args[0] else { return Ok(Value::Null) };
        array.map(|element| Ok(styled(element, ty, environment))).map(Value::from)
    })),
    f("getdatabaseencoding", &[], Name, |_, _| Ok(Value::text("UTF8"))),
    lax("pg_typeof", &[ANY], Regtype, |args, _| Ok(Value::Int(natural_type(&args[0]).oid().into()))),
    lax("format_type", &[Oid, Int4], Text, |args, environment| optional(type_called(args, environment))),
    f("pg_table_is_visible", &[Oid], Bool, |args, environment| is_visible(args, Regclass, environment)),
    f("pg_type_is_visible", &[Oid], Bool, |args, environment| is_visible(args, Regtype, environment)),
    f("pg_get_serial_sequence", &[Text, Text], Text, |args, environment| {
        let table = number_of(text_at(args, 0), Regclass, Some(environment))?;
        let Some(Object::Table(table)) = object(table, environment) else { return Ok(Value::Null) };
        let column = table.column_named(text_at(args, 1)).ok_or_else(|| {
            let message =
                format!("column \"{}\" of relation \"{}\" does not exist", text_at(args, 1), table.name);
            SqlError::new(state::UNDEFINED_COLUMN, message)
        })?;
        let owner = Some((table.id, column.id));
        let owned = environment.catalog.sequences_of(table.id).find(|sequence| sequence.owner == owner);
        let name = |sequence: &Arc<trandb_sql_catalog::definitions::Sequence>| {
            format!(
                "{}.{}",
                quote_name(&environment.catalog.schema_name(sequence.schema)),
                quote_name(&sequence.name)
            )
        };
        optional(owned.map(name))
    }),
    f("to_regclass", &[Text], Regclass, |args, environment| find(args, Regclass, environment)),
    f("to_regtype", &[Text], Regtype, |args, environment| find(args, Regtype, environment)),
    f("to_regproc", &[Text], Type::Regproc, |args, environment| find(args, Type::Regproc, environment)),
    f("to_regprocedure", &[Text], Type::Regprocedure, |args, environment| {
        find(args, Type::Regprocedure, environment)
    }),
    f("to_regoper", &[Text], Type::Regoper, |args, environment| find(args, Type::Regoper, environment)),
    f("to_regoperator", &[Text], Type::Regoperator, |args, environment| {
        find(args, Type::Regoperator, environment)
    }),
    f("to_regcollation", &[Text], Type::Regcollation, |args, environment| {
        find(args, Type::Regcollation, environment)
    }),
    f("to_regnamespace", &[Text], Type::Regnamespace, |args, environment| {
        find(args, Type::Regnamespace, environment)
    }),
    f("to_regrole", &[Text], Type::Regrole, |args, environment| find(args, Type::Regrole, environment)),
    f("pg_client_encoding", &[], Name, |_, environment| optional(environment.setting("client_encoding"))),
    f("pg_size_pretty", &[Int8], Text, pretty_size),
    f("pg_size_pretty", &[Type::Numeric], Text, pretty_size),
    variadic("num_nulls", &[ANY], Int4, |args, _| {
        Ok(Value::Int(args.iter().filter(|arg| arg.is_null()).count() as i64))
    }),
    variadic("num_nonnulls", &[ANY], Int4, |args, _| {
        Ok(Value::Int(args.iter().filter(|arg| !arg.is_null()).count() as i64))
    }),
    f("pg_relation_is_publishable", &[Regclass], Bool, |args, environment| {
        let object = environment.catalog.own_object(int_at(args, 0) as u32);
        Ok(Value::Bool(
            object.and_then(|object| object.as_table()).is_some_and(|table| table.is_publishable()),
        ))
    }),
    f("pg_get_replica_identity_index", &[Regclass], Regclass, |args, environment| {
        let object = environment.catalog.own_object(int_at(args, 0) as u32);
        let index = object.and_then(|object| object.as_table()?.identity_index());
        Ok(index.map_or(Value::Null, |index| Value::Int(index.id.into())))
    }),
    f("pg_advisory_lock", &[Int8], Type::Void, |_, _| Err(SqlError::unsupported("an advisory lock"))),
    volatile(f("row_id", &[], Type::Uuid, |_, environment| Ok(Value::Uuid(Arc::new(environment.row_id()))))),
    volatile(f("gen_random_uuid", &[], Type::Uuid, super::hashes::random_uuid)),
];
