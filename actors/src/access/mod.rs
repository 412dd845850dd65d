//! Access control for all protocols: authentication, privileges, rate limits and the audit log.

mod admission;
mod audit;
mod authentication;
mod authorization;

pub(crate) use admission::SqlAccess;
pub(crate) use audit::{
    AuditInfo, describe_access, describe_invitations, describe_keyspaces, describe_role_changes,
};

use crate::kv::handles;

handles! {
    /// Signs users in.
    Authenticator;
    /// Checks the privileges of a request's user.
    Authorizer;
    /// Writes the audit log.
    Auditor;
    /// Runs data requests that are authorized and within their rate limits.
    Admission;
}
