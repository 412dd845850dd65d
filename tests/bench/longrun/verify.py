"""Compares a database with the clients' models of their acknowledged writes."""

import json
import urllib.parse

from tests.lab.node import POSTGRES, Node

from .kv_client import KvClient
from .sql_client import ACCOUNTS, OPENING_BALANCE, SqlClient, connect

# All rows and keys, by a description such as "events 7".
Contents = dict[str, object]


def expected_contents(sql_clients: list[SqlClient], kv_clients: list[KvClient]) -> Contents:
    contents: Contents = {}
    for account in range(1, ACCOUNTS + 1):
        contents[f"accounts {account}"] = OPENING_BALANCE + sum(client.balance_changes[account] for client in sql_clients)
    for client in sql_clients:
        contents[f"clients {client.number}"] = client.transfers
        contents |= {f"events {event}": payload for event, payload in client.events.items()}
    return contents | {f"key {key}": entry.value for client in kv_clients for key, entry in client.entries.items()}


def read_contents(node: Node) -> Contents:
    contents: Contents = {}
    with connect([node.port + POSTGRES]) as connection:
        for table in ("accounts", "clients", "events"):
            contents |= {f"{table} {key}": value for key, value in connection.execute(f"SELECT * FROM {table}".encode())}

    query = ""
    while True:
        page = json.loads(node.http(f"/keys{query}", seconds=10))
        contents |= {f"key {entry['key']}": entry["value"] for entry in page["entries"]}
        if not page["cursor"]:
            return contents
        query = "?" + urllib.parse.urlencode({"cursor": page["cursor"]})


def differences(node: Node, expected: Contents) -> list[str]:
    found = read_contents(node)
    different = sorted(name for name in found.keys() | expected.keys() if found.get(name) != expected.get(name))
    return [f"{name} is {found.get(name)!r}, expected {expected.get(name)!r}" for name in different]


def invariant_holds(port: int) -> bool:
    """Transfers neither create nor destroy money."""
    with connect([port + POSTGRES]) as connection:
        return connection.execute("SELECT count(*), sum(balance) FROM accounts").fetchone() == (ACCOUNTS, ACCOUNTS * OPENING_BALANCE)
