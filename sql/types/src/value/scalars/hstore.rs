//! `hstore`.

use crate::budget::reserve;
use crate::data_types::Type;
use crate::error::{Result, SqlError, state};
use crate::value::{Json, Scalar, binary, size, write_json_string};
use std::sync::Arc;

/// A key and its value, which may be NULL.
type Pair = (Arc<str>, Option<Arc<str>>);

/// The memory of a pair, beside its text.
const PAIR_BYTES: usize = 64;

/// Pairs with distinct keys. As in PostgreSQL, shorter keys come first.
#[derive(Debug, Default)]
pub struct Hstore(Vec<Pair>);

impl FromIterator<Pair> for Hstore {
    /// Of pairs with equal keys, the first is kept.
    fn from_iter<I: IntoIterator<Item = Pair>>(pairs: I) -> Self {
        let mut pairs = Vec::from_iter(pairs);
        pairs.sort_by(|(left, _), (right, _)| (left.len(), left).cmp(&(right.len(), right)));
        pairs.dedup_by(|(later, _), (earlier, _)| later == earlier);
        Self(pairs)
    }
}

fn is_json_number(text: &str) -> bool {
    text.starts_with(|first: char| first == '-' || first.is_ascii_digit())
        && text.ends_with(|last: char| last.is_ascii_digit())
        && matches!(Json::parse(text), Ok(Json::Number(_)))
}

impl Hstore {
    pub fn pairs(&self) -> &[Pair] {
        &self.0
    }

    pub fn get(&self, key: &str) -> Option<&Pair> {
        self.0.get(self.0.binary_search_by(|(own, _)| (own.len(), &**own).cmp(&(key.len(), key))).ok()?)
    }

    pub fn contains(&self, pair: &Pair) -> bool {
        self.get(&pair.0) == Some(pair)
    }

    /// The text of a JSON object. If it `is_loose`, values that look like numbers or booleans become those.
    pub fn json_text(&self, is_loose: bool) -> String {
        let mut out = String::from("{");
        for (at, (key, value)) in self.0.iter().enumerate() {
            out.extend((at > 0).then_some(", "));
            write_json_string(key, &mut out);
            out += ": ";
            match value.as_deref() {
                None => out += "null",
                Some("t") if is_loose => out += "true",
                Some("f") if is_loose => out += "false",
                Some(text) if is_loose && is_json_number(text) => out += text,
                Some(text) => write_json_string(text, &mut out),
            }
        }
        out + "}"
    }

    /// Each key, followed by its value.
    fn strings(&self) -> impl Iterator<Item = Option<&str>> {
        self.0.iter().flat_map(|(key, value)| [Some(&**key), value.as_deref()])
    }
}

/// Takes a quoted string, or a word that ends before white space or `delimiter`. Also returns whether it was quoted.
fn take_string(rest: &mut &str, delimiter: char) -> Option<(String, bool)> {
    let input = rest.trim_ascii_start();
    let is_quoted = input.starts_with('"');
    let (mut characters, mut string) = (input[usize::from(is_quoted)..].chars(), String::new());
    loop {
        *rest = characters.as_str();
        let may_end = !is_quoted && !string.is_empty();
        match characters.next() {
            Some('\\') => string.push(characters.next()?),
            Some('"') if is_quoted => {
                *rest = characters.as_str();
                return Some((string, true));
            }
            next if may_end && next.is_none_or(|next| next == delimiter || next.is_ascii_whitespace()) => {
                return Some((string, false));
            }
            next => string.push(next?),
        }
    }
}

fn take_pair(rest: &mut &str) -> Option<Pair> {
    if rest.starts_with('=') {
        return None;
    }
    let (key, _) = take_string(rest, '=')?;
    *rest = rest.trim_ascii_start().strip_prefix("=>")?;
    let (value, is_quoted) = take_string(rest, ',')?;
    *rest = rest.trim_ascii_start();
    if !rest.is_empty() {
        *rest = rest.strip_prefix(',')?.trim_ascii_start();
    }
    Some((key.into(), (is_quoted || !value.eq_ignore_ascii_case("null")).then(|| value.into())))
}

fn take_length(bytes: &mut &[u8]) -> Result<i32> {
    let (length, rest) = bytes.split_first_chunk().ok_or_else(|| binary::invalid(Type::Hstore))?;
    *bytes = rest;
    Ok(i32::from_be_bytes(*length))
}

fn take_sized(bytes: &mut &[u8]) -> Result<Option<Arc<str>>> {
    let Ok(length) = usize::try_from(take_length(bytes)?) else { return Ok(None) };
    Ok(Some(binary::utf8(bytes.split_off(..length).ok_or_else(|| binary::invalid(Type::Hstore))?)?.into()))
}

impl Scalar for Hstore {
    const TYPE: Type = Type::Hstore;

    fn parse(text: &str) -> Result<Self> {
        let (mut rest, mut pairs) = (text.trim_ascii_start(), Vec::new());
        while !rest.is_empty() {
            pairs.push(take_pair(&mut rest).ok_or_else(|| {
                SqlError::new(
                    state::SYNTAX_ERROR,
                    format!("syntax error in hstore at position {}", text.len() - rest.len()),
                )
            })?);
            reserve(PAIR_BYTES).and(size::check(pairs.len() * PAIR_BYTES))?;
        }
        Ok(pairs.into_iter().collect())
    }

    fn text(&self) -> String {
        let quoted = |text: &str| format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""));
        let pair = |(key, value): &Pair| {
            format!("{}=>{}", quoted(key), value.as_deref().map_or_else(|| "NULL".to_owned(), quoted))
        };
        self.0.iter().map(pair).collect::<Vec<_>>().join(", ")
    }

    fn read_binary(mut bytes: &[u8]) -> Result<Self> {
        let invalid = || binary::invalid(Self::TYPE);
        let count = usize::try_from(take_length(&mut bytes)?).map_err(|_| invalid())?;
        size::check(count.min(bytes.len()) * PAIR_BYTES)?;
        let mut pairs = Vec::new();
        for _ in 0..count {
            pairs.push((take_sized(&mut bytes)?.ok_or_else(invalid)?, take_sized(&mut bytes)?));
        }
        if bytes.is_empty() { Ok(pairs.into_iter().collect()) } else { Err(invalid()) }
    }

    fn write_binary(&self, out: &mut Vec<u8>) {
        out.extend((self.0.len() as u32).to_be_bytes());
        for string in self.strings() {
            out.extend(string.map_or(-1, |string| string.len() as i32).to_be_bytes());
            out.extend(string.unwrap_or_default().as_bytes());
        }
    }

    /// PostgreSQL sorts by all strings joined together, and then by their number and lengths.
    fn write_key(&self, out: &mut Vec<u8>) {
        out.extend(self.strings().flatten().flat_map(str::bytes).chain([0]));
        out.extend((self.0.len() as u32).to_be_bytes());
        out.extend(
            self.strings()
                .flat_map(|string| string.map_or(1, |string| 2 * string.len() as u32).to_be_bytes()),
        );
    }

    fn weight(&self) -> usize {
        self.0.len() * PAIR_BYTES + self.strings().flatten().map(str::len).sum::<usize>()
    }
}
