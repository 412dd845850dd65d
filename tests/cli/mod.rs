//! The `trandb` command, in scripts and at a terminal, and the commands in the documentation.

mod demo;
mod docs;
mod import;
mod local;
mod migrate;
mod offline;
mod piped;
mod prompt;
mod reference;
mod sql_files;
mod terminal;
