//! Transaction control, cursors, `COPY` and the other statements that change no definition.

use super::name::{integer, require_boolean, string, words};
use super::query::is_query;
use super::setting::setting_name;
use super::{Lowering, unsupported_in};
use crate::ast::{
    CopyKind, CopyStatement, Declare, Discard, FetchDirection, IsolationLevel, LockMode, LockTables,
    NamedOption, Query, Scroll, Statement, Transaction, TransactionModes,
};
use crate::cst::Node;
use crate::error::{ParseError, Result};
use squawk_parser::SyntaxKind::*;

const VACUUM_OPTIONS: [&str; 11] = [
    "analyse",
    "analyze",
    "disable_page_skipping",
    "freeze",
    "full",
    "index_cleanup",
    "parallel",
    "process_toast",
    "skip_locked",
    "truncate",
    "verbose",
];

impl Lowering<'_> {
    pub(super) fn session_statement(&mut self, node: Node<'_>) -> Result<Statement> {
        let mut optional_name = || node.nodes().next().map(|name| self.ident(name)).transpose();
        Ok(match node.kind() {
            DEALLOCATE => Statement::Deallocate(optional_name()?),
            CLOSE => Statement::Close(optional_name()?),
            UNLISTEN => Statement::Unlisten(optional_name()?),
            LISTEN => Statement::Listen(node.required(optional_name()?)?),
            NOTIFY => Statement::Notify {
                channel: node.required(optional_name()?)?,
                payload: node.child(LITERAL).map(string).transpose()?.unwrap_or_default(),
            },
            BEGIN
            | COMMIT_TRANSACTION
            | ROLLBACK_TRANSACTION
            | SAVEPOINT_CREATE
            | RELEASE_SAVEPOINT
            | ROLLBACK_TO_SAVEPOINT
            | SET_TRANSACTION
            | SET_CONSTRAINTS => Statement::Transaction(self.transaction(node)?),
            SET => self.set(node)?,
            SET_ROLE | SET_SESSION_AUTH => self.set_role(node)?,
            RESET_ROLE => Statement::Reset(Some("role".to_owned())),
            RESET_SESSION_AUTH => Statement::Reset(Some("session_authorization".to_owned())),
            CALL => Statement::Call(self.call(node)?),
            DO => self.do_block(node)?,
            RESET if node.has(ALL) => Statement::Reset(None),
            RESET => Statement::Reset(Some(setting_name(node.single()?))),
            SHOW => Statement::Show(setting_name(node.single()?)),
            DISCARD => Statement::Discard(match node.single()?.kind() {
                DISCARD_ALL => Discard::All,
                DISCARD_PLANS => Discard::Plans,
                DISCARD_SEQUENCES => Discard::Sequences,
                _ => Discard::Temp,
            }),
            PREPARE => self.prepare(node)?,
            EXECUTE => {
                let args =
                    node.child(ARG_LIST).into_iter().flat_map(Node::children).map(|arg| self.inner_expr(arg));
                let args: Vec<_> = args.collect::<Result<_>>()?;
                if let Some(list) = node.child(ARG_LIST).filter(|_| args.is_empty()) {
                    return Err(list.syntax_error());
                }
                Statement::Execute { name: self.ident(node.required(node.nodes().next())?)?, args }
            }
            DECLARE => Statement::Declare(self.declare(node)?),
            FETCH | MOVE => {
                let direction = node.nodes().find(|part| part.kind() != CURSOR_REF);
                let direction = direction.map_or(Ok(FetchDirection::Count(1)), fetch_direction)?;
                let cursor = self.ident(node.required(node.child(CURSOR_REF))?)?;
                Statement::Fetch { cursor, direction, returns_rows: node.kind() == FETCH }
            }
            EXPLAIN => self.explain(node)?,
            COPY => Statement::Copy(Box::new(self.copy(node)?)),
            LOCK => Statement::Lock(self.lock(node)?),
            VACUUM | ANALYZE => self.maintain(node)?,
            _ => return Err(node.unsupported()),
        })
    }

    fn transaction(&mut self, node: Node<'_>) -> Result<Transaction> {
        Ok(match node.kind() {
            BEGIN => Transaction::Begin(modes(node)?),
            COMMIT_TRANSACTION if node.has(AND_CHAIN) => Transaction::CommitAndChain,
            ROLLBACK_TRANSACTION if node.has(AND_CHAIN) => Transaction::RollbackAndChain,
            COMMIT_TRANSACTION => Transaction::Commit,
            ROLLBACK_TRANSACTION => Transaction::Rollback,
            SAVEPOINT_CREATE => Transaction::Savepoint(self.ident(node.single()?)?),
            RELEASE_SAVEPOINT => Transaction::Release(self.ident(node.single()?)?),
            ROLLBACK_TO_SAVEPOINT => Transaction::RollbackTo(self.ident(node.single()?)?),
            SET_CONSTRAINTS => {
                let names = node
                    .nodes()
                    .filter(|part| part.kind() == CONSTRAINT_NAME_REF)
                    .map(|name| self.name(name));
                Transaction::SetConstraints {
                    names: names.collect::<Result<_>>()?,
                    is_deferred: node.has(DEFERRED),
                }
            }
            _ => match node.single()? {
                part if part.kind() == TRANSACTION_SNAPSHOT => {
                    Transaction::SetSnapshot(string(part.single()?)?)
                }
                part if part.kind() == SESSION_CHARACTERISTICS => Transaction::SetDefaultModes(modes(part)?),
                part => Transaction::SetModes(modes(part)?),
            },
        })
    }

    fn lock(&mut self, node: Node<'_>) -> Result<LockTables> {
        let mode = match node.items(LOCK_MODE_CLAUSE).next().map(Node::kind) {
            Some(ACCESS_SHARE) => LockMode::AccessShare,
            Some(ROW_SHARE) => LockMode::RowShare,
            Some(ROW_EXCLUSIVE) => LockMode::RowExclusive,
            Some(SHARE_UPDATE_EXCLUSIVE) => LockMode::ShareUpdateExclusive,
            Some(SHARE) => LockMode::Share,
            Some(SHARE_ROW_EXCLUSIVE) => LockMode::ShareRowExclusive,
            Some(EXCLUSIVE) => LockMode::Exclusive,
            _ => LockMode::AccessExclusive,
        };
        let only = node.items(RELATION_LIST).map(|table| table.has(ONLY_KW)).collect();
        Ok(LockTables {
            tables: self.names(node.expect(RELATION_LIST)?)?,
            only,
            mode,
            nowait: node.has(NOWAIT),
        })
    }

    fn prepare(&mut self, node: Node<'_>) -> Result<Statement> {
        let name = self.ident(node.required(node.child(PREPARED_STATEMENT))?)?;
        let types = node
            .child(PARAM_LIST)
            .into_iter()
            .flat_map(Node::nodes)
            .map(|param| self.type_name(param.single()?));
        let types = types.collect::<Result<_>>()?;
        let body = node.required(node.nodes().last())?;
        if !is_query(body) && !matches!(body.kind(), INSERT | UPDATE | DELETE | MERGE)
            || super::query::into_clause(body).is_some()
        {
            return Err(ParseError::syntax(
                "PREPARE takes SELECT, INSERT, UPDATE, DELETE, MERGE or VALUES",
                body.offset(),
            ));
        }
        Ok(Statement::Prepare { name, types, statement: Box::new(self.statement(body)?) })
    }

    /// Every cursor is insensitive.
    fn declare(&mut self, node: Node<'_>) -> Result<Declare> {
        let query = self.query(node.required(node.nodes().last())?)?;
        let is_excluded = |part: &Node<'_>| matches!(part.kind(), SCROLL | WITH_HOLD | INSENSITIVE);
        if let Some(option) = node.nodes().find(is_excluded)
            && self.is_strict()
            && !query.locks.is_empty()
        {
            let state = if option.kind() == INSENSITIVE { "42P11" } else { "0A000" };
            let message = format!("a cursor with {} cannot lock rows", option.text().to_uppercase());
            return Err(ParseError::new(state, message, option.offset()));
        }
        Ok(Declare {
            name: self.ident(node.required(node.child(CURSOR))?)?,
            scroll: match (node.has(NO_SCROLL), node.has(SCROLL) || node.has(SCROLL_KW)) {
                (true, _) => Scroll::No,
                (false, true) => Scroll::Yes,
                (false, false) => Scroll::Default,
            },
            with_hold: node.has(WITH_HOLD),
            is_binary: node.has(BINARY_KW),
            query,
        })
    }

    fn explain(&mut self, node: Node<'_>) -> Result<Statement> {
        let (mut options, mut statement) = (Vec::new(), None);
        for part in node.nodes() {
            match part.kind() {
                EXPLAIN_OPTION_LIST => options = self.options(part)?,
                EXPLAIN_ANALYZE => options.push(flag("analyze")),
                EXPLAIN_VERBOSE => {}
                EXPLAIN => return Err(part.syntax_error()),
                _ => statement = Some(Box::new(self.statement(part)?)),
            }
        }
        Ok(Statement::Explain { options, statement: node.required(statement)? })
    }

    fn copy(&mut self, node: Node<'_>) -> Result<CopyStatement> {
        let mut parts = node.nodes();
        let (source, direction) = (node.required(parts.next())?, node.required(parts.next())?);
        let mut options = Vec::from_iter(source.has(BINARY_KW).then(|| format("binary")));
        for part in parts {
            match part.kind() {
                COPY_OPTION_LIST => options.extend(self.options(part)?),
                COPY_LEGACY_OPTION => {
                    options.push(match words(part.required(part.tokens().next())?).as_str() {
                        name @ ("binary" | "csv" | "json") => format(name),
                        "force" => force_option(part),
                        name => {
                            NamedOption { value: part.child(LITERAL).map(string).transpose()?, ..flag(name) }
                        }
                    })
                }
                WHERE_CLAUSE if direction.kind() == COPY_FROM => {}
                WHERE_CLAUSE => return Err(part.syntax_error()),
                _ => return Err(unsupported_in("COPY", part)),
            }
        }

        let is_from = direction.kind() == COPY_FROM;
        let kind = match source.kind() {
            _ if direction.has(COPY_PROGRAM) => CopyKind::Server,
            COPY_QUERY if is_from => return Err(direction.syntax_error()),
            COPY_QUERY => match source.single()? {
                query if is_query(query) => CopyKind::ToStdout(self.query(query)?),
                dml if matches!(dml.kind(), INSERT | UPDATE | DELETE) => {
                    CopyKind::DmlToStdout(Box::new(self.dml(dml)?))
                }
                other => return Err(unsupported_in("COPY", other)),
            },
            _ => {
                let table = self.name(source.required(source.child(TABLE_NAME_REF))?)?;
                let columns = source
                    .child(COLUMN_REF_LIST)
                    .map(|list| self.idents(list))
                    .transpose()?
                    .unwrap_or_default();
                match is_from {
                    true => CopyKind::FromStdin {
                        table,
                        columns,
                        condition: self.optional(node, WHERE_CLAUSE, Self::inner_expr)?,
                    },
                    false => CopyKind::ToStdout(Box::new(Query::of_relation(table, &columns, true))),
                }
            }
        };
        let is_whole_table = source.kind() != COPY_QUERY && !source.has(COLUMN_REF_LIST);
        Ok(CopyStatement { kind, options, is_whole_table })
    }

    /// Old versions are removed in the background, so only `ANALYZE` has work to do. It reads all columns.
    fn maintain(&mut self, node: Node<'_>) -> Result<Statement> {
        let options =
            node.child(VACUUM_OPTION_LIST).map(|list| self.options(list)).transpose()?.unwrap_or_default();
        let known = if node.kind() == VACUUM { &VACUUM_OPTIONS[..] } else { &["skip_locked", "verbose"][..] };
        for option in &options {
            let value = option.value.as_deref();
            match &*option.name {
                name if !known.contains(&name) => {
                    return Err(ParseError::syntax(format!("unrecognized option \"{name}\""), node.offset()));
                }
                "index_cleanup" if value.is_some_and(|value| value.eq_ignore_ascii_case("auto")) => {}
                "parallel" if value.is_some_and(|value| matches!(value.parse::<u16>(), Ok(0..=1024))) => {}
                "parallel" => {
                    return Err(ParseError::syntax(
                        "parallel requires a value between 0 and 1024",
                        node.offset(),
                    ));
                }
                _ => require_boolean(option, node)?,
            }
        }
        let asks = |option: &NamedOption| {
            matches!(&*option.name, "analyze" | "analyse") && option.is_on() != Some(false)
        };
        let analyzes = node.has(ANALYZE_KW) || node.has(ANALYSE_KW) || options.iter().any(asks);
        let tables = node.child(TABLE_AND_COLUMNS_LIST).into_iter().flat_map(Node::nodes);
        let (mut names, mut columns) = (Vec::new(), Vec::new());
        for table in tables {
            names.push(self.name(table.required(table.nodes().next())?)?);
            columns.push(table.nodes().nth(1).map(|list| self.idents(list)).transpose()?.unwrap_or_default());
        }
        if node.kind() == VACUUM && !analyzes && columns.iter().any(|list: &Vec<_>| !list.is_empty()) {
            let message = "ANALYZE option must be specified when a column list is provided";
            return Err(ParseError::new("0A000", message, node.offset()));
        }
        Ok(Statement::Maintain { is_vacuum: node.kind() == VACUUM, analyzes, tables: names, columns })
    }
}

/// Translates `FORCE NOT NULL a, b` to `force_not_null (a, b)`.
fn force_option(node: Node<'_>) -> NamedOption {
    let keywords = node.descendants().take_while(|part| !matches!(part.kind(), STAR | COLUMN_NAME_REF));
    let keywords: Vec<String> = keywords.filter(|part| part.is_token()).map(words).collect();
    let columns: Vec<&str> =
        node.descendants().filter(|part| part.kind() == COLUMN_NAME_REF).map(Node::text).collect();
    let value = if columns.is_empty() { "*".to_owned() } else { format!("({})", columns.join(", ")) };
    NamedOption { name: keywords.join("_"), value: Some(value) }
}

fn flag(name: &str) -> NamedOption {
    NamedOption { name: name.to_owned(), value: None }
}

fn format(name: &str) -> NamedOption {
    NamedOption { value: Some(name.to_owned()), ..flag("format") }
}

fn modes(node: Node<'_>) -> Result<TransactionModes> {
    let mut modes = TransactionModes::default();
    for mode in node.nodes().flat_map(Node::nodes) {
        match mode.kind() {
            READ_UNCOMMITTED => modes.isolation = Some(IsolationLevel::ReadUncommitted),
            READ_COMMITTED => modes.isolation = Some(IsolationLevel::ReadCommitted),
            REPEATABLE_READ => modes.isolation = Some(IsolationLevel::RepeatableRead),
            SERIALIZABLE => modes.isolation = Some(IsolationLevel::Serializable),
            READ_ONLY | READ_WRITE => modes.read_only = Some(mode.kind() == READ_ONLY),
            DEFERRABLE | NOT_DEFERRABLE => modes.deferrable = Some(mode.kind() == DEFERRABLE),
            _ => return Err(mode.syntax_error()),
        }
    }
    Ok(modes)
}

fn fetch_direction(node: Node<'_>) -> Result<FetchDirection> {
    let count = || if node.has(ALL_KW) { Ok(i64::MAX) } else { node.nodes().next().map_or(Ok(1), integer) };
    Ok(match node.kind() {
        NEXT | FORWARD | ALL => FetchDirection::Count(count()?),
        PRIOR | BACKWARD => FetchDirection::Count(count()?.saturating_neg()),
        FIRST => FetchDirection::Absolute(1),
        LAST => FetchDirection::Absolute(-1),
        ABSOLUTE => FetchDirection::Absolute(integer(node.single()?)?),
        RELATIVE => FetchDirection::Relative(integer(node.single()?)?),
        _ => FetchDirection::Count(integer(node)?),
    })
}
