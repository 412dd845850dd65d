//! Lowers the concrete tree to the syntax tree. No other module knows the grammar's node kinds.
//!
//! Each function looks at all children of its node, and refuses those that it does not know.

mod access;
mod alter;
mod alter_table;
mod call;
mod constraint;
mod create;
mod dml;
mod expr;
mod from;
mod function;
mod graph;
mod graph_table;
mod json;
mod name;
mod operator;
mod partition;
mod publication;
mod query;
mod session;
mod setting;
mod statistics;
mod subscription;
mod table;
mod trigger;
mod types;

use crate::ast::{Ddl, Expr, Statement};
use crate::cst::Node;
use crate::error::{ParseError, Result};
use crate::limits::{DEPTH_MAX, too_deep};
use crate::precedence::Dialect;
use squawk_parser::SyntaxKind::{self, *};
use std::ops::Range;

pub(crate) struct Lowering<'a> {
    dialect: Dialect,
    keeps_name: &'a dyn Fn(&str) -> bool,
    long_names: Vec<String>,
    /// The name and the alias of the table that the current statement changes.
    target_names: Vec<String>,
    /// The height of the tallest tree that was lowered within the current node.
    height: usize,
}

/// A tree, and its height.
type Measured<T> = (T, usize);

/// Returns the height of a node above children of this height.
fn above(height: usize) -> Result<usize> {
    if height < DEPTH_MAX { Ok(height + 1) } else { Err(too_deep()) }
}

impl<'a> Lowering<'a> {
    pub(crate) fn new(dialect: Dialect, keeps_name: &'a dyn Fn(&str) -> bool) -> Self {
        Self { dialect, keeps_name, long_names: Vec::new(), target_names: Vec::new(), height: 0 }
    }

    pub(crate) fn into_long_names(self) -> Vec<String> {
        self.long_names
    }

    /// Whether PostgreSQL's rules apply without exception. A stored text may have forms that PostgreSQL rejects.
    fn is_strict(&self) -> bool {
        self.dialect == Dialect::Postgres
    }

    /// Lowers one node. Operators are lowered in loops, so the depth of the recursion does not bound the height of a tree.
    fn measured<T>(&mut self, lower: impl FnOnce(&mut Self) -> Result<T>) -> Result<Measured<T>> {
        let outer = std::mem::take(&mut self.height);
        let tree = lower(self)?;
        Ok((tree, above(std::mem::replace(&mut self.height, outer))?))
    }

    /// Makes a measured tree a child of the current node.
    fn child<T>(&mut self, (tree, height): Measured<T>) -> T {
        self.height = self.height.max(height);
        tree
    }

    /// Lowers the child of this kind, if there is one.
    fn optional<'n, T>(
        &mut self,
        node: Node<'n>,
        kind: SyntaxKind,
        lower: impl FnOnce(&mut Self, Node<'n>) -> Result<T>,
    ) -> Result<Option<T>> {
        node.child(kind).map(|child| lower(self, child)).transpose()
    }

    pub(crate) fn script(&mut self, root: Node<'_>) -> Result<Vec<(Statement, Range<usize>)>> {
        let statement = |node: Node<'_>| match self.statement(node) {
            Err(error) if error.is_unsupported() => {
                Ok((Statement::Unsupported(Box::new(error)), node.span().range()))
            }
            other => Ok((other?, node.span().range())),
        };
        root.children().filter(|node| node.kind() != EMPTY_STMT).map(statement).collect()
    }

    pub(crate) fn condition_of_empty_select(&mut self, select: Node<'_>) -> Result<Expr> {
        let [_, condition] = select.exactly()?;
        self.inner_expr(condition)
    }

    fn statement(&mut self, node: Node<'_>) -> Result<Statement> {
        let ddl = match node.kind() {
            _ if query::is_query(node) => match query::into_clause(node) {
                Some(into) => self.select_into(node, into)?,
                None => return Ok(Statement::Query(self.query(node)?)),
            },
            INSERT | UPDATE | DELETE | MERGE => return Ok(Statement::Dml(Box::new(self.dml(node)?))),
            CREATE_ROLE
            | CREATE_USER
            | ALTER_ROLE
            | ALTER_USER
            | DROP_ROLE
            | DROP_USER
            | CREATE_GROUP
            | ALTER_GROUP
            | DROP_GROUP
            | GRANT
            | REVOKE
            | ALTER_DEFAULT_PRIVILEGES
            | ALTER_LARGE_OBJECT
            | DROP_OWNED
            | REASSIGN => {
                return self.access(node).map(Statement::Access);
            }
            CREATE_TABLE | CREATE_TABLE_AS | CREATE_MATERIALIZED_VIEW => self.create_table(node)?,
            CREATE_INDEX => self.create_index(node)?,
            CREATE_STATISTICS | ALTER_STATISTICS | DROP_STATISTICS => Ddl::Statistics(self.statistics(node)?),
            COMMENT_ON if node.has(OBJECT_STATISTICS) => Ddl::Statistics(self.statistics(node)?),
            CREATE_VIEW => self.create_view(node)?,
            CREATE_PROPERTY_GRAPH => self.create_graph(node)?,
            CREATE_SEQUENCE => self.create_sequence(node)?,
            CREATE_SCHEMA => self.create_schema(node)?,
            CREATE_DATABASE => self.create_database(node)?,
            CREATE_TYPE => self.create_type(node)?,
            CREATE_DOMAIN => self.create_domain(node)?,
            CREATE_COLLATION => self.create_collation(node)?,
            CREATE_FUNCTION | CREATE_PROCEDURE => self.create_function(node)?,
            CREATE_AGGREGATE => self.create_aggregate(node)?,
            ALTER_FUNCTION | ALTER_PROCEDURE | ALTER_ROUTINE | ALTER_AGGREGATE => {
                self.alter_function(node)?
            }
            DROP_FUNCTION | DROP_PROCEDURE | DROP_ROUTINE | DROP_AGGREGATE => self.drop_functions(node)?,
            CREATE_TRIGGER => self.create_trigger(node)?,
            ALTER_TRIGGER | DROP_TRIGGER | CREATE_POLICY | ALTER_POLICY | DROP_POLICY => {
                self.trigger_or_policy(node)?
            }
            CREATE_EXTENSION | ALTER_EXTENSION | DROP_EXTENSION => self.extension(node)?,
            CLUSTER if !node.has(CLUSTER_LEGACY) && !node.has(OPTION_ITEM_LIST) => Ddl::Cluster {
                table: self.optional(node, TABLE_NAME_REF, Self::name)?,
                index: self.optional(node, CLUSTER_USING_INDEX, Self::inner_ident)?,
            },
            REINDEX => self.reindex(node)?,
            ALTER_TABLE
            | ALTER_DOMAIN
            | ALTER_COLLATION
            | ALTER_VIEW
            | ALTER_PROPERTY_GRAPH
            | ALTER_MATERIALIZED_VIEW
            | ALTER_SEQUENCE
            | ALTER_INDEX
            | ALTER_TYPE
            | ALTER_SCHEMA
            | ALTER_DATABASE => self.alter_object(node)?,
            DROP_TABLE
            | DROP_VIEW
            | DROP_PROPERTY_GRAPH
            | DROP_MATERIALIZED_VIEW
            | DROP_SEQUENCE
            | DROP_INDEX
            | DROP_TYPE
            | DROP_DOMAIN
            | DROP_COLLATION
            | DROP_SCHEMA
            | DROP_DATABASE => self.drop(node)?,
            CREATE_SUBSCRIPTION | ALTER_SUBSCRIPTION | DROP_SUBSCRIPTION => return self.subscription(node),
            COMMENT_ON if node.has(OBJECT_SUBSCRIPTION) => return self.subscription(node),
            CREATE_PUBLICATION | ALTER_PUBLICATION | DROP_PUBLICATION => {
                Ddl::Publication(self.publication(node)?)
            }
            COMMENT_ON if node.has(OBJECT_PUBLICATION) => Ddl::Publication(self.publication(node)?),
            TRUNCATE => self.truncate(node)?,
            COMMENT_ON if node.has(OBJECT_LARGE_OBJECT) => return self.access(node).map(Statement::Access),
            COMMENT_ON => self.comment(node)?,
            REFRESH => self.refresh(node)?,
            _ => return self.session_statement(node),
        };
        Ok(Statement::Ddl(Box::new(ddl)))
    }
}

/// Refuses a clause, and names the command that has it.
fn unsupported_in(command: &str, clause: Node<'_>) -> ParseError {
    ParseError::unsupported(format_args!("{command} … {}", clause.feature()), clause.offset())
}

/// Stores a clause that may stand only once.
fn set_once<T>(slot: &mut Option<T>, value: T, clause: Node<'_>) -> Result<()> {
    slot.replace(value).map_or(Ok(()), |_| Err(clause.syntax_error()))
}

/// Stores an option that may be given only once.
fn set_option<T>(slot: &mut Option<T>, value: T, option: Node<'_>) -> Result<()> {
    slot.replace(value).map_or(Ok(()), |_| Err(redundant(option)))
}

fn redundant(option: Node<'_>) -> ParseError {
    ParseError::syntax("conflicting or redundant options", option.offset())
}

/// Returns the child nodes other than `IF EXISTS`, `CASCADE` and `RESTRICT`.
fn operands(node: Node<'_>) -> impl Iterator<Item = Node<'_>> {
    node.nodes().filter(|part| !matches!(part.kind(), IF_EXISTS | CASCADE | RESTRICT))
}
