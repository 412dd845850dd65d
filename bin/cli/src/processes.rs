//! Runs nodes as local child processes that log to files.

use super::failure::{FAILED, Failure, UNAVAILABLE};
use crate::network::{Addresses, Network};
use crate::sql::connect::PORT_OFFSET;
use rustix::process::Signal;
use std::fs::File;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::os::unix::fs::OpenOptionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::Instant;
use trandb_client::Dialer;

/// The conventional distance between the ports of successive nodes on one machine.
pub(super) const PORT_STEP: u16 = 10;

/// How long a cluster may take to become ready. Startup normally takes far less.
const READY_TIMEOUT: Duration = Duration::from_secs(30);

/// The peer secret of nodes in network namespaces. It can be fixed because their network is isolated.
const PEER_SECRET: &str = "within this machine";

/// The interval between checks of the node processes.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Bytes of a node's output that are shown when it failed to start.
const LOG_TAIL_BYTES: usize = 2000;

/// The settings that all nodes of a local cluster share.
pub(super) struct Cluster {
    /// The path of `trandb-node`.
    pub(super) program: PathBuf,
    /// The directory for data and logs.
    pub(super) folder: PathBuf,
    /// The number of nodes.
    pub(super) nodes: u16,
    /// The first node's first port. Unused with network namespaces.
    pub(super) port_base: u16,
    /// The nodes' network namespaces, if any.
    pub(super) network: Option<Network>,
    /// The dialer for connecting to the nodes.
    pub(super) dialer: Arc<dyn Dialer>,
    /// Further options for each node.
    pub(super) options: Vec<String>,
}

/// Locates `trandb-node` in the directory of the current executable.
pub(super) fn program() -> Result<PathBuf, Failure> {
    let program = std::env::current_exe()?.with_file_name("trandb-node");
    match program.exists() {
        true => Ok(program),
        false => Err(Failure::new(
            FAILED,
            format!(
                "cannot find {}, which this command needs to start nodes: install or build it",
                program.display()
            ),
        )),
    }
}

/// A node process.
pub(super) struct Node {
    pub(super) name: String,
    addresses: Addresses,
    dialer: Arc<dyn Dialer>,
    log: PathBuf,
    pub(super) process: Child,
    pub(super) exited: bool,
}

impl Node {
    /// The node's listen addresses.
    pub(super) fn addresses(&self) -> &Addresses {
        &self.addresses
    }

    /// Returns the exit status once, on the first call after the process has exited.
    pub(super) fn ended(&mut self) -> Option<String> {
        if self.exited {
            return None;
        }
        let status = self.process.try_wait().ok().flatten()?;
        self.exited = true;
        Some(status.to_string())
    }

    pub(super) fn signal(&self, signal: Signal) {
        if !self.exited {
            // The process may have just exited, so an error is ignored.
            let _ = rustix::process::kill_process(rustix::process::Pid::from_child(&self.process), signal);
        }
    }
}

/// The node processes. Dropping this kills those that are still running.
pub(super) struct Nodes(pub(super) Vec<Node>);

impl Nodes {
    /// The comma-separated native addresses.
    pub(super) fn addresses(&self) -> String {
        self.0.iter().map(|node| node.addresses.native.as_str()).collect::<Vec<_>>().join(",")
    }
}

impl Drop for Nodes {
    fn drop(&mut self) {
        for node in &mut self.0 {
            node.signal(Signal::KILL);
            if !node.exited {
                let _ = node.process.wait();
            }
        }
    }
}

/// Creates a subdirectory of `parent`, named with the lowest unused number.
pub(super) fn fresh_folder(parent: &Path) -> std::io::Result<PathBuf> {
    std::fs::create_dir_all(parent)?;
    for number in 1u32.. {
        let folder = parent.join(number.to_string());
        match std::fs::create_dir(&folder) {
            Err(error) if error.kind() == std::io::ErrorKind::AlreadyExists => {}
            result => return result.map(|()| folder),
        }
    }
    Err(std::io::Error::other("no unused directory name is left"))
}

impl Cluster {
    /// Starts all nodes.
    pub(super) fn start(&self) -> Result<Nodes, Failure> {
        let mut nodes = Nodes(Vec::new());
        for at in 0..self.nodes {
            nodes.0.push(self.start_node(at)?);
        }
        Ok(nodes)
    }

    /// A node's listen addresses: native, peer and HTTP on adjacent ports.
    pub(super) fn addresses(&self, at: u16) -> Addresses {
        if let Some(network) = &self.network {
            return network.addresses(at.into());
        }
        let address =
            |offset| format!("{}:{}", Ipv4Addr::LOCALHOST, self.port_base + at * PORT_STEP + offset);
        Addresses { native: address(0), peer: address(1), http: address(2) }
    }

    /// The default address of a node's PostgreSQL listener. Nodes are counted from zero.
    pub(super) fn postgres_addr(&self, at: usize) -> SocketAddrV4 {
        SocketAddrV4::new(Ipv4Addr::LOCALHOST, self.port_base + at as u16 * PORT_STEP + PORT_OFFSET)
    }

    /// Starts one node. Nodes are counted from zero.
    pub(super) fn start_node(&self, at: u16) -> Result<Node, Failure> {
        let name = format!("node-{}", at + 1);
        let log = self.folder.join(format!("{name}.log"));
        let output = File::options().create(true).append(true).mode(0o600).open(&log)?;
        let mut command = match &self.network {
            None => Command::new(&self.program),
            Some(network) => {
                let wrapper = network.wrapper(at.into());
                let mut command = Command::new(&wrapper[0]);
                command.args(&wrapper[1..]).arg(&self.program);
                // The addresses are not loopback addresses, but the network is isolated.
                command.args(["--insecure", "--peer-secret", PEER_SECRET]);
                command
            }
        };
        let addresses = self.addresses(at);
        command
            .arg("--data-dir")
            .arg(self.folder.join(&name))
            .args(["--native", &addresses.native, "--peer", &addresses.peer, "--http", &addresses.http])
            // Otherwise the nodes would keep running if this process were killed.
            .arg("--end-with-parent")
            .stdin(Stdio::null())
            .stdout(output.try_clone()?)
            .stderr(output)
            // Otherwise ctrl-c would signal the nodes twice, from the terminal and from here, and a second signal forces an exit.
            .process_group(0);
        if self.nodes > 1 {
            let peers = (0..self.nodes).map(|at| self.addresses(at).peer);
            command.args(["--seeds", &peers.collect::<Vec<_>>().join(",")]);
        }
        let process = command.args(&self.options).spawn().map_err(|error| {
            Failure::new(FAILED, format!("{} did not start: {error}", self.program.display()))
        })?;
        let dialer = self.dialer.clone();
        Ok(Node { name, addresses, dialer, log, process, exited: false })
    }
}

/// Waits until all nodes are ready.
pub(super) async fn all_ready(nodes: &mut [Node]) -> Result<(), Failure> {
    let deadline = Instant::now() + READY_TIMEOUT;
    let mut next = 0;
    while next < nodes.len() {
        for node in nodes.iter_mut() {
            if let Some(status) = node.ended() {
                let message = format!(
                    "{} exited: {status}; the end of {}:\n{}",
                    node.name,
                    node.log.display(),
                    tail(&node.log)
                );
                return Err(Failure::new(FAILED, message));
            }
        }
        if Instant::now() >= deadline {
            let node = &nodes[next];
            let message = format!(
                "{} is not ready after {} s, see {}",
                node.name,
                READY_TIMEOUT.as_secs(),
                node.log.display()
            );
            return Err(Failure::new(UNAVAILABLE, message));
        }
        match status(&*nodes[next].dialer, &nodes[next].addresses.http, "/readyz").await {
            Some(200) => next += 1,
            _ => tokio::time::sleep(POLL_INTERVAL).await,
        }
    }
    Ok(())
}

/// The HTTP status of a GET request for `path`; none if there is no response.
pub(super) async fn status(dialer: &dyn Dialer, http: &str, path: &str) -> Option<u16> {
    let ask = async {
        let mut stream = dialer.dial(http).await?;
        let request = format!("GET {path} HTTP/1.1\r\nHost: {http}\r\nConnection: close\r\n\r\n");
        stream.write_all(request.as_bytes()).await?;
        stream.flush().await?;
        let mut status = [0; 12];
        stream.read_exact(&mut status).await?;
        Ok::<_, std::io::Error>(status)
    };
    let status = tokio::time::timeout(Duration::from_secs(1), ask).await.ok()?.ok()?;
    std::str::from_utf8(status.strip_prefix(b"HTTP/1.1 ")?).ok()?.parse().ok()
}

fn tail(log: &Path) -> String {
    let bytes = std::fs::read(log).unwrap_or_default();
    String::from_utf8_lossy(&bytes[bytes.len().saturating_sub(LOG_TAIL_BYTES)..]).into_owned()
}
