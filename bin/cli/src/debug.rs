//! `trandb debug profile`.

use crate::args::Global;
use crate::failure::{self, Failure};
use crate::members;
use std::fs::OpenOptions;
use std::path::{Path, PathBuf};
use std::time::Duration;
use trandb_client::Client;
use trandb_cluster::NodeId;
use trandb_runtime::node_request::{NodeRequest, PROFILE_SECONDS_MAX, Profile, ProfileFormat};

#[derive(clap::Subcommand)]
pub(crate) enum Command {
    /// Write a CPU profile of one node, in pprof format.
    Profile {
        /// How long to sample.
        #[arg(long, default_value_t = 10,
              value_parser = clap::value_parser!(u32).range(1..=i64::from(PROFILE_SECONDS_MAX)))]
        seconds: u32,
        /// The file to write; an existing one is replaced.
        #[arg(long)]
        file: PathBuf,
        /// The node, such as n2; by default, one of those at --addr.
        #[arg(long)]
        node: Option<NodeId>,
        /// Write folded stacks, the text that flame graph tools read.
        #[arg(long)]
        folded: bool,
    },
}

pub(crate) async fn run(command: Command, global: &Global, client: &Client) -> Result<(), Failure> {
    let Command::Profile { seconds, file, node, folded } = command;
    let unwritable = |error| Failure::new(failure::IO, format!("cannot write {}: {error}", file.display()));
    check_writable(&file).map_err(unwritable)?;
    let node = match node {
        Some(node) => node,
        None => client.cluster_status_nearby().await?.answered_by,
    };

    eprintln!("sampling {node} for {seconds} s");
    let format = if folded { ProfileFormat::Folded } else { ProfileFormat::Pprof };
    let client = client.with_timeout(Duration::from_millis(global.timeout_ms + u64::from(seconds) * 1000));
    for (node, response) in
        members::query_members(&client, Some(node), &NodeRequest::Profile { seconds, format }).await?
    {
        let profile: Profile = response?;
        std::fs::write(&file, &profile.bytes).map_err(unwritable)?;
        eprintln!("wrote {} samples of {node} to {}", profile.samples, file.display());
    }
    Ok(())
}

/// Detects an unwritable path before sampling starts, without changing the file.
fn check_writable(path: &Path) -> std::io::Result<()> {
    match OpenOptions::new().write(true).create_new(true).open(path) {
        Ok(_) => std::fs::remove_file(path),
        Err(_) if path.exists() => OpenOptions::new().write(true).open(path).map(drop),
        Err(error) => Err(error),
    }
}
