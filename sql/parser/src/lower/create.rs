//! `CREATE` of indexes, views, sequences, schemas, databases and extensions.

use super::name::{integer, words};
use super::{Lowering, redundant, unsupported_in};
use crate::ast::{
    Alias, CreateIndex, CreateView, Cte, CteBody, Ddl, Expr, Ident, IndexKey, NamedOption, Query,
    SequenceOption, Statement, With,
};
use crate::cst::Node;
use crate::error::{ParseError, Result};
use squawk_parser::SyntaxKind::*;
use std::mem::discriminant;

/// Whether a key is a column, a call or an expression in parentheses, with or without a collation.
fn is_index_element(key: &Expr) -> bool {
    match key {
        Expr::Collate { operand, .. } => is_index_element(operand),
        Expr::Column(name) => name.qualifier().is_none(),
        Expr::Cast { is_postfix, .. } => !is_postfix,
        Expr::Call(_) | Expr::Paren(_) | Expr::Subquery(_) => true,
        _ => false,
    }
}

impl Lowering<'_> {
    pub(super) fn create_index(&mut self, node: Node<'_>) -> Result<Ddl> {
        let mut index = CreateIndex {
            name: None,
            table: self.name(node.required(node.child(TABLE_RELATION_NAME))?)?,
            is_unique: node.has(UNIQUE_KW),
            if_not_exists: node.has(IF_NOT_EXISTS),
            method: None,
            keys: Vec::new(),
            predicate: None,
            include: Vec::new(),
            nulls_not_distinct: false,
            options: Vec::new(),
            only: node.expect(TABLE_RELATION_NAME)?.has(ONLY_KW),
            is_concurrent: node.has(CONCURRENTLY_KW),
        };
        for part in node.nodes() {
            match part.kind() {
                NULLS_DISTINCT | NULLS_NOT_DISTINCT if !part.has(DISTINCT_KW) => {
                    return Err(part.syntax_error_after());
                }
                TABLE_RELATION_NAME | IF_NOT_EXISTS | NULLS_DISTINCT => {}
                INDEX => index.name = Some(self.ident(part)?.into()),
                USING_METHOD => index.method = Some(self.ident(part.single()?)?),
                PARTITION_ITEM_LIST => index.keys = self.index_keys(part)?,
                INDEX_INCLUDE_CLAUSE => {
                    let refused = |_| ParseError::unsupported("an expression in INCLUDE", part.offset());
                    index.include = self.idents(part.single()?).map_err(refused)?;
                }
                NULLS_NOT_DISTINCT => index.nulls_not_distinct = true,
                WITH_PARAMS => index.options = self.options(part.single()?)?,
                TABLESPACE_CLAUSE => self.tablespace(part)?,
                WHERE_CLAUSE => index.predicate = Some(self.inner_expr(part)?),
                _ => return Err(unsupported_in("CREATE INDEX", part)),
            }
        }
        node.required(index.keys.first())?;
        Ok(Ddl::CreateIndex(index))
    }

    /// The only parameter of an operator class, `siglen`, tunes a structure that no index here has.
    pub(super) fn index_keys(&mut self, list: Node<'_>) -> Result<Vec<IndexKey>> {
        list.first()?;
        for parameters in list.nodes().filter_map(|key| key.child(ATTRIBUTE_LIST)) {
            match &self.options(parameters)?[..] {
                [NamedOption { name, value: Some(bytes) }]
                    if name == "siglen" && matches!(bytes.parse::<u16>(), Ok(1..=2024)) => {}
                _ => {
                    return Err(ParseError::new(
                        "22023",
                        "invalid parameters for the operator class",
                        parameters.offset(),
                    ));
                }
            }
        }
        let key = |key: Node<'_>| {
            let sort = self.sort_by(key)?;
            if self.is_strict() && !is_index_element(&sort.expr) {
                return Err(ParseError::syntax("an expression as a key needs parentheses", key.offset()));
            }
            Ok(IndexKey { sort, operator_class: self.optional(key, OP_CLASS_REF, Self::name)? })
        };
        list.nodes().map(key).collect()
    }

    pub(super) fn create_view(&mut self, node: Node<'_>) -> Result<Ddl> {
        let (mut name, mut columns, mut options, mut query) = (None, Vec::new(), Vec::new(), None);
        for part in node.children() {
            match part.kind() {
                CREATE_KW | VIEW_KW | AS_KW | OR_REPLACE | TEMP | RECURSIVE_KW => {}
                WITH_CHECK_OPTION if !node.has(RECURSIVE_KW) => {
                    let level = if part.has(LOCAL_CHECK_OPTION) { "local" } else { "cascaded" };
                    options
                        .push(NamedOption { name: "check_option".to_owned(), value: Some(level.to_owned()) });
                }
                VIEW => name = Some(self.name(part)?),
                COLUMN_LIST => columns = self.idents(part)?,
                WITH_PARAMS => options = self.options(part.single()?)?,
                _ if super::query::is_query(part) => query = Some(self.query(part)?),
                _ => return Err(unsupported_in("CREATE VIEW", part)),
            }
        }
        let (name, mut query) = (node.required(name)?, node.required(query)?);
        if node.has(RECURSIVE_KW) {
            node.required(columns.first())?;

            query = Box::new(recursive_view(&name.last, &columns, query, super::query::references(node)));
        }
        Ok(Ddl::CreateView(CreateView {
            name,
            or_replace: node.has(OR_REPLACE),
            is_temporary: node.has(TEMP),
            columns,
            options,
            query,
        }))
    }

    pub(super) fn create_sequence(&mut self, node: Node<'_>) -> Result<Ddl> {
        let mut parts = node.nodes().filter(|part| !matches!(part.kind(), IF_NOT_EXISTS | TEMP | UNLOGGED));
        let name = self.name(node.required(parts.next())?)?;
        let options = self.sequence_options(parts)?;
        Ok(Ddl::CreateSequence {
            name,
            if_not_exists: node.has(IF_NOT_EXISTS),
            is_temporary: node.has(TEMP),
            is_unlogged: node.has(UNLOGGED),
            options,
        })
    }

    pub(super) fn sequence_options<'n>(
        &mut self,
        nodes: impl Iterator<Item = Node<'n>>,
    ) -> Result<Vec<SequenceOption>> {
        let mut options = Vec::new();
        for node in nodes {
            let option = self.sequence_option(node)?;
            if options.iter().any(|earlier| discriminant(earlier) == discriminant(&option)) {
                return Err(redundant(node));
            }
            options.push(option);
        }
        Ok(options)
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
            OPTION_RESTART | RESTART => {
                SequenceOption::Restart(node.nodes().next().map(integer).transpose()?)
            }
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
        let element = |element: Node<'_>| match self.statement(element)? {
            Statement::Ddl(ddl) if !node.has(IF_NOT_EXISTS) => Ok(*ddl),
            _ => Err(unsupported_in("CREATE SCHEMA", element)),
        };
        let elements = parts.map(element).collect::<Result<_>>()?;
        let name = self.ident(target.required(target.nodes().next())?)?;
        let owner = target.nodes().last().filter(|_| target.has(AUTHORIZATION_KW));
        let owner = owner.map(|owner| self.role(owner)).transpose()?;
        Ok(Ddl::CreateSchema { name, if_not_exists: node.has(IF_NOT_EXISTS), owner, elements })
    }

    pub(super) fn create_database(&mut self, node: Node<'_>) -> Result<Ddl> {
        let name = self.ident(node.required(node.child(DATABASE))?)?;
        let options = self.optional(node, DATABASE_OPTION_LIST, Self::database_options)?.unwrap_or_default();
        Ok(Ddl::CreateDatabase { name, options })
    }

    pub(super) fn database_options(&mut self, list: Node<'_>) -> Result<Vec<NamedOption>> {
        let option = |option: Node<'_>| {
            let name = match option.kind() {
                DATABASE_OPTION_CONNECTION_LIMIT => "connection_limit".to_owned(),
                _ => words(option.required(option.tokens().next())?),
            };
            Ok(NamedOption {
                name,
                value: option.nodes().next().map(|value| self.option_value(value)).transpose()?,
            })
        };
        list.nodes().map(option).collect()
    }

    /// No extension requires another, so `CREATE EXTENSION … CASCADE` changes nothing.
    pub(super) fn extension(&mut self, node: Node<'_>) -> Result<Ddl> {
        let version = |this: &mut Self, clause: Node<'_>| this.option_value(clause.single()?);
        Ok(match node.kind() {
            CREATE_EXTENSION => Ddl::CreateExtension {
                name: self.ident(node.expect(EXTENSION)?)?,
                if_not_exists: node.has(IF_NOT_EXISTS),
                schema: self.optional(node, EXTENSION_SCHEMA, Self::inner_ident)?,
                version: self.optional(node, EXTENSION_VERSION_CLAUSE, version)?,
            },
            DROP_EXTENSION => Ddl::DropExtensions {
                names: super::operands(node).map(|name| self.ident(name)).collect::<Result<_>>()?,
                if_exists: node.has(IF_EXISTS),
                cascade: node.has(CASCADE),
            },
            _ => match node.exactly()? {
                [name, action] if action.kind() == ALTER_EXTENSION_UPDATE => Ddl::UpdateExtension {
                    name: self.ident(name)?,
                    version: self.optional(action, UPDATE_TO, version)?,
                },
                [_, action] => return Err(unsupported_in("ALTER EXTENSION", action)),
            },
        })
    }
}

/// Returns `WITH RECURSIVE name (columns) AS (query) SELECT columns FROM name`.
fn recursive_view(name: &Ident, columns: &[Ident], query: Box<Query>, references: Vec<String>) -> Query {
    let alias = Alias { name: name.clone(), columns: columns.to_vec(), types: Vec::new(), span: name.span };
    let cte = Cte {
        alias,
        is_materialized: None,
        is_self_referencing: references.contains(&name.name),
        references,
        body: CteBody::Query(query),
        search: None,
        cycle: None,
    };
    Query {
        with: Some(With { is_recursive: true, ctes: vec![cte] }),
        ..Query::of_table(name.clone().into(), columns)
    }
}
