"""One Prometheus scrapes and writes to three nodes, a second one only reads from them. Their PromQL answers must be equal.

quick: a synthetic exporter; the node that receives the writes is killed.
full:  also the node exporter; each node is killed in turn, while a policy compresses the samples.
"""

import http.server
import itertools
import json
import threading
import time
import urllib.error
import urllib.parse

from tests.lab import OPENER, PASSWORD, USER, Cluster, eventually, free_port, responds

from .options import WAIT_SECONDS, argument_parser
from .remote_storage import check_protocol, check_small_node

TEXTS = ["", "a", "ab", "A", "7", "٧", "é", "a b", "a\nb", "a.b", "a{b}", "[", "]", "&", "-", "<a", "it's \"\\"]
PATTERNS = ["", "a", "a|b", "a|", ".*", ".+", "a.b", "(?s)a.b", "(?i)a", r"\d", r"\w+", r"[^\W\d]", r"a\sb", r"\b.", r"\Qa.b\E", "a{b}"]
PATTERNS += [".{2}", "[[]", "[]a]", "[a&&b]", "[+--]", r"[\d-a]", "[[:upper:]]", r"\<a", r"\x{e9}", r"[\101-\x5a]", r"\pL"]
SELECTORS = [f"odd{{text{operator}{json.dumps(text)}}}" for operator in ("=", "!=") for text in ("", "a", "a\nb", TEXTS[-1])]
SELECTORS += [f"odd{{text{operator}{json.dumps(pattern)}}}" for operator in ("=~", "!~") for pattern in PATTERNS]
SELECTORS += ['odd{text="a",text="ab"}', 'odd{missing!="a"}', '{__name__=~"up|special",job="synthetic"}']
EXPRESSIONS = ["flapping", "absent(flapping)", "special", "1 / special", "rate(resetting_total[3s])", "timestamp(up)", "max by (text) (odd offset 1s)"]
HOST_EXPRESSIONS = ["max by (mode) (rate(node_cpu_seconds_total[5s]))", "node_memory_MemFree_bytes / node_memory_MemTotal_bytes"]


class Exporter(http.server.BaseHTTPRequestHandler):
    """Has special values, odd labels, counter resets, and a series that keeps going stale."""

    scrapes = itertools.count()

    def do_GET(self):
        count = next(self.scrapes)
        lines = [f"odd{{text={json.dumps(text, ensure_ascii=False)}}} {count / 7 + at}" for at, text in enumerate(TEXTS)]
        lines += [f'special{{value="{value}"}} {value}' for value in ("NaN", "+Inf", "-Inf", "5e-324", "0")]
        lines += ["# TYPE resetting_total counter", f"resetting_total {count % 9}"] + [f"flapping {count}"] * (count % 2)
        self.send_response(200)
        self.end_headers()
        self.wfile.write("".join(line + "\n" for line in lines).encode())

    def log_message(self, *_):
        pass


class Prometheus:
    def __init__(self, cluster, name, config):
        self.address = f"127.0.0.1:{free_port()}"
        (cluster.folder / f"{name}.yml").write_text(json.dumps(config))
        cluster.spawn(name, ["prometheus", f"--config.file={name}.yml", f"--storage.tsdb.path={name}", f"--web.listen-address={self.address}"])
        eventually(name, lambda: responds(f"http://{self.address}/-/ready"), WAIT_SECONDS)

    def ask(self, path="query", **parameters):
        try:
            with OPENER.open(f"http://{self.address}/api/v1/{path}?{urllib.parse.urlencode(parameters)}", timeout=120) as response:
                answer = json.load(response)
        except urllib.error.HTTPError as error:
            raise AssertionError((parameters, error.read())) from error
        # A failed remote read is only a warning.
        assert "warnings" not in answer, (parameters, answer["warnings"])
        return sorted(answer["data"]["result"], key=lambda series: sorted(series["metric"].items()))


def start_exporters(cluster, is_full):
    server = http.server.ThreadingHTTPServer(("127.0.0.1", free_port()), Exporter)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    targets = [("synthetic", server.server_port, "500ms")]
    if is_full:
        port = free_port()
        collectors = [f"--collector.{name}" for name in ("disable-defaults", "cpu", "meminfo", "loadavg", "stat", "vmstat")]
        cluster.spawn("exporter", ["prometheus-node-exporter", f"--web.listen-address=127.0.0.1:{port}", *collectors])
        targets.append(("host", port, "1s"))
    return [{"job_name": name, "scrape_interval": every, "static_configs": [{"targets": [f"127.0.0.1:{port}"]}]} for name, port, every in targets]


def start_servers(cluster, is_full):
    def endpoint(node, path):
        return {"url": f"http://127.0.0.1:{cluster.http[node]}/prometheus/{path}", "basic_auth": {"username": USER, "password": PASSWORD}}

    # With one shard, samples arrive in order.
    queue = {"batch_send_deadline": "200ms", "max_backoff": "500ms", "max_shards": 1}
    write = endpoint(0, "write") | {"queue_config": queue, "metadata_config": {"send_interval": "2s"}}
    writer = Prometheus(cluster, "writer", {"scrape_configs": start_exporters(cluster, is_full), "remote_write": [write]})
    return writer, Prometheus(cluster, "reader", {"remote_read": [endpoint(1, "read") | {"read_recent": True}]})


def wait_for_samples(reader):
    """Returns a recent time up to which all samples have arrived."""
    now = round(time.time(), 3)
    eventually("the samples", lambda: reader.ask(query=f"min(timestamp(up)) > {now}"), WAIT_SECONDS)
    return now


def compare(writer, reader, start, expressions, selectors=()):
    end = wait_for_samples(reader)
    questions = [{"query": f"{selector}[1h]", "time": end} for selector in ('{job=~".+"}', *selectors)]
    questions += [{"path": "query_range", "query": expression, "start": start, "end": end, "step": 0.25} for expression in expressions]
    points = 0
    for question in questions:
        expected, found = writer.ask(**question), reader.ask(**question)
        assert found == expected, (question, next(pair for pair in itertools.zip_longest(found, expected) if pair[0] != pair[1]))
        assert expected or question["query"].startswith("odd{"), question
        points += sum(len(series["values"]) for series in expected)
    print(f"{len(questions)} queries with {points} points are equal")


def main():
    arguments = argument_parser(__doc__, ("quick", "full")).parse_args()
    is_full = arguments.mode == "full"
    expressions = EXPRESSIONS + HOST_EXPRESSIONS * is_full
    check_small_node(arguments.node)
    with Cluster(arguments.node) as cluster:
        start = int(time.time())
        writer, reader = start_servers(cluster, is_full)
        check_protocol(cluster, 1000 if is_full else 60)
        wait_for_samples(reader)
        if is_full:
            # The negative age includes the chunk that is being written.
            cluster.connect().execute("SELECT add_compression_policy('prometheus.samples', interval '-1 day', schedule_interval => '3 s')")

        for node in range(3 if is_full else 1):
            cluster.kill(node)
            time.sleep(8 if is_full else 2)
            if node == 2:
                compare(writer, reader, start, expressions)
            cluster.start(node)
        compare(writer, reader, start, expressions, SELECTORS)

        sql = cluster.connect()
        sql.execute("CREATE EXTENSION timescaledb")
        assert not is_full or sql.execute("SELECT total_successes FROM timescaledb_information.job_stats").fetchone()[0] > 1
        assert sql.execute("SELECT compress_chunk(chunk, true) FROM show_chunks('prometheus.samples') chunk").fetchall()
        compare(writer, reader, start, expressions)
        eventually("the metadata", lambda: sql.execute("SELECT 1 FROM prometheus.metadata WHERE metric = 'resetting_total'").fetchall(), WAIT_SECONDS)


if __name__ == "__main__":
    main()
