//! Parses JSON text in one pass. Rows store `jsonb` as text, so every read of a document comes through here.

use super::{DEPTH_MAX, Json, too_deep};
use crate::budget::spend;
use crate::error::{Result, SqlError, state};
use crate::value::Decimal;

struct Parser<'a> {
    text: &'a str,
    offset: usize,
    /// False if it only checks the syntax, and returns placeholders.
    builds: bool,
}

fn invalid(detail: String) -> SqlError {
    SqlError::new(state::INVALID_TEXT_REPRESENTATION, "invalid input syntax for type json").detail(detail)
}

impl<'a> Parser<'a> {
    fn new(text: &'a str, builds: bool) -> Self {
        Self { text, offset: 0, builds }
    }

    fn unexpected(&self) -> SqlError {
        invalid(match self.peek() {
            Some(_) => format!("Unexpected character at byte {}.", self.offset + 1),
            None => "The input string ended unexpectedly.".to_owned(),
        })
    }

    fn peek(&self) -> Option<u8> {
        self.text.as_bytes().get(self.offset).copied()
    }

    fn eat(&mut self, byte: u8) -> bool {
        let is_next = self.peek() == Some(byte);
        self.offset += usize::from(is_next);
        is_next
    }

    /// Skips the bytes that pass a test, and returns their number.
    fn skip(&mut self, test: impl Fn(u8) -> bool) -> usize {
        let count = self.text.as_bytes()[self.offset..].iter().take_while(|byte| test(**byte)).count();
        self.offset += count;
        count
    }

    fn skip_spaces(&mut self) -> &mut Self {
        self.skip(|byte| matches!(byte, b' ' | b'\t' | b'\n' | b'\r'));
        self
    }

    fn expect(&mut self, byte: u8) -> Result<()> {
        if self.skip_spaces().eat(byte) { Ok(()) } else { Err(self.unexpected()) }
    }

    fn document(mut self) -> Result<Json> {
        spend(self.text.len())?;
        let json = self.value(0)?;
        if self.skip_spaces().peek().is_none() { Ok(json) } else { Err(self.unexpected()) }
    }

    /// Consumes an array or an object from its opening bracket on.
    fn list<T>(&mut self, close: u8, item: impl Fn(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        let mut items = Vec::new();
        self.offset += 1;
        if self.skip_spaces().eat(close) {
            return Ok(items);
        }
        loop {
            spend(size_of::<T>())?;
            items.push(item(self)?);
            if !self.skip_spaces().eat(b',') {
                return self.expect(close).map(|()| items);
            }
        }
    }

    fn value(&mut self, depth: usize) -> Result<Json> {
        let inner = |parser: &mut Self| parser.value(depth + 1);
        match (self.skip_spaces().peek(), self.builds) {
            (Some(b'[' | b'{'), _) if depth == DEPTH_MAX => Err(too_deep()),
            (Some(b'['), true) => self.list(b']', inner).map(Json::Array),
            (Some(b'['), false) => self.list(b']', |parser| inner(parser).map(drop)).map(|_| Json::Null),
            (Some(b'{'), true) => {
                self.list(b'}', |parser| Ok((decode(parser.key()?)?, inner(parser)?))).map(Json::object)
            }
            (Some(b'{'), false) => self
                .list(b'}', |parser| parser.key().and_then(|_| inner(parser)).map(drop))
                .map(|_| Json::Null),
            (Some(b'"'), true) => decode(self.string()?).map(Json::Text),
            (Some(b'"'), false) => self.string().map(|_| Json::Null),
            (Some(b'n'), _) => self.keyword("null", Json::Null),
            (Some(b't'), _) => self.keyword("true", Json::Bool(true)),
            (Some(b'f'), _) => self.keyword("false", Json::Bool(false)),
            _ => self.number(),
        }
    }

    /// Consumes a value and returns its text.
    fn raw_value(&mut self) -> Result<&'a str> {
        let start = self.skip_spaces().offset;
        self.value(0)?;
        Ok(&self.text[start..self.offset])
    }

    fn keyword(&mut self, word: &str, json: Json) -> Result<Json> {
        if word.bytes().all(|byte| self.eat(byte)) { Ok(json) } else { Err(self.unexpected()) }
    }

    fn key(&mut self) -> Result<&'a str> {
        let key = self.string()?;
        self.expect(b':').map(|()| key)
    }

    /// Consumes a string, and returns it with its quotes and escapes.
    fn string(&mut self) -> Result<&'a str> {
        self.expect(b'"')?;
        let start = self.offset - 1;
        loop {
            self.skip(|byte| byte >= b' ' && byte != b'"' && byte != b'\\');
            if self.eat(b'"') {
                return Ok(&self.text[start..self.offset]);
            }
            let is_escape = self.eat(b'\\')
                && (b"\"\\/bfnrt".iter().any(|byte| self.eat(*byte))
                    || self.eat(b'u') && self.skip(|byte| byte.is_ascii_hexdigit()) >= 4);
            if !is_escape {
                return Err(self.unexpected());
            }
        }
    }

    fn digits(&mut self) -> Result<()> {
        if self.skip(|byte| byte.is_ascii_digit()) > 0 { Ok(()) } else { Err(self.unexpected()) }
    }

    fn number(&mut self) -> Result<Json> {
        let start = self.offset;
        self.eat(b'-');
        if !self.eat(b'0') {
            self.digits()?;
        }
        if self.eat(b'.') {
            self.digits()?;
        }
        if self.eat(b'e') || self.eat(b'E') {
            self.offset += usize::from(matches!(self.peek(), Some(b'+' | b'-')));
            self.digits()?;
        }
        if !self.builds {
            return Ok(Json::Null);
        }

        let text = &self.text[start..self.offset];
        let number = text.parse::<i64>().ok().map(Decimal::from).or_else(|| Decimal::parse(text));
        let number = number.ok_or_else(|| {
            SqlError::new(state::NUMERIC_VALUE_OUT_OF_RANGE, "the number is too long for jsonb")
        })?;
        spend(number.weight())?;
        Ok(Json::Number(number))
    }
}

/// The content of a quoted string.
fn decode(string: &str) -> Result<String> {
    if string.contains('\\') {
        return serde_json::from_str(string).map_err(|error| invalid(error.to_string()));
    }
    Ok(string[1..string.len() - 1].to_owned())
}

impl Json {
    /// Parses a text.
    ///
    /// # Errors
    /// `22P02` with the reason, `54001` if it is nested too deep.
    pub fn parse(text: &str) -> Result<Self> {
        Parser::new(text, true).document()
    }

    /// Checks the syntax of a `json` value.
    pub fn validate(text: &str) -> Result<()> {
        Parser::new(text, false).document().map(drop)
    }

    /// The scalars, keys and punctuation of a valid text, as written.
    pub fn tokens(text: &str) -> impl Iterator<Item = &str> {
        let mut parser = Parser::new(text, false);
        std::iter::from_fn(move || {
            if !b"[]{}:,".contains(&parser.skip_spaces().peek()?) {
                return parser.raw_value().ok();
            }
            parser.offset += 1;
            Some(&text[parser.offset - 1..parser.offset])
        })
    }

    /// The text of a member of a stored `jsonb` value, whose keys are unique. Later members are not read. None if it is no object.
    pub fn stored_member<'a>(text: &'a str, name: &str) -> Result<Option<&'a str>> {
        let mut parser = Parser::new(text, false);
        if !parser.skip_spaces().eat(b'{') || parser.skip_spaces().eat(b'}') {
            return Ok(None);
        }
        loop {
            let (key, value) = (parser.key()?, parser.raw_value()?);
            let is_escaped = key.bytes().any(|byte| byte == b'\\');
            if if is_escaped { decode(key)? == name } else { key[1..key.len() - 1] == *name } {
                return Ok(Some(value));
            }
            if !parser.skip_spaces().eat(b',') {
                return parser.expect(b'}').map(|()| None);
            }
        }
    }

    /// A valid text as SQL text: a string without its quotes, and none for `null`.
    pub fn unquoted(text: &str) -> Result<Option<String>> {
        match text.trim() {
            "null" => Ok(None),
            string if string.starts_with('"') => decode(string).map(Some),
            other => Ok(Some(other.to_owned())),
        }
    }
}

/// The outermost level of a `json` value. Its parts keep their text, their order and their duplicates.
pub enum JsonParts<'a> {
    Object(Vec<(String, &'a str)>),
    Array(Vec<&'a str>),
    Scalar,
}

impl<'a> JsonParts<'a> {
    pub fn of(text: &'a str) -> Result<Self> {
        spend(text.len())?;
        let mut parser = Parser::new(text, false);
        Ok(match parser.skip_spaces().peek() {
            Some(b'[') => Self::Array(parser.list(b']', Parser::raw_value)?),
            Some(b'{') => {
                Self::Object(parser.list(b'}', |parser| Ok((decode(parser.key()?)?, parser.raw_value()?)))?)
            }
            _ => Self::Scalar,
        })
    }

    /// The last member of that name.
    pub fn member(&self, name: &str) -> Option<&'a str> {
        let Self::Object(members) = self else { return None };
        members.iter().rfind(|(other, _)| other == name).map(|(_, text)| *text)
    }

    /// The element at an index. A negative index counts from the end.
    pub fn element(&self, number: i64) -> Option<&'a str> {
        let Self::Array(elements) = self else { return None };
        let at = if number < 0 { number + elements.len() as i64 } else { number };
        elements.get(usize::try_from(at).ok()?).copied()
    }
}
