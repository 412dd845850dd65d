//! Values of `jsonb`: numbers keep all their digits, and the members of an object are in one order, each once.

use super::Decimal;
use crate::effort::{STEP, reserve, spend};
use crate::error::{Result, SqlError, state};
use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;
use std::cmp::Ordering;
use std::fmt;

/// Arrays and objects within each other. All code that walks a document recurses. Beyond it: `54001`.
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
    /// Several values in a row.
    Array(Vec<Json>),
    /// Values by name: shorter names come first.
    Object(Vec<(String, Json)>),
}

/// An object's members as they stand, none of them read yet.
struct Members<'a>(Vec<(String, &'a RawValue)>);

impl<'de> Deserialize<'de> for Members<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Reader;
        impl<'de> Visitor<'de> for Reader {
            type Value = Members<'de>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an object")
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
                let mut members = Vec::new();
                while let Some(member) = map.next_entry()? {
                    members.push(member);
                }
                Ok(Members(members))
            }
        }
        deserializer.deserialize_map(Reader)
    }
}

/// The outermost level of a `json` value. Its parts keep their text, their order and their duplicates.
pub(crate) enum JsonParts<'a> {
    Object(Vec<(String, &'a str)>),
    Array(Vec<&'a str>),
    Scalar,
}

impl<'a> JsonParts<'a> {
    pub(crate) fn of(text: &'a str) -> Result<Self> {
        reserve(text.len() * size_of::<&str>())?;
        Ok(match text.trim_start().as_bytes().first() {
            Some(b'[') => {
                let elements: Vec<&RawValue> = serde_json::from_str(text).map_err(invalid)?;
                Self::Array(elements.into_iter().map(RawValue::get).collect())
            }
            Some(b'{') => {
                let members: Members<'_> = serde_json::from_str(text).map_err(invalid)?;
                Self::Object(members.0.into_iter().map(|(name, raw)| (name, raw.get())).collect())
            }
            _ => Self::Scalar,
        })
    }

    /// The last member of that name.
    pub(crate) fn member(&self, name: &str) -> Option<&'a str> {
        let Self::Object(members) = self else { return None };
        members.iter().rfind(|(other, _)| other == name).map(|(_, text)| *text)
    }

    /// The element of that number, from the end where it is negative.
    pub(crate) fn element(&self, number: i64) -> Option<&'a str> {
        let Self::Array(elements) = self else { return None };
        let at = if number < 0 { number + elements.len() as i64 } else { number };
        elements.get(usize::try_from(at).ok()?).copied()
    }

    /// A part as SQL text: a string without its quotes, and none for `null`.
    pub(crate) fn unquoted(text: &str) -> Result<Option<String>> {
        match text.trim() {
            "null" => Ok(None),
            string if string.starts_with('"') => serde_json::from_str(string).map(Some).map_err(invalid),
            other => Ok(Some(other.to_owned())),
        }
    }
}

impl Json {
    /// Reads a text.
    ///
    /// # Errors
    /// `22P02` with the reason, `54001` if it is nested too deep.
    pub fn parse(text: &str) -> Result<Self> {
        // The elements of an array are listed before the first one is counted.
        reserve(text.len() * size_of::<&RawValue>() / 2)?;
        let raw: &RawValue = serde_json::from_str(text).map_err(invalid)?;
        Self::of_raw(raw, 0)
    }

    fn of_raw(raw: &RawValue, depth: usize) -> Result<Self> {
        let (text, inner) = (raw.get(), |raw| Self::of_raw(raw, depth + 1));
        spend(size_of::<Self>() + text.len())?;
        Ok(match text.as_bytes().first() {
            Some(b'[' | b'{') if depth == DEPTH_MAX => return Err(too_deep()),
            Some(b'n') => Self::Null,
            Some(b't') => Self::Bool(true),
            Some(b'f') => Self::Bool(false),
            Some(b'"') => Self::Text(serde_json::from_str(text).map_err(invalid)?),
            Some(b'[') => {
                let elements: Vec<&RawValue> = serde_json::from_str(text).map_err(invalid)?;
                Self::Array(elements.into_iter().map(inner).collect::<Result<_>>()?)
            }
            Some(b'{') => {
                let members: Members<'_> = serde_json::from_str(text).map_err(invalid)?;
                let members = members.0.into_iter().map(|(name, raw)| Ok((name, inner(raw)?)));
                Self::object(members.collect::<Result<_>>()?)
            }
            _ => {
                let number = Decimal::parse(text).ok_or_else(|| {
                    SqlError::new(state::NUMERIC_VALUE_OUT_OF_RANGE, "the number is too long for jsonb")
                })?;
                spend(number.weight())?;
                Self::Number(number)
            }
        })
    }

    /// How many arrays and objects lie within each other.
    pub(crate) fn depth(&self) -> usize {
        match self {
            Self::Array(elements) => 1 + elements.iter().map(Self::depth).max().unwrap_or(0),
            Self::Object(members) => 1 + members.iter().map(|(_, value)| value.depth()).max().unwrap_or(0),
            _ => 0,
        }
    }

    /// Refuses a document that could not be read again.
    pub(crate) fn check_depth(&self) -> Result<()> {
        if self.depth() <= DEPTH_MAX { Ok(()) } else { Err(too_deep()) }
    }

    /// An object of these members. Of those with the same name the last one counts.
    pub fn object(members: Vec<(String, Self)>) -> Self {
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

    /// The element of that number, from the end where it is negative.
    pub fn element(&self, number: i64) -> Option<&Self> {
        let Self::Array(elements) = self else { return None };
        let at = if number < 0 { number + elements.len() as i64 } else { number };
        elements.get(usize::try_from(at).ok()?)
    }

    /// What stands at the end of a path of names and numbers.
    pub fn at_path<'a>(&self, path: impl IntoIterator<Item = &'a str>) -> Option<&Self> {
        path.into_iter().try_fold(self, |json, step| match json {
            Self::Object(_) => json.member(step),
            Self::Array(_) => json.element(step.parse().ok()?),
            _ => None,
        })
    }

    /// Whether everything in `other` is in here, at its place. The order of elements does not count.
    pub fn contains(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Object(_), Self::Object(wanted)) => wanted
                .iter()
                .all(|(name, wanted)| self.member(name).is_some_and(|found| found.contains(wanted))),
            (Self::Array(found), Self::Array(wanted)) => {
                // After a refusal the answer does not matter: the statement ends.
                let may_go_on = || spend(found.len() * STEP).is_ok();
                wanted.iter().all(|wanted| may_go_on() && found.iter().any(|found| found.contains(wanted)))
            }
            // An array contains a value that stands in it by itself.
            (Self::Array(found), wanted) if !matches!(wanted, Self::Object(_)) => found.contains(wanted),
            (found, wanted) => found == wanted || found.compare(wanted) == Ordering::Equal,
        }
    }

    /// Its kind, as `jsonb_typeof` says.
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

    /// About how many bytes it takes.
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

    /// The text itself where it is one; `null` is none.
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

fn invalid(error: serde_json::Error) -> SqlError {
    SqlError::new(state::INVALID_TEXT_REPRESENTATION, "invalid input syntax for type json")
        .detail(error.to_string())
}

/// Writes a text with its quotes.
pub(crate) fn write_text(text: &str, out: &mut String) {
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

impl fmt::Display for Json {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let quoted = |text: &str| {
            let mut out = String::with_capacity(text.len() + 2);
            write_text(text, &mut out);
            out
        };
        match self {
            Self::Null => f.write_str("null"),
            Self::Bool(value) => write!(f, "{value}"),
            Self::Number(number) => write!(f, "{number}"),
            Self::Text(text) => f.write_str(&quoted(text)),
            Self::Array(elements) => {
                f.write_str("[")?;
                for (number, element) in elements.iter().enumerate() {
                    write!(f, "{}{element}", if number > 0 { ", " } else { "" })?;
                }
                f.write_str("]")
            }
            Self::Object(members) => {
                f.write_str("{")?;
                for (number, (name, value)) in members.iter().enumerate() {
                    write!(f, "{}{}: {value}", if number > 0 { ", " } else { "" }, quoted(name))?;
                }
                f.write_str("}")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_are_in_order_and_digits_stay() {
        let json = Json::parse(r#"{"bb": 1.10, "a": [1, 2e3, "x\u00e4\n"], "bb": 12345678901234567890123}"#);
        let text = r#"{"a": [1, 2000, "xä\n"], "bb": 12345678901234567890123}"#;
        assert_eq!(json.expect("is one").to_string(), text);
        assert_eq!(Json::parse("{").expect_err("not closed").state(), "22P02");
    }

    #[test]
    fn containment_looks_at_places() {
        let json = |text| Json::parse(text).expect("is one");
        assert!(json(r#"{"a": [1, 2, {"b": 3}], "c": 4}"#).contains(&json(r#"{"a": [{"b": 3}, 1]}"#)));
        assert!(!json(r#"{"a": 1}"#).contains(&json(r#"{"b": 1}"#)));
        assert!(json("[1, 2]").contains(&json("2")));
        assert!(json("1").contains(&json("1.0")));
    }
}
