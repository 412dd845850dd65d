//! Establishes the user of a connection.

use super::Database;
use crate::access::{Auditor, Authenticator};
use futures_util::future::BoxFuture;
use std::net::IpAddr;
use trandb_backend::{Authentication, Place, SignInMethod};
use trandb_cluster::Error;
use trandb_cluster::access::{Credentials, SignedIn};
use trandb_runtime::password::scram;

impl Authentication for Database {
    fn sign_in(
        &self,
        credentials: Option<Credentials>,
        from: Option<IpAddr>,
    ) -> BoxFuture<'static, Result<Option<SignedIn>, Error>> {
        let kv = self.kv.clone();
        Box::pin(async move {
            let user = match &credentials {
                Some(Credentials::Password { user, .. }) => Some(user.clone()),
                Some(Credentials::Token(_)) | None => None,
            };
            let result = Authenticator::of(&kv).sign_in(credentials).await;
            if let Err(error) = &result {
                Auditor::of(&kv).audit_refused_sign_in(user.as_deref(), from, error);
            }
            result
        })
    }

    /// Needs no right, like `check_proof`: the client has not signed in yet.
    fn sign_in_method(&self, user: &str) -> SignInMethod {
        Authenticator::of(&self.kv).sign_in_method(user)
    }

    fn check_proof(&self, user: &str, proof: &scram::Proof) -> Result<(SignedIn, String), Error> {
        Authenticator::of(&self.kv).check_proof(user, proof)
    }

    fn by_certificate(&self, user: &str) -> Option<SignedIn> {
        Authenticator::of(&self.kv).allow_login(self.kv.rules().sign_in_external(user, None)?).ok()
    }

    fn enter(&self, user: SignedIn) -> Result<Place, Error> {
        Authenticator::of(&self.kv).enter(user)
    }
}
