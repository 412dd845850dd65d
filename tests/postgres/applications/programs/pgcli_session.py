"""Runs pgcli's completion and commands without a terminal."""

import os

from pgcli.completion_refresher import CompletionRefresher
from pgcli.pgcompleter import PGCompleter
from pgcli.pgexecute import PGExecute
from pgspecial.main import PGSpecial
from prompt_toolkit.document import Document

executor, completer = PGExecute(dsn=os.environ["DATABASE_URL"]), PGCompleter()
for refresh in CompletionRefresher.refreshers.values():
    refresh(completer, executor)
for typed, wanted in ("SELECT * FROM books JOIN ", "authors ON authors.id = books.author_id"), ("SELECT disc", "discounted("), ("SELECT 1::ge", "genre"):
    assert any(found.text.startswith(wanted) for found in completer.get_completions(Document(typed), None)), typed

COMMANDS = {
    r"\d+ books": "touched",
    r"\d+ novels": "WHERE",
    r"\d shelves": "last_value",
    r"\dt+": "Books in print",
    r"\di": "books_by_author",
    r"\df+": "discounted",
    r"\dT+": "poetry",
    r"\dD": "price",
    r"\dn+": "public",
    r"\du": "pgcli",
    r"\dp": "authors",
    r"\dx": "plpgsql",
    r"\l": "pgcli",
    r"\sf touch": "RETURN NEW",
    "SELECT title FROM novels": "Emma",
}
for command, wanted in COMMANDS.items():
    output = str([(list(rows or []), status) for _, rows, _, status, *_ in executor.run(command, PGSpecial())])
    assert wanted in output, (command, output)
