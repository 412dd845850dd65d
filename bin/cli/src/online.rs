//! The commands that both the command line and the REPL run against a cluster.

use super::args::Global;
use super::failure::{self, Failure};
use super::place::{Get, Place};
use super::{access, cluster, data, keyspace, setting, txn};
use clap::Subcommand;
use std::io::Write;
use std::process::ExitCode;

/// Commands that talk to a cluster.
#[derive(Subcommand)]
pub(crate) enum Online {
    /// Print a key's value.
    Get(Get),
    /// Set a key's value and print the new version.
    Put(data::Put),
    /// Add to a key's integer value and print the result. A missing key counts as zero.
    Increment(data::Increment),
    /// Append text to a key's value and print the new length in bytes.
    Append(data::Append),
    /// Delete a key; a missing key is not an error.
    #[command(aliases = ["delete", "rm", "remove"])]
    Del(data::Del),
    /// Print a key's version; exit 1 if the key does not exist.
    Exists(data::Exists),
    /// Print keys and values in key order.
    Scan(data::Scan),
    /// Inspect transactions. To run one, use the interactive prompt.
    #[command(subcommand)]
    Txn(txn::Command),
    /// Inspect and manage the cluster.
    #[command(subcommand)]
    Cluster(cluster::Command),
    /// Show or change the cluster settings, which apply without a restart.
    #[command(subcommand)]
    Setting(setting::Command),
    /// Manage keyspaces: named sets of keys, each with its own placement.
    #[command(subcommand)]
    Keyspace(Box<keyspace::Command>),
    /// Force a checkpoint on every replica, to shorten log replay at restart; exit 1 if any fails.
    Checkpoint,
    /// Manage users. Authentication is disabled until the first user is created.
    #[command(subcommand)]
    User(access::UserCommand),
    /// Manage roles and their rights.
    #[command(subcommand)]
    Role(access::RoleCommand),
    /// Manage authentication tokens for programs.
    #[command(subcommand)]
    Token(access::TokenCommand),
    /// Check that every partition accepts reads and writes; exit 69 if not.
    Health,
}

impl Online {
    /// Whether the command changes keyspaces, settings or access, which is not part of a transaction.
    pub(crate) fn changes_metadata(&self) -> bool {
        match self {
            Self::Keyspace(command) => !matches!(**command, keyspace::Command::List),
            Self::Setting(command) => !matches!(command, setting::Command::List),
            Self::User(command) => !matches!(command, access::UserCommand::List),
            Self::Role(command) => !matches!(command, access::RoleCommand::List),
            Self::Token(command) => !matches!(command, access::TokenCommand::List),
            _ => false,
        }
    }
}

/// Runs a command against the cluster, for both the command line and the REPL.
pub(crate) async fn online(
    command: Online,
    global: &Global,
    place: Place<'_>,
    out: &mut dyn Write,
) -> Result<ExitCode, Failure> {
    if matches!(place, Place::Txn(..)) && command.changes_metadata() {
        let why = "a transaction cannot undo this command: commit or abort it first";
        return Err(Failure::new(failure::USAGE, why));
    }
    match command {
        Online::Get(args) => data::get(args, global, place, out).await,
        Online::Put(args) => data::put(args, global, place, out).await,
        Online::Increment(args) => data::increment(args, global, place, out).await,
        Online::Append(args) => data::append(args, global, place, out).await,
        Online::Del(args) => data::del(args, global, place, out).await,
        Online::Exists(args) => data::exists(args, global, place, out).await,
        Online::Scan(args) => data::scan(args, global, place, out).await,
        Online::Txn(command) => txn::run(command, global, place.client(), out).await,
        Online::Cluster(command) => cluster::run(command, global, place.client(), out).await,
        Online::Keyspace(command) => keyspace::run(*command, global, place.client(), out).await,
        Online::User(command) => access::user(command, global, place.client(), out).await,
        Online::Role(command) => access::role(command, global, place.client(), out).await,
        Online::Token(command) => access::token(command, global, place.client(), out).await,
        Online::Setting(command) => setting::run(command, global, place.client(), out).await,
        Online::Checkpoint => cluster::checkpoint(global, place.client(), out).await,
        Online::Health => cluster::health(global, place.client(), out).await,
    }
}
