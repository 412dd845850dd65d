//! The key expressions of a partial index may fail for rows outside the index, so they must not be evaluated for these.

use trandb_sql_catalog::definitions::{Index, Table};
use trandb_sql_expr::plan::{Expr, Kind};
use trandb_sql_types::data_types::Type;

/// Makes each hidden column that only partial indexes use NULL for the rows that none of them contains. `generated` has the expressions
/// of columns by ordinal.
pub fn guard_partial_keys(table: &Table, generated: &mut [(usize, Expr)]) {
    for at in 0..generated.len() {
        if let Some(predicates) = predicates(table, generated[at].0, generated) {
            let key = &mut generated[at].1;
            key.kind = Kind::Case {
                branches: vec![(Expr::new(Kind::Or(predicates), Type::Bool), key.clone())],
                otherwise: None,
            };
        }
    }
}

/// The predicates of the indexes that use a column. None if every row needs the column.
fn predicates(table: &Table, ordinal: usize, generated: &[(usize, Expr)]) -> Option<Vec<Expr>> {
    let id = Some(&table.columns[ordinal]).filter(|column| column.is_computed())?.id;
    let predicate = |index: &Index| {
        let wanted = table.place(index.only_if.filter(|predicate| *predicate != id)?)?;
        let (_, predicate) = generated.iter().find(|(ordinal, _)| *ordinal == wanted)?;
        // The expressions were bound separately, so the result slots of their function calls could collide.
        (predicate.ty == Type::Bool && !predicate.needs_database()).then(|| predicate.clone())
    };
    let users = table.indexes.iter().filter(|index| index.needs().any(|needed| needed == id));
    users
        .map(predicate)
        .collect::<Option<Vec<_>>>()
        .filter(|predicates| !predicates.is_empty() && !table.is_partitioned())
}
