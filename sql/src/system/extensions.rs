//! Qualifies the functions, types and relations of extensions in definitions, so that PostgreSQL can restore a dump.

use crate::bind::edited;
use crate::catalog::extensions::extension_of;
use crate::catalog::{Name, PG_CATALOG, Relation};
use crate::functions::Environment;
use crate::functions::names::name_in;
use crate::parse::ast::Span;
use crate::parse::token::{Token, significant};

/// Adds the schema of its extension to each such name, unless that is in the search path.
pub(super) fn qualified(text: &str, environment: &Environment) -> String {
    let (catalog, path) = (&environment.catalog, &environment.path);
    let words: Vec<Token<'_>> = significant(text).collect();
    let edits = words.iter().enumerate().filter_map(|(at, word)| {
        let [before, after] =
            [at.wrapping_sub(1), at + 1].map(|at| words.get(at).map_or("", |word| word.text));
        let name = || Name { schema: None, name: word.text.to_owned() };
        let is_type = text[..word.start].ends_with("::") || before == "AS" && after == ")";
        let extension = match before {
            "." | "WITH" | "RECURSIVE" => None,
            "FROM" | "JOIN" if after != "(" => match catalog.find_relation(&name(), path) {
                Ok(Some(Relation::System(table))) if table.schema == PG_CATALOG => table.extension(),
                _ => None,
            },
            // The binder has qualified the spatial types.
            _ if is_type => (word.text == "citext").then_some("citext"),
            "AS" => None,
            _ => {
                extension_of(word.text).filter(|_| after == "(" && catalog.routines(&name(), path).is_empty())
            }
        }?;
        let span = Span { start: word.start as u32, end: word.range().end as u32 };
        Some((span, name_in(catalog.extension_schema(extension), word.text, catalog, path)))
    });
    edited(text, edits.collect())
}
