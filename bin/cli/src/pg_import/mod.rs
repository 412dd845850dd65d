//! `trandb postgres`: moves a database from PostgreSQL. `docs/sql/moving-from-postgresql.md` describes the steps.
//!
//! The command keeps no state of its own. All objects that an import creates on either server have one name, which is derived from the
//! source and the target, so any later command finds them.

mod check;
mod checksums;
mod connection;
mod copy;
mod cutover;
mod dump;
mod expression_comparison;
mod fence;
mod fingerprint;
mod follow;
mod import;
mod large_objects;
mod late_writes;
mod migration;
mod revert;
mod roles;
mod row_hashes;
mod schema_comparison;
mod settings;
mod source;
mod stray_writes;
mod tables;
mod way_back;

use crate::args::Global;
use crate::confirm::Confirm;
use crate::failure::Failure;
use migration::{Endpoints, Migration};
use std::process::ExitCode;

#[derive(clap::Subcommand)]
pub(crate) enum Command {
    /// Copy a PostgreSQL database into a new database, and compare the checksums of all rows.
    Import(import::Args),
    /// End an import that follows: stop writes in PostgreSQL, apply the last changes, and set the sequences.
    Cutover(cutover::Args),
    /// After a cutover with --way-back: stop writes in TranDB, apply the last changes in PostgreSQL, and let that accept writes again.
    Revert(revert::Args),
    /// Compare the checksums of all rows in two idle databases; exit 1 if they differ.
    Verify(Endpoints),
    /// Stop following, remove the import's objects from PostgreSQL, and let it accept writes again.
    Abort {
        #[command(flatten)]
        endpoints: Endpoints,
        #[command(flatten)]
        confirm: Confirm,
    },
}

pub(crate) fn run(command: Command, global: &Global) -> Result<ExitCode, Failure> {
    match command {
        Command::Import(args) => import::run(&args, global)?,
        Command::Cutover(args) => cutover::run(&args, global)?,
        Command::Revert(args) => revert::run(&args, global)?,
        Command::Verify(endpoints) => checksums::verify(&Migration::open(&endpoints, global)?)?,
        Command::Abort { endpoints, confirm } => {
            let migration = Migration::open(&endpoints, global)?;
            confirm.ask("Abort the import? Writes to TranDB are not copied back to PostgreSQL.")?;
            cutover::abort(&migration)?;
        }
    }
    Ok(ExitCode::SUCCESS)
}
