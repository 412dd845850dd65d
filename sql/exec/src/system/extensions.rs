//! Qualifies the functions and types of extensions in definitions, so that PostgreSQL can restore a dump.

use trandb_sql_catalog::catalog::Name;
use trandb_sql_catalog::catalog::extensions::extension_of;
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::names::name_in;
use trandb_sql_planner::bind::edited;
use trandb_sql_types::parse::ast::Span;
use trandb_sql_types::parse::token::{Token, significant};

/// Whether the words begin with `name (columns) AS (`, which looks like a call.
fn defines_cte(words: &[Token<'_>]) -> bool {
    let mut after =
        words.iter().skip_while(|word| word.text != ")").skip(1).map(|word| word.text.to_ascii_uppercase());
    after.next().as_deref() == Some("AS")
        && matches!(after.next().as_deref(), Some("(" | "NOT" | "MATERIALIZED"))
}

/// Adds the schema of its extension to each such name, unless that is in the search path.
pub(super) fn qualified(text: &str, environment: &Environment) -> String {
    let (catalog, path) = (&environment.catalog, &environment.path);
    let words: Vec<Token<'_>> = significant(text).collect();
    let edits = words.iter().enumerate().filter_map(|(at, word)| {
        let name = word.name()?;
        let extension = extension_of(&name)?;
        let [before, after] =
            [at.wrapping_sub(1), at + 1].map(|at| words.get(at).map_or("", |word| word.text));
        let is_call = after == "("
            && !matches!(&*before.to_ascii_uppercase(), "." | "AS" | "FETCH" | "INTO")
            && !text[..word.start].ends_with("::")
            && !defines_cte(&words[at..])
            && catalog.routines(&Name { schema: None, name: name.clone() }, path).is_empty();
        let is_type =
            name == "citext" && (text[..word.start].ends_with("::") || before == "AS" && after == ")");
        let span = Span { start: word.start as u32, end: word.range().end as u32 };
        (is_call || is_type)
            .then(|| (span, name_in(catalog.extension_schema(extension), &name, catalog, path)))
    });
    edited(text, edits.collect())
}
