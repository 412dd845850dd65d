//! `local`: a cluster on this machine, for trying things out.
//!
//! Each node is a separate `trandb-node` process that logs to a file, so `kill -9` is a real crash. The data is kept for the next start.

use super::args::Global;
use super::confirm::Confirm;
use super::console::Console;
use super::failure::{FAILED, Failure, INTERRUPTED, USAGE};
use super::playground::{self, Playground};
use super::processes::{self, Cluster, Nodes, POLL_INTERVAL, all_ready};
use super::setup::user_folder;
use super::{access, cert, ports};
use rustix::process::Signal;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::Instant;

/// How long nodes may take to stop before they are killed: their drain timeout plus a margin.
const STOP_TIMEOUT: Duration = Duration::from_secs(35);

/// The default number of nodes, which tolerates the failure of one.
const NODES_DEFAULT: u16 = 3;

#[derive(clap::Args)]
pub(crate) struct Args {
    /// Number of nodes; defaults to the number in the existing data, or 3.
    #[arg(long, short, value_parser = clap::value_parser!(u16).range(1..=9))]
    nodes: Option<u16>,
    /// Directory for data and logs, reused if it exists; defaults to trandb/local-PORT in the user's data
    /// directory.
    #[arg(long)]
    data_dir: Option<PathBuf>,
    /// First port of the first node; each further node's ports are ten higher.
    #[arg(long, default_value_t = 7400, value_parser = clap::value_parser!(u16).range(1..=65_400))]
    port_base: u16,
    /// Delete the data of earlier runs before starting.
    #[arg(long)]
    fresh: bool,
    /// Use TLS for all connections, with certificates created in the directory `tls` beside the data.
    #[arg(long)]
    secure: bool,
    #[command(flatten)]
    confirm: Confirm,
    /// Additional options for each node.
    #[arg(last = true)]
    node_options: Vec<String>,
}

/// Starts the nodes, waits until all are ready, runs console commands, and stops the nodes on a signal.
pub(crate) fn run(args: Args, global: &Global) -> Result<ExitCode, Failure> {
    let program = processes::program()?;
    let folder = args.data_dir.clone().unwrap_or_else(|| {
        let name = format!("local-{}", args.port_base);
        let home =
            user_folder("XDG_DATA_HOME", ".local/share").unwrap_or_else(|| PathBuf::from("trandb-local"));
        home.join(name)
    });
    let kept = kept_nodes(&folder);
    let nodes = match args.nodes {
        Some(nodes) if nodes != kept && kept > 0 && !args.fresh => {
            let message = format!(
                "the data in {} belongs to {kept} nodes, not {nodes}: omit --nodes, give another --data-dir, or remove the data with --fresh",
                folder.display()
            );
            return Err(Failure::new(USAGE, message));
        }
        Some(nodes) => nodes,
        None if kept > 0 && !args.fresh => kept,
        None => NODES_DEFAULT,
    };
    let mut global = global.clone();
    let mut options = args.node_options;
    let tls = folder.join("tls");
    // The presence of this file also shows that the data was used with --secure.
    let password = tls.join("admin.password");
    if args.secure {
        cert::create(&tls, &[], Some("admin"), 365)?;
        options.splice(0..0, ["--tls-dir".to_owned(), tls.display().to_string()]);
        global.password_file = Some(cert::create_password(&password)?);
        global.login = Some("admin".to_owned());
        global.tls_dir = Some(tls);
    }
    let cluster = Cluster {
        program,
        folder,
        nodes,
        port_base: args.port_base,
        network: None,
        dialer: crate::setup::dialer(global.tls_dir.as_deref())?,
        options,
    };
    crate::setup::runtime()?.block_on(async {
        // These checks must precede starting or removing anything.
        ports::check_free(&cluster, "local").await?;
        check_unused(&cluster.folder, kept)?;
        if args.fresh && kept > 0 {
            args.confirm.ask(&format!("Remove all data in {}?", cluster.folder.display()))?;
            remove(&cluster.folder, kept)?;
        }
        if !args.secure && password.exists() {
            if kept > 0 && !args.fresh {
                eprintln!("trandb: warning: this data was started with --secure before; without it, connections are NOT encrypted");
            } else {
                std::fs::remove_file(&password)?;
            }
        }
        std::fs::create_dir_all(&cluster.folder)?;
        serve(cluster, kept > 0 && !args.fresh, args.secure, &global).await
    })
}

async fn serve(
    cluster: Cluster,
    is_reused: bool,
    is_secure: bool,
    global: &Global,
) -> Result<ExitCode, Failure> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let mut hangup = signal(SignalKind::hangup())?;
    let start = Instant::now();
    let nodes = cluster.start()?;
    let client = crate::setup::client(global, &nodes.addresses())?;
    let mut playground = Playground { cluster, nodes, client, is_demo: false };
    let mut console = Console::new();
    let serving = async {
        all_ready(&mut playground.nodes.0).await?;
        if is_secure {
            access::make_first_user(global, &playground.nodes.addresses()).await?;
        }
        print_summary(&mut playground, is_reused, start, console.is_open(), global).await?;
        run_console(&mut playground, &mut console).await
    };
    tokio::select! {
        biased;
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
        _ = hangup.recv() => {}
        failure = serving => return failure,
    }
    stop(playground.nodes, &mut interrupt).await
}

async fn print_summary(
    nodes: &mut Playground,
    is_reused: bool,
    start: Instant,
    can_type: bool,
    global: &Global,
) -> Result<(), Failure> {
    let mut out = std::io::stdout().lock();
    nodes.table().await.print_table(&mut out)?;
    out.flush()?;
    let Cluster { nodes, folder, .. } = &nodes.cluster;
    let nodes = if *nodes == 1 { "one node".to_owned() } else { format!("{nodes} nodes") };
    eprintln!("trandb: {nodes} ready in {:.1} s", start.elapsed().as_secs_f64());
    let whose = if is_reused { "reused from an earlier start" } else { "kept for the next start" };
    eprintln!("trandb: data and logs in {}, {whose}", folder.display());
    if let (Some(directory), Some(user), Some(password)) =
        (&global.tls_dir, &global.login, &global.password_file)
    {
        let (directory, password) = (directory.display(), password.display());
        eprintln!("trandb: TLS and authentication are enabled. To connect from another terminal:");
        eprintln!("trandb: trandb --tls-dir {directory} --user {user} --password-file {password}");
    }
    match can_type {
        true => {
            eprintln!("trandb: type `kill 2` to crash a node, `start 2` to start it again; ctrl-c stops all")
        }
        false => eprintln!("trandb: ctrl-c stops them"),
    }
    Ok(())
}

/// Runs console commands and reports node exits. Fails once no node is running and the console is closed.
async fn run_console(nodes: &mut Playground, console: &mut Console) -> Result<ExitCode, Failure> {
    loop {
        nodes.report_exits();
        if nodes.running() == 0 && !console.is_open() {
            return Err(Failure::new(FAILED, "no node is left"));
        }
        let Ok(line) = tokio::time::timeout(POLL_INTERVAL, console.line()).await else { continue };
        let mut out = std::io::stdout().lock();
        let result = match playground::parse(&line) {
            Ok(Some(command)) => nodes.run(command, &mut out).await,
            Ok(None) => Ok(()),
            Err(failure) => Err(failure),
        };
        out.flush()?;
        if let Err(failure) = result {
            failure.print();
        }
    }
}

/// Asks all nodes to stop and waits; a second ctrl-c kills them.
async fn stop(mut nodes: Nodes, interrupt: &mut tokio::signal::unix::Signal) -> Result<ExitCode, Failure> {
    eprintln!("trandb: stopping");
    for node in &nodes.0 {
        node.signal(Signal::TERM);
    }
    let deadline = Instant::now() + STOP_TIMEOUT;
    let mut unclean = Vec::new();
    while nodes.0.iter().any(|node| !node.exited) {
        for node in &mut nodes.0 {
            if let Some(status) = node.ended()
                && status != "exit status: 0"
            {
                unclean.push(format!("{} ended: {status}", node.name));
            }
        }
        tokio::select! {
            biased;
            _ = interrupt.recv() => {
                return Err(Failure::new(INTERRUPTED, "killed the nodes that had not stopped yet"));
            }
            () = tokio::time::sleep(POLL_INTERVAL) => {}
        }
        if Instant::now() >= deadline {
            let message = format!("killed nodes that had not stopped after {} s", STOP_TIMEOUT.as_secs());
            return Err(Failure::new(FAILED, message));
        }
    }
    match unclean.is_empty() {
        true => Ok(ExitCode::SUCCESS),
        false => Err(Failure::new(FAILED, unclean.join("; "))),
    }
}

/// The number of nodes that have data in `folder`.
fn kept_nodes(folder: &Path) -> u16 {
    (1..=9).take_while(|at| folder.join(format!("node-{at}")).is_dir()).count() as u16
}

/// Fails if another process has locked one of the data directories.
fn check_unused(folder: &Path, nodes: u16) -> Result<(), Failure> {
    for at in 1..=nodes {
        let path = folder.join(format!("node-{at}")).join("LOCK");
        let Ok(lock) = std::fs::File::open(&path) else { continue };
        if matches!(lock.try_lock(), Err(std::fs::TryLockError::WouldBlock)) {
            let holder = std::fs::read_to_string(&path).unwrap_or_default();
            let message = format!("the data in {} is in use by process {}", folder.display(), holder.trim());
            return Err(Failure::new(FAILED, message));
        }
    }
    Ok(())
}

/// Removes the nodes' data and logs, and leaves other files in the directory untouched.
fn remove(folder: &Path, nodes: u16) -> std::io::Result<()> {
    for at in 1..=nodes {
        std::fs::remove_dir_all(folder.join(format!("node-{at}")))?;
        match std::fs::remove_file(folder.join(format!("node-{at}.log"))) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
    }
    Ok(())
}
