//! `pg_constraint`, and the views of `information_schema` about constraints.

use super::definition::{Definition, computed};
use super::listing::Listing;
use super::pg::{NUMBERS, OIDS};
use super::standard::yes;
use std::collections::BTreeSet;
use trandb_sql_catalog::definitions::{Catalog, Column, Deferral, ForeignKey, Index, Table};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::access::is_accessible;
use trandb_sql_expr::functions::built_in::{equality_operator, operators};
use trandb_sql_expr::functions::definitions::{Constraint, Rule, action_names};
use trandb_sql_expr::functions::system::constraint_of;
use trandb_sql_planner::bind::columns_in;
use trandb_sql_types::data_types::Type::{Bool, Int4, Name, NodeTree, Oid, OneChar, Varchar};

/// The values of a constraint in `pg_constraint`.
pub(super) trait ConstraintRow<'a>: Copy {
    /// Returns the index that enforces it, or that a foreign key refers to.
    fn index(self, catalog: &'a Catalog) -> Option<&'a Index>;
    /// Returns the constraint of the partitioned table from which it was cloned.
    fn parent(self, catalog: &Catalog) -> Option<u32>;
    fn is_local(self, catalog: &Catalog) -> bool;
    fn parent_count(self, catalog: &Catalog) -> usize;
    fn is_no_inherit(self) -> bool;
    fn columns(self, environment: &Environment) -> Vec<u32>;
    fn expression(self) -> Option<&'a String>;
    fn letter(self, of_key: impl FnOnce(&ForeignKey) -> char) -> char;
}

impl<'a> ConstraintRow<'a> for Constraint<'a> {
    fn index(self, catalog: &'a Catalog) -> Option<&'a Index> {
        match self.rule {
            Rule::Key(_, index) => Some(index),
            Rule::ForeignKey(_, key) => key.index_of(catalog.table(key.to)?),
            _ => None,
        }
    }

    fn parent(self, catalog: &Catalog) -> Option<u32> {
        let Rule::Key(table, index) = self.rule else { return self.foreign_key()?.parent };
        let mut indexes = catalog.table(table.partition_parent()?)?.all_indexes();
        indexes.find(|other| Some(other.id) == index.parent && other.is_constraint).map(constraint_of)
    }

    fn is_local(self, catalog: &Catalog) -> bool {
        if let Rule::Check(_, check) = self.rule {
            !check.is_only_inherited
        } else {
            self.parent(catalog).is_none()
        }
    }

    fn parent_count(self, catalog: &Catalog) -> usize {
        if let Rule::Check(table, _) = self.rule {
            catalog.check_parents(table, self.name)
        } else {
            self.parent(catalog).iter().len()
        }
    }

    fn is_no_inherit(self) -> bool {
        match self.rule {
            Rule::Check(_, check) => check.is_no_inherit,
            Rule::Key(_, index) => index.parent.is_none(),
            _ => self.table().is_some_and(|table| !table.is_partitioned() && !table.is_partition()),
        }
    }

    fn columns(self, environment: &Environment) -> Vec<u32> {
        if let Rule::Check(table, check) = self.rule {
            columns_in(&check.expression, table, environment)
        } else {
            self.key_columns()
        }
    }

    fn expression(self) -> Option<&'a String> {
        match self.rule {
            Rule::Check(_, check) => Some(&check.expression),
            Rule::Domain(_, check) => Some(&check.expression),
            _ => None,
        }
    }

    fn letter(self, of_key: impl FnOnce(&ForeignKey) -> char) -> char {
        self.foreign_key().map_or(' ', of_key)
    }
}

fn constraints(listing: Listing<'_>) -> impl Iterator<Item = Constraint<'_>> {
    listing.objects().flat_map(Constraint::of)
}

/// Returns the constraints of the tables that the user has a privilege on.
fn of_tables(listing: Listing<'_>) -> impl Iterator<Item = (Constraint<'_>, &Table)> {
    let all = constraints(listing)
        .filter(|constraint| !matches!(constraint.rule, Rule::Trigger(_)) && !constraint.is_exclusion());
    all.filter_map(|constraint| Some((constraint, constraint.table()?)))
        .filter(move |(_, table)| is_accessible(table.id, listing.environment))
}

/// The equality operators of a foreign key. `sides` selects the operands among the referenced and the referencing column.
fn equality_operators(constraint: Constraint<'_>, sides: [usize; 2], catalog: &Catalog) -> Option<Vec<u32>> {
    let Rule::ForeignKey(table, key) = constraint.rule else { return None };
    let operator = |(to, from): (&u32, &u32)| {
        let columns = [catalog.table(key.to)?.column(*to)?, table.column(*from)?];
        let types = columns.map(|column| super::operator_class(column.ty()).0);
        equality_operator(types[sides[0]], types[sides[1]]).or_else(|| equality_operator(types[0], types[0]))
    };
    key.to_columns.iter().zip(&key.columns).map(operator).collect()
}

fn exclusion_operators(constraint: Constraint<'_>) -> Option<Vec<u32>> {
    let Rule::Key(table, index) = constraint.rule else { return None };
    let ids = index.options.exclusion.iter().zip(&index.columns).map(|(operator, column)| {
        let ty = super::operator_class(table.part(column).ty).0;
        Some(
            operators()
                .iter()
                .find(|known| (known.name, known.left, known.right) == (operator.sign(), ty, ty))?
                .id,
        )
    });
    ids.collect()
}

/// The standard regards `NOT NULL` as a check. Returns a name for each.
fn not_nulls(listing: Listing<'_>) -> impl Iterator<Item = (&Table, String, &Column)> {
    let tables = listing
        .tables()
        .filter(move |table| table.holds.is_none() && is_accessible(table.id, listing.environment));
    tables.flat_map(|table| {
        let columns = table.visible_columns().filter(|column| column.not_null);
        columns.map(move |column| {
            (table, format!("{}_{}_{}_not_null", table.schema, table.id, column.id), column)
        })
    })
}

fn table_constraints(listing: Listing<'_>) -> impl Iterator<Item = (&Table, String, Option<Constraint<'_>>)> {
    let declared =
        of_tables(listing).map(|(constraint, table)| (table, constraint.name.to_owned(), Some(constraint)));
    declared.chain(not_nulls(listing).map(|(table, name, _)| (table, name, None)))
}

fn are_nulls_distinct(constraint: Constraint<'_>) -> Option<bool> {
    let Rule::Key(_, index) = constraint.rule else { return None };
    (constraint.keyword() == "UNIQUE").then_some(!index.options.nulls_not_distinct)
}

/// The schema, name and condition of each check. An inherited one is listed once.
fn check_clauses(listing: Listing<'_>) -> BTreeSet<(u32, String, String)> {
    let declared = checks(listing).map(|check| {
        let clause = check.definition(false, listing.environment).replacen("CHECK ", "", 1);
        (check.owner.schema(), check.name.to_owned(), clause)
    });
    let implied = not_nulls(listing)
        .map(|(table, name, column)| (table.schema, name, format!("{} IS NOT NULL", column.name)));
    declared.chain(implied).collect()
}

fn key_columns(listing: Listing<'_>) -> impl Iterator<Item = (Constraint<'_>, &Table, (usize, u32))> {
    of_tables(listing).flat_map(|(constraint, table)| {
        constraint.key_columns().into_iter().enumerate().map(move |column| (constraint, table, column))
    })
}

fn position_in_target(constraint: Constraint<'_>, position: usize, catalog: &Catalog) -> Option<usize> {
    let target = constraint.foreign_key()?.to_columns.get(position)?;
    Some(constraint.index(catalog)?.columns.iter().position(|part| part.column == *target)? + 1)
}

/// Returns the columns that constraints rely on: for a foreign key, the referenced ones.
fn used_columns(listing: Listing<'_>) -> impl Iterator<Item = (Constraint<'_>, &Table, &Column)> {
    let environment = listing.environment;
    of_tables(listing).flat_map(move |(constraint, table)| {
        let target = constraint
            .foreign_key()
            .and_then(|key| Some((&**environment.catalog.table(key.to)?, key.to_columns.clone())));
        let (table, ids) = target.unwrap_or_else(|| (table, constraint.columns(environment)));
        table
            .columns
            .iter()
            .filter(move |column| ids.contains(&column.id))
            .map(move |column| (constraint, table, column))
    })
}

/// `pg_get_expr` does not know the type of a domain's value, so the check of a domain is already printed.
fn stored_check(constraint: Constraint<'_>, environment: &Environment) -> Option<String> {
    let Rule::Domain(domain, check) = constraint.rule else { return constraint.expression().cloned() };
    Some(environment.shown_expression(
        &check.expression,
        Some(&domain.value_table(&environment.catalog)),
        false,
    ))
}

fn foreign_keys(listing: Listing<'_>) -> impl Iterator<Item = (Constraint<'_>, &ForeignKey)> {
    of_tables(listing).filter_map(|(constraint, _)| Some((constraint, constraint.foreign_key()?)))
}

fn checks(listing: Listing<'_>) -> impl Iterator<Item = Constraint<'_>> {
    constraints(listing).filter(move |constraint| {
        constraint.expression().is_some() && is_accessible(constraint.owner.id(), listing.environment)
    })
}

pub(super) const TABLES: &[Definition] = &[
    computed! {
        2606 PG_CATALOG.pg_constraint(environment, catalog, listing)
        by [oid: Object, conname: Name, connamespace: Schema, conrelid: Optional, contypid: Optional, confrelid: Target, conindid: Target] density 0.7
        for constraint in constraints(listing);
        oid: Oid = constraint.id,
        conname: Name = constraint.name,
        connamespace: Oid = constraint.owner.schema(),
        contype: OneChar = if constraint.is_exclusion() { "x".to_owned() } else { constraint.keyword()[..1].to_lowercase() },
        condeferrable: Bool = constraint.deferral() != Deferral::Never,
        condeferred: Bool = constraint.deferral() == Deferral::Always,
        convalidated: Bool = constraint.is_valid(),
        conrelid: Oid = constraint.table().map_or(0, |table| table.id),
        contypid: Oid = constraint.table().map_or(constraint.owner.id(), |_| 0),
        conindid: Oid = constraint.index(catalog).map_or(0, |index| index.id),
        conparentid: Oid = constraint.parent(catalog).unwrap_or(0),
        confrelid: Oid = constraint.foreign_key().map_or(0, |key| key.to),
        confupdtype: OneChar = constraint.letter(|key| action_names(key.on_update).1),
        confdeltype: OneChar = constraint.letter(|key| action_names(key.on_delete).1),
        confmatchtype: OneChar = constraint.letter(|key| if key.is_match_full { 'f' } else { 's' }),
        conislocal: Bool = constraint.is_local(catalog),
        coninhcount: Int4 = constraint.parent_count(catalog),
        connoinherit: Bool = constraint.is_no_inherit(),
        conkey: NUMBERS = constraint.columns(environment),
        confkey: NUMBERS = constraint.foreign_key().map(|key| &key.to_columns),
        conpfeqop: OIDS = equality_operators(constraint, [0, 1], catalog),
        conppeqop: OIDS = equality_operators(constraint, [0, 0], catalog),
        conffeqop: OIDS = equality_operators(constraint, [1, 1], catalog),
        confdelsetcols: NUMBERS = constraint.foreign_key().map(|key| &key.set_columns),
        conexclop: OIDS = exclusion_operators(constraint),
        conbin: NodeTree = stored_check(constraint, environment),
    },
    computed! {
        13_004 INFORMATION_SCHEMA.table_constraints(_, catalog, listing)
        by [constraint_schema: Schema, constraint_name: Name, table_schema: Schema, table_name: Name] density 0.7
        for (table, name, constraint) in table_constraints(listing);
        constraint_catalog: Name = catalog.database_name(),
        constraint_schema: Name = catalog.schema_name(table.schema),
        constraint_name: Name = name,
        table_catalog: Name = catalog.database_name(),
        table_schema: Name = catalog.schema_name(table.schema),
        table_name: Name = table.name,
        constraint_type: Varchar = constraint.map_or("CHECK", |own| own.keyword()),
        is_deferrable: Varchar = yes(constraint.is_some_and(|own| own.deferral() != Deferral::Never)),
        initially_deferred: Varchar = yes(constraint.is_some_and(|own| own.deferral() == Deferral::Always)),
        enforced: Varchar = "YES",
        nulls_distinct: Varchar = constraint.and_then(are_nulls_distinct).map(yes),
    },
    computed! {
        13_005 INFORMATION_SCHEMA.key_column_usage(_, catalog, listing)
        by [constraint_schema: Schema, constraint_name: Name, table_schema: Schema, table_name: Name] density 0.7
        for (constraint, table, (position, column)) in key_columns(listing);
        constraint_catalog: Name = catalog.database_name(),
        constraint_schema: Name = catalog.schema_name(table.schema),
        constraint_name: Name = constraint.name,
        table_catalog: Name = catalog.database_name(),
        table_schema: Name = catalog.schema_name(table.schema),
        table_name: Name = table.name,
        column_name: Name = table.column(column).map(|column| &column.name),
        ordinal_position: Int4 = position + 1,
        position_in_unique_constraint: Int4 = position_in_target(constraint, position, catalog),
    },
    computed! {
        13_008 INFORMATION_SCHEMA.constraint_column_usage(_, catalog, listing)
        by [constraint_schema: Schema, constraint_name: Name, table_name: TargetName] density 0.7
        for (constraint, table, column) in used_columns(listing);
        table_catalog: Name = catalog.database_name(),
        table_schema: Name = catalog.schema_name(table.schema),
        table_name: Name = table.name,
        column_name: Name = column.name,
        constraint_catalog: Name = catalog.database_name(),
        constraint_schema: Name = catalog.schema_name(constraint.owner.schema()),
        constraint_name: Name = constraint.name,
    },
    computed! {
        13_006 INFORMATION_SCHEMA.referential_constraints(_, catalog, listing)
        by [constraint_schema: Schema, constraint_name: Name] density 0.2
        for (constraint, key) in foreign_keys(listing);
        constraint_catalog: Name = catalog.database_name(),
        constraint_schema: Name = catalog.schema_name(constraint.owner.schema()),
        constraint_name: Name = constraint.name,
        unique_constraint_catalog: Name = catalog.database_name(),
        unique_constraint_schema: Name = catalog.table(key.to).map(|to| catalog.schema_name(to.schema)),
        unique_constraint_name: Name = constraint.index(catalog).map(|index| &index.name),
        match_option: Varchar = if key.is_match_full { "FULL" } else { "NONE" },
        update_rule: Varchar = action_names(key.on_update).0,
        delete_rule: Varchar = action_names(key.on_delete).0,
    },
    computed! {
        13_201 INFORMATION_SCHEMA.check_constraints(_, catalog, listing)
        by [constraint_schema: Schema, constraint_name: Name] density 0.1
        for (schema, name, clause) in check_clauses(listing);
        constraint_catalog: Name = catalog.database_name(),
        constraint_schema: Name = catalog.schema_name(schema),
        constraint_name: Name = name,
        check_clause: Varchar = clause,
    },
    computed! {
        13_202 INFORMATION_SCHEMA.domain_constraints(_, catalog, listing)
        by [constraint_schema: Schema, constraint_name: Name] density 0.02
        for constraint in checks(listing).filter(|constraint| constraint.table().is_none());
        constraint_catalog: Name = catalog.database_name(),
        constraint_schema: Name = catalog.schema_name(constraint.owner.schema()),
        constraint_name: Name = constraint.name,
        domain_catalog: Name = catalog.database_name(),
        domain_schema: Name = catalog.schema_name(constraint.owner.schema()),
        domain_name: Name = constraint.owner.qualified_name().map(|(_, name)| name),
        is_deferrable: Varchar = "NO",
        initially_deferred: Varchar = "NO",
    },
];
