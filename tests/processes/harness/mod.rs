//! Runs nodes as real processes, with data directories, ports, signals and logs.
//!
//! Everything is cleaned up on drop. Every wait polls a condition, with a deadline that is long enough for a busy machine. If the deadline
//! passes, the panic shows the end of the node's log.
//!

mod cluster;
pub(crate) mod http;
mod metrics;
mod placement;
mod ports;

pub(crate) use cluster::Cluster;
pub(crate) use http::{HttpAnswer, request, request_within};
pub(crate) use placement::Placement;
pub(crate) use ports::{LOCAL_PORTS, Ports, SOAK_PORTS};

use rustix::process::{Pid, Signal, kill_process};
use std::fmt::Display;
use std::fs::{File, OpenOptions};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use trandb_client::ClusterView;
use trandb_client::blocking::Client;

/// The timeout for operations that take about a second on an idle machine.
pub(crate) const TEST_TIMEOUT: Duration = Duration::from_secs(60);

/// The interval between two checks of an awaited condition.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Marks, as an environment variable, the nodes whose debug hooks or planted faults a test uses. Only debug builds have those, so these
/// nodes run the binary that Cargo built for the tests, even if `TRANDB_BIN_DIR` is set.
pub(crate) const HOOKS: &str = "DEBUG_HOOKS";

/// Marks, as an environment variable, the nodes that keep the default election timeouts in every tier.
const DEFAULT_TIMEOUTS: &str = "DEFAULT_TIMEOUTS";

/// Debug nodes that share two busy cores are often late by more than the default election timeout of 500 ms.
const RELAXED_TIMEOUTS: [(&str, &str); 3] = [
    ("TRANDB_RAFT__ELECTION_MIN_MS", "1000"),
    ("TRANDB_RAFT__ELECTION_MAX_MS", "1500"),
    ("TRANDB_PEER__HEARTBEATS_MISSED", "10"),
];

/// The timeout of a readiness probe.
const READINESS_MAX: Duration = Duration::from_secs(3);

/// The exit code of a node that cannot listen on one of its addresses.
const PORT_IN_USE: i32 = 69;

/// How much of a node's log a panic message includes.
const LOG_TAIL_BYTES: usize = 6000;

/// The election timeouts of a cluster, as environment variables. Optimized nodes, as in the long tier, keep the defaults.
pub(crate) fn timeouts() -> impl Iterator<Item = (&'static str, &'static str)> {
    let is_debug = cfg!(debug_assertions) && std::env::var_os("TRANDB_BIN_DIR").is_none();
    RELAXED_TIMEOUTS.into_iter().filter(move |_| is_debug)
}

/// Calls `poll` until it succeeds, and returns its value.
///
/// # Panics
/// If it does not succeed within [`TEST_TIMEOUT`]. The message starts with `what`.
pub(crate) fn eventually<T, E: Display>(what: &str, poll: impl FnMut() -> Result<T, E>) -> T {
    within(TEST_TIMEOUT, poll).unwrap_or_else(|why| panic!("{what}: not within {TEST_TIMEOUT:?}: {why}"))
}

/// Calls `poll` until it succeeds or `time_limit` has passed, and returns its last result.
pub(crate) fn within<T, E>(time_limit: Duration, mut poll: impl FnMut() -> Result<T, E>) -> Result<T, E> {
    let until = Instant::now() + time_limit;
    loop {
        match poll() {
            Err(_) if Instant::now() < until => std::thread::sleep(POLL_INTERVAL),
            found => return found,
        }
    }
}

/// Sets a stop flag on drop. Without it, a thread scope that panics would wait for its threads forever.
pub(crate) struct StopOnDrop<'a>(pub(crate) &'a AtomicBool);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// A command for one of this crate's programs, with a [`clean`] environment. It runs `built`, the binary that Cargo built, or the binary of
/// the same name in `TRANDB_BIN_DIR`.
pub(crate) fn program(built: &str) -> Command {
    clean(Command::new(chosen(built)))
}

/// The path of the program that [`program`] runs.
pub(crate) fn chosen(built: &str) -> PathBuf {
    let built = Path::new(built);
    match (std::env::var_os("TRANDB_BIN_DIR"), built.file_name()) {
        (Some(directory), Some(name)) => Path::new(&directory).join(name),
        _ => built.to_owned(),
    }
}

/// Removes the inherited TranDB, OpenTelemetry and logging variables from a command's environment.
pub(crate) fn clean(mut command: Command) -> Command {
    let ours = |name: &str| ["TRANDB_", "OTEL_", "RUST_LOG"].iter().any(|prefix| name.starts_with(prefix));
    for (name, _) in std::env::vars_os() {
        if name.to_str().is_some_and(ours) {
            command.env_remove(&name);
        }
    }
    command.stdin(Stdio::null());
    command
}

/// Runs the `trandb` command against `addr`. Returns its exit code, standard output and standard error.
pub(crate) fn trandb(addr: &str, arguments: &[&str]) -> (i32, Vec<u8>, String) {
    let mut command = program(env!("CARGO_BIN_EXE_trandb"));
    command.args(arguments).args(["--addr", addr, "--timeout", "30s"]);
    let output = command.output().expect("the program runs");
    let error = String::from_utf8(output.stderr).expect("errors are text");
    (output.status.code().expect("ends by itself"), output.stdout, error)
}

/// Runs a node that is expected to fail at startup. Returns its exit code and log.
pub(crate) fn refused(arguments: &[&str]) -> (i32, String) {
    let folder = tempfile::tempdir().expect("a folder");
    let log = folder.path().join("log");
    let mut child = program(env!("CARGO_BIN_EXE_trandb-node"))
        .args(arguments)
        .stdout(Stdio::null())
        .stderr(File::create(&log).expect("is created"))
        .spawn()
        .expect("the program runs");
    let until = Instant::now() + TEST_TIMEOUT;
    let status = loop {
        if let Some(status) = child.try_wait().expect("is a child") {
            break status;
        }
        if Instant::now() >= until {
            child.kill().expect("is a child");
            child.wait().expect("is a child");
            panic!("{arguments:?} was not refused: {}", std::fs::read_to_string(&log).unwrap_or_default());
        }
        std::thread::sleep(POLL_INTERVAL);
    };
    (status.code().expect("ends by itself"), std::fs::read_to_string(&log).expect("a log"))
}

/// A node. Its directory, addresses and arguments are kept across restarts of its process.
pub(crate) struct Node {
    folder: PathBuf,
    pub(crate) ports: Ports,
    arguments: Vec<String>,
    /// A command that is prepended to the node's command line. It must `exec` the node, which thus keeps the process ID.
    wrapper: Vec<String>,
    /// Additional environment variables.
    environment: Vec<(&'static str, String)>,
    child: Option<Child>,
    status: Option<ExitStatus>,
}

impl Node {
    /// Starts a node with its files below `folder`, which is created.
    pub(crate) fn start(folder: &Path, ports: Ports, arguments: &[String]) -> Self {
        Self::start_by(Vec::new(), folder, ports, arguments, Vec::new())
    }

    /// Like [`Self::start`], with a wrapper command and additional environment variables.
    pub(crate) fn start_by(
        wrapper: Vec<String>,
        folder: &Path,
        ports: Ports,
        arguments: &[String],
        environment: Vec<(&'static str, String)>,
    ) -> Self {
        std::fs::create_dir_all(folder).expect("the folder is ours");
        let mut node = Self {
            folder: folder.to_owned(),
            ports,
            arguments: arguments.to_vec(),
            wrapper,
            environment,
            child: None,
            status: None,
        };
        node.spawn();
        node
    }

    fn spawn(&mut self) {
        let append = |name: &str| {
            OpenOptions::new()
                .create(true)
                .append(true)
                .open(self.folder.join(name))
                .expect("the folder is ours")
        };
        let built = env!("CARGO_BIN_EXE_trandb-node");
        let has = |marker| self.environment.iter().any(|(name, _)| *name == marker);
        let program = if has(HOOKS) { PathBuf::from(built) } else { chosen(built) };
        let mut command = match self.wrapper.split_first() {
            None => clean(Command::new(program)),
            Some((wrapper, rest)) => {
                let mut command = clean(Command::new(wrapper));
                command.args(rest).arg(program);
                command
            }
        };
        let child = command
            .arg("--data-dir")
            .arg(self.data_dir())
            .args(["--log-format", "human"])
            .args(self.ports.arguments())
            .args(["--grpc", &self.ports.grpc].into_iter().filter(|_| !self.ports.grpc.is_empty()))
            .args(&self.arguments)
            .envs(timeouts().filter(|_| !has(DEFAULT_TIMEOUTS)))
            .envs(self.environment.iter().map(|(name, value)| (name, value)))
            .stdout(append("out"))
            .stderr(append("log"))
            .spawn()
            .expect("the program runs");
        self.child = Some(child);
        self.status = None;
    }

    /// The node's data directory.
    pub(crate) fn data_dir(&self) -> PathBuf {
        self.folder.join("data")
    }

    /// The node's complete log, across restarts.
    pub(crate) fn log(&self) -> String {
        String::from_utf8_lossy(&std::fs::read(self.folder.join("log")).unwrap_or_default()).into_owned()
    }

    /// The node's standard output.
    pub(crate) fn out(&self) -> String {
        std::fs::read_to_string(self.folder.join("out")).unwrap_or_default()
    }

    fn log_tail(&self) -> String {
        let log = self.log();
        let from = log.len().saturating_sub(LOG_TAIL_BYTES);
        let from = (from..log.len()).find(|&at| log.is_char_boundary(at)).unwrap_or(log.len());
        format!("{} logged: {}", self.ports.http, &log[from..])
    }

    /// Waits until `/readyz` reports that the node is ready.
    pub(crate) fn wait_ready(&mut self) {
        wait_ready(std::slice::from_mut(self)).unwrap_or_else(|why| panic!("{why}"));
    }

    fn readiness(&self) -> Result<(), String> {
        match request_within(READINESS_MAX, &self.ports.http, "GET", "/readyz", &[], b"") {
            Ok(answer) if answer.status == 200 => Ok(()),
            Ok(answer) => Err(answer.text()),
            Err(error) => Err(error.to_string()),
        }
    }

    /// Waits until the log contains `text`.
    pub(crate) fn wait_logged(&self, text: &str) {
        self.wait_logged_times(text, 1);
    }

    /// Waits until the log contains `text` at least `times` times.
    pub(crate) fn wait_logged_times(&self, text: &str, times: usize) {
        eventually(&format!("{text:?} in a log"), || {
            let found = self.log().matches(text).count();
            if found >= times { Ok(()) } else { Err(format!("{found} times in {}", self.log_tail())) }
        });
    }

    fn pid(&self) -> Pid {
        Pid::from_child(self.child.as_ref().expect("the node runs"))
    }

    /// The process ID. The node must be running.
    pub(crate) fn process_id(&self) -> u32 {
        self.child.as_ref().expect("the node runs").id()
    }

    fn signal(&self, signal: Signal) {
        kill_process(self.pid(), signal).expect("the process is ours");
    }

    /// Kills the node with `SIGKILL`, and waits until it has exited.
    pub(crate) fn kill9(&mut self) {
        self.signal(Signal::KILL);
        self.wait_exit();
    }

    /// Freezes the node with `SIGSTOP`: its connections stay open, but it does not respond.
    pub(crate) fn sigstop(&self) {
        self.signal(Signal::STOP);
        // The other threads keep running until the kernel has scheduled the one that receives the signal.
        let is_running = |thread: std::fs::DirEntry| {
            let stat = std::fs::read_to_string(thread.path().join("stat")).unwrap_or_default();
            stat.rsplit_once(") ").is_some_and(|(_, fields)| fields.starts_with(['R', 'S']))
        };
        let (threads, until) =
            (format!("/proc/{}/task", self.pid().as_raw_nonzero()), Instant::now() + TEST_TIMEOUT);
        while std::fs::read_dir(&threads).into_iter().flatten().flatten().any(is_running) {
            assert!(Instant::now() < until, "the node has not stopped");
            std::thread::sleep(Duration::from_millis(1));
        }
    }

    /// Resumes the node after [`Self::sigstop`].
    pub(crate) fn sigcont(&self) {
        self.signal(Signal::CONT);
    }

    /// Makes the node reload its configuration.
    pub(crate) fn sighup(&self) {
        self.signal(Signal::HUP);
    }

    /// Requests a graceful shutdown.
    pub(crate) fn sigterm(&self) {
        self.signal(Signal::TERM);
    }

    fn exited(&mut self) -> Option<ExitStatus> {
        if let Some(child) = &mut self.child
            && let Some(status) = child.try_wait().expect("is a child")
        {
            self.child = None;
            self.status = Some(status);
        }
        self.status
    }

    pub(crate) fn is_running(&mut self) -> bool {
        self.exited().is_none()
    }

    /// Waits until the process exits. Returns its exit code, or `None` if a signal ended it.
    pub(crate) fn wait_exit(&mut self) -> Option<i32> {
        let until = Instant::now() + TEST_TIMEOUT;
        loop {
            if let Some(status) = self.exited() {
                return status.code();
            }
            assert!(Instant::now() < until, "the node has not ended\n{}", self.log_tail());
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Restarts the node and waits until it is ready. Retries while another process holds one of its ports.
    pub(crate) fn restart(&mut self) {
        let until = Instant::now() + TEST_TIMEOUT;
        loop {
            self.restart_with(&[]);
            let Err(why) = wait_ready(std::slice::from_mut(self)) else { return };
            let port_in_use = self.exited().and_then(|status| status.code()) == Some(PORT_IN_USE);
            assert!(port_in_use && Instant::now() < until, "{why}");
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Restarts the node with additional arguments, which apply to this start only.
    pub(crate) fn restart_with(&mut self, arguments: &[&str]) {
        assert!(self.exited().is_some(), "the node still runs");
        let own = self.arguments.len();
        self.arguments.extend(arguments.iter().map(|argument| (*argument).to_owned()));
        self.spawn();
        self.arguments.truncate(own);
    }

    /// Restarts the node with an additional environment variable, which applies to this start only.
    pub(crate) fn restart_in(&mut self, name: &'static str, value: &str) {
        self.environment.push((name, value.to_owned()));
        self.restart_with(&[]);
        self.environment.pop();
    }

    /// Deletes the data directory. The node must not be running.
    pub(crate) fn wipe(&mut self) {
        assert!(self.exited().is_some(), "the node still runs");
        std::fs::remove_dir_all(self.data_dir()).expect("the folder is ours");
    }

    /// Sends an HTTP request, and retries it while the status is 503, which means that it had no effect and may succeed later.
    pub(crate) fn http(&self, method: &str, path: &str, headers: &[(&str, &str)], body: &[u8]) -> HttpAnswer {
        let until = Instant::now() + TEST_TIMEOUT;
        loop {
            let answer = self.http_once(method, path, headers, body);
            if answer.status != 503 || Instant::now() >= until {
                return answer;
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Sends an HTTP request, without retries.
    pub(crate) fn http_once(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: &[u8],
    ) -> HttpAnswer {
        request(&self.ports.http, method, path, headers, body)
            .unwrap_or_else(|error| panic!("{method} {path}: {error}\n{}", self.log_tail()))
    }

    /// The node's view of the cluster.
    pub(crate) fn view(&self) -> ClusterView {
        serde_json::from_slice(&self.http("GET", "/admin/cluster", &[], b"").body).expect("a view")
    }

    /// A client that sends all requests to this node.
    pub(crate) fn client(&self) -> Client {
        self.try_client().unwrap_or_else(|error| panic!("{error}\n{}", self.log_tail()))
    }

    /// Like [`Self::client`], but returns an error if the connection fails.
    pub(crate) fn try_client(&self) -> Result<Client, trandb_client::Error> {
        let builder = trandb_client::Client::builder().leader_hints(false).timeout(TEST_TIMEOUT);
        Client::connect_with(builder, &self.ports.native)
    }
}

/// Waits until all nodes are ready. Fails immediately if one exits.
fn wait_ready(nodes: &mut [Node]) -> Result<(), String> {
    let until = Instant::now() + TEST_TIMEOUT;
    loop {
        let mut waiting = None;
        for node in &mut *nodes {
            if let Some(status) = node.exited() {
                return Err(format!("a node has ended: {status}\n{}", node.log_tail()));
            }
            if waiting.is_none()
                && let Err(why) = node.readiness()
            {
                waiting = Some((why, node.log_tail()));
            }
        }
        match waiting {
            None => return Ok(()),
            Some((why, log)) if Instant::now() >= until => {
                return Err(format!("a node is not ready within {TEST_TIMEOUT:?}: {why}\n{log}"));
            }
            Some(_) => std::thread::sleep(POLL_INTERVAL),
        }
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let status = self.child.as_mut().map(Child::try_wait);
            let log = self.log();
            let last: Vec<_> = log.lines().rev().take(8).collect();
            eprintln!(
                "the node at {} (exit status: {status:?}) logged, newest first:\n{}",
                self.ports.http,
                last.join("\n")
            );
        }
        if let Some(child) = &mut self.child {
            // The process may already have exited.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}
