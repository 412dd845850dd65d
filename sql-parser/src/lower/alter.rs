//! `ALTER`, `DROP` and the other statements that change existing objects.

use super::name::string;
use super::{Lowering, unsupported_in};
use crate::ast::{
    AlterColumn, AlterEnum, AlterTable, AlterTableAction, CommentObject, Ddl, DropObjects, ObjectKind,
    Truncate,
};
use crate::cst::Node;
use crate::error::{ParseError, Result};
use squawk_parser::SyntaxKind::*;

/// Returns the kind of object that `ALTER` or `DROP` names.
fn object_kind(statement: Node<'_>) -> Result<ObjectKind> {
    Ok(match statement.required(statement.tokens().nth(1))?.kind() {
        TABLE_KW => ObjectKind::Table,
        VIEW_KW => ObjectKind::View,
        MATERIALIZED_KW => ObjectKind::MaterializedView,
        SEQUENCE_KW => ObjectKind::Sequence,
        INDEX_KW => ObjectKind::Index,
        TYPE_KW => ObjectKind::Type,
        SCHEMA_KW => ObjectKind::Schema,
        DATABASE_KW => ObjectKind::Database,
        _ => return Err(statement.unsupported()),
    })
}

/// Returns the child nodes other than `IF EXISTS`, `CASCADE` and `RESTRICT`.
fn operands(node: Node<'_>) -> impl Iterator<Item = Node<'_>> {
    node.nodes().filter(|part| !matches!(part.kind(), IF_EXISTS | CASCADE | RESTRICT))
}

/// Returns the name in an `ALTER` statement, and at least one action.
fn name_and_actions<'a>(node: Node<'a>, command: &str) -> Result<(Node<'a>, Vec<Node<'a>>)> {
    if let Some(all) = node.child(ALL_IN_TABLESPACE) {
        return Err(unsupported_in(command, all));
    }
    let mut parts = operands(node);
    let (name, actions) = (node.required(parts.next())?, parts.collect::<Vec<_>>());
    node.required(actions.first())?;
    Ok((name, actions))
}

impl Lowering<'_> {
    pub(super) fn alter_table(&mut self, node: Node<'_>) -> Result<Ddl> {
        let (name, actions) = name_and_actions(node, "ALTER TABLE")?;
        let actions = actions.into_iter().map(|action| self.table_action(action)).collect::<Result<_>>()?;
        Ok(Ddl::AlterTable(AlterTable { name: self.name(name)?, if_exists: node.has(IF_EXISTS), actions }))
    }

    fn table_action(&mut self, node: Node<'_>) -> Result<AlterTableAction> {
        let (if_exists, cascade) = (node.has(IF_EXISTS), node.has(CASCADE));
        let mut parts = operands(node);
        let mut name = || Ok::<_, ParseError>(self.name(node.required(parts.next())?)?.last);
        Ok(match node.kind() {
            DROP_COLUMN => AlterTableAction::DropColumn { name: name()?, if_exists, cascade },
            DROP_CONSTRAINT => AlterTableAction::DropConstraint { name: name()?, if_exists, cascade },
            RENAME_COLUMN => AlterTableAction::RenameColumn { from: name()?, to: name()? },
            RENAME_CONSTRAINT => AlterTableAction::RenameConstraint { from: name()?, to: name()? },
            TABLE_RENAME_TO => AlterTableAction::Rename(name()?),
            OWNER_TO => AlterTableAction::SetOwner(self.role(node.single()?)?),
            ADD_COLUMN => AlterTableAction::AddColumn {
                column: Box::new(self.column(node)?),
                if_not_exists: node.has(IF_NOT_EXISTS),
            },
            ADD_CONSTRAINT => AlterTableAction::AddConstraint(self.constraint(node.single()?, None)?),
            ALTER_COLUMN => {
                let [name, action] = node.exactly()?;
                AlterTableAction::AlterColumn { name: self.ident(name)?, action: self.column_action(action)? }
            }
            _ => return Err(unsupported_in("ALTER TABLE", node)),
        })
    }

    fn column_action(&mut self, node: Node<'_>) -> Result<AlterColumn> {
        Ok(match node.kind() {
            SET_DEFAULT => AlterColumn::SetDefault(self.inner_expr(node)?),
            DROP_DEFAULT => AlterColumn::DropDefault,
            SET_NOT_NULL => AlterColumn::SetNotNull,
            DROP_NOT_NULL => AlterColumn::DropNotNull,
            ADD_GENERATED => AlterColumn::AddIdentity(self.identity(node)?),
            SET_TYPE => AlterColumn::SetType {
                ty: Box::new(self.type_name(node.required(node.nodes().next())?)?),
                collation: node.child(COLLATE).map(|collation| self.name(collation)).transpose()?,
                using: node.child(USING_EXPR).map(|using| self.inner_expr(using)).transpose()?,
            },
            _ => return Err(unsupported_in("ALTER TABLE", node)),
        })
    }

    pub(super) fn alter_object(&mut self, node: Node<'_>) -> Result<Ddl> {
        let (kind, if_exists) = (object_kind(node)?, node.has(IF_EXISTS));
        let command = format!("ALTER {}", kind.keyword());
        let (name, actions) = name_and_actions(node, &command)?;
        let (name, action) = (self.name(name)?, actions[0]);
        Ok(match action.kind() {
            OWNER_TO if actions.len() == 1 => {
                Ddl::SetOwner { kind, name, if_exists, owner: self.role(action.single()?)? }
            }
            _ if actions.len() == 1
                && action.has(RENAME_KW)
                && action.tokens().nth(1).is_some_and(|word| word.kind() == TO_KW) =>
            {
                Ddl::Rename { kind, name, if_exists, to: self.name(action.single()?)?.last }
            }
            SET_SCHEMA => return Err(unsupported_in(&command, action)),
            _ if kind == ObjectKind::Sequence => {
                let options =
                    actions.into_iter().map(|option| self.sequence_option(option)).collect::<Result<_>>()?;
                Ddl::AlterSequence { name, if_exists, options }
            }
            ADD_VALUE => {
                let label = string(action.required(action.child(LITERAL))?)?;
                let neighbor = action.child(BEFORE_VALUE).or(action.child(AFTER_VALUE));
                let neighbor = neighbor
                    .map(|side| Ok((string(side.single()?)?, side.kind() == AFTER_VALUE)))
                    .transpose()?;
                Ddl::AlterEnum {
                    name,
                    action: AlterEnum::AddLabel { label, if_not_exists: action.has(IF_NOT_EXISTS), neighbor },
                }
            }
            RENAME_VALUE => {
                let [from, to] = action.exactly()?;
                Ddl::AlterEnum {
                    name,
                    action: AlterEnum::RenameLabel { from: string(from)?, to: string(to)? },
                }
            }
            _ => return Err(unsupported_in(&command, actions[actions.len() - 1])),
        })
    }

    /// No drop waits for readers or sessions, so `CONCURRENTLY` and `FORCE` change nothing.
    pub(super) fn drop(&mut self, node: Node<'_>) -> Result<Ddl> {
        let names = operands(node).filter(|part| part.kind() != DROP_DATABASE_FORCE_CLAUSE);
        let names: Vec<_> = names.map(|name| self.name(name)).collect::<Result<_>>()?;
        node.required(names.first())?;
        Ok(Ddl::Drop(DropObjects {
            kind: object_kind(node)?,
            names,
            if_exists: node.has(IF_EXISTS),
            cascade: node.has(CASCADE),
        }))
    }

    pub(super) fn truncate(&mut self, node: Node<'_>) -> Result<Ddl> {
        let tables = self.names(node.required(node.child(TABLE_LIST))?)?;
        node.required(tables.first())?;
        Ok(Ddl::Truncate(Truncate {
            tables,
            restarts_identity: node.has(RESTART_IDENTITY),
            cascade: node.has(CASCADE),
        }))
    }

    pub(super) fn comment(&mut self, node: Node<'_>) -> Result<Ddl> {
        let target = node.required(node.nodes().next())?;
        let object = match target.kind() {
            OBJECT_TABLE => CommentObject::Table(self.name(target.single()?)?),
            OBJECT_INDEX => CommentObject::Index(self.name(target.single()?)?),
            OBJECT_COLUMN => {
                let name = self.name(target.single()?)?;
                let table = name
                    .parent()
                    .ok_or_else(|| ParseError::syntax("column name must be qualified", target.offset()))?;
                CommentObject::Column { table, name: name.last }
            }
            OBJECT_CONSTRAINT if !target.has(DOMAIN_KW) => {
                let [name, table] = target.exactly()?;
                CommentObject::Constraint { table: self.name(table)?, name: self.name(name)?.last }
            }
            _ => {
                return Err(ParseError::unsupported(
                    format_args!("COMMENT ON {}", target.feature()),
                    target.offset(),
                ));
            }
        };
        Ok(Ddl::Comment { object, text: node.child(LITERAL).map(string).transpose()? })
    }

    /// Readers are never blocked, so `CONCURRENTLY` changes nothing.
    pub(super) fn refresh(&mut self, node: Node<'_>) -> Result<Ddl> {
        Ok(Ddl::Refresh {
            name: self.name(node.required(node.child(VIEW_REF))?)?,
            with_data: !node.has(WITH_NO_DATA),
        })
    }
}
