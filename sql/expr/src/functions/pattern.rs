//! The operators of `LIKE` and `ILIKE`.

use super::{Environment, Function, LikePattern, f, text_at};
use trandb_sql_types::data_types::Type::{Bool, Bytea, Text};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::Value;

/// The character of an `ESCAPE` clause.
pub(super) fn escape_of(clause: Option<&Value>) -> Result<Option<char>> {
    let mut characters = clause.and_then(Value::as_text).unwrap_or("\\").chars();
    match (characters.next(), characters.next()) {
        (escape, None) => Ok(escape),
        _ => Err(SqlError::new(state::INVALID_ESCAPE_SEQUENCE, "invalid escape string")),
    }
}

fn like(args: &[Value], ignores_case: bool) -> Result<Value> {
    let (text, pattern, escape) = (text_at(args, 0), text_at(args, 1), escape_of(args.get(2))?);
    Ok(Value::Bool(if ignores_case {
        LikePattern::new(&pattern.to_lowercase(), escape)?.matches(&text.to_lowercase())?
    } else {
        LikePattern::new(pattern, escape)?.matches(text)?
    }))
}

fn like_bytes(args: &[Value], _: &Environment) -> Result<Value> {
    like(&super::bytes::as_texts(args), false)
}

pub(super) const FUNCTIONS: &[Function] = &[
    f("~~", &[Text, Text], Bool, |args, _| like(args, false)),
    f("~~", &[Text, Text, Text], Bool, |args, _| like(args, false)),
    f("!~~", &[Text, Text], Bool, |args, _| like(args, false).map(|is| Value::Bool(!is.is_true()))),
    f("~~*", &[Text, Text], Bool, |args, _| like(args, true)),
    f("~~*", &[Text, Text, Text], Bool, |args, _| like(args, true)),
    f("!~~*", &[Text, Text], Bool, |args, _| like(args, true).map(|is| Value::Bool(!is.is_true()))),
    f("~~", &[Bytea, Bytea], Bool, like_bytes),
    f("~~", &[Bytea, Bytea, Bytea], Bool, like_bytes),
];

#[cfg(test)]
#[path = "pattern_fuzz.rs"]
mod fuzz;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn like_matches_patterns() {
        let is_like = |text, pattern, escape| LikePattern::new(pattern, escape)?.matches(text);
        for (text, pattern, is) in [
            ("abc", "abc", true),
            ("abc", "a%", true),
            ("abc", "%c", true),
            ("abc", "_b_", true),
            ("abc", "a_", false),
            ("", "%", true),
            ("a%c", "a\\%c", true),
            ("abc", "a\\%c", false),
            ("aXbXbc", "a%b%bc", true),
            ("aaaaaaaaaaaaaaaaaaaaaaaa", "%a%a%a%a%a%a%a%b", false),
        ] {
            assert_eq!(is_like(text, pattern, Some('\\')).expect("is a pattern"), is, "{text} {pattern}");
        }
        assert_eq!(is_like("a", "a\\", Some('\\')).expect_err("ends with an escape").state(), "22025");
    }
}
