//! The interactive SQL prompt.

use super::super::failure::Failure;
use super::connect::Tls;
use super::script::Script;
use super::session::{Origin, Session};
use crate::history::with_history;
use postgres::{Client, SimpleQueryMessage};
use reedline::{
    ColumnarMenu, Completer, CompletionResult, Emacs, KeyCode, KeyModifiers, MenuBuilder, Prompt,
    PromptEditMode, PromptHistorySearch, Reedline, ReedlineEvent, ReedlineMenu, Signal, Span, Suggestion,
    ValidationResult, Validator, default_emacs_keybindings,
};
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::time::Instant;

const MENU: &str = "completions";

const HELP: &str = "Statements end with a semicolon. Other commands:
  \\dt       list tables
  \\d NAME   show a table's columns and indexes
  \\timing   toggle timing of statements
  \\q        quit (also ctrl-d). Ctrl-c cancels the running statement";

const TABLES: &str = "\
SELECT table_schema AS schema, table_name AS name, table_type AS type FROM information_schema.tables
WHERE table_schema NOT IN ('pg_catalog', 'information_schema') ORDER BY 1, 2";

/// Keywords that tab completion suggests in addition to names.
const KEYWORDS: &str = "\
ALTER AND ANALYZE AS ASC BEGIN BETWEEN BY CASE CHECK COLUMN COMMIT CONSTRAINT COPY CREATE CROSS DEFAULT DELETE DESC DISTINCT DROP ELSE END
EXISTS EXPLAIN FALSE FOREIGN FROM FULL GRANT GROUP HAVING IN INDEX INNER INSERT INTO IS JOIN KEY LEFT LIKE LIMIT NOT NULL OFFSET ON OR ORDER
PRIMARY REFERENCES RETURNING REVOKE RIGHT ROLLBACK SELECT SET TABLE THEN TRUE UNION UNIQUE UPDATE USING VALUES VIEW WHEN WHERE WITH";

/// Names of tables and columns, as of the last change.
#[derive(Clone, Default)]
struct CatalogNames(Arc<Mutex<BTreeSet<String>>>);

impl CatalogNames {
    fn lock(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Reloads the names from the catalog. Errors are ignored, since they affect only completion.
    fn reload(&self, client: &mut Client) {
        let query = "SELECT table_name, column_name FROM information_schema.columns WHERE table_schema NOT IN ('information_schema', 'pg_catalog')";
        let Ok(answers) = client.simple_query(query) else { return };
        let mut names: BTreeSet<String> = KEYWORDS.split_whitespace().map(str::to_owned).collect();
        for answer in answers {
            if let SimpleQueryMessage::Row(row) = answer {
                names.extend((0..row.len()).filter_map(|at| row.get(at)).map(str::to_owned));
            }
        }
        *self.lock() = names;
    }
}

impl Completer for CatalogNames {
    fn complete(&mut self, line: &str, at: usize) -> CompletionResult {
        let is_part = |c: char| c.is_alphanumeric() || c == '_';
        let start = line[..at]
            .rfind(|c| !is_part(c))
            .map_or(0, |before| before + line[before..].chars().next().map_or(1, char::len_utf8));
        let typed = line[start..at].to_lowercase();
        let suggestion = |name: &String| Suggestion {
            value: name.clone(),
            span: Span::new(start, at),
            append_whitespace: true,
            ..Suggestion::default()
        };
        let names = self.lock();
        let fits = names.iter().filter(|name| !typed.is_empty() && name.to_lowercase().starts_with(&typed));
        CompletionResult::fresh(fits.map(suggestion).collect::<Vec<_>>())
    }
}

/// Decides whether the input is complete or continues on the next line.
struct Ends;

impl Validator for Ends {
    fn validate(&self, text: &str) -> ValidationResult {
        let text = text.trim();
        let mut script = Script::new(text.as_bytes());
        let is_closed = std::iter::from_fn(|| script.next().transpose()).all(|statement| statement.is_ok());
        let is_command = text.starts_with('\\') || ["", "help", "quit", "exit"].contains(&text);
        match is_command || (is_closed && text.ends_with(';')) {
            true => ValidationResult::Complete,
            false => ValidationResult::Incomplete,
        }
    }
}

struct Mark;

impl Prompt for Mark {
    fn render_prompt_left(&self) -> Cow<'_, str> {
        Cow::Borrowed("sql")
    }

    fn render_prompt_right(&self) -> Cow<'_, str> {
        Cow::Borrowed("")
    }

    fn render_prompt_indicator(&self, _: PromptEditMode) -> Cow<'_, str> {
        Cow::Borrowed("> ")
    }

    fn render_prompt_multiline_indicator(&self) -> Cow<'_, str> {
        Cow::Borrowed("  | ")
    }

    fn render_prompt_history_search_indicator(&self, search: PromptHistorySearch) -> Cow<'_, str> {
        Cow::Owned(format!(" (search: {}) ", search.term))
    }
}

fn editor(names: &CatalogNames, history: Option<PathBuf>) -> Reedline {
    let mut keys = default_emacs_keybindings();
    let complete = vec![ReedlineEvent::Menu(MENU.to_owned()), ReedlineEvent::MenuNext];
    keys.add_binding(KeyModifiers::NONE, KeyCode::Tab, ReedlineEvent::UntilFound(complete));
    let menu = ColumnarMenu::default().with_name(MENU);
    let editor = Reedline::create()
        .with_edit_mode(Box::new(Emacs::new(keys)))
        .with_completer(Box::new(names.clone()))
        .with_validator(Box::new(Ends))
        .with_menu(ReedlineMenu::EngineCompleter(Box::new(menu)))
        .with_quick_completions(true);
    with_history(editor, history, "sql-history")
}

/// Cancels the running statement whenever ctrl-c is pressed.
#[allow(clippy::disallowed_methods, reason = "the command line is not simulated")]
fn cancel_on_ctrl_c(client: &Client, tls: Tls) -> Result<(), Failure> {
    let (token, runtime) = (client.cancel_token(), crate::setup::runtime()?);
    std::thread::spawn(move || {
        while runtime.block_on(tokio::signal::ctrl_c()).is_ok() {
            // If the request fails, the statement keeps running and can be canceled again.
            let _ = token.cancel_query(tls.clone());
        }
    });
    Ok(())
}

/// Runs the entered statements until ctrl-d.
pub(super) fn run(mut session: Session, tls: Tls, history: Option<PathBuf>) -> Result<ExitCode, Failure> {
    cancel_on_ctrl_c(&session.client, tls)?;
    let names = CatalogNames::default();
    names.reload(&mut session.client);
    let mut editor = editor(&names, history);
    let mut shows_time = false;
    eprintln!("statements end with a semicolon; \\? shows help, tab completes names, ctrl-d exits");
    loop {
        let line = match editor.read_line(&Mark)? {
            Signal::Success(line) => line,
            Signal::CtrlD => break,
            _ => continue,
        };
        let mut words = line.trim().trim_end_matches(';').split_whitespace();
        let texts = match (words.next(), words.next()) {
            (None, _) => continue,
            (Some("\\q"), _) | (Some("quit" | "exit"), None) => break,
            (Some("\\timing"), _) => {
                shows_time = !shows_time;
                eprintln!("timing is {}", if shows_time { "on" } else { "off" });
                continue;
            }
            (Some("\\dt"), _) | (Some("\\d"), None) => vec![TABLES.to_owned()],
            (Some("\\d"), Some(name)) => describe(&mut session.client, name),
            (Some(first), second) if first.starts_with('\\') || (first, second) == ("help", None) => {
                eprintln!("{HELP}");
                continue;
            }
            _ => vec![line],
        };
        for text in texts {
            let began = Instant::now();
            match session.run(text.as_bytes(), Origin::Prompt, &mut std::io::stdout()) {
                Ok(()) if shows_time => eprintln!("{:.3} ms", began.elapsed().as_secs_f64() * 1000.0),
                Ok(()) => {}
                Err(failure) if session.client.is_closed() => return Ok(failure.report()),
                Err(failure) => failure.print(),
            }
            let first = text.split_whitespace().next().unwrap_or_default().to_uppercase();
            if ["CREATE", "ALTER", "DROP"].contains(&first.as_str()) {
                names.reload(&mut session.client);
            }
        }
    }
    if let Err(failure) = session.finish() {
        failure.print();
    }
    Ok(ExitCode::SUCCESS)
}

/// The queries that describe a table; none if there is no such table, which is reported.
fn describe(client: &mut Client, name: &str) -> Vec<String> {
    let literal = |part: &str| match part.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) {
        Some(quoted) => quoted.replace('\'', "''"),
        None => part.to_ascii_lowercase().replace('\'', "''"),
    };
    let filter = |schema_column: &str, table_column: &str| match name.split_once('.') {
        Some((schema, table)) => {
            format!("{schema_column} = '{}' AND {table_column} = '{}'", literal(schema), literal(table))
        }
        None => format!("{schema_column} <> 'information_schema' AND {table_column} = '{}'", literal(name)),
    };
    let columns = format!(
        "SELECT column_name AS column, data_type AS type, is_nullable AS nullable, column_default AS default \
         FROM information_schema.columns WHERE {} ORDER BY ordinal_position",
        filter("table_schema", "table_name")
    );
    let is_row = |answer: &SimpleQueryMessage| matches!(answer, SimpleQueryMessage::Row(_));
    if client.simple_query(&columns).is_ok_and(|answers| !answers.iter().any(is_row)) {
        eprintln!("trandb: there is no table {name}");
        return Vec::new();
    }
    let indexes = filter("schemaname", "tablename");
    vec![columns, format!("SELECT indexdef AS index FROM pg_indexes WHERE {indexes} ORDER BY 1")]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_complete_the_word_at_the_cursor() {
        let mut names = CatalogNames::default();
        names.lock().extend(["orders", "order_lines", "SELECT"].map(str::to_owned));
        let found = |names: &mut CatalogNames, line: &str| -> Vec<String> {
            let suggestions = names.complete(line, line.len());
            suggestions.suggestions().iter().map(|suggestion| suggestion.value.clone()).collect()
        };
        assert_eq!(found(&mut names, "select * from ord"), ["order_lines", "orders"]);
        assert_eq!(found(&mut names, "sel"), ["SELECT"]);
        assert_eq!(found(&mut names, "é.orders"), ["orders"]);
        assert!(found(&mut names, "select ").is_empty());
    }
}
