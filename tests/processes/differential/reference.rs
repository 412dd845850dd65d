//! A throwaway PostgreSQL 15, reachable only through a socket in its own directory.

use crate::harness::eventually;
use postgres::{Client, Config, NoTls};
use rustix::process::{Pid, Signal, geteuid, kill_process};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use tempfile::TempDir;

/// Where Debian installs the programs. `POSTGRES_BIN_DIR` names another directory.
const PROGRAMS: &str = "/usr/lib/postgresql/15/bin";

/// The user and group `nobody`. PostgreSQL refuses to run as root.
const NOBODY: u32 = 65_534;

/// Whether a statement that shifts unique keys succeeds depends on the order of its rows. Without sequential and bitmap scans PostgreSQL
/// visits a range of primary keys in ascending order, as TranDB does. A custom plan of a cascade casts the new key even if no row refers to
/// the old one, so with such plans an error depends on how often the cascade has run.
const SETTINGS: [&str; 7] = [
    "plan_cache_mode=force_generic_plan",
    "listen_addresses=",
    "fsync=off",
    "jit=off",
    "timezone=UTC",
    "enable_seqscan=off",
    "enable_bitmapscan=off",
];

pub(crate) struct Postgres {
    server: Child,
    directory: TempDir,
}

impl Postgres {
    /// The path of one of its programs.
    pub(crate) fn program(name: &str) -> PathBuf {
        PathBuf::from(std::env::var_os("POSTGRES_BIN_DIR").unwrap_or(PROGRAMS.into())).join(name)
    }

    pub(crate) fn start() -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let is_root = geteuid().is_root();
        if is_root {
            std::os::unix::fs::chown(directory.path(), Some(NOBODY), Some(NOBODY)).expect("root may do that");
        }
        let command = |program: &str| {
            let mut command = Command::new(Self::program(program));
            command
                .env("LC_ALL", "C")
                .env_remove("PGPORT")
                .current_dir(directory.path())
                .args(["-D", "data"])
                .stdin(Stdio::null());
            if is_root {
                command.uid(NOBODY).gid(NOBODY);
            }
            command
        };

        let options = ["--no-sync", "--username=ada", "--auth=trust", "--encoding=UTF8", "--locale=C"];
        let created = command("initdb")
            .args(options)
            .output()
            .expect("PostgreSQL 15 is installed: see docs/internals/testing.md");
        assert!(created.status.success(), "initdb: {}", String::from_utf8_lossy(&created.stderr));

        let server = command("postgres")
            .arg("-k")
            .arg(directory.path())
            .args(SETTINGS.iter().flat_map(|setting| ["-c", setting]))
            .stderr(Stdio::null())
            .spawn()
            .expect("the server starts");
        Self { server, directory }
    }

    /// A connection on which nothing has been sent yet.
    pub(crate) fn socket(&self) -> UnixStream {
        UnixStream::connect(self.directory.path().join(".s.PGSQL.5432")).expect("PostgreSQL listens")
    }

    pub(crate) fn connect(&self, user: &str) -> Client {
        let mut config = Config::new();
        config.host_path(self.directory.path()).user(user).dbname("postgres");
        let mut client = eventually("PostgreSQL accepts connections", || config.connect(NoTls));
        let version = crate::sql::row_locks::ask(&mut client, "SHOW server_version");
        assert!(version.starts_with("15."), "the reference must be PostgreSQL 15, not {version}");
        client
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        // An immediate shutdown. The server may have ended by itself.
        let _ = kill_process(Pid::from_child(&self.server), Signal::QUIT);
        let _ = self.server.wait();
    }
}
