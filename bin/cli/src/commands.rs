//! The subcommands of `trandb`.

use super::args::Global;
use super::online::Online;
use super::{
    backup, bench, cert, check, config, demo, export, import, job, local, repl, restore, soak, sql, standby,
    watch,
};
use clap::{Parser, Subcommand};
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
