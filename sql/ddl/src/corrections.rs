//! The schema changes that give a database the [corrected results](trandb_sql_catalog::definitions::Correction) of functions.

use super::Schema;
use bytes::Bytes;
use std::collections::BTreeSet;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{
    AccessData, AccessRecord, Catalog, Correction, DatabaseAccess, Dependent, Index, Object, ObjectId, Table,
};
use trandb_sql_catalog::store::ReadMode;
use trandb_sql_expr::functions::regex::{Translator, mentions};
use trandb_sql_records::encode_object;
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::parse::token::significant;
use trandb_sql_types::value::zone::Clock;

/// Whether an error is caused by the rows or by an expression, so that it would occur again.
fn is_violation(error: &SqlError) -> bool {
    ["0A", "22", "23", "2F", "42", "P0"].iter().any(|class| error.state().starts_with(class))
}

/// Makes the stored query of a policy false. Its condition stays visible, for the owner to repair.
fn denying(query: &str) -> String {
    let tokens = Vec::from_iter(significant(query));
    match (tokens.first(), tokens.iter().rfind(|token| token.text.eq_ignore_ascii_case("from"))) {
        (Some(select), Some(from)) => {
            format!("SELECT false AND ({}) {}", &query[select.range().end..from.start], &query[from.start..])
        }
        _ => query.to_owned(),
    }
}

/// Returns an object with translated patterns, and whether all of them have a translation. A policy that uses one of
/// the `untranslated` functions or views has none.
fn translated(
    object: &Object,
    translator: &Translator<'_>,
    untranslated: &BTreeSet<String>,
) -> (Object, bool) {
    let (mut new, mut is_complete) = (object.clone(), translator.translates_code(object));
    let mut translate = |text: &mut String, is_policy: bool| {
        let mut translation = translator.translate(text);
        translation.is_complete &= !(is_policy && mentions(text, untranslated));
        is_complete &= translation.is_complete;
        *text =
            if is_policy && !translation.is_complete { denying(&translation.text) } else { translation.text };
    };
    for (dependent, text) in new.definitions_mut() {
        translate(text, matches!(dependent, Dependent::Policy(_)));
    }
    if let Object::Function(routine) = &mut new
        && !routine.has_standard_body()
    {
        translate(&mut Arc::make_mut(routine).body, false);
    }
    (new, is_complete)
}

/// Whether an index can hold rows that violate it. Nothing else may rely on its uniqueness.
pub fn may_be_invalid(table: &Table, index: &Index, catalog: &Catalog) -> bool {
    let references = catalog.references_to(table.id);
    index.parent.is_none()
        && table.compression().is_none()
        && table.identity_index().is_none_or(|identity| identity.id != index.id)
        && references.iter().all(|(_, key)| key.index_of(table).is_none_or(|used| used.id != index.id))
}

impl Schema<'_> {
    fn edit_own_database(&mut self, edit: impl FnOnce(&mut DatabaseAccess)) {
        let key = self.catalog.own_database_key();
        let (id, mut database) = (AccessRecord::id_for_database(key), self.catalog.database_access(key));
        edit(&mut database);
        self.changed.insert(id);
        self.catalog.put(AccessRecord::object(id, AccessData::Database(database)));
    }

    fn report(&mut self, id: ObjectId) {
        self.edit_own_database(|database| _ = Arc::make_mut(&mut database.uncorrected).insert(id));
    }

    /// Switches the transaction to the corrected results, and translates the patterns of all definitions if their meaning changes.
    pub fn adopt_corrections(&mut self) {
        if !self.catalog.has_correction(Correction::RegularExpressions) {
            let catalog = self.catalog.clone();
            let translator = Translator::new(&catalog);
            let untranslated = translator.untranslated_names();
            for object in catalog.objects().filter(|it| !it.is_temporary()) {
                let (new, is_complete) = translated(object, &translator, &untranslated);
                if !is_complete {
                    self.report(object.id());
                }
                if encode_object(&new).ok() != encode_object(object).ok() {
                    self.put(new);
                }
            }
        }
        self.edit_own_database(|database| database.corrections.extend(Correction::MIGRATED));
    }

    /// Whether a row stores another value for a generated column or an index expression than that has now.
    async fn has_stale_values(&mut self, table: &Table) -> Result<bool> {
        let generated = trandb_sql_planner::bind::rules(table, self.environment)?.generated;
        let (mut next, environment) = ((!generated.is_empty()).then(Bytes::new), self.environment_for(table));
        while let Some(rows) = self.next_rows(table, &mut next, ReadMode::Checked).await? {
            for row in rows {
                for (place, expr) in &generated {
                    if Clock::without(self.compute(expr, &row.values, &environment)).await?
                        != row.values[*place]
                    {
                        return Ok(true);
                    }
                }
            }
        }
        Ok(false)
    }

    /// Rewrites a table whose stored values are stale, or which has some of the `violated` indexes. These become invalid.
    pub async fn recompute_table(&mut self, id: ObjectId, violated: &BTreeSet<ObjectId>) -> Result<()> {
        let before = self.table_copy(id)?;
        let mut table = before.clone();
        for index in table.indexes.iter_mut().filter(|index| violated.contains(&index.id)) {
            (index.is_invalid, index.is_unique) = (true, false);
            self.report(index.id);
        }
        if table == before && !self.has_stale_values(&before).await? {
            return Ok(());
        }
        self.rewrite_table(&before, &mut table, &[]).await?;
        self.put_table(Table { statistics: before.statistics, ..table });
        Ok(())
    }

    /// Validates a table's checks, and its foreign keys that involve a generated column. A violated constraint becomes `NOT VALID`.
    pub async fn revalidate_table(&mut self, id: ObjectId) -> Result<()> {
        let table = self.table_copy(id)?;
        if table.indexes.iter().any(Index::is_deferrable_key) {
            self.check_deferrable_keys(&table, ReadMode::Checked).await?;
        }
        for (at, check) in table.checks.iter().enumerate() {
            let mut before = table.clone();
            before.checks[at].is_not_valid = true;
            match self.check_new_rules(&before, &table, ReadMode::Checked).await {
                Err(error) if is_violation(&error) => self.report(check.id),
                result => {
                    result?;
                    continue;
                }
            }
            // The check of an ancestor promises the same of these rows.
            for id in Vec::from_iter(self.catalog.ancestors(&table).iter().map(|it| it.id).chain([id])) {
                self.edit_table(id, |table| {
                    table.checks.iter_mut().for_each(|own| own.is_not_valid |= own.name == check.name);
                })?;
            }
        }

        for key in table.foreign_keys.iter().filter(|key| !key.is_not_valid && !table.is_partitioned()) {
            let is_generated = |table: &Table, ids: &[u32]| {
                ids.iter().any(|id| table.column(*id).is_some_and(|column| column.generated.is_some()))
            };
            if !is_generated(&table, &key.columns)
                && !is_generated(&self.table_copy(key.to)?, &key.to_columns)
            {
                continue;
            }
            match self.check_foreign_key(&table, key, ReadMode::Checked).await {
                Err(error) if is_violation(&error) => {
                    self.report(key.id);
                    self.edit_table(id, |table| {
                        table.foreign_keys.iter_mut().for_each(|own| own.is_not_valid |= own.id == key.id);
                    })?;
                }
                result => result?,
            }
        }
        Ok(())
    }

    /// Validates the checks of a domain. A check that is violated, or cannot be validated, becomes `NOT VALID`.
    pub async fn revalidate_domain(&mut self, id: ObjectId) -> Result<()> {
        let Some(Object::Type(old)) = self.catalog.object(id).cloned() else { return Ok(()) };
        let mut new = (*old).clone();
        for (at, check) in new.domain_mut().into_iter().flat_map(|domain| &mut domain.checks).enumerate() {
            let mut before = (*old).clone();
            before.domain_mut().into_iter().for_each(|domain| domain.checks[at].is_not_valid = true);
            let Some(added) = old.constraints_since(&before) else { continue };
            match self.check_domain_columns(&added).await {
                Err(error) if is_violation(&error) => {
                    self.report(check.id);
                    check.is_not_valid = true;
                }
                result => result?,
            }
        }
        self.put(Object::Type(Arc::new(new)));
        Ok(())
    }
}
