//! Parses the text and CSV formats of `COPY`.
//!
//! Lines end with LF, CRLF or CR. As in PostgreSQL the first line decides, but LF and CRLF may be mixed.

use super::{CopyIn, Format, ROW_BYTES_MAX};
use memchr::{memchr_iter, memchr3};
use std::borrow::Cow;
use trandb_sql_expr::functions::{Environment, cast, fit};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Value, from_text};

/// How the lines of a file end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LineEnd {
    /// With or without a carriage return before it.
    LineFeed,
    CarriageReturn,
}

/// The fields of a line; none for NULL.
type Fields<'l> = Vec<Option<Cow<'l, str>>>;

fn malformed(message: impl Into<String>) -> SqlError {
    SqlError::new(state::BAD_COPY_FILE_FORMAT, message)
}

fn utf8(bytes: &[u8]) -> Result<&str> {
    std::str::from_utf8(bytes).ok().filter(|text| !text.contains('\0')).ok_or_else(|| {
        SqlError::new(state::CHARACTER_NOT_IN_REPERTOIRE, "invalid byte sequence for encoding \"UTF8\"")
    })
}

/// The value of an OID alias type is a name in the catalog.
fn parse_field(field: &str, ty: Type, objects: &Environment) -> Result<Value> {
    let element = if let Type::Array(element) = ty { *element } else { ty };
    match element.is_catalog_name() {
        true => cast(Value::text(field), Type::Text, ty, Modifier::NONE, false, Some(objects)),
        false => from_text(field, ty),
    }
}

impl CopyIn {
    /// Returns the rows that are complete.
    pub(super) fn take_text(
        &mut self,
        bytes: &[u8],
        is_last: bool,
        objects: &Environment,
    ) -> Result<Vec<Vec<Value>>> {
        self.buffer.extend(bytes);
        let buffer = std::mem::take(&mut self.buffer);
        let mut rest = &buffer[..];
        let (mut rows, mut fields) = (Vec::new(), Vec::new());
        while !rest.is_empty() && !self.is_over {
            let (line, after) = rest.split_at(self.format.line_length(rest));
            let (line_end, after) = match after {
                // A line feed may follow in the next message.
                [] | [b'\r'] if !is_last => break,
                [] | [b'\r'] => (None, &[][..]),
                [b'\r', b'\n', after @ ..] | [b'\n', after @ ..] => (Some(LineEnd::LineFeed), after),
                [_, after @ ..] => (Some(LineEnd::CarriageReturn), after),
            };
            rest = after;
            self.line += 1;
            rows.extend(
                self.parse_line(line, line_end, &mut fields, objects).map_err(|error| self.place(error))?,
            );
        }
        if self.is_over {
            rest = &[];
        }
        if rest.len() > ROW_BYTES_MAX {
            return Err(self.place(Self::too_large()));
        }
        self.buffer = rest.to_vec();
        Ok(rows)
    }

    /// None for the header and the end marker. `fields` is only a reusable buffer.
    fn parse_line<'l>(
        &mut self,
        line: &'l [u8],
        line_end: Option<LineEnd>,
        fields: &mut Fields<'l>,
        objects: &Environment,
    ) -> Result<Option<Vec<Value>>> {
        if line == b"\\." {
            self.is_over = true;
            return Ok(None);
        }
        if let Some(found) = line_end
            && found != *self.line_end.get_or_insert(found)
        {
            let how = if self.format.is_csv { "unquoted" } else { "literal" };
            let what = if found == LineEnd::LineFeed { "newline" } else { "carriage return" };
            return Err(malformed(format!("{how} {what} found in data")));
        }
        let line = utf8(line)?;
        let is_header = self.format.has_header && self.line == 1;
        if is_header && !self.format.checks_header {
            return Ok(None);
        }

        fields.clear();
        match self.format.is_csv {
            _ if self.places.is_empty() && line.is_empty() => {}
            true => self.format.csv_fields(line, fields)?,
            false => self.format.text_fields(line, fields)?,
        }
        if let Some(missing) = self.places.get(fields.len()) {
            return Err(malformed(format!(
                "missing data for column \"{}\"",
                self.change.table.columns[*missing].name
            )));
        }
        if fields.len() > self.places.len() {
            return Err(malformed("extra data after last expected column"));
        }
        if is_header {
            let names = self.places.iter().map(|place| &self.change.table.columns[*place].name);
            return match names
                .zip(fields.iter())
                .find(|(name, field)| field.as_deref() != Some(name.as_str()))
            {
                Some((name, _)) => {
                    Err(malformed(format!("column name mismatch in header line: expected \"{name}\"")))
                }
                None => Ok(None),
            };
        }
        let mut row = Vec::with_capacity(self.change.table.columns.len());
        for (field, place) in fields.iter().zip(&self.places) {
            let column = &self.change.table.columns[*place];
            let ty = column.ty();
            let value = field.as_deref().map_or(Ok(Value::Null), |field| parse_field(field, ty, objects))?;
            row.push(if column.modifier < 0 { value } else { fit(value, ty, column.modifier(), false)? });
        }
        Ok(Some(row))
    }
}

impl Format {
    /// Bytes before the first line end that is neither quoted nor escaped.
    fn line_length(&self, bytes: &[u8]) -> usize {
        let (quote, escape) = (self.quote as u8, self.escape as u8);
        let special = if self.is_csv { quote } else { b'\\' };
        let (mut is_quoted, mut at) = (false, memchr3(b'\n', b'\r', special, bytes).unwrap_or(bytes.len()));
        while let Some(&byte) = bytes.get(at) {
            let is_escape = match self.is_csv {
                true => is_quoted && byte == escape && escape != quote,
                false => byte == b'\\',
            };
            match byte {
                _ if is_escape => at += 1,
                b'\n' | b'\r' if !is_quoted => return at,
                _ => is_quoted ^= self.is_csv && byte == quote,
            }
            at += 1;
        }
        bytes.len()
    }

    /// The fields of a line without quotes and escapes. The delimiter can have several bytes.
    fn split<'l>(&self, line: &'l str) -> impl Iterator<Item = &'l str> {
        let (delimiter, mut start) = (self.delimiter, 0);
        let first_byte = delimiter.encode_utf8(&mut [0; 4]).as_bytes()[0];
        let ends = memchr_iter(first_byte, line.as_bytes())
            .filter(move |at| delimiter.is_ascii() || line[*at..].starts_with(delimiter));
        ends.chain([line.len()])
            .map(move |end| &line[std::mem::replace(&mut start, end + delimiter.len_utf8())..end])
    }

    fn text_fields<'l>(&self, line: &'l str, fields: &mut Fields<'l>) -> Result<()> {
        if !line.contains('\\') {
            fields.extend(self.split(line).map(|raw| (raw != self.null).then_some(Cow::Borrowed(raw))));
            return Ok(());
        }
        let mut is_escaped = false;
        let is_delimiter = |character: char| {
            let is_delimiter = !is_escaped && character == self.delimiter;
            is_escaped = !is_escaped && character == '\\';
            is_delimiter
        };
        for raw in line.split(is_delimiter) {
            fields.push((raw != self.null).then(|| unescape(raw)).transpose()?);
        }
        Ok(())
    }

    fn csv_fields<'l>(&self, line: &'l str, fields: &mut Fields<'l>) -> Result<()> {
        let Self { delimiter, quote, escape, null, .. } = self;
        if !line.contains(*quote) {
            let field = |(at, raw): (usize, &'l str)| {
                (raw != null || self.force_not_null.contains(at)).then_some(Cow::Borrowed(raw))
            };
            fields.extend(self.split(line).enumerate().map(field));
            return Ok(());
        }
        let (mut field, mut is_quoted, mut was_quoted) = (String::new(), false, false);
        let mut characters = line.chars().peekable();
        loop {
            let next = characters.next();
            if is_quoted
                && next == Some(*escape)
                && let Some(escaped) =
                    characters.next_if(|following| following == quote || following == escape)
            {
                field.push(escaped);
                continue;
            }
            match next {
                Some(character) if character == *quote => {
                    is_quoted = !is_quoted;
                    was_quoted = true;
                }
                Some(character) if is_quoted || character != *delimiter => field.push(character),
                None if is_quoted => return Err(malformed("unterminated CSV quoted field")),
                end => {
                    let may_be_null = if was_quoted {
                        self.force_null.contains(fields.len())
                    } else {
                        !self.force_not_null.contains(fields.len())
                    };
                    let is_null = may_be_null && field == *null;
                    let field = std::mem::take(&mut field);
                    fields.push((!is_null).then_some(field.into()));
                    was_quoted = false;
                    if end.is_none() {
                        return Ok(());
                    }
                }
            }
        }
    }
}

/// Resolves the backslash sequences of a field in the text format.
fn unescape(raw: &str) -> Result<Cow<'_, str>> {
    if !raw.contains('\\') {
        return Ok(Cow::Borrowed(raw));
    }
    let mut out = Vec::with_capacity(raw.len());
    let mut rest = raw.as_bytes();
    loop {
        let (byte, after) = match rest {
            [] | [b'\\'] => return utf8(&out).map(|text| Cow::Owned(text.to_owned())),
            [b'\\', b'0'..=b'7', ..] => number(&rest[1..], 8, 3),
            [b'\\', b'x', digit, ..] if digit.is_ascii_hexdigit() => number(&rest[2..], 16, 2),
            [b'\\', b'n', after @ ..] => (b'\n', after),
            [b'\\', b'r', after @ ..] => (b'\r', after),
            [b'\\', b't', after @ ..] => (b'\t', after),
            [b'\\', b'b', after @ ..] => (0x08, after),
            [b'\\', b'f', after @ ..] => (0x0c, after),
            [b'\\', b'v', after @ ..] => (0x0b, after),
            [b'\\', byte, after @ ..] | [byte, after @ ..] => (*byte, after),
        };
        out.push(byte);
        rest = after;
    }
}

/// The low byte of the number at the start of `bytes`, and the bytes after it.
fn number(bytes: &[u8], radix: u32, digits_max: usize) -> (u8, &[u8]) {
    let digits = bytes.iter().take(digits_max).map_while(|&byte| char::from(byte).to_digit(radix));
    let (value, count) = digits.fold((0, 0), |(value, count), digit| (value * radix + digit, count + 1));
    (value as u8, &bytes[count..])
}
