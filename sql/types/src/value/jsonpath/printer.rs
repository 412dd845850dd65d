//! The canonical text of a JSON path.

use super::parser::Precedence;
use super::{LAST_LEVEL, Node, Step};
use crate::value::{Comparison, Json};
use std::fmt::{Display, Formatter, Result};

pub(super) fn print(is_strict: bool, root: &Node) -> String {
    format!("{}{}", if is_strict { "strict " } else { "" }, Operand(root, Precedence::Sign))
}

fn quoted(text: &str) -> Json {
    Json::Text(text.to_owned())
}

impl Node {
    fn precedence(&self) -> Precedence {
        match self {
            Self::Or(..) => Precedence::Or,
            Self::And(..) => Precedence::And,
            Self::Compare(..) | Self::StartsWith(..) | Self::LikeRegex { .. } => Precedence::Comparison,
            Self::Arithmetic('+' | '-', ..) => Precedence::Sum,
            Self::Arithmetic(..) => Precedence::Product,
            Self::Sign(..) => Precedence::Sign,
            _ => Precedence::Primary,
        }
    }
}

/// A node in parentheses, unless it binds more than this.
struct Operand<'a>(&'a Node, Precedence);

impl Display for Operand<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        if self.0.precedence() > self.1 { self.0.fmt(f) } else { write!(f, "({})", self.0) }
    }
}

impl Display for Node {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        let own = self.precedence();
        let mut binary = |left: &Self, sign: &str, right: &Self| {
            write!(f, "{} {sign} {}", Operand(left, own), Operand(right, own))
        };
        match self {
            Self::Or(left, right) => binary(left, "||", right),
            Self::And(left, right) => binary(left, "&&", right),
            Self::Compare(Comparison::Equal, left, right) => binary(left, "==", right),
            Self::Compare(Comparison::NotEqual, left, right) => binary(left, "!=", right),
            Self::Compare(comparison, left, right) => binary(left, comparison.sign(), right),
            Self::StartsWith(left, right) => binary(left, "starts with", right),
            Self::Arithmetic(sign, left, right) => binary(left, &sign.to_string(), right),
            Self::Root => f.write_str("$"),
            Self::Current => f.write_str("@"),
            Self::Last => f.write_str("last"),
            Self::Variable(name) => write!(f, "${}", quoted(name)),
            Self::Literal(json) => json.fmt(f),
            Self::Sign(sign, inner) => write!(f, "{sign}{}", Operand(inner, own)),
            Self::Exists(inner) => write!(f, "exists ({inner})"),
            Self::IsUnknown(inner) => write!(f, "({inner}) is unknown"),
            Self::Not(inner) => write!(f, "!({inner})"),
            Self::LikeRegex { tested, pattern, flags } => {
                write!(f, "{} like_regex {}", Operand(tested, Precedence::Sign), quoted(pattern))?;
                if flags.is_empty() { Ok(()) } else { write!(f, " flag \"{flags}\"") }
            }
            Self::Access(start, steps) => {
                let needs_parentheses =
                    start.is_predicate() || matches!(**start, Self::Literal(Json::Number(_)));
                Operand(start, if needs_parentheses { Precedence::Primary } else { Precedence::Sign })
                    .fmt(f)?;
                steps.iter().try_for_each(|step| step.fmt(f))
            }
        }
    }
}

impl Display for Step {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        let level = |level: &u32| if *level == LAST_LEVEL { "last".to_owned() } else { level.to_string() };
        match self {
            Self::Member(key) => write!(f, ".{}", quoted(key)),
            Self::AnyMember => f.write_str(".*"),
            Self::AnyElement => f.write_str("[*]"),
            Self::Elements(ranges) => {
                for (at, (first, last)) in ranges.iter().enumerate() {
                    write!(f, "{}{first}", if at == 0 { '[' } else { ',' })?;
                    last.iter().try_for_each(|last| write!(f, " to {last}"))?;
                }
                f.write_str("]")
            }
            Self::Descendants(0, LAST_LEVEL) => f.write_str(".**"),
            Self::Descendants(first, last) if first == last => write!(f, ".**{{{}}}", level(first)),
            Self::Descendants(first, last) => write!(f, ".**{{{} to {}}}", level(first), level(last)),
            Self::Filter(filter) => write!(f, "?({filter})"),
            Self::Method(method) => write!(f, ".{}()", method.name()),
            Self::Datetime(None) => f.write_str(".datetime()"),
            Self::Datetime(Some(template)) => write!(f, ".datetime({})", quoted(template)),
        }
    }
}
