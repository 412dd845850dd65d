//! Binds the row-level security policies of a table.

use super::from::{rename, table_fields};
use super::{Binder, Scope};
use trandb_sql_catalog::definitions::{Policy, PolicyCommand, Table};
use trandb_sql_expr::plan::{Expr, Kind, Plan};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::parse::ast::{self, Alias};
use trandb_sql_types::value::Value;

const INVALID_OBJECT_DEFINITION: &str = "42P17";

impl Binder<'_> {
    /// Filters rows so that only leakproof predicates of the query can see the others.
    pub(super) fn barrier(&self, plan: Plan, conditions: Vec<Expr>) -> Plan {
        let conjuncts = conditions.into_iter().flat_map(Expr::conjuncts).collect();
        Plan::Limit { input: Box::new(plan.filter(conjuncts)), count: None, skip: None }
    }

    /// The conditions on the existing rows of a table, or with `is_check` on new ones: first that of all permissive policies, then each
    /// restrictive one with its name. Empty if row-level security does not apply.
    pub(crate) fn policies(
        &self,
        table: &Table,
        command: PolicyCommand,
        is_check: bool,
    ) -> Result<Vec<(Option<String>, Expr)>> {
        let catalog = &self.environment.catalog;
        let Some(role) = self.accessor().filter(|role| role.is_subject_to_policies(table, catalog)) else {
            return Ok(Vec::new());
        };
        if self.environment.setting("row_security").as_deref() == Some("off") {
            return Err(role.refusal(format!(
                "query would be affected by row-level security policy for table \"{}\"",
                table.name
            )));
        }
        // A policy would pass the old versions of rows that the role has lost since.
        if self.environment.modes.at.is_some() {
            return Err(role.refusal(format!(
                "permission denied to read the history of table \"{}\", which has row-level security",
                table.name
            )));
        }

        let rights = role.rights(catalog);
        let applies = |policy: &&Policy| {
            [PolicyCommand::All, command].contains(&policy.command)
                && policy.roles.iter().any(|role| rights.inherits(*role))
        };
        let (mut permissive, mut conditions) = (Vec::new(), Vec::new());
        for policy in table.security.policies.iter().filter(applies) {
            let check = policy.check.as_ref().filter(|_| is_check && command != PolicyCommand::Select);
            let Some(text) = check.or(policy.using.as_ref()) else { continue };
            match (self.stored_condition(table, text)?, policy.is_restrictive) {
                (condition, true) => conditions.push((Some(policy.name.clone()), condition)),
                (condition, false) => permissive.push(condition),
            }
        }
        let any = match permissive.len() {
            0 => Expr::value(Value::Bool(false), Type::Bool),
            1 => permissive.remove(0),
            _ => Expr::new(Kind::Or(permissive), Type::Bool),
        };
        conditions.insert(0, (None, any));
        Ok(conditions)
    }

    fn stored_condition(&self, table: &Table, text: &str) -> Result<Expr> {
        // The subquery of a policy for writing may read the same table once, under its policies for reading.
        let in_policies = &self.security.in_policies;
        if in_policies.borrow().iter().filter(|id| **id == table.id).count() > 1 {
            let message = format!("infinite recursion detected in policy for relation \"{}\"", table.name);
            return Err(SqlError::new(INVALID_OBJECT_DEFINITION, message));
        }
        let (condition, alias) = Policy::parse(text)?;
        in_policies.borrow_mut().push(table.id);
        let bound =
            self.elsewhere(|| self.nested(|| self.policy_condition(table, &condition, alias.as_ref())));
        in_policies.borrow_mut().pop();
        bound
    }

    /// Binds a condition over the row of a table.
    pub fn policy_condition(
        &self,
        table: &Table,
        condition: &ast::Expr,
        alias: Option<&Alias>,
    ) -> Result<Expr> {
        let mut scope = Scope { fields: table_fields(table, &table.name), ..Scope::default() };
        rename(&mut scope.fields, alias, Some(&table.name))?;
        let condition = self.expr(condition, &scope)?;
        super::select::refuse_aggregates(std::slice::from_ref(&condition), "policy expressions")?;
        self.boolean(condition, "POLICY")
    }
}
