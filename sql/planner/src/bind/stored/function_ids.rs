//! Calls of user-defined functions by OID.
//!
//! A stored definition writes such a call as `pg_function_16390.name(…)`. No schema can have the prefix `pg_`. The name only labels an
//! output column, so it stays when the function is renamed. A literal that names a function is stored as `'16390'::regproc`.

use super::mentions::function_name;
use super::{edited, span_of};
use trandb_sql_catalog::definitions::{Catalog, ObjectId};
use trandb_sql_expr::functions::text::quote_name;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::parse::ast::QualifiedName;
use trandb_sql_types::parse::token::{Token, significant};

const PREFIX: &str = "pg_function_";

/// The start of a cast to `regproc` or `regprocedure`.
const CAST: &str = "::regproc";

fn parse(qualifier: &str) -> Option<ObjectId> {
    qualifier.strip_prefix(PREFIX)?.parse().ok()
}

/// Returns the OID by which a call names its function.
pub fn id_in(name: &QualifiedName) -> Option<ObjectId> {
    if let [qualifier] = &name.qualifiers[..] { parse(&qualifier.name) } else { None }
}

pub(super) fn name_with_id(id: ObjectId, name: &str) -> String {
    format!("{PREFIX}{id}.{}", quote_name(name))
}

/// Returns the replacement for a literal that `rest` follows. It always has a cast, by which a copy of the database finds it.
pub(super) fn literal_with_id(id: ObjectId, ty: Type, rest: &str) -> String {
    if rest.starts_with(CAST) { format!("'{id}'") } else { format!("'{id}'::{ty}") }
}

/// Returns the qualifier and the name of each qualified call.
fn qualified_calls(text: &str) -> Vec<[Token<'_>; 2]> {
    let tokens: Vec<Token<'_>> = significant(text).collect();
    tokens
        .windows(4)
        .filter(|call| call[1].text == "." && call[3].text == "(")
        .map(|call| [call[0], call[2]])
        .collect()
}

/// Whether a text may find a function by the name of its schema.
pub fn has_qualified_call(text: &str) -> bool {
    qualified_calls(text)
        .iter()
        .any(|[schema, _]| schema.text != "pg_catalog" && parse(schema.text).is_none())
}

/// Replaces the name of each call by OID for which `name` returns a text.
fn replace(text: &str, name: impl Fn(ObjectId, &str) -> Option<String>) -> String {
    if !text.contains(PREFIX) {
        return text.to_owned();
    }
    let edit = |[qualifier, label]: [Token<'_>; 2]| {
        Some((span_of(qualifier.start..label.range().end), name(parse(qualifier.text)?, &label.name()?)?))
    };
    edited(text, qualified_calls(text).into_iter().filter_map(edit).collect())
}

/// Gives the calls of a definition their OIDs in a copy of its database.
pub fn renumbered(text: &str, new_id: impl Fn(ObjectId) -> Option<ObjectId>) -> String {
    replace(text, |id, label| Some(name_with_id(new_id(id)?, label)))
}

/// Names the functions of a definition by their schemas, so that its calls are resolved again.
pub fn with_names(text: &str, catalog: &Catalog) -> String {
    replace(text, |id, _| function_name(id, catalog, &[]))
}

/// Removes the OIDs from a definition, for a message.
pub fn without_ids(text: &str) -> String {
    replace(text, |_, label| Some(quote_name(label)))
}
