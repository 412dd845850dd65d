"""The cost of recording metrics, as a share of the nodes' CPU samples.

Recording cannot be switched off, and a difference of 2 % is below the noise of alternating runs. A sampling profiler resolves it,
because handles reach the recorder by dynamic dispatch, so that the recorder is never inlined into its callers.
"""

import functools
import re
import sys
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from tests.bench.workloads import output
from tests.lab import Node

from ..context import Run
from ..results import Row

# The history of the console is sampled every five seconds.
SECONDS_MIN = 5
SAMPLES_MIN = 1000
# The `metrics` crates, and the modules that hold handles or read the recorder.
RECORDING = re.compile(r"\b(metrics(_\w+)?|gauges|monitoring|telemetry::sharded)::")
# Timeouts, leases and the storage engine use these too.
SHARED = re.compile(r"\[vdso\]|clock_gettime|time::(Instant|Timespec)|time::instant::|crossbeam_epoch::")

# The options of `trandb bench` for each row, by the number of nodes.
REQUESTS = {
    1: {
        "gets, 50 connections": "--mix get:1 -c 50 -p 1",
        "gets, 50 connections with 16 in flight": "--mix get:1 -c 50 -p 16",
        "puts, 50 connections": "--mix put:1 -c 50 -p 1",
        "puts, 50 connections with 16 in flight": "--mix put:1 -c 50 -p 16",
    },
    3: {"puts on three nodes, 64 connections": "--mix put:1 -c 64 -p 1"},
}
PGBENCH_SCRIPTS = {"`pgbench -S`, 12 clients": "select-only", "TPC-B, 12 clients": "tpcb-like"}


def profile(run: Run, nodes: list[Node], seconds: int, load: Callable[[], object]) -> Counter[str]:
    """Counts the samples by object file and function."""
    data, pids = run.scratch / "perf.data", ",".join(str(node.process.pid) for node in nodes)
    with ThreadPoolExecutor() as pool:
        running = pool.submit(load)
        output("perf", "record", "--event=cpu-clock", "--freq=3999", "--no-buildid-cache", "-p", pids, "-o", data, "sleep", str(seconds))
        running.result()

    report = output("perf", "report", "-i", data, "--stdio", "--quiet", "--fields=sample,dso,symbol")
    samples: Counter[str] = Counter()
    for count, function in re.findall(r"^ *(\d+) +(.*?)[ .-]*$", report, re.MULTILINE):
        samples[" ".join(function.split())] += int(count)
    return samples


def shares(name: str, samples: Counter[str]) -> list[Row]:
    recording = Counter({function: count for function, count in samples.items() if RECORDING.search(function) and "tokio::runtime" not in function})
    shared = sum(count for function, count in samples.items() if function not in recording and SHARED.search(function))
    if samples.total() < SAMPLES_MIN or not recording:
        sys.exit(f"{name}: {recording.total()} of {samples.total()} samples are in the recorder; does trandb-node have symbols?")

    print(f"{name}: {samples.total()} samples")
    for function, count in recording.most_common(5):
        print(f"  {100 * count / samples.total():5.2f} %  {function}")
    return [Row(name, "%", [100 * count / samples.total()]) for count in (recording.total(), recording.total() + shared)]


def measure(run: Run) -> list[Row]:
    rows, seconds = [], 2 if run.is_trial else max(SECONDS_MIN, run.seconds)
    for size, loads in REQUESTS.items():
        with run.cluster(size) as nodes:
            run.bench(nodes, "--mix get:1 --keys 10000 --warm-up-seconds 0 --seconds 1")
            for name, load in loads.items():
                arguments = f"{load} --no-fill --keys 10000 --warm-up-seconds 0 --seconds {seconds}"
                rows += shares(name, profile(run, nodes, seconds, functools.partial(run.bench, nodes, arguments)))

    with run.cluster(1) as nodes:
        pgbench = functools.partial(output, "pgbench", nodes[0].url())
        pgbench("--initialize", "--quiet")
        for name, script in PGBENCH_SCRIPTS.items():
            flags = ["--no-vacuum", "--protocol=prepared", "--client=12", f"--builtin={script}", f"--time={seconds}"]
            rows += shares(name, profile(run, nodes, seconds, functools.partial(pgbench, *flags)))
    return rows
