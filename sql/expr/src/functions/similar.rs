//! Translates a pattern of `SIMILAR TO` into a regular expression. The part between two escaped double quotes becomes the only group.

use super::pattern::escape_of;
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::value::Value;

fn too_many_separators() -> SqlError {
    SqlError::new(
        "2200C",
        "SQL regular expression may not contain more than two escape-double-quote separators",
    )
}

pub(super) fn translate(pattern: &str, escape: Option<&Value>) -> Result<String> {
    let (escape, mut characters) = (escape_of(escape)?, pattern.chars());
    // The part before the group matches as little as possible, and the group as much.
    let mut separators = ["){1,1}?(", "){1,1}(?:"].into_iter();
    let (mut out, mut depth, mut opened_at) = (String::from("^(?:"), 0, 0);
    while let Some(character) = characters.next() {
        match character {
            _ if Some(character) == escape => match characters.next() {
                Some('"') if depth == 0 => out += separators.next().ok_or_else(too_many_separators)?,
                next => out.extend(next.into_iter().flat_map(|next| ['\\', next])),
            },
            '\\' => out += r"\\",
            '[' => {
                opened_at = if depth == 0 { out.len() } else { opened_at };
                depth += 1;
                out.push('[');
            }
            _ if depth > 0 => {
                depth -= usize::from(character == ']' && !matches!(&out[opened_at..], "[" | "[^"));
                out.push(character);
            }
            '%' => out += ".*",
            '_' => out.push('.'),
            '(' => out += "(?:",
            '.' | '^' | '$' => out.extend(['\\', character]),
            other => out.push(other),
        }
    }
    Ok(out + ")$")
}

/// The translation of cluster version 11, for its regular expressions.
pub(super) fn translate_legacy(pattern: &str, escape: Option<&Value>) -> Result<String> {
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
        _ => Err(too_many_separators()),
    }
}
