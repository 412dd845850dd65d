//! Functions, operators and casts of `hstore`.

use super::rows::{self, one};
use super::{
    Cast, CastKind, Environment, Function, RowsFunction, call_types, cast, f, lax, local, scalar_of, text_at,
    typed, with_object_names,
};
use std::collections::BTreeSet;
use std::sync::Arc;
use trandb_sql_types::data_types::Attribute;
use trandb_sql_types::data_types::Type::{self, AnyElement, Bool, Hstore, Json, Jsonb, Record, Text};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Array, OutputStyle, Value, from_text, scalars};

const TEXTS: Type = Type::Array(&Text);

type Pair = (Arc<str>, Option<Arc<str>>);

fn hstore(value: &Value) -> Result<&scalars::Hstore> {
    scalar_of(value)
}

/// NULL has no pairs.
fn pairs(value: &Value) -> impl Iterator<Item = Pair> {
    value.as_scalar().into_iter().flat_map(scalars::Hstore::pairs).cloned()
}

fn collect(pairs: impl IntoIterator<Item = Pair>) -> Result<Value> {
    Ok(Value::scalar(scalars::Hstore::from_iter(pairs)))
}

fn key_of((key, _): Pair) -> Value {
    Value::Text(key)
}

fn value_of((_, value): Pair) -> Value {
    value.map_or(Value::Null, Value::Text)
}

fn both(pair: Pair) -> Vec<Value> {
    vec![key_of(pair.clone()), value_of(pair)]
}

fn pair(key: &Value, value: &Value) -> Result<Pair> {
    let null_key = || SqlError::new(state::NULL_VALUE_NOT_ALLOWED, "null value not allowed for hstore key");
    Ok((key.as_text().ok_or_else(null_key)?.into(), value.as_text().map(Arc::from)))
}

/// One key, or the elements of an array other than NULL.
fn keys(value: &Value) -> impl Iterator<Item = &str> {
    let all = if let Value::Array(array) = value { &array.elements[..] } else { std::slice::from_ref(value) };
    all.iter().filter_map(Value::as_text)
}

fn fetch(args: &[Value], _: &Environment) -> Result<Value> {
    let own = hstore(&args[0])?;
    let find =
        |key: &Value| Ok(key.as_text().and_then(|key| own.get(key)).cloned().map_or(Value::Null, value_of));
    match &args[1] {
        Value::Array(keys) => keys.map(find).map(Value::from),
        key => find(key),
    }
}

fn has_any(args: &[Value], _: &Environment) -> Result<Value> {
    hstore(&args[0]).map(|own| keys(&args[1]).any(|key| own.get(key).is_some()).into())
}

fn has_all(args: &[Value], _: &Environment) -> Result<Value> {
    hstore(&args[0]).map(|own| keys(&args[1]).all(|key| own.get(key).is_some()).into())
}

fn contains(outer: &Value, inner: &Value) -> Result<Value> {
    hstore(outer).map(|outer| pairs(inner).all(|pair| outer.contains(&pair)).into())
}

fn delete_keys(args: &[Value], _: &Environment) -> Result<Value> {
    let deleted: BTreeSet<&str> = keys(&args[1]).collect();
    collect(pairs(&args[0]).filter(|(key, _)| !deleted.contains(&**key)))
}

fn delete_pairs(args: &[Value], _: &Environment) -> Result<Value> {
    let deleted = hstore(&args[1])?;
    collect(pairs(&args[0]).filter(|pair| !deleted.contains(pair)))
}

fn wrong_shape(message: &str) -> SqlError {
    SqlError::new(state::ARRAY_SUBSCRIPT_ERROR, message)
}

fn from_array(value: &Value) -> Result<Value> {
    let Value::Array(array) = value else { return Ok(Value::Null) };
    match (&array.dimensions[..], array.elements.as_chunks::<2>()) {
        ([] | [_] | [_, (2, _)], (all, [])) => {
            collect(all.iter().map(|[key, value]| pair(key, value)).collect::<Result<Vec<_>>>()?)
        }
        ([_], _) => Err(wrong_shape("array must have even number of elements")),
        _ => Err(wrong_shape("array must have two columns")),
    }
}

fn from_arrays(args: &[Value], _: &Environment) -> Result<Value> {
    let Value::Array(keys) = &args[0] else { return Ok(Value::Null) };
    let values: &[Value] = match &args[1] {
        _ if keys.dimensions.len() > 1 => return Err(wrong_shape("wrong number of array subscripts")),
        Value::Array(values) if values.dimensions != keys.dimensions => {
            return Err(wrong_shape("arrays must have same bounds"));
        }
        Value::Array(values) => &values.elements,
        _ => &[],
    };
    let all =
        keys.elements.iter().enumerate().map(|(at, key)| pair(key, values.get(at).unwrap_or(&Value::Null)));
    collect(all.collect::<Result<Vec<_>>>()?)
}

fn to_array(args: &[Value], _: &Environment) -> Result<Value> {
    Ok(Array::of(pairs(&args[0]).flat_map(both).collect()).into())
}

fn to_matrix(args: &[Value], _: &Environment) -> Result<Value> {
    let elements: Vec<Value> = pairs(&args[0]).flat_map(both).collect();
    let dimensions = if elements.is_empty() { Vec::new() } else { vec![(elements.len() / 2, 1), (2, 1)] };
    Ok(Array { dimensions, elements }.into())
}

fn to_json(value: &Value, is_loose: bool, ty: Type) -> Result<Value> {
    from_text(&hstore(value)?.json_text(is_loose), ty)
}

/// Returns the attributes of the first argument, and its fields. Those of NULL are all NULL.
fn record_fields(args: &[Value]) -> Result<(Arc<[Attribute]>, Vec<Value>)> {
    let ty = call_types(args).1.args[0];
    let attributes = ty.attributes().ok_or_else(|| match ty {
        Record => SqlError::unsupported("a conversion between hstore and a record of unknown type"),
        _ => SqlError::new(state::DATATYPE_MISMATCH, "first argument must be a rowtype"),
    })?;
    let mut fields = if let Value::Record(fields) = &args[0] { fields.to_vec() } else { Vec::new() };
    fields.resize(attributes.len(), Value::Null);
    Ok((attributes, fields))
}

fn from_record(args: &[Value], environment: &Environment) -> Result<Value> {
    let text = |field: &Value, ty: Type| {
        let mut text = String::new();
        OutputStyle::current().write(&with_object_names(field, ty, Some(environment)), ty, &mut text);
        Arc::<str>::from(text)
    };
    let (attributes, fields) = record_fields(args)?;
    collect(attributes.iter().zip(&fields).map(|(attribute, field)| {
        (Arc::from(attribute.name.as_str()), (!field.is_null()).then(|| text(field, attribute.ty)))
    }))
}

fn populate(args: &[Value], environment: &Environment) -> Result<Value> {
    let (attributes, mut fields) = record_fields(args)?;
    let Some(changes) = args[1].as_scalar::<scalars::Hstore>() else { return Ok(args[0].clone()) };
    for (attribute, field) in attributes.iter().zip(&mut fields) {
        // The NULLs of a new record must pass the constraints of domains too.
        let new =
            changes.get(&attribute.name).cloned().map(value_of).or(args[0].is_null().then_some(Value::Null));
        if let Some(text) = new {
            *field = cast(text, Type::Unknown, attribute.ty, attribute.modifier, false, Some(environment))?;
        }
    }
    Ok(Value::Record(fields.into()))
}

pub(super) const CASTS: &[Cast] = &[
    Cast { from: TEXTS, to: Hstore, kind: CastKind::Explicit, run: from_array },
    Cast { from: Hstore, to: Json, kind: CastKind::Explicit, run: |value| to_json(value, false, Json) },
    Cast { from: Hstore, to: Jsonb, kind: CastKind::Explicit, run: |value| to_json(value, false, Jsonb) },
];

pub(super) const FUNCTIONS: &[Function] =
    &[
        f("->", &[Hstore, Text], Text, fetch),
        f("->", &[Hstore, TEXTS], TEXTS, fetch),
        lax("[]=", &[Hstore, Text, Text], Hstore, |args, _| {
            collect([pair(&args[2], &args[1])?].into_iter().chain(pairs(&args[0])))
        }),
        f("||", &[Hstore, Hstore], Hstore, |args, _| collect(pairs(&args[1]).chain(pairs(&args[0])))),
        f("?", &[Hstore, Text], Bool, has_any),
        f("?|", &[Hstore, TEXTS], Bool, has_any),
        f("?&", &[Hstore, TEXTS], Bool, has_all),
        f("@>", &[Hstore, Hstore], Bool, |args, _| contains(&args[0], &args[1])),
        f("<@", &[Hstore, Hstore], Bool, |args, _| contains(&args[1], &args[0])),
        f("-", &[Hstore, Text], Hstore, delete_keys),
        f("-", &[Hstore, TEXTS], Hstore, delete_keys),
        f("-", &[Hstore, Hstore], Hstore, delete_pairs),
        f("%%", &[Hstore], TEXTS, to_array),
        f("%#", &[Hstore], TEXTS, to_matrix),
        local(typed(lax("#=", &[AnyElement, Hstore], AnyElement, populate))),
        local(typed(lax("populate_record", &[AnyElement, Hstore], AnyElement, populate))),
        local(typed(lax("hstore", &[Record], Hstore, from_record))),
        // In PostgreSQL, these two are casts in the syntax of a call.
        f("hstore", &[Text], Hstore, |args, _| from_text(text_at(args, 0), Hstore)),
        f("hstore", &[Hstore], Hstore, |args, _| Ok(args[0].clone())),
        f("hstore", &[TEXTS], Hstore, |args, _| from_array(&args[0])),
        lax("hstore", &[TEXTS, TEXTS], Hstore, from_arrays),
        lax("hstore", &[Text, Text], Hstore, |args, _| {
            if args[0].is_null() { Ok(Value::Null) } else { collect([pair(&args[0], &args[1])?]) }
        }),
        f("akeys", &[Hstore], TEXTS, |args, _| Ok(Array::of(pairs(&args[0]).map(key_of).collect()).into())),
        f("avals", &[Hstore], TEXTS, |args, _| Ok(Array::of(pairs(&args[0]).map(value_of).collect()).into())),
        f("hstore_to_array", &[Hstore], TEXTS, to_array),
        f("hstore_to_matrix", &[Hstore], TEXTS, to_matrix),
        f("hstore_to_json", &[Hstore], Json, |args, _| to_json(&args[0], false, Json)),
        f("hstore_to_jsonb", &[Hstore], Jsonb, |args, _| to_json(&args[0], false, Jsonb)),
        f("hstore_to_json_loose", &[Hstore], Json, |args, _| to_json(&args[0], true, Json)),
        f("hstore_to_jsonb_loose", &[Hstore], Jsonb, |args, _| to_json(&args[0], true, Jsonb)),
        f("slice", &[Hstore, TEXTS], Hstore, |args, _| {
            let own = hstore(&args[0])?;
            collect(keys(&args[1]).filter_map(|key| own.get(key)).cloned())
        }),
        f("exist", &[Hstore, Text], Bool, has_any),
        f("exists_any", &[Hstore, TEXTS], Bool, has_any),
        f("exists_all", &[Hstore, TEXTS], Bool, has_all),
        f("defined", &[Hstore, Text], Bool, |args, environment| {
            Ok((!fetch(args, environment)?.is_null()).into())
        }),
        f("delete", &[Hstore, Text], Hstore, delete_keys),
        f("delete", &[Hstore, TEXTS], Hstore, delete_keys),
        f("delete", &[Hstore, Hstore], Hstore, delete_pairs),
    ];

pub(super) const ROWS: &[RowsFunction] = &[
    rows::f("skeys", &[Hstore], 0, &[("skeys", Text)], |args, _| {
        one(Vec::from_iter(pairs(&args[0]).map(key_of)))
    }),
    rows::f("svals", &[Hstore], 0, &[("svals", Text)], |args, _| {
        one(Vec::from_iter(pairs(&args[0]).map(value_of)))
    }),
    rows::f("each", &[Hstore], 0, &[("key", Text), ("value", Text)], |args, _| {
        rows::rows(Vec::from_iter(pairs(&args[0])).into_iter().map(both))
    }),
];
