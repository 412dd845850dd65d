"""The transactions of one interleaving, and the order of their statements."""

import dataclasses
import itertools

from .changes.change import Change, as_tuple
from .pauses import Pause

LEVELS = {"read_committed": "READ COMMITTED", "repeatable_read": "REPEATABLE READ", "serializable": "SERIALIZABLE"}
SESSIONS = PAUSED, MIGRATOR, HOLDER = "paused", "migrator", "holder"


@dataclasses.dataclass(frozen=True)
class Step:
    session: str
    transaction: str
    statement: str
    is_change: bool = False


@dataclasses.dataclass(frozen=True)
class Phase:
    """Steps that begin when all earlier ones have ended or wait for a lock."""

    steps: tuple
    # Whether a run with a frozen node stops the paused session's node during this phase.
    freezes: bool = False


def fragments(change):
    """The statements with which a paused transaction uses the objects of a change."""
    read = f"SELECT {change.line} FROM {change.source or change.target} t WHERE {change.search}"
    update = f"UPDATE {change.target} t SET seen = seen + 1, spare = amount, amount = amount + 100 WHERE {{}} RETURNING "
    columns, values = change.insert.split(" VALUES ")
    return {
        "read": read,
        "look": f"(SELECT string_agg(line, ' ' ORDER BY line) FROM ({read}) AS lines (line))",
        "insert": f"INSERT INTO {change.target} {change.insert}",
        "insert_selected": f"INSERT INTO {change.target} {columns} SELECT {values[1:-1]} FROM paused",
        "update_first": update.format("id <= 2") + change.line,
        "update_third": update.format("id = 3") + change.line,
        "lock_first": f"SELECT {change.line} FROM {change.target} t WHERE id <= 2 FOR UPDATE",
    }


def steps(session, transaction, statements, changes=()):
    return tuple(Step(session, transaction, statement, statement in changes) for statement in statements)


@dataclasses.dataclass(frozen=True)
class Interleaving:
    change: Change
    pause: Pause
    # "single" or "block": the form of the change.
    form: str
    # The isolation level of the paused transaction, and whether it is a statement outside a block.
    level: str
    is_autocommit: bool

    @property
    def name(self):
        return "/".join([self.change.name, self.form, self.pause.name, self.level, "autocommit" if self.is_autocommit else "transaction"])

    def is_possible(self):
        # The reference for a native change is a serial order, which two snapshots need not have.
        is_judgeable = not (self.change.is_native and self.pause.rereads and self.level == "read_committed")
        has_form = (self.form == "single" or self.change.allows_block) and self.pause.follows in ("", self.form)
        return is_judgeable and has_form and (self.pause.allows_autocommit or not self.is_autocommit)

    @property
    def needs_serial_order(self):
        """Whether PostgreSQL's own outcome is no reference. It commits a write skew with a table that joins the one that was read."""
        return self.change.is_native or (self.pause.meets_phantom and self.level == "serializable")

    def level_of(self, transaction):
        is_rival = transaction == "write" and self.level == "serializable"
        return self.level if transaction == PAUSED or is_rival else "read_committed"

    def filled(self, templates):
        return [template.format(**fragments(self.change)) for template in templates]

    def setup(self):
        """The messages that create the objects."""
        first = "; ".join(filter(None, self.change.creation() + self.filled(self.pause.setup)))
        return [first, *self.change.later_setup]

    def prelude(self):
        """The messages that prepare the paused session."""
        role = f"; SET ROLE {self.change.role}" if self.change.role else ""
        return [f"SET enable_seqscan = off; SET default_transaction_isolation = '{LEVELS[self.level]}'{role}", *self.filled(self.pause.prelude)]

    def migration(self):
        """The steps of the change, and those of a write in a later transaction."""
        changes, write = as_tuple(self.change.statements), () if self.pause.holder_writes else as_tuple(self.change.write)
        if self.pause.meets_phantom:
            write = tuple(statement for statement in write if statement.startswith("INSERT")) or write

        if self.form == "single":
            change = sum((steps(MIGRATOR, f"change {number}", [one], changes) for number, one in enumerate(changes, 1)), ())
        else:
            inside, write = (write, ()) if self.change.is_usable_at_once else ((), write)
            change = steps(MIGRATOR, "change", ["BEGIN", *changes, *inside, "COMMIT"], changes)

        if write and self.level == "serializable":
            # With a paused transaction that reads the table and writes the journal, this is a write skew.
            write = "BEGIN ISOLATION LEVEL SERIALIZABLE", "SELECT count(*) FROM journal", *write, "COMMIT"
        elif len(write) > 1:
            write = "BEGIN", *write, "COMMIT"
        return change, steps(MIGRATOR, "write", write)

    def phases(self):
        begin, commit = ([], []) if self.is_autocommit else (["BEGIN"], ["COMMIT"])
        before = steps(PAUSED, PAUSED, begin + self.filled(self.pause.before))
        after = steps(PAUSED, PAUSED, self.filled(self.pause.after) + commit)
        change, write = self.migration()
        hold = release = ()
        if self.pause.lock:
            hold = steps(HOLDER, HOLDER, ["BEGIN", self.pause.lock])
            release = steps(HOLDER, HOLDER, [*(as_tuple(self.change.write) if self.pause.holder_writes else ()), "COMMIT"])

        if self.pause.follows == "block":
            return [Phase(change[:-1]), Phase(before), Phase(change[-1:]), Phase(after), Phase(write)]
        if self.pause.follows == "single":
            return [Phase(hold), Phase(change), Phase(before), Phase(release + after), Phase(write)]
        return [Phase(hold), Phase(before), Phase(change + write, freezes=True), Phase(release + after)]

    def transactions(self):
        """The steps of each transaction, by its name."""
        found = {}
        for phase in self.phases():
            for step in phase.steps:
                found.setdefault(step.transaction, []).append(step)
        return found

    def serial_orders(self, without=()):
        """The orders of the transactions that keep the migrator's own, from the paused one first to the paused one last."""
        transactions = self.transactions()
        names = [name for name in transactions if name not in without and (name != HOLDER or self.pause.holder_writes)]
        migration = [name for name in names if transactions[name][0].session == MIGRATOR]
        orders = [order for order in itertools.permutations(names) if [name for name in order if name in migration] == migration]
        return sorted(orders, key=lambda order: order.index(PAUSED) if PAUSED in order else 0)
