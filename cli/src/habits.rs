//! Commands that people know from elsewhere, and what they are called here.

use clap::builder::StyledStr;
use clap::error::{ContextKind, ContextValue, ErrorKind};

/// Another tool's word, and the command that does it.
const HABITS: [(&str, &str); 23] = [
    ("set", "put KEY VALUE"),
    ("insert", "put KEY VALUE"),
    ("update", "put KEY VALUE"),
    ("upsert", "put KEY VALUE"),
    ("write", "put KEY VALUE"),
    ("setnx", "put KEY VALUE --if-absent"),
    ("incr", "increment KEY"),
    ("decr", "increment KEY -1"),
    ("read", "get KEY"),
    ("cat", "get KEY"),
    ("ls", "scan --prefix TEXT"),
    ("list", "scan --prefix TEXT"),
    ("keys", "scan --keys-only"),
    ("range", "scan --start KEY --end KEY"),
    ("select", "scan --prefix TEXT"),
    ("multi", "begin"),
    ("exec", "commit"),
    ("discard", "abort"),
    ("status", "cluster status"),
    ("info", "cluster status"),
    ("members", "cluster nodes"),
    ("verify", "cluster verify"),
    ("ping", "health"),
];

/// What the command is that does what `word` does elsewhere; none if there is none among `commands`.
fn ours(word: &str, commands: &clap::Command) -> Option<&'static str> {
    let (_, ours) = HABITS.iter().find(|(habit, _)| habit.eq_ignore_ascii_case(word))?;
    commands.find_subcommand(ours.split(' ').next()?).map(|_| *ours)
}

/// Whether an error is about a subcommand of a command, as in `txn list`. Only its usage line tells.
fn is_nested(error: &clap::Error, commands: &clap::Command) -> bool {
    let usage = error.get(ContextKind::Usage).map(ToString::to_string).unwrap_or_default();
    usage.split_whitespace().any(|word| commands.find_subcommand(word).is_some())
}

/// Has an error about an unknown command name the right one, if it is a word of habit.
pub(super) fn advise(mut error: clap::Error, commands: &clap::Command) -> clap::Error {
    if error.kind() == ErrorKind::InvalidSubcommand
        && let Some(ContextValue::String(word)) = error.get(ContextKind::InvalidSubcommand)
        && !is_nested(&error, commands)
        && let Some(ours) = ours(word, commands)
    {
        let is_sql = ["select", "insert", "update"].iter().any(|keyword| keyword.eq_ignore_ascii_case(word));
        let sql = if is_sql { "; for tables, use `trandb sql`" } else { "" };
        // Of names that merely look alike, `get` for `set` would be a bad one.
        error.remove(ContextKind::SuggestedSubcommand);
        let tip = StyledStr::from(format!("the equivalent command is `{ours}`{sql}"));
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip]));
    }
    error
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::Cli;
    use clap::{CommandFactory, Parser};

    #[test]
    fn words_of_habit_are_answered_with_ours() {
        let advice = |words: &[&str]| {
            let error = Cli::try_parse_from(words).err().expect("no such command");
            advise(error, &Cli::command()).to_string()
        };
        assert!(!advice(&["trandb", "txn", "list"]).contains("scan"));
        let error = advice(&["trandb", "set", "a", "b"]);
        assert!(
            error.contains("tip: the equivalent command is `put KEY VALUE`") && !error.contains("'get'"),
            "{error}"
        );
        assert!(advice(&["trandb", "KEYS", "*"]).contains("`scan --keys-only`"));
        // The command line has no transactions, so it offers none.
        assert!(!advice(&["trandb", "multi"]).contains("begin"));
        assert!(advice(&["trandb", "pit"]).contains("a similar subcommand exists: 'put'"));
    }

    #[test]
    fn no_habit_is_a_command() {
        for (habit, ours) in HABITS {
            assert!(Cli::command().find_subcommand(habit).is_none(), "{habit}");
            let words = ours.split(' ').next();
            assert!(words.is_some_and(|word| {
                Cli::command().find_subcommand(word).is_some() || ["begin", "commit", "abort"].contains(&word)
            }));
        }
    }
}
