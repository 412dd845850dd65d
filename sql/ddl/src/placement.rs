//! Checks the placement policies that a statement sets, and passes them on to copies of a table. The cluster moves the data after the commit.

use super::Schema;
use std::collections::BTreeSet;
use trandb_sql_catalog::definitions::{Catalog, Object, ObjectId, TEMPORARY, Table};
use trandb_sql_catalog::store::{POLICY_OPTIONS, PolicyOptions};
use trandb_sql_expr::plan::Plan;
use trandb_sql_planner::optimize::advice::each_node;
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::parse::ast::{CreateTable, NamedOption};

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

    /// The policies of the tables that a new one names in `LIKE` and `INHERITS`.
    pub(super) fn policies_of_sources(&self, create: &CreateTable) -> Result<BTreeSet<PolicyOptions>> {
        let likes = create.likes.iter().map(|like| self.like_source(like));
        let parents = create.inherits.iter().map(|name| self.plain_table(name));
        likes.chain(parents).map(|source| source.map(|source| self.catalog.table_policy(&source))).collect()
    }

    /// The policies of the tables and partitions that a query reads, other than through functions.
    pub(super) fn policies_read_by(&self, plan: &Plan) -> BTreeSet<PolicyOptions> {
        let mut policies = BTreeSet::new();
        each_node(plan, &mut |node| match node {
            Plan::Scan(scan) => {
                policies.insert(self.catalog.table_policy(&scan.table));
            }
            Plan::Partitioned(scan) => {
                let members = self.catalog.members(scan.table.id);
                policies.extend(members.into_iter().map(|member| self.catalog.table_policy(member)));
            }
            _ => {}
        });
        policies
    }

    /// Gives a new table the policy of its sources, unless it names its own regions. If it cannot have that policy, a notice says why.
    pub(super) fn copy_policy(&mut self, table: &mut Table, mut sources: BTreeSet<PolicyOptions>) {
        let (own, database) = (PolicyOptions::of(&table.options), self.catalog.database_policy());
        sources.remove(&database);
        if sources.iter().any(|source| source.regions != database.regions) {
            sources.retain(|source| source.regions != database.regions);
        }
        let Some(first) = sources.pop_first().filter(|_| own.regions.is_none()) else { return };

        // Of sources with the same regions, any one's replicas and leader region will do.
        let is_ambiguous = sources.iter().any(|other| other.regions != first.regions);
        let policy = own.inherit(&first);
        let reason = if table.schema == TEMPORARY {
            "a temporary table stays on the node of its session".to_owned()
        } else if is_ambiguous {
            "they have different regions".to_owned()
        } else if let Err(error) = self.database.check_policy(&policy) {
            error.fields().message.clone()
        } else {
            return self.store_policy(table, policy);
        };
        self.notices.push(format!(
            "\"{}\" does not keep the placement policy of its source tables: {reason}",
            table.name
        ));
    }

    /// Names the materialized views and inheritance children that do not follow a table into its new regions.
    pub(super) fn report_copies_elsewhere(&mut self, id: ObjectId) {
        let catalog = &self.catalog;
        let Some((object, table)) = catalog.object(id).zip(catalog.table(id)) else { return };
        let Some(regions) = catalog.table_policy(table).regions else { return };
        let views = catalog.users_of(object).into_iter().filter_map(Object::as_table);
        let children = catalog.children(id).into_iter().filter(|child| !child.is_partition());
        for copy in views.filter(|view| view.holds.is_some()).chain(children) {
            if catalog.table_policy(copy).regions.as_ref() != Some(&regions) {
                self.notices.push(format!(
                    "\"{}\" does not follow the placement policy of \"{}\": set its regions separately",
                    copy.name, table.name
                ));
            }
        }
    }

    /// Writes the options that a partition inherits from its parent into its own, so that its rows stay where they are once it is detached.
    pub(super) fn keep_inherited_policy(&self, table: &mut Table) {
        let inherited = self.catalog.table_policy(table);
        self.store_policy(table, inherited);
    }

    /// Adds the options that a table without a parent needs for a policy which includes its own options.
    fn store_policy(&self, table: &mut Table, inherited: PolicyOptions) {
        let own = PolicyOptions::of(&table.options).inherit(&self.catalog.database_policy());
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
