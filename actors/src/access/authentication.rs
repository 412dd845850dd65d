//! Signs users in with a password, a token or SCRAM, and counts their connections.

use super::{Auditor, Authenticator};
use std::net::IpAddr;
use std::time::Duration;
use tokio::time::timeout;
use trandb_backend::{Place, SignInMethod};
use trandb_cluster::Error;
use trandb_cluster::access::{Credentials, Hidden, Permission, Proof, Rules, SignedIn, UserId};
use trandb_runtime::password::scram::Challenge;
use trandb_runtime::password::{self, scram};
use trandb_runtime::peer::Token;

/// How long a password check may be queued behind others. After that, the client is asked to retry.
const CHECK_WAIT: Duration = Duration::from_secs(2);

fn bad_login() -> Error {
    Error::unauthenticated("invalid user name or password")
}

impl Authenticator<'_> {
    /// Authenticates a user by these credentials. Returns none while the cluster has no users.
    ///
    /// # Errors
    /// `unauthenticated` for invalid credentials, or for missing ones if users exist; `overloaded` for too many concurrent sign-ins;
    /// `unavailable` for credentials that the node may not know yet.
    pub(crate) async fn sign_in(self, credentials: Option<Credentials>) -> Result<Option<SignedIn>, Error> {
        let caught_up = if credentials.is_some() { self.context.check_caught_up() } else { Ok(()) };
        let rules = self.kv.rules();
        if rules.are_open() {
            return caught_up.map(|()| None);
        }
        let result = match credentials {
            None => rules.check(None, &Permission::SignedIn).map(|()| None),
            Some(Credentials::Token(Hidden(token))) => self.check_token(&rules, token).await.map(Some),
            Some(Credentials::Password { user, password: Hidden(text) }) => {
                // Some protocols support only passwords, so a user's token is accepted in place of the password.
                match self.check_token(&rules, text.clone()).await {
                    Ok(signed) if rules.about(signed.user).is_some_and(|(name, _)| name == user) => {
                        Ok(Some(signed))
                    }
                    _ => self.check_password(&user, &text).await.map(Some),
                }
            }
        };
        let result = result.and_then(|signed| signed.map(|signed| self.allow_login(signed)).transpose());
        if result.is_err() {
            metrics::counter!("trandb_sign_ins_refused_total").increment(1);
            caught_up?;
        }
        result
    }

    /// Applies `NOLOGIN` and `VALID UNTIL` to a user with valid credentials. SQL reports `NOLOGIN` itself, when the session starts.
    pub(crate) fn allow_login(self, signed: SignedIn) -> Result<SignedIn, Error> {
        let login = self.kv.rules().login(signed.user);
        login.check_valid(self.context.time.clock.now_ms())?;
        if !self.kv.principal.is_sql() {
            login.check_enabled()?;
        }
        Ok(signed)
    }

    async fn check_token(self, rules: &Rules, token: String) -> Result<SignedIn, Error> {
        let now_ms = self.context.time.clock.now_ms();
        let Some(issuer) = self.context.auth.issuer.as_ref().filter(|_| token.contains('.')) else {
            let signed = rules.by_token(Token::new(token).digest(), now_ms);
            return signed.ok_or_else(|| Error::unauthenticated("the token is invalid or has expired"));
        };
        let vouched = issuer.check(&token, now_ms).await;
        let vouched = vouched.map_err(|why| Error::unauthenticated(format!("the token: {why}")))?;
        rules.sign_in_external(&vouched.user, Some(vouched.ends_ms)).ok_or_else(|| {
            Error::unauthenticated(format!("there is no user {:?} with --external", vouched.user))
        })
    }

    async fn check_password(self, name: &str, text: &str) -> Result<SignedIn, Error> {
        let (sign_ins, system) = (&self.context.auth.sign_ins, self.context.system_to_reach());
        let user = system.access.users.get(name);
        let kept = user.and_then(|user| user.password.as_ref());
        let fingerprint = kept.map(|kept| password::fingerprint(sign_ins.key(), name, text, kept));
        let signed = kept
            .zip(user)
            .map(|(kept, user)| SignedIn { user: user.id, proof: Proof::Password(kept.mark()) });
        if let (Some(fingerprint), Some(signed)) = (&fingerprint, signed)
            && sign_ins.knows(fingerprint)
        {
            return Ok(signed);
        }
        let turn = timeout(CHECK_WAIT, sign_ins.turn()).await;
        let _turn = turn.map_err(|_| {
            Error::overloaded("too many concurrent authentication attempts: try again in a moment")
        })?;
        if !password::verify(kept, text).await {
            return Err(bad_login());
        }
        let (Some(fingerprint), Some(signed)) = (fingerprint, signed) else { return Err(bad_login()) };
        sign_ins.remember(fingerprint);
        Ok(signed)
    }

    /// Counts a connection against its user's connection limit.
    pub(crate) fn enter(self, signed: SignedIn) -> Result<Place, Error> {
        let rules = self.kv.rules();
        let Some((name, limits)) = rules.about(signed.user) else { return Ok(Box::new(())) };
        match self.context.auth.meters.enter(signed.user, limits.connections) {
            Some(entered) => Ok(Box::new(entered)),
            None => Err(Error::overloaded(format!(
                "the user {name} has {} connections to {}, which is the limit",
                limits.connections.unwrap_or_default(),
                self.context.node
            ))),
        }
    }

    /// How a client that names this user must authenticate.
    pub(crate) fn sign_in_method(self, name: &str) -> SignInMethod {
        if self.kv.rules().are_open() {
            return SignInMethod::Trust;
        }
        let (system, now_ms) = (self.context.system_to_reach(), self.context.time.clock.now_ms());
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
                let secret = shared.map_or(self.context.auth.sign_ins.key(), |password| &password.server_key);
                SignInMethod::Scram { challenge: Challenge::mock(secret, name), is_normalized: true }
            }
        }
    }

    /// The user, and the server's final message, if the proof is right.
    pub(crate) fn check_proof(self, name: &str, proof: &scram::Proof) -> Result<(SignedIn, String), Error> {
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
    pub(crate) fn report_refused_sign_in(self, name: &str, from: IpAddr, error: &Error) {
        metrics::counter!("trandb_sign_ins_refused_total").increment(1);
        Auditor::of(self.kv).audit_refused_sign_in(Some(name), Some(from), error);
    }
}
