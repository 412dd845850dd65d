"""The description of a schema change."""

import dataclasses

ROW = "to_jsonb(t)::text"
NEW_ROW = "INSERT INTO items (id, label) VALUES (20, 'written')"
CHANGED_ROW = "UPDATE items SET label = 'changed', amount = amount + 1 WHERE id = 1"


def as_tuple(statements):
    return (statements,) if isinstance(statements, str) else tuple(statements)


@dataclasses.dataclass(frozen=True)
class Change:
    """A schema change on or around the table `items`, which has the rows 1 to 4.

    `{db}` stands for the database's name, and is the prefix of objects that all databases share. `{port}` is the server's port.
    Sequences start at a multiple of a million, and only that multiple is compared, because aborted transactions leave gaps.
    """

    # `Enum.Variant` of the parser's syntax tree, or `Statement.Name` for others, with an optional suffix.
    name: str
    statements: str | tuple
    # A transaction that needs the change. It should change row 1, for which a paused statement may wait.
    write: str | tuple = (CHANGED_ROW, NEW_ROW)

    # The parts of the setup, in their order.
    types: str = ""
    key: str = "PRIMARY KEY"
    columns: str = ""
    layout: str = ""
    setup: str = ""
    # Statements of the setup that need a transaction of their own.
    later_setup: tuple = ()
    # Drops the objects that are in no schema.
    cleanup: tuple = ()

    # The paused transaction reads `line` of the rows `t` of `source` that satisfy `search`, and writes `target`.
    line: str = ROW
    source: str = ""
    target: str = "items"
    # A condition that the change's index serves, if it has one.
    search: str = "amount > 0"
    insert: str = "(id, label) VALUES (10, 'paused')"
    role: str = ""
    # An insert that is valid on only one side of the change. It replaces `insert` in a second variant.
    violation: str = ""
    # Statements whose results belong to the final state.
    final_statements: tuple = ()

    allows_block: bool = True
    # Whether the write can be in the block of the change.
    is_usable_at_once: bool = True
    # Whether PostgreSQL lacks the change.
    is_native: bool = False

    def variants(self):
        yield self
        if self.violation:
            yield dataclasses.replace(self, name=f"{self.name}.violated", insert=self.violation)

    def creation(self):
        columns = "".join(f", {column}" for column in as_tuple(self.columns) if column)
        return [
            self.types,
            f"CREATE TABLE items (id int {self.key}, label text, amount int DEFAULT 50, spare int, seen int DEFAULT 0{columns}) {self.layout}",
            "INSERT INTO items (id, label, amount, spare) SELECT n, 'item ' || n, n * 10, n FROM generate_series(1, 4) n",
            "CREATE TABLE journal (note text)",
            self.setup,
        ]


def set_row(assignment):
    """A write that changes row 1 and adds a row."""
    return NEW_ROW, f"UPDATE items SET {assignment} WHERE id IN (1, 20)"
