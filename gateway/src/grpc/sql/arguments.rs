//! Converts parameters and the values of loads to text, and finds their types.

use super::values::{EPOCH_DAYS, EPOCH_MICROS};
use prost::Message;
use trandb_proto as proto;
use trandb_proto::value::Kind;
use trandb_sql::bind::hints::Hint;
use trandb_sql::functions::common_type;
use trandb_sql::types::Type;
use trandb_sql::value::{DAY, Value, to_text};
use trandb_sql::{Result, SqlError, state};
use trandb_sql_service::session::Parameter;

const UUID_BYTES: usize = 16;

/// The value of a parameter.
pub(super) struct Argument {
    pub(super) hint: Hint,
    text: Option<String>,
    /// The encoded value, if its text depends on the parameter's type.
    original: Option<Vec<u8>>,
}

impl Argument {
    pub(super) fn new(value: proto::Value) -> Result<Self> {
        let original = depends_on_type(&value).then(|| value.encode_to_vec());
        Ok(Self { hint: hint(&value)?, original, text: literal(value, Type::Unknown)? })
    }

    pub(super) fn into_parameter(self, ty: Type) -> Parameter {
        let text = match self.original.filter(|_| reinterprets(ty)) {
            None => self.text,
            Some(original) => {
                let value = proto::Value::decode(&original[..]).expect("it was encoded here");
                literal(value, ty).expect("it was converted before")
            }
        };
        text.map_or(Parameter::Value(Value::Null), |text| Parameter::Text(text.into()))
    }
}

/// Whether [`literal`] can give a value another text for a type that [`reinterprets`].
pub(super) fn depends_on_type(value: &proto::Value) -> bool {
    match &value.kind {
        Some(Kind::BytesValue(_)) => true,
        Some(Kind::TimestampValue(_)) => value.utc_offset.is_some_and(|offset| offset != 0),
        Some(Kind::ArrayValue(array)) => array
            .values
            .iter()
            .any(|value| matches!(value.kind, Some(Kind::TextValue(_))) || depends_on_type(value)),
        _ => false,
    }
}

/// Whether a type also accepts values of another kind, in languages that lack it, or separates the elements of its arrays differently.
pub(super) fn reinterprets(ty: Type) -> bool {
    matches!(ty.element().unwrap_or(ty), Type::Date | Type::Uuid | Type::Json | Type::Jsonb)
        || ty.element().is_some_and(|element| element.delimiter() != ',')
}

/// The clock reading of an instant at an offset from UTC.
fn local_micros(micros: i64, utc_offset: Option<i32>) -> i64 {
    micros.saturating_add(i64::from(utc_offset.unwrap_or(0)) * 1_000_000)
}

/// A value as an SQL literal without quotes; none for NULL. Errors do not depend on `ty`, which may be unknown.
pub(super) fn literal(value: proto::Value, ty: Type) -> Result<Option<String>> {
    // The smallest numbers would mean -infinity.
    let out_of_range = || SqlError::new(state::DATETIME_FIELD_OVERFLOW, "date or timestamp out of range");
    let timestamp = |micros: i64| {
        micros
            .checked_sub(EPOCH_MICROS)
            .filter(|micros| *micros > i64::MIN / 2)
            .map(Value::Timestamp)
            .ok_or_else(out_of_range)
    };
    let date = |days: i32| to_text(&Value::Date(days - EPOCH_DAYS), Type::Date);

    let Some(kind) = value.kind else { return Ok(None) };
    let element = ty.element().unwrap_or(ty);
    Ok(Some(match kind {
        Kind::BoolValue(value) => value.to_string(),
        Kind::IntValue(value) => value.to_string(),
        Kind::FloatValue(value) => to_text(&Value::Float(value), Type::Float8),
        Kind::TextValue(text) | Kind::DecimalValue(text) => text,
        Kind::BytesValue(bytes) => bytes_literal(&bytes, element),
        Kind::TimestampValue(micros) if element == Type::Date => {
            date(local_micros(micros, value.utc_offset).div_euclid(DAY) as i32)
        }
        Kind::TimestampValue(micros) => to_text(&timestamp(micros)?, Type::Timestamptz),
        Kind::LocalTimestampValue(micros) => to_text(&timestamp(micros)?, Type::Timestamp),
        Kind::DateValue(days) if days < i32::MIN / 2 => return Err(out_of_range()),
        Kind::DateValue(days) => date(days),
        Kind::ArrayValue(array) => {
            let elements = array.values.into_iter().map(|value| array_element(value, ty));
            format!("{{{}}}", elements.collect::<Result<Vec<_>>>()?.join(&element.delimiter().to_string()))
        }
    }))
}

fn bytes_literal(bytes: &[u8], ty: Type) -> String {
    if matches!(ty, Type::Json | Type::Jsonb)
        && let Ok(text) = str::from_utf8(bytes)
    {
        return text.to_owned();
    }
    match <[u8; UUID_BYTES]>::try_from(bytes) {
        Ok(uuid) if ty == Type::Uuid => format!("{:032x}", u128::from_be_bytes(uuid)),
        _ => to_text(&Value::Bytes(bytes.into()), Type::Bytea),
    }
}

fn array_element(value: proto::Value, ty: Type) -> Result<String> {
    let is_array = matches!(value.kind, Some(Kind::ArrayValue(_)));
    Ok(match literal(value, ty)? {
        None => "NULL".to_owned(),
        Some(text) if is_array => text,
        Some(text) => format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\"")),
    })
}

fn hint(value: &proto::Value) -> Result<Hint> {
    let Some(kind) = &value.kind else { return Ok(Hint::Untyped) };
    let number = |ty, is_whole| if is_whole { Hint::Whole(ty) } else { Hint::Typed(ty) };
    Ok(match kind {
        Kind::TextValue(_) if value.type_oid.is_none() => Hint::Untyped,
        Kind::TextValue(_) => {
            let ty = Type::of_oid(value.type_oid()).filter(|ty| ty.array().is_some());
            Hint::Typed(ty.ok_or_else(|| {
                let message = format!("no built-in scalar type has the OID {}", value.type_oid());
                SqlError::new(state::UNDEFINED_OBJECT, message)
            })?)
        }
        Kind::BoolValue(_) => Hint::Typed(Type::Bool),
        Kind::IntValue(value) if i32::try_from(*value).is_ok() => Hint::Typed(Type::Int4),
        Kind::IntValue(value) if value.checked_mul(2).is_none() => Hint::Huge(Type::Int8),
        Kind::IntValue(_) => Hint::Typed(Type::Int8),
        Kind::FloatValue(value) => number(Type::Float8, f64::from(*value as i32) == *value),
        Kind::DecimalValue(digits) => number(Type::Numeric, digits.parse::<i32>().is_ok()),
        Kind::BytesValue(_) => Hint::Typed(Type::Bytea),
        Kind::TimestampValue(_) if value.utc_offset.is_none() => Hint::Typed(Type::Timestamptz),
        Kind::TimestampValue(micros) if local_micros(*micros, value.utc_offset) % DAY == 0 => {
            Hint::Midnight(Type::Timestamptz)
        }
        Kind::TimestampValue(_) => Hint::Zoned(Type::Timestamptz),
        Kind::LocalTimestampValue(_) => Hint::Typed(Type::Timestamp),
        Kind::DateValue(_) => Hint::Typed(Type::Date),
        Kind::ArrayValue(array) => {
            let array_of = |ty: Type| ty.array().unwrap_or(ty);
            match elements_hint(&array.values)?.unwrap_or(Hint::Untyped) {
                Hint::Untyped => Hint::List(array_of(Type::Text)),
                Hint::List(ty) => Hint::List(array_of(ty)),
                Hint::Typed(ty) => Hint::Typed(array_of(ty)),
                Hint::Huge(ty) => Hint::Huge(array_of(ty)),
                Hint::Whole(ty) => Hint::Whole(array_of(ty)),
                Hint::Zoned(ty) => Hint::Zoned(array_of(ty)),
                Hint::Midnight(ty) => Hint::Midnight(array_of(ty)),
            }
        }
    })
}

/// The hint that the elements of a list have in common, at any depth. None if all are NULL.
fn elements_hint(values: &[proto::Value]) -> Result<Option<Hint>> {
    let mut common = None;
    for value in values {
        let next = match &value.kind {
            None => None,
            Some(Kind::ArrayValue(array)) => elements_hint(&array.values)?,
            Some(_) => Some(hint(value)?),
        };
        common = common.into_iter().chain(next).reduce(merge);
    }
    Ok(common)
}

fn merge(left: Hint, right: Hint) -> Hint {
    match (left, right, common_type(left.ty(), right.ty())) {
        _ if left == right => left,
        (.., None) => Hint::List(Type::Text),
        // A string may be an infinite date, for example.
        (Hint::Untyped | Hint::List(_), _, Some(ty)) | (_, Hint::Untyped | Hint::List(_), Some(ty)) => {
            Hint::List(ty)
        }
        (Hint::Zoned(_) | Hint::Midnight(_), Hint::Zoned(_) | Hint::Midnight(_), Some(ty)) => Hint::Zoned(ty),
        (.., Some(ty)) => Hint::Typed(ty),
    }
}
