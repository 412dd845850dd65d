"""Times bulk jobs (bulk_jobs.py) on TranDB at two sizes, and on PostgreSQL at the larger one.

Exits with 1 if a result differs, or if a job takes over half a second and over 15 times as long at ten times the size.
Needs the packages in requirements.txt.
"""

import statistics
import sys
import time
from typing import NamedTuple

import psycopg

from .bulk_jobs import JOBS, Job
from .servers import argument_parser, scratch_database

FACTOR = 10
GROWTH_MAX = 15
NEGLIGIBLE_SECONDS = 0.5


class Measurement(NamedTuple):
    seconds: float
    result: object


def measure(url: str, options: str, job: Job, size: int) -> Measurement:
    with scratch_database(url, options) as (_, connection):
        for statement in job.setup(size):
            connection.execute(statement.encode())
        statements = job.work(size)
        start = time.monotonic()
        result: object = None
        try:
            for statement in statements:
                cursor = connection.execute(statement.encode())
                result = cursor.fetchall() if cursor.description else cursor.statusmessage
        except psycopg.Error as error:
            result = error
        return Measurement(time.monotonic() - start, result)


def main() -> int:
    parser = argument_parser(__doc__)
    parser.add_argument("--only", action="append", choices=JOBS, metavar="JOB", help="repeatable; default: all jobs")
    arguments = parser.parse_args()

    ratios, has_failed = [], False
    print(f"{'seconds':30} {'size':>7} {'1 x':>7} {f'{FACTOR} x':>7} {'PostgreSQL':>10}")
    for name in arguments.only or JOBS:
        job = JOBS[name]
        small, large = (measure(arguments.trandb, "", job, size) for size in (job.size, FACTOR * job.size))
        expected = measure(arguments.postgres, "TEMPLATE template0 LC_COLLATE 'C'", job, FACTOR * job.size)
        fault = ""
        if large.result != expected.result:
            fault = f"{large.result!r}; PostgreSQL: {expected.result!r}"
        elif large.seconds > max(NEGLIGIBLE_SECONDS, GROWTH_MAX * small.seconds):
            fault = "superlinear"
        has_failed |= bool(fault)
        ratios.append(large.seconds / expected.seconds)
        times = f"{small.seconds:7.2f} {large.seconds:7.2f} {expected.seconds:10.2f}"
        print(f"{name:30} {job.size:7} {times} {fault}", flush=True)
    print(f"geometric mean: {statistics.geometric_mean(ratios):.1f} times PostgreSQL's time")
    return int(has_failed)


if __name__ == "__main__":
    sys.exit(main())
