"""Sessions that take turns, for tests that are written by hand."""

import concurrent.futures
import contextlib
import functools
import itertools
import threading
import time

import psycopg

# No statement of these tests waits for this long.
SECONDS_MAX = 120

TESTS = []


class Client:
    """A session. A statement that fails ends its transaction."""

    def __init__(self, scene, database):
        self.scene, self.connection = scene, database.connect()
        self.pid = self.value("SELECT pg_backend_pid()")
        self.sql(f"SET statement_timeout = '{SECONDS_MAX}s'")

    def sql(self, *statements):
        """Returns the rows of the last statement."""
        for statement in statements:
            cursor = self.connection.execute(statement, prepare=False)
        return cursor.fetchall() if cursor.description else []

    def value(self, query):
        [(value,)] = self.sql(query)
        return value

    def attempt(self, *statements):
        """Returns the rows of the last statement, the SQLSTATE of the first that fails, or "closed"."""
        try:
            return self.sql(*statements)
        except psycopg.Error as error:
            if self.connection.closed:
                return "closed"
            self.connection.execute("ROLLBACK")
            return error.sqlstate

    def start(self, *statements):
        """Returns the future of `attempt`, once that has ended or waits for a lock."""
        return self.until_blocked(self.scene.submit(self.attempt, *statements))

    def until_blocked(self, future):
        while not concurrent.futures.wait([future], 0.05).done and not self.is_blocked():
            pass
        return future

    def is_blocked(self):
        return bool(self.scene.observer.value(f"SELECT pg_blocking_pids({self.pid})"))


class Scene(contextlib.ExitStack):
    """The sessions of a database, which connect to the nodes in turn. `observer` uses another database."""

    def __init__(self, database):
        super().__init__()
        self.server, self.database = database.server, database
        self.nodes = itertools.cycle(range(len(self.server.ports)))
        self.pool, self.is_over = concurrent.futures.ThreadPoolExecutor(16), threading.Event()
        self.submit = self.pool.submit
        self.callback(self.pool.shutdown, wait=False)
        self.observer = self.client(self.server.admin)

    def __exit__(self, *details):
        self.is_over.set()
        return super().__exit__(*details)

    def client(self, database=None, node=None):
        client = Client(self, (database or self.database).through(next(self.nodes) if node is None else node))
        self.callback(client.connection.close)
        return client

    def clients(self, count):
        return [self.client() for _ in range(count)]

    def client_of_each_node(self, database=None):
        return [self.client(database, node) for node in range(len(self.server.ports))]

    def repeat(self, action, pause=0.01):
        """Calls the action in the background until `is_over` is set. The future has its results."""

        def results():
            while not self.is_over.wait(pause):
                yield action()

        return self.submit(lambda: list(results()))


def timed(action, *arguments):
    began = time.monotonic()
    return action(*arguments), time.monotonic() - began


def on_servers(*names):
    """Adds a function of a scene to `TESTS`. It runs in a new database on each of the lab's servers with these names."""

    def decorate(test):
        @functools.wraps(test)
        def run(lab):
            for name in names:
                with Scene(getattr(lab, name).create_database(f"scene{next(lab.numbers)}")) as scene:
                    try:
                        test(scene)
                    except Exception as error:
                        error.add_note(f"on the lab's {name}")
                        raise

        TESTS.append(run)
        return run

    return decorate


# PostgreSQL is the control of a test that it can run.
on_both, on_trandb = on_servers("postgres", "cluster"), on_servers("cluster")
