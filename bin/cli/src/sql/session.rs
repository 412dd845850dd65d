//! Runs scripts statement by statement, and tracks the state of the transaction.
//!
//! A script of several statements is one transaction unless it has its own `BEGIN` and `COMMIT`.

use super::super::args::Format;
use super::super::failure::{CORRUPT, FAILED, Failure, IO, USAGE};
use super::super::output::{Rows, ScriptOutput};
use super::connect::failure;
use super::script::{Script, Statement};
use postgres::{Client, SimpleQueryMessage};
use serde_json::Value;
use std::io::{self, BufRead, IsTerminal, Write};

/// Where a script comes from.
#[derive(Clone, Copy)]
pub(super) enum Origin<'a> {
    /// A file or a pipe, by name. The rows of a `COPY` follow the statement.
    File(&'a str),
    /// The command line. The rows of a `COPY` come from standard input.
    Argument,
    /// The prompt, which takes no rows.
    Prompt,
}

/// The class of a statement, which determines how the client handles it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Begin,
    Commit,
    Rollback,
    RollbackToSavepoint,
    /// Changes only the session.
    Setting,
    CopyIn,
    CopyOut,
    Query,
    Other,
}

impl Kind {
    pub(crate) fn of(statement: &Statement) -> Self {
        let words: Vec<&str> = statement.words.iter().map(String::as_str).collect();
        let has = |pair: [&str; 2]| words.windows(2).any(|window| window == pair);
        match words[..] {
            ["BEGIN" | "START", ..] => Self::Begin,
            ["COMMIT" | "END", ..] => Self::Commit,
            ["ROLLBACK", ..] if words.contains(&"TO") => Self::RollbackToSavepoint,
            ["ROLLBACK" | "ABORT", ..] => Self::Rollback,
            ["SET", "LOCAL" | "TRANSACTION" | "CONSTRAINTS", ..] => Self::Query,
            ["SET" | "RESET" | "SHOW" | "DISCARD", ..] => Self::Setting,
            ["COPY", ..] if has(["FROM", "STDIN"]) => Self::CopyIn,
            ["COPY", ..] if has(["TO", "STDOUT"]) => Self::CopyOut,
            ["SELECT", ..] if words.contains(&"INTO") => Self::Other,
            ["SELECT" | "VALUES" | "TABLE" | "DECLARE" | "FETCH" | "CLOSE", ..] => Self::Query,
            _ => Self::Other,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Transaction {
    None,
    /// Begun by this program, and committed at the end of the script.
    Implicit,
    /// Begun by the user.
    Explicit,
    /// A statement of an explicit transaction has failed.
    Failed,
}

/// Opens another connection like the first.
pub(super) type Reconnect = Box<dyn Fn() -> Option<Client>>;

/// A connection, and the state of its transaction.
pub(super) struct Session {
    pub(super) client: Client,
    reconnect: Reconnect,
    format: Format,
    autocommit: bool,
    transaction: Transaction,
    /// The open transaction has run more than queries.
    has_changes: bool,
}

impl Session {
    pub(super) fn new(client: Client, reconnect: Reconnect, format: Format, autocommit: bool) -> Self {
        Self { client, reconnect, format, autocommit, transaction: Transaction::None, has_changes: false }
    }

    /// Runs a script up to its first error, and prints the results.
    pub(super) fn run(
        &mut self,
        input: impl BufRead,
        origin: Origin<'_>,
        out: &mut dyn Write,
    ) -> Result<(), Failure> {
        let Err(mut failure) = self.run_all(&mut Script::new(input), origin, out) else { return Ok(()) };
        match self.transaction {
            // The server has not seen a statement that the client refused.
            Transaction::Explicit if failure.exit == FAILED => self.transaction = Transaction::Failed,
            Transaction::Explicit | Transaction::Failed => {}
            Transaction::Implicit | Transaction::None => self.roll_back(&mut failure),
        }
        Err(failure)
    }

    /// Rolls back the open transaction, and adds that to the failure's message.
    pub(super) fn roll_back(&mut self, failure: &mut Failure) {
        // Without a connection the server rolls back by itself.
        if std::mem::replace(&mut self.transaction, Transaction::None) != Transaction::None {
            let _ = self.client.batch_execute("ROLLBACK");
            failure.message += "\ntrandb: the transaction was rolled back";
        }
    }

    /// Fails if ending the program now discards changes.
    pub(super) fn finish(&mut self) -> Result<(), Failure> {
        if self.transaction == Transaction::None {
            return Ok(());
        }
        let mut failure = Failure::new(if self.has_changes { FAILED } else { 0 }, "BEGIN without COMMIT");
        self.roll_back(&mut failure);
        Err(failure)
    }

    fn run_all(
        &mut self,
        script: &mut Script<impl BufRead>,
        origin: Origin<'_>,
        out: &mut dyn Write,
    ) -> Result<(), Failure> {
        let located = |failure: Failure, line: u64| match origin {
            Origin::File(name) => Failure::new(failure.exit, format!("{name}:{line}: {}", failure.message)),
            _ if line > 1 => Failure::new(failure.exit, format!("line {line}: {}", failure.message)),
            _ => failure,
        };
        let mut out = ScriptOutput(out);
        while let Some(statement) =
            script.next().map_err(|error| located(io_failure(error), script.line()))?
        {
            self.step(&statement, script, origin, &mut out).map_err(|(failure, position)| {
                let before = statement.text.chars().take(position);
                located(failure, statement.line + before.filter(|&c| c == '\n').count() as u64)
            })?;
        }
        if self.transaction == Transaction::Implicit {
            self.transaction = Transaction::None;
            self.client.batch_execute("COMMIT").map_err(|error| failure(&error))?;
        }
        Ok(())
    }

    /// Runs one statement. An error comes with the number of the statement's characters before its cause.
    fn step(
        &mut self,
        statement: &Statement,
        script: &mut Script<impl BufRead>,
        origin: Origin<'_>,
        out: &mut dyn Write,
    ) -> Result<(), (Failure, usize)> {
        let in_server = |error: postgres::Error| (failure(&error), position(&error));
        let in_client = |error: io::Error| (io_failure(error), 0);
        if statement.text.starts_with('\\') {
            return meta_command(&statement.text).map_err(|failure| (failure, 0));
        }

        let kind = Kind::of(statement);
        if kind == Kind::CopyIn && matches!(origin, Origin::Prompt) {
            let why = "COPY FROM STDIN is not available at the prompt: run trandb sql -c 'COPY ... FROM STDIN' < FILE";
            return Err((Failure::new(USAGE, why), 0));
        }
        let needs_transaction = match kind {
            Kind::CopyIn if matches!(origin, Origin::File(_)) => true,
            // The last statement is atomic by itself, and the server then retries it after a conflict.
            Kind::CopyIn | Kind::CopyOut | Kind::Query | Kind::Other => {
                !script.is_at_end().map_err(in_client)?
            }
            _ => false,
        };
        if needs_transaction && !self.autocommit && self.transaction == Transaction::None {
            self.client.batch_execute("BEGIN").map_err(in_server)?;
            (self.transaction, self.has_changes) = (Transaction::Implicit, false);
        }
        self.has_changes |= matches!(kind, Kind::CopyIn | Kind::Other);

        match kind {
            Kind::Begin if self.transaction == Transaction::Implicit => {
                self.adopt_transaction(statement).map_err(in_server)
            }
            Kind::Commit | Kind::Rollback => {
                self.end_transaction(statement, kind).map_err(|failure| (failure, 0))
            }
            Kind::CopyIn => {
                let count = self.copy_in(statement, script, origin).map_err(|failure| (failure, 0))?;
                print(vec![SimpleQueryMessage::CommandComplete(count)], self.format, out).map_err(in_client)
            }
            Kind::CopyOut => {
                let mut rows = self.client.copy_out(&statement.text).map_err(in_server)?;
                io::copy(&mut rows, out).map(drop).map_err(in_client)
            }
            _ => {
                let answers = self.client.simple_query(&statement.text).map_err(|error| {
                    let needs_autocommit =
                        error.code().is_some_and(|state| matches!(state.code(), "25001" | "2D000"));
                    let (mut failure, position) = in_server(error);
                    // The statement cannot run in a transaction block, or is a procedure that commits.
                    if needs_autocommit && self.transaction == Transaction::Implicit {
                        failure.message +=
                            "\nhint: With --autocommit, each statement is its own transaction.";
                    }
                    (failure, position)
                })?;
                self.track(kind);
                print(answers, self.format, out).map_err(in_client)
            }
        }
    }

    fn copy_in(
        &mut self,
        copy: &Statement,
        script: &mut Script<impl BufRead>,
        origin: Origin<'_>,
    ) -> Result<u64, Failure> {
        let refused = match self.client.copy_in(&copy.text) {
            Ok(mut rows) => {
                let sent = match origin {
                    Origin::File(_) => script.copy_rows(&mut rows),
                    Origin::Argument | Origin::Prompt => copy_stdin(&mut rows),
                };
                sent.map_err(io_failure)?;
                return rows.finish().map_err(|error| failure(&error));
            }
            Err(error) => failure(&error),
        };
        // After a refused COPY the driver sends one Sync too many, and from then on assigns responses to the wrong requests.
        if let Some(client) = (self.reconnect)() {
            self.client = client;
            // For the rollback that follows every failure.
            if self.transaction != Transaction::None {
                let _ = self.client.batch_execute("BEGIN");
            }
        }
        Err(refused)
    }

    /// As in PostgreSQL, a `BEGIN` takes the statements before it into its transaction.
    fn adopt_transaction(&mut self, begin: &Statement) -> Result<(), postgres::Error> {
        let words = begin.words.iter().skip(1).map(String::as_str);
        let modes: Vec<&str> = words.filter(|word| !["TRANSACTION", "WORK"].contains(word)).collect();
        if !modes.is_empty() {
            self.client.batch_execute(&format!("SET TRANSACTION {}", modes.join(" ")))?;
        }
        self.transaction = Transaction::Explicit;
        Ok(())
    }

    fn end_transaction(&mut self, statement: &Statement, kind: Kind) -> Result<(), Failure> {
        let ended = self.client.batch_execute(&statement.text);
        // Class 42 and 0A000: the statement itself was not accepted, and the transaction is still open.
        let state = ended.as_ref().err().and_then(postgres::Error::code).map_or("", |state| state.code());
        if state.starts_with("42") || state == "0A000" {
            return ended.map_err(|error| failure(&error));
        }
        let before = std::mem::replace(&mut self.transaction, Transaction::None);
        ended.map_err(|error| failure(&error))?;
        if statement.words.ends_with(&["AND", "CHAIN"].map(str::to_owned)) {
            (self.transaction, self.has_changes) = (Transaction::Explicit, false);
        }
        match (kind, before) {
            (Kind::Commit, Transaction::Failed) => Err(Failure::new(
                FAILED,
                "the transaction was rolled back, because one of its statements had failed",
            )),
            _ => Ok(()),
        }
    }

    /// Notes the effect of a statement that has succeeded.
    fn track(&mut self, kind: Kind) {
        match (kind, self.transaction) {
            (Kind::Begin, Transaction::None) => {
                (self.transaction, self.has_changes) = (Transaction::Explicit, false)
            }
            (Kind::RollbackToSavepoint, Transaction::Failed) => self.transaction = Transaction::Explicit,
            _ => {}
        }
    }
}

/// Prints the results of statements.
pub(crate) fn print(answers: Vec<SimpleQueryMessage>, format: Format, out: &mut dyn Write) -> io::Result<()> {
    let mut rows: Option<Rows> = None;
    for answer in answers {
        match answer {
            SimpleQueryMessage::RowDescription(columns) => {
                rows = Some(Rows::named(columns.iter().map(|column| column.name().to_owned()).collect()));
            }
            SimpleQueryMessage::Row(row) => {
                let cell = |at| row.get(at).map_or(Value::Null, |text| Value::String(text.to_owned()));
                if let Some(rows) = &mut rows {
                    rows.push((0..row.len()).map(cell).collect());
                }
            }
            SimpleQueryMessage::CommandComplete(count) => match (rows.take(), format) {
                (Some(rows), format) => rows.print(format, out)?,
                (None, Format::Table) if count > 0 => writeln!(out, "{count} rows")?,
                (None, _) => {}
            },
            _ => {}
        }
    }
    Ok(())
}

/// `pg_dump` brackets its output with two commands that disable all others of `psql`, as they are here anyway.
pub(crate) fn meta_command(line: &str) -> Result<(), Failure> {
    match line.split_whitespace().next().unwrap_or_default() {
        "\\restrict" | "\\unrestrict" => Ok(()),
        "\\c" | "\\connect" => {
            Err(Failure::new(USAGE, "\\connect is a command of psql: give --database instead"))
        }
        other => Err(Failure::new(USAGE, format!("{other} is a command of psql, not SQL"))),
    }
}

fn copy_stdin(rows: &mut dyn Write) -> io::Result<()> {
    if io::stdin().is_terminal() {
        eprintln!("type the rows, and end them with ctrl-d");
    }
    io::copy(&mut io::stdin().lock(), rows).map(drop)
}

pub(crate) fn io_failure(error: io::Error) -> Failure {
    match error.get_ref().and_then(|inner| inner.downcast_ref()) {
        Some(of_server) => failure(of_server),
        None => Failure::new(
            if error.kind() == io::ErrorKind::InvalidData { CORRUPT } else { IO },
            error.to_string(),
        ),
    }
}

/// The number of a statement's characters before the cause of its error.
pub(crate) fn position(error: &postgres::Error) -> usize {
    match error.as_db_error().and_then(|error| error.position()) {
        Some(postgres::error::ErrorPosition::Original(position)) => position.saturating_sub(1) as usize,
        _ => 0,
    }
}
