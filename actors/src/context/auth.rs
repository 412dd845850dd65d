//! The state of authentication, rate limits and auditing.

use super::{Meters, SignIns};
use trandb_runtime::audit::AuditLog;
use trandb_runtime::jwt::Issuer;

/// See the [module](self).
pub(crate) struct AuthState {
    /// Passwords that are being checked.
    pub(crate) sign_ins: SignIns,
    /// Request rates and connections of users and keyspaces that have limits.
    pub(crate) meters: Meters,
    /// The issuer whose tokens users sign in with, if one is configured.
    pub(crate) issuer: Option<Issuer>,
    /// The audit log, if one is configured.
    pub(crate) audit: Option<AuditLog>,
}
