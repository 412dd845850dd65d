"""The database servers, and an application's access to them."""

import contextlib
import json
import os
import random
import signal
import socket
import subprocess
import time
import urllib.error
import urllib.request
from pathlib import Path

PASSWORD = "application-test"
PROGRAMS = Path(__file__).resolve().parent / "programs"
JAVA = "java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"

# Below the ports that the system assigns by itself, and those of the other tests. None is used twice.
PORTS = iter(random.sample(range(8000, 10000), 2000))


def free_port():
    for port in PORTS:
        with contextlib.suppress(OSError), socket.create_server(("127.0.0.1", port)):
            return port
    raise AssertionError("no port is free")


def eventually(what, probe, seconds=180):
    """Returns the first true result of the probe."""
    deadline = time.monotonic() + seconds
    while not (result := probe()):
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(0.3)
    return result


def request(method, url, body=None, authorization=""):
    headers = {"Content-Type": "application/json"} | ({"Authorization": authorization} if authorization else {})
    data = None if body is None else json.dumps(body).encode()
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    try:
        with opener.open(urllib.request.Request(url, data, headers, method=method), timeout=120) as response:
            content = response.read()
            return json.loads(content) if content and response.headers.get_content_subtype() == "json" else content.decode()
    except urllib.error.HTTPError as error:
        raise AssertionError(f"{method} {url}: {error.code} {error.read().decode()[:500]}") from None


def wait_for_http(url, *processes):
    def responds():
        for process in processes:
            assert process.poll() is None, f"{process.args} has exited"
        with contextlib.suppress(OSError, AssertionError):
            return request("GET", url) is not None

    eventually(url, responds, 900)


def kill(process):
    with contextlib.suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)
    process.wait()


class Server:
    """A running server whose superuser is admin."""

    def __init__(self, port):
        self.ports = [port] * 3

    def sql(self, *statements, user="admin", database="postgres"):
        command = ["psql", "-XqtA", "-v", "ON_ERROR_STOP=1", f"postgresql://{user}:{PASSWORD}@127.0.0.1:{self.ports[0]}/{database}"]
        done = subprocess.run(command + [f"--command={text}" for text in statements], capture_output=True, text=True, timeout=120)
        assert done.returncode == 0, done.stderr
        return done.stdout.strip()

    @contextlib.contextmanager
    def without_node(self, node):
        yield


class Cluster(Server):
    """Three TranDB nodes with default settings."""

    def __init__(self, program, folder, stack):
        self.program, self.folder, self.stack = program, folder, stack
        self.ports, self.peers, self.http = ([free_port() for _ in range(3)] for _ in range(3))
        (folder / "password").write_text(PASSWORD)
        self.nodes = [self.start(node) for node in range(3)]
        self.wait_until_ready()

    def start(self, node):
        command = [self.program, "--data-dir", f"node{node}", "--port-base", "0", "--admin-password-file", "password"]
        command += ["--seeds", ",".join(f"127.0.0.1:{port}" for port in self.peers)]
        for flag, ports in ("--pg", self.ports), ("--peer", self.peers), ("--http", self.http):
            command += [flag, f"127.0.0.1:{ports[node]}"]
        with open(self.folder / f"node{node}.log", "a") as log:
            process = subprocess.Popen(command, cwd=self.folder, stdout=log, stderr=log, start_new_session=True)
        self.stack.callback(kill, process)
        return process

    def wait_until_ready(self):
        for port in self.http:
            wait_for_http(f"http://127.0.0.1:{port}/readyz", *self.nodes)

    def sql(self, *statements, user="admin", database="trandb"):
        return super().sql(*statements, user=user, database=database)

    @contextlib.contextmanager
    def without_node(self, node):
        kill(self.nodes[node])
        yield
        self.nodes[node] = self.start(node)
        self.wait_until_ready()


class Application:
    """An installed application, with a database whose owner is no superuser."""

    def __init__(self, installed, server, folder, stack):
        self.installed, self.server, self.folder, self.stack = installed, server, folder, stack
        self.name = installed.name.replace("-", "")
        self.log = folder / "application.log"
        self.variables = {}
        server.sql(
            f"CREATE USER {self.name} PASSWORD '{PASSWORD}'",
            f"CREATE DATABASE {self.name} OWNER {self.name} TEMPLATE template0 ENCODING 'UTF8' LOCALE 'C'",
        )
        assert self.sql("SHOW is_superuser") == "off"

    def sql(self, statement):
        return self.server.sql(statement, user=self.name, database=self.name)

    def url(self, scheme="postgresql", node=0):
        return f"{scheme}://{self.name}:{PASSWORD}@127.0.0.1:{self.server.ports[node]}/{self.name}"

    def jdbc_url(self, node=0):
        return f"jdbc:postgresql://127.0.0.1:{self.server.ports[node]}/{self.name}?user={self.name}&password={PASSWORD}"

    def start(self, *command, node=0, stdout=None):
        variables = {
            "PATH": f"{self.installed}/bin:{os.environ['PATH']}",
            "NODE_PATH": f"{self.installed}/node_modules",
            "CLASSPATH": f"{self.installed}/lib/*",
            "HOME": str(self.folder),
            "LANG": "C.UTF-8",
            "DO_NOT_TRACK": "1",
            "DATABASE_URL": self.url(node=node),
            "JDBC_URL": self.jdbc_url(node),
            "PGHOST": "127.0.0.1",
            "PGPORT": str(self.server.ports[node]),
            "PGUSER": self.name,
            "PGDATABASE": self.name,
            "PGPASSWORD": PASSWORD,
            "PGREQUIREAUTH": "scram-sha-256",
        }
        with open(self.log, "a") as log:
            process = subprocess.Popen(
                command, cwd=self.folder, env=variables | self.variables, stdout=stdout or log, stderr=log, text=True, start_new_session=True
            )
        self.stack.callback(kill, process)
        return process

    def run(self, *command, node=0):
        """Returns the output of a command, which must succeed."""
        process = self.start(*command, node=node, stdout=subprocess.PIPE)
        output, _ = process.communicate(timeout=1800)
        assert process.returncode == 0, f"{command} failed:\n{output[-3000:]}"
        return output
