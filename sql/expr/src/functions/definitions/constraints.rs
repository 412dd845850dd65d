//! All kinds of constraints, and their definitions.

use super::indexes::{column_clause, exclusion_clauses, when};
use crate::functions::Environment;
use crate::functions::names::relation_name;
use crate::functions::system::constraint_of;
use trandb_sql_catalog::definitions::{
    Catalog, Check, Deferral, Domain, DomainCheck, ForeignKey, Index, Object, ObjectId, OnChange, Table,
    Trigger,
};

/// A row of `pg_constraint`.
#[derive(Clone, Copy)]
pub struct Constraint<'a> {
    pub id: ObjectId,
    pub name: &'a str,
    /// The table or the domain.
    pub owner: &'a Object,
    pub rule: Rule<'a>,
}

#[derive(Clone, Copy)]
pub enum Rule<'a> {
    Key(&'a Table, &'a Index),
    Check(&'a Table, &'a Check),
    ForeignKey(&'a Table, &'a ForeignKey),
    Trigger(&'a Trigger),
    Domain(&'a Domain, &'a DomainCheck),
}

pub fn is_primary(table: &Table, index: &Index) -> bool {
    table.primary_key().is_some_and(|key| key.id == index.id)
}

/// Returns the keywords of a referential action, and its letter in `pg_constraint`.
pub fn action_names(action: OnChange) -> (&'static str, char) {
    match action {
        OnChange::NoAction => ("NO ACTION", 'a'),
        OnChange::Restrict => ("RESTRICT", 'r'),
        OnChange::Cascade => ("CASCADE", 'c'),
        OnChange::SetNull => ("SET NULL", 'n'),
        OnChange::SetDefault => ("SET DEFAULT", 'd'),
    }
}

impl<'a> Constraint<'a> {
    pub(super) fn find(id: ObjectId, catalog: &'a Catalog) -> Option<Self> {
        Self::of(catalog.owner_of_part(id)?).into_iter().find(|constraint| constraint.id == id)
    }

    pub fn of(owner: &'a Object) -> Vec<Self> {
        let new = |id, name: &'a String, rule| Self { id, name, owner, rule };
        match owner {
            Object::Table(table) => {
                let keys = table.all_indexes().filter(|index| index.is_constraint);
                let triggers = table.triggers.iter().filter(|trigger| trigger.deferral.is_some());
                keys.map(|index| new(constraint_of(index), &index.name, Rule::Key(table, index)))
                    .chain(
                        table
                            .checks
                            .iter()
                            .map(|check| new(check.id, &check.name, Rule::Check(table, check))),
                    )
                    .chain(
                        table
                            .foreign_keys
                            .iter()
                            .map(|key| new(key.id, &key.name, Rule::ForeignKey(table, key))),
                    )
                    .chain(triggers.map(|trigger| new(trigger.id, &trigger.name, Rule::Trigger(trigger))))
                    .filter(|constraint| !table.hides(constraint.id))
                    .collect()
            }
            Object::Type(own) if let Some(domain) = own.domain() => domain
                .checks
                .iter()
                .map(|check| new(check.id, &check.name, Rule::Domain(domain, check)))
                .collect(),
            _ => Vec::new(),
        }
    }

    pub fn keyword(self) -> &'static str {
        match self.rule {
            Rule::Key(table, index) if is_primary(table, index) => "PRIMARY KEY",
            Rule::Key(_, index) if index.is_exclusion() => "EXCLUDE",
            Rule::Key(..) => "UNIQUE",
            Rule::Check(..) | Rule::Domain(..) => "CHECK",
            Rule::ForeignKey(..) => "FOREIGN KEY",
            Rule::Trigger(_) => "TRIGGER",
        }
    }

    pub fn is_exclusion(self) -> bool {
        matches!(self.rule, Rule::Key(_, index) if index.is_exclusion())
    }

    pub fn table(self) -> Option<&'a Table> {
        if let Object::Table(table) = self.owner { Some(table) } else { None }
    }

    pub fn foreign_key(self) -> Option<&'a ForeignKey> {
        if let Rule::ForeignKey(_, key) = self.rule { Some(key) } else { None }
    }

    /// Returns the columns of a key or an exclusion constraint. Zero stands for an expression.
    pub fn key_columns(self) -> Vec<u32> {
        match self.rule {
            Rule::Key(table, index) => {
                let columns = index.columns.iter().filter_map(|part| table.column(part.column));
                columns.map(|column| if column.is_computed() { 0 } else { column.id }).collect()
            }
            Rule::ForeignKey(_, key) => key.columns.clone(),
            _ => Vec::new(),
        }
    }

    pub fn deferral(self) -> Deferral {
        match self.rule {
            Rule::Key(_, index) => index.deferral,
            Rule::ForeignKey(_, key) => key.deferral,
            Rule::Trigger(trigger) => trigger.deferral.unwrap_or(Deferral::Never),
            Rule::Check(..) | Rule::Domain(..) => Deferral::Never,
        }
    }

    pub fn is_valid(self) -> bool {
        match self.rule {
            Rule::Check(_, check) => !check.is_not_valid,
            Rule::ForeignKey(_, key) => !key.is_not_valid,
            Rule::Domain(_, check) => !check.is_not_valid,
            Rule::Key(..) | Rule::Trigger(_) => true,
        }
    }

    pub fn definition(self, is_pretty: bool, environment: &Environment) -> String {
        let details = match self.rule {
            Rule::Key(table, index) if index.is_exclusion() => {
                exclusion_clauses(table, index, is_pretty, environment)
            }
            Rule::Key(table, index) => {
                let nulls = if index.options.nulls_not_distinct { " NULLS NOT DISTINCT " } else { " " };
                column_clause(nulls, table, &self.key_columns())
                    + &column_clause(" INCLUDE ", table, &index.options.include)
            }
            Rule::Check(table, check) => format!(
                " ({}){}",
                environment.shown_expression(&check.expression, Some(table), is_pretty),
                when(check.is_no_inherit, " NO INHERIT")
            ),
            Rule::Domain(domain, check) => {
                let values = domain.value_table(&environment.catalog);
                format!(" ({})", environment.shown_expression(&check.expression, Some(&values), is_pretty))
            }
            Rule::ForeignKey(table, key) => references(table, key, environment),
            Rule::Trigger(_) => String::new(),
        };
        let deferral = match self.deferral() {
            Deferral::Never => "",
            Deferral::OnDemand => " DEFERRABLE",
            Deferral::Always => " DEFERRABLE INITIALLY DEFERRED",
        };
        [self.keyword(), &details, deferral, when(!self.is_valid(), " NOT VALID")].concat()
    }
}

fn references(table: &Table, key: &ForeignKey, environment: &Environment) -> String {
    let action = |event: &str, action: OnChange| match action {
        OnChange::NoAction => String::new(),
        _ => format!(" ON {event} {}", action_names(action).0),
    };
    [
        column_clause(" ", table, &key.columns) + " REFERENCES ",
        relation_name(key.to, &environment.catalog, &environment.path).unwrap_or_default(),
        environment
            .catalog
            .table(key.to)
            .map_or_else(String::new, |to| column_clause("", to, &key.to_columns)),
        when(key.is_match_full, " MATCH FULL").to_owned(),
        action("UPDATE", key.on_update),
        action("DELETE", key.on_delete),
        column_clause(" ", table, &key.set_columns),
    ]
    .concat()
}
