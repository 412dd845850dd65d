//! A cluster whose nodes have their own disks and breakable links.

use super::link::{Link, RELAY_HOST, relayed};
use crate::backups::try_cli;
use crate::faults::power_cuts::Mount;
use crate::harness::{Node, Ports, eventually, program};
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use tempfile::TempDir;
use trandb_client::blocking::Client;

pub(super) const DISK_MIB: usize = 2048;

/// The password of the administrator `ada`.
pub(super) const PASSWORD: &str = "a password for tests";

/// A node and its surroundings. The node is dropped first.
pub(super) struct Machine {
    pub(super) node: Node,
    pub(super) disk: Mount,
    pub(super) native: Link,
    pub(super) peer: Link,
}

pub(super) struct Site {
    pub(super) machines: Vec<Machine>,
    _folder: TempDir,
}

/// How clients reach a site.
#[derive(Clone)]
pub(super) struct Endpoint {
    pub(super) native: String,
    postgres: Vec<String>,
}

impl Endpoint {
    pub(super) fn client(&self, token: &str, timeout: Duration) -> Result<Client, String> {
        let builder = trandb_client::Client::builder().token(token).timeout(timeout);
        Client::connect_with(builder, self.native.as_str()).map_err(|error| error.to_string())
    }

    pub(super) fn sql(&self, node: usize) -> Result<postgres::Client, String> {
        let (host, port) = self.postgres[node % self.postgres.len()].rsplit_once(':').expect("has a port");
        let text =
            format!("host={host} port={port} user=ada password='{PASSWORD}' dbname=trandb connect_timeout=5");
        postgres::Client::connect(&text, postgres::NoTls).map_err(|error| format!("{error:?}"))
    }
}

impl Site {
    pub(super) fn start(nodes: usize) -> Self {
        let (folder, ports) = (tempfile::tempdir().expect("a folder"), Ports::free(nodes));
        let seeds: Vec<_> = ports.iter().map(|ports| relayed(&ports.peer)).collect();
        let mut arguments =
            format!("--partitions 2 --memory-limit 512MiB --insecure --advertise {RELAY_HOST}");
        if nodes > 1 {
            arguments += &format!(" --seeds {}", seeds.join(","));
        }
        let arguments: Vec<_> = arguments.split(' ').map(str::to_owned).collect();

        let machine = |(nth, ports): (usize, Ports)| {
            let home = folder.path().join(nth.to_string());
            let disk = Mount::new(&home.join("data"), DISK_MIB);
            let (native, peer) = (Link::to(&ports.native), Link::to(&ports.peer));
            Machine { node: Node::start(&home, ports, &arguments), disk, native, peer }
        };
        let mut site =
            Self { machines: ports.into_iter().enumerate().map(machine).collect(), _folder: folder };
        site.resume();
        site
    }

    pub(super) fn endpoint(&self) -> Endpoint {
        let ports = || self.machines.iter().map(|machine| &machine.node.ports);
        Endpoint {
            native: ports().map(|ports| relayed(&ports.native)).collect::<Vec<_>>().join(","),
            postgres: ports().map(|ports| ports.postgres.clone()).collect(),
        }
    }

    /// Runs a command whose arguments have no spaces.
    pub(super) fn cli(&self, command: &str) -> Result<String, String> {
        try_cli(&self.endpoint().native, command)
    }

    pub(super) fn kill(&mut self) {
        self.machines.iter_mut().for_each(|machine| machine.node.kill9());
    }

    /// Starts the nodes that are down, and waits until all are ready.
    pub(super) fn resume(&mut self) {
        for machine in &mut self.machines {
            if !machine.node.is_running() {
                machine.node.restart_with(&[]);
            }
        }
        self.machines.iter_mut().for_each(|machine| machine.node.wait_ready());
    }

    /// Stops the site, copies its data directories, and starts it again.
    pub(super) fn copy_directories(&mut self) {
        self.kill();
        for node in self.machines.iter().map(|machine| &machine.node) {
            replace_contents(&node.data_dir().with_extension("copy"), &node.data_dir());
        }
        self.resume();
    }

    /// Returns to the last copy of the data directories.
    pub(super) fn roll_back(&mut self) {
        self.kill();
        for node in self.machines.iter().map(|machine| &machine.node) {
            replace_contents(&node.data_dir(), &node.data_dir().with_extension("copy"));
        }
        self.resume();
    }

    /// Loses all nodes but the first, and continues from that one.
    pub(super) fn recover_from_minority(&mut self) {
        self.kill();
        self.machines.truncate(1);
        let recover = |flag: String| {
            let mut command = program(env!("CARGO_BIN_EXE_trandb-node"));
            let output = command.arg("--data-dir").arg(self.machines[0].node.data_dir()).arg(flag).output();
            let output = output.expect("the program runs");
            assert!(output.status.success(), "{output:?}");
            String::from_utf8(output.stdout).expect("is text")
        };
        let shown = recover("--recover-from-minority".to_owned());
        let cluster = &shown.split_once("of cluster ").expect("names the cluster").1[..32];
        recover(format!("--recover-from-minority={cluster}"));
        self.resume();
    }

    /// Waits until all replicas are equal, and each node has one of every partition.
    pub(super) fn wait_replicated(&self, token: &str) {
        eventually("identical replicas", || {
            let client = self.endpoint().client(token, Duration::from_secs(10))?;
            let report = client.verify().map_err(|error| error.to_string())?;
            let is_complete = report.partitions.iter().all(|partition| {
                partition.replicas.iter().filter(|(_, digest)| digest.is_ok()).count() == self.machines.len()
            });
            if report.identical && is_complete { Ok(()) } else { Err(format!("{report:?}")) }
        });
    }
}

fn replace_contents(target: &Path, source: &Path) {
    std::fs::create_dir_all(target).expect("the folder is ours");
    let succeeds = |command: &mut Command| assert!(command.status().expect("runs").success(), "{command:?}");
    succeeds(Command::new("find").arg(target).args(["-mindepth", "1", "-delete"]));
    succeeds(Command::new("cp").arg("-a").arg(source.join(".")).arg(target));
}
