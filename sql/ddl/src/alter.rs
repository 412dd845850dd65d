//! `ALTER TABLE`, and the actions that views, indexes and sequences share with it.
//!
//! Each action reads the table from the statement's catalog and stores it there, because it may also change other tables.

use super::Schema;
use super::column_types::TypeChange;
use super::constraint::deferral;
use super::errors::{missing_constraint, place_of, wrong_object};
use super::index::index_parameters;
use super::names::Target;
use super::placement::is_policy_option;
use super::reference::is_placement_option;
use super::storage::{cluster_on, of_table, reset_parameters, set_parameters, set_replica_identity};
use trandb_sql_catalog::definitions::{Index, Object, ObjectId, Table};
use trandb_sql_catalog::store::Placement;
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::parse::ast::{self, AlterColumn, AlterTableAction as Action, ConstraintKind};

/// The phases of a statement, in order. Within a phase, the actions run as written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Pass {
    Drop,
    /// These actions share one rewrite.
    Types,
    /// Drops the columns that a `USING` clause has read.
    LateDrop,
    AddColumn,
    NotNull,
    Keys,
    Rest,
}

fn pass(table: &Table, action: &Action, all: &[Action]) -> Pass {
    use AlterColumn::{DropDefault, DropExpression, DropIdentity, DropNotNull, SetNotNull, SetType};
    match action {
        Action::DropConstraint { name, if_exists, .. } if *if_exists || table.has_constraint(&name.name) => {
            Pass::Drop
        }
        Action::DropColumn { name, .. }
            if all.iter().filter_map(TypeChange::of).any(|change| change.names(&name.name)) =>
        {
            Pass::LateDrop
        }
        Action::DropColumn { name, if_exists, .. }
            if *if_exists || table.column_named(&name.name).is_some() =>
        {
            Pass::Drop
        }
        Action::AlterColumn { action: SetNotNull, .. } => Pass::NotNull,
        Action::AlterColumn { name, action }
            if table.column_named(&name.name).is_some()
                || !all.iter().any(|other| matches!(other, Action::AddColumn { .. })) =>
        {
            match action {
                DropDefault | DropNotNull | DropIdentity { .. } | DropExpression { .. } => Pass::Drop,
                SetType { .. } => Pass::Types,
                _ => Pass::Rest,
            }
        }
        Action::AddColumn { .. } => Pass::AddColumn,
        Action::AddConstraint(new)
            if matches!(new.kind, ConstraintKind::PrimaryKey | ConstraintKind::Unique) =>
        {
            Pass::Keys
        }
        _ => Pass::Rest,
    }
}

fn wrong_action<T>(relation: &str) -> Result<T> {
    wrong_object(format!("this ALTER action cannot be performed on {relation}"))
}

/// Refuses the actions that do not apply to a materialized view or a typed table.
fn check_action(table: &Table, action: &Action, is_restore: bool) -> Result<()> {
    let changes_columns = matches!(action, Action::AddColumn { .. } | Action::DropColumn { .. })
        || TypeChange::of(action).is_some();
    if table.of_type.is_some() && (changes_columns || matches!(action, Action::RenameColumn { .. })) {
        return wrong_action(&format!("typed table {}", table.name));
    }
    let needs_table = matches!(
        action,
        Action::Inherit(_) | Action::OfType(_) | Action::SetRowSecurity(_) | Action::ForceRowSecurity(_)
    );
    // Earlier releases accepted these, so they can still be undone, and a dump may have a key.
    let constrains = match action {
        Action::AddConstraint(_) => !is_restore,
        Action::SetLogged(is_logged) => !is_logged,
        Action::AlterColumn { action, .. } => matches!(
            action,
            AlterColumn::SetDefault(_) | AlterColumn::SetNotNull | AlterColumn::AddIdentity(_)
        ),
        _ => false,
    };
    if table.holds.is_some() && (changes_columns || needs_table || constrains) {
        return wrong_action(&format!("materialized view {}", table.name));
    }
    Ok(())
}

impl Schema<'_> {
    /// `ALTER TABLE`.
    pub(crate) async fn alter_table(&mut self, alter: &ast::AlterTable) -> Result<()> {
        let Some(target) = self.target(alter.kind, &alter.name, alter.if_exists)? else { return Ok(()) };
        if let Target::Relation(Object::Table(table)) = &target {
            let is_restore = self.environment.is_restore();
            alter.actions.iter().try_for_each(|action| check_action(table, action, is_restore))?;
            return self.alter_family(table, &alter.actions, alter.only).await;
        }
        for action in &alter.actions {
            match &target {
                Target::Relation(other) => self.alter_other(other.id(), action).await?,
                Target::Index(table, index) => {
                    self.alter_index(&self.table_copy(table.id)?, index, action).await?
                }
            }
        }
        Ok(())
    }

    /// Applies actions to a table, and unless `only` to its descendants.
    pub(super) async fn alter_family(&mut self, table: &Table, actions: &[Action], only: bool) -> Result<()> {
        let leaves_descendants = matches!(actions, [Action::AttachPartition { .. }]);
        let family = self.family(table.id, leaves_descendants);
        let before: Vec<_> = family.into_iter().filter_map(|id| self.catalog.table(id).cloned()).collect();
        before
            .iter()
            .try_for_each(|table| self.environment.deferred.require_no_triggers(table, "ALTER TABLE"))?;
        self.edit_table(table.id, |_| {})?;

        let (mut pending, mut changes) = (actions.to_vec(), Vec::new());
        for now in
            [Pass::Drop, Pass::Types, Pass::LateDrop, Pass::AddColumn, Pass::NotNull, Pass::Keys, Pass::Rest]
        {
            for action in
                pending.extract_if(.., |action| pass(table, action, actions) == now).collect::<Vec<_>>()
            {
                match action {
                    _ if now == Pass::Types => changes.push(action),
                    Action::AddColumn { column, if_not_exists } => {
                        if self.add_column(table.id, &column, if_not_exists, only).await? {
                            pending.extend(column.constraints.into_iter().map(Action::AddConstraint));
                        }
                    }
                    _ => Box::pin(self.alter(table.id, &action, only)).await?,
                }
            }
            self.change_types(table.id, &std::mem::take(&mut changes), only).await?;
        }

        for before in before {
            if self.changed.contains(&before.id) {
                let mut table = self.table_copy(before.id)?;
                self.convert_defaults(&before, &mut table)?;
                self.check_expressions(&table)?;
                self.put_table(table);
            }
        }
        Ok(())
    }

    async fn alter(&mut self, id: ObjectId, action: &Action, only: bool) -> Result<()> {
        let table = self.table_copy(id)?;
        match action {
            Action::SetOptions(options) | Action::ResetOptions(options)
                if table.continuous.is_none() && options.iter().any(is_placement_option) =>
            {
                let (own, others): (Vec<_>, Vec<_>) = options.iter().cloned().partition(is_placement_option);
                let (value, rest) = match action {
                    Action::SetOptions(_) => (
                        own.last().map(|option| option.value.as_deref().unwrap_or("true")),
                        Action::SetOptions(others),
                    ),
                    _ => (
                        reset_parameters(&mut Vec::new(), &own).map(|()| None)?,
                        Action::ResetOptions(others),
                    ),
                };
                Box::pin(self.alter(id, &rest, only)).await?;
                self.set_table_placement(self.table_copy(id)?, value).await
            }
            Action::SetOptions(options) | Action::ResetOptions(options)
                if options.iter().any(is_policy_option) =>
            {
                if options.iter().any(super::hypertable::is_compression_option) {
                    return Err(SqlError::unsupported(
                        "changing compression and the placement policy in one action",
                    ));
                }
                let before = self.catalog.of_database(self.catalog.database.clone());
                self.set_property(table, action, only)?;
                if matches!(action, Action::SetOptions(_)) {
                    self.check_table_policy(&self.table_copy(id)?)?;
                    self.report_copies_elsewhere(id);
                }
                self.check_inherited_policies(&before)
            }
            Action::SetOptions(_) | Action::ResetOptions(_) | Action::AddConstraint(_)
                if table.continuous.is_some() =>
            {
                self.alter_continuous(table, action)
            }
            Action::DropColumn { name, if_exists, cascade } => match place_of(&table, &name.name) {
                Ok(_) => self.drop_column_tree(table, &name.name, only, *cascade).await,
                Err(error) => self.skip_if(*if_exists, error),
            },
            Action::RenameColumn { from, to } => {
                self.rename_column_tree(&table, (&from.name, &to.name), only)
            }
            Action::AlterColumn { action: AlterColumn::SetType { .. }, .. } => {
                self.change_types(id, std::slice::from_ref(action), only).await
            }
            Action::AlterColumn { name, action } => self.alter_column(table, &name.name, action, only).await,
            Action::AddConstraint(constraint) => {
                self.add_constraint(id, constraint, only, Placement::Column).await
            }
            Action::DropConstraint { name, cascade, .. } if table.has_constraint(&name.name) => {
                self.drop_constraint(&table, &name.name, only, *cascade).await
            }
            Action::DropConstraint { name, if_exists, .. } => {
                self.skip_if(*if_exists, missing_constraint(&table, &name.name))
            }
            Action::RenameConstraint { from, to } => self.rename_constraint(id, (&from.name, &to.name), only),
            Action::ValidateConstraint(name) => self.validate_constraint(id, &name.name, only).await,
            Action::AlterConstraint { name, is_deferrable, is_initially_deferred } => {
                self.set_deferral(&table, &name.name, deferral(*is_deferrable, *is_initially_deferred))
            }
            Action::AttachPartition { name, bound: Some(bound) } => {
                self.attach_partition(&table, name, bound).await
            }
            Action::SetOptions(options) | Action::ResetOptions(options)
                if table.holds.is_none() && options.iter().any(super::hypertable::is_compression_option) =>
            {
                self.set_compression_options(table, options, matches!(action, Action::ResetOptions(_))).await
            }
            Action::DetachPartition(name) => self.detach_partition(&table, name).await,
            Action::Rename(_) | Action::SetOwner(_) => self.alter_other(id, action).await,
            _ => self.set_property(table, action, only),
        }
    }

    fn set_property(&mut self, mut table: Table, action: &Action, only: bool) -> Result<()> {
        match action {
            Action::SetTriggerState { triggers, state } => {
                self.enable_triggers(&mut table, triggers, *state, only)?
            }
            Action::SetRowSecurity(is_enabled) => table.security.is_enabled = *is_enabled,
            Action::ForceRowSecurity(is_forced) => table.security.is_forced = *is_forced,
            Action::Inherit(parent) => self.inherit(&mut table, parent)?,
            Action::NoInherit(parent) => self.disinherit(&mut table, parent)?,
            Action::OfType(name) => self.set_table_type(&mut table, name.as_ref())?,
            Action::SetOptions(options) => set_parameters(&mut table.options, options, of_table)?,
            Action::ResetOptions(options) => reset_parameters(&mut table.options, options)?,
            Action::SetLogged(is_logged) => self.set_logged(&mut table, *is_logged)?,
            Action::ClusterOn(index) => cluster_on(&mut table, index.as_ref())?,
            Action::ReplicaIdentity(identity) => set_replica_identity(&mut table, identity)?,
            _ => return wrong_action(&format!("table {}", table.name)),
        }
        self.put_table(table);
        Ok(())
    }

    async fn alter_other(&mut self, id: ObjectId, action: &Action) -> Result<()> {
        let Some(object) = self.catalog.object(id).cloned() else { return Ok(()) };
        match (&object, action) {
            (_, Action::Rename(name)) => self.move_relation(&object, object.schema(), &name.name),
            (_, Action::SetOwner(owner)) => self.change_owner(id, owner).await,
            (Object::View(view), _) => self.alter_view(view, action),
            (Object::Sequence(sequence), Action::SetLogged(is_logged)) => {
                self.edit_sequence(sequence, |sequence| sequence.is_unlogged = !is_logged);
                Ok(())
            }
            _ => wrong_action(&object.description()),
        }
    }

    async fn alter_index(&mut self, table: &Table, index: &Index, action: &Action) -> Result<()> {
        // An earlier action may have built it again.
        let is_same = |current: &&Index| current.id == index.id || current.name == index.name;
        let index = table.all_indexes().find(is_same).unwrap_or(index);
        let mut parameters = index.options.parameters.clone();
        match action {
            Action::Rename(name) => return self.rename_index(table, index, &name.name),
            Action::AttachPartition { name, bound: None } if table.is_partitioned() => {
                return self.attach_index(table, index, name);
            }
            Action::SetOptions(options) => {
                parameters.retain(|(name, _)| options.iter().all(|option| option.name != *name));
                parameters.extend(index_parameters(index.options.method, options)?);
            }
            Action::ResetOptions(options) => reset_parameters(&mut parameters, options)?,
            Action::SetOwner(_) => {
                self.notices.push(format!("WARNING: cannot change owner of index \"{}\"", index.name))
            }
            _ => return wrong_action(&format!("index {}", index.name)),
        }
        self.set_index_parameters(table, index, parameters).await
    }
}
