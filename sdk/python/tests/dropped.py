"""Run by the conformance suite, with a node's address. A client ends once nothing refers to it, and no earlier."""

import asyncio
import gc
import sys
import threading
import time

import trandb
import trandb.aio

# Longer than the interval of probes.
GRACE_S = 0.6
deadline = time.monotonic() + 120


def waiting() -> bool:
    gc.collect()
    assert time.monotonic() < deadline, threading.enumerate()
    return True


def blocking() -> None:
    db = trandb.connect(sys.argv[1], timeout=60)
    db.execute("select 1")
    session = db.session()
    del db
    gc.collect()
    time.sleep(GRACE_S)
    assert session.execute("select 1").rows == [(1,)]

    del session
    while threading.active_count() > 1 and waiting():
        time.sleep(0.02)


async def asynchronous() -> None:
    db = (await trandb.aio.connect(sys.argv[1])).with_timeout(60)
    gc.collect()
    await asyncio.sleep(GRACE_S)
    assert (await db.execute("select 1")).rows == [(1,)]

    del db
    while len(asyncio.all_tasks()) > 1 and waiting():
        await asyncio.sleep(0.02)


blocking()
asyncio.run(asynchronous())
