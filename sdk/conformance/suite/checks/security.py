"""Mutual TLS, each kind of credentials, and limited rights."""

import shutil
from random import Random

from tests.lab.node import GRPC, HTTP, POSTGRES

from ..interpreter import Interpreter, Json, connection, integer, request, statement
from ..processes import equal, wait_for
from ..run import Run

PASSWORD = "pass:wörd for tests"


def refusal(sdk: Interpreter, addresses: list[str], **options: object) -> object:
    """A client may report it when it connects, or at its first call."""
    return sdk.ask(connection(addresses, **options)).get("error") or sdk.ask(request("get", key="own/a")).get("error")


def the_wrong_port_names_the_right_one(run: Run) -> None:
    """The observer is Python's client, whose gRPC library reports the reason of a closed connection."""
    for offset in 0, HTTP, POSTGRES:
        wrong = connection(run.cluster.addresses(offset)[:1], tls_dir=str(run.cluster.folder / "certs"), timeout_ms=500)
        right = f"gRPC is at {run.cluster.addresses(GRPC)[0]}"

        def is_named(wrong: Json = wrong, right: str = right) -> bool:
            return right in run.observer.ask(wrong)["message"]

        wait_for(right, is_named)


def largest_value_over_mutual_tls(run: Run) -> None:
    cluster, folder = run.cluster, run.cluster.folder
    password = folder / "password"
    password.write_text(PASSWORD)
    admin = ["--user", "root", "--password-file", str(password)]
    cluster.cli("keyspace", "create", "shop")
    cluster.cli("sql", "--autocommit", "-c", "create database store")
    cluster.cli("sql", "--database", "store", "-c", "create table secrets (n int)")
    cluster.cli("user", "create", "root", "--roles", "admin", "--new-password-file", password)
    cluster.cli(*admin, "role", "grant", "limited", "read,write", "shop/own/")
    cluster.cli(*admin, "user", "create", "app", "--roles", "limited", "--new-password-file", password)
    token = max(cluster.cli(*admin, "token", "create", "app").split(), key=len)
    shutil.copy(folder / "certs/ca.pem", folder)

    for sdk in run.sdks:
        addresses, key, value = run.addresses(sdk)[:1], f"own/{sdk.name}", Random(sdk.name).randbytes(4 << 20).hex()
        options = {"tls_dir": str(folder / "certs"), "keyspace": "shop", "database": "store"}
        sdk.connect(addresses, **options, user="app", password=PASSWORD)
        sdk.ok("put", key=key, value=value)
        sdk.fails("denied", "put", key="other", value="01")
        equal(sdk.fails("denied", "execute", **statement("select * from secrets"))["sqlstate"], "42501")

        sdk.connect(addresses, **options, token=token)
        equal(sdk.value(key), value, sdk.name)
        equal(sdk.rows("select 1"), [[integer(1)]])

        equal(refusal(sdk, addresses, **options, user="app", password="wrong"), "unauthenticated", sdk.name)
        anonymous = options | {"tls_dir": str(folder), "token": token}
        assert refusal(sdk, addresses, **anonymous, timeout_ms=500), f"{sdk.name} connected without a certificate"
