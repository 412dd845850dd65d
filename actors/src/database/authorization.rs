//! Checks and changes privileges.

use super::Database;
use crate::access::{AuditInfo, Auditor, Authorizer, describe_access, describe_acls, describe_login};
use crate::admin::UserAdmin;
use futures_util::future::BoxFuture;
use std::sync::Arc;
use tokio::time::Instant;
use trandb_backend::{Authorization, RequestContext};
use trandb_cluster::Error;
use trandb_cluster::access::{
    AccessRequest, AccessResponse, AclChange, Login, Permission, Rules, SignedIn, UserId,
};

impl Authorization for Database {
    fn authorize_monitoring(&self, user: Option<SignedIn>) -> Result<(), Error> {
        let (rules, context) =
            (self.kv.rules(), RequestContext { user, ..RequestContext::until(Instant::now()) });
        rules.check(Authorizer::of(&self.kv).user(&rules, &context), &Permission::SignedIn)
    }

    fn access(
        &self,
        request: AccessRequest,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<AccessResponse, Error>> {
        let kv = self.kv.clone();
        Box::pin(async move {
            let allowed = Authorizer::of(&kv).allow_access(&context, &request);
            let entry = AuditInfo::new("users", describe_access(&request), request.is_write());
            let run = UserAdmin::of(&kv).access(request, &context);
            Auditor::of(&kv).audited(&context, allowed, entry, run).await
        })
    }

    fn set_login(
        &self,
        name: String,
        login: Login,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<(), Error>> {
        let kv = self.kv.clone();
        Box::pin(async move {
            let entry = AuditInfo::new("users", describe_login(&name, login), true);
            let run = UserAdmin::of(&kv).set_login(name, login, &context);
            Authorizer::of(&kv).run_audited(&context, &Permission::SignedIn, entry, run).await
        })
    }

    fn rename_role(
        &self,
        name: String,
        to: String,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<(), Error>> {
        let kv = self.kv.clone();
        Box::pin(async move {
            let entry = AuditInfo::new("users", format!("rename {name} to {to}"), true);
            let run = UserAdmin::of(&kv).rename_role(name, to, &context);
            Authorizer::of(&kv).run_audited(&context, &Permission::SignedIn, entry, run).await
        })
    }

    /// Needs no right: SQL decides which rules it shows.
    fn rules_for(&self, user: Option<SignedIn>) -> (Arc<Rules>, Option<UserId>) {
        let rules = self.kv.rules();
        let user = user.and_then(|signed| rules.user(signed, self.kv.context.time.clock.now_ms()));
        (rules, user)
    }

    fn are_rules_current(&self, known: &Rules, signed: Option<SignedIn>, user: Option<UserId>) -> bool {
        let routes = self.kv.context.routes.borrow();
        let rules = routes.table.rules();
        known.has_access_of(rules)
            && signed.and_then(|signed| rules.user(signed, self.kv.context.time.clock.now_ms())) == user
    }

    fn is_read_only(&self) -> bool {
        self.kv.context.routes.borrow().table.rules().check_writable().is_err()
    }

    fn change_acls(
        &self,
        changes: Vec<AclChange>,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<(), Error>> {
        let kv = self.kv.clone();
        Box::pin(async move {
            let entry = AuditInfo::new("users", describe_acls(&changes), true);
            let need = if kv.principal.is_sql() { Permission::SignedIn } else { Permission::Users };
            let run = UserAdmin::of(&kv).change_acls(changes, &context);
            Authorizer::of(&kv).run_audited(&context, &need, entry, run).await
        })
    }
}
