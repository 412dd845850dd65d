"""Compares the generator's changes with the statement reference and with the parser's syntax tree."""

import re

from .changes import CHANGES
from .changes.change import as_tuple

# The statements of the reference that change no schema.
OTHER_STATEMENTS = {
    *("SELECT", "TABLE", "VALUES", "WITH", "INSERT", "UPDATE", "DELETE", "MERGE", "COPY", "CALL", "DO", "EXPLAIN"),
    *("BEGIN", "START TRANSACTION", "COMMIT", "END", "ROLLBACK", "ABORT", "SAVEPOINT", "RELEASE SAVEPOINT", "ROLLBACK TO SAVEPOINT", "LOCK"),
    *("DECLARE", "FETCH", "MOVE", "CLOSE", "PREPARE", "EXECUTE", "DEALLOCATE", "DISCARD", "LISTEN", "UNLISTEN", "NOTIFY"),
    *("SET", "RESET", "SHOW", "SET TRANSACTION", "SET CONSTRAINTS", "SET ROLE", "SET SESSION AUTHORIZATION"),
}
# The statements whose keywords are not adjacent.
PATTERNS = {"CREATE TABLE AS": r"CREATE TABLE \w+ AS", "SELECT INTO": r"SELECT .* INTO"}

# The variants of `Ddl` and of its parts that only hold another enum, whose variants are the kinds of change.
NESTED = {
    "Ddl.AlterTable": "AlterTableAction",
    "AlterTableAction.AlterColumn": "AlterColumn",
    "Ddl.AlterEnum": "AlterEnum",
    "Ddl.AlterDomain": "AlterDomain",
    "Ddl.AlterDatabase": "AlterDatabase",
    "Ddl.AlterFunction": "AlterFunction",
    "Ddl.AlterGraph": "AlterGraph",
    "AlterGraph.Alter": "AlterElement",
    "Ddl.Statistics": "StatisticsDdl",
    "StatisticsDdl.Alter": "AlterStatistics",
    "Ddl.Publication": "PublicationStatement",
    "PublicationStatement.Alter": "AlterPublication",
}


def missing_from_reference(reference):
    """The statements and options in the first column of the reference's tables that no change has."""
    names = [name for cell in re.findall(r"^\| (`[^|]*)\|", reference, re.MULTILINE) for name in re.findall(r"`([^`]+)`", cell)]
    assert "ALTER TABLE" in names and "placement" in names, "the reference has another layout"
    statements = [statement.replace("OR REPLACE ", "") for change in CHANGES for statement in as_tuple(change.statements)]

    def is_covered(name):
        pattern = rf"{PATTERNS.get(name, name)}\b" if name.isupper() else rf".*\b{re.escape(name)}\b"
        return any(re.match(pattern, statement) for statement in statements)

    return [name for name in names if name not in OTHER_STATEMENTS and not is_covered(name)]


def kinds_of(enum, source):
    body = re.search(rf"^pub enum {enum} \{{\n(.*?)^\}}", source, re.MULTILINE | re.DOTALL)
    assert body, f"the parser has no enum {enum}"
    for variant in re.findall(r"^    ([A-Z]\w*)", body[1], re.MULTILINE):
        kind = f"{enum}.{variant}"
        yield from kinds_of(NESTED[kind], source) if kind in NESTED else [kind]


def missing_from_parser(source):
    """The variants of `Ddl` and of its parts after which no change is named."""
    named = {".".join(change.name.split(".")[:2]) for change in CHANGES}
    return [kind for kind in kinds_of("Ddl", source) if kind not in named]
