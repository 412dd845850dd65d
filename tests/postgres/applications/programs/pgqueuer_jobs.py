import asyncio
import sys

import asyncpg
from pgqueuer import AsyncpgDriver, PgQueuer, Queries
from pgqueuer.types import QueueExecutionMode


async def main():
    driver = AsyncpgDriver(await asyncpg.connect())
    queries = Queries(driver)
    if sys.argv[1] == "migrate":
        await queries.install()
        await queries.upgrade()
        return

    queue, executed = PgQueuer(driver), []

    @queue.entrypoint("note")
    async def note(job):
        executed.append(job.payload)

    payloads = [bytes([number]) for number in range(25)]
    ids = await queries.enqueue(["note"] * 25, payloads, [0] * 25)
    await queries.mark_job_as_cancelled(ids[:1])
    await queue.qm.run(mode=QueueExecutionMode.drain)
    assert sorted(executed) == payloads[1:]
    assert await queries.queue_size() == []
    assert sum(entry.count for entry in await queries.log_statistics(1000) if entry.status == "successful") == 24
    await queries.uninstall()


asyncio.run(main())
