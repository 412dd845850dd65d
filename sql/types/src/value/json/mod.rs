//! Values of `jsonb`. Numbers keep all their digits, and the members of an object are sorted and unique.

mod parser;

pub use parser::JsonParts;

use super::Decimal;
use crate::budget::{STEP, spend};
use crate::error::{Result, SqlError, state};
use std::cmp::Ordering;
use std::fmt;

/// The nesting limit of arrays and objects, because all code that walks a document recurses. Beyond it: `54001`.
const DEPTH_MAX: usize = 1000;

/// A value of `jsonb`.
#[derive(Debug, Clone, PartialEq)]
pub enum Json {
    /// `null`
    Null,
    /// `true` or `false`
    Bool(bool),
    /// A number.
    Number(Decimal),
    /// A text.
    Text(String),
    /// An array.
    Array(Vec<Json>),
    /// An object. Shorter keys sort first.
    Object(Vec<(String, Json)>),
}

impl Json {
    /// The nesting depth of its arrays and objects.
    pub(crate) fn depth(&self) -> usize {
        match self {
            Self::Array(elements) => 1 + elements.iter().map(Self::depth).max().unwrap_or(0),
            Self::Object(members) => 1 + members.iter().map(|(_, value)| value.depth()).max().unwrap_or(0),
            _ => 0,
        }
    }

    /// Refuses a document that could not be read again.
    pub fn check_depth(&self) -> Result<()> {
        if self.depth() <= DEPTH_MAX { Ok(()) } else { Err(too_deep()) }
    }

    /// An object of these members. Of those with the same name the last one counts.
    pub fn object(members: Vec<(String, Self)>) -> Self {
        if members.is_sorted_by(|(left, _), (right, _)| by_length(left, right).is_lt()) {
            return Self::Object(members);
        }
        let mut sorted: Vec<(String, Self)> = members;
        sorted.sort_by(|(left, _), (right, _)| by_length(left, right));
        let mut unique: Vec<(String, Self)> = Vec::with_capacity(sorted.len());
        for member in sorted {
            match unique.last_mut() {
                Some(last) if last.0 == member.0 => *last = member,
                _ => unique.push(member),
            }
        }
        Self::Object(unique)
    }

    /// The member of that name.
    pub fn member(&self, name: &str) -> Option<&Self> {
        let Self::Object(members) = self else { return None };
        let at = members.binary_search_by(|(other, _)| by_length(other, name)).ok()?;
        Some(&members[at].1)
    }

    /// The element at an index. A negative index counts from the end.
    pub fn element(&self, number: i64) -> Option<&Self> {
        let Self::Array(elements) = self else { return None };
        let at = if number < 0 { number + elements.len() as i64 } else { number };
        elements.get(usize::try_from(at).ok()?)
    }

    /// The value at a path of keys and indexes.
    pub fn at_path<'a>(&self, path: impl IntoIterator<Item = &'a str>) -> Option<&Self> {
        path.into_iter().try_fold(self, |json, step| match json {
            Self::Object(_) => json.member(step),
            Self::Array(_) => json.element(step.parse().ok()?),
            _ => None,
        })
    }

    /// The operator `@>`: whether it contains `other` at the same paths. The order of array elements does not matter.
    pub fn contains(&self, other: &Self) -> bool {
        match self {
            // Only at the top level does an array contain a bare scalar.
            Self::Array(elements) if other.is_scalar() => {
                elements.iter().any(|element| element.includes(other))
            }
            _ => self.includes(other),
        }
    }

    fn includes(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Object(_), Self::Object(wanted)) => wanted
                .iter()
                .all(|(name, wanted)| self.member(name).is_some_and(|found| found.includes(wanted))),
            (Self::Array(found), Self::Array(wanted)) => {
                // After a refusal the result does not matter, because the statement ends.
                let may_go_on = || spend(found.len() * STEP).is_ok();
                wanted.iter().all(|wanted| may_go_on() && found.iter().any(|found| found.includes(wanted)))
            }
            (found, wanted) => found.compare(wanted).is_eq(),
        }
    }

    /// Whether it is neither an array nor an object.
    pub fn is_scalar(&self) -> bool {
        !matches!(self, Self::Array(_) | Self::Object(_))
    }

    /// The content of a string.
    pub fn as_str(&self) -> Option<&str> {
        if let Self::Text(text) = self { Some(text) } else { None }
    }

    /// The strings that the operator `?` finds.
    pub fn top_level_keys(&self) -> Vec<&str> {
        match self {
            Self::Object(members) => members.iter().map(|(name, _)| name.as_str()).collect(),
            Self::Array(elements) => elements.iter().filter_map(Self::as_str).collect(),
            scalar => scalar.as_str().into_iter().collect(),
        }
    }

    /// Appends bytes in the order of [`Self::compare`]. Indexes store them.
    pub fn write_key(&self, out: &mut Vec<u8>) {
        // UTF-8 has no byte 0xff, so adding one frees zero for the terminator.
        let write_string =
            |text: &str, out: &mut Vec<u8>| out.extend(text.bytes().map(|byte| byte + 1).chain([0]));
        out.push(self.rank());
        match self {
            Self::Null => {}
            Self::Bool(value) => out.push(u8::from(*value)),
            Self::Text(text) => write_string(text, out),
            Self::Number(number) if number.is_zero() => out.push(1),
            Self::Number(number) => {
                let ((weight, groups), mask) =
                    (number.groups(), if number.signum() < 0 { u16::MAX } else { 0 });
                let words = [weight as u16 ^ 0x8000]
                    .into_iter()
                    .chain(groups.iter().map(|group| group + 1))
                    .chain([0]);
                out.push((number.signum() + 1) as u8);
                out.extend(words.flat_map(|word| (word ^ mask).to_be_bytes()));
            }
            Self::Array(elements) => {
                out.extend((elements.len() as u32).to_be_bytes());
                elements.iter().for_each(|element| element.write_key(out));
            }
            Self::Object(members) => {
                out.extend((members.len() as u32).to_be_bytes());
                for (name, value) in members {
                    write_string(name, out);
                    value.write_key(out);
                }
            }
        }
    }

    /// Its type, as `jsonb_typeof` returns it.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Null => "null",
            Self::Bool(_) => "boolean",
            Self::Number(_) => "number",
            Self::Text(_) => "string",
            Self::Array(_) => "array",
            Self::Object(_) => "object",
        }
    }

    /// Its approximate size in bytes.
    pub fn weight(&self) -> usize {
        size_of::<Self>()
            + match self {
                Self::Null | Self::Bool(_) => 0,
                Self::Number(number) => number.weight(),
                Self::Text(text) => text.len(),
                Self::Array(elements) => elements.iter().map(Self::weight).sum(),
                Self::Object(members) => {
                    members.iter().map(|(name, value)| 24 + name.len() + value.weight()).sum()
                }
            }
    }

    /// Converts it to SQL text: a string without its quotes, and `None` for `null`.
    pub fn to_plain_text(&self) -> Option<String> {
        match self {
            Self::Null => None,
            Self::Text(text) => Some(text.clone()),
            other => Some(other.to_string()),
        }
    }

    fn rank(&self) -> u8 {
        match self {
            Self::Null => 0,
            Self::Text(_) => 1,
            Self::Number(_) => 2,
            Self::Bool(_) => 3,
            Self::Array(_) => 4,
            Self::Object(_) => 5,
        }
    }

    /// PostgreSQL's order of `jsonb`.
    pub fn compare(&self, other: &Self) -> Ordering {
        match (self, other) {
            (Self::Bool(left), Self::Bool(right)) => left.cmp(right),
            (Self::Number(left), Self::Number(right)) => left.cmp(right),
            (Self::Text(left), Self::Text(right)) => left.cmp(right),
            (Self::Array(left), Self::Array(right)) => left.len().cmp(&right.len()).then_with(|| {
                left.iter()
                    .zip(right)
                    .map(|(left, right)| left.compare(right))
                    .find(|order| order.is_ne())
                    .unwrap_or(Ordering::Equal)
            }),
            (Self::Object(left), Self::Object(right)) => left.len().cmp(&right.len()).then_with(|| {
                let pairs = left.iter().zip(right);
                pairs
                    .map(|(left, right)| left.0.cmp(&right.0).then_with(|| left.1.compare(&right.1)))
                    .find(|order| order.is_ne())
                    .unwrap_or(Ordering::Equal)
            }),
            _ => self.rank().cmp(&other.rank()),
        }
    }
}

fn too_deep() -> SqlError {
    SqlError::new(state::STATEMENT_TOO_COMPLEX, format!("JSON is nested more than {DEPTH_MAX} deep"))
}

fn by_length(left: &str, right: &str) -> Ordering {
    left.len().cmp(&right.len()).then_with(|| left.cmp(right))
}

/// Writes a text with its quotes.
pub fn write_text(text: &str, out: &mut String) {
    out.push('"');
    for character in text.chars() {
        match character {
            '"' => out.push_str("\\\""),
            '\\' => out.push_str("\\\\"),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            '\u{8}' => out.push_str("\\b"),
            '\u{c}' => out.push_str("\\f"),
            control if control < ' ' => *out += &format!("\\u{:04x}", u32::from(control)),
            other => out.push(other),
        }
    }
    out.push('"');
}

fn write_quoted(text: &str, out: &mut impl fmt::Write) -> fmt::Result {
    if text.bytes().any(|byte| byte < b' ' || byte == b'"' || byte == b'\\') {
        let mut escaped = String::with_capacity(text.len() + 2);
        write_text(text, &mut escaped);
        return out.write_str(&escaped);
    }
    out.write_char('"')?;
    out.write_str(text)?;
    out.write_char('"')
}

impl Json {
    pub(super) fn write_to(&self, out: &mut impl fmt::Write) -> fmt::Result {
        match self {
            Self::Null => out.write_str("null"),
            Self::Bool(value) => out.write_str(if *value { "true" } else { "false" }),
            Self::Number(number) => number.write(out),
            Self::Text(text) => write_quoted(text, out),
            Self::Array(elements) => {
                out.write_char('[')?;
                for (number, element) in elements.iter().enumerate() {
                    if number > 0 {
                        out.write_str(", ")?;
                    }
                    element.write_to(out)?;
                }
                out.write_char(']')
            }
            Self::Object(members) => {
                out.write_char('{')?;
                for (number, (name, value)) in members.iter().enumerate() {
                    if number > 0 {
                        out.write_str(", ")?;
                    }
                    write_quoted(name, out)?;
                    out.write_str(": ")?;
                    value.write_to(out)?;
                }
                out.write_char('}')
            }
        }
    }
}

impl fmt::Display for Json {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write_to(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_are_sorted_and_digits_are_preserved() {
        let json = Json::parse(r#"{"bb": 1.10, "a": [1, 2e3, "x\u00e4\n"], "bb": 12345678901234567890123}"#);
        let text = r#"{"a": [1, 2000, "xä\n"], "bb": 12345678901234567890123}"#;
        assert_eq!(json.expect("is one").to_string(), text);
        assert_eq!(Json::parse("{").expect_err("not closed").state(), "22P02");
    }

    #[test]
    fn containment_respects_structure() {
        let json = |text| Json::parse(text).expect("is one");
        assert!(json(r#"{"a": [1, 2, {"b": 3}], "c": 4}"#).contains(&json(r#"{"a": [{"b": 3}, 1]}"#)));
        assert!(!json(r#"{"a": 1}"#).contains(&json(r#"{"b": 1}"#)));
        assert!(json("[1, 2]").contains(&json("2")));
        assert!(json("1").contains(&json("1.0")));
    }
}
