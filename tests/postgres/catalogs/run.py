"""Compares the system catalogs with those of PostgreSQL 15. UPDATE_SIGNATURES=1 rewrites the lists of built-in functions, operators and settings."""

import os
import re
from pathlib import Path

from tests.lab import PASSWORD, main

from . import lists, settings, signatures
from .compare import Model, Snapshot, row_differences, shape_differences, shapes

HERE = Path(__file__).resolve().parent

# The state that pg_cursors, pg_prepared_statements and pg_settings show.
SESSION = [
    "PREPARE lookup (integer, shop.code) AS SELECT $1, $2",
    "DECLARE held SCROLL CURSOR WITH HOLD FOR SELECT 1",
    "SET work_mem = '8MB'",
    "SET lock_timeout = '1min'",
]


def owned_database(server, name):
    server.admin.sql(f"CREATE USER {name} PASSWORD '{PASSWORD}'")
    return server.create_database(name, f"OWNER {name} TEMPLATE template0 LOCALE 'C'").as_user(name)


def differences(postgres, trandb):
    with postgres.connect() as expected, trandb.connect() as actual:
        model = Model(expected)
        readable = {name for name in model.types if expected.execute("SELECT has_table_privilege(%s, 'SELECT')", [name], prepare=False).fetchone()[0]}
        assert not actual.execute("SELECT oid FROM pg_class GROUP BY oid HAVING count(*) > 1").fetchall(), "two relations share an OID"
        yield from shape_differences(shapes(expected), shapes(actual))

        def snapshot(database, owner):
            with database.as_user("admin").connect() as admin:
                return Snapshot(model, lambda relation: owner if relation in readable else admin)

        empty = snapshot(postgres, expected), snapshot(trandb, actual)
        for connection in expected, actual:
            for statement in [(HERE / "schema.sql").read_text(), *SESSION]:
                connection.execute(statement)
        yield from row_differences(snapshot(postgres, expected), snapshot(trandb, actual), empty)
        with postgres.as_user("admin").connect() as reference, trandb.as_user("admin").connect() as admin:
            yield from lists.differences(reference, admin)


def unexplained(found):
    """Returns the differences that differences.txt does not list, and its patterns that match none."""
    lines = (HERE / "differences.txt").read_text().splitlines()
    patterns = [re.compile(line) for line in lines if line and not line.startswith("#")]
    matches = {line: next((pattern for pattern in patterns if pattern.search(line)), None) for line in found}
    used = set(matches.values())
    return [line for line in found if not matches[line]] + [f"unused: {pattern.pattern}" for pattern in patterns if pattern not in used]


def relations_match_postgres(lab):
    problems = unexplained(list(differences(owned_database(lab.postgres, "wide"), owned_database(lab.cluster, "wide"))))
    assert not problems, "\n".join(problems)


def signatures_are_current(lab):
    with lab.postgres.admin.connect() as postgres, lab.cluster.create_database("signatures").connect() as trandb:
        problems = list(signatures.check(postgres, trandb, "UPDATE_SIGNATURES" in os.environ))
    assert not problems, "\n".join(problems)


def settings_are_current(lab):
    with lab.postgres.admin.connect() as admin, owned_database(lab.postgres, "plain").connect() as plain:
        text = settings.text(admin, plain)
    if "UPDATE_SIGNATURES" in os.environ:
        settings.FILE.write_text(text)
    outdated = set(text.splitlines()) ^ set(settings.FILE.read_text().splitlines())
    assert not outdated, "\n".join(sorted(outdated))


def statistics_cover_all_nodes(lab):
    database = owned_database(lab.cluster, "counted")
    nodes = [database.through(node) for node in lab.cluster.running()]

    def total(columns, view):
        return list(nodes[0].sql(f"SELECT {columns} FROM {view}")[0])

    database.sql("CREATE TABLE t (id int PRIMARY KEY, v int UNIQUE, w int)")
    nodes[-1].sql("INSERT INTO t SELECT n, n, n FROM generate_series(1, 3000) n", "UPDATE t SET w = 0 WHERE id = 1", "SELECT w FROM t WHERE v = 2")
    nodes[0].sql("DELETE FROM t WHERE w > 2990", "SELECT sum(w) FROM t", "SELECT w FROM t WHERE id = 3")
    assert total("n_tup_ins, n_tup_upd, n_tup_del, seq_scan, idx_scan", "pg_stat_user_tables") == [3000, 1, 10, 2, 3]
    assert [node.sql("SELECT n_tup_ins, idx_scan FROM pg_stat_user_tables") for node in nodes] == [[(3000, 3)]] * len(nodes)
    assert total("idx_scan, pg_stat_get_numscans(indexrelid)", "pg_stat_user_indexes WHERE indexrelname = 't_v_key'") == [1, 1]

    own = "pg_stat_database WHERE datname = current_database()"
    assert total("tup_inserted, tup_updated, tup_deleted", own) == [3000, 1, 10]
    before = total("xact_commit, xact_rollback, sessions", own)
    database.fails("22012", "BEGIN", "DELETE FROM t WHERE id = 1", "ROLLBACK", "SELECT 1 / w FROM t WHERE id = 1")
    assert all(new > old for old, new in zip(before, total("xact_commit, xact_rollback, sessions", own), strict=True))

    database.fails("42501", "SELECT pg_stat_reset()")
    nodes[1].as_user("admin").sql("SELECT pg_stat_reset()")
    assert total("stats_reset IS NOT NULL, numbackends > 0", own) == [True, True]
    assert total("n_tup_ins", "pg_stat_user_tables") == total("tup_inserted", own) == [0]


if __name__ == "__main__":
    main([relations_match_postgres, signatures_are_current, settings_are_current, statistics_cover_all_nodes])
