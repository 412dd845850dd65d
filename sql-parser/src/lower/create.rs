//! `CREATE` of anything but tables and roles.

use super::name::{integer, string, words};
use super::{Lowering, unsupported_in};
use crate::ast::{CreateIndex, CreateView, Ddl, IndexKey, NamedOption, SequenceOption};
use crate::cst::Node;
use crate::error::{ParseError, Result};
use squawk_parser::SyntaxKind::*;

impl Lowering<'_> {
    /// Every index is built concurrently, so that word changes nothing.
    pub(super) fn create_index(&mut self, node: Node<'_>) -> Result<Ddl> {
        let mut index = CreateIndex {
            name: None,
            table: self.name(node.required(node.child(TABLE_RELATION_NAME))?)?,
            is_unique: node.has(UNIQUE_KW),
            if_not_exists: node.has(IF_NOT_EXISTS),
            method: None,
            keys: Vec::new(),
            predicate: None,
        };
        for part in node.nodes() {
            match part.kind() {
                TABLE_RELATION_NAME | IF_NOT_EXISTS | NULLS_DISTINCT => {}
                INDEX => index.name = Some(self.name(part)?.last),
                USING_METHOD => index.method = Some(self.ident(part.single()?)?),
                PARTITION_ITEM_LIST => {
                    for key in part.nodes() {
                        let operator_class =
                            key.child(OP_CLASS_REF).map(|class| self.name(class)).transpose()?;
                        index.keys.push(IndexKey { sort: self.sort_by(key)?, operator_class });
                    }
                }
                WHERE_CLAUSE => index.predicate = Some(self.inner_expr(part)?),
                _ => return Err(unsupported_in("CREATE INDEX", part)),
            }
        }
        node.required(index.keys.first())?;
        Ok(Ddl::CreateIndex(index))
    }

    pub(super) fn create_view(&mut self, node: Node<'_>) -> Result<Ddl> {
        let (mut name, mut columns, mut options, mut query) = (None, Vec::new(), Vec::new(), None);
        for part in node.children() {
            match part.kind() {
                CREATE_KW | VIEW_KW | AS_KW | OR_REPLACE | TEMP => {}
                VIEW => name = Some(self.name(part)?),
                COLUMN_LIST => columns = self.idents(part)?,
                WITH_PARAMS => options = self.options(part.single()?)?,
                _ if super::query::is_query(part) => query = Some(self.query(part)?),
                _ => return Err(unsupported_in("CREATE VIEW", part)),
            }
        }
        Ok(Ddl::CreateView(CreateView {
            name: node.required(name)?,
            or_replace: node.has(OR_REPLACE),
            is_temporary: node.has(TEMP),
            if_not_exists: node.child(VIEW_KW).and_then(Node::masked_after).is_some(),
            columns,
            options,
            query: node.required(query)?,
        }))
    }

    pub(super) fn create_sequence(&mut self, node: Node<'_>) -> Result<Ddl> {
        let mut parts = node.nodes().filter(|part| part.kind() != IF_NOT_EXISTS);
        let name = match node.required(parts.next())? {
            name if name.kind() == SEQUENCE => self.name(name)?,
            other => {
                return Err(ParseError::unsupported(
                    format_args!("CREATE {} SEQUENCE", other.feature()),
                    other.offset(),
                ));
            }
        };
        let options = parts.map(|option| self.sequence_option(option)).collect::<Result<_>>()?;
        Ok(Ddl::CreateSequence { name, if_not_exists: node.has(IF_NOT_EXISTS), options })
    }

    pub(super) fn sequence_option(&mut self, node: Node<'_>) -> Result<SequenceOption> {
        let number = || integer(node.single()?);
        Ok(match node.kind() {
            OPTION_AS_TYPE => SequenceOption::As(self.type_name(node.single()?)?),
            OPTION_INCREMENT => SequenceOption::Increment(number()?),
            OPTION_MIN_VALUE => SequenceOption::MinValue(Some(number()?)),
            OPTION_NO_MIN_VALUE => SequenceOption::MinValue(None),
            OPTION_MAX_VALUE => SequenceOption::MaxValue(Some(number()?)),
            OPTION_NO_MAX_VALUE => SequenceOption::MaxValue(None),
            OPTION_START => SequenceOption::Start(number()?),
            OPTION_RESTART => SequenceOption::Restart(node.nodes().next().map(integer).transpose()?),
            OPTION_CACHE => SequenceOption::Cache(number()?),
            OPTION_CYCLE | OPTION_NO_CYCLE => SequenceOption::Cycle(node.kind() == OPTION_CYCLE),
            OPTION_OWNED_BY if node.has(OWNED_BY_NONE) => SequenceOption::OwnedBy(None),
            OPTION_OWNED_BY => SequenceOption::OwnedBy(Some(self.name(node.single()?)?)),
            OPTION_SEQUENCE_NAME => SequenceOption::Name(self.name(node.single()?)?),
            _ => return Err(node.unsupported()),
        })
    }

    pub(super) fn create_schema(&mut self, node: Node<'_>) -> Result<Ddl> {
        let mut parts = node.nodes().filter(|part| part.kind() != IF_NOT_EXISTS);
        let target = node.required(parts.next())?;
        if let Some(element) = parts.next() {
            return Err(unsupported_in("CREATE SCHEMA", element));
        }
        let name = self.ident(target.required(target.nodes().next())?)?;
        let owner = target.nodes().last().filter(|_| target.has(AUTHORIZATION_KW));
        let owner = owner.map(|owner| self.role(owner)).transpose()?;
        Ok(Ddl::CreateSchema { name, if_not_exists: node.has(IF_NOT_EXISTS), owner })
    }

    pub(super) fn create_database(&mut self, node: Node<'_>) -> Result<Ddl> {
        let name = self.ident(node.required(node.child(DATABASE))?)?;
        let mut options = Vec::new();
        for option in node.child(DATABASE_OPTION_LIST).into_iter().flat_map(Node::nodes) {
            let name = words(option.required(option.tokens().next())?);
            let value = option.nodes().next().map(|value| self.option_value(value)).transpose()?;
            options.push(NamedOption { name, value });
        }
        Ok(Ddl::CreateDatabase {
            name,
            if_not_exists: node.child(DATABASE_KW).and_then(Node::masked_after).is_some(),
            options,
        })
    }

    pub(super) fn create_type(&mut self, node: Node<'_>) -> Result<Ddl> {
        let Some(labels) = node.child(ENUM_TYPE) else {
            return Err(ParseError::unsupported("CREATE TYPE other than AS ENUM", node.offset()));
        };
        let name = self.name(node.required(node.child(TYPE_NAME))?)?;
        Ok(Ddl::CreateEnum { name, labels: labels.single()?.nodes().map(string).collect::<Result<_>>()? })
    }
}
