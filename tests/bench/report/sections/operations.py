"""Kinds of key-value requests that have no counterpart in the other systems' load generators."""

from ..context import Run
from ..results import Row

# The options of `trandb bench` for each row, by the number of nodes.
LOADS = {
    1: {
        "gets": "--mix get:1 -c 16 -p 16",
        "puts": "--mix put:1 -c 16 -p 16",
        "gets and puts": "--mix get:80,put:20 -c 16 -p 16",
        "increments": "--mix increment:1 -c 16 -p 16",
        "transactions of two puts in one partition": "--mix single:1 -c 16 -p 16",
        "scans": "--mix scan:1 --scan-limit 10 -c 16 -p 16",
        "one scan at a time": "--mix scan:1 --scan-limit 10 -c 1 -p 1",
    },
    3: {"puts through any of three nodes": "--mix put:1 -c 64 -p 16"},
}


def measure(run: Run) -> list[Row]:
    rows = []
    for size, loads in LOADS.items():
        with run.cluster(size) as nodes:
            run.cli(nodes, "keyspace", "create", "ordered", "--placement=range")
            for name, load in loads.items():
                keyspace = "ordered" if "scan" in load else "default"
                found = run.bench(nodes, f"{load} --keyspace {keyspace} --keys 10000 --warm-up-seconds 1 --seconds {run.seconds}")
                label = f"{name}: `{load}`"
                rows.append(Row(label, "/s", [found["ops_per_second"]]))
                rows += [Row(label, "ms", [found[quantile] / 1000]) for quantile in ("p50_us", "p99_us")]
    return rows
