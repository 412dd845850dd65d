//! Qualifies the functions and types of extensions in definitions, so that PostgreSQL can restore a dump.

use crate::bind::edited;
use crate::catalog::Name;
use crate::catalog::extensions::extension_of;
use crate::functions::Environment;
use crate::functions::names::name_in;
use crate::parse::ast::Span;
use crate::parse::token::{Token, significant};

/// Adds the schema of its extension to each such name, unless that is in the search path.
pub(super) fn qualified(text: &str, environment: &Environment) -> String {
    let (catalog, path) = (&environment.catalog, &environment.path);
    let words: Vec<Token<'_>> = significant(text).collect();
    let edits = words.iter().enumerate().filter_map(|(at, word)| {
        let extension = extension_of(word.text)?;
        let [before, after] =
            [at.wrapping_sub(1), at + 1].map(|at| words.get(at).map_or("", |word| word.text));
        let is_call = after == "("
            && !matches!(before, "." | "AS" | "WITH" | "RECURSIVE")
            && !text[..word.start].ends_with("::")
            && catalog.routines(&Name { schema: None, name: word.text.to_owned() }, path).is_empty();
        let is_type =
            word.text == "citext" && (text[..word.start].ends_with("::") || before == "AS" && after == ")");
        let span = Span { start: word.start as u32, end: word.range().end as u32 };
        (is_call || is_type)
            .then(|| (span, name_in(catalog.extension_schema(extension), word.text, catalog, path)))
    });
    edited(text, edits.collect())
}
