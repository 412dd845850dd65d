//! JSON lines: `{"key": "k", "value": "v"}`. Also read: an array of such objects, as `scan -o json` prints it, and indented objects.

use super::super::failure::{CORRUPT, IO};
use super::super::output::unhex;
use super::{Decoded, Fault, ROW_BYTES_MAX, ReadRows, Row, expiry_ms, lifetime_of};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Deserializer, Value};
use std::io::{self, BufRead};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Object {
    key: Option<String>,
    key_base64: Option<String>,
    key_hex: Option<String>,
    value: Option<Value>,
    value_base64: Option<String>,
    value_hex: Option<String>,
    expires_ms: Option<u64>,
    /// Printed by `scan`. Every write gets a new version.
    #[serde(rename = "version")]
    _version: Option<IgnoredAny>,
}

impl Object {
    /// `text` is the object's source text.
    fn into_row(self, text: &[u8]) -> Result<Row, String> {
        // Beside `key_hex`, `scan` prints an escaped form as `key`.
        let key = self.key.filter(|_| self.key_hex.is_none()).map(Bytes::from);
        let value = self.value.map(|value| match value {
            Value::String(value) => Bytes::from(value),
            _ => Bytes::copy_from_slice(raw_value(text).expect("the object has been parsed")),
        });
        Ok(Row {
            key: one_of("key", key, self.key_base64, self.key_hex)?,
            value: one_of("value", value, self.value_base64, self.value_hex)?,
            lifetime: self.expires_ms.map(lifetime_of).transpose()?,
        })
    }
}

/// The bytes of a field that has exactly one of its three forms.
fn one_of(
    name: &str,
    plain: Option<Bytes>,
    base64: Option<String>,
    hex: Option<String>,
) -> Result<Bytes, String> {
    match (plain, base64, hex) {
        (Some(bytes), None, None) => Ok(bytes),
        (None, Some(encoded), None) => BASE64_STANDARD
            .decode(encoded)
            .map(Bytes::from)
            .map_err(|error| format!("`{name}_base64`: {error}")),
        (None, None, Some(encoded)) => unhex(&encoded).map_err(|why| format!("`{name}_hex`: {why}")),
        (None, None, None) => Err(format!("neither `{name}` nor `{name}_base64`")),
        (Some(_), Some(_), _) => Err(format!("both `{name}` and `{name}_base64`")),
        (_, _, Some(_)) => Err(format!("both `{name}_hex` and another form of the {name}")),
    }
}

/// The text of an object's member `value`. Printing the parsed value would round numbers and reorder members.
fn raw_value(object: &[u8]) -> Option<&[u8]> {
    let mut rest = object;
    loop {
        // Each step skips one of `{`, `,` and `:`.
        rest = rest.trim_ascii_start().get(1..)?;
        let mut names = Deserializer::from_slice(rest).into_iter::<String>();
        let name = names.next()?.ok()?;
        rest = rest[names.byte_offset()..].trim_ascii_start().get(1..)?;
        let mut values = Deserializer::from_slice(rest).into_iter::<IgnoredAny>();
        values.next()?.ok()?;
        let (value, after) = rest.split_at(values.byte_offset());
        if name == "value" {
            return Some(value.trim_ascii());
        }
        rest = after;
    }
}

/// Reads JSON.
pub(crate) struct JsonRows {
    input: Decoded,
    /// The text of the current object.
    buffer: Vec<u8>,
    /// The line on which the current object begins.
    line: u64,
    line_ends: u64,
    bytes: u64,
    in_array: bool,
    ended: bool,
}

impl JsonRows {
    pub(crate) fn new(input: Decoded) -> Self {
        Self { input, buffer: Vec::new(), line: 0, line_ends: 0, bytes: 0, in_array: false, ended: false }
    }

    fn fault(&self, fatal: Option<u8>, why: impl Into<String>) -> Fault {
        Fault { line: self.line, why: why.into(), fatal }
    }

    fn peek(&mut self) -> Result<Option<u8>, Fault> {
        let next = self.input.fill_buf().map(|bytes| bytes.first().copied());
        next.map_err(|error| self.fault(Some(IO), error.to_string()))
    }

    fn advance(&mut self, byte: u8) {
        self.input.consume(1);
        self.bytes += 1;
        self.line_ends += u64::from(byte == b'\n');
    }

    /// Reads the next object into the buffer; false at the end of the file.
    fn read(&mut self) -> Result<bool, Fault> {
        self.buffer.clear();
        loop {
            self.line = self.line_ends + 1;
            let Some(byte) = self.peek()? else {
                return if self.in_array { Err(self.truncated()) } else { Ok(false) };
            };
            match (byte, self.in_array) {
                (b' ' | b'\t' | b'\r' | b'\n', _) | (b',', true) => {}
                (b'[', false) | (b']', true) => self.in_array = !self.in_array,
                (b'{', true) => return self.read_to_close(0).map(|()| true),
                (_, true) => {
                    return Err(self.fault(Some(CORRUPT), "an element of the array is not an object"));
                }
                (_, false) => return self.read_line().map(|()| true),
            }
            self.advance(byte);
        }
    }

    /// Reads up to the next LF or CR, neither of which can be part of a JSON string.
    fn read_line(&mut self) -> Result<(), Fault> {
        while self.peek()?.is_some_and(|byte| !is_line_end(&byte)) {
            let buffered = self.input.buffer();
            let length = buffered.iter().position(is_line_end).unwrap_or(buffered.len());
            self.buffer.extend_from_slice(&buffered[..length]);
            self.input.consume(length);
            self.bytes += length as u64;
            self.check_size()?;
        }
        if self.buffer.trim_ascii() == b"{" {
            return self.read_to_close(1);
        }
        Ok(())
    }

    /// Reads on until all braces are closed, of which `depth` are open already.
    fn read_to_close(&mut self, mut depth: usize) -> Result<(), Fault> {
        let (mut in_string, mut is_escaped) = (false, false);
        loop {
            let byte = self.peek()?.ok_or_else(|| self.truncated())?;
            self.advance(byte);
            self.buffer.push(byte);
            self.check_size()?;
            match byte {
                _ if is_escaped => is_escaped = false,
                b'\\' => is_escaped = in_string,
                b'"' => in_string = !in_string,
                b'{' if !in_string => depth += 1,
                b'}' if !in_string && depth == 1 => return Ok(()),
                b'}' if !in_string => depth -= 1,
                _ => {}
            }
        }
    }

    fn check_size(&self) -> Result<(), Fault> {
        match self.buffer.len() as u64 >= ROW_BYTES_MAX {
            true => Err(self.fault(Some(CORRUPT), format!("a row of more than {} MiB", ROW_BYTES_MAX >> 20))),
            false => Ok(()),
        }
    }

    fn truncated(&self) -> Fault {
        self.fault(Some(CORRUPT), "the file ends within an array or an object")
    }
}

impl ReadRows for JsonRows {
    fn next(&mut self) -> Option<Result<Row, Fault>> {
        if self.ended {
            return None;
        }
        let read = self.read();
        self.ended = read != Ok(true);
        match read {
            Ok(true) => Some(parse(&self.buffer).map_err(|why| self.fault(None, why))),
            Ok(false) => None,
            Err(fault) => Some(Err(fault)),
        }
    }

    fn line(&self) -> u64 {
        self.line
    }

    fn bytes(&self) -> u64 {
        self.bytes
    }
}

fn is_line_end(byte: &u8) -> bool {
    matches!(byte, b'\n' | b'\r')
}

fn parse(text: &[u8]) -> Result<Row, String> {
    if std::str::from_utf8(text).is_err() {
        return Err("the text is not UTF-8: save the file as UTF-8".to_owned());
    }
    let object: Object = serde_json::from_slice(text).map_err(|error| {
        // Each object is a document to the parser, so its line numbers are not those of the file.
        let why = error.to_string();
        let why = why.rsplit_once(" at line ").map_or(why.as_str(), |(why, _)| why);
        format!("{why} at character {}", error.column())
    })?;
    object.into_row(text)
}

/// Appends rows as lines.
pub(super) fn write(rows: &[Row], out: &mut Vec<u8>) -> io::Result<()> {
    use io::Write;
    for row in rows {
        for (start, bytes) in [("{\"key", &row.key), (",\"value", &row.value)] {
            out.extend_from_slice(start.as_bytes());
            match std::str::from_utf8(bytes) {
                Ok(text) => {
                    out.extend_from_slice(b"\":");
                    serde_json::to_writer(&mut *out, text)?;
                }
                Err(_) => write!(out, "_base64\":\"{}\"", BASE64_STANDARD.encode(bytes))?,
            }
        }
        if let Some(ms) = expiry_ms(row) {
            write!(out, ",\"expires_ms\":{ms}")?;
        }
        out.extend_from_slice(b"}\n");
    }
    Ok(())
}
