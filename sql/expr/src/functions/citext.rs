//! The string functions that ignore case for `citext`. The binder maps its pattern operators to those for `text`.

use super::{Function, f, int_at, invalid, text_at};
use trandb_sql_types::budget::{reserve, spend};
use trandb_sql_types::data_types::Type::{Citext, Int4, Text};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Value, scalars, size};

fn folded(args: &[Value], at: usize) -> String {
    scalars::Citext::fold(text_at(args, at))
}

/// The parts of the first argument between occurrences of the second one, in their original case.
fn parts(args: &[Value]) -> Result<Vec<String>> {
    let (text, delimiter) = (folded(args, 0), folded(args, 1));
    if delimiter.is_empty() {
        return Ok(vec![text_at(args, 0).to_owned()]);
    }
    reserve(text.matches(&delimiter).count() * size_of::<String>())?;

    let mut original = text_at(args, 0).chars();
    let part = |part: &str| {
        let kept = original.by_ref().take(part.chars().count()).collect();
        original.nth(delimiter.chars().count() - 1);
        kept
    };
    Ok(text.split(&delimiter).map(part).collect())
}

fn split_part(args: &[Value]) -> Result<Value> {
    let mut parts = parts(args)?.into_iter();
    match int_at(args, 2) {
        number @ 1.. => Ok(parts.nth(number as usize - 1).map_or(Value::Null, Value::from)),
        _ => Err(invalid("field position must be greater than zero")),
    }
}

fn translate(args: &[Value]) -> Result<Value> {
    let (from, mut translated) = (folded(args, 1), String::new());
    for (original, lower) in text_at(args, 0).chars().zip(folded(args, 0).chars()) {
        spend(from.len())?;
        translated.extend(
            from.chars()
                .position(|other| other == lower)
                .map_or(Some(original), |at| text_at(args, 2).chars().nth(at)),
        );
    }
    Ok(translated.into())
}

pub(super) const FUNCTIONS: &[Function] = &[
    f("strpos", &[Citext, Citext], Int4, |args, _| {
        let text = folded(args, 0);
        Ok(Value::Int(text.find(&folded(args, 1)).map_or(0, |at| text[..at].chars().count() as i64 + 1)))
    }),
    f("replace", &[Citext, Citext, Citext], Text, |args, _| {
        let parts = parts(args)?;
        size::announce(parts.len() * text_at(args, 2).len())?;
        Ok(parts.join(text_at(args, 2)).into())
    }),
    f("split_part", &[Citext, Citext, Int4], Text, |args, _| split_part(args)),
    f("translate", &[Citext, Citext, Text], Text, |args, _| translate(args)),
];
