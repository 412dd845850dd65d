//! The real node as a `Service`.

use super::lifecycle::{Addresses, Failure, Service};
use super::run::Launch;
use std::sync::Arc;
use tokio_util::sync::DropGuard;
use trandb_runtime::config::Config;
use trandb_runtime::memory::Meter;
use trandb_runtime::net::{RealNet, machine_name};
use trandb_server::{
    NodeOptions, NodeStatus, ProcessInfo, RunningNode, StartError, listen_for_probes,
    start_when_disk_has_space,
};

/// A running node.
pub struct Node {
    node: RunningNode,
    is_encrypted: bool,
    _probes: Option<DropGuard>,
}

/// Starts the node. `meter` reports the process's memory usage.
///
/// # Errors
/// The startup failure, with its exit code.
pub async fn serve(launch: Launch, meter: Arc<dyn Meter>) -> Result<Node, Failure> {
    let Launch { control, metrics, label, version, commit } = launch;
    let live = control.config().clone();
    let config = live.get().clone();
    #[cfg(target_os = "linux")]
    crate::huge_pages::request(config.memory.limit.of(trandb_runtime::memory::available()));
    let process = ProcessInfo {
        machine: machine_name(),
        metrics: Arc::new(move || metrics.render()),
        version: version.to_owned(),
        commit: commit.to_owned(),
        control: Some(control),
    };
    let failure = |error: StartError| Failure::new(error.to_string(), error.exit_code());
    let status = Arc::<NodeStatus>::default();
    let probes = match config.probe.addr.as_str() {
        "" | "off" => None,
        addr => Some(listen_for_probes(status.clone(), &RealNet, addr).await.map_err(failure)?),
    };

    let options = || NodeOptions {
        status: status.clone(),
        meter: meter.clone(),
        ..NodeOptions::real(Config::clone(&live.get()), process.clone())
    };
    let node = start_when_disk_has_space(&options).await.map_err(failure)?;
    label.set(node.node());
    Ok(Node { node, is_encrypted: config.tls.is_on(), _probes: probes })
}

impl Service for Node {
    fn addresses(&self) -> Addresses {
        let addresses = self.node.addresses().clone();
        let scheme = if self.is_encrypted { "https" } else { "http" };
        let http = format!("{scheme}://{}", addresses.http);
        Addresses {
            native: addresses.native,
            peer: addresses.peer,
            http,
            postgres: addresses.postgres,
            grpc: addresses.grpc,
        }
    }

    async fn ended(&mut self) -> Failure {
        let why = self.node.failed().await;
        Failure { message: why.message, exit_code: why.exit_code, rebuild: why.rebuild }
    }

    async fn shutdown(self) -> Result<(), Failure> {
        self.node.shutdown().await;
        Ok(())
    }
}
