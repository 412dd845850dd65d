//! `--recover-from-minority`: recovers a cluster that has permanently lost its majority, from one surviving node.

use crate::build::{COMMIT, VERSION};
use std::io::Write;
use std::sync::Arc;
use trandb_cluster::ClusterId;
use trandb_runtime::config::{Config, EX_CONFIG};
use trandb_server::{NodeOptions, ProcessInfo, Recovery, RecoveryError};

/// The command line was wrong.
const EX_USAGE: u8 = 2;

/// Reading or writing failed.
const EX_IOERR: u8 = 74;

/// Describes the surviving data, and recovers from it if `confirmation` is its cluster's ID. Returns the exit code.
pub(super) fn run(config: Config, confirmation: &str) -> u8 {
    let directory = config.node.data_dir.clone();
    // Check first, because opening the directory would create it.
    if config.node.ephemeral || !directory.is_dir() {
        return refuse(&format!("there is no data directory {}", directory.display()), EX_CONFIG);
    }
    let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => return refuse(&format!("cannot start the async runtime: {error}"), EX_IOERR),
    };
    runtime.block_on(async {
        // No clients are served, so placeholders suffice.
        let process = ProcessInfo {
            machine: String::new(),
            metrics: Arc::new(String::new),
            version: VERSION.to_owned(),
            commit: COMMIT.to_owned(),
            control: None,
        };
        match recover(NodeOptions::real(config, process), confirmation).await {
            Ok(code) => code,
            Err(error) => refuse(&error.to_string(), error.exit_code()),
        }
    })
}

async fn recover(options: NodeOptions, confirmation: &str) -> Result<u8, RecoveryError> {
    let recovery = Recovery::open(options).await?;
    let survivor = recovery.survivor().clone();
    print_line(&survivor.to_string());
    if confirmation.is_empty() {
        let cluster = survivor.cluster;
        print_line(&format!(
            "Nothing was changed. If no majority of the members can ever be started again, repeat the command with\n\n  \
             --recover-from-minority={cluster}\n"
        ));
        return Ok(0);
    }
    if confirmation.parse::<ClusterId>().ok() != Some(survivor.cluster) {
        let why = format!(
            "--recover-from-minority={confirmation} is not the id of this cluster: nothing was changed"
        );
        return Ok(refuse(&why, EX_USAGE));
    }
    let cluster = recovery.run().await?;
    print_line(&format!(
        "Done: {} is the only member of the new cluster {cluster}. Start it as usual, then add other nodes as new members.\n",
        survivor.node
    ));
    Ok(0)
}

/// Prints to standard output, ignoring errors such as a closed pipe.
fn print_line(text: &str) {
    let mut out = std::io::stdout().lock();
    let _ = writeln!(out, "{text}").and_then(|()| out.flush());
}

fn refuse(why: &str, code: u8) -> u8 {
    let _ = writeln!(std::io::stderr(), "trandb-node: {why}");
    code
}
