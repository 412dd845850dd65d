//! Functions and operators of records.

use super::{Function, call_types, f, int_at, lax, local, typed};
use std::cmp::Ordering;
use trandb_sql_types::data_types::Type::{self, AnyElement, Bool, Int4, Record};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Value, compare, pack, typed_fields};

fn fields(record: &Value) -> &[Value] {
    if let Value::Record(fields) = record { fields } else { &[] }
}

/// Compares records of any types up to the first fields that differ. NULL equals NULL, and is greater than other values.
fn order(args: &[Value], compare: fn(&Value, &Value, Type) -> Result<Ordering>) -> Result<Ordering> {
    let (args, types) = call_types(args);
    let [left, right] = [0, 1].map(|at| typed_fields(fields(&args[at]), types.args[at]));
    for (number, ((left, left_type), (right, right_type))) in (1..).zip(left.zip(right)) {
        if !left.is_null() && !right.is_null() && !left.is_comparable_with(right) {
            let message = format!(
                "cannot compare dissimilar column types {left_type} and {right_type} at record column {number}"
            );
            return Err(SqlError::new(state::DATATYPE_MISMATCH, message));
        }
        match compare(left, right, left_type)? {
            Ordering::Equal => {}
            order => return Ok(order),
        }
    }

    if fields(&args[0]).len() != fields(&args[1]).len() {
        return Err(SqlError::new(
            state::DATATYPE_MISMATCH,
            "cannot compare record types with different numbers of columns",
        ));
    }
    Ok(Ordering::Equal)
}

fn by_value(left: &Value, right: &Value, ty: Type) -> Result<Ordering> {
    ty.check_equality().map(|()| compare(left, right))
}

/// Also distinguishes equal values with different representations. As in PostgreSQL, integers count as unsigned.
fn by_image(left: &Value, right: &Value, _: Type) -> Result<Ordering> {
    let image = |value| {
        let mut bytes = Vec::new();
        pack(std::slice::from_ref(value), &mut bytes);
        bytes
    };
    Ok(match (left, right) {
        (Value::Int(left), Value::Int(right)) => left.cast_unsigned().cmp(&right.cast_unsigned()),
        _ => compare(left, right).then_with(|| image(left).cmp(&image(right))),
    })
}

/// The arguments are the record, the position of a field, and its new value.
fn assign_field(args: &[Value]) -> Result<Value> {
    let (args, types) = call_types(args);
    let mut fields = fields(&args[0]).to_vec();
    let attributes = types.returns.attributes().unwrap_or_default();
    fields.resize(attributes.len(), Value::Null);

    let place = int_at(args, 1) as usize;
    attributes
        .get(place)
        .filter(|attribute| attribute.ty == types.args[2])
        .ok_or_else(|| super::invalid("the record has no such field"))?;
    fields[place] = args[2].clone();
    Ok(Value::Record(fields.into()))
}

macro_rules! image_operator {
    ($sign:literal, $holds:ident) => {
        typed(f($sign, &[Record, Record], Bool, |args, _| Ok(order(args, by_image)?.$holds().into())))
    };
}

pub(super) const FUNCTIONS: &[Function] = &[
    typed(f("btrecordcmp", &[Record, Record], Int4, |args, _| Ok(Value::Int(order(args, by_value)? as i64)))),
    image_operator!("*=", is_eq),
    image_operator!("*<>", is_ne),
    image_operator!("*<", is_lt),
    image_operator!("*<=", is_le),
    image_operator!("*>", is_gt),
    image_operator!("*>=", is_ge),
    lax("IS NOT NULL", &[Record], Bool, |args, _| {
        Ok((!args[0].is_null() && !fields(&args[0]).iter().any(Value::is_null)).into())
    }),
    local(typed(lax(".=", &[AnyElement, Int4, Type::Any], AnyElement, |args, _| assign_field(args)))),
];
