//! The reference of the programs' commands and options.

use super::{code_list, prose, table};
use clap::{Arg, Command, CommandFactory};

const INTRODUCTION: &str = "# Commands

`trandb-node` runs a node, and `trandb` is the client and the administration tool. Both print this text with `--help`.
[Command line](../clients/command-line.md) has examples and the exit codes. The options of `trandb` apply to all its commands.
";

fn is_listed(argument: &Arg) -> bool {
    !argument.is_hide_set() && !["help", "version"].contains(&argument.get_long().unwrap_or_default())
}

fn row(argument: &Arg) -> [String; 3] {
    let short = argument.get_short().filter(|_| argument.get_long().is_some());
    let names = short.map(|short| format!("-{short}")).into_iter().chain([argument.to_string()]);

    let mut meaning =
        prose(&argument.get_long_help().or(argument.get_help()).map(ToString::to_string).unwrap_or_default());
    meaning.truncate(meaning.trim_end_matches('.').len());
    let mut notes = Vec::from_iter(Some(meaning).filter(|meaning| !meaning.is_empty()));
    let mut default = String::new();
    if argument.get_action().takes_values() {
        let values = argument.get_possible_values();
        if !values.is_empty() {
            let visible = values.iter().filter(|value| !value.is_hide_set());
            notes.push(format!("One of {}", code_list(visible.map(|value| value.get_name()))));
        }
        default = code_list(argument.get_default_values().iter().map(|value| value.to_string_lossy()));
    }
    notes.extend(argument.get_env().map(|variable| format!("Variable: `{}`", variable.to_string_lossy())));
    [code_list(names), default, notes.join(". ")]
}

/// Describes a command and those below it. Arguments that were described already, under the same name and with the same text, are left out.
fn describe(command: &Command, path: &str, inherited: &[[String; 3]], page: &mut String) {
    let depth = if path.matches(' ').count() > 1 { "###" } else { "##" };
    *page += &format!("\n{depth} {path}\n");
    let about = command.get_long_about().or(command.get_about()).map(ToString::to_string).unwrap_or_default();
    page.extend(about.split("\n\n").map(|paragraph| format!("\n{}\n", prose(paragraph))));

    let own: Vec<_> = command.get_arguments().filter(|argument| is_listed(argument)).map(row).collect();
    *page += &table(
        ["argument", "default", "meaning"],
        own.iter().filter(|row| !inherited.contains(row)).cloned(),
    );

    for child in command.get_subcommands().filter(|child| !child.is_hide_set() && child.get_name() != "help")
    {
        describe(child, &format!("{path} {}", child.get_name()), &[inherited, &own].concat(), page);
    }
}

pub(super) fn page() -> String {
    let mut page = INTRODUCTION.to_owned();
    for mut program in [trandb_flags::NodeArgs::command(), trandb_cli::definition(env!("CARGO_PKG_VERSION"))]
    {
        program.build();
        describe(&program, program.get_name(), &[], &mut page);
    }
    page
}
