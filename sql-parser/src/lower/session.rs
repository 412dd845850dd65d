//! Transaction control, settings, cursors, `COPY` and the other statements that change no definition.

use super::name::{integer, string, words};
use super::query::is_query;
use super::{Lowering, unsupported_in};
use crate::ast::{
    CopyKind, CopyStatement, Declare, Discard, FetchDirection, IsolationLevel, NamedOption, Query, SetValue,
    Statement, Transaction, TransactionModes,
};
use crate::cst::Node;
use crate::error::{ParseError, Result};
use squawk_parser::SyntaxKind::*;

/// Quotes a schema for `search_path`. A string with a whole list is taken as it is.
fn path_element(name: String) -> String {
    let is_plain = name.chars().all(|character| matches!(character, 'a'..='z' | '0'..='9' | '_'));
    if is_plain || name.contains([',', '"']) { name } else { format!("\"{name}\"") }
}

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
                let args = args.collect::<Result<_>>()?;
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
            LOCK if node.child(LOCK_MODE_CLAUSE).is_some_and(|mode| mode.has(ACCESS_SHARE)) => {
                Statement::Lock(self.names(node.required(node.child(RELATION_LIST))?)?)
            }
            LOCK => {
                return Err(ParseError::unsupported(
                    "LOCK TABLE in another mode than ACCESS SHARE",
                    node.offset(),
                ));
            }
            VACUUM | ANALYZE => self.maintain(node)?,
            _ => return Err(node.unsupported()),
        })
    }

    fn transaction(&mut self, node: Node<'_>) -> Result<Transaction> {
        if node.has(AND_CHAIN) {
            return Err(node.unsupported());
        }
        Ok(match node.kind() {
            BEGIN => Transaction::Begin(modes(node)?),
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

    fn set(&mut self, node: Node<'_>) -> Result<Statement> {
        let target =
            node.required(node.nodes().find(|part| !matches!(part.kind(), LOCAL_SCOPE | SESSION_SCOPE)))?;
        let (name, values) = match target.kind() {
            SET_TIME_ZONE => ("TimeZone".to_owned(), target),
            SET_SCHEMA_VALUE => ("search_path".to_owned(), target),
            SET_CONFIG => match target.exactly()? {
                [_, values] if values.kind() != TO_CONFIG_VALUE => return Err(unsupported_in("SET", values)),
                [name, values] if values.has(EQ) || values.has(TO_KW) => (setting_name(name), values),
                [name, values] => match words(name).as_str() {
                    "names" => ("client_encoding".to_owned(), values),
                    "timezone" => ("TimeZone".to_owned(), values),
                    _ => return Err(values.syntax_error()),
                },
            },
            _ => return Err(unsupported_in("SET", target)),
        };
        let value = match values.child(CAST_EXPR) {
            Some(interval) => {
                let interval = self.typed_literal(interval)?;
                let unit = interval
                    .unit
                    .filter(|unit| !unit.contains(" to ") && interval.text.trim().parse::<f64>().is_ok());
                Some(SetValue::Interval(
                    unit.map_or_else(|| interval.text.clone(), |unit| format!("{} {unit}", interval.text)),
                ))
            }
            None if values.has(DEFAULT_KW) || values.has(LOCAL_KW) => None,
            None => {
                // A name keeps its case, as the value of `application_name` or a time zone needs.
                let value = |value: Node<'_>| match value.kind() {
                    CONFIG_VALUE_NAME if !value.text().ends_with('"') => Ok(value.text().to_owned()),
                    _ => self.option_value(value),
                };
                let texts = match name.eq_ignore_ascii_case("search_path") {
                    true => values
                        .nodes()
                        .map(|schema| self.option_value(schema).map(path_element))
                        .collect::<Result<Vec<_>>>()?,
                    false => values.nodes().map(value).collect::<Result<_>>()?,
                };
                Some(SetValue::Text(values.required(texts.first()).map(|_| texts.join(", "))?))
            }
        };
        Ok(Statement::Set { name, value, is_local: node.has(LOCAL_SCOPE) })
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
        if let Some(binary) = node.child(BINARY_KW) {
            return Err(unsupported_in("DECLARE", binary));
        }
        Ok(Declare {
            name: self.ident(node.required(node.child(CURSOR))?)?,
            may_scroll: !node.has(NO_SCROLL),
            with_hold: node.has(WITH_HOLD),
            query: self.query(node.required(node.nodes().last())?)?,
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
                        "force" => {
                            return Err(ParseError::unsupported(
                                format_args!("the COPY option {}", part.feature()),
                                part.offset(),
                            ));
                        }
                        name => {
                            NamedOption { value: part.child(LITERAL).map(string).transpose()?, ..flag(name) }
                        }
                    })
                }
                _ => return Err(unsupported_in("COPY", part)),
            }
        }

        let is_from = direction.kind() == COPY_FROM;
        let kind = match source.kind() {
            _ if direction.has(COPY_PROGRAM) => CopyKind::Server,
            COPY_QUERY if is_from => return Err(direction.syntax_error()),
            COPY_QUERY => match source.single()? {
                query if is_query(query) => CopyKind::ToStdout(self.query(query)?),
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
                    true => CopyKind::FromStdin { table, columns },
                    false => CopyKind::ToStdout(Box::new(Query::of_table(table, &columns))),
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
        if let Some(option) = options.iter().find(|option| !VACUUM_OPTIONS.contains(&&*option.name)) {
            return Err(ParseError::syntax(
                format!("unrecognized option \"{}\"", option.name),
                node.offset(),
            ));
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
        Ok(Statement::Maintain { is_vacuum: node.kind() == VACUUM, analyzes, tables: names, columns })
    }
}

fn flag(name: &str) -> NamedOption {
    NamedOption { name: name.to_owned(), value: None }
}

fn format(name: &str) -> NamedOption {
    NamedOption { value: Some(name.to_owned()), ..flag("format") }
}

/// The name of a setting keeps its case, in which `SHOW` returns it.
fn setting_name(node: Node<'_>) -> String {
    match words(node).as_str() {
        "time zone" => "TimeZone".to_owned(),
        "transaction isolation level" => "transaction_isolation".to_owned(),
        "session authorization" => "session_authorization".to_owned(),
        _ => node.tokens().map(|part| part.text().trim_matches('"')).collect(),
    }
}

/// No transaction has to wait before it begins, so `DEFERRABLE` changes nothing.
fn modes(node: Node<'_>) -> Result<TransactionModes> {
    let mut modes = TransactionModes::default();
    for mode in node.nodes().flat_map(Node::nodes) {
        match mode.kind() {
            READ_UNCOMMITTED => modes.isolation = Some(IsolationLevel::ReadUncommitted),
            READ_COMMITTED => modes.isolation = Some(IsolationLevel::ReadCommitted),
            REPEATABLE_READ => modes.isolation = Some(IsolationLevel::RepeatableRead),
            SERIALIZABLE => modes.isolation = Some(IsolationLevel::Serializable),
            READ_ONLY | READ_WRITE => modes.read_only = Some(mode.kind() == READ_ONLY),
            DEFERRABLE | NOT_DEFERRABLE => {}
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
