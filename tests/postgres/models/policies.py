"""Policies run unattended on three nodes: in any database, as their owner, and once per interval.

full: also a job outlasts its lease, its node is killed, another node takes over, and the whole cluster restarts.
"""

import re
import time

from tests.lab import PASSWORD, Cluster, eventually

from .options import WAIT_SECONDS, argument_parser

INTERVAL_SECONDS, LEASE_SECONDS = 2, 8

# The function claims to be immutable, so that the aggregate shows who has refreshed it.
SETUP = f"""
CREATE TABLE readings (at timestamptz NOT NULL, value int);
SELECT create_hypertable('readings', 'at', chunk_time_interval => interval '1 day');
ALTER TABLE readings SET (timescaledb.compress);
CREATE FUNCTION runner(int) RETURNS text IMMUTABLE LANGUAGE sql AS 'SELECT current_user::text';
CREATE MATERIALIZED VIEW daily WITH (timescaledb.continuous) AS
    SELECT time_bucket('1 day', at) AS day, sum(value) AS total, min(runner(value)) AS runner FROM readings GROUP BY 1 WITH NO DATA;
INSERT INTO readings VALUES (now() - interval '40 days', 1), (now() - interval '5 days', 10);
SELECT add_retention_policy('readings', interval '30 days', schedule_interval => '{INTERVAL_SECONDS} s');
SELECT add_compression_policy('readings', interval '2 days', schedule_interval => '{INTERVAL_SECONDS} s');
SELECT add_continuous_aggregate_policy('daily', '20 days', NULL, '{INTERVAL_SECONDS} s')"""


def rows(cluster, text, node=0):
    with cluster.connect(node, "plant") as connection:
        return connection.execute(text).fetchall()


def metric(cluster, node, pattern):
    return sum(map(float, re.findall(rf"^trandb_sql_{pattern} (\S+)$", cluster.nodes[node].http("/metrics"), re.MULTILINE)))


def wait_for_runs(cluster, count):
    """Uses no SQL session."""

    def successes(kind):
        return sum(metric(cluster, node, f'job_runs_total.*"{kind}".*"ok".*') for node in range(3))

    eventually("the policies", lambda: min(map(successes, ("retention", "compression", "refresh"))) >= count, 60)


def check_unattended(cluster):
    with cluster.connect() as admin:
        admin.execute(f"CREATE USER engineer PASSWORD '{PASSWORD}'")
        admin.execute("CREATE DATABASE plant OWNER engineer")
    with cluster.connect(0, "plant") as admin, cluster.connect(0, "plant", "engineer") as owner:
        admin.execute("CREATE EXTENSION timescaledb")
        *statements, last = SETUP.split(";")
        for statement in statements:
            owner.execute(statement)
        began = time.monotonic()
        job = owner.execute(last).fetchone()[0]
    for node in range(3):
        assert rows(cluster, "SELECT owner FROM timescaledb_information.jobs", node) == [("engineer",)] * 3

    wait_for_runs(cluster, 3)
    [(runs,)] = rows(cluster, f"SELECT total_runs FROM timescaledb_information.job_stats WHERE job_id = {job}")
    assert 3 <= runs <= 1 + (time.monotonic() - began) / INTERVAL_SECONDS, runs
    assert rows(cluster, "SELECT value FROM readings") == [(10,)]
    assert rows(cluster, "SELECT total, runner FROM daily") == [(10, "engineer")]
    return job


def check_takeover(cluster, job):
    def stats(node):
        return rows(cluster, f"SELECT job_status, total_runs, last_error FROM timescaledb_information.job_stats WHERE job_id = {job}", node)[0]

    def set_delay(node, seconds):
        with cluster.connect(node, "plant") as admin:
            body = f"SELECT pg_sleep({seconds}); SELECT current_user::text"
            admin.execute(f"CREATE OR REPLACE FUNCTION runner(int) RETURNS text IMMUTABLE LANGUAGE sql AS '{body}'")

    set_delay(0, 600)
    rows(cluster, "INSERT INTO readings VALUES (now() - interval '4 days', 100) RETURNING 1")
    time.sleep(3 * INTERVAL_SECONDS)
    running = stats(0)
    time.sleep(LEASE_SECONDS + 3)
    assert stats(0) == running and running[0] == "Running", running

    [victim] = [node for node in range(3) if metric(cluster, node, 'jobs_running.*"refresh".*')]
    rows(cluster, f"SELECT alter_job({job}, max_runtime => '3 s')")
    cluster.kill(victim)
    killed = time.monotonic()
    eventually("the takeover", lambda: stats(victim + 1)[1] > running[1], WAIT_SECONDS)
    print(f"another node took over after {time.monotonic() - killed:.1f} s")
    eventually("the time limit", lambda: "max_runtime" in (stats(victim + 1)[2] or ""), WAIT_SECONDS)
    set_delay(victim + 1, 0)
    eventually("the refresh", lambda: rows(cluster, "SELECT sum(total) FROM daily", victim + 1) == [(110,)], WAIT_SECONDS)

    for node in range(3):
        cluster.kill(node)
    cluster.start(0, 1, 2)
    wait_for_runs(cluster, 1)


def main():
    arguments = argument_parser(__doc__, ("quick", "full")).parse_args()
    with Cluster(arguments.node) as cluster:
        job = check_unattended(cluster)
        if arguments.mode == "full":
            check_takeover(cluster, job)


if __name__ == "__main__":
    main()
