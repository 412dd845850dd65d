//! `demo`: a temporary three-node cluster with sample data, and a prompt that can kill and restart its nodes.

mod sample;

use super::args::Global;
use super::failure::{FAILED, Failure, INTERRUPTED, UNAVAILABLE};
use super::playground::Playground;
use super::processes::{self, Cluster, all_ready};
use super::sql::connect::PORT_OFFSET;
use super::{ports, repl};
use std::io::IsTerminal;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use tokio::time::Instant;

/// Three nodes tolerate the failure of one.
const NODES: u16 = 3;

/// The default first port of a node. The demo uses higher ports if it is in use.
const PORT_BASE_DEFAULT: u16 = 7400;

/// Caps the request timeout at the demo's prompt, so that errors appear quickly.
const TIMEOUT_MS_MAX: u64 = 5_000;

#[derive(clap::Args)]
pub(crate) struct Args {
    /// First port of the first node; defaults to 7400, or a few hundred higher if that is in use.
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=65_400))]
    port_base: Option<u16>,
}

pub(crate) fn run(args: &Args, global: &Global) -> Result<ExitCode, Failure> {
    let program = processes::program()?;
    let port_base = match args.port_base {
        Some(base) => base,
        None => ports::free_base(PORT_BASE_DEFAULT, NODES)
            .ok_or_else(|| Failure::new(UNAVAILABLE, "no ports are free for three nodes"))?,
    };
    let folder = Folder::new()?;
    let cluster = Cluster {
        program,
        folder: folder.0.clone(),
        nodes: NODES,
        port_base,
        dialer: crate::setup::dialer(None)?,
        network: None,
        options: Vec::new(),
    };
    let runtime = repl::runtime()?;
    let playground = runtime.block_on(async {
        ports::check_free(&cluster, "demo").await?;
        tokio::select! {
            biased;
            playground = begin(cluster, global) => playground,
            _ = tokio::signal::ctrl_c() => Err(Failure::new(INTERRUPTED, "the demo was interrupted during startup")),
        }
    })?;
    let client = playground.client.clone();
    let addresses = playground.nodes.addresses();
    print_welcome(&playground, &addresses, runtime.block_on(leading_node(&playground)));
    let mut session = repl::Session::new(client, global, Some(playground));
    let result = repl::run_session(&runtime, &mut session, "demo");
    // The nodes must stop before their data directory is removed.
    drop(session);
    drop(folder);
    if std::io::stdin().is_terminal() {
        eprintln!(
            "The demo has ended and its data is deleted. `trandb local` starts a cluster that keeps its data."
        );
    }
    result
}

/// Starts the nodes and loads the sample data.
async fn begin(cluster: Cluster, global: &Global) -> Result<Playground, Failure> {
    eprintln!("Starting three nodes on this machine …");
    let start = Instant::now();
    let mut nodes = cluster.start()?;
    all_ready(&mut nodes.0).await?;
    let global = Global { timeout_ms: global.timeout_ms.min(TIMEOUT_MS_MAX), ..global.clone() };
    let client = crate::setup::client(&global, &nodes.addresses())?;
    let keys = sample::write(&client).await?;
    sample::create_tables(cluster.port_base + PORT_OFFSET).await?;
    eprintln!(
        "Ready after {:.1} s, with three SQL tables and {keys} keys of sample data.",
        start.elapsed().as_secs_f64()
    );
    Ok(Playground { cluster, nodes, client, is_demo: true })
}

/// The number of the node that leads the system group, and so will lead the partitions.
async fn leading_node(playground: &Playground) -> usize {
    let Ok(view) = playground.client.cluster_status().await else { return 1 };
    let leader = view
        .partitions
        .first()
        .and_then(|system| view.nodes.iter().find(|node| Some(node.id) == system.leader));
    let is_leader = |native: &str| leader.is_some_and(|leader| leader.native == native);
    playground.nodes.0.iter().position(|node| is_leader(&node.addresses().native)).map_or(1, |at| at + 1)
}

fn print_welcome(playground: &Playground, addresses: &str, leader: usize) {
    let (http, sql_port) =
        (&playground.nodes.0[0].addresses().http, playground.cluster.port_base + PORT_OFFSET);
    eprintln!(
        "
The nodes form one cluster: a write is committed once it is durable on two of them. Try:

  get planet/mars          read a value; tab completes commands and keys
  scan --prefix planet/    read a range of keys, in order
  put planet/pluto {{\"day\": \"153 h\"}}
  SELECT * FROM planets    run a line of SQL
  nodes                    show the nodes and the partitions they lead
  kill {leader}                   crash the leader and watch the others take over
  start {leader}                  start it again

`help` lists all commands; ctrl-d ends the demo and removes its data.

The web console shows the cluster, and has an SQL editor: http://{http}/

From another terminal, query the tables planets, accounts and orders, or the keys:

  psql -h 127.0.0.1 -p {sql_port} -U trandb trandb
    SELECT planet, sum(parcels) FROM orders GROUP BY planet ORDER BY planet;
  trandb sql --addr {addresses}
  trandb --addr {addresses}
  curl http://{http}/keys/planet%2Fmars
"
    );
}

/// A temporary directory that is removed on drop.
struct Folder(PathBuf);

impl Folder {
    fn new() -> Result<Self, Failure> {
        let path = std::env::temp_dir().join(format!("trandb-demo-{}", std::process::id()));
        // Fails if the directory exists, since it then belongs to another user or to a demo that was killed.
        std::fs::DirBuilder::new()
            .mode(0o700)
            .create(&path)
            .map_err(|error| Failure::new(FAILED, format!("cannot create {}: {error}", path.display())))?;
        Ok(Self(path))
    }

    fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        if let Err(error) = std::fs::remove_dir_all(self.path()) {
            // The terminal may be closed, so a failed write is ignored.
            use std::io::Write;
            let _ = writeln!(std::io::stderr(), "trandb: cannot remove {}: {error}", self.path().display());
        }
    }
}
