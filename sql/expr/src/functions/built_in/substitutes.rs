//! PostgreSQL's functions that the registry lacks. The binder tries them last, so they hide no function of a user.
//!
//! Each is a SQL function. Its body comes from `substitutes.sql`, or from the operator or type that it belongs to. One without a body is
//! unsupported: a statement may name it, and fails only if it runs.

use super::{Kind, all, operators, routines_named};
use crate::functions::{ANY, Environment, Function, call_types, f, local, text_at, typed};
use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};
use trandb_sql_catalog::definitions::{Routine, Volatility};
use trandb_sql_types::data_types::Type::{self, Bytea, Cstring, Int4, Text};
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::value::{Value, to_binary};

/// The bodies in `substitutes.sql`, by name. A `%` in a family's query stands for what follows the `=` of each member.
fn written_bodies() -> BTreeMap<String, String> {
    let mut bodies = BTreeMap::new();
    for text in include_str!("substitutes.sql").split("\nFUNCTION ").skip(1) {
        let parts = text.split_once(';').and_then(|(text, _)| text.split_once(" AS"));
        let (names, query) = parts.expect("a function has names and a query");
        for member in names.split(',').map(str::trim) {
            let (name, part) = member.split_once('=').unwrap_or((member, ""));
            bodies.insert(name.to_owned(), query.trim().replace('%', part));
        }
    }
    bodies
}

/// The body of a function that an operator, an aggregate or a type of PostgreSQL is made of.
fn derived_body(routine: &Routine, signs: &BTreeMap<u32, &str>) -> Option<String> {
    let types: Vec<Type> =
        routine.parameters.iter().map(|(_, oid)| Type::of_oid(*oid)).collect::<Option<_>>()?;
    let (name, returns) = (&routine.name, Type::of_oid(routine.returns)?);
    if types.iter().chain([&returns]).any(|ty| ty.is_unsupported() || *ty == Type::Internal) {
        return None;
    }
    let has_values = |ty: Type| !ty.is_pseudo() && !ty.is_catalog_text() || ty.is_polymorphic();
    Some(match (&types[..], signs.get(&routine.id)) {
        ([_], Some(sign)) => format!("SELECT {sign} $1"),
        ([_, _], Some(sign)) => format!("SELECT $1 {sign} $2"),
        ([_, _], _) if name.ends_with("larger") => "SELECT greatest($1, $2)".to_owned(),
        ([_, _], _) if name.ends_with("smaller") => "SELECT least($1, $2)".to_owned(),
        ([ty], _) if name.ends_with("send") && has_values(*ty) => {
            "SELECT pg_catalog.\"::send\"($1)".to_owned()
        }
        ([ty], _)
            if returns == Cstring && name.ends_with("out") && !name.contains("typmod") && has_values(*ty) =>
        {
            "SELECT pg_catalog.format('%s', $1)::pg_catalog.cstring".to_owned()
        }
        ([Cstring], _) if name.ends_with("in") && has_values(returns) && !returns.is_pseudo() => {
            format!("SELECT $1::pg_catalog.text::pg_catalog.\"{}\"", returns.catalog_name())
        }
        _ => return None,
    })
}

/// The functions of a name that a call may mean if no other one fits.
pub fn substitutes(name: &str) -> Vec<&'static Arc<Routine>> {
    static ALL: LazyLock<BTreeMap<u32, Arc<Routine>>> = LazyLock::new(|| {
        let (written, signs) =
            (written_bodies(), operators().iter().map(|own| (own.function, own.name)).collect());
        let functions = all().values().filter(|own| own.kind == Kind::Function && own.extension.is_none());
        let substitute = |routine: &Routine, is_supported: bool| {
            let is_binary_pattern = routine.name == "like_escape" && routine.returns == Bytea.oid();
            let body = written
                .get(&routine.name)
                .filter(|_| !is_binary_pattern)
                .cloned()
                .or_else(|| derived_body(routine, &signs));
            match body {
                Some(body) => Some(Routine { body, ..routine.clone() }),
                None if is_supported => None,
                // The planner must not evaluate it.
                None => {
                    Some(Routine { body: String::new(), volatility: Volatility::Volatile, ..routine.clone() })
                }
            }
        };
        functions
            .filter_map(|own| Some((own.routine.id, Arc::new(substitute(&own.routine, own.is_supported)?))))
            .collect()
    });
    routines_named(name).iter().filter_map(|routine| ALL.get(&routine.id)).collect()
}

fn binary_form(args: &[Value]) -> Result<(Vec<u8>, Type)> {
    let (mut bytes, ty) = (Vec::new(), call_types(args).1.args[0]);
    to_binary(&args[0], ty, &mut bytes).map(|()| (bytes, ty))
}

/// The fixed size of a type, or else that of the binary form with PostgreSQL's length word.
fn column_size(args: &[Value], _: &Environment) -> Result<Value> {
    let (bytes, ty) = binary_form(args)?;
    Ok(Value::Int(if ty.size() > 0 { ty.size().into() } else { bytes.len() as i64 + 4 }))
}

/// Rewrites a pattern so that its escape character is the backslash.
fn like_escape(args: &[Value], _: &Environment) -> Result<Value> {
    let mut escapes = text_at(args, 1).chars();
    let (escape, None) = (escapes.next(), escapes.next()) else {
        return Err(SqlError::new("22025", "invalid escape string"));
    };
    let (mut pattern, mut is_escaped) = (String::new(), false);
    for character in text_at(args, 0).chars() {
        let escapes_next = Some(character) == escape && !is_escaped;
        match character {
            _ if escapes_next => pattern.push('\\'),
            '\\' if !is_escaped => pattern.push_str("\\\\"),
            other => pattern.push(other),
        }
        is_escaped = escapes_next;
    }
    Ok(Value::text(pattern))
}

/// The functions that only these bodies call.
pub(in crate::functions) const HELPERS: &[Function] = &[
    local(typed(f("::send", &[ANY], Bytea, |args, _| Ok(Value::Bytes(binary_form(args)?.0.into()))))),
    local(typed(f("::column_size", &[ANY], Int4, column_size))),
    local(f("::like_escape", &[Text, Text], Text, like_escape)),
];
