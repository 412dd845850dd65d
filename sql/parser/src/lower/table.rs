//! `CREATE TABLE`, with its columns.

use super::name::implied;
use super::partition::is_bound;
use super::{Lowering, operands, unsupported_in};
use crate::ast::{
    ColumnDef, ColumnValue, CreateTable, CreateTableAs, Ddl, Expr, Identity, Like, LikeOption, OnCommit,
    QualifiedName, Span, TypeName,
};
use crate::cst::Node;
use crate::error::{ParseError, Result};
use squawk_parser::SyntaxKind::{self, *};

const LIKE_OPTIONS: [(SyntaxKind, LikeOption); 9] = [
    (PROPERTY_COMMENTS, LikeOption::Comments),
    (PROPERTY_COMPRESSION, LikeOption::Compression),
    (PROPERTY_CONSTRAINTS, LikeOption::Constraints),
    (PROPERTY_DEFAULTS, LikeOption::Defaults),
    (PROPERTY_GENERATED, LikeOption::Generated),
    (PROPERTY_IDENTITY, LikeOption::Identity),
    (PROPERTY_INDEXES, LikeOption::Indexes),
    (PROPERTY_STATISTICS, LikeOption::Statistics),
    (PROPERTY_STORAGE, LikeOption::Storage),
];

/// Removes the `COLLATE` clause with which an expression ends.
fn take_last_collation(expr: &mut Expr) -> Option<QualifiedName> {
    match expr {
        Expr::Prefix { operand: last, .. }
        | Expr::Binary { right: last, .. }
        | Expr::IsDistinctFrom { right: last, .. } => take_last_collation(last),
        Expr::Collate { operand, collation } => {
            let (operand, collation) =
                (std::mem::replace(&mut **operand, Expr::Default), (**collation).clone());
            *expr = operand;
            Some(collation)
        }
        _ => None,
    }
}

/// Whether a default has an operator that could be taken for the next clause of its column, as in `DEFAULT NOT NULL`.
fn needs_parentheses(expr: &Expr) -> bool {
    match expr {
        Expr::Binary { left, right, .. } | Expr::IsDistinctFrom { left, right, .. } => {
            needs_parentheses(left) || needs_parentheses(right)
        }
        Expr::Prefix { operand, .. } | Expr::Collate { operand, .. } => needs_parentheses(operand),
        Expr::And(_)
        | Expr::Or(_)
        | Expr::Not(_)
        | Expr::Is { .. }
        | Expr::Between { .. }
        | Expr::InList { .. }
        | Expr::Like { .. }
        | Expr::Quantified { .. }
        | Expr::AtTimeZone { .. } => true,
        _ => false,
    }
}

impl Lowering<'_> {
    /// Also lowers `CREATE TABLE AS` and `CREATE MATERIALIZED VIEW`.
    pub(super) fn create_table(&mut self, node: Node<'_>) -> Result<Ddl> {
        let name = self.name(node.required(node.child(TABLE_NAME).or(node.child(VIEW)))?)?;
        let mut table = CreateTable::named(name);
        let (mut column_names, mut query) = (Vec::new(), None);
        for part in node.nodes() {
            match part.kind() {
                TABLE_NAME | VIEW | WITH_DATA | WITH_NO_DATA | WITHOUT_OIDS => {}
                TEMP => table.is_temporary = true,
                IF_NOT_EXISTS => table.if_not_exists = true,
                TABLE_ARG_LIST if node.kind() == CREATE_TABLE => self.table_elements(part, &mut table)?,
                TABLE_ARG_LIST | COLUMN_LIST => column_names = self.idents(part)?,
                WITH_PARAMS => table.options = self.options(part.single()?)?,
                ON_COMMIT => {
                    table.on_commit = Some(match part.single()?.kind() {
                        PRESERVE_ROWS => OnCommit::PreserveRows,
                        DELETE_ROWS => OnCommit::DeleteRows,
                        _ => OnCommit::Drop,
                    });
                }
                UNLOGGED => table.is_unlogged = true,
                TABLESPACE_CLAUSE => self.tablespace(part)?,
                USING_METHOD => self.table_method(part)?,
                INHERITS | OF_TYPE | PARTITION_BY | PARTITION_OF if node.kind() != CREATE_TABLE => {
                    return Err(part.syntax_error());
                }
                INHERITS => table.inherits = self.names(part)?,
                OF_TYPE => table.of_type = Some(self.name(part.single()?)?),
                PARTITION_BY => table.partition_by = Some(self.partition_by(part)?),
                PARTITION_OF => table.partition_of = Some((self.name(part)?, self.partition_bound(node)?)),
                _ if is_bound(part) && node.has(PARTITION_OF) => {}
                _ if super::query::is_query(part) => query = Some(self.query(part)?),
                _ => return Err(unsupported_in("CREATE TABLE", part)),
            }
        }
        if node.kind() == CREATE_TABLE {
            return node
                .required(node.child(TABLE_ARG_LIST).or(node.child(PARTITION_OF)).or(node.child(OF_TYPE)))
                .map(|_| Ddl::CreateTable(table));
        }
        let is_materialized_view = node.kind() == CREATE_MATERIALIZED_VIEW;
        let (query, with_data) = (node.required(query)?, !node.has(WITH_NO_DATA));
        Ok(Ddl::CreateTableAs(CreateTableAs { table, is_materialized_view, column_names, query, with_data }))
    }

    pub(super) fn select_into(&mut self, node: Node<'_>, into: Node<'_>) -> Result<Ddl> {
        let name = self.name(into.required(into.child(TABLE_NAME))?)?;
        Ok(Ddl::CreateTableAs(CreateTableAs {
            table: CreateTable {
                is_temporary: into.has(TEMP),
                is_unlogged: into.has(UNLOGGED),
                ..CreateTable::named(name)
            },
            is_materialized_view: false,
            column_names: Vec::new(),
            query: self.query_without_into(node)?,
            with_data: true,
        }))
    }

    fn table_elements(&mut self, list: Node<'_>, table: &mut CreateTable) -> Result<()> {
        for element in list.nodes() {
            match element.kind() {
                COLUMN if table.partition_of.is_some() || table.of_type.is_some() => {
                    let ty = TypeName::named(implied("unknown", Span::default()));
                    table.column_options.push(self.column_of_type(element, ty, element.nodes().skip(1))?);
                }
                COLUMN => table.columns.push(self.column(element)?),
                LIKE_CLAUSE => table.likes.push(self.like(element, table.columns.len())?),
                _ => table.constraints.push(self.constraint(element, None)?),
            }
        }
        Ok(())
    }

    fn like(&mut self, node: Node<'_>, position: usize) -> Result<Like> {
        let is_included = |property: SyntaxKind| {
            let last = node.nodes().filter(|option| option.has(property) || option.has(PROPERTY_ALL)).last();
            last.is_some_and(|option| option.kind() == INCLUDING_PROPERTY)
        };
        let including =
            LIKE_OPTIONS.into_iter().filter_map(|(property, option)| is_included(property).then_some(option));
        Ok(Like { table: self.name(node.first()?)?, position, including: including.collect() })
    }

    /// Accepts a clause that names the only tablespace.
    pub(super) fn tablespace(&mut self, clause: Node<'_>) -> Result<()> {
        match &*self.inner_ident(clause)?.name {
            "pg_default" => Ok(()),
            _ => Err(ParseError::unsupported("a tablespace other than pg_default", clause.offset())),
        }
    }

    /// Accepts a clause that names the only table access method.
    pub(super) fn table_method(&mut self, clause: Node<'_>) -> Result<()> {
        match &*self.inner_ident(clause)?.name {
            "heap" => Ok(()),
            _ => Err(ParseError::unsupported("a table access method other than heap", clause.offset())),
        }
    }

    /// Lowers a name, a type and constraints: a column, a field or a domain.
    pub(super) fn column(&mut self, node: Node<'_>) -> Result<ColumnDef> {
        let mut parts = operands(node).filter(|part| part.kind() != IF_NOT_EXISTS).skip(1);
        let ty = self.type_name(node.required(parts.next())?)?;
        self.column_of_type(node, ty, parts)
    }

    fn column_of_type<'n>(
        &mut self,
        node: Node<'_>,
        ty: TypeName,
        parts: impl Iterator<Item = Node<'n>>,
    ) -> Result<ColumnDef> {
        let name = self.name(node.required(node.nodes().find(|part| part.kind() != IF_NOT_EXISTS))?)?.last;
        let mut column =
            ColumnDef { name, ty, collation: None, not_null: false, value: None, constraints: Vec::new() };
        for part in parts {
            let mut details = part.nodes().filter(|detail| detail.kind() != CONSTRAINT_NAME_CLAUSE);
            match part.kind() {
                COLLATE => column.collation = Some(self.name(part.single()?)?),
                NULL_CONSTRAINT | WITH_OPTIONS => {}
                STORAGE | COMPRESSION_METHOD | ALTER_OPTION_LIST => return Err(part.unsupported()),
                NOT_NULL_CONSTRAINT => column.not_null = true,
                DEFAULT_CONSTRAINT => {
                    let written = part.required(details.next())?;
                    let mut value = self.without_subquery(written, "DEFAULT expression")?;
                    if self.is_strict() && needs_parentheses(&value) {
                        return Err(ParseError::syntax(
                            "this DEFAULT expression must be in parentheses",
                            written.offset(),
                        ));
                    }
                    // Outside parentheses, the clause belongs to the column.
                    if !written.text().trim_end().ends_with(')')
                        && let Some(collation) = take_last_collation(&mut value)
                    {
                        column.collation = Some(collation);
                    }
                    column.value = Some(ColumnValue::Default(value));
                }
                GENERATED_CONSTRAINT => column.value = Some(self.generated(part.required(details.next())?)?),
                _ => column.constraints.push(self.constraint(part, Some(&column.name))?),
            }
            if matches!(
                part.kind(),
                NULL_CONSTRAINT | NOT_NULL_CONSTRAINT | DEFAULT_CONSTRAINT | GENERATED_CONSTRAINT
            ) && let Some(option) = details.next()
            {
                return Err(option.unsupported());
            }
        }
        match contradiction(node) {
            Some(problem) => Err(ParseError::syntax(
                format!("{problem} for column \"{}\"", column.name.name),
                node.offset(),
            )),
            None => Ok(column),
        }
    }

    fn generated(&mut self, node: Node<'_>) -> Result<ColumnValue> {
        if node.kind() == GENERATED_IDENTITY {
            return self.identity(node).map(ColumnValue::Identity);
        }
        // A virtual column is stored too: only its size tells them apart.
        match node.nodes().filter(|part| !matches!(part.kind(), STORED | VIRTUAL)).collect::<Vec<_>>()[..] {
            [when, expr] if when.kind() == GENERATED_ALWAYS => self.expr(expr).map(ColumnValue::Generated),
            _ => Err(ParseError::syntax(
                "for a generated column, GENERATED ALWAYS must be specified",
                node.offset(),
            )),
        }
    }

    pub(super) fn identity(&mut self, node: Node<'_>) -> Result<Identity> {
        let options = node.child(SEQUENCE_OPTION_LIST).into_iter().flat_map(Node::nodes);
        let options = self.sequence_options(options)?;
        Ok(Identity { is_always: node.has(GENERATED_ALWAYS), options })
    }
}

/// Describes the clauses of a column that contradict each other.
fn contradiction(column: Node<'_>) -> Option<&'static str> {
    let count = |kind| column.nodes().filter(|part| part.kind() == kind).count();
    let is_required =
        column.has(NOT_NULL_CONSTRAINT) || column.nodes().any(|part| part.has(GENERATED_IDENTITY));
    match (count(DEFAULT_CONSTRAINT), count(GENERATED_CONSTRAINT)) {
        (2.., _) => Some("multiple default values"),
        (_, 2..) => Some("multiple identity or generation clauses"),
        (1, 1) => Some("both default and generation expression specified"),
        _ => (is_required && column.has(NULL_CONSTRAINT)).then_some("conflicting NULL/NOT NULL declarations"),
    }
}
