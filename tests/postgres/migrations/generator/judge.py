"""Decides whether the outcome of an interleaving is acceptable.

It must equal PostgreSQL's for the same interleaving or for a serial order. A transaction may instead fail with 40001, and the others must then
have the outcome of a run without it. For a native change, the serial orders are run on TranDB itself.

Unlike in PostgreSQL, a snapshot that is older than a rewrite must not find the table empty, and a new child table permits no write skew.
"""

import dataclasses
import functools

from .runner import Failure, Run
from .schedule import PAUSED

SERIALIZATION_FAILURE, DEADLOCK, UNKNOWN_OUTCOME = "40001", "40P01", "40003"


class Wrong(AssertionError):
    """An outcome that no reference explains."""


def is_empty(result):
    return isinstance(result, list) and (not result or any(None in row for row in result))


def agree(found, expected, ignored=()):
    def results(outcome):
        return {name: results for name, results in outcome.results.items() if name in expected.results and name not in ignored}

    return results(found) == results(expected) and found.state == expected.state


class Judge:
    """Reference outcomes are computed on `database` when they are first needed. `expects_waits` is false if a change may skip its waits."""

    def __init__(self, database, interleaving, is_frozen, expects_waits):
        self.database, self.interleaving, self.is_frozen, self.expects_waits = database, interleaving, is_frozen, expects_waits
        self.serial = functools.cache(lambda order: Run(database, interleaving).play_serially(order))
        self.interleaved = functools.cache(lambda without: Run(database, interleaving).play_interleaved(without))

    @property
    def postgres(self):
        """PostgreSQL's outcome of the same interleaving, if it has the change."""
        return None if self.interleaving.change.is_native else self.interleaved(frozenset())

    def loses_rows(self, outcome):
        """Whether the paused transaction finds no rows where it would find some both before and after the migration."""
        places = [place for place, result in enumerate(outcome.results.get(PAUSED, [])) if is_empty(result)]
        if not places:
            return False
        orders = self.interleaving.serial_orders()
        ends = [self.serial(order).results[PAUSED] for order in (orders[0], orders[-1])]
        return any(not any(is_empty(result) for results in ends for result in results[place : place + 1]) for place in places)

    def references(self, without=frozenset()):
        """Yields each acceptable outcome of a run without some transactions, with its kind."""
        interleaving = self.interleaving
        if not interleaving.needs_serial_order and not self.loses_rows(outcome := self.interleaved(without)):
            yield "same interleaving", outcome

        has_old_snapshot = interleaving.pause.has_early_snapshot and interleaving.level != "read_committed" and PAUSED not in without
        for order in interleaving.serial_orders(without):
            if has_old_snapshot and order[0] != PAUSED:
                break
            # A statement that follows the change may really run between it and its write.
            if interleaving.pause.follows or not self.loses_rows(self.serial(order)):
                yield "serial order", self.serial(order)

    def verdict(self, found):
        """Returns the reason for which the outcome is acceptable, or raises `Wrong`."""
        if found.state["index scan"] != found.state["sequential scan"]:
            raise Wrong("an index scan differs from a sequential scan")
        if not self.interleaving.needs_serial_order and agree(found, self.postgres) and not self.loses_rows(self.postgres):
            return "same interleaving"

        aborted = frozenset(found.failed_with(SERIALIZATION_FAILURE, DEADLOCK))
        unknown = frozenset(found.failed_with(UNKNOWN_OUTCOME) if self.is_frozen else ())
        for name in aborted:
            self.check_abort(found, name)
        for without in {aborted, aborted | unknown}:
            for kind, expected in self.references(without):
                if agree(found, expected, unknown):
                    return found.results[min(aborted | unknown)][-1].sqlstate if aborted | unknown else kind
        raise Wrong("the outcome is that of neither the same interleaving nor a serial order")

    def check_abort(self, found, name):
        *earlier, failure = found.results[name]
        if self.postgres and self.expects_waits:
            if failure.sqlstate == DEADLOCK and not self.postgres.failed_with(DEADLOCK):
                raise Wrong(f"{name} has a deadlock that PostgreSQL does not have")
            is_avoidable = self.postgres.has_waited and name not in self.postgres.failed_with(SERIALIZATION_FAILURE)
            if failure.sqlstate == SERIALIZATION_FAILURE and is_avoidable and self.interleaving.level_of(name) == "read_committed":
                raise Wrong(f"{name} fails with 40001 at READ COMMITTED, where PostgreSQL waits")

        # The client has seen these rows, whatever became of the transaction.
        for place, result in enumerate(earlier if self.postgres and name == PAUSED else []):
            if isinstance(result, list) and not any(result in other.results[name][place : place + 1] for other in self.references_for_reads()):
                raise Wrong(f"{name} has read wrong rows before it failed")

    def references_for_reads(self):
        yield from (outcome for _, outcome in self.references())
        if self.interleaving.level == "serializable":
            # PostgreSQL may fail a statement earlier. The weaker level has the same snapshots, and shows what it would have read.
            outcome = Run(self.database, dataclasses.replace(self.interleaving, level="repeatable_read")).play_interleaved()
            if not self.loses_rows(outcome):
                yield outcome

    def describe(self, found):
        """The statements with their results, and the differences from the reference."""
        expected = self.postgres or self.serial(self.interleaving.serial_orders()[0])
        label = "PostgreSQL" if self.postgres else "paused first"
        lines = [f"{'setup':9} {' '.join(message.split())}" for message in self.interleaving.setup()]
        lines += [f"{PAUSED:9} {message}" for message in self.interleaving.prelude()]
        places = {}
        for phase in self.interleaving.phases():
            lines += ["-- the paused session's node is stopped" if phase.freezes and self.is_frozen else "--"] * bool(phase.steps)
            for step in phase.steps:
                place = places[step.transaction] = places.get(step.transaction, -1) + 1
                ours, theirs = (outcome.results.get(step.transaction, [])[place : place + 1] for outcome in (found, expected))
                lines.append(f"{step.session:9} {step.statement}")
                if ours != theirs and step.transaction in expected.results:
                    lines += [f"{'found':>22}: {brief(*ours)}", f"{label:>22}: {brief(*theirs)}"]
                elif ours and isinstance(ours[0], Failure):
                    lines.append(f"{'both':>22}: {brief(*ours)}")

        for part, ours in found.state.items():
            if ours != (theirs := expected.state[part]):
                if isinstance(ours, list) and isinstance(theirs, list):
                    ours, theirs = [row for row in ours if row not in theirs], [row for row in theirs if row not in ours]
                lines += [f"final {part}, without those in common", f"{'found':>22}: {brief(ours)}", f"{label:>22}: {brief(theirs)}"]
        lines.append(f"has waited: found {found.has_waited}" + (f", PostgreSQL {expected.has_waited}" if self.postgres else ""))
        return "\n".join(lines)


def brief(result="not run"):
    return f"{result.sqlstate} {result.message}" if isinstance(result, Failure) else str(result).replace('"', "")[:1200]
