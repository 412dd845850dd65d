//! The system relations that are declared in `declared/*.sql`, which cost no compile time:
//!
//! ```text
//! VIEW oid name (column type, …) AS query;
//! ```
//!
//! A column without a type is a `name`, and `(LIKE other)` repeats the columns of an earlier view. The query's columns are matched by
//! position, and cast to the declared types; the remaining ones are NULL. A view without a query is empty, unless the session has its rows.

use super::definition::{Definition, Rows};
use super::pg::none;
use std::sync::LazyLock;
use trandb_sql_catalog::definitions::{INFORMATION_SCHEMA, ObjectId, PG_CATALOG, SystemTable};
use trandb_sql_expr::functions::built_in::type_named;

const FILES: [(ObjectId, &str); 3] = [
    (PG_CATALOG, include_str!("declared/pg_catalog.sql")),
    (PG_CATALOG, include_str!("declared/statistics.sql")),
    (INFORMATION_SCHEMA, include_str!("declared/information_schema.sql")),
];

fn parse(schema: ObjectId, text: &'static str, earlier: &[Definition]) -> Option<Definition> {
    let (id, rest) = text.split_once(';')?.0.split_once(' ')?;
    let (name, rest) = rest.split_once(" (")?;
    let (list, rest) = rest.split_once(')')?;
    let column = |text: &'static str| {
        let mut words = text.split_whitespace();
        Some((words.next()?, type_named(words.next().unwrap_or("name"))?))
    };
    let columns = match list.strip_prefix("LIKE ") {
        Some(other) => {
            earlier.iter().chain(super::counters::TABLES).find(|own| own.table.name == other)?.table.columns
        }
        None => &*list.split(',').map(column).collect::<Option<Vec<_>>>()?.leak(),
    };
    let rows = if rest.is_empty() { Rows::Whole(none) } else { Rows::Query(rest.strip_prefix(" AS")?) };
    Some(Definition { table: SystemTable { id: id.parse().ok()?, schema, name, columns }, rows })
}

pub(super) fn tables() -> &'static [Definition] {
    static ALL: LazyLock<Vec<Definition>> = LazyLock::new(|| {
        let mut all = Vec::new();
        for (schema, file) in FILES {
            for text in file.split("\nVIEW ").skip(1) {
                all.push(parse(schema, text, &all).expect(text));
            }
        }
        all
    });
    &ALL
}
