//! The `trandb` command-line client: key-value and SQL access, administration, data transfer, benchmarks and local clusters.
//!
//! Start with `args`, which defines the command line, and [`main`], which dispatches to one module per family of commands. Commands receive
//! the common options as `args::Global`, print through `output::Rows`, and return errors as `failure::Failure`. The REPL (`repl`) shares
//! the commands of `args::Online`. [`NodeArgs`] defines the flags of `trandb-node`, which `trandb config` also accepts.
//!
//! Data goes to stdout, messages to stderr. Exit codes follow the error table of the database.

mod access;
mod args;
mod backup;
mod bench;
mod cert;
mod check;
mod cluster;
mod config;
mod confirm;
mod console;
mod data;
mod debug;
mod demo;
mod destination;
mod export;
mod failure;
mod import;
mod invite;
mod job;
mod keyspace;
mod local;
mod logs;
mod members;
mod migrate;
pub mod network;
mod node_args;
mod output;
mod pg_import;
mod place;
mod placement;
mod playground;
mod policies;
mod ports;
mod processes;
mod repl;
mod restore;
mod retry;
mod rows;
mod setting;
mod soak;
mod sql;
mod standby;
mod standby_change;
mod suggestions;
mod switchover;
mod takeover;
mod txn;
mod upgrade;
mod watch;

pub use node_args::NodeArgs;

use args::{Cli, Command};
use clap::parser::ValueSource;
use clap::{CommandFactory, FromArgMatches};
use failure::Failure;
use place::Place;
use std::env::VarError;
use std::io::{BufRead, IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;
use trandb_client::{Client, Credentials, Dialer, Hidden, TcpDialer, TlsDialer};

/// Runs the program. The caller passes the text of `--version`, so that a new commit does not recompile this crate.
pub fn main(version: &'static str) -> ExitCode {
    let parsed = definition(version).try_get_matches().and_then(|mut matches| {
        let has_tls_variable = matches.value_source("tls_dir") == Some(ValueSource::EnvVariable);
        let has_user_variable = matches.value_source("login") == Some(ValueSource::EnvVariable);
        let script_order = matches.subcommand_matches("sql").map(sql::script_order);
        let mut cli = Cli::from_arg_matches_mut(&mut matches)
            .map_err(|error| error.format(&mut definition(version)))?;
        if has_tls_variable && let Some(Command::Config(command)) = &mut cli.command {
            command.ignore_client_certificates();
        }
        if has_user_variable && cli.global.token_file.is_some() {
            cli.global.login = None;
        }
        if let (Some(Command::Sql(args)), Some(order)) = (&mut cli.command, script_order) {
            args.order = order;
        }
        Ok(cli)
    });
    let cli = parsed.unwrap_or_else(|error| suggestions::advise(error, &definition(version)).exit());
    match run(cli, version) {
        Ok(code) => code,
        Err(failure) => failure.report(),
    }
}

/// The commands and options of `trandb`.
pub fn definition(version: &'static str) -> clap::Command {
    // The subcommands of `config` take the node's flags, including `--version`.
    Cli::command().version(version).mut_subcommands(|command| match command.get_name() {
        "config" => command.mut_subcommands(|command| command.version(version)),
        _ => command,
    })
}

fn run(cli: Cli, version: &'static str) -> Result<ExitCode, Failure> {
    let Some(command) = cli.command else {
        if std::io::stdin().is_terminal() || !std::io::stdin().lock().fill_buf()?.is_empty() {
            return repl::run(&cli.global, repl::Args::default());
        }
        definition(version).print_help()?;
        return Ok(ExitCode::from(failure::USAGE));
    };
    if cli.global.keyspace.is_some() && command.is_not_scoped_by_keyspace() {
        return Err(Failure::new(failure::USAGE, "--keyspace does not apply to this command"));
    }
    match command {
        Command::Repl(args) => repl::run(&cli.global, args),
        Command::Sql(args) => sql::run(&cli.global, args),
        Command::Postgres(command) => pg_import::run(*command, &cli.global),
        Command::Migrate(command) => migrate::run(*command, &cli.global),
        Command::Bench(args) => bench::run(&cli.global, args),
        Command::Import(args) => import::run(&cli.global, &args),
        Command::Export(args) => export::run(&cli.global, &args),
        Command::Backup(command) => {
            connected(&cli.global, async |client| backup::run(*command, &cli.global, client).await)
        }
        Command::Restore(args) => {
            connected(&cli.global, async |client| restore::run(*args, &cli.global, client).await)
        }
        Command::Watch(args) => {
            connected(&cli.global, async |client| watch::run(args, &cli.global, client).await)
        }
        Command::Standby(command) => {
            connected(&cli.global, async |client| standby::run(*command, &cli.global, client).await)
        }
        Command::Job(command) => {
            connected(&cli.global, async |client| job::run(command, &cli.global, client).await)
        }
        Command::Logs(args) => {
            connected(&cli.global, async |client| logs::run(args, &cli.global, client).await)
        }
        Command::Debug(command) => {
            connected(&cli.global, async |client| debug::run(command, &cli.global, client).await)
        }
        Command::Demo(args) => demo::run(&args, &cli.global),
        Command::Local(args) => local::run(args, &cli.global),
        Command::Soak(args) => soak::run(args),
        Command::Check(args) => {
            let mut out = std::io::stdout().lock();
            let code = check::run(&args, cli.global.output, &mut out)?;
            out.flush()?;
            Ok(code)
        }
        Command::Config(command) => {
            let mut out = std::io::stdout().lock();
            let code = config::run(*command, &cli.global, &mut out)?;
            out.flush()?;
            Ok(code)
        }
        Command::Cert(command) => {
            let mut out = std::io::stdout().lock();
            let code = cert::run(command, cli.global.output, &mut out)?;
            out.flush()?;
            Ok(code)
        }
        Command::Completions { shell } => {
            clap_complete::generate(shell, &mut definition(version), "trandb", &mut std::io::stdout());
            Ok(ExitCode::SUCCESS)
        }
        Command::Man { dir: Some(dir) } => {
            clap_mangen::generate_to(definition(version), &dir)?;
            clap_mangen::generate_to(NodeArgs::command().version(version), &dir)?;
            Ok(ExitCode::SUCCESS)
        }
        Command::Man { dir: None } => {
            clap_mangen::Man::new(definition(version)).render(&mut std::io::stdout())?;
            Ok(ExitCode::SUCCESS)
        }
        Command::Online(command) => {
            let runtime = runtime()?;
            let mut out = std::io::stdout().lock();
            let code = runtime.block_on(async {
                let client = connect(&cli.global).await?;
                online(command, &cli.global, Place::Cluster(&client), &mut out).await
            })?;
            out.flush()?;
            Ok(code)
        }
    }
}

/// Runs a command that may take long, and so is not available in the REPL.
fn connected(
    global: &args::Global,
    run: impl AsyncFnOnce(&Client) -> Result<(), Failure>,
) -> Result<ExitCode, Failure> {
    runtime()?.block_on(async { run(&connect(global).await?).await }).map(|()| ExitCode::SUCCESS)
}

/// Runs a command against the cluster, for both the command line and the REPL.
async fn online(
    command: args::Online,
    global: &args::Global,
    place: Place<'_>,
    out: &mut dyn Write,
) -> Result<ExitCode, Failure> {
    use args::Online;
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

async fn connect(global: &args::Global) -> Result<Client, Failure> {
    connect_with(builder(global)?, global).await
}

async fn connect_with(builder: trandb_client::Builder, global: &args::Global) -> Result<Client, Failure> {
    let client = builder.connect(&global.addr).await.map_err(|error| {
        let mut failure = Failure::from(error);
        // A first-time user may not have started a node yet.
        if failure.exit == failure::UNAVAILABLE && global.addr == args::ADDR_DEFAULT {
            failure.message.push_str("; start a node with `trandb-node`, or try `trandb demo`");
        }
        failure
    })?;
    Ok(match &global.keyspace {
        Some(keyspace) => client.with_keyspace(keyspace),
        None => client,
    })
}

/// Creates a client that connects on first use, for nodes that are still starting.
fn client(global: &args::Global, addrs: &str) -> Result<Client, Failure> {
    Ok(builder(global)?.build(addrs)?)
}

fn builder(global: &args::Global) -> Result<trandb_client::Builder, Failure> {
    let builder = Client::builder()
        .name(concat!("trandb/", env!("CARGO_PKG_VERSION")))
        .timeout(Duration::from_millis(global.timeout_ms))
        .dialer(dialer(global.tls_dir.as_deref())?);
    Ok(match credentials(global)? {
        Some(Credentials::Password { user, password }) => builder.user(user, password.0),
        Some(Credentials::Token(token)) => builder.token(token.0),
        None => builder,
    })
}

/// The user and password, or the token, that the command line or environment names.
fn credentials(global: &args::Global) -> Result<Option<Credentials>, Failure> {
    let text = |file: &Option<PathBuf>, variable: &str| match file {
        Some(path) => access::read_secret(path).map(Some),
        None => match std::env::var(variable) {
            Ok(text) if !text.trim().is_empty() => Ok(Some(text)),
            Err(VarError::NotPresent) => Ok(None),
            _ => Err(Failure::new(failure::USAGE, format!("{variable} is set, but empty or not UTF-8"))),
        },
    };
    match (&global.login, &global.password_file, &global.token_file) {
        (Some(_), _, Some(_)) => {
            return Err(Failure::new(failure::USAGE, "give either --user or --token-file"));
        }
        (None, Some(_), _) => return Err(Failure::new(failure::USAGE, "--password-file needs --user")),
        _ => {}
    }
    if let Some(user) = global.login.clone() {
        let password = text(&global.password_file, "TRANDB_PASSWORD")?.ok_or_else(|| {
            let why = format!(
                "a password is required for {user}: use --password-file or the variable TRANDB_PASSWORD"
            );
            Failure::new(failure::USAGE, why)
        })?;
        return Ok(Some(Credentials::Password { user, password: Hidden(password) }));
    }
    Ok(text(&global.token_file, "TRANDB_TOKEN")?.map(|token| Credentials::Token(Hidden(token))))
}

/// The dialer for nodes: TLS with the certificates in `tls_dir` if it is given, otherwise plain TCP.
fn dialer(tls_dir: Option<&Path>) -> Result<Arc<dyn Dialer>, Failure> {
    Ok(match tls_dir {
        Some(directory) => Arc::new(TlsDialer::from_directory(directory)?),
        None => Arc::new(TcpDialer),
    })
}

/// The `trandb` directory under the path in `variable`, or else under `below_home` in the home directory. It is not created.
fn user_folder(variable: &str, below_home: &str) -> Option<PathBuf> {
    let set = |name| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let kind = set(variable).or_else(|| set("HOME").map(|home| home.join(below_home)))?;
    Some(kind.join("trandb"))
}

fn runtime() -> Result<tokio::runtime::Runtime, Failure> {
    Ok(tokio::runtime::Builder::new_current_thread().enable_all().build()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        definition("1").debug_assert();
    }

    /// Clap copies the value of a global option to every argument with its id, and panics if the types differ.
    #[test]
    fn arguments_that_share_the_id_of_a_global_option_have_its_type() {
        let mut root = definition("1");
        root.build();
        let mut commands = vec![&root];
        while let Some(command) = commands.pop() {
            commands.extend(command.get_subcommands());
            for global in root.get_arguments().filter(|argument| argument.is_global_set()) {
                for argument in
                    command.get_arguments().filter(|argument| argument.get_id() == global.get_id())
                {
                    let types = [argument, global].map(|argument| argument.get_value_parser().type_id());
                    assert_eq!(types[0], types[1], "{} of {}", global.get_id(), command.get_name());
                }
            }
        }
    }
}
