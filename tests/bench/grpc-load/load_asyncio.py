"""The load generator of the asyncio client. measure.py describes its input and output."""

import asyncio
import itertools
import sys
from collections.abc import Awaitable, Callable
from time import monotonic

import grpc.aio
import trandb.aio
from stub import VALUE, WORKERS, key, stub_calls


async def rate(call: Callable[[int], Awaitable[object]], seconds: float) -> float:
    began, count = monotonic(), itertools.count()

    async def work() -> None:
        while monotonic() < began + seconds:
            await call(next(count))

    await asyncio.gather(*(work() for _ in range(WORKERS)))
    return next(count) / (monotonic() - began)


async def main() -> None:
    async with await trandb.aio.connect(sys.argv[1:]) as db:
        calls = stub_calls(grpc.aio.insecure_channel, sys.argv[1:])
        calls |= {"sdk-get": lambda n: db.get(key(n)), "sdk-put": lambda n: db.put(key(n), VALUE)}
        for kind, ms in map(str.split, sys.stdin):
            print(await rate(calls[kind], int(ms) / 1000), flush=True)


asyncio.run(main())
