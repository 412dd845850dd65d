//! Audit events that arise outside the database.

use super::Database;
use crate::access::{Auditor, Authenticator};
use std::net::IpAddr;
use trandb_backend::{Audit, RequestContext};
use trandb_cluster::Error;

impl Audit for Database {
    /// Needs no right: the client has not signed in.
    fn report_refused_sign_in(&self, user: &str, from: IpAddr, error: &Error) {
        Authenticator::of(&self.kv).report_refused_sign_in(user, from, error);
    }

    /// Needs no right: it changes nothing.
    fn check_audit(&self) -> Result<(), Error> {
        Auditor::of(&self.kv).check_writable()
    }

    /// Needs no right: it only logs.
    fn audit_statement(&self, statement: &str, refusal: Option<&Error>, context: RequestContext) {
        Auditor::of(&self.kv).audit(&context, "sql", statement, refusal);
    }
}
