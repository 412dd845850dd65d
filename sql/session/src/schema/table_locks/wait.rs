//! Waits for the keys of a lock, and for the weak locks of other sessions.

use crate::Session;
use crate::schema::catalog_steps::CatalogSteps;
use futures_util::future::BoxFuture;
use futures_util::future::{Either, select};
use std::collections::BTreeMap;
use std::time::Duration;
use trandb_sql_catalog::definitions::{Catalog, Excluded, ObjectId};
use trandb_sql_catalog::store::{Activity, LockTarget, LockTimeout, Signal};
use trandb_sql_exec::locks::{
    TableUsers, awaited_transactions, awaited_uses, blocking_sessions, excluded_uses, name_of, table_users,
    waiter_token,
};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::LockMode;

/// The number of keys per lock request, and of the tables that `pg_locks` lists for one wait.
pub(super) const KEYS_PER_REQUEST: usize = 1024;

/// The pause before a request reads the sessions' lists again or starts again, in microseconds, if there is no lock to wait for.
pub(super) const PAUSE_MICROS: u64 = 25_000;

/// How long a request waits for conflicting locks.
#[derive(Clone, Copy)]
pub struct Wait {
    pub(super) timeout: LockTimeout,
    /// The steps of [`LockTimeout::STEP`] after which it gives up.
    pub(super) steps: Option<u32>,
    /// The wait for other strong locks counts towards these steps, and not only the wait for weak ones.
    pub(super) limits_keys: bool,
    /// The waiter terminates the sessions that it waits for.
    pub(super) terminates: bool,
}

impl Wait {
    /// Up to `lock_timeout`.
    pub fn of(session: &Session) -> Self {
        Self {
            timeout: session.settings.known().lock_timeout,
            steps: None,
            limits_keys: true,
            terminates: false,
        }
    }

    pub fn at_most(self, steps: u32) -> Self {
        Self { steps: Some(steps), ..self }
    }

    /// The length of the next step. None if the request gives up.
    fn step(&mut self) -> Result<Option<Duration>> {
        match &mut self.steps {
            Some(0) => return Ok(None),
            Some(steps) => *steps -= 1,
            None => {}
        }
        self.timeout.step().map(Some)
    }

    /// How long the next request for keys waits, and what remains if that time passes. It is the last request if the time is zero.
    pub(super) fn for_keys(mut self) -> Result<(Duration, Self)> {
        let is_limited = self.steps.is_some() && self.limits_keys;
        Ok((if is_limited { self.step()?.unwrap_or_default() } else { self.timeout.wait()? }, self))
    }
}

/// The outcome of a wait for weak locks.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Waited {
    /// With whether all nodes have reported their locks.
    Ended(bool),
    GaveUp,
    Deadlocked,
}

pub(super) fn not_available(table: ObjectId, catalog: &Catalog) -> SqlError {
    let message = format!("could not obtain lock on relation \"{}\"", name_of(table, catalog));
    SqlError::new(state::LOCK_NOT_AVAILABLE, message)
}

pub(super) fn deadlock() -> SqlError {
    SqlError::new(state::DEADLOCK_DETECTED, "deadlock detected")
}

/// The weak locks that a strong lock on some relations conflicts with.
pub(super) type Conflicts = BTreeMap<ObjectId, Excluded>;

pub(super) fn conflicts(relations: &[ObjectId], excluded: Excluded, catalog: &Catalog) -> Conflicts {
    let mut all = Conflicts::new();
    for (id, excluded) in relations.iter().flat_map(|id| excluded_uses(*id, excluded, catalog)) {
        all.entry(id).and_modify(|known| *known = excluded.max(*known)).or_insert(excluded);
    }
    all
}

fn awaited(conflicts: &Conflicts) -> Vec<(u32, u8)> {
    conflicts.iter().map(|(id, excluded)| awaited_uses(*id, *excluded)).collect()
}

/// Waits until no other session has one of these weak locks. The caller keeps new ones out.
pub(super) async fn wait_for_locks(
    session: &Session,
    conflicts: &Conflicts,
    shown: (&[ObjectId], LockMode),
    wait: &mut Wait,
) -> Result<Waited> {
    wait_for_entries(session, &awaited(conflicts), shown, wait).await
}

/// Waits for the end of the transactions that have one of these weak locks now. Others can take such locks meanwhile.
pub(super) async fn wait_for_transactions(
    session: &Session,
    conflicts: &Conflicts,
    shown: (&[ObjectId], LockMode),
    wait: &mut Wait,
) -> Result<Waited> {
    let database = &session.shared.database;
    session.register_table_user();
    let token = waiter_token(database.random());
    let _listed = session.locks.weak_locks.insert(token);
    let (sessions, was_complete) = loop {
        let (sessions, is_complete) = database.sessions_and_jobs(None).await;
        // The waiter's own node never counts as silent.
        if is_complete || table_users(token, &sessions) == TableUsers::Ended {
            break (sessions, is_complete);
        }
        let Some(pause) = wait.step()? else { return Ok(Waited::GaveUp) };
        database.sleep(pause.as_micros() as u64).await;
        session.check_cancelled()?;
    };
    let holders = blocking_sessions(session.connection, &awaited(conflicts), &sessions);
    let entries = Vec::from_iter(holders.into_iter().flat_map(|(holder, _)| awaited_transactions(holder)));
    if entries.is_empty() {
        return Ok(Waited::Ended(was_complete));
    }
    Ok(match wait_for_entries(session, &entries, shown, wait).await? {
        Waited::Ended(is_complete) => Waited::Ended(is_complete && was_complete),
        other => other,
    })
}

async fn terminate(session: &Session, blockers: Vec<(&Activity, (u32, u8))>) -> Result<()> {
    let environment = session.environment(session.cached_catalog());
    for (other, _) in blockers {
        trandb_sql_exec::system::signal(
            other.pid,
            Signal::Terminate,
            &environment,
            &*session.shared.database,
        )
        .await?;
    }
    Ok(())
}

/// `shown` are the relations and the mode that `pg_locks` lists as awaited.
async fn wait_for_entries(
    session: &Session,
    entries: &[(u32, u8)],
    (relations, mode): (&[ObjectId], LockMode),
    wait: &mut Wait,
) -> Result<Waited> {
    let (database, locks) = (&session.shared.database, &session.locks);
    session.register_table_user();
    let shown = relations.iter().take(KEYS_PER_REQUEST);
    let _shown = Vec::from_iter(shown.map(|id| locks.list.add(LockTarget::table(*id, mode), false)));
    let token = waiter_token(database.random());
    let _listed = Vec::from_iter(entries.iter().chain([&token]).map(|entry| locks.weak_locks.insert(*entry)));

    let (mut sessions, mut is_complete) = database.sessions_and_jobs(None).await;
    let (mut step, mut was_deadlocked) = (None, false);
    loop {
        let users = table_users(token, &sessions);
        let awaited = match users {
            _ if sessions.is_empty() && is_complete => return Ok(Waited::Ended(true)),
            TableUsers::Ended => return Ok(Waited::Ended(is_complete)),
            // The nodes answer at different moments, so a cycle must be seen twice.
            TableUsers::Deadlocked if was_deadlocked => return Ok(Waited::Deadlocked),
            TableUsers::Deadlocked => None,
            TableUsers::Running(lock) => lock,
        };
        was_deadlocked = users == TableUsers::Deadlocked;
        if wait.terminates {
            terminate(session, blocking_sessions(session.connection, entries, &sessions)).await?;
        }

        let mut listing = Box::pin(async {
            if awaited.is_none() {
                database.sleep(PAUSE_MICROS).await;
            }
            database.sessions_and_jobs(awaited).await
        });
        (sessions, is_complete) = loop {
            let mut timer = match step.take() {
                Some(timer) => timer,
                None if let Some(length) = wait.step()? => database.sleep(length.as_micros() as u64),
                None => return Ok(Waited::GaveUp),
            };
            if let Either::Right((listed, _)) = select(&mut timer, &mut listing).await {
                step = Some(timer);
                break listed;
            }
            session.check_cancelled()?;
        };
    }
}

/// Waits until every transaction that can still commit a write to these tables knows their current definitions. It blocks no statement.
///
/// # Errors
/// `55P03` if the wait ends earlier, and `40P01`.
pub fn wait_for_writers<'f>(
    session: &'f Session,
    tables: &'f [ObjectId],
    mut wait: Wait,
) -> BoxFuture<'f, Result<()>> {
    Box::pin(async move {
        let catalog =
            session.shared.of_database(session.shared.catalog(true).await?, session.database.as_ref());
        session.shared.database.wait_for_nodes().await;
        let writers = conflicts(tables, Excluded::Writers, &catalog);
        match wait_for_transactions(session, &writers, (tables, LockMode::Share), &mut wait).await? {
            Waited::Ended(true) => Ok(()),
            Waited::Ended(false) => {
                super::records::revoke(CatalogSteps::of(session), &writers, Some(catalog.version)).await
            }
            Waited::GaveUp => Err(not_available(tables[0], &catalog)),
            Waited::Deadlocked => Err(deadlock()),
        }
    })
}
