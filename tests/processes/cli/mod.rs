//! The `trandb` command, in scripts and at a terminal, and the commands in the documentation.

mod alterations;
mod demo;
mod docs;
mod import;
mod local;
mod migrate;
mod offline;
mod piped;
mod prompt;
mod reference;
mod refusals;
mod sql_files;
mod terminal;
