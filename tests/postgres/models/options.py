"""The command line and the ports of the tests of the data models."""

import argparse
import os
import signal
import sys
from pathlib import Path

from tests.lab import ROOT, use_ports

DOWNLOADS = ROOT / "target" / "models"
WAIT_SECONDS = 120


def argument_parser(description, modes=("quick", "full", "race")):
    """Parses `MODE [--node PROGRAM]`."""
    use_ports(int(os.environ.get("TRANDB_TEST_FIRST_PORT", "6100")), 800)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("mode", choices=modes)
    parser.add_argument("--node", type=lambda path: Path(path).resolve(), default=ROOT / "target" / "release" / "trandb-node")
    return parser
