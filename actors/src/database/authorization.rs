//! Checks and changes privileges.

use super::Database;
use crate::access::{AuditInfo, Auditor, Authorizer, describe_access, describe_role_changes};
use crate::admin::UserAdmin;
use crate::txn::Txns;
use futures_util::future::BoxFuture;
use std::sync::Arc;
use tokio::time::Instant;
use trandb_backend::{Authorization, RequestContext};
use trandb_cluster::access::{
    AccessCommand, AccessRequest, AccessResponse, Permission, Rules, SignedIn, UserId,
};
use trandb_cluster::{Error, TxnId};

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
            let allowed = Authorizer::of(&kv).allow(&context, &Permission::Users);
            let entry = AuditInfo::new("users", describe_access(&request), request.is_write());
            let run = UserAdmin::of(&kv).access(request, &context);
            Auditor::of(&kv).audited(&context, allowed, entry, run).await
        })
    }

    fn change_roles(
        &self,
        command: AccessCommand,
        commit: Option<(TxnId, i64)>,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<(), Error>> {
        let kv = self.kv.clone();
        Box::pin(async move {
            let allowed = Authorizer::of(&kv).allow_role_changes(&context, &command);
            let entry =
                AuditInfo::new("users", describe_role_changes(&command, commit.map(|(txn, _)| txn)), true);
            let run = UserAdmin::of(&kv).change_roles(command, commit, &context);
            Auditor::of(&kv).audited(&context, allowed, entry, run).await
        })
    }

    /// Needs no right: it only waits.
    fn await_roles(
        &self,
        catalog_version: i64,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<(), Error>> {
        let kv = self.kv.clone();
        Box::pin(async move { Txns::of(&kv).await_roles(catalog_version, &context).await })
    }

    /// Needs no right: SQL decides which rules it shows.
    fn rules_for(&self, user: Option<SignedIn>) -> (Arc<Rules>, Option<UserId>) {
        let rules = self.kv.rules();
        let user = user.and_then(|signed| rules.user(signed, self.kv.context.time.clock.now_ms()));
        (rules, user)
    }

    fn are_rules_current(&self, known: &Rules, signed: Option<SignedIn>, user: Option<UserId>) -> bool {
        let context = &self.kv.context;
        context.has_rules(known)
            && signed.and_then(|signed| known.user(signed, context.time.clock.now_ms())) == user
    }

    fn is_read_only(&self) -> bool {
        self.kv.context.routes.borrow().table.rules().check_writable().is_err()
    }
}
