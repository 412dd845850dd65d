//! Building indexes of tables that others write to.
//!
//! ```text
//! look for duplicates ─▶ commit: all nodes remove entries ─▶ all add entries, too ─▶ fill it, page by page ─▶ queries read it
//! ```
//!
//! The index of a large table is [loaded from a snapshot](super::index_load) instead.
//!
//! The session that made the index fills it, and holds a lock meanwhile. If its node dies, the lock's lease ends, and the job `index_build` fills
//! the index from the start. The lock only saves work: two builders write the same entries.

use super::index_load::is_worth_loading;
use super::rules::Validated;
use super::{Answer, Prepared, Session};
use trandb_sql_catalog::catalog::{Catalog, Index, LoadState, Mark, Object, ObjectId, Table};
use trandb_sql_ddl::{Backfill, ROWS_AT_ONCE, duplicate, fill_next};
use trandb_sql_exec::kv::KvTransaction;
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::text::quote_name;
use trandb_sql_planner::bind::computed;
use trandb_sql_types::error::{Result, SqlError, state};

use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use trandb_sql_catalog::store::{Amendment, Begin, CATALOG, Isolation, Lock, LockMode};
use trandb_sql_types::parse::ast::Statement;

/// A table and one of its indexes.
pub(super) type Build = (ObjectId, ObjectId);

/// A session's work on one build.
pub(super) struct Claim<'a> {
    pub(super) build: Build,
    /// The transaction that holds the builder's lock.
    locks: &'a mut dyn KvTransaction,
    /// The session has created the index.
    pub(super) is_creator: bool,
    /// Another session has held the lock.
    has_rival: bool,
}

/// The number of rows in a builder's next transaction.
pub(super) struct PageSize {
    pub(super) rows: usize,
    rows_max: usize,
}

impl Default for PageSize {
    fn default() -> Self {
        Self { rows: ROWS_AT_ONCE, rows_max: ROWS_AT_ONCE }
    }
}

impl PageSize {
    /// Takes the result of a transaction. None if that is to be repeated with fewer rows.
    pub(super) fn adapt<T>(&mut self, result: Result<T>) -> Result<Option<T>> {
        match result {
            Ok(done) => {
                self.rows = self.rows_max.min(2 * self.rows);
                return Ok(Some(done));
            }
            // A client has locked one of the rows, or the outcome is unknown.
            Err(error) if error.is_retryable() || error.is_open() => {}
            // The entries of large documents may exceed the size of a transaction.
            Err(error) if error.state() == state::PROGRAM_LIMIT_EXCEEDED && self.rows > 1 => {
                self.rows_max = self.rows.div_ceil(4)
            }
            Err(error) => return Err(error),
        }
        self.rows = self.rows.div_ceil(4);
        Ok(None)
    }
}

pub(super) fn find(catalog: &Catalog, (table, index): Build) -> Option<(&Table, &Index)> {
    let table = catalog.table(table)?;
    Some((table, table.indexes.iter().find(|other| other.id == index)?))
}

/// The indexes of a database that are not yet readable, other than automatic ones.
pub(super) fn unfinished_builds(catalog: &Catalog) -> impl Iterator<Item = Build> {
    catalog.marked_tables(Mark::UnfinishedIndex).flat_map(|table| {
        let indexes = table.indexes.iter().filter(|index| index.is_building && !index.is_automatic);
        indexes.map(|index| (table.id, index.id))
    })
}

pub(super) fn change_index(table: &mut Table, id: ObjectId, change: fn(&mut Index)) {
    table.indexes.iter_mut().filter(|index| index.id == id).for_each(change);
}

/// Takes the builders' locks, or keeps them. False if another session has one.
async fn claim(store: &mut dyn KvTransaction, builds: &[Build]) -> Result<bool> {
    let keys: Vec<Bytes> = builds.iter().map(|(_, index)| format!("building/{index}").into()).collect();
    Ok(store
        .try_lock(&CATALOG.into(), &keys, Lock::Any(LockMode::Exclusive), Duration::ZERO)
        .await?
        .is_some())
}

fn removed_during_build() -> SqlError {
    SqlError::new(state::OBJECT_NOT_IN_PREREQUISITE_STATE, "the index was removed during its build")
        .detail("It was dropped, or a concurrent build of it failed.")
}

/// A query that computes the keys of all rows. For a unique index, it returns a row if two rows would have the same entry.
fn validation_query(catalog: &Catalog, table: &Table, index: &Index) -> String {
    let text = |id| {
        let column = table.column(id)?;
        let computed = column.generated.as_ref().filter(|_| column.is_computed());
        Some(computed.map_or_else(|| quote_name(&column.name), |text| format!("({text})")))
    };
    let keys: Vec<String> = index.columns.iter().filter_map(|part| text(part.column)).collect();
    let rows = format!(
        "ONLY {}.{} WHERE {}",
        quote_name(&catalog.schema_name(table.schema)),
        quote_name(&table.name),
        index.only_if.and_then(text).unwrap_or_else(|| "true".to_owned()),
    );
    if !index.is_unique {
        return format!("SELECT count({}) FROM {rows}", keys.join("), count("));
    }

    let are_set: String = keys
        .iter()
        .filter(|_| !index.options.nulls_not_distinct)
        .map(|key| format!(" AND {key} IS NOT NULL"))
        .collect();
    let numbers: Vec<String> = (1..=keys.len()).map(|number| number.to_string()).collect();
    format!(
        "SELECT {} FROM {rows}{are_set} GROUP BY {} HAVING count(*) > 1 LIMIT 1",
        keys.join(", "),
        numbers.join(", ")
    )
}

fn has_expressions(table: &Table, index: &Index) -> bool {
    let columns = index.columns.iter().map(|part| part.column).chain(index.only_if);
    columns.filter_map(|id| table.column(id)).any(|column| column.is_computed())
}

impl Session {
    /// Looks for duplicates and failing expressions in new indexes while the transaction can still be rolled back as a whole.
    pub(super) async fn check_new_indexes(&mut self) -> Result<()> {
        let Some(open) = &mut self.open else { return Ok(()) };
        let catalog = open.catalog.clone();
        open.unfilled.retain(|&build| find(&catalog, build).is_some());
        let is_alone = open.store.is_single_statement() && open.changed.len() == 1;
        let mut loaded = Vec::new();
        for build in open.unfilled.clone() {
            let Some((table, index)) = find(&catalog, build) else { continue };
            let is_loaded = is_worth_loading(&*self.shared.database, table).await?;
            loaded.extend(is_loaded.then_some(build));
            let is_unpopulated = table.holds.as_ref().is_some_and(|view| !view.is_there);
            let can_fail = index.is_unique || !is_alone && has_expressions(table, index);
            // A load finds duplicates by itself.
            if !can_fail || is_unpopulated || is_loaded && self.adds_only(table, index) {
                continue;
            }
            let environment = self.unrestricted(catalog.clone());
            let text = trandb_sql_planner::bind::Stored::Query
                .for_statement(&validation_query(&catalog, table, index), &environment);
            let query = Statement::Query(Box::new(trandb_sql_types::parse::stored_query(&text)?));
            let prepared = self.prepare_statement(Some(query.clone()), Vec::new()).await?;
            let answer = self.run(&prepared, &query, &[], None).await?;
            if index.is_unique && matches!(answer, Answer::Rows { rows, .. } if !rows.is_empty()) {
                return Err(duplicate(table, index));
            }
        }
        self.enter_first_state(&loaded).await
    }

    /// Whether the transaction does nothing but add this index, so that removing the index undoes all of it.
    fn adds_only(&self, table: &Table, index: &Index) -> bool {
        let Some(open) = &self.open else { return false };
        let Some(before) = open.written_by.table(table.id) else { return false };
        let mut without = Table { dependencies: before.dependencies.clone(), ..table.clone() };
        without.indexes.retain(|other| other.id != index.id);
        open.store.is_single_statement() && open.changed.len() == 1 && without == **before
    }

    /// The transaction has written its own rows to its new indexes. It commits the indexes without entries: see [`Index::only_deletes`].
    async fn enter_first_state(&mut self, loaded: &[Build]) -> Result<()> {
        let Some(open) = &mut self.open else { return Ok(()) };
        for &build in &open.unfilled {
            let Some((table, index)) = find(&open.catalog, build).filter(|(_, index)| index.is_building)
            else {
                continue;
            };
            open.store.amend(Amendment::Discard(index.keyspace.clone())).await?;
            let mut table = table.clone();
            change_index(&mut table, index.id, |index| index.only_deletes = true);
            if loaded.contains(&build) {
                change_index(&mut table, index.id, |index| index.load_state = LoadState::Loading);
            }
            let table = Object::Table(Arc::new(table));

            Arc::make_mut(&mut open.catalog).put(table);
        }
        Ok(())
    }

    /// Has all writers add entries, once all of them remove entries. Returns the indexes that were left out because they must be loaded.
    pub(super) async fn enter_second_state(&self, builds: &[Build]) -> Result<Vec<Build>> {
        self.wait_for_writers().await?;
        let (catalog, mut loaded) = (self.shared.catalog(true).await?, Vec::new());
        let mut by_table = BTreeMap::<ObjectId, Vec<ObjectId>>::new();
        for &(table, index) in builds {
            let Some((_, current)) = find(&catalog, (table, index)) else { continue };
            if current.load_state != LoadState::None {
                loaded.push((table, index));
            } else if current.only_deletes {
                by_table.entry(table).or_default().push(index);
            }
        }
        for (table, indexes) in by_table {
            self.change_table(table, |table| {
                for &index in &indexes {
                    change_index(table, index, |index| index.only_deletes = false);
                }
            })
            .await?;
        }
        if loaded.len() < builds.len() {
            self.wait_for_writers().await?;
        }
        Ok(loaded)
    }

    /// After the commit: fills new indexes, and checks the rows against the rules that are new since `before`.
    /// An index or a rule that fails is removed again.
    pub(super) async fn fill_indexes(
        &mut self,
        unfilled: Vec<Build>,
        before: &Catalog,
        validated: Option<Validated>,
    ) -> Result<()> {
        let (mut built, mut waited) = (Ok(()), None);
        if !unfilled.is_empty() {
            let mut locks = self.shared.database.begin(Begin::default()).await?;
            // The client waits for the outcome, so this session builds with or without the locks.
            drop(claim(&mut *locks, &unfilled).await);
            let ready = self.enter_second_state(&unfilled).await;
            waited = Some(ready.clone().map(drop));
            for build in unfilled.iter().copied() {
                let claim = Claim { build, locks: &mut *locks, is_creator: true, has_rival: false };
                built = built.and(match &ready {
                    Ok(loaded) => self.build(claim, loaded.contains(&build), |_| true).await,
                    Err(error) => self.end_build(build, Err(error.clone())).await,
                });
            }
            locks.abort().await;
        }
        let checked = self.check_new_rules(before, waited, validated).await;
        // An index was published or removed, or a rule was taken back.
        if !unfilled.is_empty() || checked.is_err() {
            self.shared.database.wait_for_nodes().await;
        }
        built.and(checked).map_err(|error| error.hint("The rest of the transaction is committed."))
    }

    /// Before a `DROP INDEX`: all nodes stop reading its indexes while they still write them. If the drop never comes, the indexes count as
    /// abandoned builds, and are published again.
    pub(super) async fn retire_indexes(&mut self, prepared: &Prepared, statement: &Statement) -> Result<()> {
        // A trial finds the indexes, and the reasons for which they must stay.
        let (before, notices) = (self.catalog(true).await?, self.notices.len());
        self.begin(Some(Isolation::ReadCommitted), None, true, None).await?;
        // The statement itself is repeated after a conflict.
        if let Err(error) = self.run(prepared, statement, &[], None).await
            && !error.is_retryable()
        {
            return Err(error);
        }
        let after = self.catalog(false).await?;
        self.roll_back().await;
        self.notices.truncate(notices);
        let mut has_retired = false;
        for table in before.changed_tables(&after) {
            let goes = |index: &&Index| {
                !index.is_building && !index.is_automatic && find(&after, (table.id, index.id)).is_none()
            };
            for index in table.indexes.iter().filter(goes) {
                let retire =
                    |table: &mut Table| change_index(table, index.id, |index| index.is_building = true);
                self.change_table(table.id, retire).await?;
                has_retired = true;
            }
        }
        if has_retired {
            self.shared.database.wait_for_nodes().await;
            self.wait_for_readers(&before).await;
        }
        Ok(())
    }

    /// The job that finishes the indexes whose builder has died.
    pub(super) async fn resume_builds(&mut self) -> Result<()> {
        let builds: Vec<Build> = unfinished_builds(&self.cached_catalog()).collect();
        let mut outcome = Ok(());
        for build in builds {
            self.go_on().await?;
            let mut locks = self.shared.database.begin(Begin::default()).await?;
            outcome = outcome.and(self.resume_build(build, &mut *locks).await);
            locks.abort().await;
        }
        outcome
    }

    async fn resume_build(&mut self, build: Build, locks: &mut dyn KvTransaction) -> Result<()> {
        if !claim(locks, &[build]).await? {
            return Ok(());
        }
        let must_load = !self.enter_second_state(&[build]).await?.is_empty();
        // Only errors about the rows are final. After others, the next run tries again.
        let is_final =
            |error: &SqlError| matches!(&error.state()[..2], "22" | "23" | "25" | "2F" | "54" | "P0");
        self.build(Claim { build, locks, is_creator: false, has_rival: false }, must_load, is_final).await
    }

    /// Fills an index and publishes it. If that fails with an error that `is_final`, the index is removed.
    async fn build(
        &mut self,
        mut claim: Claim<'_>,
        must_load: bool,
        is_final: fn(&SqlError) -> bool,
    ) -> Result<()> {
        let loaded = if must_load { Box::pin(self.load_index(&mut claim)).await } else { Ok(false) };
        let filled = match loaded {
            Ok(false) => self.fill_pages(&mut claim, Backfill::Rows).await,
            other => other.map(drop),
        };
        let built = match filled {
            Err(error) if !is_final(&error) => Err(error),
            filled => self.end_build(claim.build, filled).await,
        };
        self.shared.of_node.builds.all().remove(&claim.build.1);
        built
    }

    /// Between two steps of a build: keeps its lock, and returns the environment for the table's rows.
    pub(super) async fn continue_build(&self, own: &mut Claim<'_>, is_fresh: bool) -> Result<Environment> {
        self.go_on().await?;
        // A lock ends with its partition's leader, and another builder may take it then.
        own.has_rival |= !claim(own.locks, &[own.build]).await.unwrap_or(false);
        let catalog = self.shared.of_database(self.shared.catalog(is_fresh).await?, self.database.as_ref());
        let mut environment = self.environment(catalog);
        environment.authority = environment.authority.for_maintenance(own.build.0, &environment.catalog);
        Ok(environment)
    }

    /// Does the work on all rows, page by page.
    pub(super) async fn fill_pages(
        &self,
        claim: &mut Claim<'_>,
        work: fn(Bytes, usize) -> Backfill,
    ) -> Result<()> {
        let (mut keyspace, mut start, mut done) = (None, Bytes::new(), 0);
        let mut size = PageSize::default();
        loop {
            let environment = self.continue_build(claim, done == 0).await?;
            let Some((table, index)) = find(&environment.catalog, claim.build) else {
                // Without a rival, only `DROP` can have removed it.
                return if claim.has_rival { Err(removed_during_build()) } else { Ok(()) };
            };
            if !index.is_building {
                return Ok(());
            }
            // A table that was rewritten meanwhile has other keys.
            if keyspace.as_ref() != Some(&index.keyspace) {
                (keyspace, start, done) = (Some(index.keyspace.clone()), Bytes::new(), 0);
            }
            self.shared.of_node.builds.all().insert(index.id, (table.id, done));
            let rows = size.rows;
            match size.adapt(self.fill_page(table, index, work(start.clone(), rows), &environment).await)? {
                Some(Some(next)) => (start, done) = (next, done + rows),
                Some(None) => return Ok(()),
                None => {}
            }
        }
    }

    /// User-defined functions in index expressions run in a read-only transaction of their own.
    pub(super) async fn fill_page(
        &self,
        table: &Table,
        index: &Index,
        page: Backfill,
        environment: &Environment,
    ) -> Result<Option<Bytes>> {
        let database = &*self.shared.database;
        if !computed(table, environment)?.iter().any(|(_, expr)| expr.needs_database()) {
            return fill_next(database, table, index, page, environment, None).await;
        }
        let mut reader = Box::new(Self::new(self.shared.clone(), &self.user, self.connection));
        (reader.database, reader.settings) = (self.database.clone(), self.settings.clone());
        reader.is_cancelled = self.is_cancelled.clone();
        reader.begin(Some(Isolation::RepeatableRead), Some(true), true, None).await?;
        let next = fill_next(database, table, index, page, environment, Some(&mut *reader)).await;
        reader.roll_back().await;
        next
    }

    /// Lets queries read an index that was filled, or removes one that was not.
    async fn end_build(&mut self, build @ (table, index): Build, filled: Result<()>) -> Result<()> {
        if filled.is_ok() {
            let publish = |table: &mut Table| change_index(table, index, |index| index.is_building = false);
            return self.change_table(table, publish).await;
        }
        let catalog = self.shared.catalog(true).await?;
        if let Some((_, failed)) = find(&catalog, build) {
            self.change_table(table, |table| table.remove_indexes(|other| other.id == index)).await?;
            drop(self.wait_for_writers().await);
            self.drop_keyspaces(vec![failed.keyspace.to_string()]).await;
        }
        filled
    }
}
