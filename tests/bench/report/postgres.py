"""A temporary PostgreSQL server on loopback, with optional quorum standbys."""

import contextlib
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import psycopg

READY_SECONDS_MAX = 60
# PostgreSQL refuses to run as root.
USER = "postgres" if os.getuid() == 0 else None


def wait_until(is_ready: Callable[[], bool], log: Path) -> None:
    deadline = time.monotonic() + READY_SECONDS_MAX
    while time.monotonic() < deadline:
        with contextlib.suppress(psycopg.OperationalError):
            if is_ready():
                return
        time.sleep(0.1)
    sys.exit(f"PostgreSQL did not start:\n{log.read_text()[-4000:]}")


def count_quorum_standbys(url: str) -> int:
    with psycopg.connect(url) as connection:
        return connection.execute("SELECT FROM pg_stat_replication WHERE sync_state = 'quorum'").rowcount


@contextlib.contextmanager
def postgres_cluster(programs: Path, port: int, servers: int) -> Iterator[str]:
    """Yields the URL of the primary. With standbys, a commit waits until one of them has synced it."""
    url = f"postgresql://trandb@127.0.0.1:{port}/postgres"
    with tempfile.TemporaryDirectory() as home, contextlib.ExitStack() as stack:
        if USER:
            shutil.chown(home, USER)
        log = Path(home, "log")
        output = stack.enter_context(log.open("ab"))

        def spawn(program: str, *arguments: str) -> subprocess.Popen[bytes]:
            return stack.enter_context(subprocess.Popen([programs / program, *arguments], cwd=home, user=USER, stdout=output, stderr=output))

        def execute(program: str, *arguments: str) -> None:
            if spawn(program, *arguments).wait():
                sys.exit(f"{program} failed:\n{log.read_text()[-4000:]}")

        def serve(nth: int, *settings: str) -> None:
            flags = [f"--port={port + nth}", "--listen_addresses=127.0.0.1", "--unix_socket_directories=", "--shared_buffers=512MB"]
            stack.callback(spawn("postgres", "-D", f"data{nth}", *flags, *settings).send_signal, signal.SIGQUIT)

        execute("initdb", "--pgdata=data0", "--username=trandb", "--auth=trust", "--encoding=UTF8", "--locale=C", "--no-sync")
        serve(0, f"--synchronous_standby_names={'ANY 1 (*)' if servers > 1 else ''}")
        wait_until(lambda: count_quorum_standbys(url) == 0, log)

        for nth in range(1, servers):
            execute("pg_basebackup", f"--pgdata=data{nth}", f"--dbname={url}", "--write-recovery-conf", "--checkpoint=fast", "--no-sync")
            serve(nth)
        wait_until(lambda: count_quorum_standbys(url) == servers - 1, log)
        os.sync()
        yield url
