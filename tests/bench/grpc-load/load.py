"""The load generator of the blocking Python client. measure.py describes its input and output."""

import itertools
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from time import monotonic

import grpc
import trandb
from stub import VALUE, WORKERS, key, stub_calls


def rate(threads: ThreadPoolExecutor, call: Callable[[int], object], seconds: float) -> float:
    began, count = monotonic(), itertools.count()

    def work(_: int) -> None:
        while monotonic() < began + seconds:
            call(next(count))

    list(threads.map(work, range(WORKERS)))
    return next(count) / (monotonic() - began)


with trandb.connect(sys.argv[1:]) as db, ThreadPoolExecutor(WORKERS) as pool:
    calls = stub_calls(grpc.insecure_channel, sys.argv[1:])
    calls |= {"sdk-get": lambda n: db.get(key(n)), "sdk-put": lambda n: db.put(key(n), VALUE)}
    for kind, ms in map(str.split, sys.stdin):
        print(rate(pool, calls[kind], int(ms) / 1000), flush=True)
