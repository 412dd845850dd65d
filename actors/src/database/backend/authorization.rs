//! Checks and changes privileges.

use crate::database::Database;
use crate::database::access::AuditInfo;
use crate::database::audit::{describe_access, describe_acls, describe_login};
use futures_util::future::BoxFuture;
use std::sync::Arc;
use tokio::time::Instant;
use trandb_backend::{Authorization, RequestContext};
use trandb_cluster::Error;
use trandb_cluster::access::{
    AccessRequest, AccessResponse, AclChange, Login, Need, Rules, SignedIn, UserId,
};

impl Authorization for Database {
    fn authorize_monitoring(&self, user: Option<SignedIn>) -> Result<(), Error> {
        let (rules, context) =
            (self.rules(), RequestContext { user, ..RequestContext::until(Instant::now()) });
        rules.check(self.user(&rules, &context), &Need::SignedIn)
    }

    fn access(
        &self,
        request: AccessRequest,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<AccessResponse, Error>> {
        let database = self.clone();
        Box::pin(async move {
            let allowed = database.allow_access(&context, &request);
            let entry =
                AuditInfo { action: "users", on: describe_access(&request), is_write: request.is_write() };
            let run = Database::access(&database, request, &context);
            database.audited(&context, allowed, entry, run).await
        })
    }

    fn set_login(
        &self,
        name: String,
        login: Login,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<(), Error>> {
        let database = self.clone();
        Box::pin(async move {
            let allowed = database.allow(&context, &Need::SignedIn);
            let entry = AuditInfo { action: "users", on: describe_login(&name, login), is_write: true };
            let run = Database::set_login(&database, name, login, &context);
            database.audited(&context, allowed, entry, run).await
        })
    }

    fn rename_role(
        &self,
        name: String,
        to: String,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<(), Error>> {
        let database = self.clone();
        Box::pin(async move {
            let allowed = database.allow(&context, &Need::SignedIn);
            let entry = AuditInfo { action: "users", on: format!("rename {name} to {to}"), is_write: true };
            let run = Database::rename_role(&database, name, to, &context);
            database.audited(&context, allowed, entry, run).await
        })
    }

    /// Needs no right: SQL decides which rules it shows.
    fn rules_for(&self, user: Option<SignedIn>) -> (Arc<Rules>, Option<UserId>) {
        let rules = self.rules();
        let user = user.and_then(|signed| rules.user(signed, self.context.clock.now_ms()));
        (rules, user)
    }

    fn are_rules_current(&self, known: &Rules, signed: Option<SignedIn>, user: Option<UserId>) -> bool {
        let routes = self.context.routes.borrow();
        let rules = routes.table.rules();
        known.has_access_of(rules)
            && signed.and_then(|signed| rules.user(signed, self.context.clock.now_ms())) == user
    }

    fn is_read_only(&self) -> bool {
        self.context.routes.borrow().table.rules().check_writable().is_err()
    }

    fn change_acls(
        &self,
        changes: Vec<AclChange>,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<(), Error>> {
        let database = self.clone();
        Box::pin(async move {
            let allowed =
                database.allow(&context, if database.is_sql { &Need::SignedIn } else { &Need::Users });
            let entry = AuditInfo { action: "users", on: describe_acls(&changes), is_write: true };
            let run = Database::change_acls(&database, changes, &context);
            database.audited(&context, allowed, entry, run).await
        })
    }
}
