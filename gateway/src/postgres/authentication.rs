//! Authentication: by certificate, by the SCRAM-SHA-256 exchange, or by a password or token in clear text.
//!
//! The server must choose before it knows what the client has. SCRAM needs a verifier, which tokens lack, so a user who
//! may sign in with a token is asked for clear text (see [`SignInMethod`]).

use super::wire::{Wire, violation};
use crate::listen::CertifiedUser;
use pgwire::messages::PgWireFrontendMessage as Message;
use pgwire::messages::startup::{Authentication, PasswordMessageFamily};
use std::net::IpAddr;
use trandb_backend::SignInMethod;
use trandb_cluster::access::{Credentials, Hidden, SignedIn};
use trandb_cluster::{Error, ErrorCode};
use trandb_runtime::password::scram::{Challenge, Exchange, MECHANISM, Proof};
use trandb_sql::{SqlError, state};
use trandb_sql_service::SqlEngine;
use trandb_sql_service::session::End;

/// One attempt to sign in.
pub(super) struct SignIn<'a> {
    engine: &'a SqlEngine,
    user: &'a str,
    from: IpAddr,
    /// A wrong proof, which is reported when the attempt is dropped, however it ends.
    refusal: Option<Error>,
}

impl Drop for SignIn<'_> {
    fn drop(&mut self) {
        if let Some(error) = &self.refusal {
            self.engine.backend().report_refused_sign_in(self.user, self.from, error);
        }
    }
}

impl<'a> SignIn<'a> {
    pub(super) fn new(engine: &'a SqlEngine, user: &'a str, from: IpAddr) -> Self {
        Self { engine, user, from, refusal: None }
    }

    /// Authenticates the user; none while the cluster has no users.
    pub(super) async fn run(
        mut self,
        wire: &mut Wire,
        certified: Option<CertifiedUser>,
    ) -> Result<Option<SignedIn>, End> {
        let backend = self.engine.backend();
        let shown =
            certified.as_ref().and_then(|certified| certified.get()).filter(|shown| *shown == self.user);
        if let Some(signed) = shown.and_then(|shown| backend.by_certificate(shown)) {
            return Ok(Some(signed));
        }

        let (challenge, is_normalized) = match backend.sign_in_method(self.user) {
            SignInMethod::Trust => return Ok(None),
            SignInMethod::ClearText => return self.by_clear_text(wire).await,
            SignInMethod::Scram { challenge, is_normalized } => (challenge, is_normalized),
        };
        let proof = self.exchange(wire, challenge).await?;
        match backend.check_proof(self.user, &proof) {
            Ok((signed, server_final)) => {
                wire.output.push(&Authentication::SASLFinal(server_final.into()));
                Ok(Some(signed))
            }
            Err(error) => {
                self.refusal = Some(error.clone());
                // The client has applied SASLprep, but the stored verifier may be of the password as typed.
                if is_normalized { Err(self.refused(error)) } else { self.by_clear_text(wire).await }
            }
        }
    }

    async fn exchange(&self, wire: &mut Wire, challenge: Challenge) -> Result<Proof, End> {
        let request = Authentication::SASL(vec![MECHANISM.to_owned()]);
        let first = prompt_client(wire, &request).await?.into_sasl_initial_response().map_err(violation)?;
        if first.auth_method != MECHANISM {
            return Err(violation("client selected an invalid SASL authentication mechanism"));
        }
        // The first message may be left out, and then follows an empty challenge.
        let first = match first.data {
            Some(data) => data,
            None => continue_sasl(wire, "").await?,
        };
        let exchange =
            Exchange::start(&first, challenge, &self.engine.options().random).map_err(violation)?;
        let last = continue_sasl(wire, exchange.server_first()).await?;
        exchange.finish(&last).map_err(violation)
    }

    async fn by_clear_text(&mut self, wire: &mut Wire) -> Result<Option<SignedIn>, End> {
        let answer = prompt_client(wire, &Authentication::CleartextPassword)
            .await?
            .into_password()
            .map_err(violation)?;
        let credentials =
            Credentials::Password { user: self.user.to_owned(), password: Hidden(answer.password) };
        let result = self.engine.backend().sign_in(Some(credentials), Some(self.from)).await;
        // The backend has reported this result, which replaces that of a proof.
        self.refusal = None;
        result.map_err(|error| self.refused(error))
    }

    fn refused(&self, error: Error) -> End {
        End::Fatal(if error.code == ErrorCode::Unauthenticated {
            let message = format!("password authentication failed for user \"{}\"", self.user);
            SqlError::new(state::INVALID_PASSWORD, message)
        } else {
            trandb_sql_service::translated(error)
        })
    }
}

async fn continue_sasl(wire: &mut Wire, challenge: &str) -> Result<bytes::Bytes, End> {
    let request = Authentication::SASLContinue(challenge.to_owned().into());
    Ok(prompt_client(wire, &request).await?.into_sasl_response().map_err(violation)?.data)
}

async fn prompt_client(wire: &mut Wire, request: &Authentication) -> Result<PasswordMessageFamily, End> {
    wire.output.push(request);
    match wire.next_in_startup().await? {
        // psql disconnects here to prompt for the password, and connects again.
        None | Some(Message::Terminate(_)) => Err(End::DISCONNECTED),
        Some(Message::PasswordMessageFamily(message)) => Ok(message),
        Some(_) => Err(violation("expected a password response")),
    }
}
