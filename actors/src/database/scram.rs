//! The node's part of a SCRAM sign-in: choosing the method for a user, and checking the proof against the verifier.

use super::Database;
use super::access::bad_login;
use std::net::IpAddr;
use trandb_backend::SignInMethod;
use trandb_cluster::Error;
use trandb_cluster::access::{Proof, SignedIn, UserId};
use trandb_runtime::password::scram::{self, Challenge};

impl Database {
    /// How a client that names this user must authenticate.
    pub(super) fn sign_in_method(&self, name: &str) -> SignInMethod {
        if self.rules().are_open() {
            return SignInMethod::Trust;
        }
        let (system, now_ms) = (self.context.system_to_reach(), self.context.clock.now_ms());
        let access = &system.access;
        let user = access.users.get(name);

        let has_token = |id: UserId| {
            access
                .tokens
                .values()
                .any(|token| token.user == id && token.ends_ms.is_none_or(|end| now_ms < end))
        };
        if user.is_some_and(|user| user.external || has_token(user.id)) {
            return SignInMethod::ClearText;
        }

        match user.and_then(|user| user.password.as_ref()) {
            Some(password) => SignInMethod::Scram {
                challenge: Challenge::of(password),
                is_normalized: password.is_normalized,
            },
            None => {
                // A secret that all nodes share, so that they agree on the salt as they do for a real user.
                let shared = access.users.values().find_map(|user| user.password.as_ref());
                let secret = shared.map_or(self.context.sign_ins.key(), |password| &password.server_key);
                SignInMethod::Scram { challenge: Challenge::mock(secret, name), is_normalized: true }
            }
        }
    }

    /// The user, and the server's final message, if the proof is right.
    pub(super) fn check_proof(&self, name: &str, proof: &scram::Proof) -> Result<(SignedIn, String), Error> {
        let system = self.context.system_to_reach();
        if let Some(user) = system.access.users.get(name)
            && let Some(password) = &user.password
            && let Some(server_final) = proof.check(password)
        {
            let signed = SignedIn { user: user.id, proof: Proof::Password(password.mark()) };
            return Ok((self.allow_login(signed)?, server_final));
        }
        // The node may not know the newest password yet.
        self.context.check_caught_up()?;
        Err(bad_login())
    }

    /// Counts a refused sign-in and writes it to the audit log.
    pub(super) fn report_refused_sign_in(&self, name: &str, from: IpAddr, error: &Error) {
        metrics::counter!("trandb_sign_ins_refused_total").increment(1);
        self.audit_refused_sign_in(Some(name), Some(from), error);
    }
}
