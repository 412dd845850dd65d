"""The users of the run. Their passwords are random, and the nodes listen on loopback only."""

import base64
import secrets
from typing import NamedTuple


class User(NamedTuple):
    name: str
    password: str
    database: str

    def http_headers(self) -> dict[str, str]:
        return {"Authorization": "Basic " + base64.b64encode(f"{self.name}:{self.password}".encode()).decode()}


# The first user sends the measured load.
ADMIN = User("admin", secrets.token_hex(16), "trandb")
HOARDER = User("hoarder", secrets.token_hex(16), "hoard")
