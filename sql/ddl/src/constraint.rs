//! Adds, validates, renames and drops the constraints of a table and its descendants.

use super::Schema;
use super::column_definition::refuse_set_functions;
use super::errors::{duplicate_constraint, invalid_table, missing_constraint, wrong_object};
use super::inherit::check_mergeable;
use super::renames::without_qualifier;
use trandb_sql_catalog::definitions::{Check, Deferral, Object, ObjectId, Table};
use trandb_sql_catalog::store::Placement;
use trandb_sql_planner::bind::{Stored, columns_in, of_row};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::Result;
use trandb_sql_types::parse::ast::{self, Constraint, ConstraintKind};

/// Names of a table's constraints and indexes.
pub(super) fn names_of(table: &Table) -> Vec<String> {
    let indexes = table.indexes.iter().filter(|index| !index.is_automatic).map(|index| &*index.name);
    table.constraint_names().chain(indexes).map(str::to_owned).collect()
}

pub(super) fn deferral(is_deferrable: bool, is_initially_deferred: bool) -> Deferral {
    match (is_deferrable, is_initially_deferred) {
        (_, true) => Deferral::Always,
        (true, false) => Deferral::OnDemand,
        (false, false) => Deferral::Never,
    }
}

fn check_named<'a>(table: &'a Table, name: &str) -> Option<&'a Check> {
    table.checks.iter().find(|check| check.name == name)
}

fn edit_check(table: &mut Table, name: &str, edit: impl FnMut(&mut Check)) {
    table.checks.iter_mut().filter(|check| check.name == name).for_each(edit);
}

impl Schema<'_> {
    /// Adds a constraint, and checks the existing rows. `placement` is that of its index.
    pub(super) async fn add_constraint(
        &mut self,
        id: ObjectId,
        constraint: &Constraint,
        only: bool,
        placement: Placement,
    ) -> Result<()> {
        let table = self.table_copy(id)?;
        match &constraint.kind {
            ConstraintKind::PrimaryKey | ConstraintKind::Unique => {
                Box::pin(self.add_key(table, constraint, only, placement)).await
            }
            ConstraintKind::ForeignKey(target) => {
                Box::pin(self.add_foreign_key(table, constraint, target, only)).await
            }
            ConstraintKind::Check(condition) => {
                let check = self.new_check(&table, constraint, condition)?;
                self.add_check(table, check, only).await
            }
            ConstraintKind::Exclude(exclusion) => {
                Box::pin(self.add_exclusion(table, constraint, exclusion)).await
            }
        }
    }

    /// Generates a name that no constraint in the table's schema has.
    pub(super) fn constraint_name(&self, table: &Table, columns: &[&str], ending: &str) -> String {
        let own = names_of(table);
        let is_unused = |name: &String| {
            let mut others =
                self.catalog.with_name(name, Some(table.schema)).into_iter().filter_map(Object::as_table);
            !own.contains(name) && !others.any(|other| other.has_constraint(name))
        };
        self.free_name_where(table.schema, &[&[&*table.name], columns].concat(), ending, is_unused)
    }

    fn new_check(&self, table: &Table, constraint: &Constraint, condition: &ast::Expr) -> Result<Check> {
        let expression =
            Stored::OfRow(table).define(&condition.without_parens().to_string(), self.environment)?;
        let expression = without_qualifier(&expression, table, self.environment);
        let bound = of_row(table, &expression, Some((Type::Bool, Modifier::NONE)), self.environment)?;
        refuse_set_functions(&bound, "check constraints")?;
        if constraint.options.no_inherit && table.is_partitioned() {
            return invalid_table(format!(
                "cannot add NO INHERIT constraint to partitioned table \"{}\"",
                table.name
            ));
        }

        let generated_name = || {
            let columns = columns_in(&expression, table, self.environment);
            let named: Vec<&str> = columns.iter().filter_map(|id| Some(&*table.column(*id)?.name)).collect();
            self.constraint_name(table, if named.len() == 1 { &named } else { &[] }, "check")
        };
        let name = constraint.name.as_ref().map_or_else(generated_name, |name| name.name.clone());
        Ok(Check {
            name,
            expression,
            is_not_valid: constraint.options.not_valid,
            is_no_inherit: constraint.options.no_inherit,
            ..Check::default()
        })
    }

    async fn add_check(&mut self, mut table: Table, check: Check, only: bool) -> Result<()> {
        if table.has_constraint(&check.name) {
            return self.merge_check(table, &check);
        }
        let children = if check.is_no_inherit { Vec::new() } else { self.child_ids(table.id) };
        if only && !children.is_empty() {
            return invalid_table("constraint must be added to child tables too");
        }
        table.checks.push(Check { id: self.next_id().await?, ..check.clone() });
        self.put_checked(table).await?;

        for child in children {
            let inherited = Check { is_only_inherited: true, ..check.clone() };
            Box::pin(self.add_check(self.table_copy(child)?, inherited, false)).await?;
        }
        Ok(())
    }

    /// A table can both inherit and declare the same check.
    fn merge_check(&mut self, mut table: Table, new: &Check) -> Result<()> {
        let is_same = |own: &&Check| {
            (own.is_only_inherited || new.is_only_inherited)
                && self.is_same_expression(&table, &own.expression, &new.expression)
        };
        let own = check_named(&table, &new.name)
            .filter(is_same)
            .ok_or_else(|| duplicate_constraint(&table, &new.name))?;
        check_mergeable(own, new, &table.name)?;

        let is_only_inherited = table.is_partition() || own.is_only_inherited && new.is_only_inherited;
        edit_check(&mut table, &new.name, |own| own.is_only_inherited = is_only_inherited);
        self.notices.push(format!("merging constraint \"{}\" with inherited definition", new.name));
        self.put_table(table);
        Ok(())
    }

    /// Returns the tables that have a check because this one has it.
    fn check_family(&self, id: ObjectId, check: &Check, only: bool, verb: &str) -> Result<Vec<ObjectId>> {
        let family = self.family(id, check.is_no_inherit);
        if only && family.len() > 1 {
            return invalid_table(format!(
                "constraint \"{}\" must be {verb} in child tables too",
                check.name
            ));
        }
        Ok(family)
    }

    /// Writers have enforced a `NOT VALID` constraint since its commit, so validation need not conflict with them.
    pub(super) async fn validate_constraint(&mut self, id: ObjectId, name: &str, only: bool) -> Result<()> {
        let table = self.table_copy(id)?;
        let family = match check_named(&table, name) {
            Some(check) => self.check_family(id, check, only && check.is_not_valid, "validated")?,
            None if table.foreign_keys.iter().any(|key| key.name == name) => vec![id],
            None if table.has_constraint(name) => {
                return wrong_object(format!(
                    "constraint \"{name}\" of relation \"{}\" is not a foreign key or check constraint",
                    table.name
                ));
            }
            None => return Err(missing_constraint(&table, name)),
        };
        for id in family {
            let (before, mut table) = (self.table_copy(id)?, self.table_copy(id)?);
            edit_check(&mut table, name, |check| check.is_not_valid = false);
            table.foreign_keys.iter_mut().for_each(|key| key.is_not_valid &= key.name != name);
            self.check_enforced_rules(&before, &table).await?;
            self.put_table(table);
        }
        Ok(())
    }

    pub(super) fn rename_constraint(
        &mut self,
        id: ObjectId,
        (old, new): (&str, &str),
        only: bool,
    ) -> Result<()> {
        let table = self.table_copy(id)?;
        if let Some(index) = table.all_indexes().find(|index| index.name == old) {
            return self.rename_index(&table, index, new);
        }
        let family = match check_named(&table, old) {
            Some(check) => self.check_family(id, check, only, "renamed")?,
            None if table.has_constraint(old) => vec![id],
            None => return Err(missing_constraint(&table, old)),
        };
        if self.inherits_from_outside(&family, |parent| {
            check_named(parent, old).is_some_and(|check| !check.is_no_inherit)
        }) {
            return invalid_table(format!("cannot rename inherited constraint \"{old}\""));
        }
        for id in family {
            let mut table = self.table_copy(id)?;
            if table.has_constraint(new) {
                return Err(duplicate_constraint(&table, new));
            }
            edit_check(&mut table, old, |check| new.clone_into(&mut check.name));
            table
                .foreign_keys
                .iter_mut()
                .filter(|key| key.name == old)
                .for_each(|key| new.clone_into(&mut key.name));
            self.put_table(table);
        }
        Ok(())
    }

    /// Drops a constraint that the table has.
    pub(super) async fn drop_constraint(
        &mut self,
        table: &Table,
        name: &str,
        only: bool,
        cascade: bool,
    ) -> Result<()> {
        let index = table.all_indexes().find(|index| index.is_constraint && index.name == name);
        let key = table.foreign_keys.iter().find(|key| key.name == name);
        if self.catalog.check_parents(table, name) > 0
            || index.is_some_and(|index| index.parent.is_some())
            || key.is_some_and(|key| key.parent.is_some())
        {
            return invalid_table(format!(
                "cannot drop inherited constraint \"{name}\" of relation \"{}\"",
                table.name
            ));
        }
        match (index, key) {
            (Some(index), _) => self.drop_index_tree(table.id, index, cascade).await,
            (_, Some(key)) => self.drop_foreign_key_tree(table.id, key.id),
            _ => {
                self.refuse_only_partitioned(table, only, "remove constraint from")?;
                self.drop_check(table.id, name, only)
            }
        }
    }

    fn drop_check(&mut self, id: ObjectId, name: &str, only: bool) -> Result<()> {
        self.edit_table(id, |table| table.checks.retain(|check| check.name != name))?;
        for id in self.child_ids(id) {
            let child = self.table_copy(id)?;
            if !check_named(&child, name).is_some_and(|check| check.is_only_inherited) {
                continue;
            }
            if only {
                self.edit_table(id, |child| {
                    edit_check(child, name, |check| check.is_only_inherited = false)
                })?;
            } else if self.catalog.check_parents(&child, name) == 0 {
                self.drop_check(id, name, false)?;
            }
        }
        Ok(())
    }
}
