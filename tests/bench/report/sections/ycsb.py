"""YCSB's core workloads, run by YCSB's own client over JDBC (tests/bench/ycsb), on one node and on PostgreSQL."""

import datetime
import functools
import re
import subprocess
import sys

from psycopg.conninfo import conninfo_to_dict

from tests.bench.sql.servers import Database, scratch_pair
from tests.bench.workloads import output
from tests.lab import ROOT

from ..context import Run, wait_until_idle
from ..results import Row

RECORDS = 50_000
THREADS = 16
WARM_UP_SECONDS = 1
LOAD_SECONDS_MAX = 300
# A faster turn ends early, and its rate is still right.
OPERATIONS_PER_SECOND_MAX = 500_000
SCANS_PER_SECOND_MAX = 50_000

# The workloads that insert run last, so that the others find the same records on both sides.
WORKLOADS = {
    "A: 50 % reads, 50 % updates": "readproportion=0.5 updateproportion=0.5",
    "B: 95 % reads, 5 % updates": "readproportion=0.95 updateproportion=0.05",
    "C: reads": "readproportion=1",
    "F: 50 % reads, 50 % read-modify-writes": "readproportion=0.5 readmodifywriteproportion=0.5",
    "D: 95 % reads of recent records, 5 % inserts": "readproportion=0.95 insertproportion=0.05 requestdistribution=latest",
    "E: 95 % scans of 1 to 100 records, 5 % inserts": "scanproportion=0.95 insertproportion=0.05 maxscanlength=100",
}
DEFAULTS = "workload=site.ycsb.workloads.CoreWorkload operationcount=0 readproportion=0 updateproportion=0 requestdistribution=zipfian"
STATUS = re.compile(r"^(\S+ \S+) \d+ sec: (\d+) operations;", re.MULTILINE)


def build(run: Run) -> str:
    """Returns the class path."""
    source, built = ROOT / "tests/bench/ycsb", run.scratch / "ycsb"
    goal = "org.apache.maven.plugins:maven-dependency-plugin:2.8:copy-dependencies"
    subprocess.run(["mvn", "--batch-mode", "--quiet", "--file", source / "pom.xml", goal, f"-DoutputDirectory={built}"], check=True, cwd=run.scratch)
    output("javac", "-cp", f"{built}/*", "-d", built, source / "SqlBinding.java")
    return f"{built}:{built}/*"


def client(run: Run, class_path: str, database: Database, phase: str, properties: str) -> str:
    """Returns the status lines. Exits unless every operation succeeded."""
    url = "jdbc:postgresql://{host}:{port}/{dbname}?user={user}".format_map(conninfo_to_dict(database.conninfo))
    settings = [argument for each in f"{DEFAULTS} {properties} status.interval=1 url={url}".split() for argument in ("-p", each)]
    # The optimizing compiler would take a core from the servers for the whole of a short run.
    java = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", class_path]
    command = [*java, "site.ycsb.Client", phase, "-s", "-db", "SqlBinding", "-threads", str(THREADS), *settings]
    result = subprocess.run(command, capture_output=True, text=True, timeout=LOAD_SECONDS_MAX + run.seconds)

    outcomes = set(re.findall(r"Return=(\w+)", result.stdout))
    if result.returncode or outcomes != {"OK"} or "Exception" in result.stdout + result.stderr:
        sys.exit(f"YCSB failed:\n{result.stdout[-2000:]}\n{result.stderr[-2000:]}")
    return result.stderr


def run_workload(run: Run, class_path: str, workload: str, database: Database) -> float:
    # Inserts continue after the records of earlier rounds.
    ((records,),) = database.connection.execute("SELECT count(*) FROM usertable").fetchall()
    # YCSB widens its Zipf distribution by the inserts that it expects, so the operation count must not be far too high.
    seconds = WARM_UP_SECONDS + run.seconds
    operations = seconds * (SCANS_PER_SECOND_MAX if "scan" in workload else OPERATIONS_PER_SECOND_MAX)
    limits = f"recordcount={records} operationcount={operations} maxexecutiontime={seconds}"
    status = STATUS.findall(client(run, class_path, database, "-t", f"{workload} {limits}"))

    # There is a status line at the start, after each second, and at the end.
    samples = [(datetime.datetime.strptime(time, "%Y-%m-%d %H:%M:%S:%f"), int(count)) for time, count in status]
    if len(samples) < WARM_UP_SECONDS + 2:
        sys.exit("YCSB finished its operations during the warm-up: raise --seconds")
    (began, before), (ended, after) = samples[WARM_UP_SECONDS], samples[-1]
    return (after - before) / (ended - began).total_seconds()


def measure(run: Run) -> list[Row]:
    class_path, rows = build(run), []
    with run.sql_servers(1) as servers, scratch_pair(servers) as pair:
        pair.execute(f"CREATE TABLE usertable (ycsb_key text PRIMARY KEY, {', '.join(f'field{nth} text' for nth in range(10))})")
        for database in pair:
            client(run, class_path, database, "-load", f"recordcount={run.size(RECORDS)}")
        pair.execute("VACUUM ANALYZE usertable")
        wait_until_idle()

        for name, workload in WORKLOADS.items():
            ours, theirs = run.alternate(functools.partial(run_workload, run, class_path, workload), pair)
            rows.append(Row(name, "/s", ours, "PostgreSQL", theirs))
    return sorted(rows, key=lambda row: row.name)
