//! The client's messages. pgwire decodes most of them, but not FunctionCall, and not those that nearly every statement consists of.

use super::output::format_of;
use bytes::{Buf, Bytes, BytesMut};
use pgwire::messages::PgWireFrontendMessage as Message;
use std::borrow::Cow;
use trandb_sql::value::Value;
use trandb_sql::{Result, SqlError, state};
use trandb_sql_service::session::{Binding, FunctionCall, Parameter};

/// The type and the length of a message.
pub(super) const HEADER_BYTES: usize = 5;

/// A format code as it is sent.
type Code = [u8; 2];

pub(super) enum Request {
    /// With its body, for [`Bind::decode`].
    Bind(Bytes),
    DescribeUnnamedPortal,
    /// Without a limit on rows.
    ExecuteUnnamedPortal,
    Sync,
    /// With its body, for [`function_call`]. libpq and JDBC access large objects so.
    FunctionCall(Bytes),
    Other(Box<Message>),
}

impl From<Message> for Request {
    fn from(message: Message) -> Self {
        match message {
            Message::Sync(_) => Self::Sync,
            other => Self::Other(Box::new(other)),
        }
    }
}

impl Request {
    /// Takes the first message of an authenticated client, unless it is incomplete or for pgwire to decode.
    #[inline]
    pub(super) fn take(input: &mut BytesMut) -> Option<Self> {
        let (request, bytes) = match input[..] {
            [b'D', 0, 0, 0, 6, b'P', 0, ..] => (Self::DescribeUnnamedPortal, 7),
            [b'E', 0, 0, 0, 9, 0, 0, 0, 0, 0, ..] => (Self::ExecuteUnnamedPortal, 10),
            [b'S', 0, 0, 0, 4, ..] => (Self::Sync, HEADER_BYTES),
            [kind @ (b'B' | b'F'), ..] => {
                let bytes = 1 + input.get(1..HEADER_BYTES)?.get_u32() as usize;
                let length = input.get(HEADER_BYTES..bytes)?.len();
                input.advance(HEADER_BYTES);
                let body = input.split_to(length).freeze();
                return Some(if kind == b'B' { Self::Bind(body) } else { Self::FunctionCall(body) });
            }
            _ => return None,
        };
        input.advance(bytes);
        Some(request)
    }
}

/// The fields of a body that have not been read.
struct Fields<'a> {
    body: &'a Bytes,
    rest: &'a [u8],
}

impl<'a> Fields<'a> {
    fn name(&mut self) -> Option<Cow<'a, str>> {
        let name = self.rest.split_off(..self.rest.iter().position(|byte| *byte == 0)?)?;
        self.rest.advance(1);
        Some(str::from_utf8(name).map_or_else(|_| String::from_utf8_lossy(name), Cow::Borrowed))
    }

    fn codes(&mut self) -> Option<&'a [Code]> {
        let count = usize::from(self.rest.try_get_u16().ok()?);
        Some(self.rest.split_off(..count * size_of::<Code>())?.as_chunks().0)
    }

    fn parameters(&mut self, codes: &[Code]) -> Option<Vec<Parameter>> {
        let count = usize::from(self.rest.try_get_u16().ok()?);
        let mut parameters = Vec::with_capacity(count.min(self.rest.len()));
        for at in 0..count {
            parameters.push(match self.rest.try_get_i32().ok()? {
                -1 => Parameter::Value(Value::Null),
                length => {
                    let bytes = self.body.slice_ref(self.rest.split_off(..usize::try_from(length).ok()?)?);
                    let is_binary = i16::from_be_bytes(format_of(codes, at)) == 1;
                    if is_binary { Parameter::Binary(bytes) } else { Parameter::Text(bytes) }
                }
            });
        }
        Some(parameters)
    }
}

/// The session checks the number of result formats, because it knows the columns.
fn check_formats(codes: &[Code], parameters: usize, results: &[Code]) -> Result<()> {
    let formats = codes.len();
    if formats > 1 && formats != parameters {
        let message = format!("bind message has {formats} parameter formats but {parameters} parameters");
        return Err(SqlError::new(state::PROTOCOL_VIOLATION, message));
    }
    let unsupported = |code: &Code| {
        let message = format!("unsupported format code: {}", i16::from_be_bytes(*code));
        Err(SqlError::new(state::INVALID_PARAMETER_VALUE, message))
    };
    let mut used = codes[..formats.min(parameters)].iter().chain(results);
    used.find(|code| !matches!(code, [0, 0 | 1])).map_or(Ok(()), unsupported)
}

/// The fields of a Bind message.
pub(super) struct Bind<'a> {
    portal: Cow<'a, str>,
    statement: Cow<'a, str>,
    codes: &'a [Code],
    parameters: Vec<Parameter>,
    results: &'a [Code],
}

impl<'a> Bind<'a> {
    /// None if the body is malformed.
    #[inline]
    pub(super) fn decode(body: &'a Bytes) -> Option<Self> {
        let mut fields = Fields { body, rest: body };
        let (portal, statement, codes) = (fields.name()?, fields.name()?, fields.codes()?);
        let (parameters, results) = (fields.parameters(codes)?, fields.codes()?);
        fields.rest.is_empty().then_some(Self { portal, statement, codes, parameters, results })
    }

    /// Takes the parameters.
    #[inline]
    pub(super) fn binding(&mut self) -> Result<Binding<'_>> {
        check_formats(self.codes, self.parameters.len(), self.results)?;
        Ok(Binding {
            portal: &self.portal,
            statement: &self.statement,
            parameters: std::mem::take(&mut self.parameters),
            format_codes: match self.results {
                // Text is the default.
                [[0, 0]] => Vec::new(),
                codes => codes.iter().copied().map(i16::from_be_bytes).collect(),
            },
        })
    }
}

/// Decodes the body of a FunctionCall message.
pub(super) fn function_call(body: &Bytes) -> Result<FunctionCall> {
    let decode = || {
        let mut fields = Fields { body, rest: body };
        let (function, codes) = (fields.rest.try_get_u32().ok()?, fields.codes()?);
        let (arguments, result) = (fields.parameters(codes)?, Code::try_from(fields.rest).ok()?);
        check_formats(codes, arguments.len(), &[result]).ok()?;
        Some(FunctionCall { function, arguments, format_code: i16::from_be_bytes(result) })
    };
    decode().ok_or_else(|| SqlError::new(state::PROTOCOL_VIOLATION, "invalid function call message"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use pgwire::messages::extendedquery::Bind as Reference;
    use pgwire::messages::{DecodeContext, Message as _};
    use trandb_runtime::random::Random;

    fn random_message(random: &Random) -> BytesMut {
        let count = || 0..random.between(0, 3);
        let name = || Some("naïve".repeat(random.between(0, 2) as usize));
        let codes = || count().map(|_| random.between(0, 1) as i16).collect();
        let value =
            |_| (random.between(0, 3) > 0).then(|| count().map(|_| random.next_u64() as u8).collect());
        let mut message = BytesMut::new();
        Reference::new(name(), name(), codes(), count().map(value).collect(), codes())
            .encode(&mut message)
            .unwrap();
        message
    }

    /// Each valid message, and each damaged one that is accepted, has the fields that pgwire finds.
    #[test]
    fn fuzzed_bind_messages_decode_as_in_pgwire() {
        let (random, mut refused) = (Random::seeded(7), 0);
        for round in 0..50_000 {
            let (mut input, is_damaged) = (random_message(&random), round % 2 == 1);
            if is_damaged {
                let at = random.between(1, input.len() as u64 - 1) as usize;
                input[at] = [0, 1, 2, 255][random.between(0, 3) as usize];
            }
            let expected = Reference::decode(&mut input.clone(), &DecodeContext::default());
            let Some(Request::Bind(body)) = Request::take(&mut input) else {
                assert!(is_damaged && !matches!(expected, Ok(Some(_))), "{input:?}");
                continue;
            };
            drop(function_call(&body));
            let Some(bind) = Bind::decode(&body) else {
                assert!(is_damaged, "{body:?}");
                refused += 1;
                continue;
            };

            let expected = expected.unwrap().unwrap();
            let numbers = |codes: &[Code]| Vec::from_iter(codes.iter().copied().map(i16::from_be_bytes));
            assert_eq!(bind.portal, expected.portal_name.unwrap_or_default());
            assert_eq!(bind.statement, expected.statement_name.unwrap_or_default());
            assert_eq!(numbers(bind.codes), expected.parameter_format_codes);
            assert_eq!(numbers(bind.results), expected.result_column_format_codes);
            assert_eq!(bind.parameters.len(), expected.parameters.len());
            for (at, (parameter, bytes)) in bind.parameters.into_iter().zip(expected.parameters).enumerate() {
                match (parameter, format_of(&expected.parameter_format_codes, at) == 1) {
                    (Parameter::Value(Value::Null), _) => assert_eq!(bytes, None),
                    (Parameter::Text(own), false) | (Parameter::Binary(own), true) => {
                        assert_eq!(bytes, Some(own))
                    }
                    other => panic!("{other:?} in {body:?}"),
                }
            }
        }
        assert!(refused > 1000, "{refused}");
    }
}
