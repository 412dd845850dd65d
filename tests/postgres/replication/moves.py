"""The `trandb postgres` commands, which move a database between PostgreSQL and TranDB."""

import subprocess
from pathlib import Path

from tests.lab import PASSWORD, Cluster, Database, Lab


def command(cluster: Cluster, action: str, source: Database, *options: str) -> list[str | Path]:
    return cluster.command("postgres", action, source.url, "--pg", ",".join(f"127.0.0.1:{port}" for port in cluster.ports), "--yes", *options)


def run(lab: Lab, action: str, source: Database, *options: str, fails: str | None = None) -> subprocess.CompletedProcess[str]:
    done = subprocess.run(command(lab.cluster, action, source, *options), capture_output=True, text=True, timeout=900)
    output = done.stdout + done.stderr
    assert done.returncode != 0 and fails in output if fails else done.returncode == 0, output
    assert PASSWORD not in output
    return done
