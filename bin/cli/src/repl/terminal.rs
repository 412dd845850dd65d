//! The REPL on a terminal, with line editing, tab completion and a history file.

use super::super::failure::{Failure, INTERRUPTED, USAGE};
use super::complete::Completions;
use super::grammar;
use super::session::{Session, Turn};
use crate::history::with_history;
use reedline::{
    ColumnarMenu, Emacs, KeyCode, KeyModifiers, MenuBuilder, Prompt, PromptEditMode, PromptHistorySearch,
    Reedline, ReedlineEvent, ReedlineMenu, Signal, default_emacs_keybindings,
};
use std::borrow::Cow;
use std::io::{IsTerminal, Write};
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::runtime::Runtime;
use tokio::signal::unix::{SignalKind, signal};

const MENU: &str = "completions";

/// The indicator between the prompt and the input.
const MARK: &str = "> ";

/// Runs commands until ctrl-d, `exit`, or a termination signal.
pub(super) fn run(
    runtime: &Runtime,
    session: &mut Session,
    name: &str,
    history: Option<PathBuf>,
) -> Result<ExitCode, Failure> {
    let stop = Arc::new(AtomicBool::new(false));
    runtime.spawn(stop_on_signal(stop.clone()));
    let mut editor = editor(runtime, session, history).with_break_signal(stop);
    loop {
        session.report_exits();
        match editor.read_line(&Line::new(name, session))? {
            Signal::Success(line) => {
                if let Turn::End = runtime.block_on(run_line(session, &line)) {
                    break;
                }
            }
            Signal::CtrlD | Signal::ExternalBreak(_) => break,
            // Drops the line that was being typed.
            _ => {}
        }
    }
    runtime.block_on(session.abort_open_txn());
    Ok(ExitCode::SUCCESS)
}

/// Sets `stop` on SIGHUP or SIGTERM, so that the session can abort its open transaction before the process exits.
async fn stop_on_signal(stop: Arc<AtomicBool>) {
    let (Ok(mut hangup), Ok(mut terminate)) = (signal(SignalKind::hangup()), signal(SignalKind::terminate()))
    else {
        return;
    };
    tokio::select! {
        _ = hangup.recv() => {}
        _ = terminate.recv() => {}
    }
    stop.store(true, Ordering::Relaxed);
}

fn editor(runtime: &Runtime, session: &Session, history: Option<PathBuf>) -> Reedline {
    let mut keys = default_emacs_keybindings();
    let complete = vec![ReedlineEvent::Menu(MENU.to_owned()), ReedlineEvent::MenuNext];
    keys.add_binding(KeyModifiers::NONE, KeyCode::Tab, ReedlineEvent::UntilFound(complete));
    keys.add_binding(KeyModifiers::SHIFT, KeyCode::BackTab, ReedlineEvent::MenuPrevious);
    let menu = ColumnarMenu::default().with_name(MENU).with_marker(MARK);
    let completions =
        Completions::new(session.grammar.commands(), session.client.clone(), runtime.handle().clone());
    let editor = Reedline::create()
        .with_ansi_colors(has_colours())
        .with_edit_mode(Box::new(Emacs::new(keys)))
        .with_completer(Box::new(completions))
        .with_menu(ReedlineMenu::EngineCompleter(Box::new(menu)))
        .with_quick_completions(true)
        .with_partial_completions(true);
    let named = || std::env::var_os("TRANDB_HISTORY").filter(|path| !path.is_empty()).map(PathBuf::from);
    with_history(editor, history.or_else(named), "history")
}

/// Runs a line. Ctrl-c stops waiting for its result.
async fn run_line(session: &mut Session, line: &str) -> Turn {
    let command = match session.grammar.parse(line) {
        Ok(Some(command)) => command,
        Ok(None) => return Turn::Next(ExitCode::SUCCESS),
        Err(error) => {
            let text = match std::io::stderr().is_terminal() && has_colours() {
                true => error.render().ansi().to_string(),
                false => error.render().to_string(),
            };
            eprint!("{}", grammar::named(text));
            return Turn::Next(ExitCode::from(USAGE));
        }
    };
    let mut out = std::io::stdout().lock();
    let result = tokio::select! {
        biased;
        result = session.run(command, &mut out) => result,
        _ = tokio::signal::ctrl_c() => {
            let message = "interrupted; the request may still have taken effect";
            Err(Failure::new(INTERRUPTED, message))
        }
    };
    let _ = out.flush();
    result.unwrap_or_else(|failure| Turn::Next(failure.report()))
}

fn has_colours() -> bool {
    std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty())
}

/// The prompt text.
struct Line(String);

impl Line {
    fn new(name: &str, session: &Session) -> Self {
        Self(match &session.txn {
            None => name.to_owned(),
            Some(txn) => format!("{name} txn {}", txn.id()),
        })
    }
}

impl Prompt for Line {
    fn render_prompt_left(&self) -> Cow<'_, str> {
        Cow::Borrowed(&self.0)
    }

    fn render_prompt_right(&self) -> Cow<'_, str> {
        Cow::Borrowed("")
    }

    fn render_prompt_indicator(&self, _: PromptEditMode) -> Cow<'_, str> {
        Cow::Borrowed(MARK)
    }

    fn render_prompt_multiline_indicator(&self) -> Cow<'_, str> {
        Cow::Borrowed("| ")
    }

    fn render_prompt_history_search_indicator(&self, search: PromptHistorySearch) -> Cow<'_, str> {
        Cow::Owned(format!(" (search: {}) ", search.term))
    }
}
