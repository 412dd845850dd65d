//! The REPL's commands and their parser.

use super::super::args::Format;
use super::super::online::Online;
use super::super::playground::NodeCommand;
use super::super::suggestions;
use super::words::{self, Word};
use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};

/// One line.
#[derive(Parser)]
#[command(name = "", no_binary_name = true, disable_help_flag = true, disable_help_subcommand = true)]
struct Line {
    #[command(subcommand)]
    command: LineCommand,
}

#[derive(Subcommand)]
pub(crate) enum LineCommand {
    #[command(flatten)]
    Online(Online),
    /// Begin a transaction: `begin snapshot`, `begin read only`; serializable by default.
    Begin {
        /// `read_committed`, `snapshot` or `serializable`; `read only`.
        #[arg(trailing_var_arg = true)]
        words: Vec<String>,
    },
    /// Commit the transaction and print its commit timestamp.
    Commit,
    /// Roll back the transaction.
    #[command(alias = "rollback")]
    Abort,
    /// Lock a key until the transaction ends.
    Lock {
        /// The key.
        key: String,
    },
    #[command(flatten)]
    Nodes(NodeCommand),
    /// A line of SQL, at the demo's prompt.
    #[command(skip)]
    Sql(String),
    /// Set the output format.
    Output {
        /// The format.
        #[arg(value_enum, ignore_case = true)]
        format: Format,
    },
    /// List the commands, or explain one: `help scan`.
    #[command(alias = "?")]
    Help {
        /// The command to explain.
        words: Vec<String>,
    },
    /// Clear the screen (also ctrl-l).
    Clear,
    /// Exit (also ctrl-d).
    #[command(aliases = ["quit", "\\q"])]
    Exit,
}

/// The help template: the list of commands, without a usage line or headings.
const HELP: &str =
    "{subcommands}\n\nAn unquoted value is the rest of the line after its key. `help put` explains `put`.";

/// The first words of SQL statements. None is a command; `DELETE` is one, and so counts only before `FROM`.
const SQL_WORDS: [&str; 13] = [
    "select", "with", "table", "values", "insert", "update", "create", "alter", "drop", "truncate",
    "explain", "analyze", "show",
];

fn is_sql(words: &[Word]) -> bool {
    let is = |at: usize, keyword: &str| {
        words.get(at).is_some_and(|word| word.text.trim_end_matches(';').eq_ignore_ascii_case(keyword))
    };
    SQL_WORDS.iter().any(|keyword| is(0, keyword)) || is(0, "delete") && is(1, "from") && words.len() > 2
}

/// The line parser. It is expensive to build, so each session builds it once.
pub(crate) struct Grammar {
    commands: clap::Command,
    /// Whether this is the demo's prompt, which also runs SQL.
    has_nodes: bool,
}

impl Grammar {
    /// The help lists the node commands only if `has_nodes` is set.
    pub(crate) fn new(has_nodes: bool) -> Self {
        let mut commands = Line::command().help_template(HELP);
        for word in NodeCommand::WORDS {
            commands = commands.mut_subcommand(word, |command| command.hide(!has_nodes));
        }
        commands.build();
        Self { commands, has_nodes }
    }

    /// All commands, for completion.
    pub(super) fn commands(&self) -> &clap::Command {
        &self.commands
    }

    /// Parses a line. Returns none if it is empty or a comment.
    pub(crate) fn parse(&mut self, line: &str) -> Result<Option<LineCommand>, clap::Error> {
        if line.trim_start().starts_with('#') {
            return Ok(None);
        }
        let mut words = words::words(line);
        if words.is_empty() {
            return Ok(None);
        }
        if self.has_nodes && is_sql(&words) {
            return Ok(Some(LineCommand::Sql(line.to_owned())));
        }
        let (depth, command) = self.name_commands(&mut words);
        let asks_for_help = match words.get(depth) {
            Some(word) => ["-h", "--help"].contains(&word.text.as_str()) && !word.is_quoted,
            // A command such as `txn` without its subcommand shows its help.
            None => command.has_subcommands(),
        };
        if depth > 0 && asks_for_help {
            words.truncate(depth);
            let words = words.into_iter().map(|word| word.text).collect();
            return Ok(Some(LineCommand::Help { words }));
        }
        let words = match Some(command).filter(|command| ["put", "append"].contains(&command.get_name())) {
            Some(command) => put_words(command, line, words),
            None => words.into_iter().map(|word| word.text).collect(),
        };
        let found = self.commands.try_get_matches_from_mut(words);
        let command = found.and_then(|found| Line::from_arg_matches(&found)).map_err(|mut error| {
            // A usage line would add nothing to `help`.
            if error.kind() == clap::error::ErrorKind::InvalidSubcommand {
                error.remove(clap::error::ContextKind::Usage);
            }
            suggestions::advise(error, &self.commands)
        })?;
        Ok(Some(command.command))
    }

    /// Replaces command words, typed in any case, with their canonical names. Returns their count and the innermost command.
    fn name_commands(&self, words: &mut [Word]) -> (usize, &clap::Command) {
        let mut commands = &self.commands;
        let mut depth = 0;
        for word in words {
            let Some(command) = find(commands, &word.text) else { break };
            command.get_name().clone_into(&mut word.text);
            commands = command;
            depth += 1;
        }
        (depth, commands)
    }

    /// The text of `help`, or of `help cluster nodes`.
    pub(crate) fn help(&mut self, words: &[String]) -> clap::builder::StyledStr {
        let mut command = &mut self.commands;
        for word in words {
            let Some(name) = find(command, word).map(|found| found.get_name().to_owned()) else { break };
            command = command.find_subcommand_mut(name).expect("was just found");
        }
        command.render_help()
    }
}

/// Rewords a clap error for the REPL, where subcommands are simply called commands.
pub(super) fn named(text: String) -> String {
    text.replace("unrecognized subcommand", "there is no command").replace("subcommand", "command")
}

/// A command by one of its names, in any case.
pub(super) fn find<'a>(commands: &'a clap::Command, word: &str) -> Option<&'a clap::Command> {
    commands.get_subcommands().find(|command| {
        let mut names = std::iter::once(command.get_name()).chain(command.get_all_aliases());
        names.any(|name| name.eq_ignore_ascii_case(word))
    })
}

/// The number of words that the option at the start of `words` occupies; none if there is no option.
fn option_length(command: &clap::Command, words: &[Word]) -> Option<usize> {
    let word = words.first().filter(|word| !word.is_quoted)?;
    let (name, value) = match word.text.split_once('=') {
        Some((name, _)) => (name, true),
        None => (word.text.as_str(), false),
    };
    let option = command
        .get_arguments()
        .find(|option| option.get_long().is_some_and(|long| name.strip_prefix("--") == Some(long)))?;
    Some(if option.get_action().takes_values() && !value { 2.min(words.len()) } else { 1 })
}

/// Regroups the words of `put` or `append`: the value is the rest of the line. Options may precede the key or surround the value.
fn put_words(put: &clap::Command, line: &str, words: Vec<Word>) -> Vec<String> {
    let mut at = 1;
    let mut options = Vec::new();
    let skip = |at: &mut usize, options: &mut Vec<Word>| {
        while let Some(length) = option_length(put, &words[*at..]) {
            options.extend_from_slice(&words[*at..*at + length]);
            *at += length;
        }
    };
    skip(&mut at, &mut options);
    let key = words.get(at).cloned();
    at = words.len().min(at + 1);
    skip(&mut at, &mut options);
    let mut end = words.len();
    while let Some(length) = (1..=2)
        .find(|&length| end > at + length && option_length(put, &words[end - length..end]) == Some(length))
    {
        options.extend_from_slice(&words[end - length..end]);
        end -= length;
    }
    let value = words[at..end].first().map(|first| words::value(&line[first.start..words[end - 1].end]));
    let mut all = vec![put.get_name().to_owned()];
    all.extend(options.into_iter().map(|word| word.text));
    // After `--`, a key or value that begins with a hyphen is not parsed as an option.
    if let Some(key) = key {
        all.extend(["--".to_owned(), key.text]);
    }
    all.extend(value);
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<Option<LineCommand>, String> {
        Grammar::new(false).parse(line).map_err(|error| error.to_string())
    }

    fn put(line: &str) -> (String, String, bool, Option<u64>) {
        match parse(line) {
            Ok(Some(LineCommand::Online(Online::Put(put)))) => {
                let version = put.if_version.map(|version| version.to_string().parse().expect("a number"));
                (put.key, put.value, put.if_absent, version)
            }
            Ok(_) => panic!("{line}: something else"),
            Err(error) => panic!("{line}: {error}"),
        }
    }

    #[test]
    fn put_value_is_the_literal_rest_of_the_line() {
        Line::command().debug_assert();
        for (line, key, value) in [
            (r#"put j {"a":1}"#, "j", r#"{"a":1}"#),
            (r#"PUT j  {"a": 1,  "b": [1, 2]} "#, "j", r#"{"a": 1,  "b": [1, 2]}"#),
            ("put greeting hello,  world", "greeting", "hello,  world"),
            ("put 'my key' 'hello '", "my key", "hello "),
            ("put colour #fff", "colour", "#fff"),
            (r"put path C:\temp\new", "path", r"C:\temp\new"),
            ("put k it's", "k", "it's"),
            ("put k -5", "k", "-5"),
            ("put k -", "k", "-"),
            ("put k --5 --x", "k", "--5 --x"),
            ("put k ''", "k", ""),
            ("put k '--if-absent'", "k", "--if-absent"),
            ("put -k v", "-k", "v"),
        ] {
            assert_eq!(put(line), (key.to_owned(), value.to_owned(), false, None), "{line}");
        }
    }

    #[test]
    fn append_value_is_the_literal_rest_of_the_line() {
        let line = parse("append log  two  words");
        assert!(
            matches!(line, Ok(Some(LineCommand::Online(Online::Append(append)))) if append.value == "two  words")
        );
    }

    #[test]
    fn options_may_precede_the_key_or_surround_the_value() {
        let expected = |value: &str| ("k".to_owned(), value.to_owned(), true, None);
        for line in ["put --if-absent k a b", "put k --if-absent a b", "put k a b --if-absent"] {
            assert_eq!(put(line), expected("a b"), "{line}");
        }
        for line in ["put k v --if-version 7", "put k v --if-version=7", "put --if-version 7 k v"] {
            assert_eq!(put(line), ("k".to_owned(), "v".to_owned(), false, Some(7)), "{line}");
        }
        for line in ["put --help", "PUT -h", "help put"] {
            assert!(
                matches!(parse(line), Ok(Some(LineCommand::Help { words })) if words == ["put"]),
                "{line}"
            );
        }
        assert!(matches!(parse("txn"), Ok(Some(LineCommand::Help { words })) if words == ["txn"]));
        for line in ["put", "put k", "put k --if-absent", "put k v --if-version soon"] {
            assert!(parse(line).is_err(), "{line}");
        }
    }

    #[test]
    fn commands_are_case_insensitive() {
        assert!(matches!(parse("GET a"), Ok(Some(LineCommand::Online(Online::Get(get)))) if get.key == "a"));
        assert!(matches!(parse("Cluster STATUS"), Ok(Some(LineCommand::Online(Online::Cluster(_))))));
        assert!(matches!(parse("ROLLBACK"), Ok(Some(LineCommand::Abort))));
        assert!(matches!(parse("output JSON"), Ok(Some(LineCommand::Output { format: Format::Json }))));
        let begin = parse("BEGIN snapshot read only");
        assert!(matches!(begin, Ok(Some(LineCommand::Begin { words })) if words.len() == 3));
        assert!(matches!(parse("  # get a"), Ok(None)) && matches!(parse("  "), Ok(None)));
    }

    #[test]
    fn only_the_demo_takes_sql() {
        let mut demo = Grammar::new(true);
        for line in ["select 1", "DELETE FROM orders WHERE id = 1;", "analyze;"] {
            assert!(matches!(demo.parse(line), Ok(Some(LineCommand::Sql(text))) if text == line), "{line}");
        }
        assert!(matches!(demo.parse("delete from"), Ok(Some(LineCommand::Online(Online::Del(_))))));
        assert!(SQL_WORDS.iter().all(|word| find(demo.commands(), word).is_none()));
        assert!(parse("select 1").err().expect("no such command").contains("trandb sql"));
    }

    #[test]
    fn help_and_errors_have_no_stray_words() {
        let help = Grammar::new(false).help(&[]).to_string();
        assert!(help.trim_start().starts_with("get "), "{help}");
        assert!(!help.contains("Usage") && !help.contains("subcommand") && !help.contains("kill"), "{help}");
        assert!(Grammar::new(true).help(&[]).to_string().contains("kill"));
        let help = Grammar::new(false).help(&["CLUSTER".to_owned(), "nodes".to_owned()]).to_string();
        assert!(help.contains("List nodes"), "{help}");
        let error = parse("set a b").err().expect("no such command");
        assert!(error.contains("`put KEY VALUE`") && !error.contains("Usage"), "{error}");
        let error = parse("multi").err().expect("no such command");
        assert!(error.contains("`begin`"), "{error}");
    }
}
