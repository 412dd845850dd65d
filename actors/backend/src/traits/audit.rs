//! Audit events that arise outside the database.

use crate::request::RequestContext;
use std::net::IpAddr;
use trandb_cluster::Error;

/// Audit events that arise outside the database.
pub trait Audit {
    /// Counts and audits a refusal of [`Authentication::check_proof`](crate::Authentication::check_proof).
    fn report_refused_sign_in(&self, user: &str, from: IpAddr, error: &Error);

    /// Precedes a statement that the audit log must record.
    ///
    /// # Errors
    /// `unavailable` while the log cannot be written.
    fn check_audit(&self) -> Result<(), Error>;

    /// Writes an SQL statement to the audit log, with the error if it was refused.
    fn audit_statement(&self, statement: &str, refusal: Option<&Error>, context: RequestContext);
}
