//! Speeds up correlated subqueries that no index serves: after a few runs, the scanned rows are cached in a hash table on the correlation
//! keys.

use super::scan::ScanState;
use super::{Exec, Outer};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::sync::Arc;
use trandb_sql_catalog::index::spatial::Class;
use trandb_sql_catalog::stored::StoredRow;
use trandb_sql_expr::plan::{Access, Expr, KeyValues, Kind, Scan};
use trandb_sql_types::error::{Result, state};
use trandb_sql_types::hashing::{HashIndex, hash};
use trandb_sql_types::value::{Comparison, Row, Value, equal};

/// The number of runs before the rows are cached.
const RUNS: usize = 3;

/// The cached state of a repeated scan, or of a spatial index.
#[derive(Default)]
pub(super) struct Known {
    pub(super) size_classes: Option<Vec<Class>>,
    runs: usize,
    kept: Option<Arc<Kept>>,
}

/// The cached rows, hashed by their lookup keys.
#[derive(Default)]
struct Kept {
    /// Pairs of an expression on a cached row and the expression that it must equal.
    keys: Vec<(Expr, Expr)>,
    rows: Vec<Row>,
    by_hash: HashIndex,
}

/// Whether an expression references the current row, and whether it references enclosing rows.
fn needs(expr: &Expr) -> (bool, bool) {
    let mut own = false;
    expr.columns(0, &mut |_| own = true);
    (own, expr.reaches(1))
}

impl Kept {
    /// The equalities in a scan's filter that can serve as lookup keys.
    fn keys(scan: &Scan) -> Vec<(Expr, Expr)> {
        let conditions = scan.filter.clone().map(Expr::conjuncts).unwrap_or_default();
        let key = |condition: Expr| {
            let Kind::Compare { op: Comparison::Equal, left, right } = condition.kind else { return None };
            if left.needs_database() || right.needs_database() || left.ty != right.ty {
                return None;
            }
            match (needs(&left), needs(&right)) {
                ((true, false), (false, true)) => Some((*left, *right)),
                ((false, true), (true, false)) => Some((*right, *left)),
                _ => None,
            }
        };
        conditions.into_iter().filter_map(key).collect()
    }
}

impl Exec<'_> {
    /// Returns a superset of the scan's rows for these enclosing rows, without their keys. `None` if the scan has to run.
    pub(super) fn look_up<'a>(
        &'a mut self,
        scan: &'a Scan,
        outer: &'a Outer,
    ) -> BoxFuture<'a, Result<Option<Vec<StoredRow>>>> {
        Box::pin(async move {
            let Access { prefix, lower, searches, spatial, union, intersection, .. } = &scan.access;
            let first = prefix.iter().filter(|values| !values.is_many()).flat_map(KeyValues::exprs);
            let others = union.iter().chain(intersection).flat_map(Access::exprs);
            if first
                .chain(lower.iter().flat_map(|bound| &bound.exprs))
                .chain(searches.iter().map(|search| &search.operand))
                .chain(others)
                .chain(spatial.iter().flat_map(|search| search.exprs()))
                .any(|expr| expr.reaches(1))
            {
                return Ok(None);
            }
            // A plan's address is stable while its statement runs.
            let known = self.caches.lookups.entry(std::ptr::from_ref(scan) as usize).or_default();
            known.runs += 1;
            if known.runs <= RUNS {
                return Ok(None);
            }
            let kept = match &known.kept {
                Some(kept) => kept.clone(),
                None => {
                    let memory = self.memory;
                    let kept = match self.keep(scan).await {
                        // Fall back to running the scan each time.
                        Err(error) if error.state() == state::OUT_OF_MEMORY => {
                            self.set_memory(memory);
                            Arc::default()
                        }
                        kept => Arc::new(kept?),
                    };
                    if let Some(known) = self.caches.lookups.get_mut(&(std::ptr::from_ref(scan) as usize)) {
                        known.kept = Some(kept.clone());
                    }
                    kept
                }
            };
            if kept.keys.is_empty() {
                return Ok(None);
            }
            let mut wanted = Vec::with_capacity(kept.keys.len());
            for (_, value) in &kept.keys {
                wanted.push(self.value(value, &[], outer)?);
            }
            if wanted.iter().any(Value::is_null) {
                return Ok(Some(Vec::new()));
            }
            let mut found = Vec::new();
            for at in kept.by_hash.places(&wanted) {
                let row = &kept.rows[at];
                let own = kept.keys.iter().map(|(key, _)| self.value(key, row, outer));
                if equal(&own.collect::<Result<Vec<_>>>()?, &wanted) {
                    found.push(StoredRow::with_key(Bytes::new(), row.clone()));
                }
            }
            Ok(Some(found))
        })
    }

    /// Reads the rows that a scan could return for any enclosing rows.
    async fn keep(&mut self, scan: &Scan) -> Result<Kept> {
        let mut kept = Kept { keys: Kept::keys(scan), ..Kept::default() };
        if !kept.keys.is_empty() {
            let conditions = scan.filter.clone().map(Expr::conjuncts).unwrap_or_default();
            let own: Vec<Expr> =
                conditions.into_iter().filter(|expr| !expr.reaches(1) && !expr.needs_database()).collect();
            // The same index, so that the rows keep their order.
            let mut access = scan.access.clone();
            if let Some(at) =
                access.prefix.iter().position(|values| values.exprs().iter().any(|expr| expr.reaches(1)))
            {
                access.prefix.truncate(at);
                (access.lower, access.upper, access.skips_nulls) = (None, None, false);
            }
            access.upper.take_if(|bound| bound.exprs.iter().any(|expr| expr.reaches(1)));
            let all = Scan { access, filter: Expr::all(own), first_page: None, ..scan.clone() };
            let nothing: Outer = Arc::from([]);
            let mut state = ScanState::new(&all, nothing.clone());
            let (mut hashes, mut key) = (Vec::new(), Row::new());
            while let Some(rows) = state.next(self).await? {
                self.charge(rows.iter().flatten().map(Value::weight).sum())?;
                for row in rows {
                    key.clear();
                    for (part, _) in &kept.keys {
                        key.push(self.value(part, &row, &nothing)?);
                    }
                    hashes.push(hash(&key));
                    kept.rows.push(row);
                }
            }
            kept.by_hash = HashIndex::new(hashes.into_iter());
        }
        Ok(kept)
    }
}
