//! The schema changes that only the statements of a dump make. See `docs/internals/dumps.md`.

use super::Schema;
use super::errors::{fail, wrong_object};
use super::hypertable::not_a_hypertable;
use super::names::Target;
use super::placement::is_policy_option;
use futures_util::future::BoxFuture;
use std::sync::Arc;
use trandb_sql_catalog::definitions::continuous::Continuous;
use trandb_sql_catalog::definitions::{
    Column, IndexColumn, MaterializedView, Name, Object, ObjectId, TEMPORARY, Table,
};
use trandb_sql_catalog::store::Placement;
use trandb_sql_expr::functions::definitions::dump::{POLICY_SETTING_PREFIX, is_own_option};
use trandb_sql_planner::bind::continuous::Bucketed;
use trandb_sql_planner::bind::kept_query;
use trandb_sql_types::error::{Result, state};
use trandb_sql_types::parse::ast::{
    AlterDatabase, Ident, NamedOption, ObjectKind, Query, SetValue, SettingChange,
};

/// Fails unless a table is as a dump has it before its indexes.
fn require_new(table: &Table) -> Result<()> {
    let is_time_series = table.time_dimension().is_some();
    if is_time_series || table.schema == TEMPORARY || table.all_indexes().next().is_some() {
        let message = format!(
            "\"{}\" is temporary, has an index, or is a hypertable or a continuous aggregate",
            table.name
        );
        return fail(state::OBJECT_NOT_IN_PREREQUISITE_STATE, message);
    }
    Ok(())
}

/// Whether a table has nothing that a materialized view cannot have.
fn has_only_columns(table: &Table) -> bool {
    let is_plain = |column: &Column| {
        let has_value = column.default.is_some() || column.generated.is_some() || column.identity.is_some();
        !column.is_dropped && (column.is_hidden || !(has_value || column.not_null))
    };
    table.columns.iter().all(is_plain)
        && (table.holds.is_none()
            && table.of_type.is_none()
            && !table.is_partitioned()
            && table.parents.is_empty())
        && (table.checks.is_empty() && table.foreign_keys.is_empty() && table.triggers.is_empty())
        && (table.publications.is_empty() && table.security.policies.is_empty() && !table.security.is_enabled)
}

impl Schema<'_> {
    /// Like [`Target::require`]. A dump calls a graph a view, and a continuous aggregate a table.
    pub(super) fn require_kind(&self, target: &Target, kind: ObjectKind, name: &Name) -> Result<()> {
        let is_dumped_kind = match (target, kind) {
            (Target::Relation(object), ObjectKind::View) => object.is_graph(),
            (Target::Relation(Object::Table(table)), ObjectKind::Table) => table.continuous.is_some(),
            _ => false,
        };
        if is_dumped_kind && self.environment.is_restore() { Ok(()) } else { target.require(kind, name) }
    }

    /// The empty view that a dump has created in the place of a graph.
    pub(super) fn graph_placeholder(&self, schema: ObjectId, name: &str) -> Result<Option<ObjectId>> {
        match self.catalog.named(schema, name) {
            Some(object @ Object::View(view))
                if self.environment.is_restore()
                    && view.graph.is_none()
                    && view.columns.is_empty()
                    && self.catalog.users_of(object).is_empty() =>
            {
                self.environment.authority.require_owner(view.id, &self.catalog).map(|()| Some(view.id))
            }
            _ => Ok(None),
        }
    }

    /// The option of a database's placement policy that a dump has as a setting.
    pub(super) fn restored_policy(&self, action: &AlterDatabase) -> Option<AlterDatabase> {
        let AlterDatabase::Setting(SettingChange::Set { name, value: SetValue::Text(value) }) = action else {
            return None;
        };
        let option = NamedOption {
            name: name.strip_prefix(POLICY_SETTING_PREFIX)?.to_owned(),
            value: Some(value.clone()),
        };
        let is_wanted = self.environment.setting("trandb.restore_regions").as_deref() != Some("off");
        (is_policy_option(&option) && self.environment.is_restore())
            .then(|| AlterDatabase::Options(Vec::from_iter(is_wanted.then_some(option))))
    }

    /// Replaces the placement and the policy of a new table. It gets new keyspaces, so no row is ever written to the wrong region.
    ///
    /// `inherited` is the policy of the dumped database. It does not apply if the current database has a policy. Otherwise the database
    /// takes it with its first table, and a table in a database that has others takes it for itself.
    pub fn restore_placement(
        &mut self,
        id: ObjectId,
        own: Vec<NamedOption>,
        mut inherited: Vec<NamedOption>,
    ) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            require_new(&self.owned_table(id)?)?;
            if !own.iter().all(|option| is_own_option(&option.name))
                || !inherited.iter().all(is_policy_option)
            {
                return fail(state::INVALID_PARAMETER_VALUE, "only options for placement can be restored");
            }
            let database = self.catalog.database_name().to_owned();
            let has_only_this = self
                .catalog
                .permanent_tables()
                .all(|table| table.id == id || table.visible_columns().next().is_none());
            if !self.catalog.database_policy().is_empty() {
                inherited.clear();
            } else if !inherited.is_empty()
                && has_only_this
                && self.editor().owned_database(&database).is_ok()
            {
                let policy = AlterDatabase::Options(std::mem::take(&mut inherited));
                self.alter_database(&Ident::quoted(&database), &policy).await?;
            }

            let before = self.table_copy(id)?;
            let mut table = before.clone();
            table.options.retain(|(name, _)| !is_own_option(name));
            let placement = self.table_options(&mut table, &[inherited, own].concat())?;
            self.rewrite_placed(&before, &mut table, &[], placement).await?;
            self.put_table(table);
            Ok(())
        })
    }

    /// Sets [`Hypertable::earlier_widths`](trandb_sql_catalog::definitions::Hypertable::earlier_widths).
    pub fn restore_chunk_widths(&mut self, id: ObjectId, earlier: &[(i64, i64)]) -> Result<()> {
        let mut table = self.owned_table(id)?;
        if table.compression().is_some() {
            return fail(
                state::OBJECT_NOT_IN_PREREQUISITE_STATE,
                "compressed chunks cannot change their bounds",
            );
        }
        table.hypertable.as_mut().ok_or_else(|| not_a_hypertable(&table.name))?.earlier_widths =
            earlier.to_vec();
        self.put_table(table);
        Ok(())
    }

    /// Turns a table into a continuous aggregate whose materialized rows are the table's.
    pub fn restore_continuous(
        &mut self,
        id: ObjectId,
        query: Arc<Query>,
        materialized_only: bool,
    ) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            let before = self.owned_table(id)?;
            require_new(&before)?;
            let Bucketed { source, fields, bucket, grid } = self.aggregate_query(&query)?;
            let types = before.columns.iter().take_while(|column| column.is_visible()).map(Column::ty);
            let has_same_columns = types.eq(fields.iter().map(|field| field.ty))
                && before.visible_columns().count() == fields.len();
            if !has_same_columns || !has_only_columns(&before) || self.catalog.has_children(id) {
                return wrong_object(format!(
                    "\"{}\" is not a plain table with the columns of the query",
                    before.name
                ));
            }

            let mut names = Vec::from_iter(before.visible_columns().map(|column| column.name.clone()));
            if names.iter().zip(&fields).all(|(name, field)| *name == field.name) {
                names.clear();
            }
            let (query, needs) = kept_query(&query, &before.name, names, self.environment)?;
            let (mut table, bucket_column) = (before.clone(), before.columns[bucket].id);
            table.options.retain(|(name, _)| !is_own_option(name));
            table.holds = Some(Box::new(MaterializedView { query, needs, is_there: true }));
            table.rows.columns.insert(0, IndexColumn::ascending(bucket_column));

            // The keyspaces of an aggregate follow the policy of its source.
            let mut continuous =
                Continuous { source: source.id, bucket_column, grid, log: "".into(), materialized_only };
            table.continuous = Some(Box::new(continuous.clone()));
            continuous.log = self.keyspace(&table, self.next_id().await?, Placement::Range).await?;
            table.continuous = Some(Box::new(continuous));
            self.rewrite_placed(&before, &mut table, &[], Placement::Range).await?;
            self.put_table(table);
            Ok(())
        })
    }
}
