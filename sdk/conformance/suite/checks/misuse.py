"""Mistakes that only the dynamically typed languages let through to the SDK."""

from tests.lab.node import GRPC

from .. import processes
from ..install import ROOT, build
from ..run import Run


def mistakes_are_refused(run: Run) -> None:
    for program in "python/tests/misuse.py", "node/tests/misuse.mjs":
        processes.run(*build(run.scratch, ROOT / "sdk" / program), run.cluster.addresses(GRPC)[0])
