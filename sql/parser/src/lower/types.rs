//! Enums, composite types, range types, domains and collations.

use super::name::string;
use super::{Lowering, unsupported_in};
use crate::ast::{
    AlterDomain, AlterEnum, AlterTableAction, Attribute, ColumnDef, ColumnValue, CreateDomain, Ddl,
    NamedOption, QualifiedName, TypeName,
};
use crate::cst::Node;
use crate::error::{ParseError, Result};
use squawk_parser::SyntaxKind::*;

impl Lowering<'_> {
    pub(super) fn create_type(&mut self, node: Node<'_>) -> Result<Ddl> {
        let (name, definition) = (self.name(node.first()?)?, node.required(node.nodes().last())?);
        Ok(match definition.kind() {
            ENUM_TYPE => Ddl::CreateEnum {
                name,
                labels: definition.single()?.nodes().map(string).collect::<Result<_>>()?,
            },
            RANGE_TYPE => Ddl::CreateRange { name, attributes: self.attributes(definition.single()?)? },
            COMPOSITE_TYPE => {
                let fields = definition.single()?.nodes().map(|field| self.column(field));
                Ddl::CreateComposite { name, fields: fields.collect::<Result<_>>()? }
            }
            _ => return Err(ParseError::unsupported("a user-defined base type", node.offset())),
        })
    }

    pub(super) fn alter_type(&mut self, name: QualifiedName, node: Node<'_>) -> Result<Ddl> {
        Ok(match node.kind() {
            ADD_VALUE => {
                let label = string(node.expect(LITERAL)?)?;
                let neighbor = node.child(BEFORE_VALUE).or(node.child(AFTER_VALUE));
                let neighbor = neighbor
                    .map(|side| Ok((string(side.single()?)?, side.kind() == AFTER_VALUE)))
                    .transpose()?;
                Ddl::AlterEnum {
                    name,
                    action: AlterEnum::AddLabel { label, if_not_exists: node.has(IF_NOT_EXISTS), neighbor },
                }
            }
            RENAME_VALUE => {
                let [from, to] = node.exactly()?;
                Ddl::AlterEnum {
                    name,
                    action: AlterEnum::RenameLabel { from: string(from)?, to: string(to)? },
                }
            }
            RENAME_ATTRIBUTE => Ddl::AlterComposite {
                name,
                actions: vec![self.table_action(node)?],
                cascade: node.has(CASCADE),
            },
            ALTER_TYPE_ATTRIBUTE_ACTION_LIST => {
                let actions = node.nodes().map(|action| self.table_action(action));
                Ddl::AlterComposite {
                    name,
                    cascade: node.nodes().all(|action| action.has(CASCADE)),
                    actions: actions.collect::<Result<_>>()?,
                }
            }
            _ => return Err(unsupported_in("ALTER TYPE", node)),
        })
    }

    pub(super) fn create_domain(&mut self, node: Node<'_>) -> Result<Ddl> {
        let is_misplaced = |part: &Node<'_>| {
            matches!(
                part.kind(),
                UNIQUE_CONSTRAINT | PRIMARY_KEY_CONSTRAINT | REFERENCES_CONSTRAINT | GENERATED_CONSTRAINT
            )
        };
        if let Some(part) = node.nodes().find(is_misplaced) {
            return Err(ParseError::syntax(
                "a domain can have only NOT NULL and CHECK constraints",
                part.offset(),
            ));
        }
        let ColumnDef { ty, collation, not_null, value, mut constraints, .. } = self.column(node)?;
        constraints.iter_mut().for_each(|check| check.columns.clear());
        let default = if let Some(ColumnValue::Default(default)) = value { Some(default) } else { None };
        Ok(Ddl::CreateDomain(CreateDomain {
            name: self.name(node.first()?)?,
            ty,
            collation,
            not_null,
            default,
            constraints,
        }))
    }

    pub(super) fn create_collation(&mut self, node: Node<'_>) -> Result<Ddl> {
        let attributes = match node.child(COLLATION_FROM) {
            Some(from) => vec![Attribute {
                option: NamedOption { name: "from".to_owned(), value: None },
                ty: Some(TypeName::named(self.name(from.single()?)?)),
            }],
            None => self.attributes(node.expect(ATTRIBUTE_LIST)?)?,
        };
        Ok(Ddl::CreateCollation {
            name: self.name(node.expect(COLLATION)?)?,
            if_not_exists: node.has(IF_NOT_EXISTS),
            attributes,
        })
    }

    pub(super) fn domain_action(&mut self, node: Node<'_>) -> Result<AlterDomain> {
        Ok(match node.kind() {
            SET_DEFAULT => {
                AlterDomain::SetDefault(self.without_subquery(node.single()?, "DEFAULT expression")?)
            }
            DROP_DEFAULT => AlterDomain::DropDefault,
            SET_NOT_NULL => AlterDomain::SetNotNull,
            DROP_NOT_NULL => AlterDomain::DropNotNull,
            _ => match self.table_action(node)? {
                AlterTableAction::AddConstraint(check) => AlterDomain::AddConstraint(check),
                AlterTableAction::DropConstraint { name, if_exists, .. } => {
                    AlterDomain::DropConstraint { name, if_exists }
                }
                AlterTableAction::RenameConstraint { from, to } => AlterDomain::RenameConstraint { from, to },
                AlterTableAction::ValidateConstraint(name) => AlterDomain::ValidateConstraint(name),
                _ => return Err(node.syntax_error()),
            },
        })
    }
}
