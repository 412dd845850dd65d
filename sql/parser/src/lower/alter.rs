//! `ALTER`, `DROP` and the other statements that change existing objects.

use super::function::routine_kind;
use super::name::{require_boolean, string, words};
use super::{Lowering, operands, unsupported_in};
use crate::ast::{
    AlterDatabase, AlterTable, CommentObject, Ddl, DropObjects, NamedOption, ObjectKind, Truncate,
};
use crate::cst::Node;
use crate::error::{ParseError, Result};
use squawk_parser::SyntaxKind::*;

/// Returns the kind of object that the first keywords of a node name.
fn object_kind(node: Node<'_>) -> Result<ObjectKind> {
    Ok(match node.required(node.tokens().find(|word| !matches!(word.kind(), ALTER_KW | DROP_KW)))?.kind() {
        TABLE_KW => ObjectKind::Table,
        VIEW_KW => ObjectKind::View,
        MATERIALIZED_KW => ObjectKind::MaterializedView,
        PROPERTY_KW => ObjectKind::PropertyGraph,
        SEQUENCE_KW => ObjectKind::Sequence,
        INDEX_KW => ObjectKind::Index,
        TYPE_KW => ObjectKind::Type,
        SCHEMA_KW => ObjectKind::Schema,
        DATABASE_KW => ObjectKind::Database,
        DOMAIN_KW => ObjectKind::Domain,
        COLLATION_KW => ObjectKind::Collation,
        _ => return Err(node.unsupported()),
    })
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
    pub(super) fn alter_object(&mut self, node: Node<'_>) -> Result<Ddl> {
        let (kind, if_exists) = (object_kind(node)?, node.has(IF_EXISTS));
        let (target, actions) = name_and_actions(node, &format!("ALTER {}", kind.keyword()))?;
        let (name, action) = (self.name(target)?, actions[0]);
        let is_generic = actions.len() == 1 && kind != ObjectKind::Table;
        let renames = action.tokens().take(2).map(Node::kind).eq([RENAME_KW, TO_KW]);
        Ok(match (kind, action.kind()) {
            (_, SET_SCHEMA) if actions.len() == 1 => {
                Ddl::SetSchema { kind, name, if_exists, schema: self.inner_ident(action)? }
            }
            (_, OWNER_TO) if is_generic => {
                Ddl::SetOwner { kind, name, if_exists, owner: self.role(action.single()?)? }
            }
            _ if is_generic && renames => {
                Ddl::Rename { kind, name, if_exists, to: self.new_name(action.single()?)? }
            }
            (ObjectKind::PropertyGraph, _) => {
                Ddl::AlterGraph { name, if_exists, action: self.graph_action(action)? }
            }
            (ObjectKind::Type, _) => self.alter_type(name, action)?,
            (ObjectKind::Domain, _) => Ddl::AlterDomain { name, action: self.domain_action(action)? },
            (ObjectKind::Collation, _) => Ddl::RefreshCollation(name),
            (ObjectKind::Database, _) => {
                Ddl::AlterDatabase { name: name.last, action: self.database_action(action)? }
            }
            (ObjectKind::Sequence, first) if !matches!(first, SET_LOGGED | SET_UNLOGGED) => {
                Ddl::AlterSequence { name, if_exists, options: self.sequence_options(actions.into_iter())? }
            }
            _ => {
                let actions = self.table_actions(&actions)?;
                Ddl::AlterTable(AlterTable { kind, only: target.has(ONLY_KW), name, if_exists, actions })
            }
        })
    }

    fn database_action(&mut self, node: Node<'_>) -> Result<AlterDatabase> {
        match node.kind() {
            SET_CONFIG_PARAM | RESET_CONFIG_PARAM => self.setting_change(node).map(AlterDatabase::Setting),
            REFRESH_COLLATION_VERSION => Ok(AlterDatabase::RefreshCollation),
            DATABASE_OPTION_LIST => self.database_options(node).map(AlterDatabase::Options),
            _ => Err(unsupported_in("ALTER DATABASE", node)),
        }
    }

    pub(super) fn reindex(&mut self, node: Node<'_>) -> Result<Ddl> {
        for option in node.items(REINDEX_OPTION_LIST) {
            if option.kind() == REINDEX_OPTION_TABLESPACE {
                self.tablespace(option)?;
                continue;
            }
            let name = words(option.required(option.tokens().next())?);
            let value = option.tokens().nth(1).map(|value| value.text().trim_matches('\'').to_owned());
            require_boolean(&NamedOption { name, value }, option)?;
        }
        let target = node.required(node.nodes().last())?;
        let kind = object_kind(target).map_err(|_| unsupported_in("REINDEX", target))?;
        Ok(Ddl::Reindex { kind, name: self.name(target.single()?)? })
    }

    /// No drop waits for readers, so `CONCURRENTLY` changes nothing.
    pub(super) fn drop(&mut self, node: Node<'_>) -> Result<Ddl> {
        let names = operands(node).filter(|part| part.kind() != DROP_DATABASE_FORCE_CLAUSE);
        let names: Vec<_> = names.map(|name| self.name(name)).collect::<Result<_>>()?;
        node.required(names.first())?;
        Ok(Ddl::Drop(DropObjects {
            kind: object_kind(node)?,
            names,
            if_exists: node.has(IF_EXISTS),
            cascade: node.has(CASCADE) || node.has(DROP_DATABASE_FORCE_CLAUSE),
        }))
    }

    pub(super) fn truncate(&mut self, node: Node<'_>) -> Result<Ddl> {
        let tables = self.names(node.required(node.child(TABLE_LIST))?)?;
        node.required(tables.first())?;
        Ok(Ddl::Truncate(Truncate {
            tables,
            only: node.items(TABLE_LIST).map(|table| table.has(ONLY_KW)).collect(),
            restarts_identity: node.has(RESTART_IDENTITY),
            cascade: node.has(CASCADE),
        }))
    }

    pub(super) fn comment(&mut self, node: Node<'_>) -> Result<Ddl> {
        let target = node.required(node.nodes().next())?;
        let object = match target.kind() {
            _ if let Ok(kind) = object_kind(target) => {
                CommentObject::Object(kind, self.name(target.single()?)?)
            }
            OBJECT_FUNCTION | OBJECT_PROCEDURE | OBJECT_ROUTINE | OBJECT_AGGREGATE => {
                CommentObject::Routine(routine_kind(target), self.signature(target.single()?)?)
            }
            OBJECT_EXTENSION => CommentObject::Extension(self.inner_ident(target)?),
            OBJECT_ROLE => CommentObject::Role(self.inner_ident(target)?),
            OBJECT_COLUMN => {
                let name = self.name(target.single()?)?;
                let table = name
                    .parent()
                    .ok_or_else(|| ParseError::syntax("column name must be qualified", target.offset()))?;
                CommentObject::Column { table, name: name.last }
            }
            OBJECT_CONSTRAINT | OBJECT_TRIGGER | OBJECT_POLICY => {
                let [name, table] = target.exactly()?;
                let (name, table) = (self.name(name)?.last, self.name(table)?);
                match target.kind() {
                    OBJECT_TRIGGER => CommentObject::Trigger { table, name },
                    OBJECT_POLICY => CommentObject::Policy { table, name },
                    _ if target.has(DOMAIN_KW) => CommentObject::DomainConstraint { domain: table, name },
                    _ => CommentObject::Constraint { table, name },
                }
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

    pub(super) fn refresh(&mut self, node: Node<'_>) -> Result<Ddl> {
        Ok(Ddl::Refresh {
            name: self.name(node.required(node.child(VIEW_REF))?)?,
            with_data: !node.has(WITH_NO_DATA),
            is_concurrent: node.has(CONCURRENTLY_KW),
        })
    }
}
