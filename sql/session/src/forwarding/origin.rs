//! The client's session: which statements it forwards, and how it takes their reports.

use super::{Caller, Outcome, REQUEST_BYTES_MAX, Report, Request};
use crate::planning::demand::Demand;
use crate::planning::explain_options::analyzed;
use crate::planning::tokens::reference_keyspaces;
use crate::planning::{Planned, Plans};
use crate::{Prepared, Session, Settings, StatementResult};
use futures_util::future::BoxFuture;
use std::sync::Arc;
use trandb_sql_catalog::definitions::Catalog;
use trandb_sql_catalog::store::ReadScope;
use trandb_sql_expr::plan::Plan;
use trandb_sql_planner::bind::Field;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::Result;
use trandb_sql_types::parse::ast::Statement;
use trandb_sql_types::value::{Value, pack, unpack};

/// A costlier plan, about so many rows, stays here. It would load the leader, and its scans are pushed down anyway.
const COST_MAX: f64 = 20_000.0;

/// The tables by which the placement of a database is judged.
const SAMPLED_TABLES_MAX: usize = 64;

const SEVERITIES: [&str; 5] = ["NOTICE", "WARNING", "INFO", "LOG", "DEBUG"];

/// A statement that can be forwarded.
pub struct Candidate {
    /// If not, it is a query that needs no transaction.
    pub may_write: bool,
    catalog_version: i64,
    fields: Vec<Field>,
}

/// The meaning of a [`Report`] for the origin.
pub enum Received {
    /// The statement has ended.
    Ended(Result<StatementResult>),
    /// It has lost a conflict, and can run again anywhere.
    Conflict,
    /// It must run here.
    Declined {
        /// The same holds for its later executions.
        is_permanent: bool,
    },
}

impl Prepared {
    /// Whether statements of its kind are ever forwarded.
    pub fn may_be_forwarded(&self) -> bool {
        self.source.as_ref().is_some_and(|text| text.len() <= REQUEST_BYTES_MAX)
            && self.statement.as_ref().is_some_and(|statement| {
                matches!(statement, Statement::Call(_) | Statement::Do { .. })
                    || matches!(
                        analyzed(statement).unwrap_or(statement),
                        Statement::Query(_) | Statement::Dml(_)
                    )
            })
    }
}

impl Session {
    /// Whether its next statement is a transaction of its own, and depends on no state that only this session has.
    pub fn can_forward(&self) -> bool {
        self.open.is_none()
            && !self.is_failed
            && !self.seeded.is_seeded()
            && self.temporary.is_empty()
            && self.cursors.by_name.is_empty()
            && self.settings.known().as_of.is_none()
            && !self.locks.are_held()
    }

    /// Passes on the keyspaces of some of its database's tables.
    pub fn with_keyspaces<T>(&self, inspect: impl FnOnce(&mut dyn Iterator<Item = &str>) -> T) -> T {
        let catalog = self.cached_catalog();
        let tables = catalog.permanent_tables().take(SAMPLED_TABLES_MAX);
        inspect(&mut tables.map(|table| &*table.rows.keyspace))
    }

    /// Its identity and settings.
    pub fn caller(&self) -> Caller {
        let mut base = Settings::new(&self.user);
        let defaults = self.settings.default_changes_from(&base);
        base.apply(defaults.clone());
        let settings = self.settings.changes_from(&base);
        Caller { user: self.user.clone(), database: self.database.clone(), defaults, settings }
    }

    /// None if the statement should run here, which also reports any error in planning it.
    pub fn forwarding_candidate<'f>(
        &'f mut self,
        prepared: &'f Prepared,
    ) -> BoxFuture<'f, Option<Candidate>> {
        Box::pin(async move {
            self.apply_zone_settings();
            self.follow_recovery();
            self.follow_renamed_roles();
            let catalog = self.catalog(false).await.ok()?;
            let described = || prepared.fields.clone().unwrap_or_default();
            let (may_write, fields) = match prepared.statement.as_ref()? {
                Statement::Call(_) | Statement::Do { .. } => (true, described()),
                statement => {
                    let plans = self.planned(prepared, &catalog, false).ok()?;
                    if self.may_run_stale(&plans)
                        || !*plans
                            .is_worth_forwarding
                            .get_or_init(|| is_worth_forwarding(self, &plans, &catalog))
                    {
                        return None;
                    }
                    // The leader would evaluate the rows beyond a portal's limit too.
                    if matches!(self.nesting.demand, Demand::Portal(_))
                        && plans.generic.rows().is_some_and(Plan::is_volatile)
                    {
                        return None;
                    }
                    let may_write = match &*plans.generic {
                        Planned::Query(query) => {
                            plans.read_scope.get_or_init(|| query.plan.read_scope()).is_none()
                        }
                        Planned::Change(..) | Planned::Other => true,
                    };
                    let is_explained = matches!(statement, Statement::Explain { .. });
                    (may_write, if is_explained { described() } else { plans.generic.fields().to_vec() })
                }
            };

            if !may_write && self.settings.known().staleness.is_some() {
                return None;
            }

            // Showing these needs the environment of the statement.
            let has_names = fields.iter().any(|field| field.ty.contains(&Type::is_catalog_name));
            (!has_names).then_some(Candidate { may_write, catalog_version: catalog.version, fields })
        })
    }

    /// The request for one attempt. None if it is too large.
    pub fn forwarding_request(
        &self,
        prepared: &Prepared,
        candidate: &Candidate,
        params: &[Value],
    ) -> Option<Request> {
        if params.iter().map(Value::weight).sum::<usize>() > REQUEST_BYTES_MAX {
            return None;
        }
        let mut packed = Vec::new();
        pack(params, &mut packed);
        Some(Request {
            pid: self.connection,
            now: self.shared.database.now(),
            text: prepared.source.as_deref()?.to_owned(),
            types: prepared.params.iter().map(|ty| ty.oid()).collect(),
            params: packed.into(),
            catalog_version: candidate.catalog_version,
            columns: candidate.fields.iter().map(|field| field.ty.oid()).collect(),
            sequences: self.sequence_values.changes_since(&[]),
            spares: self.sequence_values.spares(candidate.catalog_version),
            unused: Vec::new(),
        })
    }

    /// Takes over the effects of a forwarded statement.
    pub fn receive<'f>(
        &'f mut self,
        candidate: &'f mut Candidate,
        report: Report,
    ) -> BoxFuture<'f, Received> {
        Box::pin(async move {
            let Report { outcome, notices, sequences, settings, notifications, now, .. } = report;
            self.sequence_values.has_used_other_nodes = true;
            let result = match outcome {
                Outcome::Conflict => {
                    // The next attempt follows the winner, which may have drawn later values.
                    self.sequence_values.discard_spares();
                    return Received::Conflict;
                }
                Outcome::Declined { is_permanent } => {
                    self.sequence_values.set_spares(sequences, candidate.catalog_version);
                    return Received::Declined { is_permanent };
                }
                Outcome::Done(tag) => Ok(StatementResult::Done(tag)),
                Outcome::Rows(tag, packed) => rows_of(std::mem::take(&mut candidate.fields), tag, &packed),
                Outcome::Failed(error) => Err(error),
            };

            self.shared.database.continue_after(now);
            sequences.into_iter().for_each(|(id, number)| self.sequence_values.record_value(id, number));
            for (severity, notice) in notices {
                let known = SEVERITIES.into_iter().find(|known| *known == severity);
                self.notices.add(known.unwrap_or("NOTICE"), notice);
            }
            if !settings.is_empty() {
                self.settings.apply(settings);
                self.has_new_settings = true;
                self.apply_zone_settings();
            }
            self.follow_role();
            if !notifications.is_empty()
                && let Err(error) = Box::pin(self.notify(notifications)).await
            {
                self.notices.push(("WARNING", format!("notifications were not delivered: {error}")));
            }
            Received::Ended(result)
        })
    }

    /// Ends a statement that was forwarded, wherever it has run in the end.
    pub fn end_forwarding(&mut self) {
        self.sequence_values.discard_spares();
        self.used_tokens = None;
    }
}

fn is_worth_forwarding(session: &Session, plans: &Plans, catalog: &Arc<Catalog>) -> bool {
    let mut uses_data = match &*plans.generic {
        Planned::Query(query) => match plans.read_scope.get_or_init(|| query.plan.read_scope()) {
            Some(ReadScope::Nothing | ReadScope::Key) => return false,
            Some(ReadScope::More) | None => false,
        },
        Planned::Change(..) => true,
        Planned::Other => return false,
    };
    let mut is_local = plans.calls_native || reference_keyspaces(&plans.generic).is_some();
    plans.generic.each_node(&mut |node| {
        is_local |= matches!(node, Plan::System(_));
        uses_data |=
            matches!(node, Plan::Scan(_) | Plan::Partitioned(_) | Plan::Change(_) | Plan::Traverse(_));
    });
    if is_local || !(uses_data || plans.generic.calls_routine()) {
        return false;
    }

    let environment = session.environment(catalog.clone());
    let optimizer = session.optimizer(&environment);
    plans.generic.rows().is_some_and(|plan| optimizer.estimator().work(plan) <= COST_MAX)
}

fn rows_of(fields: Vec<Field>, tag: String, mut packed: &[u8]) -> Result<StatementResult> {
    let mut rows = Vec::new();
    while !packed.is_empty() {
        rows.push(unpack(&mut packed)?);
    }
    Ok(StatementResult::Rows { fields: fields.into(), rows, tag, names: None, taken: 0 })
}
