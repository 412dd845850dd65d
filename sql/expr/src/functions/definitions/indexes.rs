//! The definitions of indexes.

use super::dump::is_own_option;
use crate::functions::Environment;
use crate::functions::collation::collation_name;
use crate::functions::names::{name_in, relation_name};
use crate::functions::text::{quote_name, quote_text};
use trandb_sql_catalog::definitions::{Index, IndexColumn, OperatorClass, Table};
use trandb_sql_types::parse::ast::Expr;
use trandb_sql_types::parse::stored_expression;

pub(super) fn when(condition: bool, text: &str) -> &str {
    if condition { text } else { "" }
}

/// Returns `{before}(a, b)`, or nothing for no items.
pub(super) fn clause(before: &str, items: impl IntoIterator<Item = String>) -> String {
    let items: Vec<String> = items.into_iter().collect();
    if items.is_empty() { String::new() } else { format!("{before}({})", items.join(", ")) }
}

pub(super) fn column_clause(before: &str, table: &Table, ids: &[u32]) -> String {
    clause(before, ids.iter().filter_map(|id| table.column(*id)).map(|column| quote_name(&column.name)))
}

/// An expression as a key of an index, where it needs parentheses unless it is a call.
pub fn as_index_key(text: String) -> String {
    if matches!(stored_expression(&text), Ok(Expr::Call(_))) { text } else { format!("({text})") }
}

/// Returns a key column or its expression.
pub(crate) fn key_text(table: &Table, id: u32, is_pretty: bool, environment: &Environment) -> Option<String> {
    collated_key_text(table, &IndexColumn::ascending(id), is_pretty, environment)
}

/// Returns a key column or its expression, with its `COLLATE` clause.
fn collated_key_text(
    table: &Table,
    part: &IndexColumn,
    is_pretty: bool,
    environment: &Environment,
) -> Option<String> {
    let (column, mut collation) = (table.column(part.column)?, part.collation);
    let shown = |stored: &str| as_index_key(environment.shown_expression(stored, Some(table), is_pretty));
    let key = match column.generated.as_ref().filter(|_| column.is_computed()) {
        None => quote_name(&column.name),
        Some(stored) if let Ok(Expr::Collate { operand, .. }) = &stored_expression(stored) => {
            collation = Some(environment.catalog.key_collation(table, part));
            operand.without_parens().as_name().map_or_else(|| shown(&operand.to_string()), quote_name)
        }
        Some(stored) => shown(stored),
    };

    let collation = collation.and_then(|id| collation_name(id, &environment.catalog, &environment.path));
    Some(key + &collation.map(|name| format!(" COLLATE {name}")).unwrap_or_default())
}

/// Whether an index enforces uniqueness, at once or at the end of the transaction.
pub fn is_unique(index: &Index) -> bool {
    index.is_unique || index.is_checked_key()
}

fn parameters_clause<'a>(parameters: impl Iterator<Item = &'a (String, String)>) -> String {
    let shown = |value: &String| if quote_name(value) == *value { value.clone() } else { quote_text(value) };
    clause(" WITH ", parameters.map(|(name, value)| format!("{name}={}", shown(value))))
}

/// The definition of an exclusion constraint after `EXCLUDE`.
pub(super) fn exclusion_clauses(
    table: &Table,
    index: &Index,
    is_pretty: bool,
    environment: &Environment,
) -> String {
    let elements = index.columns.iter().zip(&index.options.exclusion).filter_map(|(part, operator)| {
        Some(format!("{} WITH {}", collated_key_text(table, part, is_pretty, environment)?, operator.sign()))
    });
    let predicate = index.only_if.and_then(|id| table.column(id)?.generated.as_ref());
    [
        clause(&format!(" USING {} ", index.options.method.name()), elements),
        column_clause(" INCLUDE ", table, &index.options.include),
        parameters_clause(
            index
                .options
                .parameters
                .iter()
                .filter(|(name, _)| !(is_own_option(name) && environment.is_dump())),
        ),
        clause(
            " WHERE ",
            predicate.map(|stored| environment.shown_expression(stored, Some(table), is_pretty)),
        ),
    ]
    .concat()
}

pub fn index_definition(table: &Table, index: &Index, is_pretty: bool, environment: &Environment) -> String {
    let (catalog, options) = (&environment.catalog, &index.options);
    let keys = index.columns.iter().enumerate().filter_map(|(position, part)| {
        let class = options.shown_class(position).map(|name| match options.class(position) {
            OperatorClass::Trigram => {
                format!(" {}", name_in(catalog.extension_schema("pg_trgm"), name, catalog, &environment.path))
            }
            OperatorClass::GeometryNd => {
                format!(" {}", name_in(catalog.extension_schema("postgis"), name, catalog, &environment.path))
            }
            _ => format!(" {name}"),
        });
        let order = match (part.descending, part.moves_nulls) {
            (false, false) => "",
            (false, true) => " NULLS FIRST",
            (true, false) => " DESC",
            (true, true) => " DESC NULLS LAST",
        };
        Some(collated_key_text(table, part, is_pretty, environment)? + &class.unwrap_or_default() + order)
    });
    let relation = relation_name(table.id, catalog, if is_pretty { &environment.path[..] } else { &[] })
        .unwrap_or_default();
    let predicate = index.only_if.and_then(|id| table.column(id)?.generated.as_ref());
    [
        format!("CREATE {}INDEX {}", when(is_unique(index), "UNIQUE "), quote_name(&index.name)),
        format!(" ON {}{relation} USING {}", when(table.is_partitioned(), "ONLY "), options.method.name()),
        clause(" ", keys),
        column_clause(" INCLUDE ", table, &options.include),
        when(options.nulls_not_distinct, " NULLS NOT DISTINCT").to_owned(),
        parameters_clause(options.parameters.iter()),
        predicate.map_or_else(String::new, |stored| {
            format!(" WHERE {}", environment.shown_expression(stored, Some(table), is_pretty))
        }),
    ]
    .concat()
}
