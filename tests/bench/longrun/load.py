"""Open-loop load: each client has a schedule, and a request's latency counts from its scheduled start, across all retries."""

import abc
import random
import time
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import NamedTuple

TARGET_SECONDS = 1
# A request that has no definite outcome after this long ends the run.
REQUEST_SECONDS_MAX = 60
# The timeout of one attempt.
ATTEMPT_SECONDS_MAX = 10
# The delays between attempts, as in the SDKs.
BACKOFF_SECONDS_MIN, BACKOFF_SECONDS_MAX = 0.01, 0.3
# Clients reconnect this often, as a pool does, so that a restarted node gets connections again.
CONNECTION_SECONDS_MAX = 60
CONFLICTS = {"sql_40001", "sql_40P01", "http_409"}


class Violation(Exception):
    """The database has returned something that the acknowledged writes do not explain."""


class AttemptFailed(Exception):
    """`in_doubt`: the attempt may have taken effect. `transient`: an application would retry it."""

    def __init__(self, code: str, detail: str, *, in_doubt: bool, transient: bool = True) -> None:
        super().__init__(f"{code}: {detail}")
        self.code, self.in_doubt, self.transient = code, in_doubt, transient


class Request(NamedTuple):
    kind: str
    # Its argument tells whether an earlier attempt may have taken effect. It updates the client's model when it succeeds.
    attempt: Callable[[bool], None]


@dataclass(slots=True)
class Outcome:
    kind: str
    scheduled: float
    started: float
    seconds: float = 0
    # True after an error that an application would not retry. The request is repeated anyway, to keep the model exact.
    failed: bool = False
    # True after any error but a conflict between transactions.
    interrupted: bool = False
    errors: list[str] = field(default_factory=list)

    def missed(self) -> bool:
        return self.failed or self.seconds > TARGET_SECONDS


class Client(abc.ABC):
    """One connection, and a model of the data that its acknowledged writes have produced."""

    def __init__(self, number: int) -> None:
        self.number = number
        self.random = random.Random(f"{type(self).__name__}{number}")
        self.outcomes: list[Outcome] = []
        self.misses = 0
        self.retries: Counter[str] = Counter()
        self.problem: str | None = None

    @abc.abstractmethod
    def next_request(self) -> Request: ...

    @abc.abstractmethod
    def disconnect(self) -> None: ...

    def run(self, start: float, end: float, rate: float) -> None:
        """Sends requests with Poisson arrivals until `end`, or until it has a `problem`."""
        scheduled = start
        reconnect = start + self.random.uniform(0, CONNECTION_SECONDS_MAX)
        try:
            while (scheduled := scheduled + self.random.expovariate(rate)) < end:
                if scheduled > reconnect:
                    self.disconnect()
                    reconnect += CONNECTION_SECONDS_MAX
                time.sleep(max(0, scheduled - time.monotonic()))
                self.outcomes.append(self.complete(self.next_request(), scheduled))
                self.misses += self.outcomes[-1].missed()
        except Exception as error:  # The main thread reports it and fails the run.
            self.problem = f"{type(self).__name__} {self.number}: {type(error).__name__}: {error}"
        finally:
            self.disconnect()

    def complete(self, request: Request, scheduled: float) -> Outcome:
        outcome = Outcome(request.kind, scheduled, time.monotonic())
        in_doubt, backoff = False, BACKOFF_SECONDS_MIN
        while True:
            try:
                request.attempt(in_doubt)
            except AttemptFailed as failure:
                elapsed = time.monotonic() - outcome.started
                if elapsed > REQUEST_SECONDS_MAX:
                    raise TimeoutError(f"{request.kind} still fails after {REQUEST_SECONDS_MAX} s: {failure}") from failure
                in_doubt |= failure.in_doubt
                outcome.failed |= not failure.transient
                outcome.interrupted |= failure.code not in CONFLICTS
                outcome.errors.append(f"after {elapsed:.3f} s: {failure}")
                self.retries[failure.code] += 1
                time.sleep(backoff * random.uniform(0.5, 1))
                backoff = min(2 * backoff, BACKOFF_SECONDS_MAX)
            else:
                outcome.seconds = time.monotonic() - scheduled
                return outcome

    def new_value(self) -> str:
        return self.random.randbytes(50).hex()


def expect(subject: str, found: object, expected: object) -> None:
    if found != expected:
        raise Violation(f"{subject} is {found!r}, expected {expected!r}")
