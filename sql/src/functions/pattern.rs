//! Patterns: `LIKE`, and regular expressions.

use super::{Environment, Function, LikePattern, f, local, text_at};
use crate::effort::{STEP, TURN, reserve, spend};
use crate::error::{Result, SqlError, state};
use crate::types::Type::{self, Bool, Int4, Name, Text};
use crate::value::{Array, Value, size};
use regex::{Regex, RegexBuilder};
use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

/// Bytes that a compiled expression may take.
const COMPILED_BYTES_MAX: usize = 1 << 20;

/// About the bytes that compiling takes for each byte of an expression.
const COMPILING_BYTES: usize = 512;

/// How much longer an expression is taken to be if it has a count, as in `a{900}`.
const REPETITIONS: usize = 1024;

/// Expressions that a thread keeps compiled, since most rows ask for the same ones.
const KEPT_MAX: usize = 8;

/// A longer expression is not kept.
const KEPT_BYTES_MAX: usize = 4096;

thread_local! {
    /// Each with its flags, the newest first.
    static COMPILED: RefCell<Vec<(Rc<Regex>, String)>> = const { RefCell::new(Vec::new()) };
}

fn like(args: &[Value], ignores_case: bool) -> Result<Value> {
    let escape = match args.get(2) {
        Some(escape) => escape.as_text().and_then(|escape| escape.chars().next()),
        None => Some('\\'),
    };
    let (text, pattern) = (text_at(args, 0), text_at(args, 1));
    Ok(Value::Bool(if ignores_case {
        LikePattern::new(&pattern.to_lowercase(), escape)?.matches(&text.to_lowercase())?
    } else {
        LikePattern::new(pattern, escape)?.matches(text)?
    }))
}

/// A pattern of `SIMILAR TO` as a regular expression.
fn similar(pattern: &str) -> String {
    let mut out = String::from("^(?:");
    let mut characters = pattern.chars();
    while let Some(character) = characters.next() {
        match character {
            '%' => out.push_str(".*"),
            '_' => out.push('.'),
            '\\' => {
                out.push('\\');
                out.extend(characters.next());
            }
            '.' | '^' | '$' => out.extend(['\\', character]),
            other => out.push(other),
        }
    }
    out + ")$"
}

/// The expression for a search in a text. A search cannot be interrupted, so one that may take long is counted beforehand.
fn compile(text: &str, pattern: &str, flags: &str) -> Result<Rc<Regex>> {
    let worst =
        text.len().saturating_mul(pattern.len() + if pattern.contains('{') { REPETITIONS } else { 0 });
    if worst > 4 * TURN {
        spend(worst)?;
    }
    COMPILED.with_borrow_mut(|kept| {
        if let Some((regex, _)) =
            kept.iter().find(|(regex, known)| regex.as_str() == pattern && known == flags)
        {
            return Ok(regex.clone());
        }
        let regex = Rc::new(build(pattern, flags)?);
        if pattern.len() + flags.len() <= KEPT_BYTES_MAX {
            kept.truncate(KEPT_MAX - 1);
            kept.insert(0, (regex.clone(), flags.to_owned()));
        }
        Ok(regex)
    })
}

fn build(pattern: &str, flags: &str) -> Result<Regex> {
    reserve(pattern.len() * COMPILING_BYTES)?;
    let mut builder = RegexBuilder::new(pattern);
    builder.size_limit(COMPILED_BYTES_MAX).dot_matches_new_line(true);
    for flag in flags.chars() {
        match flag {
            'g' => {}
            'i' => drop(builder.case_insensitive(true)),
            'n' | 'm' => drop(builder.dot_matches_new_line(false).multi_line(true)),
            'x' => drop(builder.ignore_whitespace(true)),
            's' | 'c' => {}
            other => {
                return Err(super::invalid(format!("invalid regular expression option: \"{other}\"")));
            }
        }
    }
    builder.build().map_err(|error| {
        let reason = error.to_string();
        let reason = reason.lines().last().unwrap_or_default().trim_start_matches("error: ").to_owned();
        SqlError::new(state::INVALID_REGULAR_EXPRESSION, format!("invalid regular expression: {reason}"))
    })
}

fn matches(args: &[Value], flags: &str) -> Result<bool> {
    Ok(compile(text_at(args, 0), text_at(args, 1), flags)?.is_match(text_at(args, 0)))
}

fn replace(args: &[Value], _: &Environment) -> Result<Value> {
    let flags = text_at(args, 3);
    let regex = compile(text_at(args, 0), text_at(args, 1), flags)?;
    // `\1` and `\&` are `${1}` and `${0}` there.
    let mut with = String::new();
    let mut characters = text_at(args, 2).chars();
    while let Some(character) = characters.next() {
        match character {
            '$' => with.push_str("$$"),
            '\\' => match characters.next() {
                Some('&') => with.push_str("${0}"),
                Some(digit @ '0'..='9') => with += &format!("${{{digit}}}"),
                other => with.extend(other),
            },
            other => with.push(other),
        }
    }
    let text = text_at(args, 0);
    let count = if flags.contains('g') { usize::MAX } else { 1 };
    let (mut out, mut done, references) = (String::new(), 0, with.matches("${").count());
    for captures in regex.captures_iter(text).take(count) {
        let found = captures.get(0).expect("the whole match is always there");
        size::check(out.len())?;
        size::announce(STEP + with.len() + references * found.len())?;
        out.push_str(&text[done..found.start()]);
        captures.expand(&with, &mut out);
        done = found.end();
    }
    Ok(Value::text(out + &text[done..]))
}

/// The groups of a match, or all of it where there are none.
pub(super) fn groups(captures: &regex::Captures<'_>) -> Result<Value> {
    let value =
        |group: Option<regex::Match<'_>>| group.map_or(Value::Null, |group| Value::text(group.as_str()));
    let skipped = usize::from(captures.len() > 1);
    let groups = size::collect(captures.iter().skip(skipped).map(value).map(Ok))?;
    Ok(Value::Array(Arc::new(Array::of(groups))))
}

/// All matches, or the first one unless `g` is among the flags.
pub(super) fn all_groups(args: &[Value]) -> Result<Vec<Value>> {
    let flags = text_at(args, 2);
    let regex = compile(text_at(args, 0), text_at(args, 1), flags)?;
    let count = if flags.contains('g') { usize::MAX } else { 1 };
    size::collect(regex.captures_iter(text_at(args, 0)).take(count).map(|captures| groups(&captures)))
}

/// The parts of a text between matches.
pub(super) fn split(args: &[Value]) -> Result<Vec<Value>> {
    let regex = compile(text_at(args, 0), text_at(args, 1), text_at(args, 2))?;
    let (text, mut start) = (text_at(args, 0), 0);
    // An empty match does not split at either end of the text, or right after another match.
    let parts = regex.find_iter(text).filter_map(|found| {
        let splits = found.start() < text.len() && found.end() > start;
        splits.then(|| &text[std::mem::replace(&mut start, found.end())..found.start()])
    });
    let mut parts = size::collect(parts.map(Value::text).map(Ok))?;
    parts.push(Value::text(&text[start..]));
    Ok(parts)
}

fn first_match(args: &[Value]) -> Result<Value> {
    let regex = compile(text_at(args, 0), text_at(args, 1), text_at(args, 2))?;
    regex.captures(text_at(args, 0)).map_or(Ok(Value::Null), |captures| groups(&captures))
}

const TEXTS: Type = Type::Array(&Text);

pub(super) const FUNCTIONS: &[Function] = &[
    f("~~", &[Text, Text], Bool, |args, _| like(args, false)),
    f("~~", &[Text, Text, Text], Bool, |args, _| like(args, false)),
    f("!~~", &[Text, Text], Bool, |args, _| like(args, false).map(|is| Value::Bool(!is.is_true()))),
    f("~~*", &[Text, Text], Bool, |args, _| like(args, true)),
    f("~~*", &[Text, Text, Text], Bool, |args, _| like(args, true)),
    f("!~~*", &[Text, Text], Bool, |args, _| like(args, true).map(|is| Value::Bool(!is.is_true()))),
    f("~", &[Text, Text], Bool, |args, _| matches(args, "").map(Value::Bool)),
    f("~", &[Name, Text], Bool, |args, _| matches(args, "").map(Value::Bool)),
    f("!~", &[Text, Text], Bool, |args, _| matches(args, "").map(|is| Value::Bool(!is))),
    f("~*", &[Text, Text], Bool, |args, _| matches(args, "i").map(Value::Bool)),
    f("!~*", &[Text, Text], Bool, |args, _| matches(args, "i").map(|is| Value::Bool(!is))),
    f("similar_to", &[Text, Text], Bool, |args, _| {
        Ok(Value::Bool(compile(text_at(args, 0), &similar(text_at(args, 1)), "")?.is_match(text_at(args, 0))))
    }),
    f("regexp_replace", &[Text, Text, Text], Text, replace),
    f("regexp_count", &[Text, Text], Int4, |args, _| {
        Ok(Value::Int(
            compile(text_at(args, 0), text_at(args, 1), "")?.find_iter(text_at(args, 0)).count() as i64
        ))
    }),
    f("regexp_replace", &[Text, Text, Text, Text], Text, replace),
    f("regexp_match", &[Text, Text], TEXTS, |args, _| first_match(args)),
    f("regexp_match", &[Text, Text, Text], TEXTS, |args, _| first_match(args)),
    f("regexp_split_to_array", &[Text, Text], TEXTS, |args, _| {
        Ok(Value::Array(Arc::new(Array::of(split(args)?))))
    }),
    local(f("regexp_split_to_array", &[Text, Text, Text], TEXTS, |args, _| {
        Ok(Value::Array(Arc::new(Array::of(split(args)?))))
    })),
    f("substring", &[Text, Text], Text, |args, _| {
        let regex = compile(text_at(args, 0), text_at(args, 1), "")?;
        let found = regex.captures(text_at(args, 0)).and_then(|captures| {
            captures.get(usize::from(captures.len() > 1)).map(|found| found.as_str().to_owned())
        });
        Ok(found.map_or(Value::Null, Value::text))
    }),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn like_finds_what_is_like() {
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
