//! `CREATE TABLE`, with its columns and constraints.

use super::{Lowering, unsupported_in};
use crate::ast::{
    ColumnDef, ColumnValue, Constraint, ConstraintKind, CreateTable, CreateTableAs, Ddl, Ident, Identity,
    OnCommit, References, ReferentialAction,
};
use crate::cst::Node;
use crate::error::{ParseError, Result};
use squawk_parser::SyntaxKind::*;

impl Lowering<'_> {
    /// Also lowers `CREATE TABLE AS` and `CREATE MATERIALIZED VIEW`.
    pub(super) fn create_table(&mut self, node: Node<'_>) -> Result<Ddl> {
        let name = self.name(node.required(node.child(TABLE_NAME).or(node.child(VIEW)))?)?;
        let mut table = CreateTable::named(name);
        table.if_not_exists = node.child(VIEW_KW).and_then(Node::masked_after).is_some();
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
                UNLOGGED => return Err(ParseError::unsupported("an unlogged table", part.offset())),
                PARTITION_BY | PARTITION_OF => {
                    return Err(ParseError::unsupported("declarative partitioning", part.offset()));
                }
                _ if super::query::is_query(part) => query = Some(self.query(part)?),
                _ => return Err(unsupported_in("CREATE TABLE", part)),
            }
        }
        if node.kind() == CREATE_TABLE {
            return node.required(node.child(TABLE_ARG_LIST)).map(|_| Ddl::CreateTable(table));
        }
        let is_materialized_view = node.kind() == CREATE_MATERIALIZED_VIEW;
        let (query, with_data) = (node.required(query)?, !node.has(WITH_NO_DATA));
        Ok(Ddl::CreateTableAs(CreateTableAs { table, is_materialized_view, column_names, query, with_data }))
    }

    pub(super) fn select_into(&mut self, node: Node<'_>, into: Node<'_>) -> Result<Ddl> {
        if let Some(unlogged) = into.child(UNLOGGED) {
            return Err(ParseError::unsupported("an unlogged table", unlogged.offset()));
        }
        let name = self.name(into.required(into.child(TABLE_NAME))?)?;
        Ok(Ddl::CreateTableAs(CreateTableAs {
            table: CreateTable { is_temporary: into.has(TEMP), ..CreateTable::named(name) },
            is_materialized_view: false,
            column_names: Vec::new(),
            query: self.query_without_into(node)?,
            with_data: true,
        }))
    }

    fn table_elements(&mut self, list: Node<'_>, table: &mut CreateTable) -> Result<()> {
        for element in list.nodes() {
            match element.kind() {
                COLUMN => table.columns.push(self.column(element)?),
                LIKE_CLAUSE => return Err(unsupported_in("CREATE TABLE", element)),
                _ => table.constraints.push(self.constraint(element, None)?),
            }
        }
        Ok(())
    }

    /// Lowers a column of `CREATE TABLE`, or `ADD COLUMN`.
    pub(super) fn column(&mut self, node: Node<'_>) -> Result<ColumnDef> {
        let mut parts = node.nodes().filter(|part| part.kind() != IF_NOT_EXISTS);
        let name = self.ident(node.required(parts.next())?)?;
        let ty = self.type_name(node.required(parts.next())?)?;
        let mut column =
            ColumnDef { name, ty, collation: None, not_null: false, value: None, constraints: Vec::new() };
        for part in parts {
            let mut details = part.nodes().filter(|detail| detail.kind() != CONSTRAINT_NAME_CLAUSE);
            match part.kind() {
                COLLATE => column.collation = Some(self.name(part.single()?)?),
                NULL_CONSTRAINT => {}
                NOT_NULL_CONSTRAINT => column.not_null = true,
                DEFAULT_CONSTRAINT => {
                    column.value = Some(ColumnValue::Default(self.expr(part.required(details.next())?)?))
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
        let defaults = node.nodes().filter(|part| part.kind() == DEFAULT_CONSTRAINT).count();
        if defaults > 1 || node.has(NULL_CONSTRAINT) && node.has(NOT_NULL_CONSTRAINT) {
            let what = if defaults > 1 {
                "multiple default values"
            } else {
                "conflicting NULL/NOT NULL declarations"
            };
            return Err(ParseError::syntax(
                format!("{what} for column \"{}\"", column.name.name),
                node.offset(),
            ));
        }
        if node.has(DEFAULT_CONSTRAINT) && node.has(GENERATED_CONSTRAINT) {
            let message = format!(
                "both default and generation expression specified for column \"{}\"",
                column.name.name
            );
            return Err(ParseError::syntax(message, node.offset()));
        }
        Ok(column)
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
        let options = options.map(|option| self.sequence_option(option)).collect::<Result<_>>()?;
        Ok(Identity { is_always: node.has(GENERATED_ALWAYS), options })
    }

    /// Lowers a constraint of a table, or of `column`.
    pub(super) fn constraint(&mut self, node: Node<'_>, column: Option<&Ident>) -> Result<Constraint> {
        let (mut name, mut columns) = (None, Vec::from_iter(column.cloned()));
        let mut parts = Vec::new();
        for part in node.nodes().flat_map(|part| {
            if part.kind() == INDEX_PARAMETERS { part.nodes().collect() } else { vec![part] }
        }) {
            match part.kind() {
                CONSTRAINT_NAME_CLAUSE => name = Some(self.ident(part.single()?)?),
                CONSTRAINT_COLUMN_REF_LIST | FOREIGN_KEY_COLUMN_LIST if columns.is_empty() => {
                    columns = self.idents(part)?
                }
                NULLS_DISTINCT | ENFORCED | MATCH_SIMPLE | INITIALLY_IMMEDIATE_CONSTRAINT_OPTION => {}
                _ => parts.push(part),
            }
        }
        let kind = match node.kind() {
            PRIMARY_KEY_CONSTRAINT => ConstraintKind::PrimaryKey,
            UNIQUE_CONSTRAINT => ConstraintKind::Unique,
            CHECK_CONSTRAINT if !parts.is_empty() => ConstraintKind::Check(self.expr(parts.remove(0))?),
            REFERENCES_CONSTRAINT | FOREIGN_KEY_CONSTRAINT => {
                ConstraintKind::ForeignKey(Box::new(self.references(node, &std::mem::take(&mut parts))?))
            }
            EXCLUDE_CONSTRAINT => {
                return Err(ParseError::unsupported("an EXCLUDE constraint", node.offset()));
            }
            _ => return Err(node.unsupported()),
        };
        // No table inherits from another.
        match parts.iter().find(|part| !matches!(part.kind(), NOT_DEFERRABLE_CONSTRAINT_OPTION | NO_INHERIT))
        {
            Some(part)
                if matches!(
                    part.kind(),
                    DEFERRABLE_CONSTRAINT_OPTION | INITIALLY_DEFERRED_CONSTRAINT_OPTION
                ) =>
            {
                Err(ParseError::unsupported(
                    "a deferrable constraint other than a foreign key",
                    part.offset(),
                ))
            }
            Some(part) => Err(part.unsupported()),
            None if columns.is_empty() && !matches!(kind, ConstraintKind::Check(_)) => {
                Err(node.syntax_error_after())
            }
            None => Ok(Constraint { name, columns, kind }),
        }
    }

    fn references(&mut self, node: Node<'_>, parts: &[Node<'_>]) -> Result<References> {
        let (table, parts) = node.required(parts.split_first())?;
        let is_initially_deferred = node.has(INITIALLY_DEFERRED_CONSTRAINT_OPTION);
        let mut key = References {
            table: self.name(*table)?,
            columns: Vec::new(),
            on_delete: ReferentialAction::NoAction,
            on_update: ReferentialAction::NoAction,
            is_deferrable: is_initially_deferred,
            is_initially_deferred,
        };
        for action in [ON_DELETE_ACTION, ON_UPDATE_ACTION] {
            if let Some(second) = parts.iter().filter(|part| part.kind() == action).nth(1) {
                return Err(second.syntax_error());
            }
        }
        for &part in parts {
            match part.kind() {
                COLUMN_NAME_REF => key.columns.push(self.ident(part)?),
                FOREIGN_KEY_COLUMN_LIST => key.columns = self.idents(part)?,
                ON_DELETE_ACTION => key.on_delete = referential_action(part.single()?)?,
                ON_UPDATE_ACTION => key.on_update = referential_action(part.single()?)?,
                DEFERRABLE_CONSTRAINT_OPTION => key.is_deferrable = true,
                NOT_DEFERRABLE_CONSTRAINT_OPTION if is_initially_deferred => {
                    return Err(ParseError::syntax(
                        "constraint declared INITIALLY DEFERRED must be DEFERRABLE",
                        part.offset(),
                    ));
                }
                NOT_DEFERRABLE_CONSTRAINT_OPTION | INITIALLY_DEFERRED_CONSTRAINT_OPTION => {}
                _ => return Err(part.unsupported()),
            }
        }
        Ok(key)
    }
}

fn referential_action(node: Node<'_>) -> Result<ReferentialAction> {
    Ok(match node.kind() {
        _ if node.has(COLUMN_REF_LIST) => {
            return Err(ParseError::unsupported(
                "a referential action with a list of columns",
                node.offset(),
            ));
        }
        NO_ACTION => ReferentialAction::NoAction,
        RESTRICT => ReferentialAction::Restrict,
        CASCADE => ReferentialAction::Cascade,
        SET_NULL_COLUMNS => ReferentialAction::SetNull,
        SET_DEFAULT_COLUMNS => ReferentialAction::SetDefault,
        _ => return Err(node.unsupported()),
    })
}
