"""Installs real applications, and runs their migrations and everyday work on three nodes."""

import argparse
import contextlib
import importlib
import subprocess
import sys
import tempfile
import traceback
from pathlib import Path

from tests.lab import PASSWORD, ROOT, SLOW_READY_SECONDS, Cluster, run_each

from .application import Application, ExternalServer

HERE = Path(__file__).resolve().parent
TARGET = ROOT / "target"
MODULES = [importlib.import_module(f".{file.stem}", __package__) for file in HERE.glob("*scenarios.py")]
SCENARIOS = dict(sorted(item for module in MODULES for item in module.SCENARIOS.items()))


def passes(name, options):
    with contextlib.ExitStack() as stack:
        folder = Path(tempfile.mkdtemp(prefix=f"{name}-", dir=options.keep) if options.keep else stack.enter_context(tempfile.TemporaryDirectory()))
        try:
            if options.postgres:
                server = ExternalServer(options.postgres)
            else:
                server = stack.enter_context(Cluster(options.node.resolve(), folder=folder, ready_seconds=SLOW_READY_SECONDS))
            SCENARIOS[name](Application(options.installed.resolve() / name, server, folder, stack))
            assert not any("panicked" in log.read_text() for log in folder.glob("node*.log")), "a node panicked"
            return True
        except Exception:
            for log in sorted(folder.glob("*.log")):
                print(f"== {log.name}\n{log.read_text()[-400 if log.name.startswith('node') else -3000:]}", file=sys.stderr)
            traceback.print_exc(limit=-2)
            return False


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", default=list(SCENARIOS), help=f"default: {' '.join(SCENARIOS)}")
    parser.add_argument("--node", type=Path, default=TARGET / "release/trandb-node", help="the server program")
    parser.add_argument("--installed", type=Path, default=TARGET / "applications", help="the directory for the applications")
    parser.add_argument("--keep", type=Path, help="keep data and logs in this directory")
    parser.add_argument("--postgres", type=int, metavar="PORT", help=f"as a control, use an empty PostgreSQL with the superuser admin:{PASSWORD}")
    options = parser.parse_args()

    subprocess.run([HERE / "install", options.installed.resolve(), *options.names], check=True)
    failed = run_each(options.names, lambda name: passes(name, options))
    sys.exit(f"failed: {' '.join(failed)}" if failed else 0)


if __name__ == "__main__":
    main()
