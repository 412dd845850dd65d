//! Prepared statements and portals: the protocol that drivers speak.

use super::connection::{End, Wire, look_at_changes, tell_news};
use super::notifications::ready;
use super::output::format_of;
use super::running::execute as execute_statement;
use super::sending::Early;
use super::watch::Limits;
use pgwire::messages::PgWireFrontendMessage as Message;
use pgwire::messages::data::NoData;
use pgwire::messages::extendedquery::{
    Bind, BindComplete, CloseComplete, Execute, Parse, ParseComplete, PortalSuspended,
    TARGET_TYPE_BYTE_STATEMENT,
};
use pgwire::messages::response::EmptyQueryResponse;
use std::collections::BTreeMap;
use std::sync::Arc;
use trandb_sql::bind::Field;
use trandb_sql::exec::Row;
use trandb_sql::expr::Environment;
use trandb_sql::session::{Answer, Prepared, Session};
use trandb_sql::types::Type;
use trandb_sql::value::{Value, from_binary};
use trandb_sql::{Result, SqlError, state};

/// Prepared statements, and portals, of one connection at the most.
const NAMED_MAX: usize = 10_000;

/// A statement with its parameters.
struct Portal {
    prepared: Arc<Prepared>,
    params: Vec<Value>,
    formats: Vec<i16>,
    /// Rows that the client has not asked for yet.
    rest: Option<Rest>,
}

struct Rest {
    rows: std::vec::IntoIter<Row>,
    /// About how many bytes they take; zero where all are sent at once.
    bytes: usize,
    fields: Vec<Field>,
    tag: String,
    names: Option<Arc<Environment>>,
}

/// See the [module](self).
#[derive(Default)]
pub(super) struct Extended {
    statements: BTreeMap<String, Arc<Prepared>>,
    portals: BTreeMap<String, Portal>,
    /// After an error all messages are passed over until the client has noticed it.
    is_skipping: bool,
}

fn no_statement(name: &str) -> SqlError {
    SqlError::new(state::INVALID_STATEMENT_NAME, format!("prepared statement \"{name}\" does not exist"))
}

fn no_portal(name: &str) -> SqlError {
    SqlError::new(state::INVALID_CURSOR_NAME, format!("portal \"{name}\" does not exist"))
}

impl Extended {
    /// A plain query ends the statement and the portal without a name.
    pub(super) fn forget_unnamed(&mut self) {
        self.statements.remove("");
        self.portals.remove("");
    }

    /// Takes a message.
    pub(super) async fn take(
        &mut self,
        message: Message,
        wire: &mut Wire,
        session: &mut Session,
    ) -> Result<(), End> {
        if let Message::Sync(_) = message {
            self.is_skipping = false;
            if let Err(error) = session.end_implicit().await {
                wire.output.error(&error);
            }
            tell_news(wire, session);
            look_at_changes(wire, session);
            // Portals end with their transaction.
            if session.status() == trandb_sql::session::Status::Idle {
                self.portals.clear();
            }
            ready(wire, session);
            return wire.flush().await;
        }
        if self.is_skipping {
            return Ok(());
        }
        let result = match message {
            Message::Parse(parse) => Box::pin(self.parse(parse, wire, session)).await,
            Message::Bind(bind) => self.bind(bind, wire, session).await,
            Message::Describe(describe) => {
                self.describe(describe.target_type, &describe.name.unwrap_or_default(), wire, session)
            }
            Message::Execute(execute) => self.execute(execute, wire, session).await?,
            Message::Close(close) => {
                let name = close.name.unwrap_or_default();
                if close.target_type == TARGET_TYPE_BYTE_STATEMENT {
                    self.statements.remove(&name);
                } else {
                    self.portals.remove(&name);
                }
                wire.output.push(&CloseComplete::new());
                Ok(())
            }
            Message::Flush(_) => return wire.flush().await,
            _ => Err(SqlError::new(state::PROTOCOL_VIOLATION, "a message came that only servers send")),
        };
        if let Err(error) = result {
            session.fail().await;
            wire.output.error(&error);
            self.is_skipping = true;
        }
        Ok(())
    }

    async fn parse(&mut self, parse: Parse, wire: &mut Wire, session: &mut Session) -> Result<()> {
        let name = parse.name.unwrap_or_default();
        if !name.is_empty() && self.statements.contains_key(&name) {
            let message = format!("prepared statement \"{name}\" already exists");
            return Err(SqlError::new(state::DUPLICATE_PREPARED_STATEMENT, message));
        }
        if self.statements.len() >= NAMED_MAX {
            let message = format!("a connection has at most {NAMED_MAX} prepared statements");
            return Err(SqlError::new(state::PROGRAM_LIMIT_EXCEEDED, message));
        }
        let ty = |oid: &u32| match oid {
            0 => Ok(Type::Unknown),
            oid => Type::of_oid(*oid).ok_or_else(|| {
                SqlError::unsupported(format!("a parameter of the type with the number {oid}"))
            }),
        };
        let types = parse.type_oids.iter().map(ty).collect::<Result<_>>()?;
        let limits = Limits::of_statement(&wire.backend, session);
        let prepared = limits.run(std::pin::pin!(session.prepare(&parse.query, types))).await?;
        self.statements.insert(name, Arc::new(prepared));
        wire.output.push(&ParseComplete::new());
        Ok(())
    }

    async fn bind(&mut self, bind: Bind, wire: &mut Wire, session: &Session) -> Result<()> {
        let statement = bind.statement_name.unwrap_or_default();
        let prepared = self.statements.get(&statement).cloned().ok_or_else(|| no_statement(&statement))?;
        if bind.parameters.len() != prepared.params.len() {
            let message = format!(
                "bind message supplies {} parameters, but prepared statement \"{statement}\" requires {}",
                bind.parameters.len(),
                prepared.params.len()
            );
            return Err(SqlError::new(state::PROTOCOL_VIOLATION, message));
        }
        let mut params = Vec::with_capacity(bind.parameters.len());
        for (at, (param, ty)) in bind.parameters.into_iter().zip(&prepared.params).enumerate() {
            params.push(match param {
                None => Value::Null,
                Some(bytes) if format_of(&bind.parameter_format_codes, at) == 1 => from_binary(bytes, *ty)?,
                Some(bytes) => {
                    let text = std::str::from_utf8(&bytes).map_err(|_| {
                        SqlError::new(
                            state::CHARACTER_NOT_IN_REPERTOIRE,
                            "invalid byte sequence for encoding \"UTF8\"",
                        )
                    })?;
                    session.read(text, *ty).await?
                }
            });
        }
        let name = bind.portal_name.unwrap_or_default();
        if !name.is_empty() && self.portals.contains_key(&name) {
            return Err(SqlError::new(state::DUPLICATE_CURSOR, format!("cursor \"{name}\" already exists")));
        }
        if self.portals.len() >= NAMED_MAX {
            let message = format!("a connection has at most {NAMED_MAX} portals");
            return Err(SqlError::new(state::PROGRAM_LIMIT_EXCEEDED, message));
        }
        self.portals
            .insert(name, Portal { prepared, params, formats: bind.result_column_format_codes, rest: None });
        wire.output.push(&BindComplete::new());
        Ok(())
    }

    fn describe(&self, target: u8, name: &str, wire: &mut Wire, session: &Session) -> Result<()> {
        let (fields, formats) = if target == TARGET_TYPE_BYTE_STATEMENT {
            let prepared = self.statements.get(name).ok_or_else(|| no_statement(name))?;
            wire.output.parameter_types(&prepared.params);
            (&prepared.fields, &[][..])
        } else {
            match self.portals.get(name) {
                Some(portal) => (&portal.prepared.fields, &portal.formats[..]),
                // Drivers look at cursors as if they were portals.
                None => {
                    let fields = session.cursor_fields(name).ok_or_else(|| no_portal(name))?;
                    wire.output.columns(fields, &[]);
                    return Ok(());
                }
            }
        };
        match fields {
            Some(fields) => wire.output.columns(fields, formats),
            None => wire.output.push(&NoData::new()),
        }
        Ok(())
    }

    async fn execute(
        &mut self,
        execute: Execute,
        wire: &mut Wire,
        session: &mut Session,
    ) -> Result<Result<()>, End> {
        let name = execute.name.unwrap_or_default();
        let held: usize = self.portals.values().filter_map(|portal| Some(portal.rest.as_ref()?.bytes)).sum();
        let Some(portal) = self.portals.get_mut(&name) else { return Ok(Err(no_portal(&name))) };
        if portal.rest.is_none() {
            // If nothing else comes before the client waits, the statement is all of its transaction.
            let is_alone = wire.is_next(b'S');
            let early = Early { formats: &portal.formats, with_columns: false };
            let early = Some(early).filter(|_| execute.max_rows <= 0);
            match execute_statement(wire, session, &portal.prepared, &portal.params, is_alone, early).await? {
                Err(error) => return Ok(Err(error)),
                Ok(Answer::Rows { fields, rows, tag, names, .. }) => {
                    let is_partial = execute.max_rows > 0;
                    let bytes = if is_partial { rows.iter().flatten().map(Value::weight).sum() } else { 0 };
                    if held + bytes > session.bytes_max() {
                        let detail = format!(
                            "The open portals of a connection may hold up to {} MiB of rows.",
                            session.bytes_max() >> 20
                        );
                        return Ok(Err(SqlError::new(state::OUT_OF_MEMORY, "out of memory").detail(detail)));
                    }
                    portal.rest = Some(Rest { rows: rows.into_iter(), bytes, fields, tag, names });
                }
                Ok(Answer::Empty) => {
                    wire.output.push(&EmptyQueryResponse::new());
                    return Ok(Ok(()));
                }
                Ok(other) => {
                    super::sending::send(wire, other, &[]).await?;
                    return Ok(Ok(()));
                }
            }
        }
        let Some(rest) = &mut portal.rest else { return Ok(Ok(())) };
        let limit = usize::try_from(execute.max_rows).ok().filter(|limit| *limit > 0).unwrap_or(usize::MAX);
        for row in rest.rows.by_ref().take(limit) {
            if let Err(error) = wire.output.row(&row, &rest.fields, &portal.formats, rest.names.as_deref()) {
                return Ok(Err(error));
            }
            wire.flush_if_full().await?;
        }
        if rest.rows.len() > 0 {
            wire.output.push(&PortalSuspended::new());
        } else {
            rest.bytes = 0;
            wire.output.done(&rest.tag);
        }
        Ok(Ok(()))
    }
}
