//! Prepared statements and portals.

use super::client::{Abort, Client, RowFormat};
use super::encoding::{Encoding, decode, decode_binary};
use super::results::{Streaming, send, send_rows};
use super::runner::Runner;
use crate::kv::watch::Limits;
use bytes::Bytes;
use std::pin::pin;
use std::sync::Arc;
use trandb_sql::bind::hints::Hint;
use trandb_sql::session::{Portal, Prepared, Rest, Session, StatementKey, StatementResult};
use trandb_sql::types::Type;
use trandb_sql::value::{Value, from_text};
use trandb_sql::{Result, SqlError, state};

/// The size of the parameters that are bound without accounting for the work.
const TRIVIAL_BYTES_MAX: usize = 4 << 10;

/// A parameter of a statement.
#[derive(Debug)]
pub enum Parameter {
    /// NULL, or a value that the caller knows to have the parameter's type.
    Value(Value),
    /// In the type's text format and the client's encoding.
    Text(Bytes),
    /// In the type's binary format.
    Binary(Bytes),
}

/// The definition of a portal.
#[derive(Debug, Default)]
pub struct Binding<'a> {
    /// Empty for the unnamed portal.
    pub portal: &'a str,
    /// Empty for the unnamed statement.
    pub statement: &'a str,
    /// One for each parameter of the statement.
    pub parameters: Vec<Parameter>,
    /// Passed to the client with each row: none, one for all columns, or one for each.
    pub format_codes: Vec<i16>,
}

/// Whether the input of a type depends on neither the settings nor the catalog.
fn is_plain(ty: Type) -> bool {
    ty.is_integer() || matches!(ty, Type::Bool | Type::Text | Type::Varchar)
}

impl Binding<'_> {
    /// Whether its parameters, of these types, are quick to read and depend on no setting.
    pub(super) fn is_trivial(&self, types: &[Type]) -> bool {
        let bytes = |parameter: &Parameter| match parameter {
            Parameter::Value(value) => value.weight(),
            Parameter::Text(bytes) | Parameter::Binary(bytes) => size_of::<Value>() + bytes.len(),
        };
        types.iter().copied().all(is_plain)
            && self.parameters.iter().map(bytes).sum::<usize>() <= TRIVIAL_BYTES_MAX
    }
}

/// A call through PostgreSQL's fast-path interface.
#[derive(Debug)]
pub struct FunctionCall {
    /// The OID in `pg_proc`.
    pub function: u32,
    /// One for each parameter of the function.
    pub arguments: Vec<Parameter>,
    /// Passed to the client with the result.
    pub format_code: i16,
}

impl FunctionCall {
    /// Runs it as a query. The client's own unnamed statement and portal stay as they are.
    pub(super) async fn run(self, runner: &mut Runner, client: &mut dyn Client) -> Result<(), Abort> {
        let (text, types) = runner.session.fast_path_query(self.function).await?;
        let (mut own, binding) =
            (Portals::default(), Binding { parameters: self.arguments, ..Binding::default() });
        own.prepare(runner, "", &text, &types).await?;
        let prepared = own.statement(&runner.session, "")?;
        own.bind(&mut runner.session, prepared, binding, client.encoding()).await?;

        let portal = own.portal.take().ok_or_else(|| no_portal(""))?;
        if let StatementResult::Rows { fields, rows, names, .. } =
            runner.execute(client, &portal.prepared, &portal.params, true, None).await?
            && let [row] = &rows[..]
        {
            let format = RowFormat { fields: &fields, codes: &[self.format_code], names: names.as_deref() };
            return Ok(client.function_result(&row[0], format)?);
        }
        Err(SqlError::internal("a function call has not returned one row").into())
    }
}

/// Runs a portal's statement. Returns the number of rows that it has sent, and what remains. None if it is no statement with rows.
async fn start(
    portal: &mut Portal,
    runner: &mut Runner,
    client: &mut dyn Client,
    rows_max: Option<usize>,
    is_last: bool,
) -> Result<Option<(usize, Rest)>, Abort> {
    let streaming = Streaming { format_codes: &portal.format_codes, with_columns: false };
    if let Some(count) = rows_max {
        runner.session.limit_rows(&portal.prepared, count, is_last);
    }
    let streaming = rows_max.is_none().then_some(streaming);
    let mut answer = runner.execute(client, &portal.prepared, &portal.params, is_last, streaming).await;
    let cursor = match rows_max {
        Some(count) => runner.session.split_result(answer.as_mut().ok(), count, portal.number).await?,
        None => None,
    };

    match answer? {
        StatementResult::Rows { fields, rows, tag, names, .. } => {
            let format = RowFormat { fields: &fields, codes: &portal.format_codes, names: names.as_deref() };
            if let Err(abort) = runner.deliver(pin!(send_rows(client, rows.iter(), format))).await {
                cursor.iter().for_each(|cursor| runner.session.close_cursor(cursor));
                return Err(abort);
            }
            Ok(Some((rows.len(), Rest { cursor, tag })))
        }
        answer => {
            portal.has_run = !matches!(answer, StatementResult::Empty);
            runner.deliver(pin!(send(client, answer, &[]))).await.map(|()| None)
        }
    }
}

/// Sends further rows of a portal's result, and returns their number.
async fn resume(
    portal: &Portal,
    runner: &mut Runner,
    client: &mut dyn Client,
    cursor: &str,
    rows_max: Option<usize>,
) -> Result<usize, Abort> {
    let streaming = Streaming { format_codes: &portal.format_codes, with_columns: false };
    let fetch = portal.prepared.continued(cursor, rows_max);
    let StatementResult::Rows { fields, rows, names, taken, .. } =
        runner.resume(client, &fetch, streaming).await?
    else {
        return Err(SqlError::internal("a fetch has returned no rows").into());
    };
    let format = RowFormat { fields: &fields, codes: &portal.format_codes, names: names.as_deref() };
    runner.deliver(pin!(send_rows(client, rows.iter(), format))).await?;
    Ok(taken as usize + rows.len())
}

async fn execute(
    (name, portal): (&str, &mut Portal),
    runner: &mut Runner,
    client: &mut dyn Client,
    rows_max: Option<usize>,
    is_last: bool,
) -> Result<(), Abort> {
    runner.session.check_not_failed(&portal.prepared)?;
    let (mut count, mut is_resumed) = (0, portal.result.is_some());
    if !is_resumed {
        portal.begin_run(name)?;
        let Some((sent, rest)) = start(portal, runner, client, rows_max, is_last).await? else {
            return Ok(());
        };
        (count, portal.result) = (sent, Some(rest));
    }

    let Some(Rest { cursor, tag }) = &portal.result else { return Ok(()) };
    if let Some(cursor) = cursor.as_deref().filter(|_| rows_max != Some(count)) {
        runner.session.cursor_format(cursor).ok_or_else(|| no_portal(name))?;
        count += Box::pin(resume(portal, runner, client, cursor, rows_max.map(|max| max - count))).await?;
        is_resumed = true;
    }
    // The tag counts the rows of this execution.
    match is_resumed.then(|| tag.rsplit_once(' ')).flatten() {
        _ if rows_max == Some(count) => client.suspended(),
        Some((command, _)) => client.complete(&format!("{command} {count}")),
        None => client.complete(tag),
    }
    Ok(())
}

/// Named statements and portals belong to the [`Session`], where SQL statements find them too.
#[derive(Default)]
pub(super) struct Portals {
    unnamed: Option<Arc<Prepared>>,
    /// The unnamed portal, which most statements use.
    portal: Option<Portal>,
}

fn no_portal(name: &str) -> SqlError {
    SqlError::new(state::INVALID_CURSOR_NAME, format!("portal \"{name}\" does not exist"))
}

impl Portals {
    pub(super) fn close_statement(&mut self, session: &mut Session, name: &str) {
        if name.is_empty() { self.unnamed = None } else { session.close_statement(name) }
    }

    pub(super) fn close(&mut self, session: &mut Session, name: &str) {
        if !name.is_empty() {
            session.close_cursor(name);
        } else if let Some(portal) = &self.portal {
            portal.close(session);
            self.portal = None;
        }
    }

    pub(super) fn close_all(&mut self, session: &mut Session) {
        self.close(session, "");
        session.close_portals();
    }

    pub(super) fn statement(&self, session: &Session, name: &str) -> Result<Arc<Prepared>> {
        match &self.unnamed {
            Some(unnamed) if name.is_empty() => Ok(unnamed.clone()),
            _ => session.statement(name),
        }
    }

    pub(super) fn describe<'a>(&'a self, session: &'a Session, name: &str) -> Result<Option<RowFormat<'a>>> {
        let (fields, codes) = match &self.portal {
            Some(portal) if name.is_empty() => portal.format(),
            _ => session.cursor_format(name).ok_or_else(|| no_portal(name))?,
        };
        Ok(fields.map(|fields| RowFormat { fields, codes, names: None }))
    }

    pub(super) async fn prepare(
        &mut self,
        runner: &mut Runner,
        name: &str,
        text: &str,
        type_oids: &[u32],
    ) -> Result<()> {
        let session = &mut runner.session;
        if name.is_empty() {
            self.unnamed = None;
        }
        let mut types = Vec::with_capacity(type_oids.len());
        for &oid in type_oids {
            let ty = if oid == 0 { Some(Type::Unknown) } else { session.type_of(oid).await? };
            types.push(
                ty.ok_or_else(|| SqlError::unsupported(format!("a parameter of the type with OID {oid}")))?,
            );
        }

        let key = StatementKey(text, &types, true);
        if name.is_empty() {
            self.unnamed = session.cached_statement(key).await;
            if let Some(cached) = &self.unnamed
                && !session.try_lock_parsed(cached).await
            {
                self.unnamed = None;
            }
        }
        if !name.is_empty() || self.unnamed.is_none() {
            let limits = Limits::of_statement(&runner.backend, session);
            let prepared = limits.run(std::pin::pin!(session.prepare_and_lock(text, &types))).await;
            let prepared = prepared.map_err(|error| error.located_in(text))?;
            runner.profile.check(&prepared)?;
            if name.is_empty() {
                session.cache_statement(key, self.unnamed.insert(Arc::new(prepared)));
            } else {
                session.add_statement(name.to_owned(), prepared)?;
            }
        }
        Ok(())
    }

    pub(super) async fn prepare_for(
        &mut self,
        runner: &mut Runner,
        text: &str,
        hints: &[Hint],
    ) -> Result<()> {
        self.unnamed = None;
        let limits = Limits::of_statement(&runner.backend, &runner.session);
        let prepared = limits.run(std::pin::pin!(runner.session.prepare_for(text, hints))).await;
        let prepared = prepared.map_err(|error| error.located_in(text))?;
        runner.profile.check(&prepared)?;
        self.unnamed = Some(prepared);
        Ok(())
    }

    pub(super) async fn bind(
        &mut self,
        session: &mut Session,
        prepared: Arc<Prepared>,
        binding: Binding<'_>,
        encoding: Encoding,
    ) -> Result<()> {
        let Binding { portal: name, statement, parameters, format_codes } = binding;
        session.check_not_failed(&prepared)?;
        if parameters.len() != prepared.params.len() {
            let message = format!(
                "bind message supplies {} parameters, but prepared statement \"{statement}\" requires {}",
                parameters.len(),
                prepared.params.len()
            );
            return Err(SqlError::new(state::PROTOCOL_VIOLATION, message));
        }

        let mut params = Vec::with_capacity(parameters.len());
        for (at, (parameter, ty)) in parameters.into_iter().zip(&prepared.params).enumerate() {
            let value = match parameter {
                Parameter::Value(value) => Ok(value),
                Parameter::Binary(bytes) => {
                    // The labels of an enum may have changed since the statement was prepared.
                    let current = if ty.is_user_defined() { session.type_of(ty.oid()).await? } else { None };
                    decode_binary(bytes, current.unwrap_or(*ty), encoding)
                }
                Parameter::Text(bytes) => match decode(&bytes, encoding) {
                    Ok(text) if is_plain(*ty) => from_text(&text, *ty),
                    Ok(text) => session.read(&text, *ty).await,
                    Err(error) => Err(error),
                },
            };
            params.push(value.map_err(|error| match name {
                "" => error.context(format!("unnamed portal parameter ${}", at + 1)),
                name => error.context(format!("portal \"{name}\" parameter ${}", at + 1)),
            })?);
        }

        if let Some(fields) = prepared.fields.as_ref().filter(|_| format_codes.len() > 1)
            && fields.len() != format_codes.len()
        {
            let (formats, columns) = (format_codes.len(), fields.len());
            let message =
                format!("bind message has {formats} result formats but query has {columns} columns");
            return Err(SqlError::new(state::PROTOCOL_VIOLATION, message));
        }

        let portal = session.new_portal(prepared, params, format_codes);
        if !name.is_empty() {
            return session.add_portal(name.to_owned(), portal);
        }
        self.close(session, "");
        self.portal = Some(portal);
        Ok(())
    }

    pub(super) async fn execute(
        &mut self,
        runner: &mut Runner,
        client: &mut dyn Client,
        name: &str,
        rows_max: Option<usize>,
        is_last: bool,
    ) -> Result<(), Abort> {
        runner.session.set_extended_query(true);
        let mut named = None;
        let portal = match name {
            "" => self.portal.as_mut(),
            _ => runner.session.take_portal(name).map(|portal| named.insert(portal)),
        };
        let result =
            execute((name, portal.ok_or_else(|| no_portal(name))?), runner, client, rows_max, is_last).await;
        if let Some(portal) = named {
            runner.session.return_portal(name, portal);
        }
        result
    }
}
