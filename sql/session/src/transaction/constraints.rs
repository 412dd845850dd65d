//! `SET CONSTRAINTS`, the deferred checks before a commit, and errors for keys that another transaction has inserted first.

use super::ingest::mark_ingested_tables;
use crate::schema::table_locks::weak::require_table_locks;
use crate::{Open, Session, Shared, StatementResult};
use trandb_sql_catalog::definitions::{Catalog, Deferral, Object, ObjectId, TEMPORARY, Table};
use trandb_sql_catalog::store::{Begin, DuplicateError, ReadMode, ReadScope};
use trandb_sql_exec::kv::Key;
use trandb_sql_exec::operators::Exec;
use trandb_sql_exec::operators::dml::check_deferred;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::QualifiedName;

/// Returns the OIDs of the constraints of a name, with their clones in partitions.
fn constraints_named(name: &QualifiedName, path: &[String], catalog: &Catalog) -> Result<Vec<ObjectId>> {
    let (schema, name) =
        (catalog.object_name(name)?.schema.map(|schema| catalog.schema(&schema)), name.name());
    let (mut found, mut exists) = (Vec::new(), false);
    let mut tables: Vec<_> = catalog.with_name(name, None).into_iter().filter_map(Object::as_table).collect();
    tables.retain(|table| constraints(table).any(|(_, known, ..)| known == name));

    // Released programs may rely on a match outside the search path.
    let mut searched =
        std::iter::once(TEMPORARY).chain(path.iter().filter_map(|schema| catalog.schema(schema)));
    let schema =
        schema.or_else(|| searched.find(|id| tables.iter().any(|table| table.schema == *id)).map(Some));
    for table in tables.into_iter().filter(|table| schema.is_none_or(|schema| schema == Some(table.schema))) {
        let Some((id, _, deferral, _)) = constraints(table).find(|(_, known, ..)| *known == name) else {
            continue;
        };
        exists = true;
        found.extend((deferral != Deferral::Never).then_some(id));
        for (id, .., parent) in catalog.descendants(table.id).into_iter().flat_map(|table| constraints(table))
        {
            found.extend(parent.filter(|parent| found.contains(parent)).and(Some(id)));
        }
    }
    match (exists, found.is_empty()) {
        (false, _) => {
            Err(SqlError::new(state::UNDEFINED_OBJECT, format!("constraint \"{name}\" does not exist")))
        }
        (_, true) => {
            Err(SqlError::new(state::WRONG_OBJECT_TYPE, format!("constraint \"{name}\" is not deferrable")))
        }
        _ => Ok(found),
    }
}

/// The OID, name and deferral of each constraint, and the constraint that it is a clone of.
fn constraints(table: &Table) -> impl Iterator<Item = (ObjectId, &str, Deferral, Option<ObjectId>)> {
    let keys = table.foreign_keys.iter().map(|key| (key.id, &*key.name, key.deferral, key.parent));
    let indexes = table
        .all_indexes()
        .filter(|index| index.is_constraint)
        .map(|index| (index.id, &*index.name, index.deferral, index.parent));
    let triggers = table
        .triggers
        .iter()
        .filter_map(|trigger| Some((trigger.id, &*trigger.name, trigger.deferral?, trigger.parent)));
    keys.chain(indexes)
        .chain(triggers)
        .chain(table.checks.iter().map(|check| (check.id, &*check.name, Deferral::Never, None)))
}

impl Session {
    /// `SET CONSTRAINTS`. No names stand for `ALL`.
    pub(crate) async fn set_constraints(
        &mut self,
        names: &[QualifiedName],
        waits: bool,
    ) -> Result<StatementResult> {
        let done = Ok(StatementResult::Done("SET CONSTRAINTS".to_owned()));
        if self.open.is_none() {
            let warning = "SET CONSTRAINTS can only be used in transaction blocks";
            self.notices.push(("WARNING", warning.to_owned()));
            return done;
        }
        let catalog = self.catalog(false).await?;
        let path = self.search_path(&self.authority(), &catalog);
        let mut keys: Vec<ObjectId> = Vec::with_capacity(names.len());
        for name in names {
            keys.extend(constraints_named(name, &path, &catalog)?);
        }
        if let Some(open) = &self.open {
            open.deferred.set(Some(&*keys).filter(|keys| !keys.is_empty()), waits);
        }
        if !waits {
            self.fire_deferred_triggers(false).await?;
            self.run_deferred_checks(false).await?;
        }
        done
    }

    /// Checks before a commit that the transaction still has its locks, and writes its changes of the catalog.
    pub(super) async fn check_for_commit(&mut self) -> Result<()> {
        if !self.open.as_deref().is_some_and(Open::writes) {
            return self.check_read_locks().await;
        }
        if self.transaction().changes_schema() {
            Box::pin(mark_ingested_tables(self.transaction())).await?;
            Box::pin(self.lock_catalog()).await?;
            let catalog = self.transaction().written_by.clone();
            require_table_locks(self.transaction(), &catalog)?;
        } else {
            self.lease_catalog().await?;
        }

        if self.locks.are_held() {
            Box::pin(self.locks.require_held()).await?;
        }
        let Some(open) = &mut self.open else { return Ok(()) };
        open.store.require_advisory_locks().await?;
        if open.changes_schema() {
            Box::pin(self.announce_changes()).await?;
            Box::pin(self.write_catalog()).await?;
        }
        Ok(())
    }

    pub(super) async fn run_deferred_checks(&mut self, all: bool) -> Result<()> {
        match &mut self.open {
            Some(open) if !open.deferred.is_empty() => open.store.begin_statement(),
            _ => return Ok(()),
        }
        let catalog = self.statement_catalog().await?;
        let catalog = self.catalog_for_snapshot(&catalog).unwrap_or(catalog);
        let environment = self.environment(catalog);
        let mut exec: Exec<'_> = self.exec(&environment, &[]);
        check_deferred(&mut exec, all).await
    }
}

/// Converts a commit's conflict into PostgreSQL's unique violation if both transactions have inserted the same key.
pub(super) async fn explain_conflict(
    shared: &Shared,
    error: SqlError,
    new: Vec<(Key, DuplicateError)>,
) -> SqlError {
    if error.state() != state::SERIALIZATION_FAILURE || new.is_empty() {
        return error;
    }
    let begin = Begin { read_only: true, read_scope: Some(ReadScope::More), ..Begin::default() };
    let Ok(mut store) = shared.database.begin(begin).await else { return error };
    for ((keyspace, key), taken) in new {
        if let Ok(Some(_)) = store.get(&keyspace, &key, ReadMode::Snapshot).await {
            return taken();
        }
    }
    error
}
