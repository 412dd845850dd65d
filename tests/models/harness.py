"""Private TranDB clusters and PostgreSQL servers for the tests of the data models. All listen on loopback only."""

import argparse
import base64
import contextlib
import json
import os
import random
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
import urllib.request
from pathlib import Path

import psycopg

ROOT = Path(__file__).resolve().parents[2]
DOWNLOADS = ROOT / "target" / "models"
USER, PASSWORD = "admin", "models-test"
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))

# Below the ports that the system assigns by itself, and those of the other tests. None is used twice.
FIRST_PORT = int(os.environ.get("TRANDB_TEST_FIRST_PORT", "6100"))
PORTS = iter(random.sample(range(FIRST_PORT, FIRST_PORT + 800), 800))


def argument_parser(description, modes=("quick", "full", "race")):
    """Parses `MODE [--node PROGRAM]`."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("mode", choices=modes)
    parser.add_argument("--node", type=lambda path: Path(path).resolve(), default=ROOT / "target" / "release" / "trandb-node")
    return parser


def free_port():
    for port in PORTS:
        with contextlib.suppress(OSError), socket.create_server(("127.0.0.1", port)):
            return port
    raise AssertionError("no port is free")


def eventually(what, probe, seconds=120):
    """Returns the first true result of the probe."""
    deadline = time.monotonic() + seconds
    while not (result := probe()):
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(0.2)
    return result


def responds(url):
    with contextlib.suppress(OSError), HTTP.open(url, timeout=10):
        return True
    return False


def stop(process, how=signal.SIGKILL):
    process.send_signal(how)
    process.wait()


class Processes(contextlib.ExitStack):
    """A temporary folder with processes, which end with the `with` block. After a failure it prints the ends of their logs."""

    def __enter__(self):
        self.folder = Path(self.enter_context(tempfile.TemporaryDirectory(prefix="trandb-models-")))
        self.push(self.print_logs)
        try:
            self.set_up()
        except BaseException:
            self.__exit__(*sys.exc_info())
            raise
        return self

    def set_up(self):
        """Starts the processes of a subclass."""

    def spawn(self, name, command, **options):
        with open(self.folder / f"{name}.log", "a") as log:
            process = subprocess.Popen(command, cwd=self.folder, stdout=log, stderr=log, **options)
        self.callback(stop, process)
        return process

    def print_logs(self, failure, *_):
        for log in sorted(self.folder.glob("*.log")) if failure else []:
            print(f"== {log.name}\n{log.read_text(errors='replace')[-800:]}", file=sys.stderr)


class Server(Processes):
    """A database server with the superuser `USER`. Subclasses set `ports` and `database`."""

    def url(self, node=0, database=None, user=USER):
        return f"postgresql://{user}:{PASSWORD}@127.0.0.1:{self.ports[node % len(self.ports)]}/{database or self.database}"

    def connect(self, node=0, database=None, user=USER, **options):
        return psycopg.connect(self.url(node, database, user), autocommit=True, **options)


class Cluster(Server):
    """TranDB nodes with default settings."""

    database = "trandb"

    def __init__(self, program, size=3, flags=(), environment=None):
        super().__init__()
        self.program, self.flags, self.environment = program, list(flags), os.environ | (environment or {})
        self.ports, self.peers, self.http = ([free_port() for _ in range(size)] for _ in range(3))
        self.nodes = {}

    def set_up(self):
        (self.folder / "password").write_text(PASSWORD)
        self.start(*range(len(self.ports)))

    def start(self, *nodes):
        """Starts or restarts nodes, and waits until they are ready."""
        for node in nodes:
            command = [self.program, "--data-dir", f"node{node}", "--port-base", "0", "--admin-password-file", "password", *self.flags]
            if len(self.peers) > 1:
                command += ["--seeds", ",".join(f"127.0.0.1:{port}" for port in self.peers)]
            for flag, ports in ("--pg", self.ports), ("--peer", self.peers), ("--http", self.http):
                command += [flag, f"127.0.0.1:{ports[node]}"]
            self.nodes[node] = self.spawn(f"node{node}", command, env=self.environment)
        eventually("the nodes", lambda: all(map(self.is_ready, nodes)))

    def is_ready(self, node):
        assert self.nodes[node].poll() is None, f"node {node} has exited"
        return responds(f"http://127.0.0.1:{self.http[node]}/readyz")

    def get(self, node, path):
        """Returns the body of an HTTP route, as the superuser."""
        headers = {"Authorization": "Basic " + base64.b64encode(f"{USER}:{PASSWORD}".encode()).decode()}
        with HTTP.open(urllib.request.Request(f"http://127.0.0.1:{self.http[node]}{path}", headers=headers), timeout=30) as response:
            return response.read().decode()

    def wait_spread(self):
        """Waits until every node knows all leaders, and they are evenly spread. A cluster is ready before that."""

        def is_spread(node):
            view = json.loads(self.get(node, "/admin/cluster"))
            leads = [member["leads"] for member in view["nodes"]]
            return sum(leads) == len(view["partitions"]) and max(leads) - min(leads) <= 1

        eventually("leaders that are spread", lambda: all(map(is_spread, self.nodes)))

    def kill(self, node):
        stop(self.nodes[node])


class Postgres(Server):
    """PostgreSQL 15 with default settings, in UTC. It sorts text by code point."""

    database = "postgres"

    def set_up(self):
        programs = Path(os.environ.get("POSTGRES_BIN_DIR", "/usr/lib/postgresql/15/bin"))
        # PostgreSQL refuses to run as root.
        user = "postgres" if os.getuid() == 0 else None
        if user:
            shutil.chown(self.folder, user)
        self.ports = [free_port()]
        initdb = [programs / "initdb", "--no-sync", "--auth=trust", "--locale=C", "--encoding=UTF8", f"--username={USER}", "data"]
        assert self.spawn("initdb", initdb, user=user).wait() == 0
        address = ["-h", "127.0.0.1", "-p", str(self.ports[0])]
        server = self.spawn("postgres", [programs / "postgres", "-D", "data", *address, "-k", "", "-c", "timezone=UTC"], user=user)
        self.callback(stop, server, signal.SIGQUIT)
        eventually("PostgreSQL", lambda: subprocess.run([programs / "pg_isready", "-q", *address]).returncode == 0)
