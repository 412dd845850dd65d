//! The messages of the extended query protocol, other than Sync.

use super::output::format_of;
use super::wire::Wire;
use pgwire::messages::PgWireFrontendMessage as Message;
use pgwire::messages::data::NoData;
use pgwire::messages::extendedquery::{
    Bind, BindComplete, Close, CloseComplete, Describe, Parse, ParseComplete, TARGET_TYPE_BYTE_PORTAL,
    TARGET_TYPE_BYTE_STATEMENT,
};
use trandb_sql::value::Value;
use trandb_sql::{Result, SqlError, state};
use trandb_sql_service::session::{Binding, ClientSession, End, Parameter};

pub(super) async fn handle(
    message: Message,
    wire: &mut Wire,
    session: &mut ClientSession,
) -> Result<(), End> {
    let error = match message {
        Message::Parse(message) => return parse(message, wire, session).await,
        Message::Bind(message) => return bind(message, wire, session).await,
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

/// The session checks the number of result formats, because it knows the columns.
fn check_formats(bind: &Bind) -> Result<()> {
    let (formats, parameters) = (bind.parameter_format_codes.len(), bind.parameters.len());
    if formats > 1 && formats != parameters {
        let message = format!("bind message has {formats} parameter formats but {parameters} parameters");
        return Err(SqlError::new(state::PROTOCOL_VIOLATION, message));
    }
    let used = &bind.parameter_format_codes[..formats.min(parameters)];
    match used.iter().chain(&bind.result_column_format_codes).find(|code| !matches!(code, 0 | 1)) {
        Some(code) => {
            Err(SqlError::new(state::INVALID_PARAMETER_VALUE, format!("unsupported format code: {code}")))
        }
        None => Ok(()),
    }
}

async fn bind(bind: Bind, wire: &mut Wire, session: &mut ClientSession) -> Result<(), End> {
    if let Err(error) = check_formats(&bind) {
        return session.fail(wire, error).await;
    }

    let parameter = |(at, bytes)| match bytes {
        None => Parameter::Value(Value::Null),
        Some(bytes) if format_of(&bind.parameter_format_codes, at) == 1 => Parameter::Binary(bytes),
        Some(bytes) => Parameter::Text(bytes),
    };
    let binding = Binding {
        portal: bind.portal_name.unwrap_or_default(),
        statement: bind.statement_name.unwrap_or_default(),
        parameters: bind.parameters.into_iter().enumerate().map(parameter).collect(),
        format_codes: bind.result_column_format_codes,
    };

    session.bind(wire, binding).await?;
    if !session.is_skipping() {
        wire.output.push(&BindComplete::new());
    }
    Ok(())
}

fn describe(describe: Describe, wire: &mut Wire, session: &ClientSession) -> Result<()> {
    let name = describe.name.unwrap_or_default();
    let prepared;
    let columns = if describe.target_type == TARGET_TYPE_BYTE_STATEMENT {
        prepared = session.statement(&name)?;
        let base_types = || prepared.params.iter().map(|ty| ty.oid()).collect();
        wire.output.parameter_types(if wire.is_native {
            base_types()
        } else {
            prepared.parameter_oids().collect()
        });
        prepared.fields.as_deref().map(|fields| (fields, &[][..]))
    } else {
        session.describe_portal(&name)?.map(|format| (format.fields, format.codes))
    };
    match columns {
        Some((fields, formats)) => wire.output.columns(fields, formats),
        None => wire.output.push(&NoData::new()),
    }
    Ok(())
}
