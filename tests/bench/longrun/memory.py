"""Decides whether memory is level.

The measure is a node's anonymous resident memory, which excludes the program's code. Two comparisons must each stay within `allowance`:

- The mean of all nodes in the last quarter of the run, against the second quarter. This finds growth that survives a restart.
- The second half of a process's life against the first, after its warm-up, as the median of all processes. This finds leaks that the kills would hide.

A process's first hoarding round raises its peak, and with that the allocator's metadata and fragmentation. How many processes have had one depends
on the elections. So its times before and after that round are judged apart. Later rounds count as growth.

Both comparisons leave out the samples of a node while the hoarder uses it, and shortly afterwards. Those count only for the peak.

History need not fill `storage.history_ms` first: it leaves memory at each checkpoint.
"""

import contextlib
import re
import statistics
import threading
import time
from collections import defaultdict
from pathlib import Path
from typing import NamedTuple

from .nodes import Cluster, Fault

SAMPLE_SECONDS = 2
# The allocator returns freed memory gradually.
RELEASE_SECONDS = 30
# The default limit is this share of the machine. A node that outgrows such a machine would have been killed.
LIMIT_SHARE = 0.7
WARM_UP_SECONDS = 120
# Shorter runs and processes are not judged, because their caches are still filling.
RUN_SECONDS_MIN = 1200
PROCESS_SECONDS_MIN = 480


class Sample(NamedTuple):
    time: float
    node: int
    pid: int
    anonymous_mib: float
    resident_mib: float


# The samples of each process, apart by whether it has had a hoarding round.
Lives = dict[tuple[int, bool], list[Sample]]


class Growth(NamedTuple):
    before_mib: float
    after_mib: float

    def excess(self) -> float:
        return self.after_mib - self.before_mib - allowance(self.before_mib)


def allowance(mib: float) -> float:
    return 0.1 * mib + 4


def sample(cluster: Cluster, samples: list[Sample], stop: threading.Event) -> None:
    while not stop.wait(SAMPLE_SECONDS):
        for index, node in enumerate(cluster.nodes):
            # A node that is down has no status, or none with these fields.
            with contextlib.suppress(OSError, KeyError):
                kib = dict(re.findall(r"(\w+):\s+(\d+) kB", Path(f"/proc/{node.process.pid}/status").read_text()))
                samples.append(Sample(time.monotonic(), index, node.process.pid, int(kib["RssAnon"]) / 1024, int(kib["VmRSS"]) / 1024))


def mean_between(samples: list[Sample], start: float, end: float) -> float:
    return statistics.fmean(sample.anonymous_mib for sample in samples if start <= sample.time <= end)


def lives(samples: list[Sample], hoarding: list[Fault]) -> Lives:
    born: dict[int, float] = {}
    found = defaultdict(list)
    for sample in samples:
        start = born.setdefault(sample.pid, sample.time)
        was_hoarded = any(fault.node == sample.node and start < fault.end < sample.time for fault in hoarding)
        found[sample.pid, was_hoarded].append(sample)
    return found


def growth_of_run(processes: Lives, start: float, end: float) -> Growth:
    """Weights the samples before and after a first hoarding round alike in both quarters."""
    quarter = (end - start) / 4
    means, weights = [], []
    for kind in False, True:
        samples = [sample for (_, was_hoarded), life in processes.items() if was_hoarded == kind for sample in life]
        quarters = [[one.anonymous_mib for one in samples if 0 <= one.time - first <= quarter] for first in (start + quarter, end - quarter)]
        if all(quarters):
            means.append(Growth(*map(statistics.fmean, quarters)))
            weights.append(min(map(len, quarters)))
    return Growth(*(statistics.fmean(column, weights) for column in zip(*means, strict=True)))


def growth_of_median_process(processes: Lives) -> Growth | None:
    growths = []
    for life in processes.values():
        if life[-1].time - life[0].time >= PROCESS_SECONDS_MIN:
            warm, end = life[0].time + WARM_UP_SECONDS, life[-1].time
            growths.append(Growth(mean_between(life, warm, (warm + end) / 2), mean_between(life, (warm + end) / 2, end)))
    return sorted(growths, key=Growth.excess)[len(growths) // 2] if growths else None


def figures(samples: list[Sample], cluster: Cluster, start: float, end: float) -> dict[str, float | bool | None]:
    """`memory_is_level` is None if the run is too short to tell."""
    hoarding = [fault for fault in cluster.faults if fault.cause == "hoarding"]
    calm = [
        sample
        for sample in samples
        if not any(fault.node == sample.node and fault.start <= sample.time <= fault.end + RELEASE_SECONDS for fault in hoarding)
    ]
    processes = lives(calm, hoarding)
    run, process = growth_of_run(processes, start, end), growth_of_median_process(processes)
    peak = max(sample.anonymous_mib for sample in samples)
    level = run.excess() <= 0 and (process is None or process.excess() <= 0)
    return {
        "memory_is_level": level if round(end - start) >= RUN_SECONDS_MIN else None,
        "node_anonymous_mib_second_quarter": round(run.before_mib, 1),
        "node_anonymous_mib_last_quarter": round(run.after_mib, 1),
        "median_process_anonymous_mib_first_half": round(process.before_mib, 1) if process else None,
        "median_process_anonymous_mib_second_half": round(process.after_mib, 1) if process else None,
        "memory_is_bounded": peak <= cluster.memory_mib / LIMIT_SHARE,
        "node_anonymous_mib_max": round(peak, 1),
        "node_resident_mib_max": round(max(sample.resident_mib for sample in samples), 1),
    }
