//! The start of a session: its user, connection limit, database and settings.

use super::client::End;
use crate::engine::SqlEngine;
use crate::kv::roles::DEFAULT_USER;
use crate::kv::store::User;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;
use trandb_backend::{Backend, Place};
use trandb_cluster::access::SignedIn;
use trandb_cluster::wire::TraceContext;
use trandb_sql::decoding::Consumer;
use trandb_sql::kv::translated;
use trandb_sql::session::{Prepared, Session};
use trandb_sql::types::Type;
use trandb_sql::value::{Value, from_text};
use trandb_sql::{DATABASE, Result, SqlError, state};

/// How long authentication and admission may take together.
pub const STARTUP_TIMEOUT: Duration = Duration::from_secs(30);

/// The prefix of startup parameters that request protocol extensions. They are not settings.
pub const PROTOCOL_EXTENSION: &str = "_pq_.";

/// Larger startup parameters are refused. This is PostgreSQL's limit for a startup packet.
const STARTUP_BYTES_MAX: usize = 10_000;

/// The size of such a packet without parameters.
const STARTUP_OVERHEAD_BYTES: usize = 9;

/// The startup options by which PostgreSQL's apply worker is recognized.
const APPLY_WORKER_OPTIONS: &str = "-c datestyle=ISO -c intervalstyle=postgres -c extra_float_digits=3";

/// The end of a session that has exceeded [`STARTUP_TIMEOUT`].
pub fn startup_timed_out() -> End {
    End::Fatal(SqlError::new(state::PROTOCOL_VIOLATION, "canceling authentication due to timeout"))
}

/// The properties of a new session.
pub struct SessionOptions {
    /// The user whom the protocol has authenticated; none while the cluster has no users.
    pub user: Option<SignedIn>,
    /// The client's address.
    pub from: IpAddr,
    /// The parent of the statements' spans.
    pub trace: Option<TraceContext>,
    /// The `tracestate` that came with it.
    pub trace_state: Option<String>,
    /// The kind of client.
    pub profile: Profile,
    /// PostgreSQL's startup parameters: `database`, `options` and settings.
    pub parameters: BTreeMap<String, String>,
}

impl SessionOptions {
    /// None unless the session accepts replication commands beside SQL.
    pub(super) fn consumer(&self) -> Result<Option<Consumer>> {
        let is_worker =
            self.parameters.get("options").is_some_and(|options| options.contains(APPLY_WORKER_OPTIONS));
        match self.parameters.get("replication") {
            None => Ok(None),
            Some(value) if matches!(from_text(value, Type::Bool), Ok(Value::Bool(false))) => Ok(None),
            Some(_) if self.profile.is_pooled() => {
                Err(SqlError::unsupported("replication outside the PostgreSQL protocol"))
            }
            Some(value) if value == "database" => {
                Ok(Some(if is_worker { Consumer::ApplyWorker } else { Consumer::Other }))
            }
            Some(_) => {
                Err(SqlError::unsupported("physical replication").hint("Connect with replication=database."))
            }
        }
    }
}

/// The kind of a session's client.
pub enum Profile {
    /// The client has authenticated for this session, and can use all statements.
    Dedicated {
        /// The name under which it has authenticated.
        user_name: String,
    },
    /// The client authenticated earlier, and may give the session to another caller between transactions.
    Pooled {
        /// Whether it can handle `COPY` as a prepared statement.
        prepares_copy: bool,
    },
}

impl Profile {
    pub(super) fn is_pooled(&self) -> bool {
        matches!(self, Self::Pooled { .. })
    }

    /// Refuses to prepare statements that the client could not use.
    pub(super) fn check(&self, prepared: &Prepared) -> Result<()> {
        let Self::Pooled { prepares_copy } = self else { return Ok(()) };
        let (statement, alternative) = match prepared.kind() {
            "copy" if !prepares_copy => ("COPY", "Use bulk_insert or SELECT."),
            _ if prepared.is_listen() => ("LISTEN", "Use a change feed."),
            _ if prepared.is_prepare() => ("PREPARE", "Use the client's prepare."),
            _ => return Ok(()),
        };
        Err(SqlError::unsupported(format!("{statement} outside the PostgreSQL protocol")).hint(alternative))
    }
}

/// Returns the session, its process ID and its place among the user's connections.
pub(super) async fn admit(engine: &SqlEngine, options: &SessionOptions) -> Result<(Session, i32, Place)> {
    let user = match &options.profile {
        Profile::Dedicated { user_name } => user_name.clone(),
        Profile::Pooled { .. } => {
            check_size(&options.parameters)?;
            user_name(&**engine.backend(), options.user)?
        }
    };
    if let Some(signed) = options.user {
        let login = engine.backend().rules_for(None).0.login(signed.user);
        login.check_valid(engine.options().clock.now_ms()).and(login.check_enabled()).map_err(|_| {
            SqlError::new(state::INVALID_AUTHORIZATION, format!("role \"{user}\" is not permitted to log in"))
        })?;
    }
    let place = match options.user {
        Some(signed) => engine.backend().enter(signed),
        None => Ok(Box::new(()) as Place),
    };
    let place = place.map_err(|error| SqlError::new(state::TOO_MANY_CONNECTIONS, error.message))?;

    let pid = engine.next_pid();
    let mut session =
        Session::new(engine.shared(User { signed: options.user, from: options.from }), &user, pid);
    session.endpoints.client = Some((options.from, 0).into());
    // The database defaults to the one named after the user or, if there is none, to the built-in one.
    let database = options.parameters.get("database").unwrap_or(&user);
    if database != DATABASE
        && database != "postgres"
        && let Err(error) = session.enter(database).await
        && (error.state() != state::INVALID_CATALOG_NAME || *database != user || options.profile.is_pooled())
    {
        return Err(error);
    }
    session.admit().await?;
    if options.consumer()?.is_some() {
        trandb_sql::decoding::require_replication_role(&session).await?;
    }
    apply_settings(&mut session, &options.parameters)?;
    Ok((session, pid, place))
}

fn check_size(parameters: &BTreeMap<String, String>) -> Result<()> {
    let texts = parameters.keys().chain(parameters.values());
    let bytes = STARTUP_OVERHEAD_BYTES + texts.map(|text| text.len() + 1).sum::<usize>();
    if bytes > STARTUP_BYTES_MAX {
        let message = format!("Invalid message length, expected max {STARTUP_BYTES_MAX}, actual: {bytes}");
        return Err(SqlError::new(state::PROTOCOL_VIOLATION, message));
    }
    Ok(())
}

/// Fails unless the user is still valid, or none is needed.
fn user_name(backend: &dyn Backend, user: Option<SignedIn>) -> Result<String> {
    backend.authorize_monitoring(user).map_err(translated)?;
    let (rules, user) = backend.rules_for(user);
    Ok(user.and_then(|user| rules.about(user)).map_or(DEFAULT_USER, |(name, _)| name).to_owned())
}

/// Makes the startup parameters the session's defaults. As in PostgreSQL, they override those within `options`.
fn apply_settings(session: &mut Session, parameters: &BTreeMap<String, String>) -> Result<()> {
    for (name, value) in parse_options(parameters.get("options").map_or("", String::as_str))? {
        session.set(&name, &value)?;
    }
    for (name, value) in parameters {
        match name.as_str() {
            "user" | "database" | "options" | "replication" => {}
            name if name.starts_with(PROTOCOL_EXTENSION) => {}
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
