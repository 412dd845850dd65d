//! The publications that a consumer has named, in the catalogs of the past.

use super::history::read_catalog;
use super::published::PublishedTable;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use trandb_sql_catalog::definitions::publications::{Publication, missing_publication};
use trandb_sql_catalog::definitions::{Catalog, ObjectId, Table};
use trandb_sql_exec::kv::lsn;
use trandb_sql_exec::kv::replication::LogPosition;
use trandb_sql_expr::functions::Environment;
use trandb_sql_session::Session;
use trandb_sql_session::schema::catalog_steps::CatalogSteps;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::scalars::Lsn;

pub(super) struct Subscribed {
    /// Each name, with the OID of its present publication if a past catalog lacks the name.
    names: Vec<(String, Option<ObjectId>)>,
    is_binary: bool,
}

fn with_id(catalog: &Catalog, id: ObjectId) -> Option<&Publication> {
    catalog.publications().iter().find(|known| known.id == id)
}

/// `upto`: the last transaction that may have changed them.
fn gap(name: &str, upto: u64) -> SqlError {
    let message = format!("tables were changed while publication \"{name}\" did not exist");
    let hint = format!(
        "Create the slot again, and copy the tables again. To skip the changes instead, advance the slot to {}.",
        Lsn(lsn::end(upto))
    );
    SqlError::new(state::OBJECT_NOT_IN_PREREQUISITE_STATE, message).hint(hint)
}

/// Finds the writers that have committed after the creation of a publication, but had checked the catalog before it.
async fn last_unlogged_commit(
    (catalog, publication): (&Catalog, &Publication),
    created_at: u64,
    session: &Session,
) -> Result<Option<u64>> {
    if catalog.has_legacy_decoding() {
        return Ok(None);
    }
    let (history, mut tables) = (session.shared.replication()?, Vec::new());
    for table in catalog.permanent_tables().filter(|table| catalog.publishing(publication, table).is_some()) {
        tables.push(history.keyspace_at(&table.rows.keyspace, created_at).await?);
    }
    CatalogSteps::of(session).wait_for_commits().await?;
    let mut upto = history.position().await?.min(history.after_catalog_leases(created_at));

    // Writers rightly stop logging when the publication changes again.
    let (mut later, mut since) = (catalog.clone(), created_at);
    while since < upto
        && let Some(at) = history.next_schema_change(since, upto).await?
    {
        (later, since) = (read_catalog(later, at, false, history).await?, at);
        let is_published = |table: &Arc<Table>| {
            with_id(&later, publication.id)
                .zip(later.table(table.id))
                .is_some_and(|(it, table)| later.publishing(it, table).is_some())
        };
        if catalog
            .permanent_tables()
            .any(|it| catalog.publishing(publication, it).is_some() && !is_published(it))
        {
            upto = at - 1;
        }
    }

    let (mut since, mut unlogged) = (created_at, BTreeSet::new());
    while since < upto {
        let (versions, end) = history.row_versions(&tables, since, upto).await?;
        unlogged.extend(versions.iter().map(|(key, _)| key.at));
        since = end.or(versions.last().map(|(key, _)| key.at)).unwrap_or(upto);
    }
    let mut position = LogPosition::after(created_at);
    while !unlogged.is_empty() && (position.at < upto || position.key.is_some()) {
        let (values, end) = history.change_log(Some(&tables), position, upto).await?;
        for value in values.iter().filter(|value| value.keyspace.is_some()) {
            unlogged.remove(&value.at);
        }
        position = end;
    }
    Ok(unlogged.pop_last())
}

impl Subscribed {
    pub(super) fn new(names: &[String], is_binary: bool) -> Self {
        Self { names: names.iter().map(|name| (name.clone(), None)).collect(), is_binary }
    }

    /// Prepares for a past catalog. A publication that it lacks had another name, or was created later and has nothing to send yet.
    ///
    /// # Errors
    /// `42704` if the present catalog lacks it too.
    pub(super) async fn resolve(&mut self, catalog: &Catalog, session: &Session) -> Result<()> {
        for (name, id) in self.names.iter_mut().filter(|(name, _)| catalog.publication(name).is_err()) {
            *id = Some(session.committed_catalog(true).await?.publication(name)?.id);
        }
        Ok(())
    }

    fn publications<'c>(&self, catalog: &'c Catalog) -> impl Iterator<Item = &'c Publication> {
        self.names
            .iter()
            .filter_map(|(name, id)| catalog.publication(name).ok().or_else(|| with_id(catalog, (*id)?)))
    }

    pub(super) fn includes(&self, table: &Arc<Table>, catalog: &Catalog) -> bool {
        self.publications(catalog).any(|one| catalog.publishing(one, table).is_some())
    }

    /// A table with its keyspace as the consumer sees it. None if no publication includes it.
    pub(super) fn present(
        &self,
        (table, keyspace): (&Arc<Table>, u32),
        environment: &Arc<Environment>,
    ) -> Result<Option<Arc<PublishedTable>>> {
        let catalog = &environment.catalog;
        let all = Vec::from_iter(self.publications(catalog).filter_map(|one| catalog.publishing(one, table)));
        let published =
            || PublishedTable::new((table, keyspace), &all, environment, self.is_binary).map(Arc::new);
        (!all.is_empty()).then(published).transpose()
    }

    /// Fails with `55000` if the transaction `at` has changed a table after dropping its publication. `own` is its catalog of that moment.
    pub(super) fn require_not_dropped(
        &self,
        table: &Arc<Table>,
        [before, own]: [&Catalog; 2],
        at: u64,
    ) -> Result<()> {
        for (name, _) in self.names.iter().filter(|(name, _)| own.publication(name).is_err()) {
            let Ok(dropped) = before.publication(name) else { continue };
            let is_renamed = self.publications(own).any(|known| known.id == dropped.id);
            if !is_renamed
                && before.with_own_definition(table).any(|it| before.publishing(dropped, it).is_some())
            {
                return Err(gap(name, at));
            }
        }
        Ok(())
    }

    /// Lets a slot pass the transaction that drops one of the publications only if it misses no change until the name exists again.
    /// The writes of the transaction that creates it count as missed, because those before the statement are not logged.
    ///
    /// # Errors
    /// `42704` while it does not, and `55000` if it would.
    pub(super) async fn require_no_gap(
        &self,
        [before, after]: [&Catalog; 2],
        at: u64,
        session: &Session,
    ) -> Result<()> {
        let history = session.shared.replication()?;
        for (name, _) in &self.names {
            let (Ok(dropped), Err(_)) = (before.publication(name), after.publication(name)) else { continue };
            if with_id(after, session.committed_catalog(true).await?.publication(name)?.id).is_some() {
                continue;
            }
            let (mut later, mut created_at, now) = (after.clone(), at, history.position().await?);
            while later.publication(name).is_err() {
                let next = history.next_schema_change(created_at, now).await?;
                created_at = next.ok_or_else(|| missing_publication(name))?;
                later = read_catalog(later, created_at, false, history).await?;
            }

            let mut tables = BTreeMap::new();
            for (catalog, publication) in [(before, dropped), (&later, later.publication(name)?)] {
                for table in catalog
                    .permanent_tables()
                    .filter(|table| catalog.publishing(publication, table).is_some())
                {
                    tables.insert(
                        table.id,
                        [after, &later].map(|at| at.table(table.id).map(|it| it.rows.keyspace.clone())),
                    );
                }
            }
            let (mut keyspaces, mut is_replaced) = (Vec::new(), false);
            for [first, last] in tables.into_values() {
                is_replaced |= first.is_some() && last.is_some() && first != last;
                if let Some(name) = last.or(first) {
                    keyspaces.push(history.keyspace_at(&name, created_at).await?);
                }
            }
            if is_replaced || !history.row_versions(&keyspaces, at, created_at).await?.0.is_empty() {
                return Err(gap(name, created_at));
            }
            if let Some(at) =
                last_unlogged_commit((&later, later.publication(name)?), created_at, session).await?
            {
                return Err(gap(name, at));
            }
        }
        Ok(())
    }
}
