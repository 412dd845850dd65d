"""Scratch databases on a running TranDB and a running PostgreSQL."""

import argparse
import contextlib
import secrets
from collections.abc import Iterator
from typing import NamedTuple

import psycopg
from psycopg.conninfo import make_conninfo

Row = tuple[object, ...]


class Database(NamedTuple):
    conninfo: str
    connection: psycopg.Connection[Row]


class Pair(NamedTuple):
    trandb: Database
    postgres: Database

    def execute(self, statement: str) -> None:
        for database in self:
            database.connection.execute(statement.encode())


def argument_parser(description: str | None) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    for name in ("trandb", "postgres"):
        parser.add_argument(f"--{name}", required=True, metavar="URL", help="a user who may create databases")
    return parser


@contextlib.contextmanager
def scratch_database(url: str, options: str) -> Iterator[Database]:
    name = f"bench_{secrets.token_hex(4)}"
    with psycopg.connect(url, autocommit=True) as admin:
        admin.execute(f"CREATE DATABASE {name} {options}".encode())
        try:
            conninfo = make_conninfo(url, dbname=name)
            with psycopg.connect(conninfo, autocommit=True, prepare_threshold=None) as connection:
                yield Database(conninfo, connection)
        finally:
            admin.execute(f"DROP DATABASE {name} WITH (FORCE)".encode())


@contextlib.contextmanager
def scratch_pair(arguments: argparse.Namespace) -> Iterator[Pair]:
    """Creates an empty database on each server and drops it afterwards. Both sort text by code point."""
    with (
        scratch_database(arguments.trandb, "") as trandb,
        scratch_database(arguments.postgres, "TEMPLATE template0 LC_COLLATE 'C'") as postgres,
    ):
        yield Pair(trandb, postgres)
