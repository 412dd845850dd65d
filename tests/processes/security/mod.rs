//! TLS, authentication, privileges and the audit log.

mod authentication;
pub(crate) mod privileges;
mod tls;
mod users;
mod uuids;
