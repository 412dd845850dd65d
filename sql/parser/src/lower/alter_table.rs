//! The actions of `ALTER TABLE`, which other relations and composite types share.

use super::constraint::{deferral, is_deferral};
use super::name::{integer, words};
use super::{Lowering, operands, set_option, unsupported_in};
use crate::ast::{AlterColumn, AlterTableAction, ColumnDef, ReplicaIdentity, TriggerSelector, TriggerState};
use crate::cst::Node;
use crate::error::{ParseError, Result};
use squawk_parser::SyntaxKind::*;

impl Lowering<'_> {
    pub(super) fn table_actions(&mut self, nodes: &[Node<'_>]) -> Result<Vec<AlterTableAction>> {
        let mut actions = Vec::new();
        for &node in nodes {
            match node.kind() {
                RENAME_COLUMN | RENAME_CONSTRAINT | TABLE_RENAME_TO | ATTACH_PARTITION | DETACH_PARTITION
                    if nodes.len() > 1 =>
                {
                    return Err(node.syntax_error());
                }
                // These ask for the state that every table has.
                SET_WITHOUT_OIDS => {}
                SET_TABLESPACE => self.tablespace(node)?,
                SET_ACCESS_METHOD => self.table_method(node)?,
                _ => actions.push(self.table_action(node)?),
            }
        }
        Ok(actions)
    }

    pub(super) fn table_action(&mut self, node: Node<'_>) -> Result<AlterTableAction> {
        use AlterTableAction as Action;
        let (kind, if_exists, cascade) = (node.kind(), node.has(IF_EXISTS), node.has(CASCADE));
        let mut parts = operands(node);
        let mut name = || Ok::<_, ParseError>(self.name(node.required(parts.next())?)?.last);
        Ok(match kind {
            DROP_COLUMN | DROP_ATTRIBUTE => Action::DropColumn { name: name()?, if_exists, cascade },
            DROP_CONSTRAINT => Action::DropConstraint { name: name()?, if_exists, cascade },
            RENAME_COLUMN | RENAME_ATTRIBUTE => Action::RenameColumn { from: name()?, to: name()? },
            RENAME_CONSTRAINT => Action::RenameConstraint { from: name()?, to: name()? },
            TABLE_RENAME_TO => Action::Rename(self.new_name(node.required(operands(node).next())?)?),
            OWNER_TO => Action::SetOwner(self.role(node.single()?)?),
            ADD_COLUMN | ADD_ATTRIBUTE => Action::AddColumn {
                column: Box::new(self.column(node)?),
                if_not_exists: node.has(IF_NOT_EXISTS),
            },
            ADD_CONSTRAINT => Action::AddConstraint(self.constraint(node.single()?, None)?),
            VALIDATE_CONSTRAINT => Action::ValidateConstraint(name()?),
            ALTER_CONSTRAINT if node.nodes().skip(1).all(is_deferral) => {
                let (is_deferrable, is_initially_deferred) = deferral(node)?;
                Action::AlterConstraint { name: name()?, is_deferrable, is_initially_deferred }
            }
            ALTER_COLUMN | ALTER_VIEW_COLUMN => {
                Action::AlterColumn { name: name()?, action: self.column_action(node.exactly::<2>()?[1])? }
            }
            ALTER_ATTRIBUTE => {
                let ColumnDef { name, ty, collation, .. } = self.column(node)?;
                Action::AlterColumn {
                    name,
                    action: AlterColumn::SetType { ty: Box::new(ty), collation, using: None },
                }
            }
            ENABLE_TRIGGER => self.trigger_state(node, TriggerState::Enabled)?,
            DISABLE_TRIGGER => self.trigger_state(node, TriggerState::Disabled)?,
            ENABLE_REPLICA_TRIGGER => self.trigger_state(node, TriggerState::Replica)?,
            ENABLE_ALWAYS_TRIGGER => self.trigger_state(node, TriggerState::Always)?,
            ENABLE_RLS | DISABLE_RLS => Action::SetRowSecurity(kind == ENABLE_RLS),
            FORCE_RLS | NO_FORCE_RLS => Action::ForceRowSecurity(kind == FORCE_RLS),
            ATTACH_PARTITION => Action::AttachPartition {
                name: self.name(node.first()?)?,
                bound: Some(self.partition_bound(node)?),
            },
            ATTACH_INDEX_PARTITION => Action::AttachPartition { name: self.name(node)?, bound: None },
            // Detaching blocks no reader, so `CONCURRENTLY` changes nothing.
            DETACH_PARTITION if !node.has(DETACH_FINALIZE) => Action::DetachPartition(self.name(node)?),
            INHERIT_TABLE => Action::Inherit(self.name(node)?),
            NO_INHERIT_TABLE => Action::NoInherit(self.name(node)?),
            OF_TYPE => Action::OfType(Some(self.name(node.single()?)?)),
            NOT_OF => Action::OfType(None),
            SET_OPTIONS => Action::SetOptions(self.options(node.single()?)?),
            RESET_OPTIONS => Action::ResetOptions(self.options(node.single()?)?),
            SET_LOGGED | SET_UNLOGGED => Action::SetLogged(kind == SET_LOGGED),
            CLUSTER_ON => Action::ClusterOn(Some(name()?)),
            SET_WITHOUT_CLUSTER => Action::ClusterOn(None),
            REPLICA_IDENTITY => Action::ReplicaIdentity(match node.single()?.kind() {
                REPLICA_IDENTITY_DEFAULT => ReplicaIdentity::Default,
                REPLICA_IDENTITY_FULL => ReplicaIdentity::Full,
                REPLICA_IDENTITY_NOTHING => ReplicaIdentity::Nothing,
                _ => ReplicaIdentity::Index(name()?),
            }),
            _ => return Err(unsupported_in("ALTER TABLE", node)),
        })
    }

    fn trigger_state(&mut self, node: Node<'_>, state: TriggerState) -> Result<AlterTableAction> {
        let triggers = match node.single()?.kind() {
            ALL => TriggerSelector::All,
            USER => TriggerSelector::User,
            _ => TriggerSelector::Named(self.inner_ident(node)?),
        };
        Ok(AlterTableAction::SetTriggerState { triggers, state })
    }

    fn column_action(&mut self, node: Node<'_>) -> Result<AlterColumn> {
        Ok(match node.kind() {
            SET_DEFAULT => {
                AlterColumn::SetDefault(self.without_subquery(node.single()?, "DEFAULT expression")?)
            }
            DROP_DEFAULT => AlterColumn::DropDefault,
            SET_NOT_NULL => AlterColumn::SetNotNull,
            DROP_NOT_NULL => AlterColumn::DropNotNull,
            ADD_GENERATED => AlterColumn::AddIdentity(self.identity(node)?),
            RESTART => {
                AlterColumn::AlterIdentity { is_always: None, options: vec![self.sequence_option(node)?] }
            }
            SET_GENERATED_OPTIONS => self.alter_identity(node)?,
            DROP_IDENTITY => AlterColumn::DropIdentity { if_exists: node.has(IF_EXISTS) },
            DROP_EXPRESSION => AlterColumn::DropExpression { if_exists: node.has(IF_EXISTS) },
            SET_STATISTICS => AlterColumn::SetStatistics(node.nodes().next().map_or(Ok(-1), integer)?),
            SET_STORAGE => AlterColumn::SetStorage(words(node.single()?)),
            SET_COMPRESSION => AlterColumn::SetCompression(words(node.single()?)),
            SET_OPTIONS => AlterColumn::SetOptions(self.options(node.single()?)?),
            RESET_OPTIONS => AlterColumn::ResetOptions(self.options(node.single()?)?),
            SET_TYPE => AlterColumn::SetType {
                ty: Box::new(self.type_name(node.first()?)?),
                collation: self.optional(node, COLLATE, Self::name)?,
                using: self.optional(node, USING_EXPR, Self::inner_expr)?,
            },
            _ => return Err(unsupported_in("ALTER TABLE", node)),
        })
    }

    fn alter_identity(&mut self, node: Node<'_>) -> Result<AlterColumn> {
        let (mut is_always, mut options) = (None, Vec::new());
        for part in node.nodes() {
            match part.kind() {
                SET_GENERATED => set_option(&mut is_always, part.has(GENERATED_ALWAYS), part)?,
                SET_SEQUENCE_OPTION => options.push(part.single()?),
                _ => options.push(part),
            }
        }
        Ok(AlterColumn::AlterIdentity { is_always, options: self.sequence_options(options.into_iter())? })
    }
}
