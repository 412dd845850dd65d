"""Locks and elections. Most checks wait for a TTL, so the SDKs run them concurrently."""

import signal
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

from ..interpreter import Interpreter, Json, connection, request
from ..processes import equal, wait_for
from ..proxy import Cut, Proxy, commit_markers
from ..run import Run

# Needs no renewal during a check.
LONG_TTL_MS = 3_600_000
SHORT_TTL_MS = 2000
# A stall of the machine can cost a holder its lock, so the next TTL is tried after a loss.
GROWING_TTLS_MS = [SHORT_TTL_MS, 8000, 60_000]
EXPIRY_MARGIN_S = 1
# A space, and bytes that are not UTF-8.
PAYLOAD = b"a b\xff\x00"


def concurrently(run: Run, check: Callable[[Interpreter], object]) -> None:
    def connected(sdk: Interpreter) -> None:
        run.connect(sdk)
        check(sdk)

    with ThreadPoolExecutor(len(run.sdks)) as threads:
        list(threads.map(connected, run.sdks))


def stored(token: str, payload: bytes = b"") -> str:
    return (f"{token} ".encode() + payload).hex()


def fenced_put(key: str, value: str, **fields: object) -> Json:
    return request("fenced_put", key=key, value=value, keyspace="default", isolation="serializable") | fields


def take_briefly(sdk: Interpreter, key: str) -> str:
    """Takes a lock with the shortest TTL that the machine's load allows."""
    for ttl_ms in GROWING_TTLS_MS:
        response = sdk.ask(request("wait_lock", key=key, ttl_ms=ttl_ms))
        if response.get("error") != "unavailable":
            break
    assert "ok" in response, (sdk.name, response)
    return str(response["ok"])


def locks_refuse_and_fence(run: Run) -> None:
    run.cluster.cli("keyspace", "create", "fenced")

    def check(sdk: Interpreter) -> None:
        key, data = f"fence/{sdk.name}", f"fence/{sdk.name}/data"
        sdk.fails("invalid", "try_lock", key=key, ttl_ms=SHORT_TTL_MS - 1)
        for value in b"12", b"-1 ", b"18446744073709551616 ":
            sdk.ok("put", key=data, value=value.hex())
            sdk.fails("invalid", "try_lock", key=data, ttl_ms=LONG_TTL_MS)
            sdk.fails("invalid", "leader", key=data)

        token = sdk.ok("try_lock", key=key, ttl_ms=LONG_TTL_MS)
        value, _, expires = sdk.ok("get", key=key)
        equal([value, expires], [stored(token), True], sdk.name)
        equal(sdk.ok("try_lock", key=key, ttl_ms=LONG_TTL_MS), None, sdk.name)
        sdk.ok(**fenced_put(data, "01"))
        sdk.ok(**fenced_put(data, "02", keyspace="fenced"))
        if sdk.uses_grpc:
            sdk.fails("invalid", **fenced_put(data, "03", isolation="snapshot"))

        successor = stored(str(int(token) + 1))
        sdk.ok("put", key=key, value=successor)
        sdk.fails("condition_failed", **fenced_put(data, "04"))
        sdk.fails("condition_failed", "release")
        equal([sdk.value(key), sdk.value(data)], [successor, "01"], sdk.name)

    concurrently(run, check)


def languages_contend_for_one_lock(run: Run) -> None:
    rounds, tokens, inside = 30 if run.full else 2, [], []

    def contend(sdk: Interpreter) -> None:
        for _ in range(rounds):
            tokens.append(int(sdk.ok("wait_lock", key="contended", ttl_ms=LONG_TTL_MS)))
            inside.append(sdk.name)
            sdk.ok("put", key="contended/count", value=(sdk.value("contended/count") or "") + "01")
            equal(inside, [sdk.name], "two holders")
            inside.clear()
            sdk.ok("release")

    concurrently(run, contend)
    equal(tokens, sorted(set(tokens)), "tokens must increase")
    equal(run.sdks[0].value("contended/count"), "01" * rounds * len(run.sdks))


def elections_span_languages(run: Run) -> None:
    """Each SDK in turn leads, while all others see it and are excluded."""
    key = "elected"
    run.connect(run.observer)
    concurrently(run, lambda sdk: equal(sdk.ok("leader", key=key), None, sdk.name))
    for leader in run.sdks:
        others = [sdk for sdk in [*run.sdks, run.observer] if sdk is not leader]
        for sdk in others:
            sdk.ok("leader", key=key)
            sdk.send(request("leader_changed", key=key))
        token = leader.ok("campaign", key=key, value=PAYLOAD.hex(), ttl_ms=LONG_TTL_MS)
        equal(leader.value(key), stored(token, PAYLOAD), leader.name)
        for sdk in others:
            equal(sdk.receive(), {"ok": [PAYLOAD.hex(), token]}, sdk.name)
            equal(sdk.ok("try_lock", key=key, ttl_ms=LONG_TTL_MS), None, sdk.name)
            sdk.ok("leader", key=key)
        leader.ok("release")
        for sdk in others:
            equal(sdk.ok("leader_changed", key=key), None, sdk.name)


def lock_waits_are_bounded(run: Run) -> None:
    def check(sdk: Interpreter) -> None:
        key = f"bounded/{sdk.name}"
        sdk.ok("try_lock", key=key, ttl_ms=LONG_TTL_MS)
        sdk.ok("leader", key=key)
        for wait in request("campaign", key=key, value="", ttl_ms=LONG_TTL_MS), request("leader_changed", key=key):
            assert "error" in sdk.ask(wait | {"cancel_ms": 150}), (sdk.name, wait)

        wait_for("a connection", lambda: "ok" in sdk.ask(connection(run.addresses(sdk)[:1], timeout_ms=400)))
        sdk.fails("unavailable", "wait_lock", key=key, ttl_ms=LONG_TTL_MS)
        if sdk.uses_grpc:
            # The holder's client was closed.
            sdk.ok("wait_lost")

    concurrently(run, check)


def elections_outlast_outages(run: Run) -> None:
    """The cluster is unreachable for more than twice the client's timeout."""

    def check(sdk: Interpreter) -> None:
        key = f"outage/{sdk.name}"
        with closing(Proxy(run.addresses(sdk)[:1])) as proxy:

            def through_outage(wait: Json, *change: str) -> Json:
                sdk.send(wait)
                proxy.outage(2.5)
                run.cluster.cli(*change)
                return sdk.receive()

            wait_for("a connection", lambda: "ok" in sdk.ask(connection(proxy.addresses, timeout_ms=1000)))
            wait_for("a read", lambda: "ok" in sdk.ask(request("leader", key=key)))
            changed = through_outage(request("leader_changed", key=key), "put", key, "7 a")
            equal(changed, {"ok": [b"a".hex(), "7"]}, sdk.name)
            elected = through_outage(request("campaign", key=key, value="", ttl_ms=8000), "del", key)
            assert "ok" in elected, (sdk.name, elected)
            run.connect(sdk)

    concurrently(run, check)


def locks_are_renewed_until_lost(run: Run) -> None:
    def outlives(sdk: Interpreter, key: str, ttl_ms: int) -> bool:
        token = sdk.ask(request("campaign", key=key, value=PAYLOAD.hex(), ttl_ms=ttl_ms)).get("ok")
        time.sleep(1.1 * ttl_ms / 1000)
        entry = sdk.ok("get", key=key)
        renewed = token and entry and [entry[0], entry[2]] == [stored(token, PAYLOAD), True]
        return bool(renewed and (not sdk.uses_grpc or sdk.ok("held")))

    def check(sdk: Interpreter) -> None:
        key = f"renewed/{sdk.name}"
        assert any(outlives(sdk, key, ttl_ms) for ttl_ms in GROWING_TTLS_MS), f"{sdk.name} does not renew"
        sdk.ok("delete", key=key)
        sdk.ok("wait_lost")
        equal(sdk.value(key), None, f"{sdk.name} has recreated the key")
        if not run.full:
            return

        with closing(Proxy(run.addresses(sdk)[:1])) as proxy:
            sdk.connect(proxy.addresses)
            sdk.ok("try_lock", key=key, ttl_ms=SHORT_TTL_MS)
        began = time.monotonic()
        sdk.ok("wait_lost")
        assert time.monotonic() - began < SHORT_TTL_MS / 1000 - EXPIRY_MARGIN_S / 2, f"{sdk.name} noticed too late"

    concurrently(run, check)


def lost_lock_replies_are_resolved(run: Run) -> None:
    def check(sdk: Interpreter) -> None:
        key = f"replies/{sdk.name}"
        with closing(Proxy(run.addresses(sdk)[:1])) as proxy:
            sdk.connect(proxy.addresses)
            proxy.cut = Cut(commit_markers(True, key))
            token = sdk.ok("try_lock", key=key, ttl_ms=LONG_TTL_MS)
            equal([proxy.cut.happened, sdk.value(key)], [True, stored(token)], sdk.name)

            proxy.cut = Cut(commit_markers(True, key))
            sdk.ok("release")
            equal([proxy.cut.happened, sdk.value(key), sdk.ok("held")], [True, None, False], sdk.name)
            sdk.ok("release")

            # A lock that is no longer valid when its commit is confirmed must not be handed out.
            if run.full:
                proxy.cut = Cut(commit_markers(True, key), hold_s=SHORT_TTL_MS / 1000)
                sdk.fails("unavailable", "try_lock", key=key, ttl_ms=SHORT_TTL_MS)

    # The proxy recognizes a commit only in gRPC.
    concurrently(run, lambda sdk: check(sdk) if sdk.uses_grpc else None)


def take_over(run: Run, prefix: str, stop: Callable[[Interpreter], None]) -> dict[str, str]:
    """Stops a holder in each language. Returns the tokens with which the observer then takes their locks."""
    tokens: dict[str, str] = {}
    concurrently(run, lambda sdk: tokens.update({sdk.name: take_briefly(sdk, prefix + sdk.name)}))
    for sdk in run.sdks:
        stop(sdk)

    run.connect(run.observer)
    successors = {name: run.observer.ok("campaign", key=prefix + name, value="", ttl_ms=LONG_TTL_MS) for name in tokens}
    assert all(int(successors[name]) > int(token) for name, token in tokens.items()), (tokens, successors)
    return successors


def paused_lock_holders_are_fenced(run: Run) -> None:
    successors = take_over(run, "paused/", lambda sdk: sdk.process.send_signal(signal.SIGSTOP))
    for sdk in run.sdks:
        key = f"paused/{sdk.name}"
        sdk.process.send_signal(signal.SIGCONT)
        assert not sdk.uses_grpc or not sdk.ok("held"), sdk.name
        sdk.ok("wait_lost")
        sdk.fails("condition_failed", **fenced_put(f"{key}/data", "01"))
        sdk.fails("condition_failed", "release")
        equal([sdk.value(key), sdk.value(f"{key}/data")], [stored(successors[sdk.name]), None], sdk.name)


def locks_of_killed_holders_expire(run: Run) -> None:
    take_over(run, "killed/", Interpreter.kill)
