//! Roles, owners and privileges.
//!
//! SQL reaches storage under an internal identity, so every check happens in this crate, against the session's [`Authority`]:
//!
//! | checked in | subject |
//! |---|---|
//! | `bind/privileges.rs`, `bind/policies.rs` | the relations, columns and rows that a query reads, locks or modifies |
//! | `exec/subplan.rs` | sequence functions, whose argument is known only at run time |
//! | `ddl/access/` | schema changes, and statements about roles and privileges |
//! | `session/access/redaction.rs`, `session/access/identity.rs` | `ANALYZE`, error details, connections and `SET ROLE` |
//!
//! Privileges are stored in the catalog. Those from before cluster version 6 are in the system group, and valid until revoked.

pub mod acl;
mod authority;
mod checks;
mod directory;
pub mod key_value;
mod rights;

pub use crate::definitions::{Acl, AclChange, Grant, Grantee, Privileges, RoleChange, Roles, User};
pub use authority::{Authority, RoleHistory};

pub use directory::{Directory, Entry, READ_ALL_SETTINGS, READ_ALL_STATS, SIGNAL_BACKEND, missing_role};
pub use rights::Rights;
