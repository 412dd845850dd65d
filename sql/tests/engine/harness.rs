//! Runs a script and holds what is answered against what PostgreSQL has answered.

use super::memory::Memory;
use futures_util::FutureExt;
use std::sync::Arc;
use trandb_sql::session::{Session, Shared, StatementResult, shown as shown_value};

/// No statement here blocks on another session.
pub(crate) fn shared(statement_bytes_max: usize) -> Shared {
    Shared::new(Arc::new(Memory::default()), Arc::default(), statement_bytes_max)
}

pub(crate) fn now<T>(future: impl Future<Output = T>) -> T {
    let mut future = std::pin::pin!(future);
    loop {
        if let Some(result) = future.as_mut().now_or_never() {
            return result;
        }
    }
}

pub(crate) fn run(session: &mut Session, text: &str) -> trandb_sql::Result<StatementResult> {
    let zone = session.zone.clone();
    now(zone.within(Box::pin(async {
        let prepared = session.prepare(text, Vec::new()).await?;
        session.execute(&prepared, &[], true, None).await
    })))
}

/// As `psql` shows it with the options of `ask-postgres`.
pub(crate) fn shown(session: &mut Session, text: &str) -> String {
    let result = run(session, text);
    let zone = session.zone.clone();
    now(zone.within(Box::pin(async { lines(result) })))
}

fn lines(result: trandb_sql::Result<StatementResult>) -> String {
    match result {
        Err(error) => format!("ERROR:  {}\n", error.code()),
        Ok(StatementResult::Rows { fields, rows, names, .. }) => {
            let line = |row: &Vec<_>| {
                let cells = row.iter().zip(&*fields).map(|(value, field): (&trandb_sql::value::Value, _)| {
                    if value.is_null() {
                        "NULL".to_owned()
                    } else {
                        shown_value(value, field.ty, names.as_deref())
                    }
                });
                cells.collect::<Vec<_>>().join("|") + "\n"
            };
            rows.iter().map(line).collect()
        }
        Ok(_) => String::new(),
    }
}

/// Statements end with a semicolon at the end of a line, outside `$$`.
pub(crate) fn statements(script: &str) -> Vec<String> {
    let mut all = vec![String::new()];
    for line in script.lines() {
        let last = all.last_mut().expect("there is one");
        *last += line;
        last.push('\n');
        if line.ends_with(';') && last.matches("$$").count().is_multiple_of(2) {
            all.push(String::new());
        }
    }
    all.retain(|statement| !statement.trim().is_empty());
    all
}

/// Runs a script with these optimizer rules disabled, and panics where an answer is another one.
pub(crate) fn check(name: &str, script: &str, answers: &str, disabled: &str) {
    check_within(64 << 20, (name, script, answers), disabled);
}

/// The same with a memory limit for each statement.
pub(crate) fn check_within(bytes_max: usize, (name, script, answers): (&str, &str, &str), disabled: &str) {
    let mut session = Session::new(Arc::new(shared(bytes_max)), "trandb", 1);
    if let Some(options) = script.lines().next().and_then(|line| line.strip_prefix("-- database: ")) {
        run(&mut session, &format!("CREATE DATABASE script {options}")).expect("has valid options");
        now(session.enter("script")).expect("exists");
    }
    run(&mut session, &format!("SET trandb.disabled_rules = '{disabled}'")).expect("names rules");
    session.keep_settings_as_defaults();
    // Before each answer stands the number of its statement.
    let mut expected = answers.split("\u{1}\n").skip(1);
    let mut wrong = Vec::new();
    let mut known = 0;
    for statement in statements(script) {
        let wanted = expected.next().expect("each statement has an answer: run ask-postgres");
        let found = shown(&mut session, &statement);
        let differs = statement.contains("-- differs:");
        known += usize::from(differs);
        let recorded = statement.lines().filter_map(|line| line.strip_prefix("-- trandb: "));
        let is_right = if differs { found != wanted && found.lines().eq(recorded) } else { found == wanted };
        if !is_right {
            wrong.push(format!("{statement}PostgreSQL:\n{wanted}here:\n{found}"));
        }
    }
    assert!(
        wrong.is_empty(),
        "{} statements of {name} ({known} known differences, disabled rules: {disabled:?}):\n\n{}",
        wrong.len(),
        wrong.join("\n")
    );
}
