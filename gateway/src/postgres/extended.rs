//! The messages of the extended query protocol, other than Sync.

use super::request::Bind;
use super::wire::Wire;
use bytes::Bytes;
use pgwire::messages::PgWireFrontendMessage as Message;
use pgwire::messages::data::NoData;
use pgwire::messages::extendedquery::{
    BindComplete, Close, CloseComplete, Describe, Parse, ParseComplete, TARGET_TYPE_BYTE_PORTAL,
    TARGET_TYPE_BYTE_STATEMENT,
};
use trandb_sql::bind::Field;
use trandb_sql::{Result, SqlError, state};
use trandb_sql_service::session::{ClientSession, End};

pub(super) async fn handle(
    message: Message,
    wire: &mut Wire,
    session: &mut ClientSession,
) -> Result<(), End> {
    let error = match message {
        Message::Parse(message) => return parse(message, wire, session).await,
        Message::Describe(Describe { target_type, .. }) | Message::Close(Close { target_type, .. })
            if !matches!(target_type, TARGET_TYPE_BYTE_STATEMENT | TARGET_TYPE_BYTE_PORTAL) =>
        {
            SqlError::new(state::PROTOCOL_VIOLATION, format!("invalid message subtype {target_type}"))
        }
        Message::Describe(message) => match describe(message, wire, session) {
            Ok(()) => return Ok(()),
            Err(error) => error,
        },
        Message::Execute(execute) => {
            let rows_max = usize::try_from(execute.max_rows).ok().filter(|rows| *rows > 0);
            let is_last = wire.is_sync_next();
            return session.execute(wire, &execute.name.unwrap_or_default(), rows_max, is_last).await;
        }
        Message::Close(close) => {
            let name = close.name.unwrap_or_default();
            match close.target_type {
                TARGET_TYPE_BYTE_STATEMENT => session.close_statement(&name),
                _ => session.close_portal(&name),
            }
            wire.output.push(&CloseComplete::new());
            return Ok(());
        }
        Message::Flush(_) => match wire.take_input_error() {
            Ok(()) => return wire.send().await,
            Err(error) => error,
        },
        _ => SqlError::new(state::PROTOCOL_VIOLATION, "invalid frontend message type"),
    };
    session.fail(wire, error).await
}

async fn parse(parse: Parse, wire: &mut Wire, session: &mut ClientSession) -> Result<(), End> {
    let name = parse.name.unwrap_or_default();
    if let Err(error) = wire.take_input_error() {
        if name.is_empty() {
            session.close_statement("");
        }
        return session.fail(wire, error).await;
    }

    session.prepare(wire, &name, &parse.query, &parse.type_oids).await?;
    if !session.is_skipping() {
        wire.output.push(&ParseComplete::new());
    }
    Ok(())
}

pub(super) async fn bind(body: &Bytes, wire: &mut Wire, session: &mut ClientSession) -> Result<(), End> {
    let Some(mut bind) = Bind::decode(body) else {
        return session.fail(wire, SqlError::new(state::PROTOCOL_VIOLATION, "invalid bind message")).await;
    };
    match bind.binding() {
        Ok(binding) => session.bind(wire, binding).await?,
        Err(error) => session.fail(wire, error).await?,
    }
    if !session.is_skipping() {
        wire.output.push(&BindComplete::new());
    }
    Ok(())
}

fn describe(describe: Describe, wire: &mut Wire, session: &ClientSession) -> Result<()> {
    let name = describe.name.unwrap_or_default();
    if describe.target_type != TARGET_TYPE_BYTE_STATEMENT {
        return describe_portal(&name, wire, session);
    }
    let prepared = session.statement(&name)?;
    let base_types = || prepared.params.iter().map(|ty| ty.oid()).collect();
    wire.output.parameter_types(if wire.is_native {
        base_types()
    } else {
        prepared.parameter_oids().collect()
    });
    describe_columns(prepared.fields.as_deref().map(|fields| (fields, &[][..])), wire);
    Ok(())
}

pub(super) fn describe_portal(name: &str, wire: &mut Wire, session: &ClientSession) -> Result<()> {
    describe_columns(session.describe_portal(name)?.map(|format| (format.fields, format.codes)), wire);
    Ok(())
}

fn describe_columns(columns: Option<(&[Field], &[i16])>, wire: &mut Wire) {
    match columns {
        Some((fields, formats)) => wire.output.columns(fields, formats),
        None => wire.output.push(&NoData::new()),
    }
}
