//! Checks the placement policies that a statement sets. The cluster moves the data after the commit.

use super::Schema;
use std::collections::BTreeSet;
use trandb_sql_catalog::catalog::{Catalog, TEMPORARY, Table};
use trandb_sql_catalog::store::{POLICY_OPTIONS, PolicyOptions};
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::parse::ast::NamedOption;

pub(super) fn is_policy_option(option: &NamedOption) -> bool {
    POLICY_OPTIONS.contains(&&*option.name)
}

impl Schema<'_> {
    /// Checks the policy of a table that has options of its own.
    pub(super) fn check_table_policy(&self, table: &Table) -> Result<()> {
        if PolicyOptions::of(&table.options).is_empty() {
            Ok(())
        } else if table.schema == TEMPORARY {
            Err(SqlError::unsupported("a placement policy of a temporary table"))
        } else {
            self.database.check_policy(&self.catalog.table_policy(table))
        }
    }

    /// Checks the tables whose inherited policy differs from that in `before`. A policy that could not be met before causes no error.
    pub(super) fn check_inherited_policies(&self, before: &Catalog) -> Result<()> {
        let (after, mut checked) = (self.catalog.of_database(before.database.clone()), BTreeSet::new());
        let can_be_met =
            |policy: &PolicyOptions| policy.is_empty() || self.database.check_policy(policy).is_ok();
        for table in after.permanent_tables() {
            let (old, new) = (
                before.table(table.id).map(|old| before.table_policy(old)).unwrap_or_default(),
                after.table_policy(table),
            );
            if old != new && !new.is_empty() && checked.insert((old.clone(), new.clone())) && can_be_met(&old)
            {
                self.database.check_policy(&new).map_err(|error| {
                    error.detail(format!("It is the policy of table \"{}\".", table.name))
                })?;
            }
        }
        Ok(())
    }

    /// Writes the options that a partition inherits from its parent into its own, so that its rows stay where they are once it is detached.
    pub(super) fn keep_inherited_policy(&self, table: &mut Table) {
        let (inherited, database) = (self.catalog.table_policy(table), self.catalog.database_policy());
        let own = PolicyOptions::of(&table.options).inherit(&database);
        let values = [
            (own.regions, inherited.regions),
            (own.replicas, inherited.replicas),
            (own.leader_region, inherited.leader_region),
        ];
        for (name, (own, inherited)) in POLICY_OPTIONS.into_iter().zip(values) {
            table.options.extend(
                inherited.filter(|value| Some(value) != own.as_ref()).map(|value| (name.to_owned(), value)),
            );
        }
    }
}
