//! Table inheritance: `INHERITS`, `INHERIT` and `NO INHERIT`. A partition inherits from its parent in the same way.

use super::Schema;
use super::errors::{duplicate_constraint, fail, mismatch, place_of, wrong_object};
use super::table::check_column_count;
use trandb_sql_catalog::definitions::{Check, Column, ObjectId, TEMPORARY, Table};
use trandb_sql_planner::bind::of_row;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{self, QualifiedName};

/// The most ancestors of a table. Schema changes recurse through them.
const ANCESTORS_MAX: usize = 100;

/// Checks that a column of a child table can be merged with an inherited one.
pub(super) fn check_same_type(inherited: &Column, own: &Column, child: &str) -> Result<()> {
    let message = |what| format!("child table \"{child}\" has different {what} for column \"{}\"", own.name);
    if (inherited.type_id, inherited.modifier) != (own.type_id, own.modifier) {
        return mismatch(message("type"));
    }
    if inherited.collation != own.collation {
        return fail(state::COLLATION_MISMATCH, message("collation"));
    }
    Ok(())
}

fn check_inheritable(parent: &Table, child: &Table) -> Result<()> {
    let name = &parent.name;
    if parent.is_partitioned() || parent.is_partition() {
        return wrong_object(format!("cannot inherit from partition or partitioned table \"{name}\""));
    }
    if parent.schema == TEMPORARY && child.schema != TEMPORARY {
        return wrong_object(format!("cannot inherit from temporary relation \"{name}\""));
    }
    if child.parents.contains(&parent.id) {
        return fail(
            state::DUPLICATE_TABLE,
            format!("relation \"{name}\" would be inherited from more than once"),
        );
    }
    Ok(())
}

impl Schema<'_> {
    /// Gives a new table its parents, with their columns and checks.
    pub(super) async fn inherit_definitions(
        &mut self,
        table: &mut Table,
        create: &ast::CreateTable,
    ) -> Result<()> {
        if create.partition_by.is_some() && !create.inherits.is_empty() {
            return fail(
                state::INVALID_OBJECT_DEFINITION,
                "cannot create partitioned table as inheritance child",
            );
        }
        for name in create.inherits.iter().chain(create.partition_of.as_ref().map(|(name, _)| name)) {
            let parent = self.plain_table(name)?;
            match &create.partition_of {
                Some((_, bound)) => table.bound = Some(self.new_bound(&parent, table, bound)?),
                None => check_inheritable(&parent, table)?,
            }
            self.add_parent(table, &parent)?;
            for column in parent.visible_columns() {
                let has_value =
                    create.columns.iter().any(|own| own.name.name == column.name && own.value.is_some());
                self.inherit_column(table, column, has_value)?;
            }
            for check in parent.checks.iter().filter(|check| !check.is_no_inherit) {
                match table.checks.iter().find(|known| known.name == check.name) {
                    Some(known) if self.is_same_expression(table, &known.expression, &check.expression) => {}
                    Some(_) => return Err(duplicate_constraint(table, &check.name)),
                    None => table.checks.push(Check {
                        id: self.next_id().await?,
                        is_only_inherited: true,
                        is_not_valid: false,
                        ..check.clone()
                    }),
                }
            }
        }
        Ok(())
    }

    /// `has_value`: the new table overrides the default.
    fn inherit_column(&mut self, table: &mut Table, column: &Column, has_value: bool) -> Result<()> {
        let column = Column { is_only_inherited: true, ..column.copy_for(table) };
        let Ok(place) = place_of(table, &column.name) else {
            table.columns.push(column);
            return check_column_count(table);
        };
        let (known, name) = (&mut table.columns[place], &column.name);
        self.notices.push(format!("merging multiple inherited definitions of column \"{name}\""));
        check_same_type(known, &column, &table.name)?;
        if known.generated != column.generated {
            return mismatch(format!("inherited column \"{name}\" has a generation conflict"));
        }
        if !has_value
            && known.default.as_ref().zip(column.default.as_ref()).is_some_and(|(one, other)| one != other)
        {
            return fail(
                state::INVALID_COLUMN_DEFINITION,
                format!("column \"{name}\" inherits conflicting default values"),
            );
        }
        known.not_null |= column.not_null;
        known.default = known.default.take().or(column.default);
        Ok(())
    }

    pub(super) fn is_same_expression(&self, table: &Table, one: &str, other: &str) -> bool {
        let bind = |text| of_row(table, text, None, self.environment).ok();
        one == other || bind(one).is_some_and(|one| Some(one) == bind(other))
    }

    pub(super) fn add_parent(&self, child: &mut Table, parent: &Table) -> Result<()> {
        let descendants = self.catalog.descendants(child.id);
        if descendants.iter().any(|table| table.id == parent.id) {
            return Err(SqlError::new(state::DUPLICATE_TABLE, "circular inheritance not allowed")
                .detail(format!("\"{}\" is already a child of \"{}\".", parent.name, child.name)));
        }
        child.parents.push(parent.id);
        let below = descendants.iter().map(|table| self.catalog.ancestors(table).len()).max().unwrap_or(0);
        if below + self.catalog.ancestors(child).len() > ANCESTORS_MAX {
            return fail(
                state::PROGRAM_LIMIT_EXCEEDED,
                format!("a table can have at most {ANCESTORS_MAX} ancestors"),
            );
        }
        Ok(())
    }

    /// `ALTER TABLE … INHERIT`.
    pub(super) fn inherit(&self, child: &mut Table, parent: &QualifiedName) -> Result<()> {
        if child.of_type.is_some() || child.is_partition() || child.is_partitioned() {
            return wrong_object(
                "cannot change inheritance of a typed table, a partition or a partitioned table",
            );
        }
        let parent = self.plain_table(parent)?;
        check_inheritable(&parent, child)?;
        self.add_parent(child, &parent)?;
        self.check_child(&parent, child)
    }

    /// Checks that an existing table has everything that it would inherit.
    pub(super) fn check_child(&self, parent: &Table, child: &Table) -> Result<()> {
        if let Some(trigger) =
            child.triggers.iter().find(|trigger| trigger.is_per_row && trigger.has_transition_tables())
        {
            let message = format!(
                "trigger \"{}\" prevents table \"{}\" from becoming a child table",
                trigger.name, child.name
            );
            return fail(state::FEATURE_NOT_SUPPORTED, message);
        }
        for column @ Column { name, .. } in parent.visible_columns() {
            let Some(own) = child.column_named(name) else {
                return mismatch(format!("child table is missing column \"{name}\""));
            };
            check_same_type(column, own, &child.name)?;
            if column.not_null && !own.not_null {
                return mismatch(format!("column \"{name}\" in child table must be marked NOT NULL"));
            }
            if let Some(text) = &column.generated
                && own.generated.as_ref().is_none_or(|own| !self.is_same_expression(child, own, text))
            {
                return mismatch(format!(
                    "column \"{name}\" in child table must have the same generation expression"
                ));
            }
        }
        for check @ Check { name, .. } in parent.checks.iter().filter(|check| !check.is_no_inherit) {
            let Some(own) = child.checks.iter().find(|own| own.name == *name) else {
                return mismatch(format!("child table is missing constraint \"{name}\""));
            };
            if !self.is_same_expression(child, &own.expression, &check.expression) {
                return mismatch(format!(
                    "child table \"{}\" has different definition for check constraint \"{name}\"",
                    child.name
                ));
            }
            check_mergeable(own, check, &child.name)?;
        }
        Ok(())
    }

    /// `ALTER TABLE … NO INHERIT`.
    pub(super) fn disinherit(&self, child: &mut Table, parent: &QualifiedName) -> Result<()> {
        if child.is_partition() {
            return wrong_object("cannot change inheritance of a partition");
        }
        let parent = self.plain_table(parent)?;
        if !child.parents.contains(&parent.id) {
            return fail(
                state::UNDEFINED_TABLE,
                format!("relation \"{}\" is not a parent of relation \"{}\"", parent.name, child.name),
            );
        }
        self.remove_parent(child, parent.id);
        Ok(())
    }

    /// The columns and checks that came only from this parent become the table's own.
    pub(super) fn remove_parent(&self, child: &mut Table, parent: ObjectId) {
        child.parents.retain(|id| *id != parent);
        let orphan = child.clone();
        for column in &mut child.columns {
            column.is_only_inherited &= self.catalog.column_parents(&orphan, &column.name) > 0;
        }
        for check in &mut child.checks {
            check.is_only_inherited &= self.catalog.check_parents(&orphan, &check.name) > 0;
        }
    }

    pub(super) fn child_ids(&self, id: ObjectId) -> Vec<ObjectId> {
        self.catalog.children(id).iter().map(|child| child.id).collect()
    }

    /// Returns a table, followed by its descendants unless `only`.
    pub(super) fn family(&self, id: ObjectId, only: bool) -> Vec<ObjectId> {
        if only { vec![id] } else { self.catalog.descendants(id).iter().map(|table| table.id).collect() }
    }

    /// Whether a table of a family inherits something from a table outside of it, which a change of the family would not reach.
    pub(super) fn inherits_from_outside(&self, family: &[ObjectId], has_it: impl Fn(&Table) -> bool) -> bool {
        let mut parents = family
            .iter()
            .filter_map(|id| self.catalog.table(*id))
            .flat_map(|table| self.catalog.parents(table));
        parents.any(|parent| !family.contains(&parent.id) && has_it(parent))
    }
}

/// Checks that an existing check constraint can stand for a new one with the same expression.
pub(super) fn check_mergeable(own: &Check, new: &Check, table: &str) -> Result<()> {
    if own.is_no_inherit || new.is_no_inherit || own.is_not_valid && !new.is_not_valid {
        let message = format!(
            "constraint \"{}\" conflicts with a NO INHERIT or NOT VALID constraint on relation \"{table}\"",
            own.name
        );
        return fail(state::INVALID_OBJECT_DEFINITION, message);
    }
    Ok(())
}
