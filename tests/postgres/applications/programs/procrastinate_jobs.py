import asyncio
import contextlib
import sys

import procrastinate
from procrastinate.exceptions import AlreadyEnqueued, ConnectorException

app = procrastinate.App(connector=procrastinate.PsycopgConnector())


def record(name, number):
    with open(name, "a") as file:
        file.write(f"{number}\n")


@app.task(name="numbered")
async def numbered(number):
    await asyncio.sleep(0.1)
    record("executed", number)


@app.task(name="flaky", retry=2, pass_context=True)
async def flaky(context):
    assert context.job.attempts > 0


async def migrate():
    await app.schema_manager.apply_schema_async()


async def use():
    for _ in range(2):
        with contextlib.suppress(AlreadyEnqueued):
            await flaky.configure(queueing_lock="once", lock="serial").defer_async()
    assert await app.job_manager.cancel_job_by_id_async(await flaky.configure(schedule_in={"hours": 1}).defer_async())
    await flaky.batch_defer_async({}, {})
    for _ in range(2):
        await app.run_worker_async(wait=False)
    jobs = [(job.status, job.attempts) for job in await app.job_manager.list_jobs_async()]
    assert sorted(jobs) == [("cancelled", 0)] + [("succeeded", 2)] * 3, jobs
    assert [queue["succeeded"] for queue in await app.job_manager.list_queues_async()] == [3]
    await app.job_manager.delete_old_jobs(nb_hours=0)
    assert len(list(await app.job_manager.list_jobs_async())) == 1


async def produce():
    number = 0
    while number < int(sys.argv[2]):
        with contextlib.suppress(ConnectorException):
            await numbered.defer_async(number=number)
            record("acknowledged", number)
            number += 1
        await asyncio.sleep(0.03)


async def work():
    await app.run_worker_async(concurrency=2, update_heartbeat_interval=1)


async def recover():
    """Retries the jobs of dead workers, and prints the number of unfinished jobs."""
    await asyncio.sleep(3)
    for job in await app.job_manager.get_stalled_jobs(seconds_since_heartbeat=10):
        await app.job_manager.retry_job(job)
    print(sum(job.status != "succeeded" for job in await app.job_manager.list_jobs_async(task="numbered")))


async def main():
    async with app.open_async():
        await globals()[sys.argv[1]]()


asyncio.run(main())
