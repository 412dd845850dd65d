"""Locks and elections. A lock is a key with a TTL that its holder renews.

The value is the fencing token in decimal digits, a space, and the holder's payload. All clients share this format.
"""

import math
import re
from collections.abc import Awaitable, Callable
from dataclasses import replace
from time import monotonic

from . import _messages as messages
from ._core import Core
from ._errors import Error, UnknownOutcomeError, retryable
from ._transactions import OpenTransaction
from ._types import Data, Delete, Leader, Put

# A holder gives up this long before the TTL ends. A key may expire early by half a second plus the nodes' clock skew.
EXPIRY_MARGIN_S = 1
TTL_MIN_S = 2
# The same in all SDKs, and within the range of a Node.js timer.
TTL_MAX_S = 24 * 86400
RENEWALS_PER_TTL = 4
# How often a waiter reads the key, and a failed renewal is repeated.
POLL_INTERVAL_S = 0.1


def parse(value: bytes) -> Leader | None:
    match = re.match(rb"([0-9]{1,20}) ", value)
    return Leader(value[match.end() :], int(match[1])) if match and int(match[1]) < 1 << 64 else None


def deadline_after(timeout: float | None) -> float:
    if timeout is not None and not timeout >= 0:
        raise Error("invalid", f"timeout must not be negative: {timeout}")
    return math.inf if timeout is None else monotonic() + timeout


class Claim:
    """A lock from its acquisition until its loss or release."""

    def __init__(self, core: Core, key: bytes, token: int, ttl: float, written_at: float) -> None:
        self.token = token
        self._core = core
        self._key = key
        self._ttl = ttl
        # Precedes the commit from which the TTL counts.
        self._written_at = written_at
        self._ended = core.cluster.runtime.event()
        self._released = False

    def held(self) -> bool:
        """Reads the clock, because the renewal may not have run since a pause of the process."""
        if self._remaining() <= 0:
            self._ended.set()
        return not self._ended.is_set()

    async def wait_lost(self, timeout: float | None) -> bool:
        deadline = deadline_after(timeout)
        while self.held() and monotonic() < deadline:
            await self._ended.wait(min(self._remaining(), deadline - monotonic()))
        return not self.held()

    async def read(self, transaction: OpenTransaction) -> bytes:
        """Returns the key's value if it is still this claim's."""
        found = await transaction.get_serializable(self._core.keyspace, self._key)
        if not found or not (holder := parse(found.value)) or holder.token != self.token:
            raise Error("condition_failed", "the lock was lost")
        return found.value

    async def release(self) -> None:
        async def delete(transaction: OpenTransaction) -> None:
            await self.read(transaction)
            await transaction.write(Delete(self._key))

        self._ended.set()
        if not self._released:
            await self._core.transact(delete, "serializable")
            self._released = True

    async def renew_until_lost(self) -> None:
        interval = self._ttl / RENEWALS_PER_TTL
        try:
            while not await self.wait_lost(max(POLL_INTERVAL_S, self._written_at + interval - monotonic())):
                core = replace(self._core, timeout=min(self._core.timeout, self._remaining()))
                try:
                    written_at = await core.transact(self._renew, "serializable")
                except Error as error:
                    if error.code == "condition_failed":
                        return
                    # A renewal with an unknown outcome does not count.
                    continue
                if self.held():
                    self._written_at = written_at
        finally:
            self._ended.set()

    async def _renew(self, transaction: OpenTransaction) -> float:
        value, written_at = await self.read(transaction), monotonic()
        await transaction.write(Put(self._key, value, ttl=self._ttl))
        return written_at

    def _remaining(self) -> float:
        return self._written_at + self._ttl - EXPIRY_MARGIN_S - monotonic()


async def leader(core: Core, key: Data) -> Leader | None:
    found = await core.get(key)
    holder = parse(found.value) if found else None
    if found and not holder:
        raise Error("invalid", "the key has a value that is not a lock")
    return holder


async def try_acquire(core: Core, key: Data, payload: Data, ttl: float) -> Claim | None:
    encoded_key, encoded_payload = messages.data(key), messages.data(payload)
    if not TTL_MIN_S <= ttl <= TTL_MAX_S:
        raise Error("invalid", f"the TTL of a lock must be 2 seconds to 24 days: {ttl}")
    if await leader(core, key):
        return None

    async def take(transaction: OpenTransaction) -> tuple[int, float] | None:
        if await transaction.get(key, for_update=False):
            return None
        # This commits only if no holder has committed since the snapshot, so successive holders' snapshots increase.
        token, written_at = transaction.snapshot, monotonic()
        await transaction.write(Put(key, b"%d %b" % (token, encoded_payload), ttl=ttl))
        return token, written_at

    taken = await core.transact(take, "serializable")
    if not taken:
        return None
    claim = Claim(core, encoded_key, taken[0], ttl, taken[1])
    if not claim.held():
        raise Error("unavailable", "the lock was confirmed too late to be used")
    core.cluster.runtime.spawn(claim.renew_until_lost(), "trandb-lock")
    return claim


async def acquire(core: Core, key: Data, payload: Data, ttl: float, timeout: float | None) -> Claim:
    message = "the lock was not released within the timeout"
    return await _poll(core, timeout, message, lambda: try_acquire(core, key, payload, ttl))


async def changed(core: Core, key: Data, known: Leader | None, timeout: float | None) -> Leader | None:
    async def differing() -> tuple[Leader | None] | None:
        current = await leader(core, key)
        return None if current == known else (current,)

    return (await _poll(core, timeout, "the leader did not change within the timeout", differing))[0]


async def _poll[T](core: Core, timeout: float | None, message: str, attempt: Callable[[], Awaitable[T | None]]) -> T:
    """Repeats an attempt until it has a result, through any outage. A key taken with an unknown outcome expires.

    The timeout does not interrupt an attempt, which could leave the key taken without a holder.
    """
    deadline = deadline_after(timeout)
    while True:
        try:
            if (result := await attempt()) is not None:
                return result
            failure = Error("unavailable", message)
        except Error as error:
            if not (retryable(error) or isinstance(error, UnknownOutcomeError)):
                raise
            failure = error
        if monotonic() >= deadline:
            raise failure
        await core.cluster.runtime.sleep(min(POLL_INTERVAL_S, deadline - monotonic()))
