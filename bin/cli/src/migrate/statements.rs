//! The statements of one file, checked so that none of them can end the runner's transaction.

use super::error::Error;
use crate::failure::{CORRUPT, Failure};
use crate::sql::script::{Script, Statement};
use crate::sql::session::{Kind, io_failure, meta_command, position};
use postgres::Client;
use std::io::Write;
use std::path::Path;

pub(super) struct Statements {
    file: String,
    /// The file's own `BEGIN`, which may choose an isolation level.
    begin: Option<Statement>,
    /// Each with its rows, if it is a `COPY ... FROM STDIN`.
    body: Vec<(Statement, Option<Vec<u8>>)>,
}

impl Statements {
    pub(super) fn parse(path: &Path, text: &[u8]) -> Result<Self, Failure> {
        let file = path.display().to_string();
        let invalid = |line: u64, why: &str| Failure::new(CORRUPT, format!("{file}:{line}: {why}"));
        let (mut script, mut body) = (Script::new(text), Vec::new());
        while let Some(statement) =
            script.next().map_err(|error| invalid(script.line(), &error.to_string()))?
        {
            let (line, mut rows) = (statement.line, None);
            if statement.text.starts_with('\\') {
                meta_command(&statement.text).map_err(|failure| invalid(line, &failure.message))?;
                continue;
            }
            if Kind::of(&statement) == Kind::CopyIn {
                script
                    .copy_rows(rows.insert(Vec::new()))
                    .map_err(|error| invalid(line, &error.to_string()))?;
            }
            body.push((statement, rows));
        }

        let is_wrapped = matches!(&body[..], [(first, _), .., (last, _)]
            if Kind::of(first) == Kind::Begin && Kind::of(last) == Kind::Commit && !has_options(last));
        let begin = is_wrapped.then(|| {
            body.pop();
            body.remove(0).0
        });
        if let Some((line, why)) =
            body.iter().find_map(|(statement, _)| Some((statement.line, refusal(statement)?)))
        {
            return Err(invalid(line, why));
        }
        if body.is_empty() {
            return Err(Failure::new(
                CORRUPT,
                format!("{file} has no statements; if that is intended, write SELECT 1"),
            ));
        }
        Ok(Self { file, begin, body })
    }

    pub(super) fn file(&self) -> &str {
        &self.file
    }

    pub(super) fn begin(&self, client: &mut Client) -> Result<(), Error> {
        match &self.begin {
            Some(begin) => self.execute(begin, None, client)?,
            None => client.batch_execute("BEGIN")?,
        }
        // A file with one statement runs as that statement would by itself.
        if self.body.len() == 1 {
            client.batch_execute("SET LOCAL trandb.online_ddl = on")?;
        }
        Ok(())
    }

    /// Runs the statements up to the first error. The connection cannot be used after one.
    pub(super) fn run(&self, client: &mut Client) -> Result<(), Error> {
        self.body.iter().try_for_each(|(statement, rows)| self.execute(statement, rows.as_deref(), client))
    }

    fn execute(&self, statement: &Statement, rows: Option<&[u8]>, client: &mut Client) -> Result<(), Error> {
        let located = |error: postgres::Error| {
            let before = statement.text.chars().take(position(&error));
            let line = statement.line + before.filter(|&c| c == '\n').count() as u64;
            Error::from(error).at(format_args!("{}:{line}", self.file))
        };
        let Some(rows) = rows else { return client.batch_execute(&statement.text).map_err(located) };
        let mut writer = client.copy_in(&statement.text).map_err(located)?;
        writer.write_all(rows).map_err(|error| {
            Error::transient(io_failure(error)).at(format_args!("{}:{}", self.file, statement.line))
        })?;
        writer.finish().map(drop).map_err(located)
    }
}

/// Whether a `COMMIT` has anything but noise words.
fn has_options(commit: &Statement) -> bool {
    commit.words.iter().skip(1).any(|word| word != "WORK" && word != "TRANSACTION")
}

/// The reason for which a statement cannot be part of a migration.
fn refusal(statement: &Statement) -> Option<&'static str> {
    let is_two_phase = statement.words.iter().take(2).eq(["PREPARE", "TRANSACTION"]);
    match Kind::of(statement) {
        kind if is_two_phase || matches!(kind, Kind::Begin | Kind::Commit | Kind::Rollback) => Some(
            "a migration is one transaction: only a BEGIN at its start with a COMMIT at its end is allowed",
        ),
        Kind::CopyOut => Some("a migration cannot use COPY TO STDOUT"),
        _ => None,
    }
}
