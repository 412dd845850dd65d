"""The places at which a transaction is paused while a schema change runs.

The statements are templates; `schedule.fragments` fills them in for a change. A third session, the holder, keeps a statement waiting with a row
lock or an advisory lock.
"""

import dataclasses

GATE = "SELECT count(*) FROM pg_advisory_xact_lock(1)"
ROW_LOCK = "SELECT id FROM items WHERE id = 1 FOR UPDATE"
WAIT = "PERFORM pg_advisory_xact_lock_shared(1)"


@dataclasses.dataclass(frozen=True)
class Pause:
    name: str
    # The statements before the change, of which the last may wait, and those after it.
    before: tuple
    after: tuple = ()
    setup: tuple = ()
    # Statements that the session runs before its transaction.
    prelude: tuple = ()
    # The holder's statement.
    lock: str = ""
    # Whether the holder, and not the session of the change, makes the write that needs the change.
    holder_writes: bool = False
    # The form of change that begins before the paused statement, which then waits for it.
    follows: str = ""
    # Whether it reads on both sides of the change, with two snapshots at READ COMMITTED.
    rereads: bool = False
    # Whether the write is reduced to its inserts, which change no row that the transaction has read.
    meets_phantom: bool = False
    # Whether its snapshot precedes the change, although no result before the change shows that.
    has_early_snapshot: bool = False

    @property
    def allows_autocommit(self):
        return len(self.before + self.after) == 1


def function(name, body, volatility="VOLATILE", returns="text"):
    parameters = "" if returns == "trigger" else "n int"
    return f"CREATE FUNCTION {name}({parameters}) RETURNS {returns} {volatility} LANGUAGE plpgsql AS $f$ DECLARE earlier text; BEGIN {body}; END $f$"


# Its statements would advance a catalog that is not tied to the caller's snapshot.
PAUSE = function("pause", f"{WAIT}; INSERT INTO journal VALUES ('resumed'); RETURN n", returns="int")
# It leaves the calling query read-only.
SLEEP = function("pause", f"{WAIT}; RETURN n", returns="int")
LOOK = function("look", "RETURN {look}", "STABLE")
OTHER_TABLE = "SELECT count(*) FROM journal"
CURSOR = "DECLARE listing NO SCROLL CURSOR FOR"

PAUSES = [
    Pause("row_lock", ("{update_first}",), lock=ROW_LOCK),
    Pause("update_of_changed_row", ("{update_first}",), lock=ROW_LOCK, holder_writes=True),
    Pause("lock_of_changed_row", ("{lock_first}",), lock=ROW_LOCK, holder_writes=True),
    Pause(
        "trigger",
        ("{update_first}",),
        setup=(
            function("watch", f"{WAIT}; INSERT INTO journal VALUES (md5({{look}})); RETURN new", returns="trigger"),
            "CREATE TRIGGER watch BEFORE UPDATE OF seen ON items FOR EACH ROW WHEN (old.id = 1) EXECUTE FUNCTION watch()",
        ),
        lock=GATE,
        rereads=True,
    ),
    Pause(
        "trigger_of_other_table",
        ("INSERT INTO journal VALUES ('entry') RETURNING note",),
        setup=(
            function("watch", f"{WAIT}; new.note := {{look}}; {{insert}}; RETURN new", returns="trigger"),
            "CREATE TRIGGER watch BEFORE INSERT ON journal FOR EACH ROW EXECUTE FUNCTION watch()",
        ),
        lock=GATE,
    ),
    Pause("stable_function", ("SELECT look(n), pause(n) FROM generate_series(1, 2) n",), setup=(LOOK, PAUSE), lock=GATE),
    Pause("stable_function_before_read", ("SELECT look(pause(1))",), setup=(LOOK, PAUSE), lock=GATE),
    Pause(
        "volatile_function",
        ("SELECT work(1)",),
        setup=(function("work", f"earlier := {{look}}; {WAIT}; {{insert}}; RETURN earlier || {{look}}"),),
        lock=GATE,
        rereads=True,
    ),
    Pause(
        "volatile_function_before_read",
        ("SELECT work(1)",),
        setup=(function("work", f"PERFORM FROM journal; {WAIT}; {{insert}}; RETURN {{look}}"),),
        lock=GATE,
    ),
    Pause("query_before_read", ("SELECT pause(1), {look}",), setup=(SLEEP,), lock=GATE),
    Pause("query_between_rows", ("SELECT line, pause(1) FROM ({read}) AS lines (line)",), setup=(SLEEP,), lock=GATE),
    Pause("insert_before_write", ("WITH paused AS (SELECT pause(1)) {insert_selected}",), setup=(SLEEP,), lock=GATE),
    Pause("statement_before_commit", ("WITH added AS ({insert} RETURNING 1) SELECT {look}, pause(count(*)::int) FROM added",), setup=(SLEEP,), lock=GATE),
    Pause("cursor", (f"{CURSOR} {{read}} ORDER BY 1", "FETCH 1 FROM listing"), ("FETCH ALL FROM listing",)),
    Pause("cursor_before_fetch", (f"{CURSOR} {{read}}",), ("FETCH ALL FROM listing",)),
    Pause("locking_cursor", (f"{CURSOR} {{lock_first}}",), ("FETCH ALL FROM listing",)),
    Pause("between_reads", ("{read}",), ("{read}", "{update_third}", "{insert}"), rereads=True),
    Pause("between_writes", ("{update_third}",), ("{insert}", "{read}"), rereads=True),
    Pause("reader_before_commit", ("{read}",), ("INSERT INTO journal VALUES ('read')",)),
    Pause("reader_before_phantom", ("{read}",), ("INSERT INTO journal VALUES ('read')",), meets_phantom=True),
    Pause("writer_before_commit", ("{insert}", "{update_third}")),
    Pause("snapshot_of_other_table", (OTHER_TABLE,), ("{read}",), has_early_snapshot=True),
    Pause("snapshot_before_write", (OTHER_TABLE,), ("{update_third}", "{insert}")),
    Pause("prepared_statement", (), ("EXECUTE listing",), prelude=("PREPARE listing AS {read}", "EXECUTE listing")),
    Pause("query_behind_block", ("{read}",), follows="block"),
    Pause("update_behind_block", ("{update_first}",), follows="block"),
    Pause("insert_behind_block", ("{insert}",), follows="block"),
    Pause("query_behind_waiting_statement", ("{read}",), lock="LOCK items IN ROW EXCLUSIVE MODE", follows="single"),
    Pause("insert_behind_waiting_statement", ("{insert}",), lock="LOCK items IN ROW EXCLUSIVE MODE", follows="single"),
]
