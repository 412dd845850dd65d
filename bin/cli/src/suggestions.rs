//! Suggests TranDB's equivalents for the commands of other tools.

use clap::builder::StyledStr;
use clap::error::{ContextKind, ContextValue, ErrorKind};

/// Commands of other tools, each with its equivalent.
const EQUIVALENTS: [(&str, &str); 23] = [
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

/// Returns the equivalent of another tool's command `word`, if `commands` includes it.
fn ours(word: &str, commands: &clap::Command) -> Option<&'static str> {
    let (_, ours) = EQUIVALENTS.iter().find(|(habit, _)| habit.eq_ignore_ascii_case(word))?;
    commands.find_subcommand(ours.split(' ').next()?).map(|_| *ours)
}

/// Whether a line that could not be parsed may have been meant to begin a transaction.
pub(super) fn may_mean_begin(line: &str, error: &clap::Error) -> bool {
    let is_similar = match error.get(ContextKind::SuggestedSubcommand) {
        Some(ContextValue::Strings(commands)) => commands.iter().any(|command| command == "begin"),
        _ => false,
    };
    let mut words = line.split_whitespace().map(|word| word.trim_end_matches(';').to_ascii_lowercase());
    let verb = words.find(|word| !matches!(word.as_str(), "txn" | "transaction"));
    is_similar || verb.is_some_and(|verb| matches!(verb.as_str(), "begin" | "start" | "multi"))
}

/// Whether an error concerns a nested subcommand, as in `txn list`. Only its usage line shows this.
fn is_nested(error: &clap::Error, commands: &clap::Command) -> bool {
    let usage = error.get(ContextKind::Usage).map(ToString::to_string).unwrap_or_default();
    usage.split_whitespace().any(|word| commands.find_subcommand(word).is_some())
}

/// Adds the equivalent command to an unknown-command error, if the name is known from another tool.
pub(super) fn advise(mut error: clap::Error, commands: &clap::Command) -> clap::Error {
    if error.kind() == ErrorKind::InvalidSubcommand
        && let Some(ContextValue::String(word)) = error.get(ContextKind::InvalidSubcommand)
        && !is_nested(&error, commands)
        && let Some(ours) = ours(word, commands)
    {
        let is_sql = ["select", "insert", "update"].iter().any(|keyword| keyword.eq_ignore_ascii_case(word));
        let sql = if is_sql { "; for tables, use `trandb sql`" } else { "" };
        // Suggestions by spelling would mislead here, such as `get` for `set`.
        error.remove(ContextKind::SuggestedSubcommand);
        let tip = StyledStr::from(format!("the equivalent command is `{ours}`{sql}"));
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip]));
    }
    error
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::Cli;
    use clap::{CommandFactory, Parser};

    #[test]
    fn commands_of_other_tools_suggest_the_equivalent() {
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
        // Transactions exist only in the REPL, so `begin` is not suggested.
        assert!(!advice(&["trandb", "multi"]).contains("begin"));
        assert!(advice(&["trandb", "pit"]).contains("a similar subcommand exists: 'put'"));
    }

    #[test]
    fn foreign_names_are_not_commands_and_their_equivalents_exist() {
        for (habit, ours) in EQUIVALENTS {
            assert!(Cli::command().find_subcommand(habit).is_none(), "{habit}");
            let words = ours.split(' ').next();
            assert!(words.is_some_and(|word| {
                Cli::command().find_subcommand(word).is_some() || ["begin", "commit", "abort"].contains(&word)
            }));
        }
    }
}
