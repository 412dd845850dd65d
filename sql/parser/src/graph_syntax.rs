//! Finds the forms of graph patterns that the grammar lacks.

use crate::error::{ParseError, Result};
use crate::token::Token;
use std::ops::Range;

/// The syntactic context within one pair of brackets.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    Other,
    /// In `GRAPH_TABLE`, before `MATCH`.
    GraphName,
    Path,
    /// In a vertex or edge pattern, before `IS`.
    Element,
    Labels,
}

/// Returns the wildcards in label expressions, which the grammar cannot read.
///
/// # Errors
/// `0A000` for a standard form that TranDB does not implement.
pub(crate) fn wildcards(words: &[Token<'_>], origin: usize) -> Result<Vec<Range<usize>>> {
    let (mut place, mut around, mut found) = (Place::Other, Vec::new(), Vec::new());
    let mut points_left = false;
    for (at, word) in words.iter().enumerate().skip(1) {
        let before = words[at - 1];
        if let Some(feature) = missing_feature(place, &words[at..]) {
            return Err(ParseError::unsupported(feature, word.start.saturating_sub(origin)));
        }
        if place == Place::Path
            && word.is_any(&["(", "<", ">"])
            && std::mem::replace(&mut points_left, word.text == "<")
            && word.text == ">"
        {
            return Err(ParseError::unsupported(
                "an edge pattern with two arrowheads",
                word.start.saturating_sub(origin),
            ));
        }
        if place == Place::Labels && word.text == "%" {
            found.push(word.range());
        }
        if word.is_any(&["(", "["]) {
            around.push(place);
        }
        place = match (place, word.text) {
            (_, "(") if before.is_any(&["graph_table"]) => Place::GraphName,
            (Place::Path | Place::Element, "(" | "[") => Place::Element,
            (Place::Labels, "(") => Place::Labels,
            (_, "(" | "[") => Place::Other,
            (_, ")" | "]") => around.pop().unwrap_or(Place::Other),
            (Place::GraphName, _) if word.is_any(&["match"]) => Place::Path,
            (Place::Element, _) if word.is_any(&["is"]) => Place::Labels,
            (Place::Path, _) if word.is_any(&["columns"]) => Place::Other,
            _ if word.is_any(&["where"]) => Place::Other,
            _ => place,
        };
    }
    Ok(found)
}

fn missing_feature(place: Place, rest: &[Token<'_>]) -> Option<String> {
    const PREFIXES: &[&str] =
        &["any", "all", "shortest", "cheapest", "walk", "trail", "acyclic", "simple", "keep"];
    let text = |at: usize| rest.get(at).map_or("", |word| word.text);
    Some(match (place, text(0), text(1)) {
        (Place::Element, ":", _) => "\":\" instead of IS before a label".to_owned(),
        (Place::Path, "*" | "+", _) | (Place::Path, ",", "}") => {
            "a quantifier without an upper bound".to_owned()
        }
        (Place::Path, "?", _) => "the quantifier \"?\"".to_owned(),
        (Place::Path, "=", _) => "a path variable".to_owned(),
        (Place::Path, "|", _) => "a union of path patterns".to_owned(),
        (Place::Path, "~", _) => "an edge pattern with \"~\"".to_owned(),
        (Place::Path, ..) if rest[0].is_any(&["one"]) => "ONE ROW PER".to_owned(),
        (Place::Path, ..) if rest[0].is_any(PREFIXES) => {
            let words = rest.iter().take(3).take_while(|word| word.is_any(PREFIXES));
            format!(
                "{} in a path pattern",
                words.map(|word| word.text.to_uppercase()).collect::<Vec<_>>().join(" ")
            )
        }
        _ => return None,
    })
}

/// Refuses the forms of `ALTER` and `DROP PROPERTY GRAPH` that the grammar lacks.
pub(crate) fn check_statement(words: &[Token<'_>], origin: usize) -> Result<()> {
    let [command, property, .., third_last, _, last] = words else { return Ok(()) };
    let feature = if !property.is_any(&["property"]) {
        return Ok(());
    } else if command.is_any(&["drop"]) && words.iter().any(|word| word.text == ",") {
        "dropping several property graphs in one statement"
    } else if command.is_any(&["alter"])
        && third_last.is_any(&["label"])
        && last.is_any(&["cascade", "restrict"])
    {
        "CASCADE or RESTRICT after DROP LABEL"
    } else {
        return Ok(());
    };
    Err(ParseError::unsupported(feature, command.start.saturating_sub(origin)))
}
