//! Authentication: by certificate, or by a password or token in clear text.

use super::Postgres;
use super::connection::{End, Wire, violation};
use crate::connection::Closed;
use crate::listen::CertifiedUser;
use pgwire::messages::PgWireFrontendMessage as Message;
use pgwire::messages::startup::{Authentication, PasswordMessageFamily};
use std::net::IpAddr;
use trandb_cluster::access::{Credentials, Hidden, SignedIn};
use trandb_cluster::{Error, ErrorCode};
use trandb_sql::{SqlError, state};

/// One attempt to sign in.
pub(super) struct SignIn<'a> {
    postgres: &'a Postgres,
    user: &'a str,
    from: IpAddr,
}

impl<'a> SignIn<'a> {
    pub(super) fn new(postgres: &'a Postgres, user: &'a str, from: IpAddr) -> Self {
        Self { postgres, user, from }
    }

    /// Authenticates the user; none while the cluster has no users.
    pub(super) async fn run(
        self,
        wire: &mut Wire,
        certified: Option<CertifiedUser>,
    ) -> Result<Option<SignedIn>, End> {
        let backend = &self.postgres.backend;
        let shown =
            certified.as_ref().and_then(|certified| certified.get()).filter(|shown| *shown == self.user);
        if let Some(signed) = shown.and_then(|shown| backend.by_certificate(shown)) {
            return Ok(Some(signed));
        }

        // As long as there are no users, everybody may do everything.
        if let Ok(None) = backend.sign_in(None, Some(self.from)).await {
            return Ok(None);
        }
        self.by_clear_text(wire).await
    }

    async fn by_clear_text(&self, wire: &mut Wire) -> Result<Option<SignedIn>, End> {
        let answer =
            ask(wire, &Authentication::CleartextPassword).await?.into_password().map_err(violation)?;
        let credentials =
            Credentials::Password { user: self.user.to_owned(), password: Hidden(answer.password) };
        let result = self.postgres.backend.sign_in(Some(credentials), Some(self.from)).await;
        result.map_err(|error| self.refused(error))
    }

    fn refused(&self, error: Error) -> End {
        End::Fatal(if error.code == ErrorCode::Unauthenticated {
            let message = format!("password authentication failed for user \"{}\"", self.user);
            SqlError::new(state::INVALID_PASSWORD, message)
        } else {
            super::store::translated(error)
        })
    }
}

async fn ask(wire: &mut Wire, request: &Authentication) -> Result<PasswordMessageFamily, End> {
    wire.output.push(request);
    match wire.next().await? {
        // psql leaves here to prompt for the password, and connects again.
        None | Some(Message::Terminate(_)) => Err(End::Closed(Closed::ByClient)),
        Some(Message::PasswordMessageFamily(message)) => Ok(message),
        Some(_) => Err(violation("expected a password response")),
    }
}
