"""The command line of a suite. A test is a function of a `Lab`, and its file ends with `main([...tests])`."""

import argparse
import functools
import itertools
import os
import signal
import sys
import tempfile
import time
import traceback
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path

from .processes import ROOT, Processes
from .servers import SLOW_READY_SECONDS, Cluster, Postgres

# Debug nodes on busy cores are often late by more than the default election timeout.
RELAXED_TIMEOUTS = {"TRANDB_RAFT__ELECTION_MIN_MS": "2000", "TRANDB_RAFT__ELECTION_MAX_MS": "3000", "TRANDB_PEER__HEARTBEATS_MISSED": "20"}
POSTGRES_SETTINGS = {"wal_level": "logical", "fsync": "off", "jit": "off", "max_replication_slots": 40, "max_wal_senders": 40}


class Lab(Processes):
    """Starts servers, and kills them at its end. Tests share `postgres` and `cluster`, which start at their first use."""

    def __init__(self, program: Path, size: int = 3, timeouts: Mapping[str, str] = RELAXED_TIMEOUTS, folder: Path | None = None) -> None:
        super().__init__(folder)
        self.program, self.size, self.timeouts = program, size, timeouts
        self.numbers = itertools.count(1)
        self.folder.chmod(0o755)

    def new_postgres(self, **settings: object) -> Postgres:
        return self.enter_context(Postgres(POSTGRES_SETTINGS | settings, folder=self.folder / f"postgres{next(self.numbers)}"))

    def new_cluster(self, size: int = 3, **environment: str) -> Cluster:
        return self._start_cluster(self.program, size, environment)

    def new_previous_cluster(self, size: int = 3, **environment: str) -> Cluster:
        """Nodes of the previous release."""
        program = os.environ.get("TRANDB_PREVIOUS_NODE") or sys.exit("set TRANDB_PREVIOUS_NODE")
        return self._start_cluster(Path(program).resolve(), size, environment)

    def _start_cluster(self, program: Path, size: int, environment: Mapping[str, str]) -> Cluster:
        folder, variables = self.folder / f"trandb{next(self.numbers)}", {**self.timeouts, **environment}
        return self.enter_context(Cluster(program, size, environment=variables, folder=folder, ready_seconds=SLOW_READY_SECONDS))

    @functools.cached_property
    def postgres(self) -> Postgres:
        return self.new_postgres()

    @functools.cached_property
    def cluster(self) -> Cluster:
        return self.new_cluster(self.size)

    def passes(self, test: Callable[[Lab], object]) -> bool:
        try:
            test(self)
            assert not any(b"panic" in log.read_bytes() for log in self.folder.glob("trandb*/node*.log")), "a node panicked"
            return True
        except Exception:
            self.print_logs("*/node*.log")
            traceback.print_exc()
            return False


def run_each(names: Iterable[str], passes: Callable[[str], bool]) -> list[str]:
    """Prints the outcome and the time of each test, and returns the names of those that failed."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    failed = []
    for name in names:
        began = time.monotonic()
        if not passes(name):
            failed.append(name)
        print(f"{name:62} {'FAILED' if name in failed else 'ok':6} {time.monotonic() - began:4.0f} s", flush=True)
    return failed


def main(tests: Iterable[Callable[[Lab], object]]) -> None:
    """Runs the tests that the command line names, or all."""
    named = {test.__name__: test for test in tests}
    parser = argparse.ArgumentParser(description=sys.modules["__main__"].__doc__)
    parser.add_argument("names", nargs="*", default=list(named), help=f"default: {' '.join(named)}")
    parser.add_argument("--node", type=Path, default=ROOT / "target/debug/trandb-node", help="the server program, with trandb beside it")
    parser.add_argument("--size", type=int, default=3, help="the number of nodes in the shared cluster")
    parser.add_argument("--default-timeouts", action="store_true", help="do not relax the election timeouts; for an optimized build")
    parser.add_argument("--keep", type=Path, help="keep data and logs in this directory")
    options = parser.parse_args()
    if unknown := set(options.names) - set(named):
        parser.error(f"no such test: {' '.join(unknown)}")

    folder = Path(tempfile.mkdtemp(dir=options.keep)) if options.keep else None
    with Lab(options.node.resolve(), options.size, {} if options.default_timeouts else RELAXED_TIMEOUTS, folder) as lab:
        failed = run_each(options.names, lambda name: lab.passes(named[name]))
    sys.exit(f"failed: {' '.join(failed)}" if failed else 0)
