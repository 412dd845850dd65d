"""Measures backup, restore, change feeds and standby lag on single nodes, beside pg_dump and pg_restore on the same rows."""

import argparse
import json
import os
import subprocess
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.lab import POSTGRES_BIN, ROOT, Cluster, Postgres, Processes

from .workloads import output, run_script

TABLE = "CREATE TABLE t (id int PRIMARY KEY, body text)"
ROWS = "INSERT INTO t SELECT n, repeat(md5(n::text) || md5(n || 'a') || md5(n || 'b') || md5(n || 'c'), 8) FROM generate_series(1, {}) n"
PSQL = POSTGRES_BIN / "psql", "-XqtA", "-v", "ON_ERROR_STOP=1"


class SingleNode(Cluster):
    def __init__(self, programs: Path) -> None:
        super().__init__(programs / "trandb-node", 1, password=None)
        self.cli: list[str | Path] = [programs / "trandb", "--addr", f"127.0.0.1:{self.native[0]}"]

    def run(self, *arguments: str | Path) -> str:
        return output(*self.cli, *arguments).strip()

    def bench(self, arguments: str) -> str:
        return self.run("bench", *arguments.split())

    def resident(self) -> str:
        return f"{self.nodes[0].memory_mib('VmRSS'):.0f} MiB"


def timed(name: str, run: Callable[..., str], *arguments: str | Path) -> None:
    began = time.monotonic()
    run(*arguments)
    print(f"{name}: {time.monotonic() - began:.1f} s")


def dump_and_copy(node: SingleNode, rows: int, folder: Path) -> None:
    with Postgres(password=None) as postgres:
        output(*PSQL, postgres.url(), "-c", TABLE, "-c", "CREATE DATABASE restored", "-c", ROWS.format(rows))
        with subprocess.Popen([*PSQL, postgres.url(), "-c", "COPY t TO STDOUT"], stdout=subprocess.PIPE) as source:
            subprocess.run([*PSQL, node.url(), "-c", TABLE, "-c", "COPY t FROM STDIN"], stdin=source.stdout, check=True)
        assert source.returncode == 0, "the export from PostgreSQL failed"
        timed("pg_dump", output, POSTGRES_BIN / "pg_dump", "-Fc", "-f", folder / "t.dump", postgres.url())
        timed("pg_restore", output, POSTGRES_BIN / "pg_restore", "-d", postgres.url(database="restored"), folder / "t.dump")


def back_up(node: SingleNode, folder: Path) -> None:
    print(f"before the backup: {node.resident()}")
    timed("backup", node.run, "backup", "create", folder / "full")
    print(f"after the backup: {node.resident()}; sizes in MiB:", *output("env", "-C", folder, "du", "-sm", "t.dump", "full").split())

    load = "--mix get:50,put:50 --keys 1000 --rate 1000 --seconds 3"
    print(f"clients alone: {node.bench(load)}")
    job = node.run("backup", "create", folder / "again", "--detach")
    print(f"clients beside a backup: {node.bench(load)}")
    node.run("job", "wait", job)


def feed_latency(node: SingleNode, pool: ThreadPoolExecutor) -> None:
    with subprocess.Popen(["timeout", "6", *node.cli, "watch", "--output", "json"], stdout=subprocess.PIPE) as watch:
        events = pool.submit(lambda: [(time.time(), json.loads(line)) for line in watch.stdout or []])
        time.sleep(0.5)
        node.bench("--mix put:1 --keys 10 --rate 1000 --seconds 5")
        # A cursor is a commit timestamp: milliseconds, and an 18-bit counter.
        ms = sorted(now * 1000 - (int(event["cursor"]) >> 18) for now, event in events.result() if event["changes"])
    print(f"feed latency: p50 {ms[len(ms) // 2]:.0f} ms, p99 {ms[len(ms) * 99 // 100]:.0f} ms")


def standby_lag(primary: SingleNode, programs: Path, pool: ThreadPoolExecutor) -> None:
    peak = json.loads(primary.bench("--mix put:1 --keys 1000 --seconds 3 --output json"))["results"][-1]["ops_per_second"]
    rate, lags = int(peak) // 2, []
    with SingleNode(programs) as standby:
        standby.run("standby", "start", f"127.0.0.1:{primary.native[0]}", "--plaintext")
        load = pool.submit(primary.bench, f"--mix put:1 --keys 1000 --rate {rate} --seconds 8")
        for _ in range(30):
            time.sleep(0.25)
            lags.append(int(standby.run("standby", "status", "--output", "csv").splitlines()[-1].split(",")[5] or 0))
        load.result()
    print(f"standby lag at {rate} puts/s: at most {max(lags)} ms")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("rows", type=int, nargs="?", default=1_000_000, help="the number of rows of 1 KB")
    parser.add_argument("--programs", type=Path, default=os.environ.get("TRANDB_BIN_DIR", ROOT / "target/release"), help="has trandb-node and trandb")
    options = parser.parse_args()

    with Processes() as scratch, ThreadPoolExecutor() as pool:
        with SingleNode(options.programs) as node:
            dump_and_copy(node, options.rows, scratch.folder)
            back_up(node, scratch.folder)
        with SingleNode(options.programs) as node:
            timed("restore", node.run, "restore", scratch.folder / "full")
            print(f"after the restore: {node.resident()}, {output(*PSQL, node.url(), '-c', 'SELECT count(*) FROM t').strip()} rows")
        with SingleNode(options.programs) as node:
            feed_latency(node, pool)
            standby_lag(node, options.programs, pool)


if __name__ == "__main__":
    run_script(main)
