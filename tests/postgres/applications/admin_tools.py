"""Runs check_postgres, Munin's plugins, pg_activity, Kanel and sqlacodegen on PostgreSQL, as the control, and on TranDB.

They connect as a database owner who is a member of pg_monitor. They are installed from Debian 12, PyPI and npm into ADMIN_TOOLS_DIR,
by default target/applications/admin_tools.
"""

import contextlib
import functools
import os
import pty
import re
import select
import subprocess
import sys
import sysconfig
import tempfile
import termios
import threading
import time
from pathlib import Path

from tests.lab import PASSWORD, POSTGRES_BIN, ROOT, main

INSTALLED = Path(os.environ.get("ADMIN_TOOLS_DIR", ROOT / "target/applications/admin_tools")).resolve()
DEBIAN = ["check-postgres=2.25.0-5", "munin-plugins-core=2.0.73-1", "munin-common=2.0.73-1", "libdbd-pg-perl=3.16.0-2", "libdbi-perl"]
PYPI = ["pg_activity==3.6.2", "sqlacodegen==4.0.4", "sqlalchemy==2.1.10", "psycopg[binary]==3.3.11"]
NPM = ["kanel@3.16.1"]
USR = INSTALLED / "deb/usr"

# The arguments of an action, and a pattern of its output.
ACTIONS = {
    "archive_ready -w 10": "OK.*found: 0",
    "autovac_freeze": "OK.*app=0%",
    "backends": r"OK.* \d+ of \d+ connections",
    "bloat": "OK",
    "commitratio": "OK.*app: ",
    "connection": "OK.*version 15",
    "database_size -w 1GB": "OK.*app: [1-9]",
    "dbstats": "commits:[1-9].*ins:[1-9]",
    "disabled_triggers": "CRITICAL.*shop.customers=>touched",
    "index_size -w 1GB --include filled_t": r"OK.*filled_t=[1-9]\d*B",
    "last_analyze --include filled": "OK.*public.filled",
    "last_vacuum --include filled": "OK.*public.filled",
    "locks": "OK.*total=[1-9]",
    "prepared_txns -w 10": "OK.*No prepared",
    "query_runtime --queryname shop.sales -w 60": "OK.*query runtime",
    "query_time -w 600": "OK.*longest query",
    "replication_slots -w 1GB": "OK.*No replication slots",
    "sequence": r"OK.*shop.tickets=0% \(calls left=19999\)",
    "table_size -w 1kB --include filled": "WARNING.*public.filled",
    "timesync -w 60 -c 120": "OK.*timediff",
    "txn_idle -w 600": "OK.*no idle",
    "txn_time -w 600": "OK.*longest txn",
    "txn_wraparound": "OK",
    "wal_files -w 1000": "OK.*WAL files found",
}

# A plugin, and a pattern of its output while one session blocks another.
PLUGINS = {
    "autovacuum": r"active.value \d",
    "bgwriter": r"buffers_alloc.value \d",
    "cache_app": r"blks_hit.value \d",
    "checkpoints": r"checkpoints_req.value \d",
    "connections_app": "idletransaction.value 1\n.*waiting.value 1\n",
    "connections_db": "app.value [2-9]",
    "locks_app": "rowexclusivelock.value [1-9]",
    "querylength_app": r"transaction.value [\d.]*[1-9]",
    "scans_app": "sequential.value [1-9]",
    "size_app": "app.value [1-9]",
    "transactions_app": "commit.value [1-9]",
    "tuples_app": "inserted.value 5020",
    "users": "owner.value [2-9]",
    "xlog": r"segments.value \d",
}


@functools.cache
def install():
    if not USR.exists():
        USR.parent.mkdir(parents=True, exist_ok=True)
        subprocess.run(["apt-get", "-qq", "download", *DEBIAN], cwd=USR.parent, check=True)
        for package in USR.parent.glob("*.deb"):
            subprocess.run(["dpkg", "--extract", package, USR.parent], check=True)
    if not (INSTALLED / "py").exists():
        subprocess.run([sys.executable, "-m", "pip", "install", "--quiet", "--no-compile", "--target", INSTALLED / "py", *PYPI], check=True)
    if not (INSTALLED / "npm/node_modules").exists():
        subprocess.run(["npm", "install", "--silent", "--no-audit", "--ignore-scripts", "--prefix", INSTALLED / "npm", *NPM], check=True)


@functools.cache
def databases(lab):
    """Returns the same database on PostgreSQL and on TranDB."""
    install()
    created = []
    for server in lab.postgres, lab.cluster:
        server.admin.sql(f"CREATE USER owner PASSWORD '{PASSWORD}' IN ROLE pg_monitor")
        database = server.create_database("app", "OWNER owner TEMPLATE template0 LOCALE 'C'").as_user("owner")
        output(database, POSTGRES_BIN / "psql", "-qX", "-v", "ON_ERROR_STOP=1", "-f", ROOT / "tests/postgres/catalogs/schema.sql")
        database.sql(
            "CREATE TABLE filled (n integer PRIMARY KEY, t text)",
            "CREATE INDEX filled_t ON filled (t)",
            "INSERT INTO filled SELECT n, repeat('x', 50) FROM generate_series(1, 5000) n",
            "SELECT count(*) FROM filled",
            "VACUUM ANALYZE filled",
            "ALTER TABLE shop.customers DISABLE TRIGGER touched",
        )
        created.append(database)
    return created


def environment(database):
    perl = [USR / "share/perl5", *(USR / "lib" / sysconfig.get_config_var("MULTIARCH") / "perl5").glob("*")]
    connection = {"PGHOST": "127.0.0.1", "PGPORT": str(database.port), "PGUSER": database.user, "PGPASSWORD": PASSWORD, "PGDATABASE": database.name}
    paths = {"PERL5LIB": ":".join(map(str, perl)), "PYTHONPATH": str(INSTALLED / "py"), "PGBINDIR": str(POSTGRES_BIN)}
    return os.environ | connection | paths | {"TERM": "xterm", "MUNIN_PLUGSTATE": str(database.server.folder)}


def output(database, *command, check=True, cwd=None):
    """Returns the standard output, and also the errors of a command that may fail."""
    done = subprocess.run(command, env=environment(database), cwd=cwd, capture_output=True, text=True, timeout=300, check=False)
    assert not check or done.returncode == 0, f"{command}: {done.stdout}{done.stderr}"
    return done.stdout if check else done.stdout + done.stderr


@contextlib.contextmanager
def blocked_session(database):
    """One session is idle in a transaction, and another waits for its row. Yields the waiting session's process ID."""
    with database.connect() as holder, database.connect() as waiter:
        holder.execute("BEGIN")
        holder.execute("UPDATE filled SET t = 'holder' WHERE n = 1")
        [(pid,)] = waiter.execute("SELECT pg_backend_pid()")

        def wait():
            with contextlib.suppress(Exception):
                waiter.execute("UPDATE filled SET t = 'waiter' WHERE n = 1")

        thread = threading.Thread(target=wait)
        thread.start()
        try:
            database.wait_for(f"SELECT wait_event_type = 'Lock' FROM pg_stat_activity WHERE pid = {pid}", seconds=20)
            yield pid
        finally:
            holder.execute("ROLLBACK")
            thread.join()


def matches_on_both(lab, results):
    """`results` yields a name, an output and its pattern for each check of one database."""
    problems = [
        f"{type(database.server).__name__}: {name}: expected {pattern!r} in {' '.join(text.split())[-800:]!r}"
        for database in databases(lab)
        for name, text, pattern in results(database)
        if not re.search(pattern, text, re.DOTALL)
    ]
    assert not problems, "\n".join(problems)


def check_postgres(lab):
    def results(database):
        def action(arguments):
            address = ["-H", "127.0.0.1", "-p", str(database.port), "-u", database.user, "-db", database.name]
            return output(database, "perl", USR / "bin/check_postgres", *address, "--action", *arguments.split(), check=False)

        for arguments, pattern in ACTIONS.items():
            yield arguments, action(arguments), pattern
        with blocked_session(database):
            time.sleep(2)
            for arguments in "txn_idle -w 1s", "txn_time -w 1s", "query_time -w 1s", "locks -w total=1":
                yield f"{arguments}, blocked", action(arguments), "WARNING"

    matches_on_both(lab, results)


def munin(lab):
    def results(database):
        with tempfile.TemporaryDirectory() as folder, blocked_session(database):
            for name, pattern in PLUGINS.items():
                # A plugin reads the database from the name of its link.
                link = Path(folder, f"postgres_{name}")
                link.symlink_to(USR / "share/munin/plugins" / link.name.removesuffix("app"))
                yield name, output(database, "perl", link, check=False), pattern

    matches_on_both(lab, results)


def pg_activity(lab):
    def screen(terminal, keys, pattern):
        """Types the keys, and returns the text that follows, up to the pattern or for 15 seconds."""
        os.write(terminal, keys.encode())
        raw, text, deadline = b"", "", time.monotonic() + 15
        with contextlib.suppress(OSError):
            while time.monotonic() < deadline and not re.search(pattern, text, re.DOTALL):
                if select.select([terminal], [], [], 0.2)[0]:
                    raw += os.read(terminal, 65536)
                    text = re.sub(r" +", " ", re.sub(r"\x1b(\[[0-9;?]*[a-zA-Z]|\(B)", "", raw.decode(errors="replace")))
        return text

    def results(database):
        terminal, device = pty.openpty()
        termios.tcsetwinsize(device, (40, 250))
        command = [sys.executable, INSTALLED / "py/bin/pg_activity", "-h", "127.0.0.1", "-p", str(database.port), "-U", "owner", "-d", "app"]
        with blocked_session(database) as pid:
            process = subprocess.Popen(command, env=environment(database), stdin=device, stdout=device, stderr=device)
            os.close(device)
            try:
                for name, keys, pattern in [
                    ("running", "", f"1 idle in txn,.* 1 waiting.*RUNNING QUERIES.*{pid} .*UPDATE filled"),
                    ("blocking", "3", "BLOCKING QUERIES.*idle in trans +UPDATE filled"),
                    ("waiting", "2", f"WAITING QUERIES.*{pid} .*UPDATE filled"),
                    ("cancel", "jC", f"cancel.*{pid}"),
                    ("confirm", "y", "Sessions[^\n]* 0 waiting"),
                ]:
                    yield name, screen(terminal, keys, pattern), pattern
            finally:
                process.kill()
                process.wait()
                os.close(terminal)

    matches_on_both(lab, results)


def kanel(lab):
    def generate(database):
        with tempfile.TemporaryDirectory() as folder:
            output(database, "node", INSTALLED / "npm/node_modules/.bin/kanel", "-d", database.url, "-o", "out", cwd=folder)
            # The overloads of a function come in no defined order.
            return {str(file.relative_to(folder)): sorted(file.read_text().splitlines()) for file in Path(folder).rglob("*.ts")}

    expected, actual = map(generate, databases(lab))
    assert "out/shop/Orders.ts" in expected
    different = [name for name in expected | actual if expected.get(name) != actual.get(name)]
    assert not different, different


def sqlacodegen(lab):
    def generate(database):
        url = database.url.replace("postgresql:", "postgresql+psycopg:")
        return output(database, sys.executable, "-m", "sqlacodegen", "--schemas", "public,shop,Mixed Case", url)

    expected, actual = map(generate, databases(lab))
    assert "class Orders(" in expected
    assert actual == expected, set(actual.splitlines()) ^ set(expected.splitlines())


if __name__ == "__main__":
    main([check_postgres, munin, pg_activity, kanel, sqlacodegen])
