#!/usr/bin/env python3
"""Installs real applications, and runs their migrations and everyday work on three nodes."""

import argparse
import contextlib
import importlib
import subprocess
import sys
import tempfile
import time
import traceback
from pathlib import Path

from servers import PASSWORD, Application, Cluster, Server

HERE = Path(__file__).resolve().parent
TARGET = HERE.parents[1] / "target"
MODULES = [importlib.import_module(file.stem) for file in HERE.glob("*scenarios.py")]
SCENARIOS = dict(sorted(item for module in MODULES for item in module.SCENARIOS.items()))


def passes(name, options):
    with contextlib.ExitStack() as stack:
        folder = Path(tempfile.mkdtemp(prefix=f"{name}-", dir=options.keep) if options.keep else stack.enter_context(tempfile.TemporaryDirectory()))
        try:
            server = Server(options.postgres) if options.postgres else Cluster(options.node.resolve(), folder, stack)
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
    failed = []
    for name in options.names:
        began = time.monotonic()
        if not passes(name, options):
            failed.append(name)
        print(f"{name:16} {'FAILED' if name in failed else 'ok':6} {time.monotonic() - began:4.0f} s", flush=True)
    sys.exit(f"failed: {' '.join(failed)}" if failed else 0)


if __name__ == "__main__":
    main()
