"""The users of the run. Their passwords are random, and the nodes listen on loopback only."""

import secrets
from typing import NamedTuple

from tests.lab import authorization


class User(NamedTuple):
    name: str
    password: str
    database: str

    def http_headers(self) -> dict[str, str]:
        return {"Authorization": authorization(self.name, self.password)}


# The first user sends the measured load.
ADMIN = User("admin", secrets.token_hex(16), "trandb")
HOARDER = User("hoarder", secrets.token_hex(16), "hoard")
