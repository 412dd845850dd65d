"""Times the migrations of real applications on a running TranDB and a running PostgreSQL.

Both servers listen on 127.0.0.1 and require SCRAM. A migration is the first command of a scenario, from the start of
its process to its exit. Each run creates a user and a database with the application's name, and drops them afterwards.
"""

import argparse
import contextlib
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from urllib.parse import urlsplit

from tests.lab import psql

from .application import Application, ExternalServer
from .run import HERE, SCENARIOS, TARGET

NAMES = ["dbos", "flowable", "trac", "tryton"]
RATIO_MAX = 2


class RunningServer(ExternalServer):
    def __init__(self, url):
        super().__init__(urlsplit(url).port or 5432)
        self.superuser_url = url

    def psql(self, *statements, **login):
        return super().psql(*statements, **login) if login else psql(self.superuser_url, *statements)


class Migrated(Exception):
    """Ends a scenario after its first command."""


class TimedApplication(Application):
    def run(self, *command, node=0):
        began = time.monotonic()
        try:
            super().run(*command, node=node)
        except AssertionError as error:
            sys.exit(f"{error}\n{self.log.read_text()[-3000:]}")
        self.seconds = time.monotonic() - began
        raise Migrated


def measure(installed, server):
    with contextlib.ExitStack() as stack:
        app = TimedApplication(installed, server, Path(stack.enter_context(tempfile.TemporaryDirectory())), stack)
        stack.callback(server.psql, f"DROP DATABASE {app.name} WITH (FORCE)", f"DROP USER {app.name}")
        with contextlib.suppress(Migrated):
            SCENARIOS[installed.name](app)
        return app.seconds


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for name in "trandb", "postgres":
        parser.add_argument(f"--{name}", required=True, type=RunningServer, metavar="URL", help="a superuser")
    parser.add_argument("--only", nargs="+", choices=NAMES, default=NAMES)
    parser.add_argument("--runs", type=int, default=3, help="report the median of so many runs (default: 3)")
    parser.add_argument("--installed", type=Path, default=TARGET / "applications", help="the directory for the applications")
    options = parser.parse_args()

    installed, slow = options.installed.resolve(), []
    subprocess.run([HERE / "install", installed, *options.only], check=True)
    print(f"{'':10} {'TranDB':>10} {'PostgreSQL':>10} {'ratio':>6}")
    for name in options.only:
        runs = [[measure(installed / name, server) for server in (options.trandb, options.postgres)] for _ in range(options.runs)]
        trandb, postgres = map(statistics.median, zip(*runs, strict=True))
        print(f"{name:10} {trandb:8.2f} s {postgres:8.2f} s {trandb / postgres:6.2f}", flush=True)
        if trandb > RATIO_MAX * postgres:
            slow.append(name)
    sys.exit(f"more than {RATIO_MAX} times as slow: {' '.join(slow)}" if slow else 0)


if __name__ == "__main__":
    main()
