//! The shape of the command line.

use super::{
    access, bench, cert, check, cluster, config, data, demo, export, import, keyspace, local, repl, soak,
    sql, txn,
};
use clap::{Args, Parser, Subcommand, ValueEnum};
use std::path::PathBuf;

/// Talk to a TranDB cluster: keys, cluster state, benchmarks, a local cluster to try.
///
/// Without a command it is a prompt, or runs the lines that it is given: trandb < commands.txt
#[derive(Parser)]
#[command(name = "trandb", version = trandb::build::LONG_VERSION, arg = yes())]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) global: Global,
    #[command(subcommand)]
    pub(crate) command: Option<Command>,
}

/// `--yes`, before or after any command. Commands that ask have an argument of the same name, which gets its value.
fn yes() -> clap::Arg {
    let yes = clap::Arg::new("yes").long("yes").short('y').global(true).action(clap::ArgAction::SetTrue);
    yes.help("Do not ask before destructive commands")
}

/// A node on this machine that was told nothing about addresses.
pub(crate) const ADDR_DEFAULT: &str = "127.0.0.1:7400";

/// Options of every command.
#[derive(Args, Clone)]
pub(crate) struct Global {
    /// Address of one or more nodes, with commas between them; the port is 7400 if it is left out.
    #[arg(long, global = true, env = "TRANDB_ADDR", default_value = ADDR_DEFAULT, value_parser = addresses)]
    pub(crate) addr: String,
    /// Encrypt connections: directory with ca.pem and, where nodes ask for one, a client's certificate (see `trandb cert create`).
    #[arg(long, global = true, env = "TRANDB_CERTS", value_name = "DIR")]
    pub(crate) tls_dir: Option<PathBuf>,
    /// Sign in as this user, with the password from --password-file or the variable TRANDB_PASSWORD.
    #[arg(long = "user", global = true, env = "TRANDB_USER", value_name = "NAME")]
    pub(crate) login: Option<String>,
    /// File with the password, whose last line end does not count.
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) password_file: Option<PathBuf>,
    /// File with a token to sign in with, instead of a user; else the variable TRANDB_TOKEN.
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) token_file: Option<PathBuf>,
    /// How results are printed.
    #[arg(long, short, global = true, value_enum, default_value = "table")]
    pub(crate) output: Format,
    /// How long a request may take, retries included: 500ms, 2s, 1m.
    #[arg(long = "timeout", global = true, default_value = "10s", value_name = "TIME",
          value_parser = trandb_cluster::times::parse_ms)]
    pub(crate) timeout_ms: u64,
    /// The keyspace; `default` if it is left out.
    #[arg(long, global = true, value_parser = keyspace)]
    pub(crate) keyspace: Option<String>,
    /// Results are lines among others, as in the REPL: each ends with a line break, values too.
    #[arg(skip)]
    pub(crate) in_lines: bool,
}

/// Addresses as a client takes them.
fn addresses(text: &str) -> Result<String, String> {
    let parse = |addr: &str| trandb_client::parse_address(addr.trim()).map_err(|error| error.message);
    Ok(text.split(',').map(parse).collect::<Result<Vec<_>, _>>()?.join(","))
}

/// The name of a keyspace, whether there is one or not.
fn keyspace(name: &str) -> Result<String, String> {
    trandb_cluster::keyspace::check_name(name).map(|()| name.to_owned())
}

/// How results are printed.
#[derive(ValueEnum, Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Format {
    /// For people.
    Table,
    /// For programs.
    Json,
    /// For spreadsheets; text that would be a formula gets an apostrophe before it.
    Csv,
}

#[derive(Subcommand)]
pub(crate) enum Command {
    #[command(flatten)]
    Online(Online),
    Import(import::Args),
    Export(export::Args),
    /// See it at work: three nodes with sample data, and a prompt where they can be killed and started.
    Demo(demo::Args),
    /// Start a cluster on this machine and stop it with ctrl-c; its data stays.
    Local(local::Args),
    /// Judge a recorded history of transactions; exit 1 if no database that keeps its promise could have had it.
    Check(check::Args),
    /// Start a cluster on this machine, kill and pause its nodes while clients work, and judge what they were told.
    Soak(soak::Args),
    /// Measure throughput and latency.
    Bench(bench::Args),
    /// Run SQL statements: at a prompt with history and completion, from a file (-f), or from the command line (-c).
    Sql(sql::Args),
    /// A prompt with history and completion; runs the lines of a file or program if standard input is one.
    Repl(repl::Args),
    /// Certificates, so that connections can be encrypted.
    #[command(subcommand)]
    Cert(cert::Command),
    /// Look at the configuration that a node would start with.
    #[command(subcommand)]
    Config(Box<config::Command>),
    /// Print shell completions.
    Completions {
        /// For which shell.
        shell: clap_complete::Shell,
    },
    /// Print the manual page, in roff.
    Man {
        /// Write the pages of all commands, and of trandb-node, into this directory instead.
        #[arg(long, value_name = "DIR")]
        dir: Option<PathBuf>,
    },
}

/// Commands that talk to a cluster.
#[derive(Subcommand)]
pub(crate) enum Online {
    /// Print a key's value.
    Get(data::Get),
    /// Set a key; prints the new version.
    Put(data::Put),
    /// Add to the number that a key's value is; prints the sum. An absent key counts as zero.
    Increment(data::Increment),
    /// Add text at the end of a key's value; prints how many bytes it has then.
    Append(data::Append),
    /// Remove a key; an absent one is fine, too.
    #[command(aliases = ["delete", "rm", "remove"])]
    Del(data::Del),
    /// Print the version of a key's value; exit 1 if it has none.
    Exists(data::Exists),
    /// Print keys and values in key order.
    Scan(data::Scan),
    /// Look at transactions; the prompt runs them.
    #[command(subcommand)]
    Txn(txn::Command),
    /// Look at the cluster.
    #[command(subcommand)]
    Cluster(cluster::Command),
    /// Keyspaces: each has keys of its own, and says which of them lie together.
    #[command(subcommand)]
    Keyspace(Box<keyspace::Command>),
    /// Have every replica write a checkpoint now, so that a restart has little to replay; exit 1 if one does not.
    Checkpoint,
    /// Users: who may sign in. As long as there are none, everybody may do everything.
    #[command(subcommand)]
    User(access::UserCommand),
    /// Roles: what users may do.
    #[command(subcommand)]
    Role(access::RoleCommand),
    /// Tokens, with which programs sign in.
    #[command(subcommand)]
    Token(access::TokenCommand),
    /// Whether every partition takes reads and writes now; exit 69 if not.
    Health,
}
