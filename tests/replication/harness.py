"""PostgreSQL 15 and TranDB clusters that a test can kill and restart. The superuser of both is admin.

A test is a function of a `Lab`, and its file ends with `main([...tests])`.
"""

import argparse
import contextlib
import functools
import itertools
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import traceback
from pathlib import Path

import psycopg

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "applications"))
from servers import PASSWORD, eventually, free_port, kill, wait_for_http

ROOT = Path(__file__).resolve().parents[2]
POSTGRES_BIN = Path(os.environ.get("POSTGRES_BIN_DIR", "/usr/lib/postgresql/15/bin"))

# Debug nodes on busy cores are often late by more than the default election timeout.
RELAXED_TIMEOUTS = {"TRANDB_RAFT__ELECTION_MIN_MS": "2000", "TRANDB_RAFT__ELECTION_MAX_MS": "3000", "TRANDB_PEER__HEARTBEATS_MISSED": "20"}


class Database:
    """A user's access to one database. Without a node, it uses the first one that is running."""

    def __init__(self, server, name, user="admin", node=None):
        self.server, self.name, self.user, self.node = server, name, user, node

    def through(self, node):
        return Database(self.server, self.name, self.user, node)

    def as_user(self, user):
        return Database(self.server, self.name, user, self.node)

    @property
    def port(self):
        return self.server.ports[self.server.running()[0] if self.node is None else self.node]

    @property
    def url(self):
        return f"postgresql://{self.user}:{PASSWORD}@127.0.0.1:{self.port}/{self.name}"

    def connect(self):
        return psycopg.connect(self.url, autocommit=True, connect_timeout=60, client_encoding="UTF8")

    def sql(self, *statements):
        """Runs the statements in one new session, and returns the rows of the last."""
        with self.connect() as connection:
            for statement in statements:
                cursor = connection.execute(statement)
            return cursor.fetchall() if cursor.description else []

    def value(self, query):
        [(value,)] = self.sql(query)
        return value

    def fails(self, state, *statements):
        """Returns the error, which must have that SQLSTATE."""
        try:
            self.sql(*statements)
        except psycopg.Error as error:
            assert error.sqlstate == state, f"{statements}: expected {state}, got {error.sqlstate}: {error}"
            return error
        raise AssertionError(f"{statements}: expected {state}, got no error")

    def wait_for(self, query, rows=((True,),), seconds=180):
        """Repeats the query until it returns those rows, also through a failover."""
        deadline = time.monotonic() + seconds
        while True:
            try:
                found = self.sql(query)
            except psycopg.OperationalError as error:
                found = error
            if found == list(rows):
                return
            assert time.monotonic() < deadline, f"{query}: expected {str(rows)[:1000]}, got {str(found)[:1000]}"
            time.sleep(0.2)


class Server:
    """Processes with one directory. `admin` is the default database."""

    def __init__(self, folder, size, database):
        self.folder = folder
        self.ports = [free_port() for _ in range(size)]
        self.processes = [None] * size
        self.admin = Database(self, database)
        folder.mkdir()
        (folder / "password").write_text(PASSWORD)

    def spawn(self, node, command, **options):
        with open(self.folder / f"node{node}.log", "a") as log:
            self.processes[node] = subprocess.Popen(command, cwd=self.folder, stdout=log, stderr=log, start_new_session=True, **options)

    def running(self):
        return [node for node, process in enumerate(self.processes) if process and process.poll() is None]

    def logs(self):
        return "".join(log.read_text(errors="replace") for log in sorted(self.folder.glob("node*.log")))

    def create_database(self, name, options=""):
        self.admin.sql(f"CREATE DATABASE {name} {options}")
        return Database(self, name)


class Postgres(Server):
    """PostgreSQL with SCRAM authentication and wal_level = logical."""

    # PostgreSQL refuses to run as root.
    OWNER = "postgres" if os.getuid() == 0 else None

    def __init__(self, folder, settings):
        super().__init__(folder, 1, "postgres")
        self.data = folder / "data"
        defaults = {"wal_level": "logical", "timezone": "UTC", "fsync": "off", "jit": "off", "max_replication_slots": 40, "max_wal_senders": 40}
        self.settings = defaults | settings
        if self.OWNER:
            shutil.chown(folder, self.OWNER)
        options = ["--no-sync", "--auth=scram-sha-256", "--pwfile=password", "--locale=C", "--encoding=UTF8", "--username=admin"]
        subprocess.run([POSTGRES_BIN / "initdb", *options, "data"], cwd=folder, user=self.OWNER, stdout=subprocess.DEVNULL, check=True)

    def start(self):
        address = ["-h", "127.0.0.1", "-p", str(self.ports[0])]
        settings = [f"--{name}={value}" for name, value in self.settings.items()]
        self.spawn(0, [POSTGRES_BIN / "postgres", "-D", "data", *address, "-k", "", *settings], user=self.OWNER)

        def is_ready():
            assert self.running(), "PostgreSQL has exited"
            return subprocess.run([POSTGRES_BIN / "pg_isready", "-q", *address]).returncode == 0

        eventually("PostgreSQL", is_ready)

    def kill(self):
        """Ends all its processes without a checkpoint, so the next start runs crash recovery."""
        if self.running():
            self.processes[0].send_signal(signal.SIGQUIT)
            self.processes[0].wait()


class Cluster(Server):
    """TranDB nodes. `start` and `kill` take the numbers of nodes, or none for all."""

    def __init__(self, folder, program, size, environment):
        super().__init__(folder, size, "trandb")
        self.program, self.environment = program, environment
        self.native, self.peers, self.http, self.grpc = ([free_port() for _ in range(size)] for _ in range(4))

    def start(self, *nodes):
        nodes = nodes or range(len(self.ports))
        for node in nodes:
            command = [self.program, "--data-dir", f"node{node}", "--port-base", "0", "--admin-password-file", "password"]
            if len(self.peers) > 1:
                command += ["--seeds", ",".join(f"127.0.0.1:{port}" for port in self.peers)]
            for flag, ports in ("--pg", self.ports), ("--native", self.native), ("--peer", self.peers), ("--http", self.http), ("--grpc", self.grpc):
                command += [flag, f"127.0.0.1:{ports[node]}"]
            self.spawn(node, command, env=os.environ | self.environment)
        for node in nodes:
            wait_for_http(f"http://127.0.0.1:{self.http[node]}/readyz", self.processes[node])

    def kill(self, *nodes):
        for node in nodes or self.running():
            kill(self.processes[node])

    def command(self, *arguments):
        """The command line that runs `trandb` as admin."""
        addresses = ",".join(f"127.0.0.1:{port}" for port in self.native)
        return ["env", f"TRANDB_PASSWORD={PASSWORD}", self.program.with_name("trandb"), "--addr", addresses, "--user", "admin", *arguments]

    def trandb(self, *arguments):
        """Returns the output of a `trandb` command, which must succeed."""
        done = subprocess.run(self.command(*arguments), capture_output=True, text=True, timeout=600)
        assert done.returncode == 0, f"{arguments}: {done.stdout}{done.stderr}"
        return done.stdout


class Lab(contextlib.ExitStack):
    """Starts servers, and kills them at its end. Tests share `postgres` and `cluster`, which start at their first use."""

    def __init__(self, program, folder, size=3, timeouts=RELAXED_TIMEOUTS):
        super().__init__()
        self.program, self.folder, self.size, self.timeouts = program, folder, size, timeouts
        self.numbers = itertools.count(1)
        folder.chmod(0o755)

    def started(self, server):
        self.callback(server.kill)
        server.start()
        return server

    def new_postgres(self, **settings):
        return self.started(Postgres(self.folder / f"postgres{next(self.numbers)}", settings))

    def new_cluster(self, size=3, **environment):
        return self.started(Cluster(self.folder / f"trandb{next(self.numbers)}", self.program, size, self.timeouts | environment))

    @functools.cached_property
    def postgres(self):
        return self.new_postgres()

    @functools.cached_property
    def cluster(self):
        return self.new_cluster(self.size)


def passes(test, lab):
    try:
        test(lab)
        assert not any(b"panic" in log.read_bytes() for log in lab.folder.glob("trandb*/node*.log")), "a node panicked"
        return True
    except Exception:
        for log in sorted(lab.folder.glob("*/node*.log")):
            print(f"== {log.relative_to(lab.folder)}\n{log.read_text(errors='replace')[-600:]}", file=sys.stderr)
        traceback.print_exc()
        return False


def main(tests):
    """Runs the tests that the command line names, or all."""
    tests = {test.__name__: test for test in tests}
    parser = argparse.ArgumentParser(description=sys.modules["__main__"].__doc__)
    parser.add_argument("names", nargs="*", default=list(tests), help=f"default: {' '.join(tests)}")
    parser.add_argument("--node", type=Path, default=ROOT / "target/debug/trandb-node", help="the server program, with trandb beside it")
    parser.add_argument("--size", type=int, default=3, help="the number of nodes in the shared cluster")
    parser.add_argument("--default-timeouts", action="store_true", help="do not relax the election timeouts; for an optimized build")
    parser.add_argument("--keep", type=Path, help="keep data and logs in this directory")
    options = parser.parse_args()
    if unknown := set(options.names) - set(tests):
        parser.error(f"no such test: {' '.join(unknown)}")

    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    failed = []
    with contextlib.ExitStack() as stack:
        folder = tempfile.mkdtemp(dir=options.keep) if options.keep else stack.enter_context(tempfile.TemporaryDirectory())
        timeouts = {} if options.default_timeouts else RELAXED_TIMEOUTS
        lab = stack.enter_context(Lab(options.node.resolve(), Path(folder).resolve(), options.size, timeouts))
        for name in options.names:
            began = time.monotonic()
            if not passes(tests[name], lab):
                failed.append(name)
            print(f"{name:62} {'FAILED' if name in failed else 'ok':6} {time.monotonic() - began:4.0f} s", flush=True)
    sys.exit(f"failed: {' '.join(failed)}" if failed else 0)
