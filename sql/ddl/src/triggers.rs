//! Creates, changes and drops triggers. A row trigger of a partitioned table has a clone of the same name in every partition.

use super::Schema;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{Object, ObjectId, Relation, Table, Trigger, TriggerMode};
use trandb_sql_expr::functions::definitions::dump::RestoreStep;
use trandb_sql_planner::bind::view_as_table;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{CreateTrigger, Ident, QualifiedName, TriggerSelector, TriggerState};

fn named<'t>(table: &'t Table, name: &str) -> Result<&'t Trigger> {
    table.triggers.iter().find(|trigger| trigger.name == name).ok_or_else(|| {
        SqlError::new(
            state::UNDEFINED_OBJECT,
            format!("trigger \"{name}\" for table \"{}\" does not exist", table.name),
        )
    })
}

fn duplicate(table: &Table, name: &str, problem: &str) -> SqlError {
    SqlError::new(
        state::DUPLICATE_OBJECT,
        format!("trigger \"{name}\" for relation \"{}\" {problem}", table.name),
    )
}

/// Returns a trigger of `parent` as one of its partition, still with the same OID.
fn clone_for(partition: &Table, trigger: &Trigger, parent: &Table) -> Trigger {
    let columns =
        trigger.columns.iter().filter_map(|id| Some(partition.column_named(&parent.column(*id)?.name)?.id));
    Trigger { columns: columns.collect(), parent: Some(trigger.id), comment: None, ..trigger.clone() }
}

impl Schema<'_> {
    /// Returns a table, or a view as a table.
    fn trigger_relation(&self, name: &QualifiedName) -> Result<Table> {
        match self.catalog.relation(&self.catalog.object_name(name)?, &self.environment.path)? {
            Relation::Table(table) if table.holds.is_none() => Ok((*table).clone()),
            Relation::View(view) => Ok(view_as_table(&view, &self.catalog)),
            Relation::System(table) => Err(SqlError::new(
                state::INSUFFICIENT_PRIVILEGE,
                format!("permission denied: \"{}\" is a system catalog", table.name),
            )),
            _ => Err(SqlError::new(
                state::WRONG_OBJECT_TYPE,
                format!("relation \"{}\" cannot have triggers", name.name()),
            )),
        }
    }

    fn edit_triggers(&mut self, relation: ObjectId, edit: impl FnOnce(&mut Vec<Trigger>)) {
        let Some(mut object) = self.catalog.object(relation).cloned() else { return };
        let triggers = match &mut object {
            Object::Table(table) => &mut Arc::make_mut(table).triggers,
            Object::View(view) => &mut Arc::make_mut(view).triggers,
            _ => return,
        };
        edit(triggers);
        triggers.sort_by(|left, right| left.name.cmp(&right.name));
        self.put(object);
    }

    fn edit_trigger(&mut self, relation: ObjectId, name: &str, edit: impl FnMut(&mut Trigger)) {
        self.edit_triggers(relation, |triggers| {
            triggers.iter_mut().filter(|trigger| trigger.name == name).for_each(edit)
        });
    }

    /// Returns the tables that have a clone of a trigger.
    fn tables_with_clone(&self, table: &Table, trigger: &Trigger) -> Vec<ObjectId> {
        let has_clones = table.is_partitioned() && trigger.is_per_row;
        self.family(table.id, !has_clones).into_iter().skip(1).collect()
    }

    pub(crate) async fn create_trigger(&mut self, create: &CreateTrigger) -> Result<()> {
        let mut table = self.trigger_relation(&create.table)?;
        let trigger = self.define_trigger(create, &table, self.catalog.table(table.id).is_none())?;
        self.add_trigger(&mut table, trigger, create.or_replace).await?;
        self.edit_triggers(table.id, |triggers| *triggers = table.triggers);
        Ok(())
    }

    /// Gives a trigger its OID and adds it to a table, which the caller stores, and to its partitions.
    async fn add_trigger(&mut self, table: &mut Table, mut trigger: Trigger, replaces: bool) -> Result<()> {
        if let Ok(old) = named(table, &trigger.name).cloned() {
            let problem = match replaces {
                false => Some("already exists"),
                true if old.parent.is_some() => Some("is an internal or a child trigger"),
                true => old.deferral.map(|_| "is a constraint trigger"),
            };
            problem.map_or(Ok(()), |problem| Err(duplicate(table, &old.name, problem)))?;
            self.remove_trigger(table, &old);
            trigger.comment = old.comment;
        }
        trigger.id = self.next_id().await?;

        if table.is_partitioned() && trigger.is_per_row {
            let partitions: Vec<Table> =
                self.catalog.children(table.id).into_iter().map(|child| (**child).clone()).collect();
            for mut partition in partitions {
                let clone = clone_for(&partition, &trigger, table);
                Box::pin(self.add_trigger(&mut partition, clone, replaces)).await?;
                self.put_table(partition);
            }
        }
        let position = table.triggers.partition_point(|other| other.name < trigger.name);
        table.triggers.insert(position, trigger);
        Ok(())
    }

    /// Removes a trigger from a table, which the caller stores, and from its partitions.
    fn remove_trigger(&mut self, table: &mut Table, trigger: &Trigger) {
        for id in self.tables_with_clone(table, trigger) {
            self.edit_triggers(id, |triggers| triggers.retain(|other| other.name != trigger.name));
        }
        table.triggers.retain(|other| other.id != trigger.id);
    }

    /// Gives a new partition the row triggers of its parent.
    pub(super) async fn clone_triggers(&mut self, parent: &Table, partition: &mut Table) -> Result<()> {
        for trigger in parent.triggers.iter().filter(|trigger| trigger.is_per_row) {
            let clone = clone_for(partition, trigger, parent);
            self.add_trigger(partition, clone, false).await?;
        }
        Ok(())
    }

    /// Removes them again.
    pub(super) fn detach_triggers(&mut self, partition: &mut Table) {
        for trigger in partition.triggers.clone().iter().filter(|trigger| trigger.parent.is_some()) {
            self.remove_trigger(partition, trigger);
        }
    }

    pub(crate) fn drop_trigger(
        &mut self,
        relation: &QualifiedName,
        name: &Ident,
        if_exists: bool,
    ) -> Result<()> {
        // `pg_dump --clean` drops the steps of a restore, which it takes for triggers.
        if RestoreStep::is_trigger_name(&name.name) && self.environment.is_restore() {
            return Ok(());
        }
        let (trigger, mut table) = match self
            .trigger_relation(relation)
            .and_then(|table| Ok((named(&table, &name.name)?.clone(), table)))
        {
            Err(error) if if_exists => {
                self.notices.push(format!(
                    "{}, skipping",
                    error.fields().message.replace(" for table ", " for relation ")
                ));
                return Ok(());
            }
            found => found?,
        };
        if let Some(parent) =
            trigger.parent.and(table.partition_parent()).and_then(|id| self.catalog.table(id))
        {
            let original = format!("trigger {} on table {}", trigger.name, parent.name);
            let message = format!(
                "cannot drop trigger {} on table {} because {original} requires it",
                trigger.name, table.name
            );
            return Err(SqlError::new(state::DEPENDENT_OBJECTS_STILL_EXIST, message)
                .hint(format!("You can drop {original} instead.")));
        }
        self.remove_trigger(&mut table, &trigger);
        self.edit_triggers(table.id, |triggers| *triggers = table.triggers);
        Ok(())
    }

    pub(crate) fn rename_trigger(
        &mut self,
        relation: &QualifiedName,
        name: &Ident,
        to: &Ident,
    ) -> Result<()> {
        let table = self.trigger_relation(relation)?;
        let trigger = named(&table, &name.name)?;
        if trigger.parent.is_some() {
            let message = format!("cannot rename trigger \"{}\" on table \"{}\"", trigger.name, table.name);
            return Err(SqlError::new(state::FEATURE_NOT_SUPPORTED, message)
                .hint("Rename the trigger on the partitioned table instead."));
        }
        for id in std::iter::once(table.id).chain(self.tables_with_clone(&table, trigger)) {
            let holder = self.catalog.table(id).map_or(&table, |holder| holder);
            if to.name != name.name && named(holder, &to.name).is_ok() {
                return Err(duplicate(holder, &to.name, "already exists"));
            }
            self.edit_trigger(id, &name.name, |trigger| trigger.name.clone_from(&to.name));
        }
        Ok(())
    }

    pub(super) fn comment_on_trigger(
        &mut self,
        relation: &QualifiedName,
        name: &Ident,
        comment: Option<&str>,
    ) -> Result<()> {
        let table = self.trigger_relation(relation)?;
        named(&table, &name.name)?;
        self.edit_trigger(table.id, &name.name, |trigger| trigger.comment = comment.map(str::to_owned));
        Ok(())
    }

    /// `ENABLE TRIGGER` and `DISABLE TRIGGER`, for a table that the caller stores.
    pub(super) fn enable_triggers(
        &mut self,
        table: &mut Table,
        selector: &TriggerSelector,
        state: TriggerState,
        only: bool,
    ) -> Result<()> {
        let mode = match state {
            TriggerState::Enabled => TriggerMode::Origin,
            TriggerState::Disabled => TriggerMode::Disabled,
            TriggerState::Replica => TriggerMode::Replica,
            TriggerState::Always => TriggerMode::Always,
        };
        let selected = match selector {
            TriggerSelector::Named(name) => Some(named(table, &name.name)?.id),
            TriggerSelector::All => {
                self.skip_foreign_keys(table, mode == TriggerMode::Disabled, only).map(|()| None)?
            }
            TriggerSelector::User => None,
        };
        let is_selected = |trigger: &Trigger| selected.is_none_or(|id| id == trigger.id);
        table
            .triggers
            .iter_mut()
            .filter(|trigger| is_selected(trigger))
            .for_each(|trigger| trigger.mode = mode);
        for trigger in table.triggers.iter().filter(|trigger| !only && is_selected(trigger)) {
            for id in self.tables_with_clone(table, trigger) {
                self.edit_trigger(id, &trigger.name, |clone| clone.mode = mode);
            }
        }
        Ok(())
    }

    /// `ALL` includes the triggers by which PostgreSQL enforces the present foreign keys from and to a table.
    fn skip_foreign_keys(&mut self, table: &mut Table, skips: bool, only: bool) -> Result<()> {
        let lineage = self
            .catalog
            .ancestors(table)
            .into_iter()
            .filter(|ancestor| ancestor.is_partitioned())
            .map(|ancestor| ancestor.id);
        let incoming: Vec<ObjectId> = lineage
            .chain([table.id])
            .flat_map(|id| self.catalog.references_to(id))
            .map(|(_, key)| key.id)
            .collect();
        let mut keys: Vec<ObjectId> = table.foreign_keys.iter().map(|key| key.id).chain(incoming).collect();
        if !keys.is_empty() && !self.environment.authority.owns_everything(&self.catalog) {
            let message =
                format!("permission denied: the foreign keys of \"{}\" count as system triggers", table.name);
            return Err(SqlError::new(state::INSUFFICIENT_PRIVILEGE, message));
        }
        table.disabled_foreign_keys = if skips { keys.clone() } else { Vec::new() };

        for id in self.family(table.id, only || !table.is_partitioned()).into_iter().skip(1) {
            let Some(mut partition) = self.catalog.table(id).map(|partition| (**partition).clone()) else {
                continue;
            };
            let clones = partition
                .foreign_keys
                .iter()
                .filter(|key| key.parent.is_some_and(|parent| keys.contains(&parent)));
            keys.extend(clones.map(|key| key.id).collect::<Vec<_>>());
            partition.disabled_foreign_keys.retain(|key| !keys.contains(key));
            partition.disabled_foreign_keys.extend(keys.iter().filter(|_| skips));
            self.put_table(partition);
        }
        Ok(())
    }
}
