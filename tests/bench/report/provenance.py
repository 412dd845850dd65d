"""Identifies the programs, the machine and the other systems of a run."""

import hashlib
import os
import platform
import re
import subprocess
import sys
from pathlib import Path
from xml.etree import ElementTree

from tests.bench.workloads import output, require
from tests.lab import ROOT

from .context import Run

DEBIAN_PACKAGES = {
    "etcd": "etcd-server",
    "redis-server": "redis-server",
    "pgbench": "postgresql",
    "sysbench": "sysbench",
    "perf": "linux-perf",
    "javac": "default-jdk-headless",
    "mvn": "maven",
}
PROGRAMS = ("trandb-node", "trandb", "etcd-load")


def require_tools(postgres_programs: Path) -> None:
    for program, package in DEBIAN_PACKAGES.items():
        require(program, f"install it (Debian: apt-get install {package})")
    require("micromamba", "install it; it fetches the generator of TPC-H's data")
    require(postgres_programs / "postgres", "install PostgreSQL, or name its directory with --postgres")


def build() -> Path:
    if changed := output("git", "-C", ROOT, "status", "--porcelain", "--untracked-files=no", "--", ":!*.md"):
        sys.exit(f"the results would belong to no commit; commit these changes first:\n{changed}")
    for targets in (["--bin", "trandb-node", "--bin", "trandb"], ["--package", "etcd-load"]):
        if subprocess.run(["cargo", "build", "--release", "--locked", *targets], cwd=ROOT).returncode:
            sys.exit("the build failed")
    return ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "release"


def extract(pattern: str, text: str) -> str:
    found = re.search(pattern, text)
    if not found:
        sys.exit(f"expected {pattern} in: {text[:1000]}")
    return found[1]


def commit_of(program: Path) -> str:
    return extract(r"\(([0-9a-f]{12,})\)", output(program, "--version"))


def describe_programs(directory: Path, profile_guided: Path) -> dict[str, str]:
    for name in PROGRAMS:
        require(directory / name, f"--programs must have {', '.join(PROGRAMS)}")
    require(profile_guided / "trandb-node", "--profile-guided must have trandb-node")
    node = commit_of(directory / "trandb-node")
    for other in directory / "trandb", profile_guided / "trandb-node":
        if commit_of(other) != node:
            sys.exit(f"trandb-node is from commit {node}, but {other} from {commit_of(other)}")
    return {"commit": node, "node_sha256": hashlib.sha256((directory / "trandb-node").read_bytes()).hexdigest()}


def describe_machine(scratch: Path) -> dict[str, str]:
    file_system = output("df", "--output=fstype", scratch).split()[-1]
    if file_system in ("tmpfs", "ramfs"):
        sys.exit(f"{scratch.parent} is in memory, where a sync costs nothing: name a directory on a disk with --data")

    cpu = Path("/proc/cpuinfo").read_text()
    model, megahertz = extract(r"model name\s*: (.*)", cpu), extract(r"cpu MHz\s*: (\d+)", cpu)
    # A guest sees a constant frequency. On other machines it changes with the load.
    processor = f"{model}, {int(megahertz) / 1000:.1f} GHz, virtual" if " hypervisor" in cpu else model
    return {
        "host": platform.node(),
        "processor": processor,
        "cores": str(len(os.sched_getaffinity(0))),
        "memory": f"{os.sysconf('SC_PHYS_PAGES') * os.sysconf('SC_PAGE_SIZE') / 2**30:.0f} GiB",
        "system": f"{platform.freedesktop_os_release()['PRETTY_NAME']}, Linux {extract('^([0-9.]+)', platform.release())}",
        "file_system": file_system,
    }


def describe_peers(postgres_programs: Path) -> dict[str, str]:
    programs: dict[str, str | Path] = {"etcd": "etcd", "redis": "redis-server", "postgres": postgres_programs / "postgres"}
    programs |= {"sysbench": "sysbench", "java": "java"}
    versions = {f"{name}_version": extract(r"(\d+(\.\d+)+)", output(program, "--version")) for name, program in programs.items()}

    pom = ElementTree.parse(ROOT / "tests/bench/ycsb/pom.xml")
    return versions | {f"{name}_version": pom.findall(f".//{{*}}{name}.version")[0].text or "" for name in ("ycsb", "jdbc")}


def describe(run: Run) -> dict[str, str]:
    settings = {"rounds": str(run.rounds), "seconds": str(run.seconds), "data": "trial" if run.is_trial else "full"}
    programs = describe_programs(run.programs, run.profile_guided_programs)
    return programs | describe_machine(run.scratch) | describe_peers(run.postgres_programs) | settings
