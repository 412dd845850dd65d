//! The definition of the command line: global options and subcommands.

use super::{
    access, backup, bench, cert, check, cluster, config, data, demo, export, import, job, keyspace, local,
    repl, restore, soak, sql, standby, txn, watch,
};
use clap::{Args, Parser, Subcommand, ValueEnum};
use std::path::PathBuf;

/// Command-line client for TranDB: keys, SQL, administration, benchmarks and local clusters.
///
/// Without a command, starts an interactive prompt or runs commands from standard input: trandb <
/// commands.txt
#[derive(Parser)]
#[command(name = "trandb", version, arg = yes())]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) global: Global,
    #[command(subcommand)]
    pub(crate) command: Option<Command>,
}

/// The global `--yes` flag. Commands that ask for confirmation have an argument of the same name, which receives its value.
fn yes() -> clap::Arg {
    let yes = clap::Arg::new("yes").long("yes").short('y').global(true).action(clap::ArgAction::SetTrue);
    yes.help("Do not ask before destructive commands")
}

/// The address of a local node with the default configuration.
pub(crate) const ADDR_DEFAULT: &str = "127.0.0.1:7400";

/// Options of every command.
#[derive(Args, Clone)]
pub(crate) struct Global {
    /// Comma-separated node addresses; the default port is 7400.
    #[arg(long, global = true, env = "TRANDB_ADDR", default_value = ADDR_DEFAULT, value_parser = addresses)]
    pub(crate) addr: String,
    /// Use TLS: directory with ca.pem and, if nodes require one, a client certificate (see
    /// `trandb cert create`).
    #[arg(long, global = true, env = "TRANDB_CERTS", value_name = "DIR")]
    pub(crate) tls_dir: Option<PathBuf>,
    /// Authenticate as this user, with the password from --password-file or the variable TRANDB_PASSWORD.
    #[arg(long = "user", global = true, env = "TRANDB_USER", value_name = "NAME")]
    pub(crate) login: Option<String>,
    /// File containing the password; a trailing newline is ignored.
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) password_file: Option<PathBuf>,
    /// File containing a token to authenticate with instead of a user; defaults to the variable TRANDB_TOKEN.
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) token_file: Option<PathBuf>,
    /// Output format.
    #[arg(long, short, global = true, value_enum, default_value = "table")]
    pub(crate) output: Format,
    /// Request timeout, including retries: 500ms, 2s, 1m.
    #[arg(long = "timeout", global = true, default_value = "10s", value_name = "TIME",
          value_parser = trandb_cluster::times::parse_ms)]
    pub(crate) timeout_ms: u64,
    /// The keyspace; `default` if omitted.
    #[arg(long, global = true, value_parser = keyspace)]
    pub(crate) keyspace: Option<String>,
    /// Set in the REPL, where every result, including a raw value, ends with a newline.
    #[arg(skip)]
    pub(crate) in_lines: bool,
}

/// Validates and normalizes a comma-separated list of node addresses.
pub(super) fn addresses(text: &str) -> Result<String, String> {
    let parse = |addr: &str| trandb_client::parse_address(addr.trim()).map_err(|error| error.message);
    Ok(text.split(',').map(parse).collect::<Result<Vec<_>, _>>()?.join(","))
}

/// Validates a keyspace name. The keyspace need not exist.
fn keyspace(name: &str) -> Result<String, String> {
    trandb_cluster::keyspace::check_name(name).map(|()| name.to_owned())
}

/// How results are printed.
#[derive(ValueEnum, Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Format {
    /// Human-readable text.
    Table,
    /// Machine-readable JSON.
    Json,
    /// CSV for spreadsheets; text that would be read as a formula is prefixed with an apostrophe.
    Csv,
}

#[derive(Subcommand)]
pub(crate) enum Command {
    #[command(flatten)]
    Online(Online),
    Import(import::Args),
    Export(export::Args),
    /// Move a database from PostgreSQL.
    #[command(subcommand)]
    Postgres(Box<crate::pg_import::Command>),
    /// Apply, revert or list versioned SQL migrations.
    #[command(subcommand)]
    Migrate(Box<crate::migrate::Command>),
    /// Back up the cluster to a directory or a bucket, and manage backups.
    #[command(subcommand)]
    Backup(Box<backup::Command>),
    /// Restore a backup into an empty cluster, or one keyspace or SQL database into a running one.
    Restore(Box<restore::Args>),
    /// Print committed transactions as they happen, in commit order.
    Watch(watch::Args),
    /// Make this cluster a read-only copy of another one, or promote it.
    #[command(subcommand)]
    Standby(Box<standby::Command>),
    /// List, wait for or cancel long operations.
    #[command(subcommand)]
    Job(job::Command),
    /// Print the recent logs of all nodes, merged by time.
    Logs(crate::logs::Args),
    /// Examine a running node.
    #[command(subcommand)]
    Debug(crate::debug::Command),
    /// Start a temporary three-node cluster with sample data, and a prompt that can kill and restart nodes.
    Demo(demo::Args),
    /// Run a cluster on this machine until ctrl-c; its data is kept.
    Local(local::Args),
    /// Check a recorded transaction history; exit 1 if it violates the isolation level.
    Check(check::Args),
    /// Run a local cluster under load, kill and pause its nodes, and check the results that clients received.
    Soak(soak::Args),
    /// Measure throughput and latency.
    Bench(bench::Args),
    /// Run SQL statements: at a prompt with history and completion, from a file (-f), or from the command line (-c).
    Sql(sql::Args),
    /// Start an interactive prompt with history and completion, or run commands from redirected standard
    /// input.
    Repl(repl::Args),
    /// Manage TLS certificates.
    #[command(subcommand)]
    Cert(cert::Command),
    /// Check or show the configuration that a node would start with, or reload that of running nodes.
    #[command(subcommand)]
    Config(Box<config::Command>),
    /// Print shell completions.
    Completions {
        /// The shell.
        shell: clap_complete::Shell,
    },
    /// Print the manual page, in roff.
    Man {
        /// Write the pages of all commands, and of trandb-node, into this directory instead.
        #[arg(long, value_name = "DIR")]
        dir: Option<PathBuf>,
    },
}

impl Command {
    /// Whether `--keyspace` would seem to restrict the command, but does not. Backups, standbys and migrations refuse it themselves.
    pub(crate) fn is_not_scoped_by_keyspace(&self) -> bool {
        matches!(
            self,
            Self::Sql(_)
                | Self::Postgres(_)
                | Self::Job(_)
                | Self::Online(
                    Online::Cluster(_)
                        | Online::Setting(_)
                        | Online::User(_)
                        | Online::Role(_)
                        | Online::Token(_)
                        | Online::Checkpoint
                )
        )
    }
}

/// Commands that talk to a cluster.
#[derive(Subcommand)]
pub(crate) enum Online {
    /// Print a key's value.
    Get(data::Get),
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
    Setting(super::setting::Command),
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
            Self::Setting(command) => !matches!(command, super::setting::Command::List),
            Self::User(command) => !matches!(command, access::UserCommand::List),
            Self::Role(command) => !matches!(command, access::RoleCommand::List),
            Self::Token(command) => !matches!(command, access::TokenCommand::List),
            _ => false,
        }
    }
}
