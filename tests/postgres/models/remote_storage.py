"""A client of Prometheus's remote protocols, and the checks that need requests which Prometheus cannot be made to send."""

import random
import struct
import time as clock
import urllib.error
import urllib.request
from concurrent.futures import ThreadPoolExecutor

from tests.lab import OPENER, PASSWORD, USER, Cluster, authorization

STALE_NAN = 0x7FF0000000000002
DAY_MS = 86_400_000

# The tables of release 1595379.
TABLES_WITHOUT_SPANS = """
CREATE TABLE prometheus.series (id uuid PRIMARY KEY, labels jsonb NOT NULL);
CREATE INDEX series_labels ON prometheus.series USING gin (labels jsonb_path_ops);
CREATE TABLE prometheus.samples (series_id uuid, time timestamptz, value float8 NOT NULL, PRIMARY KEY (series_id, time));
SELECT create_hypertable('prometheus.samples', 'time', chunk_time_interval => interval '6 hours', create_default_indexes => false);
ALTER TABLE prometheus.samples SET (timescaledb.compress, timescaledb.compress_segmentby = 'series_id')"""


def varint(number):
    number &= (1 << 64) - 1
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def field(tag, value):
    if isinstance(value, int):
        return varint(tag << 3) + varint(value)
    data = value.encode() if isinstance(value, str) else value
    return varint(tag << 3 | 2) + varint(len(data)) + data


def snappy(data):
    """A block with one literal."""
    return varint(len(data)) + (b"\xfc" + struct.pack("<I", len(data) - 1) + data if data else b"")


def series(labels, samples, extra=b""):
    """Each sample is a time in milliseconds and the bits of a value."""
    parts = [field(1, field(1, name) + field(2, value)) for name, value in labels.items()]
    parts += [field(2, b"\x09" + struct.pack("<Q", bits) + field(2, time)) for time, bits in samples]
    return field(1, b"".join(parts) + extra)


def query(kind, name, value):
    return field(1, field(1, -(1 << 63)) + field(2, (1 << 63) - 1) + field(3, field(1, kind) + field(2, name) + field(3, value)))


def selection(first_ms, last_ms, **labels):
    matchers = b"".join(field(3, field(2, name) + field(3, value)) for name, value in labels.items())
    return field(1, field(1, first_ms) + field(2, last_ms) + matchers)


class Storage:
    """A new database of a cluster."""

    def __init__(self, cluster, database):
        cluster.connect().execute(f"CREATE DATABASE {database}")
        self.cluster, self.database, self.sql = cluster, database, cluster.connect(database=database)

    def post(self, path, body, user=USER, node=0, content_type="application/x-protobuf"):
        url = f"http://127.0.0.1:{self.cluster.http[node]}/prometheus/{path}?database={self.database}"
        headers = {"Content-Type": content_type} | ({"Authorization": authorization(user)} if user else {})
        try:
            with OPENER.open(urllib.request.Request(url, body, headers), timeout=90) as response:
                return response.status, response.read()
        except urllib.error.HTTPError as error:
            return error.code, error.read()

    def expect(self, status, path, message, **options):
        answer = self.post(path, snappy(message), **options)
        assert answer[0] == status, (status, answer)
        return answer[1]

    def stored(self, name):
        text = """SELECT (extract(epoch FROM time) * 1000)::bigint, value FROM prometheus.samples
                  JOIN prometheus.series ON id = series_id WHERE labels ->> '__name__' = %s ORDER BY 1"""
        rows = self.sql.execute(text, [name], binary=True)
        return [(time, struct.unpack("<Q", struct.pack("<d", value))[0]) for time, value in rows]


def check_writes(storage):
    """Concurrent first writes, repeats, late samples and exact bits, before and after compression and retention."""
    read = query(0, "__name__", "bits")
    nothing = storage.expect(200, "read", read)
    samples = [(-1, STALE_NAN), (0, 1 << 63), (1, 0x7FF8000000000001), (2, 0), (3, 0xFFF0000000000000), (4, STALE_NAN)]
    write = series({"__name__": "bits"}, samples)
    with ThreadPoolExecutor() as pool:
        answers = list(pool.map(lambda node: storage.post("write", snappy(write), node=node), range(3)))
    assert {204} <= {status for status, _ in answers} <= {204, 503}, answers
    answer = storage.expect(200, "read", read)
    assert answer != nothing

    for _ in range(2):
        storage.expect(204, "write", write + write)
        storage.expect(400, "write", series({"__name__": "bits", "empty": ""}, [(0, 0)]))
        assert storage.stored("bits") == samples
        storage.sql.execute("SELECT compress_chunk(chunk, true) FROM show_chunks('prometheus.samples') chunk")
        assert storage.expect(200, "read", read) == answer
    storage.expect(204, "write", write + series({"__name__": "bits"}, [(5, 5)]))
    storage.sql.execute("SELECT drop_chunks('prometheus.samples', older_than => timestamptz 'epoch')")
    assert storage.stored("bits") == [*samples[1:], (5, 5)]

    metadata = field(3, field(1, 2) + field(2, "bits") + field(4, "it's help"))
    for message in metadata, metadata, b"":
        storage.expect(204, "write", message)
    assert storage.sql.execute("SELECT metric, type, help FROM prometheus.metadata").fetchall() == [("bits", "gauge", "it's help")]


def check_refusals(storage):
    invalid = [series(labels, [(1, 1)]) for labels in ({}, {"a": "\0"}, {"": "a"}, {"a": "b" * 70_000})]
    invalid += [series({"a": "b"}, [(1 << 62, 1)]), series({"a": "b"}, [], field(4, b""))]
    for time, message in enumerate(invalid):
        storage.expect(400, "write", message + series({"__name__": "valid"}, [(time, 1)]))
    assert len(storage.stored("valid")) == len(invalid)

    assert storage.post("write", varint(1 << 30))[0] == 413
    storage.expect(413, "write", field(1, b"") * 100_001)
    storage.expect(415, "write", b"", content_type="application/x-protobuf;proto=io.prometheus.write.v2.Request")
    storage.expect(400, "write", field(4, ""))
    storage.expect(413, "read", query(0, "a", "b") * 129)
    for message in query(4, "a", "b"), query(2, "a", "(a{1000}){1000}"), query(2, "a", "(" * 9000), field(2, 1):
        storage.expect(400, "read", message)


def check_privileges(storage):
    write, read = series({"__name__": "granted"}, [(1, 1)]), query(0, "__name__", "granted")
    storage.sql.execute(f"CREATE USER scraper PASSWORD '{PASSWORD}'")
    for user, status in (None, 401), ("nobody", 401), ("scraper", 403):
        storage.expect(status, "write", write, user=user)
        storage.expect(status, "read", read, user=user)
    storage.sql.execute("GRANT USAGE ON SCHEMA prometheus TO scraper; GRANT SELECT ON ALL TABLES IN SCHEMA prometheus TO scraper")
    storage.expect(403, "write", write, user="scraper")
    storage.sql.execute("GRANT INSERT ON ALL TABLES IN SCHEMA prometheus TO scraper")
    storage.expect(204, "write", write, user="scraper")
    assert b"granted" in storage.expect(200, "read", read, user="scraper")

    storage.sql.execute("ALTER USER scraper SET default_transaction_read_only = on")
    storage.expect(503, "write", write, user="scraper")


def check_spans(cluster):
    """Reads skip ended series, also in the tables of an earlier release, and retention lets them go."""
    storage, now = Storage(cluster, "spans"), int(clock.time() * 1000)
    then, sql = now - 30 * DAY_MS, storage.sql
    sql.execute(f"CREATE USER keeper PASSWORD '{PASSWORD}'; CREATE USER agent PASSWORD '{PASSWORD}'; CREATE SCHEMA prometheus AUTHORIZATION keeper")
    grants = "GRANT USAGE ON SCHEMA prometheus TO agent; GRANT SELECT, INSERT ON ALL TABLES IN SCHEMA prometheus TO agent"
    sql.execute(f"SET ROLE keeper; {TABLES_WITHOUT_SPANS}; {grants}; RESET ROLE")

    def pods(first_ms, last_ms, user=USER, **labels):
        answer = storage.expect(200, "read", selection(first_ms, last_ms, **labels), user=user)
        return [pod for pod in ("ended", "live", "late") if pod.encode() in answer]

    def write(pod, time, user="agent", **labels):
        storage.expect(204, "write", series({"__name__": "up", "job": "web", "pod": pod} | labels, [(time, 1)]), user=user)

    # A user who cannot alter the tables uses them as they are.
    ended = b"".join(series({"__name__": "up", "job": "web", "pod": "ended", "n": str(n)}, [(then, 1)]) for n in range(120))
    storage.expect(204, "write", ended, user="agent")
    write("live", now)
    assert pods(now, now, user="agent", __name__="up") == ["live"]

    assert pods(now, now, __name__="up") == ["live"]
    while sql.execute("SELECT prometheus.measure_series()").fetchone()[0]:
        pass
    assert sql.execute("SELECT DISTINCT proowner::regrole::text FROM pg_proc WHERE proname ~ 'extend_series'").fetchall() == [("keeper",)]
    assert pods(then, then, job="web", n="7") == ["ended"]

    # A read that fetched these labels would fail.
    sql.execute("""UPDATE prometheus.series SET labels = labels || '{"broken": 1}' WHERE labels ->> 'n' = '0'""")
    storage.expect(400, "read", selection(then, now, __name__="up"))
    for labels in {"__name__": "up"}, {"job": "web"}, {"__name__": "up", "job": "web"}:
        assert pods(now - 300_000, now, **labels) == ["live"], labels

    # Spans grow in both directions, also for samples from SQL.
    write("live", now - 10 * DAY_MS)
    write("ended", now - 5 * DAY_MS, n="1")
    insert = "INSERT INTO prometheus.samples SELECT id, now() + interval '2 days', 1 FROM prometheus.series WHERE labels ->> 'n' = '2'"
    sql.execute(f"SET ROLE agent; {insert}; RESET ROLE")
    assert [pods(now + days * DAY_MS - 1000, now + (days + 1) * DAY_MS, job="web") for days in (-10, -5, 2)] == [["live"], ["ended"], ["ended"]]

    sql.execute("SELECT drop_chunks('prometheus.samples', older_than => interval '20 days')")
    late = [series({"__name__": "up", "job": "web", "pod": "ended", "n": str(n)}, [(then, 2)]) for n in range(10, 16)]
    with ThreadPoolExecutor() as pool:
        answers = list(pool.map(lambda message: storage.post("write", snappy(message)), late))
    assert {status for status, _ in answers} <= {204, 503}, answers
    assert len(storage.stored("up")) >= 4 + sum(status == 204 for status, _ in answers)
    assert sql.execute("SELECT count(*) FROM prometheus.samples WHERE series_id NOT IN (SELECT id FROM prometheus.series)").fetchone() == (0,)

    sql.execute("SELECT drop_chunks('prometheus.samples', older_than => interval '20 days')")
    count = "SELECT count(*) FROM prometheus.series WHERE labels ->> 'pod' = 'ended'"
    before = sql.execute(count).fetchone()
    write("late", now)
    assert sql.execute(count).fetchone() < before
    while sql.execute("SELECT prometheus.drop_ended_series()").fetchone()[0]:
        pass
    assert sql.execute(count).fetchone() == (2,)


def check_small_node(program):
    """Requests that take many times their size once they are decoded."""
    with Cluster(program, size=1, environment={"TRANDB_MEMORY__LIMIT": "256MiB"}) as cluster:
        storage = Storage(cluster, "small")
        labels = {"__name__": "long", "id": "c" * 450}
        storage.expect(204, "write", b"".join(series(labels | {"pod": str(at % 100)}, [(at, 1)]) for at in range(10_000)))
        storage.expect(400, "write", series({"__name__": "one"}, [(at, 1) for at in range(25_000)] + [(0, 2)]))
        assert [len(storage.stored(name)) for name in ("long", "one")] == [10_000, 25_000]

        empty_labels = field(1, field(1, b"") * 1_500_000)
        with ThreadPoolExecutor(8) as pool:
            statuses = set(pool.map(lambda _: storage.post("write", snappy(empty_labels))[0], range(8)))
        assert {400} <= statuses <= {400, 503, 507}, statuses
        storage.expect(413, "read", field(1, b"") * 3_000_000)


def fuzz(storage, count):
    generator = random.Random(1)
    messages = [("write", series({"a": "b"}, [(1, 1)])), ("read", query(2, "a", r"[^\d-é[:alpha:]]{1,2}\Q.\E\x41{"))]
    for path, message in generator.choices(messages, k=count):
        body = bytearray(snappy(message))
        for _ in range(generator.randint(1, 3)):
            body[generator.randrange(len(body))] = generator.choice([generator.randrange(256), generator.choice(body)])
        answer = storage.post(path, bytes(body))
        assert answer[0] in (200, 204, 400, 413), (body, answer)


def check_protocol(cluster, fuzzed):
    storage = Storage(cluster, "protocol")
    check_writes(storage)
    check_refusals(storage)
    check_privileges(storage)
    fuzz(storage, fuzzed)
    check_spans(cluster)
