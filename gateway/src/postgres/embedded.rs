//! Sessions inside another protocol: a gRPC stream, or a native connection. That protocol has authenticated the user.

use super::output::Output;
use crate::backend::Backend;
use crate::sql_kv::roles::DEFAULT_USER;
use crate::sql_kv::store::translated;
use pgwire::messages::startup::ParameterStatus;
use trandb_cluster::access::SignedIn;
use trandb_cluster::extension::{SESSION_STATE, TRANSACTION_STATUS};
use trandb_cluster::wire::TraceContext;
use trandb_sql::session::{Prepared, Session, Status};
use trandb_sql::{Result, SqlError};

/// The properties of an embedded session.
#[derive(Clone, Copy)]
pub(crate) struct Embedding {
    pub(crate) user: Option<SignedIn>,
    /// The parent of its statements' spans.
    pub(crate) trace: Option<TraceContext>,
    /// Whether the client can handle `COPY` as a prepared statement.
    pub(crate) prepares_copy: bool,
}

impl Embedding {
    /// Fails unless the user is valid, or none is needed.
    pub(super) fn user_name(&self, backend: &dyn Backend) -> Result<String> {
        backend.may_look(self.user).map_err(translated)?;
        let (rules, user) = backend.rules_for(self.user);
        Ok(user.and_then(|user| rules.about(user)).map_or(DEFAULT_USER, |(name, _)| name).to_owned())
    }

    /// Refuses statements that the client could not use.
    pub(super) fn check(&self, prepared: &Prepared) -> Result<()> {
        let (statement, alternative) = match prepared.kind() {
            "copy" if !self.prepares_copy => ("COPY", "Use bulk_insert or SELECT."),
            _ if prepared.is_listen() => ("LISTEN", "Use a change feed."),
            _ if prepared.is_prepare() => ("PREPARE", "Use the client's prepare."),
            _ => return Ok(()),
        };
        Err(SqlError::unsupported(format!("{statement} outside the PostgreSQL protocol")).hint(alternative))
    }
}

/// Tells the client's pool whether it can reuse the session.
pub(super) fn report_state(output: &mut Output, session: &Session) {
    let status = match session.status() {
        Status::Idle => "idle",
        Status::Open => "open",
        Status::Failed => "failed",
    };
    let state = if session.has_session_state() { "on" } else { "off" };
    for (name, value) in [(TRANSACTION_STATUS, status), (SESSION_STATE, state)] {
        output.push(&ParameterStatus::new(name.to_owned(), value.to_owned()));
    }
}
