//! The `trandb` command-line client: key-value and SQL access, administration, data transfer, benchmarks and local clusters.
//!
//! Start with `commands`, which defines the command line, and [`main`], which dispatches to one module per family of commands. Commands receive
//! the common options as `args::Global`, print through `output::Rows`, and return errors as `failure::Failure`. The REPL (`repl`) shares
//! the commands of `online`.
//!
//! Data goes to stdout, messages to stderr. Exit codes follow the error table of the database.

mod access;
mod args;
mod backup;
mod bench;
mod cert;
mod check;
mod cluster;
mod commands;
mod config;
mod confirm;
mod console;
mod data;
mod debug;
mod demo;
mod destination;
mod export;
mod failure;
mod history;
mod import;
mod invite;
mod job;
mod keyspace;
mod local;
mod logs;
mod members;
mod migrate;
pub mod network;
mod online;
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
mod setup;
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

use clap::parser::ValueSource;
use clap::{CommandFactory, FromArgMatches};
use commands::{Cli, Command};
use failure::Failure;
use online::online;
use place::Place;
use setup::{connect, runtime};
use std::io::{BufRead, IsTerminal, Write};
use std::process::ExitCode;
use trandb_client::Client;
use trandb_flags::NodeArgs;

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
