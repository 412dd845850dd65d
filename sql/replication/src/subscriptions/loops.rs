//! Keeps a subscription from applying the changes that its publisher has received from this database.
//!
//! A transaction's origin names only the last hop, and PostgreSQL forgets it when that subscription is dropped. Its commit time survives both.
//! So a change has also returned if this database has logged an equal one at that time. Triggers may alter the values, but not the time,
//! so a [`RingProbe`] finds the remaining rings. A change that may have returned, but is older than the history, is refused.

use super::batch::RowChange;
use super::publisher::Publisher;
use super::worker::Worker;
use crate::decoding::{Sent, SentRow};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use trandb_sql_catalog::definitions::{Catalog, ObjectId, Table};
use trandb_sql_exec::kv::subscriptions::RingProbe;
use trandb_sql_expr::eval::{Context, eval};
use trandb_sql_expr::functions::Environment;
use trandb_sql_planner::bind::Binder;
use trandb_sql_session::Session;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::pgoutput::{Datum, Relation, Tuple};
use trandb_sql_types::value::to_text;

/// The remembered origins. At the limit they are forgotten.
const ORIGINS_MAX: usize = 1024;

/// The arrivals of a probe that prove a ring. Without one, the transactions of a millisecond do not span so many commits of the worker.
const ARRIVALS_MAX: u32 = 100;

/// A probe that has not returned for this long may be replaced.
const PROBE_MICROS_MAX: u64 = 60_000_000;

/// Whether each origin that the publisher has named is its subscription to this database.
#[derive(Default)]
pub(super) struct Origins(BTreeMap<String, bool>);

impl Origins {
    /// A subscription counts as one to this database if a slot here has the name of its slot.
    pub(super) async fn is_local(&mut self, origin: &str, worker: &mut Worker<'_>) -> Result<bool> {
        if let Some(known) = self.0.get(origin) {
            return Ok(*known);
        }
        let (catalog, database) = (worker.session.cached_catalog(), worker.session.shared.database.clone());
        let own = catalog.find_database(catalog.database_name())?;
        let mut slots = match database.replication() {
            Some(replication) => replication.slots().await?,
            None => Vec::new(),
        };
        slots.retain(|slot| slot.database == own);

        let mut is_local = false;
        if !slots.is_empty() {
            let mut publisher = Publisher::connect(worker.subscription, worker.session).await?;
            let name = publisher.slot_of_origin(origin, worker.session).await?;
            is_local = slots.iter().any(|slot| Some(&slot.name) == name.as_ref());
        }
        if self.0.len() >= ORIGINS_MAX {
            self.0.clear();
        }
        self.0.insert(origin.to_owned(), is_local);
        Ok(is_local)
    }
}

/// A transaction whose commit time may be one of this database.
pub(super) struct Suspect {
    time: i64,
    /// The transaction has an origin, so it may be one that this database has passed on.
    is_forwarded: bool,
    probe: Option<RingProbe>,
    /// The transaction has changed a table that this database publishes.
    is_passed_on: bool,
    sent: BTreeMap<ObjectId, Sent>,
}

impl Suspect {
    pub(super) fn new(time: i64, is_forwarded: bool, probe: Option<RingProbe>) -> Self {
        Self { time, is_forwarded, probe, is_passed_on: false, sent: BTreeMap::new() }
    }

    /// After its last change: the probe that it continues or starts, without a position.
    pub(super) fn next_probe(&self, now: i64) -> Option<RingProbe> {
        let arrivals = match self.probe {
            _ if !self.is_forwarded || !self.is_passed_on => return None,
            Some(probe) if probe.time == self.time => probe.arrivals + 1,
            Some(probe) if probe.arrived_at.abs_diff(now) < PROBE_MICROS_MAX => return None,
            _ if self.sent.values().all(|sent| sent.rows.is_empty()) => return None,
            _ => 1,
        };
        Some(RingProbe { time: self.time, arrivals, lsn: 0, arrived_at: now })
    }

    fn has_circled(&self) -> bool {
        let is_proof = |probe: RingProbe| probe.time == self.time && probe.arrivals >= ARRIVALS_MAX;
        self.is_forwarded && self.is_passed_on && self.probe.is_some_and(is_proof)
    }

    /// Whether this database has sent one of its changes: that of a row, or else a truncation.
    pub(super) async fn was_sent(
        &mut self,
        change: Option<(&Relation, &RowChange)>,
        table: &Table,
        session: &Session,
    ) -> Result<bool> {
        let catalog = session.cached_catalog();
        if let Entry::Vacant(entry) = self.sent.entry(table.id) {
            let is_published = is_published(table, &catalog);
            self.is_passed_on |= is_published;
            let sent = match is_published {
                true => Sent::at(self.time, table, self.is_forwarded, session).await?,
                false => Some(Sent::default()),
            };
            if sent.is_none() {
                check_old_change((self.time, self.is_forwarded), table, session).await?;
            }
            entry.insert(sent.unwrap_or_default());
        }
        if self.has_circled() {
            return Ok(true);
        }
        let Sent { rows, has_truncation } = &self.sent[&table.id];
        let Some((relation, change)) = change else { return Ok(*has_truncation) };
        let Some(tuple) = change.new.as_ref().or(change.old.as_ref()).filter(|_| !rows.is_empty()) else {
            return Ok(false);
        };
        let environment = session.environment(catalog);
        for row in rows.iter().filter(|row| row.is_deleted == change.new.is_none()) {
            if is_equal(row, (relation, tuple), &environment)? {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// Refuses a change whose time the history no longer covers, if a consumer may have returned it. One without an origin can only come from a
/// PostgreSQL subscriber whose subscription was dropped.
async fn check_old_change((time, is_forwarded): (i64, bool), table: &Table, session: &Session) -> Result<()> {
    let (history, catalog) = (session.shared.replication()?, session.cached_catalog());
    let consumed = history.consumed(catalog.find_database(catalog.database_name())?).await?;
    let last = if is_forwarded { consumed.by_any } else { consumed.by_absent_subscriber };
    if last <= history.positions_at(time).0 {
        return Ok(());
    }
    let message = format!(
        "a change of table \"{}\" may have come from this database, and is too old to be checked",
        table.name
    );
    let hint = "If the publisher has never received changes of this database, run ALTER SUBSCRIPTION ... SET (origin = any). \
        Otherwise remove the loop, empty the tables and create the subscription again.";
    Err(SqlError::new(state::OBJECT_NOT_IN_PREREQUISITE_STATE, message).hint(hint))
}

/// Compares the columns for which both have a value. There must be one.
fn is_equal(
    row: &SentRow,
    (relation, tuple): (&Relation, &Tuple),
    environment: &Environment,
) -> Result<bool> {
    let context = Context { params: &[], outer: &[], slots: &BTreeMap::new(), environment };
    let (binder, mut has_compared) = (Binder::new(environment, Vec::new()), false);
    // An old row may have only its key, and a publication may omit columns. An applied row must not match its publisher's next version.
    let compares_nulls = row.is_applied && !row.is_deleted;
    for (sent, datum) in relation.columns.iter().zip(tuple).filter(|(_, datum)| **datum != Datum::Unchanged) {
        let Some(place) = row.table.column_named(&sent.name).and_then(|it| row.table.place(it.id)) else {
            continue;
        };
        let (column, own) = (&row.table.columns[place], &row.stored.values[place]);
        if row.stored.large.iter().any(|pointer| pointer.column == column.id) {
            continue;
        }
        let agrees = match (own.is_null(), *datum == Datum::Null) {
            (false, false) => {
                has_compared = true;
                let value = eval(&binder.replicated_value(datum, column)?, &[], context)?;
                to_text(&value, column.ty()) == to_text(own, column.ty())
            }
            (own, other) => own == other || !compares_nulls,
        };
        if !agrees {
            return Ok(false);
        }
    }
    Ok(has_compared)
}

fn is_published(table: &Table, catalog: &Catalog) -> bool {
    let is_listed = |table| catalog.publications().iter().any(|one| catalog.publishing(one, table).is_some());
    catalog.descendants(table.id).into_iter().any(is_listed)
}

/// Refuses a change of a local origin, if this database publishes its table. Any other one was made by a trigger of the publisher.
pub(super) fn check_returned_change(table: &Table, catalog: &Catalog) -> Result<()> {
    if is_published(table, catalog) {
        let message = format!(
            "the publisher returns changes of table \"{}\" that it has received from this database",
            table.name
        );
        let hint = "Leave them out with ALTER SUBSCRIPTION ... SET (origin = none). \
            If they return through further databases, compare the tables: rows may have been overwritten. \
            If the publisher has dropped its own subscription since, empty the tables and create the subscription again.";
        return Err(SqlError::new(state::OBJECT_NOT_IN_PREREQUISITE_STATE, message).hint(hint));
    }
    Ok(())
}
