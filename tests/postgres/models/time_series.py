"""Hypertables on real nodes.

quick  Clients on three nodes change a hypertable and a plain twin while its chunks are compressed and decompressed.
full   The same for longer, with a node kill; then compresses and drops a chunk of two million rows.
race   Compares ingest with PostgreSQL's into an indexed table, and prints the compressed size of this host's metrics.
"""

import collections
import contextlib
import functools
import itertools
import random
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

import psycopg
from psycopg import errors

from tests.lab import OPENER, PASSWORD, Cluster, Postgres, Processes, eventually, free_port, responds

from .options import DOWNLOADS, WAIT_SECONDS, argument_parser

LEVELS = ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"]
SHAPES = {"keyless": "", "keyed": ", PRIMARY KEY (s, t)", "indexed": ", UNIQUE (t, s)"}
CONFLICTS = (errors.SerializationFailure, errors.DeadlockDetected)
TIMES, SERIES = 30, 3
SCRAPES = 1000


def value(connection, query):
    return connection.execute(query).fetchone()[0]


def fails(connection, error, statement):
    try:
        connection.execute(statement)
    except error:
        return True
    return False


def convert(connection, table, function="compress"):
    connection.execute(f"SELECT {function}_chunk(c) FROM show_chunks('{table}') c")


def enable_compression(connection, table, series="s"):
    connection.execute(f"ALTER TABLE {table} SET (timescaledb.compress, timescaledb.compress_segmentby = '{series}')")


def create_twins(connection, table):
    with connection.transaction():
        for name in table, f"{table}_twin":
            connection.execute(f"CREATE TABLE {name} (t int, s int, v int {SHAPES[table]})")
            connection.execute(f"INSERT INTO {name} SELECT n / {SERIES}, n % {SERIES}, 0 FROM generate_series(0, {TIMES * SERIES - 1}) n")
        connection.execute(f"SELECT create_hypertable('{table}', by_range('t', 10), migrate_data => true, create_default_indexes => false)")
        enable_compression(connection, table)


def compare(connection, table):
    rows = f"SELECT *, 1 AS side FROM {table} UNION ALL SELECT *, -1 FROM {table}_twin"
    difference = connection.execute(f"SELECT t, s, v, sum(side) FROM ({rows}) r GROUP BY t, s, v HAVING sum(side) <> 0").fetchall()
    assert not difference, (table, difference)


def change_both(connection, table, statement):
    counts = [connection.execute(statement.replace("@", name)).rowcount for name in (table, f"{table}_twin")]
    assert counts[0] == counts[1], (table, statement, counts)


def random_change(rng, table, client):
    """The changes of different clients commute: shared rows are only incremented, and each client has a series of its own."""
    t, s, own = rng.randrange(TIMES), rng.randrange(SERIES), SERIES + client
    changes = [
        f"UPDATE @ SET v = v + 1 WHERE t = {t} AND s = {s}",
        f"UPDATE @ SET v = v + 1 WHERE t BETWEEN {t} AND {t + 3} AND s = {s}",
        f"MERGE INTO @ USING (SELECT) one ON t = {t} AND s = {s} WHEN MATCHED THEN UPDATE SET v = v + 1",
        f"SELECT 1 FROM @ WHERE t = {t} AND s = {s} FOR UPDATE",
        f"INSERT INTO @ VALUES ({t}, {own}, 0) ON CONFLICT DO NOTHING",
        f"DELETE FROM @ WHERE t >= {t} AND s = {own}",
    ]
    upserts = [f"INSERT INTO @ AS o VALUES ({t}, {s}, 0) ON CONFLICT (s, t) DO {action}" for action in ("NOTHING", "UPDATE SET v = o.v + 1")]
    return rng.choice(changes + (upserts if SHAPES[table] else []))


def act(connection, rng, client):
    """Runs one transaction, and returns its kind. The first two clients move the rows."""
    table, level = rng.choice(list(SHAPES)), rng.choice(LEVELS)
    if client < 2:
        if rng.random() < 0.01:
            enable_compression(connection, table, rng.choice(["s", "v", ""]))
        with connection.transaction() if rng.random() < 0.2 else contextlib.nullcontext():
            convert(connection, table, rng.choice(["compress", "compress", "decompress"]))
        return "conversion"

    with connection.transaction():
        connection.execute(f"SET TRANSACTION ISOLATION LEVEL {level}")
        if SHAPES[table] and rng.random() < 0.2:
            with contextlib.suppress(errors.UniqueViolation), connection.transaction():
                connection.execute(f"INSERT INTO {table} VALUES ({rng.randrange(TIMES)}, 0, -1)")
            return "duplicate"
        change_both(connection, table, random_change(rng, table, client))
        if level != "SERIALIZABLE":
            compare(connection, table)
    return level


def run_client(cluster, client, seconds, tolerated):
    rng, done, deadline = random.Random(client), collections.Counter[str](), time.monotonic() + seconds
    while time.monotonic() < deadline:
        try:
            with cluster.connect(client) as connection:
                while time.monotonic() < deadline:
                    try:
                        done[act(connection, rng, client)] += 1
                    except CONFLICTS:
                        done["conflict"] += 1
        except tolerated:
            time.sleep(0.2)
    return done


def check_concurrent_changes(cluster, seconds, kills):
    with ThreadPoolExecutor(6) as pool:
        clients = [pool.submit(run_client, cluster, client, seconds, psycopg.OperationalError if kills else ()) for client in range(6)]
        if kills:
            time.sleep(seconds / 3)
            cluster.kill(1)
            cluster.start(1)
        done = sum((client.result() for client in clients), collections.Counter[str]())
    print("transactions:", dict(done))
    assert done["conversion"] and any(done[level] for level in LEVELS)
    with cluster.connect() as connection:
        for table in SHAPES:
            compare(connection, table)


def after_waiting(holder, held, waiting):
    """Starts a function while another one's transaction is open, and returns its result."""
    with ThreadPoolExecutor(1) as pool:
        with holder.transaction():
            held()
            result = pool.submit(waiting)
            time.sleep(0.3)
            assert not result.done(), result.result()
        return result.result()


def check_waiting_writers(first, second):
    def update(table):
        with second.transaction():
            change_both(second, table, "UPDATE @ SET v = v + 1 WHERE t = 1")

    def unpack_and_pack():
        change_both(first, "keyless", "UPDATE @ SET s = 99 WHERE t = 1 AND s = 0")
        convert(first, "keyless")

    after_waiting(first, lambda: convert(first, "keyless"), lambda: update("keyless"))
    after_waiting(first, unpack_and_pack, lambda: update("keyless"))
    convert(first, "keyless")
    after_waiting(first, lambda: convert(first, "keyless", "decompress"), lambda: update("keyless"))
    assert after_waiting(first, lambda: convert(first, "keyed"), lambda: fails(second, errors.UniqueViolation, "INSERT INTO keyed VALUES (1, 1)"))

    move, increment = "UPDATE @ SET t = 25 WHERE s = 99", "UPDATE @ SET v = v + 1 WHERE s = 99"
    after_waiting(first, lambda: change_both(first, "keyless", move), lambda: change_both(second, "keyless", increment))


def check_old_snapshots(first, second):
    """A key that was inserted and compressed after a snapshot is taken all the same."""
    for table in "keyed", "indexed":
        second.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT FROM keyless_twin")
        change_both(first, table, "INSERT INTO @ VALUES (5, 99, 0)")
        convert(first, table)
        assert fails(second, (*CONFLICTS, errors.UniqueViolation), f"INSERT INTO {table} VALUES (5, 99, 1); COMMIT")
        second.rollback()


def check_compression_during_upsert(first, second):
    """An upsert that waits for the compression of its snapshot's row does not insert a second one."""
    for table, level, action in itertools.product(["keyed", "indexed"], LEVELS[1:], ["NOTHING", "UPDATE SET v = 0"]):
        convert(first, table, "decompress")
        second.execute(f"BEGIN ISOLATION LEVEL {level}; SELECT FROM keyless_twin")
        upsert = functools.partial(fails, second, CONFLICTS, f"INSERT INTO {table} VALUES (1, 1, 0) ON CONFLICT (s, t) DO {action}")
        assert after_waiting(first, functools.partial(convert, first, table), upsert), (table, level, action)
        second.rollback()


def check_privileges_and_dump(cluster, owner):
    owner.execute(f"CREATE USER clerk PASSWORD '{PASSWORD}'")
    owner.execute("GRANT UPDATE, SELECT ON keyed, keyed_twin TO clerk")
    with cluster.connect(user="clerk") as clerk:
        for call in (
            "show_chunks('keyless')",
            "chunk_compression_stats('keyless')",
            "drop_chunks('keyed', 10)",
            "decompress_chunk(show_chunks('keyed'))",
            "set_chunk_time_interval('keyed', 5)",
            "create_hypertable('keyed_twin', 't')",
        ):
            assert fails(clerk, errors.InsufficientPrivilege, f"SELECT {call}"), call
        change_both(clerk, "keyed", "UPDATE @ SET v = v + 1 WHERE t = 3")

    dump = subprocess.check_output(["pg_dump", "--table=keyed", cluster.url()], text=True)
    rows = ["\t".join(map(str, row)) for row in owner.execute("SELECT * FROM keyed_twin")]
    assert sorted(line for line in dump.splitlines() if "\t" in line) == sorted(rows)


def timed(function, *args):
    start = time.monotonic()
    function(*args)
    return time.monotonic() - start


def check_large_chunks(connection, rows=2_000_000, step=100_000):
    connection.execute("CREATE TABLE large (t int, s int, v float8); SELECT create_hypertable('large', 't')")
    enable_compression(connection, "large")
    for compresses in True, False:
        for start in range(0, rows, step):
            connection.execute(f"INSERT INTO large SELECT n / 500, n % 500, n FROM generate_series({start}, {start + step - 1}) n")
        if compresses:
            print(f"compress_chunk: {rows / timed(convert, connection, 'large'):,.0f} rows/s")
            assert value(connection, "SELECT batches FROM hypertable_compression_stats('large')") == rows // 1000
        assert value(connection, "SELECT sum(v) FROM large") == rows * (rows - 1) // 2
        seconds = timed(connection.execute, "SELECT drop_chunks('large', newer_than => 0)")
        print(f"drop_chunks, {'compressed' if compresses else 'uncompressed'}: {rows / seconds:,.0f} rows/s")
        assert value(connection, "SELECT count(*) FROM large") == 0


def copy(connection, table, text):
    with connection.cursor().copy(f"COPY {table} FROM STDIN") as stream:
        stream.write(text)


def ingest_rate(server, table, method, rows=300_000):
    """One client loads 500 series, in transactions of 1,000 rows for INSERT and 10,000 for COPY."""
    samples = [(f"2024-01-01 {n // 30_000:02}:{n // 500 % 60:02}:00+00", n % 500, n * 7919 % 10_000 / 100) for n in range(rows)]
    with server.connect() as connection:
        connection.execute(f"CREATE TABLE {table} (t timestamptz NOT NULL, s int, v float8)")
        connection.execute(f"SELECT create_hypertable('{table}', 't')" if isinstance(server, Cluster) else f"CREATE INDEX ON {table} (t DESC)")
        if method == "COPY":
            texts = ["".join(f"{t}\t{s}\t{v}\n" for t, s, v in samples[at : at + 10_000]) for at in range(0, rows, 10_000)]
            seconds = sum(timed(copy, connection, table, text) for text in texts)
        else:
            texts = [f"INSERT INTO {table} VALUES {','.join(map(str, samples[at : at + 1000]))}" for at in range(0, rows, 1000)]
            seconds = sum(timed(connection.execute, text) for text in texts)
        assert value(connection, f"SELECT count(*) FROM {table}") == rows
        connection.execute(f"DROP TABLE {table}")
    return rows / seconds


def record_metrics(path, interval):
    """Writes lines of milliseconds, series and value."""
    address, lines = f"127.0.0.1:{free_port()}", []
    with Processes() as processes:
        processes.spawn("exporter", ["prometheus-node-exporter", f"--web.listen-address={address}"])
        eventually("the exporter", lambda: responds(f"http://{address}/metrics"), WAIT_SECONDS)
        for _ in range(SCRAPES):
            time.sleep(interval - time.time() % interval)
            now, page = time.time_ns() // 10**6, OPENER.open(f"http://{address}/metrics").read().decode()
            lines += ["\t".join([str(now), *line.rsplit(" ", 1)]) for line in page.splitlines() if not line.startswith("#")]
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text("\n".join(lines))


def measure_compression(connection, interval):
    path = DOWNLOADS / "host-metrics.tsv"
    if not path.exists():
        record_metrics(path, interval)
    samples = [line.split("\t") for line in path.read_text().splitlines()]
    times = {ms: f"{time.strftime('%F %T', time.gmtime(int(ms[:-3])))}.{ms[-3:]}+00" for ms in {sample[0] for sample in samples}}
    print(f"host metrics: {len(samples):,} samples of {len(times)} scrapes in {(int(max(times)) - int(min(times))) / 1000:.0f} s")

    for table, key in ("metrics", ""), ("keyed_metrics", ", PRIMARY KEY (s, t)"):
        connection.execute(f"CREATE TABLE {table} (t timestamptz, s text, v float8 {key})")
        connection.execute(f"SELECT create_hypertable('{table}', 't', create_default_indexes => false)")
        enable_compression(connection, table)
        for at in range(0, len(samples), 10_000):
            copy(connection, table, "".join(f"{times[ms]}\t{name}\t{number}\n" for ms, name, number in samples[at : at + 10_000]))
        digest = f"SELECT sum(hashtext(m::text)) FROM {table} m"
        before = value(connection, digest)
        convert(connection, table)
        *_, plain, compressed, rows, _ = connection.execute(f"SELECT * FROM hypertable_compression_stats('{table}')").fetchone()
        assert (value(connection, digest), rows) == (before, len(samples))
        print(f"{table}: {compressed / rows:.2f} bytes a sample with keys, {plain / rows:.1f} before (target: at most 3)")


def race(args):
    with Cluster(args.node, size=1) as cluster, Postgres() as postgres:
        for method in "COPY", "INSERT":
            runs = [[ingest_rate(server, "ingested", method) for server in (cluster, postgres)] for _ in range(3)]
            ours, theirs = (sorted(rates)[1] for rates in zip(*runs, strict=True))
            print(f"{method}: {ours:,.0f} rows/s, PostgreSQL {theirs:,.0f}, ratio {ours / theirs:.2f} (target: at least 1)")
        measure_compression(cluster.connect(), args.scrape_seconds)


def main():
    parser = argument_parser(__doc__)
    parser.add_argument("--scrape-seconds", type=float, default=0.05, help="the interval for host metrics, which are recorded once")
    args = parser.parse_args()
    if args.mode == "race":
        race(args)
        return

    with Cluster(args.node) as cluster, cluster.connect(0) as first, cluster.connect(2) as second:
        for table in SHAPES:
            create_twins(first, table)
        check_waiting_writers(first, second)
        check_old_snapshots(first, second)
        check_compression_during_upsert(first, second)
        check_privileges_and_dump(cluster, first)
        check_concurrent_changes(cluster, 6 if args.mode == "quick" else 40, kills=False)
        if args.mode == "full":
            check_concurrent_changes(cluster, 30, kills=True)
    if args.mode == "full":
        with Cluster(args.node, size=1) as cluster:
            check_large_chunks(cluster.connect())


if __name__ == "__main__":
    main()
