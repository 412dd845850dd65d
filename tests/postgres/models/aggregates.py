"""Time buckets, gap filling and continuous aggregates.

quick  compares buckets and gap filling with plain SQL on PostgreSQL, and aggregates with their queries, on one node
full   does so for longer, on three nodes of which one is killed
race   times a refresh after one late row against a full refresh
"""

import contextlib
import random
import statistics
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta

import psycopg

from tests.lab import PASSWORD, Cluster, Postgres

from .options import argument_parser

# Clock changes of an hour, of half an hour, at midnight, across midnight, and of a whole day.
CLOCK_CHANGES = [
    ("Europe/Berlin", "2024-03-31"),
    ("Europe/Berlin", "2024-10-27"),
    ("Australia/Lord_Howe", "2024-04-07"),
    ("Australia/Lord_Howe", "2024-10-06"),
    ("America/Havana", "2020-11-01"),
    ("America/Sao_Paulo", "2018-11-04"),
    ("America/Sao_Paulo", "2019-02-17"),
    ("Pacific/Apia", "2011-12-30"),
]
START = datetime(2024, 10, 24, tzinfo=UTC)
HOURLY = """SELECT time_bucket('1 hour', time, 'Europe/Berlin') AS hour, sensor, sum(value) AS total, count(*) AS n, last(value, time)
    FROM readings GROUP BY 1, 2"""
PLAIN_HOURLY = """SELECT date_trunc('hour', time), sensor, sum(value), count(*), (array_agg(value ORDER BY time DESC))[1]
    FROM readings GROUP BY 1, 2"""
DAILY = "SELECT time_bucket('1 day', hour, 'Europe/Berlin'), sum(total) AS total, sum(n) AS n FROM hourly GROUP BY 1"
PLAIN_DAILY = "SELECT date_trunc('day', time, 'Europe/Berlin'), sum(value), count(*) FROM readings GROUP BY 1"


def assert_same(ours, query, judge, plain):
    found, expected = (sorted(db.execute(text).fetchall(), key=lambda row: row[:2]) for db, text in ((ours, query), (judge, plain)))
    assert expected, f"nothing to compare: {plain}"
    assert found == expected, f"{query}: {len(found)} rows for {len(expected)}, {list(set(found) ^ set(expected))[:4]}"


def check_buckets(ours, judge):
    times = "FROM generate_series(timestamptz '1960-01-01', '2040-01-01', '2000:07:11.5') AS t"
    for bucket, plain in [
        ("'17 minutes', t", "date_bin('17 minutes', t, '2000-01-03')"),
        ("'5 hours', t::timestamp, interval '-1 min'", "date_bin('5 hours', t::timestamp, '2000-01-02 23:59')"),
        ("'3 days', t, origin => '2031-05-06 07:08'", "date_bin('3 days', t, '2031-05-06 07:08')"),
        ("'1 week', t::date", "date_trunc('week', t)::date"),
        ("'3 months', t", "date_trunc('quarter', t)"),
        ("'1 month', t, 'America/New_York'", "date_trunc('month', t, 'America/New_York')"),
        ("'1 year', t, 'Asia/Tokyo'", "date_trunc('year', t, 'Asia/Tokyo')"),
    ]:
        assert_same(ours, f"SELECT t, time_bucket({bucket}) {times}", judge, f"SELECT t, {plain} {times}")


def check_clock_changes(ours, judge):
    """The judge watches the local clock in steps of 15 minutes, and starts a bucket whenever it reaches or passes a multiple of the width."""
    for zone, day in CLOCK_CHANGES:
        first, last = (f"timestamptz '{day}' + interval '{days} days'" for days in (-1, 2))
        for width, offset in [("30 min", "0"), ("1 hour", "15 min"), ("2 hours", "0"), ("7 hours", "0"), ("1 day", "150 min"), ("1 day", "0")]:
            starts = "bin > max(bin) OVER (ORDER BY t ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING)"
            if width != "1 day":
                starts = "bin = clock OR bin > lag(bin) OVER (ORDER BY t)"
            plain = f"""FROM (SELECT t, max(t) FILTER (WHERE starts) OVER (ORDER BY t) AS bucket FROM (
                SELECT t, {starts} AS starts FROM generate_series({first} - interval '2 days', {last}, '15 min') AS t,
                timezone('{zone}', t) AS clock, date_bin('{width}', clock, timestamp '2000-01-03' + '{offset}') AS bin
                ) AS steps) AS buckets WHERE t >= {first}"""
            query = f"SELECT t, time_bucket('{width}', t, '{zone}', NULL, '{offset}') FROM generate_series({first}, {last}, '15 min') AS t"
            assert_same(ours, query, judge, f"SELECT t, bucket {plain}")
            if offset == "0":
                query = f"SELECT time_bucket_gapfill('{width}', t, '{zone}') FROM now() AS t WHERE t BETWEEN {first} AND {last} GROUP BY 1"
                assert_same(ours, query, judge, f"SELECT DISTINCT bucket {plain}")


def check_gap_filling(ours, judge, rng):
    rows = ", ".join(f"({rng.randrange(4)}, {t}, {rng.choice(['NULL', *range(-9, 9)])})" for t in rng.sample(range(600), 90))
    points = f"WITH points (s, t, v) AS (VALUES {rows})"
    query = f"""{points} SELECT s, time_bucket_gapfill(10, t), first(v, t), locf(sum(v), (SELECT -s)), locf(sum(v), NULL, true),
        interpolate(sum(v)), round(interpolate(sum(v)::float8)::numeric, 6) FROM points WHERE t >= 15 AND t < 580 GROUP BY 1, 2"""
    plain = f"""{points}, g AS (SELECT s, t / 10 * 10 AS b, sum(v) AS v, (array_agg(v ORDER BY t))[1] AS oldest
            FROM points WHERE t >= 15 AND t < 580 GROUP BY 1, 2)
        SELECT series.s, t, CASE WHEN l.b = t THEN l.oldest END, CASE WHEN l.b IS NULL THEN -series.s ELSE l.v END,
            (SELECT v FROM g WHERE s = series.s AND b <= t AND v IS NOT NULL ORDER BY b DESC LIMIT 1), round(y), round(y, 6)
        FROM (SELECT DISTINCT s FROM g) AS series CROSS JOIN generate_series(10, 570, 10) AS t
        LEFT JOIN LATERAL (SELECT * FROM g WHERE s = series.s AND b <= t ORDER BY b DESC LIMIT 1) AS l ON true
        LEFT JOIN LATERAL (SELECT * FROM g WHERE s = series.s AND b >= t ORDER BY b LIMIT 1) AS r ON true,
        LATERAL (SELECT l.v + (r.v - l.v)::numeric * (t - l.b) / greatest(r.b - l.b, 1) AS y) AS line"""
    assert_same(ours, query, judge, plain)


def create_readings(db, sensors, days, step):
    db.execute("CREATE TABLE readings (sensor int, time timestamptz, value int, PRIMARY KEY (sensor, time))")
    db.execute("SELECT create_hypertable('readings', 'time', chunk_time_interval => interval '1 day')")
    for sensor in range(sensors):
        series = "SELECT %s, t, extract(minute FROM t) FROM generate_series(%s, %s, %s) AS t"
        db.execute(f"INSERT INTO readings {series}", (sensor, START, START + timedelta(days), step))


def create_aggregate(db, name, query):
    db.execute(f"CREATE MATERIALIZED VIEW {name} WITH (timescaledb.continuous) AS {query}")


def refresh(db, name, start=None, end=None):
    db.execute(f"CALL refresh_continuous_aggregate('{name}', %s::timestamptz, %s::timestamptz)", (start, end))


def assert_refreshed(db):
    for name, plain in ("hourly", PLAIN_HOURLY), ("daily", PLAIN_DAILY):
        refresh(db, name)
        assert_same(db, f"TABLE {name}", db, plain)


def check_open_writers(cluster, db):
    """Transactions that are open while an aggregate is created, refreshed or dropped commit, and none of their rows is missed."""
    with ThreadPoolExecutor(1) as pool, cluster.connect(1) as writer:
        for level in "READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE":
            for meanwhile in (
                lambda: create_aggregate(db, "late", HOURLY),
                lambda: refresh(db, "late"),
                lambda: (db.execute("DROP MATERIALIZED VIEW late"), create_aggregate(db, "late", HOURLY)),
            ):
                writer.execute(f"BEGIN ISOLATION LEVEL {level}")
                writer.execute("UPDATE readings SET value = value + 1 WHERE time = %s", (START,))
                writer.execute("SAVEPOINT before")
                change = pool.submit(meanwhile)
                time.sleep(0.5)
                writer.execute("SELECT 1; ROLLBACK TO before; COMMIT")
                change.result()
                refresh(db, "late")
                assert_same(db, "TABLE late", db, PLAIN_HOURLY)
            db.execute("DROP MATERIALIZED VIEW late")


def assert_denied(db, statement):
    with contextlib.suppress(psycopg.errors.InsufficientPrivilege):
        db.execute(statement)
        raise AssertionError(f"not denied: {statement}")


def check_privileges(cluster, db):
    db.execute(f"CREATE USER guest PASSWORD '{PASSWORD}'")
    db.execute("GRANT INSERT ON readings TO guest; GRANT SELECT ON daily TO guest; GRANT CREATE ON SCHEMA public TO guest")
    for name in "hourly", "daily":
        db.execute(f"ALTER MATERIALIZED VIEW {name} SET (timescaledb.materialized_only = false)")
    with cluster.connect(user="guest") as guest:
        guest.execute("INSERT INTO readings VALUES (0, '2025-01-01', 1)")
        assert_same(guest, "TABLE daily", db, PLAIN_DAILY)
        assert_denied(guest, "TABLE hourly")
        assert_denied(guest, "CALL refresh_continuous_aggregate('daily', NULL, NULL)")
        assert_denied(guest, f"CREATE MATERIALIZED VIEW copied WITH (timescaledb.continuous) AS {HOURLY}")


def random_step(db, rng):
    sensor, moment = rng.randrange(3), START + timedelta(rng.uniform(0, 6))
    rows = f"sensor = {sensor} AND time BETWEEN '{moment}' AND '{moment + timedelta(hours=1)}'"
    match rng.randrange(7):
        case 0:
            db.execute(f"DELETE FROM readings WHERE {rows}")
        case 1:
            db.execute(f"UPDATE readings SET value = value + 1, time = time + '{rng.uniform(-9, 9):f} hours' WHERE {rows}")
        case 2:
            with db.cursor().copy("COPY readings FROM STDIN") as copy:
                copy.write_row((sensor, moment, 7))
        case 3 | 4:
            with db.transaction(force_rollback=rng.random() < 0.2):
                db.execute("INSERT INTO readings VALUES (%s, %s, 3)", (sensor, moment))
                time.sleep(rng.random() / 20)
        case _:
            refresh(db, rng.choice(["hourly", "daily"]), rng.choice([None, moment]), rng.choice([None, moment + timedelta(3)]))


def work(cluster, node, seed, is_over, has_kill):
    rng, steps = random.Random(seed), 0
    while not is_over.is_set():
        try:
            with cluster.connect(node) as db:
                while not is_over.is_set():
                    random_step(db, rng)
                    steps += 1
        except psycopg.OperationalError as error:
            assert has_kill or error.sqlstate in ("40001", "40P01"), error
            time.sleep(0.2)
    return steps


def check_concurrent_round(cluster, rng, victim):
    """Rounds are short, because a later change of a bucket would repair a lost invalidation."""
    is_over = threading.Event()
    with ThreadPoolExecutor(4) as pool:
        workers = [pool.submit(work, cluster, node, rng.random(), is_over, victim is not None) for node in range(4)]
        time.sleep(1.5)
        if victim is not None:
            cluster.kill(victim)
            time.sleep(3)
        is_over.set()
    if victim is not None:
        cluster.start(victim)
    with cluster.connect(rng.randrange(3)) as db:
        assert_refreshed(db)
    return sum(worker.result() for worker in workers)


def check(program, is_full):
    rng = random.Random(51)
    with Cluster(program, 3 if is_full else 1) as cluster:
        with Postgres() as postgres, postgres.connect() as judge, cluster.connect() as db:
            check_buckets(db, judge)
            check_clock_changes(db, judge)
            for _ in range(30 if is_full else 3):
                check_gap_filling(db, judge, rng)
            print("buckets and gap filling equal PostgreSQL's")

            create_readings(db, 3, 6, timedelta(minutes=97))
            check_open_writers(cluster, db)
            create_aggregate(db, "hourly", HOURLY)
            create_aggregate(db, "daily", DAILY)
        victims = [None, None, 0, None, None, 1, None, None, 2] if is_full else [None, None]
        steps = sum(check_concurrent_round(cluster, rng, victim) for victim in victims)
        assert steps >= len(victims)
        with cluster.connect() as db:
            check_privileges(cluster, db)
        print(f"aggregates equal their queries after {steps} concurrent steps")


def seconds(action, *args):
    start = time.perf_counter()
    action(*args)
    return time.perf_counter() - start


def race(program):
    with Cluster(program, 1) as cluster, cluster.connect() as db:
        create_readings(db, 25, 28, timedelta(minutes=1))
        db.execute(f"CREATE MATERIALIZED VIEW hourly WITH (timescaledb.continuous) AS {HOURLY} WITH NO DATA")
        full, late = seconds(refresh, db, "hourly"), []
        for day in range(9):
            db.execute("INSERT INTO readings VALUES (0, %s, 1)", (START + timedelta(3 * day, 1),))
            late.append(seconds(refresh, db, "hourly"))
        assert_same(db, "TABLE hourly", db, PLAIN_HOURLY)
        one = statistics.median(late)
        print(f"refresh of a million rows: full {full:.2f} s, after one late row {1000 * one:.1f} ms: {one / full:.2%} (target: under 5%)")


if __name__ == "__main__":
    arguments = argument_parser(__doc__).parse_args()
    if arguments.mode == "race":
        race(arguments.node)
    else:
        check(arguments.node, arguments.mode == "full")
