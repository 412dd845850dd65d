//! The role and the database of a session, and the statements about roles and privileges.

mod databases;
pub(crate) mod identity;
mod redaction;
mod renamed_roles;
pub(crate) mod roles;
