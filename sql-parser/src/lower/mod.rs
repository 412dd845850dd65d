//! Lowers the concrete tree to the syntax tree. No other module knows the grammar's node kinds.
//!
//! Each function looks at all children of its node, and refuses those that it does not know.

mod access;
mod alter;
mod call;
mod create;
mod dml;
mod expr;
mod from;
mod function;
mod name;
mod operator;
mod query;
mod session;
mod table;

use crate::ast::{Expr, Statement};
use crate::cst::Node;
use crate::error::{ParseError, Result};
use crate::limits::{DEPTH_MAX, too_deep};
use crate::precedence::Dialect;
use squawk_parser::SyntaxKind::*;
use std::ops::Range;

pub(crate) struct Lowering<'a> {
    dialect: Dialect,
    keeps_name: &'a dyn Fn(&str) -> bool,
    long_names: Vec<String>,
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
        Self { dialect, keeps_name, long_names: Vec::new(), height: 0 }
    }

    pub(crate) fn into_long_names(self) -> Vec<String> {
        self.long_names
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
            CREATE_ROLE | CREATE_USER | ALTER_ROLE | ALTER_USER | DROP_ROLE | DROP_USER | GRANT | REVOKE => {
                return self.access(node).map(Statement::Access);
            }
            CREATE_TABLE | CREATE_TABLE_AS | CREATE_MATERIALIZED_VIEW => self.create_table(node)?,
            CREATE_INDEX => self.create_index(node)?,
            CREATE_VIEW => self.create_view(node)?,
            CREATE_SEQUENCE => self.create_sequence(node)?,
            CREATE_SCHEMA => self.create_schema(node)?,
            CREATE_DATABASE => self.create_database(node)?,
            CREATE_TYPE => self.create_type(node)?,
            CREATE_FUNCTION => self.create_function(node)?,
            ALTER_FUNCTION => self.alter_function(node)?,
            DROP_FUNCTION => self.drop_functions(node)?,
            ALTER_TABLE => self.alter_table(node)?,
            ALTER_VIEW
            | ALTER_MATERIALIZED_VIEW
            | ALTER_SEQUENCE
            | ALTER_INDEX
            | ALTER_TYPE
            | ALTER_SCHEMA
            | ALTER_DATABASE => self.alter_object(node)?,
            DROP_TABLE
            | DROP_VIEW
            | DROP_MATERIALIZED_VIEW
            | DROP_SEQUENCE
            | DROP_INDEX
            | DROP_TYPE
            | DROP_SCHEMA
            | DROP_DATABASE => self.drop(node)?,
            TRUNCATE => self.truncate(node)?,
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
