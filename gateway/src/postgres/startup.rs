//! The start of a connection: protocol negotiation, authentication and startup settings.

use super::Postgres;
use super::authentication::SignIn;
use super::connection::{End, Wire, violation};
use crate::backend::Place;
use crate::listen::CertifiedUser;
use crate::session::SessionMessage;
use crate::sql_kv::store::User;
use pgwire::messages::startup::{
    Authentication, BackendKeyData, NegotiateProtocolVersion, SecretKey, Startup,
};
use pgwire::messages::{PgWireFrontendMessage as Message, SslNegotiationMetaMessage as Negotiation};
use ractor::ActorRef;
use std::net::IpAddr;
use std::sync::Arc;
use trandb_sql::session::Session;
use trandb_sql::types::Type;
use trandb_sql::value::{Value, from_text};
use trandb_sql::{DATABASE, Result, SqlError, state};

/// The prefix of parameters that ask for protocol extensions.
const EXTENSION: &str = "_pq_.";

/// Opens a session. None if the client only cancelled a statement, or left.
pub(super) async fn begin(
    wire: &mut Wire,
    from: IpAddr,
    certified: Option<CertifiedUser>,
    actor: ActorRef<SessionMessage>,
    postgres: &Arc<Postgres>,
) -> Result<Option<(Session, Place)>, End> {
    let Some(startup) = receive(wire, postgres).await? else { return Ok(None) };
    let extensions: Vec<String> =
        startup.parameters.keys().filter(|name| name.starts_with(EXTENSION)).cloned().collect();
    if startup.protocol_number_minor > 0 || !extensions.is_empty() {
        wire.output.push(&NegotiateProtocolVersion::new(Startup::PROTOCOL_VERSION_3_0, extensions));
    }

    let embedded_user = wire
        .embedding
        .map(|embedding| embedding.user_name(&*postgres.backend))
        .transpose()
        .map_err(End::Fatal)?;
    let Some(user) =
        embedded_user.as_ref().or(startup.parameters.get("user")).filter(|user| !user.is_empty())
    else {
        let message = "no PostgreSQL user name specified in startup packet";
        return Err(End::Fatal(SqlError::new(state::INVALID_AUTHORIZATION, message)));
    };
    let signed = match wire.embedding {
        Some(embedding) => embedding.user,
        None => SignIn::new(postgres, user, from).run(wire, certified).await?,
    };
    let place = match signed {
        Some(signed) => postgres.backend.enter(signed),
        None => Ok(Box::new(()) as Place),
    };
    let place =
        place.map_err(|error| End::Fatal(SqlError::new(state::TOO_MANY_CONNECTIONS, error.message)))?;

    let number = postgres.number();
    let mut session = Session::new(postgres.shared(User { signed, from }), user, number);
    // The database defaults to the one named after the user or, if there is none, to the built-in one.
    let database = startup.parameters.get("database").unwrap_or(user);
    if database != DATABASE && database != "postgres" {
        match session.enter(database).await {
            Err(error)
                if error.state() != state::INVALID_CATALOG_NAME
                    || database != user
                    || wire.embedding.is_some() =>
            {
                return Err(End::Fatal(error));
            }
            _ => {}
        }
    }
    session.admit().await.map_err(End::Fatal)?;
    apply_settings(&mut session, &startup).map_err(End::Fatal)?;

    let secret = postgres.options.random.next_u64() as i32;
    wire.registered = Some(postgres.sessions.register(actor, &session, from.to_string(), secret));
    wire.output.push(&Authentication::Ok);
    wire.output.report_settings(session.settings());
    wire.output.push(&BackendKeyData::new(number, SecretKey::I32(secret)));
    wire.output.ready(session.status());
    Ok(Some((session, place)))
}

async fn receive(wire: &mut Wire, postgres: &Postgres) -> Result<Option<Startup>, End> {
    loop {
        match wire.next().await? {
            None => return Ok(None),
            // Under TLS nobody asks for it again; without, the node has none to offer.
            Some(Message::SslNegotiation(Negotiation::PostgresSsl(_) | Negotiation::PostgresGss(_))) => {
                if wire.has_input() {
                    return Err(violation("received unencrypted data after SSL request"));
                }
                wire.output.raw(b'N');
            }
            Some(Message::SslNegotiation(_)) => wire.context.awaiting_frontend_ssl = false,
            Some(Message::CancelRequest(request)) => {
                if let Some(secret) = request.secret_key.as_i32() {
                    postgres.cancel(request.pid, secret).await;
                }
                return Ok(None);
            }
            Some(Message::Startup(startup)) => {
                wire.context.awaiting_frontend_startup = false;
                return Ok(Some(startup));
            }
            Some(_) => return Err(violation("expected a startup packet")),
        }
    }
}

/// Makes the startup parameters the session's defaults. As in PostgreSQL, they override those within `options`.
fn apply_settings(session: &mut Session, startup: &Startup) -> Result<()> {
    for (name, value) in parse_options(startup.parameters.get("options").map_or("", String::as_str))? {
        session.set(&name, &value)?;
    }
    for (name, value) in &startup.parameters {
        match name.as_str() {
            "user" | "database" | "options" => {}
            "replication" if matches!(from_text(value, Type::Bool), Ok(Value::Bool(false))) => {}
            "replication" => return Err(SqlError::unsupported("the replication protocol")),
            name if name.starts_with(EXTENSION) => {}
            name => session.set(name, value)?,
        }
    }
    session.keep_settings_as_defaults();
    Ok(())
}

/// Settings in the form of a command line: `-c name=value`, `-cname=value` or `--name=value`.
fn parse_options(options: &str) -> Result<Vec<(String, String)>> {
    let (mut words, mut settings) = (split_words(options).into_iter(), Vec::new());
    while let Some(word) = words.next() {
        let setting = match word.strip_prefix("-c").or_else(|| word.strip_prefix("--")) {
            Some("") => words.next().unwrap_or_default(),
            setting => setting.unwrap_or(&word).to_owned(),
        };
        let (name, value) =
            setting.split_once('=').ok_or_else(|| SqlError::unsupported(format!("the option {word}")))?;
        settings.push((name.replace('-', "_"), value.to_owned()));
    }
    Ok(settings)
}

/// Splits at white space. A backslash escapes the next character.
fn split_words(text: &str) -> Vec<String> {
    let (mut words, mut word, mut characters) = (Vec::new(), String::new(), text.chars());
    while let Some(character) = characters.next() {
        match character {
            '\\' => word.extend(characters.next()),
            _ if character.is_ascii_whitespace() => words.push(std::mem::take(&mut word)),
            _ => word.push(character),
        }
    }
    words.push(word);
    words.retain(|word| !word.is_empty());
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_take_every_form_and_escapes() {
        let settings = parse_options(r" -c a=x\ y  -cb=\\ --lock-timeout=1-2 -c d=").expect("valid");
        let settings: Vec<_> = settings.iter().map(|(name, value)| (&**name, &**value)).collect();
        assert_eq!(settings, [("a", "x y"), ("b", "\\"), ("lock_timeout", "1-2"), ("d", "")]);
        assert!(parse_options("-c").is_err() && parse_options("-d 5").is_err());
    }
}
