"""TranDB clusters and PostgreSQL servers that a test can kill and restart. Each runs during a `with` block."""

import contextlib
import os
import shutil
import signal
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from .database import PASSWORD, USER, Endpoint
from .node import HTTP, NEXT_NODE, PEER, POSTGRES, Node, wait_ready
from .processes import Process, Processes, eventually, free_port, stop

POSTGRES_BIN = Path(os.environ.get("POSTGRES_BIN_DIR", "/usr/lib/postgresql/15/bin"))
# The time to start that debug nodes get on busy cores.
SLOW_READY_SECONDS = 900


class Server(Processes, Endpoint):
    def __init__(self, folder: Path | None, ports: list[int], database: str, password: str | None) -> None:
        Processes.__init__(self, folder)
        Endpoint.__init__(self, ports, database, password)
        self.password_file = self.folder / "password"
        self.password_file.write_text(password or "")

    def logs(self) -> str:
        return "".join(log.read_text(errors="replace") for log in sorted(self.folder.glob("node*.log")))


class Cluster(Server):
    """TranDB nodes, on free ports unless `first_port` is given. Methods take the numbers of nodes, or none for all."""

    def __init__(
        self,
        program: Path,
        size: int = 3,
        *,
        flags: Sequence[str] = (),
        environment: Mapping[str, str] | None = None,
        folder: Path | None = None,
        first_port: int | None = None,
        password: str | None = PASSWORD,
        ready_seconds: float = 120,
    ) -> None:
        self.native = [first_port + NEXT_NODE * nth if first_port else free_port() for nth in range(size)]
        self.http = [port + HTTP for port in self.native]
        super().__init__(folder, [port + POSTGRES for port in self.native], "trandb", password)

        self.program, self.ready_seconds, self.flags = program, ready_seconds, list(flags)
        if size > 1:
            self.flags += ["--seeds", ",".join(f"127.0.0.1:{port + PEER}" for port in self.native)]
        if password:
            self.flags += ["--admin-password-file", str(self.password_file)]
        variables = {**os.environ, **(environment or {})}
        self.nodes = [Node(program, self.folder / f"node{nth}", port, variables, password) for nth, port in enumerate(self.native)]
        self.callback(self.kill)
        # An instrumented node writes its counts only when it exits by itself.
        if "LLVM_PROFILE_FILE" in variables:
            self.callback(self.stop)

    def _select(self, nodes: Sequence[int]) -> list[Node]:
        return [self.nodes[nth] for nth in nodes] or self.nodes

    def start(self, *nodes: int) -> None:
        """Starts nodes with the current `program`, and waits until they are ready."""
        for node in self._select(nodes):
            node.program = self.program
            node.spawn(*self.flags)
        wait_ready(self._select(nodes), self.ready_seconds)

    def kill(self, *nodes: int) -> None:
        for node in self._select(nodes):
            node.kill()

    def stop(self) -> None:
        running = [node.process for node in self.nodes if node.is_running()]
        for process in running:
            process.terminate()
        for process in running:
            process.wait(self.ready_seconds)

    def running(self) -> list[int]:
        return [nth for nth, node in enumerate(self.nodes) if node.is_running()]

    @contextlib.contextmanager
    def without_node(self, node: int) -> Iterator[None]:
        self.kill(node)
        yield
        self.start(node)
        wait_ready(self.nodes, self.ready_seconds)

    def command(self, *arguments: str | Path) -> list[str | Path]:
        """The command line that runs `trandb` as the superuser of a cluster with a password."""
        addresses = ",".join(f"127.0.0.1:{port}" for port in self.native)
        return ["env", f"TRANDB_PASSWORD={self.password}", self.program.with_name("trandb"), "--addr", addresses, "--user", USER, *arguments]

    def trandb(self, *arguments: str | Path) -> str:
        """Returns the output of a `trandb` command, which must succeed."""
        done = subprocess.run(self.command(*arguments), capture_output=True, text=True, timeout=600)
        assert done.returncode == 0, f"{arguments}: {done.stdout}{done.stderr}"
        return done.stdout


class Postgres(Server):
    """PostgreSQL 15, in UTC. It sorts text by code point, and requires SCRAM if it has a password. With a `primary`, it is a standby."""

    # PostgreSQL refuses to run as root.
    OWNER = "postgres" if os.getuid() == 0 else None

    def __init__(
        self,
        settings: Mapping[str, object] | None = None,
        *,
        folder: Path | None = None,
        port: int | None = None,
        password: str | None = PASSWORD,
        programs: Path = POSTGRES_BIN,
        primary: str | None = None,
    ) -> None:
        super().__init__(folder, [port or free_port()], "postgres", password)
        self.settings, self.programs, self.data = {"timezone": "UTC", **(settings or {})}, programs, self.folder / "data"
        self.process: Process | None = None
        if self.OWNER:
            shutil.chown(self.folder, self.OWNER)

        if primary:
            tool, options = "pg_basebackup", [f"--dbname={primary}", "--write-recovery-conf", "--checkpoint=fast"]
        else:
            login = ["--auth=scram-sha-256", "--pwfile=password"] if password else ["--auth=trust"]
            tool, options = "initdb", ["--locale=C", "--encoding=UTF8", f"--username={self.user}", *login]
        subprocess.run([programs / tool, "--no-sync", "--pgdata=data", *options], cwd=self.folder, user=self.OWNER, stdout=subprocess.DEVNULL, check=True)

    def start(self) -> None:
        address = ["-h", "127.0.0.1", "-p", str(self.ports[0])]
        settings = [f"--{name}={value}" for name, value in self.settings.items()]
        self.process = self.spawn("node0", [self.programs / "postgres", "-D", "data", *address, "-k", "", *settings], signal.SIGQUIT, self.OWNER)

        def is_ready() -> bool:
            assert self.running(), "PostgreSQL has exited"
            return subprocess.run([self.programs / "pg_isready", "-q", *address]).returncode == 0

        eventually("PostgreSQL", is_ready)

    def kill(self) -> None:
        """Ends all its processes without a checkpoint, so the next start runs crash recovery."""
        if self.process:
            stop(self.process, signal.SIGQUIT)

    def running(self) -> list[int]:
        return [0] if self.process and self.process.poll() is None else []
