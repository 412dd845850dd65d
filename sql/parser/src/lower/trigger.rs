//! Triggers and policies.

use super::constraint::deferral;
use super::name::words;
use super::{Lowering, unsupported_in};
use crate::ast::{
    CreateTrigger, Ddl, Ident, Policy, PolicyCommand, QualifiedName, TriggerEvent, TriggerTiming,
};
use crate::cst::Node;
use crate::error::{ParseError, Result};
use squawk_parser::SyntaxKind::*;

impl Lowering<'_> {
    pub(super) fn create_trigger(&mut self, node: Node<'_>) -> Result<Ddl> {
        let [function, args] = node.expect(CALL_EXPR)?.exactly()?;
        let (is_deferrable, is_initially_deferred) = deferral(node)?;
        let mut trigger = CreateTrigger {
            name: self.ident(node.expect(TRIGGER)?)?,
            table: self.name(node.expect(ON_RELATION)?)?,
            or_replace: node.has(OR_REPLACE),
            is_constraint: node.has(CONSTRAINT_KW),
            timing: TriggerTiming::After,
            events: Vec::new(),
            columns: Vec::new(),
            referenced: self.optional(node, FROM_TABLE, Self::name)?,
            is_deferrable,
            is_initially_deferred,
            old_table: None,
            new_table: None,
            for_each_row: node.has(FOR_EACH_ROW),
            when: self.optional(node, WHEN_CONDITION, Self::inner_expr)?,
            function: self.function_name(function)?,
            args: args.nodes().map(|arg| self.option_value(arg)).collect::<Result<_>>()?,
        };
        for part in node.nodes() {
            match part.kind() {
                TIMING_BEFORE | TIMING_INSTEAD_OF | REFERENCING | FOR_EACH_STATEMENT
                    if trigger.is_constraint =>
                {
                    return Err(part.syntax_error());
                }
                FOR_EACH_ROW if trigger.is_constraint && !part.has(EACH_KW) => {
                    return Err(part.syntax_error());
                }
                FROM_TABLE | DEFERRABLE_CONSTRAINT_OPTION | INITIALLY_DEFERRED_CONSTRAINT_OPTION
                    if !trigger.is_constraint =>
                {
                    return Err(part.syntax_error());
                }
                NOT_VALID | NO_INHERIT | NOT_ENFORCED => return Err(unsupported_in("CREATE TRIGGER", part)),
                TIMING_BEFORE => trigger.timing = TriggerTiming::Before,
                TIMING_INSTEAD_OF => trigger.timing = TriggerTiming::InsteadOf,
                TRIGGER_EVENT_LIST => self.trigger_events(part, &mut trigger)?,
                REFERENCING => self.transition_tables(part, &mut trigger)?,
                _ => {}
            }
        }
        if trigger.is_constraint && !trigger.for_each_row {
            return Err(function.syntax_error());
        }
        Ok(Ddl::CreateTrigger(trigger))
    }

    fn trigger_events(&mut self, list: Node<'_>, trigger: &mut CreateTrigger) -> Result<()> {
        for node in list.nodes() {
            let event = match node.kind() {
                TRIGGER_EVENT_INSERT => TriggerEvent::Insert,
                TRIGGER_EVENT_UPDATE => TriggerEvent::Update,
                TRIGGER_EVENT_DELETE => TriggerEvent::Delete,
                _ => TriggerEvent::Truncate,
            };
            if trigger.events.contains(&event) {
                return Err(ParseError::syntax("duplicate trigger events specified", node.offset()));
            }
            trigger.events.push(event);
            trigger.columns.extend(self.idents(node)?);
        }
        Ok(())
    }

    fn transition_tables(&mut self, list: Node<'_>, trigger: &mut CreateTrigger) -> Result<()> {
        for node in list.nodes() {
            let (word, slot) = if node.has(OLD_KW) {
                ("OLD", &mut trigger.old_table)
            } else {
                ("NEW", &mut trigger.new_table)
            };
            if slot.replace(self.inner_ident(node)?).is_some() {
                return Err(ParseError::new(
                    "42P17",
                    format!("{word} TABLE cannot be specified multiple times"),
                    node.offset(),
                ));
            }
        }
        Ok(())
    }

    /// Lowers the other statements that name an object `ON` a table. Nothing depends on one, so `CASCADE` changes nothing.
    pub(super) fn trigger_or_policy(&mut self, node: Node<'_>) -> Result<Ddl> {
        let if_exists = node.has(IF_EXISTS);
        let mut parts = node.nodes().skip(usize::from(if_exists));
        let name = self.ident(node.required(parts.next())?)?;
        let table = self.name(node.required(parts.next())?)?;
        let action = parts.next().unwrap_or(node);
        Ok(match (node.kind(), action.has(RENAME_KW)) {
            (DROP_TRIGGER, _) => Ddl::DropTrigger { table, name, if_exists },
            (DROP_POLICY, _) => Ddl::DropPolicy { table, name, if_exists },
            (CREATE_POLICY, _) => Ddl::CreatePolicy(self.policy(name, table, node)?),
            (ALTER_POLICY, false) => Ddl::AlterPolicy(self.policy(name, table, action)?),
            (ALTER_POLICY, true) => Ddl::RenamePolicy { table, name, to: self.inner_ident(action)? },
            (_, true) => Ddl::RenameTrigger { table, name, to: self.inner_ident(action)? },
            (_, false) => return Err(unsupported_in("ALTER TRIGGER", action)),
        })
    }

    fn policy(&mut self, name: Ident, table: QualifiedName, clauses: Node<'_>) -> Result<Policy> {
        let is_restrictive = match clauses
            .child(AS_POLICY_TYPE)
            .and_then(|clause| clause.tokens().last())
            .map(words)
            .as_deref()
        {
            None | Some("permissive") => false,
            Some("restrictive") => true,
            Some(word) => {
                return Err(ParseError::syntax(
                    format!("unrecognized row security option \"{word}\""),
                    clauses.offset(),
                ));
            }
        };
        let command = match clauses.items(POLICY_COMMAND).next().map(Node::kind) {
            Some(POLICY_COMMAND_SELECT) => PolicyCommand::Select,
            Some(POLICY_COMMAND_INSERT) => PolicyCommand::Insert,
            Some(POLICY_COMMAND_UPDATE) => PolicyCommand::Update,
            Some(POLICY_COMMAND_DELETE) => PolicyCommand::Delete,
            _ => PolicyCommand::All,
        };
        // Each dump adds a pair of parentheses.
        let condition =
            |this: &mut Self, clause: Node<'_>| Ok(this.inner_expr(clause)?.without_parens().clone());
        Ok(Policy {
            name,
            table,
            is_restrictive,
            command,
            roles: self.optional(clauses, POLICY_ROLES, Self::roles)?.unwrap_or_default(),
            using: self.optional(clauses, USING_EXPR_CLAUSE, condition)?,
            check: self.optional(clauses, WITH_CHECK_EXPR_CLAUSE, condition)?,
        })
    }
}
