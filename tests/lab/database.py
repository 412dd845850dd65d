"""SQL sessions on a running server. psycopg is imported at its first use, because some suites run without it."""

import subprocess
import time
from collections.abc import Iterable
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    import psycopg

# The superuser of a server that has a password. All other users of the tests have this password too.
USER, PASSWORD = "admin", "application-test"

Row = tuple[Any, ...]


def psql(url: str, *statements: str) -> str:
    """Returns the output of the statements, which must succeed."""
    command = ["psql", "-XqtA", "-v", "ON_ERROR_STOP=1", url, *(f"--command={text}" for text in statements)]
    done = subprocess.run(command, capture_output=True, text=True, timeout=120)
    assert done.returncode == 0, done.stderr
    return done.stdout.strip()


class Endpoint:
    """The PostgreSQL ports of a server, one for each node. Without a password, the superuser is trandb."""

    def __init__(self, ports: list[int], database: str, password: str | None = PASSWORD) -> None:
        self.ports, self.database, self.password = ports, database, password
        self.user = USER if password else "trandb"
        self.admin = Database(self, database, self.user)

    def running(self) -> list[int]:
        return list(range(len(self.ports)))

    def url(self, node: int = 0, database: str | None = None, user: str | None = None) -> str:
        login = (user or self.user) + (f":{self.password}" if self.password else "")
        return f"postgresql://{login}@127.0.0.1:{self.ports[node % len(self.ports)]}/{database or self.database}"

    def connect(self, node: int = 0, database: str | None = None, user: str | None = None, **options: Any) -> psycopg.Connection[Row]:
        import psycopg

        return psycopg.connect(self.url(node, database, user), autocommit=True, **options)

    def psql(self, *statements: str, database: str | None = None, user: str | None = None) -> str:
        return psql(self.url(0, database, user), *statements)

    def create_database(self, name: str, options: str = "") -> Database:
        self.admin.sql(f"CREATE DATABASE {name} {options}")
        return Database(self, name, self.user)


class Database:
    """A user's access to one database. Without a node, it uses the first one that is running."""

    def __init__(self, server: Endpoint, name: str, user: str = USER, node: int | None = None) -> None:
        self.server, self.name, self.user, self.node = server, name, user, node

    def through(self, node: int) -> Database:
        return Database(self.server, self.name, self.user, node)

    def as_user(self, user: str) -> Database:
        return Database(self.server, self.name, user, self.node)

    def _current_node(self) -> int:
        return self.server.running()[0] if self.node is None else range(len(self.server.ports))[self.node]

    @property
    def port(self) -> int:
        return self.server.ports[self._current_node()]

    @property
    def url(self) -> str:
        return self.server.url(self._current_node(), self.name, self.user)

    def connect(self) -> psycopg.Connection[Row]:
        return self.server.connect(self._current_node(), self.name, self.user, connect_timeout=60, client_encoding="UTF8")

    def sql(self, *statements: str) -> list[Row]:
        """Runs the statements in one new session, and returns the rows of the last."""
        with self.connect() as connection:
            for statement in statements:
                cursor = connection.execute(statement)
            return cursor.fetchall() if cursor.description else []

    def value(self, query: str) -> Any:
        [(value,)] = self.sql(query)
        return value

    def fails(self, state: str, *statements: str) -> psycopg.Error:
        """Returns the error, which must have that SQLSTATE."""
        import psycopg

        try:
            self.sql(*statements)
        except psycopg.Error as error:
            assert error.sqlstate == state, f"{statements}: expected {state}, got {error.sqlstate}: {error}"
            return error
        raise AssertionError(f"{statements}: expected {state}, got no error")

    def wait_for(self, query: str, rows: Iterable[Row] = ((True,),), seconds: float = 180) -> None:
        """Repeats the query until it returns those rows, also through a failover."""
        import psycopg

        deadline = time.monotonic() + seconds
        while True:
            try:
                found: object = self.sql(query)
            except psycopg.OperationalError as error:
                found = error
            if found == list(rows):
                return
            assert time.monotonic() < deadline, f"{query}: expected {str(rows)[:1000]}, got {str(found)[:1000]}"
            time.sleep(0.2)
