//! Tab completion of commands, options, option values, and the cluster's current keys.

use super::grammar::find;
use super::words::{self, Word};
use clap::{Arg, Command};
use reedline::{Completer, CompletionResult, Span, Suggestion};
use std::time::Duration;
use tokio::runtime::Handle;
use trandb_client::{Client, ScanRequest};

/// Maximum number of keys that are suggested.
const KEYS_MAX: u32 = 50;

/// The timeout for fetching keys, after which none are suggested.
const KEYS_TIMEOUT: Duration = Duration::from_millis(300);

/// The arguments that take a key or a key prefix.
const KEY_ARGUMENTS: [&str; 4] = ["key", "prefix", "start", "end"];

pub(super) struct Completions {
    commands: Command,
    client: Client,
    runtime: Handle,
}

/// The completions that apply at a position in a line.
#[derive(Debug, PartialEq, Eq)]
enum Wanted {
    /// Fixed candidates, each with its description.
    Texts(Vec<(String, Option<String>)>),
    /// Keys.
    Keys,
}

impl Completions {
    pub(super) fn new(commands: &Command, client: Client, runtime: Handle) -> Self {
        Self { commands: commands.clone(), client, runtime }
    }

    /// Fetches keys with this prefix. Returns none after an error or a timeout.
    fn keys(&self, prefix: &str) -> Vec<String> {
        let scan = ScanRequest {
            prefix: prefix.to_owned().into(),
            limit: KEYS_MAX,
            keys_only: true,
            ..ScanRequest::default()
        };
        let client = self.client.with_timeout(KEYS_TIMEOUT);
        let page =
            self.runtime.block_on(async { tokio::time::timeout(KEYS_TIMEOUT, client.scan(scan)).await });
        let Ok(Ok(page)) = page else { return Vec::new() };
        page.entries.iter().filter_map(|entry| words::typed(std::str::from_utf8(&entry.key).ok()?)).collect()
    }
}

impl Completer for Completions {
    fn complete(&mut self, line: &str, at: usize) -> CompletionResult {
        let (before, word) = split(&line[..at]);
        let span = Span::new(word.start, at);
        let texts = match wanted(&self.commands, &before, &word) {
            Wanted::Texts(texts) => texts,
            Wanted::Keys => {
                // Ignores an unclosed opening quote.
                let prefix = word.text.trim_start_matches(['"', '\'']);
                self.keys(prefix).into_iter().map(|key| (key, None)).collect()
            }
        };
        let suggestion = |(value, description): (String, Option<String>)| Suggestion {
            value,
            description,
            span,
            append_whitespace: true,
            ..Suggestion::default()
        };
        CompletionResult::fresh(texts.into_iter().map(suggestion).collect::<Vec<_>>())
    }
}

/// Splits the text before the cursor into the complete words and the word being typed.
fn split(head: &str) -> (Vec<Word>, Word) {
    let mut before = words::words(head);
    match before.pop_if(|last| last.end == head.len()) {
        Some(word) => (before, word),
        None => {
            let word = Word { text: String::new(), start: head.len(), end: head.len(), is_quoted: false };
            (before, word)
        }
    }
}

fn wanted(commands: &Command, before: &[Word], word: &Word) -> Wanted {
    let mut command = commands;
    let mut rest = before;
    while let [first, more @ ..] = rest
        && let Some(inner) = find(command, &first.text)
    {
        rest = more;
        // The arguments of `help` are command names.
        if inner.get_name() != "help" {
            command = inner;
        }
    }
    let typed = word.text.to_lowercase();
    if command.has_subcommands() {
        let shown = command.get_subcommands().filter(|inner| !inner.is_hide_set() && rest.is_empty());
        let texts =
            shown.map(|inner| (inner.get_name().to_owned(), inner.get_about().map(ToString::to_string)));
        return Wanted::Texts(texts.filter(|(name, _)| name.starts_with(&typed)).collect());
    }
    let takes_value = |word: &Word| {
        let option = word.text.strip_prefix("--").filter(|_| !word.is_quoted)?;
        command.get_arguments().find(|arg| arg.get_long() == Some(option) && arg.get_action().takes_values())
    };
    if let Some(option) = rest.last().and_then(takes_value) {
        return values(option, &typed);
    }
    if word.text.starts_with('-') {
        let options = command.get_arguments().filter(|option| !option.is_hide_set());
        let texts = options.filter_map(|option| {
            Some((format!("--{}", option.get_long()?), option.get_help().map(ToString::to_string)))
        });
        let is_new = |name: &str| rest.iter().all(|word| word.text != name);
        return Wanted::Texts(texts.filter(|(name, _)| name.starts_with(&typed) && is_new(name)).collect());
    }
    // Preceding options and their values do not count as positional arguments.
    let mut position = 0;
    let mut words = rest.iter();
    while let Some(word) = words.next() {
        if takes_value(word).is_some() {
            words.next();
        } else if !word.text.starts_with("--") {
            position += 1;
        }
    }
    match command.get_positionals().nth(position) {
        Some(argument) => values(argument, &typed),
        None => Wanted::Texts(Vec::new()),
    }
}

fn values(argument: &Arg, typed: &str) -> Wanted {
    if KEY_ARGUMENTS.contains(&argument.get_id().as_str()) {
        return Wanted::Keys;
    }
    let values =
        argument.get_possible_values().into_iter().filter(|value| value.get_name().starts_with(typed));
    let text = |value: clap::builder::PossibleValue| {
        (value.get_name().to_owned(), value.get_help().map(ToString::to_string))
    };
    Wanted::Texts(values.map(text).collect())
}

#[cfg(test)]
mod tests {
    use super::super::grammar::Grammar;
    use super::*;

    fn offers(line: &str) -> Option<Vec<String>> {
        let grammar = Grammar::new(false);
        let (before, word) = split(line);
        match wanted(grammar.commands(), &before, &word) {
            Wanted::Texts(texts) => Some(texts.into_iter().map(|(text, _)| text).collect()),
            Wanted::Keys => None,
        }
    }

    #[test]
    fn completes_commands_options_and_values() {
        let cases: [(&str, &[&str]); 10] = [
            ("ch", &["checkpoint"]),
            ("EX", &["exists", "exit"]),
            ("cluster s", &["status", "split"]),
            ("help clu", &["cluster"]),
            ("help cluster nod", &["nodes"]),
            ("put --if", &["--if-version", "--if-absent"]),
            ("put --if-absent --if", &["--if-version"]),
            ("output ", &["table", "json", "csv"]),
            ("put k v", &[]),
            ("frobnicate x", &[]),
        ];
        for (line, expected) in cases {
            assert_eq!(offers(line).as_deref(), Some(&expected.map_texts()[..]), "{line}");
        }
        assert!(offers("").is_some_and(|all| all.len() > 10 && !all.contains(&"kill".to_owned())));
    }

    #[test]
    fn completes_keys_for_key_arguments() {
        for line in
            ["get ", "GET us", "put --if-absent us", "scan --prefix ", "del --if-version 7 a", "lock a"]
        {
            assert_eq!(offers(line), None, "{line}");
        }
    }

    trait Texts {
        fn map_texts(&self) -> Vec<String>;
    }

    impl Texts for &[&str] {
        fn map_texts(&self) -> Vec<String> {
            self.iter().map(|text| (*text).to_owned()).collect()
        }
    }
}
