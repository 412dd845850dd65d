"""Temporary clusters on loopback, and the workloads that the scripts beside this file run on them."""

import argparse
import contextlib
import json
import re
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from tests.lab import Cluster, Node

MIXES = {"puts": "put:100", "gets": "get:100", "mixed": "get:80,put:20", "scans": "scan:100", "transactions": "rmw:100"}
PGBENCH_SCRIPTS = {"pgbench": "tpcb-like", "pgbench-select": "select-only"}
TPCC_MIX = {"new_order": 45, "payment": 43, "order_status": 4, "delivery": 4, "stock_level": 4}
WORKLOADS = [*MIXES, *PGBENCH_SCRIPTS, "tpcc", "forum"]

READY_SECONDS_MAX = 60
WARM_UP_SECONDS = 2


def positive(text: str) -> int:
    if int(text) < 1:
        raise argparse.ArgumentTypeError("must be at least 1")
    return int(text)


def argument_parser(description: str | None) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("--nodes", type=int, choices=(1, 3), default=1, help="the size of the cluster")
    parser.add_argument("--seconds", type=positive, default=10, help="the duration of a measurement")
    parser.add_argument("--clients", type=positive, default=8, help="connections")
    parser.add_argument("--scale", type=positive, default=4, help="pgbench's scale factor")
    parser.add_argument("--protocol", choices=("simple", "extended", "prepared"), default="prepared", help="pgbench's query mode")
    parser.add_argument("--port", type=positive, default=9600, help="the first of 30 ports")
    return parser


def run_script(main: Callable[[], None]) -> None:
    try:
        main()
    except OSError as error:
        sys.exit(str(error))
    except json.JSONDecodeError:
        sys.exit("the load generator printed no report: is it the trandb program?")


def require(program: str | Path, advice: str) -> None:
    if not shutil.which(program):
        problem = "is not an executable file" if Path(program).exists() else "was not found"
        sys.exit(f"{program} {problem}: {advice}")


def require_tools(workload: str) -> None:
    if workload not in MIXES:
        require("pgbench", "install PostgreSQL (Debian: apt-get install postgresql)")


def output(*command: str | Path) -> str:
    result = subprocess.run(command, capture_output=True, text=True)
    if result.returncode != 0:
        sys.exit(f"{command[0]} exited with {result.returncode}:\n{result.stderr}")
    return result.stdout


@contextlib.contextmanager
def cluster(program: Path, size: int, port: int, *flags: str, settings: Mapping[str, str] | None = None) -> Iterator[list[Node]]:
    flags = ("--end-with-parent", *flags)
    with Cluster(program, size, flags=flags, environment=settings, first_port=port, password=None, ready_seconds=READY_SECONDS_MAX) as servers:
        yield servers.nodes


@dataclass
class Workload:
    name: str
    nodes: list[Node]
    cli: Path
    options: argparse.Namespace

    def prepare(self) -> None:
        """Loads the data and warms up."""
        if self.name in MIXES:
            self._bench(WARM_UP_SECONDS)
            return
        if self.name == "tpcc":
            self._load_tpcc()
        elif self.name == "forum":
            self._load("forum.sql")
        else:
            self._pgbench(self.nodes[0], "--initialize", "--quiet", f"--scale={self.options.scale}")
        self.run(WARM_UP_SECONDS)

    def run(self, seconds: int) -> float:
        """Returns the operations per second."""
        if self.name in MIXES:
            return self._bench(seconds, "--no-fill")

        # Any node may be the leader, so each gets its share of the clients.
        clients = -(-self.options.clients // len(self.nodes))
        load = [*self._scripts(), f"--client={clients}", f"--protocol={self.options.protocol}", "--max-tries=10", "--random-seed=rand"]
        with ThreadPoolExecutor(len(self.nodes)) as pool:
            reports = pool.map(lambda node: self._pgbench(node, "--no-vacuum", f"--time={seconds}", *load), self.nodes)
        return sum(float(re.findall(r"tps = ([\d.]+)", report)[0]) for report in reports)

    def _load_tpcc(self) -> None:
        """Loads one warehouse."""
        districts = [f"CALL load_district(1, {district})" for district in range(1, 11)]
        self._load("tpcc.sql", "ALTER TABLE item SET (placement = 'reference')", "CALL load_warehouse(1)", *districts)

    def _load(self, script: str, *statements: str) -> None:
        commands = [f"--file={Path(__file__).with_name('sql') / script}", *(f"--command={statement}" for statement in (*statements, "ANALYZE"))]
        output("psql", "--no-psqlrc", "--set=ON_ERROR_STOP=1", *commands, self.nodes[0].url())

    def _scripts(self) -> list[str]:
        if self.name in PGBENCH_SCRIPTS:
            return [f"--builtin={PGBENCH_SCRIPTS[self.name]}"]
        directory = self.nodes[0].log.parent
        if self.name == "forum":
            (directory / "visit").write_text("\\set member random(1, 4000)\nSELECT visit(:member);\n")
            return [f"--file={directory / 'visit'}"]
        for name in TPCC_MIX:
            (directory / name).write_text(f"\\set d random(1, 10)\nSELECT {name}(1, :d, 1);\n")
        return [f"--file={directory / name}@{weight}" for name, weight in TPCC_MIX.items()]

    def _bench(self, seconds: int, *flags: str) -> float:
        addresses = ",".join(f"127.0.0.1:{node.port}" for node in self.nodes)
        load = [f"--mix={MIXES[self.name]}", f"--connections={self.options.clients}", f"--seconds={seconds}", "--warm-up-seconds=0"]
        report = json.loads(output(self.cli, "--addr", addresses, "-o", "json", "bench", *load, *flags))
        if report["errors"]:
            print(f"warning: requests failed: {report['errors']}", file=sys.stderr)
        return float(report["results"][-1]["ops_per_second"])

    def _pgbench(self, node: Node, *flags: str) -> str:
        return output("pgbench", *flags, node.url())
