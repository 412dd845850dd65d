//! The version and commit of this build.

/// The version of the workspace.
pub(crate) const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The commit it was built from, or `unknown` outside a repository.
pub(crate) const COMMIT: &str = env!("TRANDB_COMMIT");

/// Version and commit, as `--version` shows them.
pub(crate) const LONG_VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), " (", env!("TRANDB_COMMIT"), ")");
