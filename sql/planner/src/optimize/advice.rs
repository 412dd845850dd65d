//! Suggests indexes: one for a filtered scan of a whole table in `EXPLAIN`, and the candidates of the advisor.

mod candidates;
mod walk;

pub use candidates::candidates;
pub use walk::{each_index, each_node, each_node_of_change, each_scan_mut};

use super::estimate::{Estimator, cost};
use super::predicate::strip_casts;
use super::restriction::{Keys, restrictions};
use super::search::Operation;
use trandb_sql_catalog::definitions::{Column, IndexMethod, OperatorClass};
use trandb_sql_catalog::encoding::check_type;
use trandb_sql_expr::functions::text::quote_name;
use trandb_sql_expr::plan::{Expr, Scan};
use trandb_sql_types::data_types::Type;

/// The most key columns of a suggestion.
const COLUMNS_MAX: usize = 3;

/// A `CREATE INDEX` statement. None if no index would be used, or if one exists.
pub fn suggested_index(scan: &Scan, estimator: &Estimator<'_>) -> Option<String> {
    let predicates = Expr::conjuncts_of(scan.filter.as_ref().filter(|_| scan.access.is_unbounded()));
    let keys = ordered_keys(scan, &predicates, estimator)
        .or_else(|| predicates.iter().find_map(|predicate| inverted_key(scan, predicate)))?;
    let schema = estimator.environment.catalog.schema_name(scan.table.schema);
    let qualifier = if schema == "public" { String::new() } else { quote_name(&schema) + "." };
    Some(format!("CREATE INDEX ON {qualifier}{} {keys}", quote_name(&scan.table.name)))
}

fn is_indexed(scan: &Scan, column: &Column, is_inverted: bool) -> bool {
    let mut indexes = scan
        .table
        .all_indexes()
        .chain(scan.table.automatic_indexes())
        .filter(|index| index.only_if.is_none() && index.options.method.is_inverted() == is_inverted);
    indexes.any(|index| index.columns.first().is_some_and(|part| part.column == column.id))
}

/// The columns with equalities, and then one with a range.
fn ordered_keys(scan: &Scan, predicates: &[&Expr], estimator: &Estimator<'_>) -> Option<String> {
    let mut found: Vec<_> = predicates.iter().flat_map(|predicate| restrictions(scan, predicate)).collect();
    found.retain(|restriction| {
        let column = &scan.table.columns[restriction.column];
        column.is_visible()
            && column.ty() != Type::Bool
            && check_type(column.ty()).is_ok()
            && !matches!(restriction.keys, Keys::NotNull)
    });
    found.retain(|restriction| restriction.fits(scan.table.columns[restriction.column].collator));
    found.sort_by_key(|restriction| matches!(restriction.keys, Keys::Range { .. }));

    let (mut ordinals, mut sources, mut is_closed) = (Vec::new(), Vec::new(), false);
    for restriction in found {
        if !is_closed && !ordinals.contains(&restriction.column) {
            ordinals.push(restriction.column);
            is_closed = ordinals.len() == COLUMNS_MAX || matches!(restriction.keys, Keys::Range { .. });
        }
        sources.extend(restriction.source.filter(|_| ordinals.contains(&restriction.column)));
    }
    sources.dedup();
    let names: Vec<String> =
        ordinals.iter().map(|ordinal| quote_name(&scan.table.columns[*ordinal].name)).collect();
    let is_useful = !is_indexed(scan, &scan.table.columns[*ordinals.first()?], false)
        && estimator.scan_selectivity(scan, &sources) * cost::FETCH < 1.0;
    is_useful.then(|| format!("({})", names.join(", ")))
}

fn inverted_key(scan: &Scan, predicate: &Expr) -> Option<String> {
    let operation = Operation::of(predicate)?;
    let column = &scan.table.columns[scan.ordinal(strip_casts(operation.tested).as_column()?)];
    let class = operation.class().filter(|_| !is_indexed(scan, column, true))?;
    let name = class.name(IndexMethod::Gin).filter(|_| class == OperatorClass::Trigram);
    let method =
        if matches!(class, OperatorClass::Ltree | OperatorClass::LtreeArray) { "gist" } else { "gin" };
    Some(format!(
        "USING {method} ({}{})",
        quote_name(&column.name),
        name.map(|name| format!(" {name}")).unwrap_or_default()
    ))
}
