//! The FunctionCall message, with which libpq and JDBC access large objects. pgwire does not decode it.

use super::output::format_of;
use bytes::{Buf, Bytes};
use trandb_sql::value::Value;
use trandb_sql::{Result, SqlError, state};
use trandb_sql_service::session::{FunctionCall, Parameter};

/// Decodes the body of a message.
pub(super) fn decode(body: Bytes) -> Result<FunctionCall> {
    fields(body).ok_or_else(|| SqlError::new(state::PROTOCOL_VIOLATION, "invalid function call message"))
}

fn format_code(body: &mut Bytes) -> Option<i16> {
    body.try_get_i16().ok().filter(|code| matches!(code, 0 | 1))
}

fn fields(mut body: Bytes) -> Option<FunctionCall> {
    let function = body.try_get_u32().ok()?;
    let formats: Vec<i16> =
        (0..body.try_get_u16().ok()?).map(|_| format_code(&mut body)).collect::<Option<_>>()?;

    let mut arguments = Vec::new();
    for at in 0..usize::from(body.try_get_u16().ok()?) {
        arguments.push(match body.try_get_i32().ok()? {
            -1 => Parameter::Value(Value::Null),
            length => {
                let length = usize::try_from(length).ok().filter(|length| *length <= body.len())?;
                let bytes = body.split_to(length);
                if format_of(&formats, at) == 1 { Parameter::Binary(bytes) } else { Parameter::Text(bytes) }
            }
        });
    }
    let format_code = format_code(&mut body)?;
    let is_valid = body.is_empty() && (formats.len() <= 1 || formats.len() == arguments.len());
    is_valid.then_some(FunctionCall { function, arguments, format_code })
}
