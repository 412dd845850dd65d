//! Pattern matching: `LIKE`, `SIMILAR TO`, and the functions of regular expressions.

use super::regex::{Match, Regex};
use super::{Environment, Function, LikePattern, f, invalid, local, text_at};
use std::ops::Range;
use std::sync::Arc;
use trandb_sql_types::budget::spend;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::types::Type::{self, Bool, Bytea, Int4, Name, Text};
use trandb_sql_types::value::{Array, Value, size};

/// The character of an `ESCAPE` clause.
fn escape_of(clause: Option<&Value>) -> Result<Option<char>> {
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

/// Translates a pattern of `SIMILAR TO`. The part between two escaped double quotes becomes the only group.
fn similar(pattern: &str, escape: Option<&Value>) -> Result<String> {
    let (escape, mut characters) = (escape_of(escape)?, pattern.chars());
    let (mut parts, mut out, mut brackets) = (Vec::new(), String::new(), 0);
    while let Some(character) = characters.next() {
        match character {
            _ if Some(character) == escape => match characters.next() {
                Some('"') if brackets == 0 => parts.push(std::mem::take(&mut out)),
                next => out.extend(next.into_iter().flat_map(|next| ['\\', next])),
            },
            '\\' => out += r"\\",
            '[' if brackets == 0 || characters.as_str().starts_with(':') => {
                brackets += 1;
                out.push('[');
            }
            _ if brackets > 0 => {
                brackets -= usize::from(character == ']' && !out.ends_with('[') && !out.ends_with("[^"));
                out.push(character);
            }
            '%' => out += ".*",
            '_' => out.push('.'),
            '(' => out += "(?:",
            '.' | '^' | '$' => out.extend(['\\', character]),
            other => out.push(other),
        }
    }
    // The part before the group matches as little as possible.
    match &parts[..] {
        [] => Ok(format!("^(?:{out})$")),
        [before] => Ok(format!("^(?U:{before})({out})$")),
        [before, group] => Ok(format!("^(?U:{before})({group})(?:{out})$")),
        _ => Err(SqlError::new(
            "2200C",
            "SQL regular expression may not contain more than two escape-double-quote separators",
        )),
    }
}

fn is_similar(args: &[Value], _: &Environment) -> Result<Value> {
    Regex::compile(&similar(text_at(args, 1), args.get(2))?, "")?.is_match(text_at(args, 0)).map(Value::Bool)
}

fn matches(args: &[Value], flags: &str) -> Result<bool> {
    Regex::compile(text_at(args, 1), flags)?.is_match(text_at(args, 0))
}

/// The matches of the second argument in the first, from a character position on.
fn search<'a>(
    args: &'a [Value],
    start: usize,
    flags: &str,
) -> Result<impl Iterator<Item = Result<Match>> + use<'a>> {
    Regex::compile(text_at(args, 1), flags)?.matches(text_at(args, 0), start - 1)
}

/// The flags of a function that has no use for `g`.
fn flags_at(args: &[Value], at: usize) -> Result<&str> {
    Some(text_at(args, at))
        .filter(|flags| !flags.contains('g'))
        .ok_or_else(|| invalid("the function does not support the \"global\" option"))
}

/// An integer argument whose default is its minimum.
fn parameter(args: &[Value], at: usize, name: &str, min: i64) -> Result<usize> {
    match args.get(at).and_then(Value::as_int).unwrap_or(min) {
        number if number < min || name == "endoption" && number > 1 => {
            Err(invalid(format!("invalid value for parameter \"{name}\": {number}")))
        }
        number => Ok(number as usize),
    }
}

fn part(args: &[Value], range: Option<Range<usize>>) -> Value {
    range.map_or(Value::Null, |range| Value::text(&text_at(args, 0)[range]))
}

fn replace(args: &[Value], _: &Environment) -> Result<Value> {
    let (text, with, flags) =
        (text_at(args, 0), text_at(args, 2), text_at(args, if args.len() == 4 { 3 } else { 5 }));
    // Zero stands for all matches.
    let wanted = if args.len() > 4 { parameter(args, 4, "n", 0)? } else { usize::from(!flags.contains('g')) };
    let (mut out, mut done) = (String::new(), 0);
    for (number, found) in (1..).zip(search(args, parameter(args, 3, "start", 1)?, flags)?) {
        let found = found?;
        if number >= wanted {
            out += &text[done..found.whole.start];
            substitute(with, text, &found, &mut out)?;
            done = found.whole.end;
        }
        if number == wanted {
            break;
        }
    }
    Ok(Value::text(out + &text[done..]))
}

/// Appends a replacement, with `\1` and `\&` expanded.
fn substitute(mut with: &str, text: &str, found: &Match, out: &mut String) -> Result<()> {
    spend(with.len())?;
    while let Some((before, after)) = with.split_once('\\') {
        let group = |number: u8| &text[found.group(number.into()).unwrap_or_default()];
        let (inserted, used) = match after.bytes().next() {
            Some(b'&') => (group(0), 1),
            Some(digit @ b'0'..=b'9') => (group(digit - b'0'), 1),
            Some(b'\\') => ("\\", 1),
            _ => ("\\", 0),
        };
        size::check(out.len()).and(size::announce(inserted.len()))?;
        out.extend([before, inserted]);
        with = &after[used..];
    }
    *out += with;
    size::check(out.len())
}

/// The groups of a match, or all of it if there are none.
fn groups(args: &[Value], found: Match) -> Result<Value> {
    let ranges = if found.groups.is_empty() { vec![Some(found.whole)] } else { found.groups };
    size::collect(ranges.into_iter().map(|range| Ok(part(args, range)))).map(array)
}

fn array(elements: Vec<Value>) -> Value {
    Value::Array(Arc::new(Array::of(elements)))
}

/// All matches, or the first one unless `g` is among the flags.
pub(super) fn all_groups(args: &[Value]) -> Result<Vec<Value>> {
    if args.iter().any(Value::is_null) {
        return Ok(Vec::new());
    }
    let flags = text_at(args, 2);
    let count = if flags.contains('g') { usize::MAX } else { 1 };
    size::collect(search(args, 1, flags)?.take(count).map(|found| groups(args, found?)))
}

/// The parts of a text between matches.
pub(super) fn split(args: &[Value]) -> Result<Vec<Value>> {
    let (text, mut start) = (text_at(args, 0), 0);
    // An empty match does not split at either end of the text, or right after another match.
    let mut before = |Match { whole, .. }| {
        let splits = whole.start < text.len() && whole.end > start;
        splits.then(|| Value::text(&text[std::mem::replace(&mut start, whole.end)..whole.start]))
    };
    let mut parts = size::collect(
        search(args, 1, text_at(args, 2))?.filter_map(|found| found.map(&mut before).transpose()),
    )?;
    parts.push(Value::text(&text[start..]));
    Ok(parts)
}

fn first_match(args: &[Value], _: &Environment) -> Result<Value> {
    search(args, 1, text_at(args, 2))?.next().map_or(Ok(Value::Null), |found| groups(args, found?))
}

fn substring(args: &[Value], pattern: &str) -> Result<Value> {
    let found = Regex::compile(pattern, "")?.matches(text_at(args, 0), 0)?.next().transpose()?;
    Ok(part(args, found.and_then(|found| found.group(found.groups.len().min(1)))))
}

fn count(args: &[Value], _: &Environment) -> Result<Value> {
    search(args, parameter(args, 2, "start", 1)?, flags_at(args, 3)?)?
        .try_fold(0, |count, found| found.map(|_| count + 1))
        .map(Value::Int)
}

/// The group of the match that `regexp_substr` and `regexp_instr` ask for. Its number follows the flags.
fn occurrence(args: &[Value], flags: usize) -> Result<Option<Range<usize>>> {
    let (wanted, group) = (parameter(args, 3, "n", 1)?, parameter(args, flags + 1, "subexpr", 0)?);
    for (number, found) in (1..).zip(search(args, parameter(args, 2, "start", 1)?, flags_at(args, flags)?)?) {
        let found = found?;
        if number == wanted {
            return Ok(found.group(if group == 1 && found.groups.is_empty() { 0 } else { group }));
        }
    }
    Ok(None)
}

fn position(args: &[Value], _: &Environment) -> Result<Value> {
    let is_end = parameter(args, 4, "endoption", 0)? == 1;
    let offset = occurrence(args, 5)?.map(|range| if is_end { range.end } else { range.start });
    Ok(Value::Int(offset.map_or(0, |offset| text_at(args, 0)[..offset].chars().count() as i64 + 1)))
}

fn matched_text(args: &[Value], _: &Environment) -> Result<Value> {
    Ok(part(args, occurrence(args, 4)?))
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
    f("~~", &[Bytea, Bytea], Bool, like_bytes),
    f("~~", &[Bytea, Bytea, Bytea], Bool, like_bytes),
    f("similar_to", &[Text, Text], Bool, is_similar),
    f("similar_to", &[Text, Text, Text], Bool, is_similar),
    f("similar_to_escape", &[Text], Text, |args, _| similar(text_at(args, 0), args.get(1)).map(Value::text)),
    f("similar_to_escape", &[Text, Text], Text, |args, _| {
        similar(text_at(args, 0), args.get(1)).map(Value::text)
    }),
    f("regexp_replace", &[Text, Text, Text], Text, replace),
    f("regexp_replace", &[Text, Text, Text, Text], Text, replace),
    f("regexp_replace", &[Text, Text, Text, Int4], Text, replace),
    f("regexp_replace", &[Text, Text, Text, Int4, Int4], Text, replace),
    f("regexp_replace", &[Text, Text, Text, Int4, Int4, Text], Text, replace),
    f("regexp_count", &[Text, Text], Int4, count),
    f("regexp_count", &[Text, Text, Int4], Int4, count),
    f("regexp_count", &[Text, Text, Int4, Text], Int4, count),
    f("regexp_like", &[Text, Text], Bool, |args, _| matches(args, flags_at(args, 2)?).map(Value::Bool)),
    f("regexp_like", &[Text, Text, Text], Bool, |args, _| matches(args, flags_at(args, 2)?).map(Value::Bool)),
    f("regexp_instr", &[Text, Text], Int4, position),
    f("regexp_instr", &[Text, Text, Int4], Int4, position),
    f("regexp_instr", &[Text, Text, Int4, Int4], Int4, position),
    f("regexp_instr", &[Text, Text, Int4, Int4, Int4], Int4, position),
    f("regexp_instr", &[Text, Text, Int4, Int4, Int4, Text], Int4, position),
    f("regexp_instr", &[Text, Text, Int4, Int4, Int4, Text, Int4], Int4, position),
    f("regexp_substr", &[Text, Text], Text, matched_text),
    f("regexp_substr", &[Text, Text, Int4], Text, matched_text),
    f("regexp_substr", &[Text, Text, Int4, Int4], Text, matched_text),
    f("regexp_substr", &[Text, Text, Int4, Int4, Text], Text, matched_text),
    f("regexp_substr", &[Text, Text, Int4, Int4, Text, Int4], Text, matched_text),
    f("regexp_match", &[Text, Text], TEXTS, first_match),
    f("regexp_match", &[Text, Text, Text], TEXTS, first_match),
    f("regexp_split_to_array", &[Text, Text], TEXTS, |args, _| split(args).map(array)),
    local(f("regexp_split_to_array", &[Text, Text, Text], TEXTS, |args, _| split(args).map(array))),
    f("substring", &[Text, Text], Text, |args, _| substring(args, text_at(args, 1))),
    f("substring", &[Text, Text, Text], Text, |args, _| {
        substring(args, &similar(text_at(args, 1), args.get(2))?)
    }),
];

#[cfg(test)]
#[path = "pattern_fuzz.rs"]
mod fuzz;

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
