//! `trandb sql`: statements from a prompt, from files, or from the command line.
//!
//! Statements are sent over the PostgreSQL protocol, like those of any other client. By default each file runs as one transaction.

pub(super) mod connect;
mod prompt;
pub(super) mod script;
pub(super) mod session;

use super::args::Global;
use super::failure::Failure;
use super::rows::{Decoded, decode};
use connect::{Tls, connect};
use session::{Origin, Session, io_failure};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, IsTerminal, Read, Write};
use std::path::PathBuf;
use std::process::ExitCode;

// The node and the database of a command. A doc comment would replace the help of the commands that include it.
#[derive(clap::Args, Clone)]
pub(crate) struct Target {
    /// A node's SQL address. Defaults to an address from --addr, with its port plus 5.
    #[arg(long, env = "TRANDB_PG", value_name = "ADDR")]
    pg: Option<String>,
    /// The database to connect to.
    #[arg(long, short, env = "TRANDB_DATABASE", default_value = "trandb", value_name = "NAME")]
    pub(crate) database: String,
}

impl Target {
    pub(crate) fn connect(&self, global: &Global) -> Result<(postgres::Client, Tls), Failure> {
        connect(global, self.pg.as_deref(), &self.database)
    }
}

#[derive(clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    target: Target,
    /// Commit each statement separately, as psql does, instead of running each file in one transaction.
    #[arg(long)]
    autocommit: bool,
    /// Run these statements and exit. COPY ... FROM STDIN reads standard input.
    #[arg(long, short, value_name = "SQL")]
    command: Vec<String>,
    /// Run the statements in this file in one transaction and exit. Accepts the output of pg_dump.
    #[arg(long, short, value_name = "FILE")]
    file: Vec<PathBuf>,
    /// Statement history file; defaults to trandb/sql-history in the user's state directory.
    #[arg(long, env = "TRANDB_SQL_HISTORY", value_name = "FILE")]
    history: Option<PathBuf>,
    /// The order of the scripts on the command line.
    #[arg(skip)]
    pub(crate) order: Vec<ScriptOption>,
}

/// The option that gives a script.
#[derive(Clone, Copy)]
pub(crate) enum ScriptOption {
    Command,
    File,
}

/// The occurrences of `-c` and `-f`, in order.
pub(crate) fn script_order(matches: &clap::ArgMatches) -> Vec<ScriptOption> {
    let mut options = BTreeMap::new();
    for (id, option) in [("command", ScriptOption::Command), ("file", ScriptOption::File)] {
        options.extend(matches.indices_of(id).into_iter().flatten().map(|index| (index, option)));
    }
    options.into_values().collect()
}

/// Runs the given statements, or starts the interactive prompt.
pub(crate) fn run(global: &Global, mut args: Args) -> Result<ExitCode, Failure> {
    let mut files = Vec::new();
    for path in &args.file {
        files.push(open(path.display().to_string(), File::open(path))?);
    }
    if files.is_empty() && args.command.is_empty() && !io::stdin().is_terminal() {
        files.push(open("standard input".to_owned(), Ok(io::stdin()))?);
        args.order.push(ScriptOption::File);
    }

    let (client, tls) = args.target.connect(global)?;
    let (again, target) = (global.clone(), args.target.clone());
    let reconnect = Box::new(move || target.connect(&again).ok().map(|(client, _)| client));
    let mut session = Session::new(client, reconnect, global.output, args.autocommit);
    if files.is_empty() && args.command.is_empty() {
        return prompt::run(session, tls, args.history);
    }

    let mut out = io::stdout().lock();
    let (mut commands, mut files) = (args.command.iter(), files.into_iter());
    let ran = args.order.iter().try_for_each(|option| match option {
        ScriptOption::Command => {
            let text = commands.next().expect("each -c has a value");
            session.run(text.as_bytes(), Origin::Argument, &mut out)
        }
        ScriptOption::File => {
            let (name, file) = files.next().expect("each -f has a value");
            session.run(file, Origin::File(&name), &mut out)
        }
    });
    if let Err(mut failure) = ran {
        session.roll_back(&mut failure);
        return Err(failure);
    }
    session.finish()?;
    out.flush()?;
    Ok(ExitCode::SUCCESS)
}

fn open(name: String, file: io::Result<impl Read + Send + 'static>) -> Result<(String, Decoded), Failure> {
    match file.and_then(|file| decode(Box::new(file))).map_err(io_failure) {
        Ok(file) => Ok((name, file)),
        Err(failure) => Err(Failure::new(failure.exit, format!("{name}: {}", failure.message))),
    }
}
