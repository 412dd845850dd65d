//! Estimates from extended statistics.

use super::predicate::{against_value, is_row_independent, strip_casts};
use super::selectivity::Selectivity;
use std::collections::BTreeMap;
use trandb_sql_catalog::definitions::{ColumnStatistics, ExtendedStatistics, FunctionalDependency, KeySet};
use trandb_sql_expr::eval::{Context, eval};
use trandb_sql_expr::plan::{Expr, Kind, Scan, Test};
use trandb_sql_types::value::{Comparison, Row, Value, from_text};

/// The data of one statistics object, with its keys on the rows of a scan.
#[derive(Clone, Copy)]
struct Multivariate<'p> {
    scan: &'p Scan,
    data: &'p ExtendedStatistics,
    keys: &'p [Expr],
}

fn all_of(scan: &Scan) -> impl Iterator<Item = Multivariate<'_>> {
    let all = scan.table.statistics.iter().flat_map(|statistics| &statistics.extended);
    all.zip(&scan.statistics_keys).map(move |(data, keys)| Multivariate { scan, data, keys })
}

impl Multivariate<'_> {
    /// The position of the key that an expression is.
    fn position(self, expr: &Expr) -> Option<usize> {
        let expr = strip_casts(expr);
        let is_alike = |key: &Expr| std::mem::discriminant(&key.kind) == std::mem::discriminant(&expr.kind);
        let mut keys = self.keys.iter().map(strip_casts);
        keys.position(|key| is_alike(key) && *key == expr.moved(&|column| self.scan.ordinal(column)))
    }

    /// Rewrites a predicate for a row of key values, and returns the keys that it reads. None unless it only compares keys and constants.
    fn on_keys(self, predicate: &Expr) -> Option<(Expr, KeySet)> {
        let (mut rewritten, mut keys, mut is_covered) = (predicate.clone(), 0, true);
        rewritten.replace(0, &mut |part, _| {
            if is_covered && let Some(at) = self.position(part) {
                keys |= 1 << at;
                return Some(Expr::column(at, part.ty, part.modifier));
            }
            is_covered &= matches!(
                part.kind,
                Kind::Const(_)
                    | Kind::Compare { .. }
                    | Kind::In { .. }
                    | Kind::Quantified { test: Test::Compare(_), .. }
                    | Kind::IsNull(_)
                    | Kind::Is(..)
                    | Kind::Not(_)
                    | Kind::And(_)
                    | Kind::Or(_)
            );
            None
        });
        is_covered.then_some((rewritten, keys))
    }

    fn covered_keys(self, predicates: &[&Expr]) -> u32 {
        let covered = predicates.iter().filter_map(|predicate| self.on_keys(predicate));
        covered.fold(0, |all: KeySet, (_, keys)| all | keys).count_ones()
    }

    /// Tests the covered predicates on the most common combinations. For the other rows they count as independent.
    fn by_combinations(self, covered: &[&Expr], simple: &Selectivity<'_, '_>) -> Option<f64> {
        let condition = Expr::all(
            covered.iter().filter_map(|predicate| Some(self.on_keys(predicate)?.0)).collect::<Vec<_>>(),
        )?;
        let (mut listed, mut matching, mut base) = (0.0, 0.0, 0.0);
        for combination in &self.data.common {
            let values = combination.values.iter().zip(self.keys).map(|(text, key)| {
                text.as_ref().map_or(Some(Value::Null), |text| from_text(text, key.ty).ok())
            });
            let context =
                Context { params: &[], outer: &[], slots: &BTreeMap::new(), environment: simple.environment };
            listed += combination.frequency;
            if eval(&condition, &values.collect::<Option<Row>>()?, context).ok()?.is_true() {
                matching += combination.frequency;
                base += combination.base_frequency;
            }
        }
        Some(matching + f64::min(simple.of_all(covered) - base, 1.0 - listed).max(0.0))
    }

    /// The key that a predicate restricts to one value, or to a list of values.
    fn fixed_key(self, predicate: &Expr) -> KeySet {
        let tested = match (&predicate.kind, against_value(predicate)) {
            (_, Some((tested, Comparison::Equal, _))) => tested,
            (Kind::In { expr, list }, _) if list.iter().all(is_row_independent) => &**expr,
            (Kind::Not(flag), _) => &**flag,
            _ => predicate,
        };
        self.position(tested).map_or(0, |at| 1 << at)
    }

    /// Removes the predicates on the key that depends most on other fixed keys, and returns their selectivity given those.
    fn take_dependent(self, predicates: &mut Vec<&Expr>, simple: &Selectivity<'_, '_>) -> Option<f64> {
        let fixed = predicates.iter().fold(0, |all: KeySet, predicate| all | self.fixed_key(predicate));
        let usable = self.data.dependencies.iter().filter(|known| (known.from | 1 << known.to) & !fixed == 0);
        let &FunctionalDependency { from, to, degree } =
            usable.max_by(|left, right| left.degree.total_cmp(&right.degree))?;

        let of_keys = |keys: KeySet| {
            let on_keys =
                predicates.iter().copied().filter(|predicate| self.fixed_key(predicate) & keys != 0);
            simple.of_all(&on_keys.collect::<Vec<_>>())
        };
        let (determining, dependent) = (of_keys(from), of_keys(1 << to));
        predicates.retain(|predicate| self.fixed_key(predicate) != 1 << to);
        let if_dependent = if determining <= dependent { 1.0 } else { dependent / determining };
        Some(degree * if_dependent + (1.0 - degree) * dependent)
    }
}

/// The selectivity of all predicates of a scan together.
pub(super) fn selectivity(scan: &Scan, predicates: &[&Expr], simple: &Selectivity<'_, '_>) -> f64 {
    let (mut rest, mut result) = (predicates.to_vec(), 1.0);
    loop {
        let lists = all_of(scan).filter(|one| !one.data.common.is_empty());
        let best = lists.map(|one| (one.covered_keys(&rest), one)).max_by_key(|(keys, _)| *keys);
        let Some((2.., best)) = best else { break };
        let covered: Vec<&Expr> =
            rest.extract_if(.., |predicate| best.on_keys(predicate).is_some()).collect();
        result *= best.by_combinations(&covered, simple).unwrap_or_else(|| simple.of_all(&covered));
    }
    for one in all_of(scan) {
        while let Some(conditional) = one.take_dependent(&mut rest, simple) {
            result *= conditional;
        }
    }
    result * simple.of_all(&rest)
}

/// The statistics of an expression that is a key of a statistics object.
pub(super) fn of_expression<'p>(scan: &'p Scan, expr: &Expr) -> Option<&'p ColumnStatistics> {
    all_of(scan).find_map(|one| {
        let expressions = &one.data.expressions;
        expressions.get((one.position(expr)? + expressions.len()).checked_sub(one.keys.len())?)
    })
}

/// Removes the most grouping expressions that one statistics object covers, and returns the number of their combinations.
pub(super) fn take_groups(scan: &Scan, groups: &mut Vec<&Expr>) -> Option<f64> {
    let known = all_of(scan).filter_map(|one| {
        let keys =
            groups.iter().filter_map(|expr| one.position(expr)).fold(0, |all: KeySet, at| all | 1 << at);
        Some((one, *one.data.distinct.iter().find(|(set, _)| *set == keys)?))
    });
    let (best, (_, count)) = known.max_by_key(|(_, (keys, _))| keys.count_ones())?;
    groups.retain(|expr| best.position(expr).is_none());
    Some(count)
}
