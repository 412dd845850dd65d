"""An application's access to its database server."""

import contextlib
import os
import subprocess
from pathlib import Path

from tests.lab import PASSWORD, Endpoint, kill

PROGRAMS = Path(__file__).resolve().parent / "programs"


class ExternalServer(Endpoint):
    """A running server that takes the place of all three nodes, and is never killed."""

    def __init__(self, port):
        super().__init__([port] * 3, "postgres")

    def without_node(self, node):
        return contextlib.nullcontext()


class Application:
    """An installed application, with a database whose owner is no superuser."""

    def __init__(self, installed, server, folder, stack):
        self.installed, self.server, self.folder, self.stack = installed, server, folder, stack
        self.name = installed.name.replace("-", "")
        self.log = folder / "application.log"
        self.variables = {}
        server.psql(
            f"CREATE USER {self.name} PASSWORD '{PASSWORD}'",
            f"CREATE DATABASE {self.name} OWNER {self.name} TEMPLATE template0 ENCODING 'UTF8' LOCALE 'C'",
        )
        assert self.sql("SHOW is_superuser") == "off"

    def sql(self, statement):
        return self.server.psql(statement, user=self.name, database=self.name)

    def url(self, scheme="postgresql", node=0):
        return f"{scheme}://{self.name}:{PASSWORD}@127.0.0.1:{self.server.ports[node]}/{self.name}"

    def jdbc_url(self, node=0):
        return f"jdbc:postgresql://127.0.0.1:{self.server.ports[node]}/{self.name}?user={self.name}&password={PASSWORD}"

    def start(self, *command, node=0, stdout=None):
        variables = {
            "PATH": f"{self.installed}/bin:{os.environ['PATH']}",
            "NODE_PATH": f"{self.installed}/node_modules",
            "CLASSPATH": f"{self.installed}/lib/*",
            "HOME": str(self.folder),
            "LANG": "C.UTF-8",
            "DO_NOT_TRACK": "1",
            "DATABASE_URL": self.url(node=node),
            "JDBC_URL": self.jdbc_url(node),
            "PGHOST": "127.0.0.1",
            "PGPORT": str(self.server.ports[node]),
            "PGUSER": self.name,
            "PGDATABASE": self.name,
            "PGPASSWORD": PASSWORD,
            "PGREQUIREAUTH": "scram-sha-256",
        }
        with open(self.log, "a") as log:
            process = subprocess.Popen(
                command, cwd=self.folder, env=variables | self.variables, stdout=stdout or log, stderr=log, text=True, start_new_session=True
            )
        self.stack.callback(kill, process)
        return process

    def run(self, *command, node=0):
        """Returns the output of a command, which must succeed."""
        process = self.start(*command, node=node, stdout=subprocess.PIPE)
        output, _ = process.communicate(timeout=1800)
        assert process.returncode == 0, f"{command} failed:\n{output[-3000:]}"
        return output
