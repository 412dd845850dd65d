//! `CREATE`, `ALTER` and `DROP POLICY`.

use crate::Schema;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{Object, PUBLIC_ROLE, Policy, PolicyCommand, Relation, RoleId, Table};
use trandb_sql_planner::bind::{Binder, kept_query};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{self, Ident, QualifiedName};

fn position(table: &Table, Ident { name, .. }: &Ident) -> Result<usize> {
    table.security.policies.iter().position(|policy| policy.name == *name).ok_or_else(|| {
        SqlError::new(
            state::UNDEFINED_OBJECT,
            format!("policy \"{name}\" for table \"{}\" does not exist", table.name),
        )
    })
}

fn check_name_is_free(table: &Table, name: &Ident) -> Result<()> {
    let message = || format!("policy \"{}\" for table \"{}\" already exists", name.name, table.name);
    position(table, name).map_or(Ok(()), |_| Err(SqlError::new(state::DUPLICATE_OBJECT, message())))
}

impl Schema<'_> {
    fn policy_table(&self, name: &QualifiedName) -> Result<Table> {
        match self.catalog.relation(&self.catalog.object_name(name)?, &self.environment.path)? {
            Relation::Table(table) if table.holds.is_none() => Ok(Table::clone(&table)),
            Relation::System(table) => Err(self.environment.authority.denied(table.id, &self.catalog)),
            _ => Err(SqlError::new(state::WRONG_OBJECT_TYPE, format!("\"{}\" is not a table", name.name()))),
        }
    }

    fn put_policies(&mut self, mut table: Table) {
        table.security.policies.sort_by(|left, right| left.name.cmp(&right.name));
        self.put(Object::Table(Arc::new(table)));
    }

    fn policy_query(&self, table: &Table, condition: &ast::Expr) -> Result<String> {
        let binder = Binder::new(self.environment, Vec::new());
        binder.policy_condition(table, condition, None)?;
        if !binder.params.borrow().is_empty() {
            return Err(SqlError::new(state::UNDEFINED_PARAMETER, "a policy cannot have parameters"));
        }
        let [schema, name] = [self.catalog.schema_name(table.schema), table.name.clone()].map(Ident::quoted);
        let query = trandb_sql_types::parse::stored_query(&format!(
            "SELECT {condition} FROM ONLY {schema}.{name} AS {name}"
        ))?;
        Ok(kept_query(&query, &table.name, Vec::new(), self.environment)?.0)
    }

    /// Sets the clauses that the statement has.
    async fn put_policy(
        &mut self,
        mut table: Table,
        mut policy: Policy,
        written: &ast::Policy,
    ) -> Result<()> {
        if matches!(policy.command, PolicyCommand::Select | PolicyCommand::Delete) && written.check.is_some()
        {
            return Err(SqlError::new(
                state::SYNTAX_ERROR,
                "WITH CHECK cannot be applied to SELECT or DELETE",
            ));
        }
        if policy.command == PolicyCommand::Insert && written.using.is_some() {
            return Err(SqlError::new(state::SYNTAX_ERROR, "only WITH CHECK expression allowed for INSERT"));
        }

        match self.editor().grantees(&written.roles).await? {
            roles if roles.is_empty() => {}
            roles if roles.contains(&PUBLIC_ROLE) => policy.roles = vec![PUBLIC_ROLE],
            roles => policy.roles = roles,
        }
        for (stored, condition) in [(&mut policy.using, &written.using), (&mut policy.check, &written.check)]
        {
            if let Some(condition) = condition {
                *stored = Some(self.policy_query(&table, condition)?);
            }
        }
        table.security.policies.push(policy);
        self.put_policies(table);
        Ok(())
    }

    pub(crate) async fn create_policy(&mut self, written: &ast::Policy) -> Result<()> {
        let table = self.policy_table(&written.table)?;
        check_name_is_free(&table, &written.name)?;
        let policy = Policy {
            id: self.next_id().await?,
            name: written.name.name.clone(),
            command: match written.command {
                ast::PolicyCommand::All => PolicyCommand::All,
                ast::PolicyCommand::Select => PolicyCommand::Select,
                ast::PolicyCommand::Insert => PolicyCommand::Insert,
                ast::PolicyCommand::Update => PolicyCommand::Update,
                ast::PolicyCommand::Delete => PolicyCommand::Delete,
            },
            is_restrictive: written.is_restrictive,
            roles: vec![PUBLIC_ROLE],
            using: None,
            check: None,
        };
        self.put_policy(table, policy, written).await
    }

    pub(crate) async fn alter_policy(&mut self, written: &ast::Policy) -> Result<()> {
        let mut table = self.policy_table(&written.table)?;
        let policy = table.security.policies.remove(position(&table, &written.name)?);
        self.put_policy(table, policy, written).await
    }

    pub(crate) fn rename_policy(&mut self, table: &QualifiedName, name: &Ident, to: &Ident) -> Result<()> {
        let mut table = self.policy_table(table)?;
        check_name_is_free(&table, to)?;
        let at = position(&table, name)?;
        table.security.policies[at].name.clone_from(&to.name);
        self.put_policies(table);
        Ok(())
    }

    pub(crate) fn drop_policy(&mut self, table: &QualifiedName, name: &Ident, if_exists: bool) -> Result<()> {
        match self.policy_table(table).and_then(|table| Ok((position(&table, name)?, table))) {
            Ok((at, mut table)) => {
                table.security.policies.remove(at);
                self.put_policies(table);
            }
            Err(error)
                if if_exists && matches!(error.state(), state::UNDEFINED_TABLE | state::UNDEFINED_OBJECT) =>
            {
                self.notices.push(format!("{}, skipping", error.fields().message));
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// For `DROP OWNED`. A policy without roles is dropped. Only a table's owner may do that, since a policy can be restrictive.
    pub(super) fn remove_from_policies(&mut self, roles: &[RoleId]) {
        let rights = self.editor().rights();
        let is_meant = |table: &&Arc<Table>| {
            table.security.policies.iter().flat_map(|policy| &policy.roles).any(|role| roles.contains(role))
                && rights.owns(table.id, &self.catalog)
        };
        for mut table in
            self.catalog.tables().filter(is_meant).map(|table| Table::clone(table)).collect::<Vec<_>>()
        {
            table.security.policies.retain_mut(|policy| {
                policy.roles.retain(|role| !roles.contains(role));
                !policy.roles.is_empty()
            });
            self.put_policies(table);
        }
    }
}
