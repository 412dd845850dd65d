//! Observes the statements that an index could help, and keeps statements from reading an incomplete automatic index.
//!
//! Now and then, a session optimizes the statement that it has just run once more for each candidate. Only the costs leave the session, so no
//! value outlives its statement and nothing is ever replayed.

use super::{Planned, Plans};
use crate::{Prepared, Session};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Arc, OnceLock};
use trandb_api::fault::{Planted, is_planted};
use trandb_sql_catalog::advisor::{Analysis, Candidate, Label, Mode, Write, is_eligible};
use trandb_sql_catalog::definitions::{Catalog, Index, ObjectId, TriggerEvent};
use trandb_sql_catalog::index::markers;
use trandb_sql_catalog::statistics::{query_id, without_constants};
use trandb_sql_exec::kv::SqlTransaction;
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::plan::{Change, ChangeKind, Plan};
use trandb_sql_planner::optimize::advice::{candidates, each_index, each_scan_mut};
use trandb_sql_planner::optimize::{Optimizer, bind_parameters};
use trandb_sql_types::budget::{Allowance, TURN};
use trandb_sql_types::error::Result;
use trandb_sql_types::parse::ast::{DmlKind, Statement};
use trandb_sql_types::value::Value;

/// A cheaper plan is not analyzed.
const ANALYZED_COST_MIN: f64 = 1000.0;

/// The rest of a statement's text is cut off.
const LABEL_BYTES_MAX: usize = 500;

/// The delay of [`Planted::AutomaticIndexRegresses`].
const PLANTED_DELAY_MICROS: u64 = 300_000;

/// Part of the plans of a statement that is observed. A lookup by primary key has none.
pub(crate) struct Watch {
    /// Distinguishes the same text in different schemas.
    tables: Vec<ObjectId>,
    is_analyzed: bool,
    /// Some execution may read an automatic index.
    pub(crate) has_automatic: bool,
    identity: OnceLock<(u64, Label)>,
}

/// One execution of a statement.
#[derive(Clone, Copy)]
pub(crate) struct Execution<'a> {
    pub(crate) prepared: &'a Prepared,
    pub(crate) plans: &'a Plans,
    pub(crate) params: &'a [Value],
    pub(crate) environment: &'a Environment,
}

/// An execution that has begun, and the automatic indexes that it is expected to read.
pub(crate) struct Watched {
    began: i64,
    indexes: Vec<ObjectId>,
}

impl Watched {
    /// Replaces [`begin_watched`] for a plan without automatic indexes.
    pub(crate) fn without_indexes(session: &Session) -> Self {
        Self { began: session.shared.database.now(), indexes: Vec::new() }
    }
}

impl Watch {
    /// `is_final`: no execution has another plan, which might read an automatic index.
    pub(crate) fn of(planned: &Planned, is_final: bool, catalog: &Catalog) -> Option<Self> {
        let (mut tables, mut has_automatic, mut looked_up) = (Vec::new(), false, Vec::new());
        planned.each_node(&mut |node| {
            if let Plan::Join(join) = node
                && matches!(&join.left, Plan::Scan(left) if left.access.finds_one_row(&left.table))
            {
                looked_up.extend(join.unique_lookup().map(|(scan, _)| std::ptr::from_ref(scan)));
            }
            each_index(node, &mut |index, _| has_automatic |= index.is_automatic);
            if let Plan::Scan(scan) = node {
                has_automatic |= !is_final && scan.table.automatic_indexes().next().is_some();
                let finds_one_row =
                    scan.access.finds_one_row(&scan.table) || looked_up.contains(&std::ptr::from_ref(scan));
                if is_eligible(&scan.table) && !finds_one_row {
                    tables.push(scan.table.id);
                }
            }
        });
        tables.sort_unstable();
        tables.dedup();
        let is_analyzed = !tables.is_empty() && Mode::of(catalog) != Mode::Off;
        (is_analyzed || has_automatic).then(|| Self {
            tables,
            is_analyzed,
            has_automatic,
            identity: OnceLock::new(),
        })
    }

    fn identity(&self, prepared: &Prepared, user: &str) -> &(u64, Label) {
        self.identity.get_or_init(|| {
            let text = text_of(prepared);
            let (query_id, mut hasher) = (query_id(&text), DefaultHasher::new());
            (query_id, user, &self.tables).hash(&mut hasher);
            let text = text[..text.floor_char_boundary(LABEL_BYTES_MAX)].into();
            (hasher.finish(), Label { query_id, text, user: user.into() })
        })
    }
}

/// The text without constants. A statement of a function or of `PREPARE` has only its command, so its syntax tree is printed.
fn text_of(prepared: &Prepared) -> Arc<str> {
    let text = &prepared.text().text;
    let printed = match prepared.statement.as_ref().filter(|statement| statement.command() == **text) {
        Some(Statement::Query(query)) => query.to_string(),
        Some(Statement::Declare(declared)) => declared.query.to_string(),
        Some(Statement::Dml(dml)) => match &dml.kind {
            DmlKind::Update { condition: Some(condition), .. }
            | DmlKind::Delete { condition: Some(condition), .. } => {
                format!("{text} {} WHERE {condition}", dml.table)
            }
            _ => format!("{text} {}", dml.table),
        },
        _ => return text.clone(),
    };
    without_constants(&printed).text
}

/// None if an automatic index is complete at the store's snapshot.
pub async fn first_marker(store: &mut SqlTransaction, index: &Index) -> Result<Option<Bytes>> {
    let mut range = markers::range(index);
    loop {
        let page = store.scan(range.clone()).await?;
        match page.next {
            Some(next) if page.entries.is_empty() => range.start = next,
            _ => return Ok(page.entries.into_iter().next().map(|(key, _)| key)),
        }
    }
}

/// The cost of a bound statement, with a hypothetical index if there is one.
fn cost_with(
    mut bound: Planned,
    candidate: Option<&Candidate>,
    optimizer: &Optimizer<'_>,
    environment: &Environment,
) -> Option<f64> {
    each_scan_mut(bound.rows_mut()?, environment, &mut |scan| {
        if let Some(candidate) = candidate.filter(|candidate| candidate.table == scan.table.id) {
            Arc::make_mut(&mut scan.table).indexes.push(Index::automatic(&candidate.key));
        }
    });
    bound.optimize(optimizer).ok()?;
    Some(optimizer.estimator().work(bound.rows()?).max(1.0))
}

/// An index of a past state may have lost its keyspace. A transaction whose reads are validated would fail if the index were removed.
pub(crate) fn may_read_automatic(session: &Session) -> bool {
    session.open.as_ref().is_none_or(|open| open.begin.at.is_none() && !open.validates_reads)
}

/// After the statement has its snapshot. Replaces a plan that would read an incomplete index.
pub(crate) async fn begin_watched(
    session: &mut Session,
    execution: Execution<'_>,
    planned: &mut Arc<Planned>,
) -> Result<Watched> {
    let began = session.shared.database.now();
    let (current, mut read) = (planned.clone(), BTreeMap::new());
    current.each_node(&mut |node| {
        each_index(node, &mut |index, is_expected| {
            if index.is_automatic {
                read.entry(index.id).or_insert((index, false)).1 |= is_expected;
            }
        })
    });

    let may_read = may_read_automatic(session);
    for (index, _) in read.values() {
        let open = session.transaction();
        if may_read && open.begin.read_scope.is_none() {
            open.store.double_limits().await?;
        }
        if !may_read || first_marker(&mut open.store, index).await?.is_some() {
            let mut bound = bind_again(session, execution)?;
            bound.optimize(&session.optimizer(execution.environment))?;
            *planned = Arc::new(bound);
            return Ok(Watched { began, indexes: Vec::new() });
        }
    }

    let indexes: Vec<_> =
        read.values().filter(|(_, is_expected)| *is_expected).map(|(index, _)| index.id).collect();
    if !indexes.is_empty() && is_planted(Planted::AutomaticIndexRegresses) {
        session.shared.database.sleep(PLANTED_DELAY_MICROS).await;
    }
    Ok(Watched { began, indexes })
}

/// After the statement has succeeded.
pub(crate) fn end_watched(
    session: &Session,
    execution: Execution<'_>,
    Watched { began, indexes }: Watched,
    planned: &Planned,
) {
    let Execution { prepared, plans, environment, .. } = execution;
    let Some(watch) = &plans.watch else { return };
    // An execution that could not read an index is no reason to build one.
    if !may_read_automatic(session) && Mode::of(&environment.catalog) == Mode::On {
        return;
    }
    let (workload, now) = (&environment.statements.workload, session.shared.database.now());
    let identity = watch.identity(prepared, environment.authority.user());
    if workload.record_run(identity, &indexes, began..now, environment.catalog.version) && watch.is_analyzed {
        let analysis = analyze_execution(session, execution, planned);
        workload.record_analysis(identity.0, analysis.unwrap_or_default());
    }
}

/// The logical plan, with the values of this execution.
fn bind_again(
    session: &Session,
    Execution { prepared, params, environment, .. }: Execution<'_>,
) -> Result<Planned> {
    let Some(statement) = &prepared.statement else { return Ok(Planned::Other) };
    // The statements of a function share an environment without variables.
    let own = session.environment_as(environment.authority.clone(), environment.catalog.clone());
    let (mut bound, _) = session.bind_statement(statement, &own, prepared.params.clone())?;
    bound.rows_mut().into_iter().for_each(|plan| bind_parameters(plan, params));
    Ok(bound)
}

/// Tries candidates for a few milliseconds at most.
fn analyze_execution(session: &Session, execution: Execution<'_>, planned: &Planned) -> Option<Analysis> {
    // An index saves the same work whichever region the statement comes from, and round trips would hide that saving.
    let optimizer = session.watched_optimizer(execution.environment).with_latency(None);
    let plan = planned.rows().filter(|plan| optimizer.estimator().work(plan) >= ANALYZED_COST_MIN)?;
    let candidates = Some(candidates(plan)).filter(|all| !all.is_empty())?;

    let (allowance, bound) = (Allowance::of(TURN), bind_again(session, execution).ok()?);
    let cost = cost_with(bound.clone(), None, &optimizer, execution.environment)?;
    let tried = candidates.into_iter().take_while(|_| allowance.is_left());
    let alternatives = tried.filter_map(|candidate| {
        cost_with(bound.clone(), Some(&candidate), &optimizer, execution.environment)
            .filter(|lower| *lower < cost)
            .map(|lower| (candidate, lower))
    });
    Some(Analysis { cost, alternatives: alternatives.collect() })
}

/// Counts the rows that a statement has written, for automatic `ANALYZE` and for the cost of indexes.
pub fn note_writes(session: &mut Session, change: &Change, rows: u64, environment: &Environment) {
    let (table, now) = (&change.table, environment.statement_time);
    if let Some(open) = &mut session.open {
        open.modified_rows.add(table, rows);
    }
    if rows == 0 || !is_eligible(table) && !table.is_partitioned() {
        return;
    }
    let workload = &environment.statements.workload;
    let is_update = matches!(change.kind, ChangeKind::Update { .. });
    if !is_update && (change.performs(TriggerEvent::Insert) || change.performs(TriggerEvent::Delete)) {
        return workload.record_writes(table.id, std::iter::once(Write::Row), rows, now);
    }
    let columns = change.facts().updated_places.iter().filter_map(|place| table.columns.get(*place));
    workload.record_writes(table.id, columns.map(|column| Write::Column(column.id)), rows, now);
}
