"""Jobs of applications and migrations, each with a size parameter. The last statement of a job returns a result to compare."""

from collections.abc import Callable
from typing import NamedTuple

Script = Callable[[int], list[str]]


class Job(NamedTuple):
    size: int
    setup: Script
    work: Script


def once(*statements: str) -> Script:
    """Each statement once, with the size in place of `{n}`."""
    return lambda size: [statement.replace("{n}", str(size)) for statement in statements]


def repeat(*statements: str) -> Script:
    """The statements for each `{i}` from 1 to the size."""
    return lambda size: [statement.replace("{i}", str(i)) for i in range(1, size + 1) for statement in statements]


def chain(*scripts: Script) -> Script:
    return lambda size: [statement for script in scripts for statement in script(size)]


NOTHING = once()
ORDERS = once(
    "CREATE TABLE orders (id int PRIMARY KEY, customer int, total numeric(10, 2), note text)",
    "INSERT INTO orders SELECT g, g % 500, g % 977, md5(g::text) FROM generate_series(1, {n}) g",
    "ANALYZE orders",
)
CHANGES = once(
    "CREATE TABLE changes (id int PRIMARY KEY, total numeric(10, 2))",
    "INSERT INTO changes SELECT 2 * g, g % 31 FROM generate_series(1, {n}) g",
    "ANALYZE changes",
)
TOTAL = once("SELECT count(*), sum(total) FROM orders")
TABLES = chain(
    once("CREATE SCHEMA app", "CREATE TABLE app.owners (id int PRIMARY KEY)"),
    repeat("CREATE TABLE app.t{i} (id serial PRIMARY KEY, name text UNIQUE, owner int REFERENCES app.owners)"),
)
TABLE_COUNT = once("SELECT count(*) FROM pg_tables WHERE schemaname = 'app'")

JOBS = {
    # Migrations of data
    "backfill-column": Job(
        20_000,
        ORDERS,
        chain(
            once(
                "ALTER TABLE orders ADD code text",
                "UPDATE orders SET code = left(note, 8)",
                "ALTER TABLE orders ALTER code SET NOT NULL",
            ),
            TOTAL,
        ),
    ),
    "widen-key": Job(20_000, ORDERS, chain(once("ALTER TABLE orders ALTER id TYPE bigint"), TOTAL)),
    "add-unique": Job(20_000, ORDERS, chain(once("ALTER TABLE orders ADD UNIQUE (note)"), TOTAL)),
    "add-check": Job(50_000, ORDERS, chain(once("ALTER TABLE orders ADD CHECK (total >= 0)"), TOTAL)),
    "copy-table": Job(
        20_000,
        ORDERS,
        once("CREATE TABLE copy (LIKE orders INCLUDING ALL)", "INSERT INTO copy SELECT * FROM orders"),
    ),
    "deduplicate": Job(
        20_000,
        ORDERS,
        once("DELETE FROM orders WHERE id NOT IN (SELECT min(id) FROM orders GROUP BY id / 2)"),
    ),
    # Batch jobs
    "update-from": Job(
        20_000,
        chain(ORDERS, CHANGES),
        chain(once("UPDATE orders o SET total = c.total FROM changes c WHERE c.id = o.id"), TOTAL),
    ),
    "merge": Job(
        10_000,
        chain(ORDERS, CHANGES),
        chain(
            once(
                "MERGE INTO orders o USING changes c ON c.id = o.id WHEN MATCHED THEN UPDATE SET total = c.total "
                "WHEN NOT MATCHED THEN INSERT (id, total) VALUES (c.id, c.total)"
            ),
            TOTAL,
        ),
    ),
    "archive": Job(
        20_000,
        chain(ORDERS, once("CREATE TABLE archive (LIKE orders INCLUDING ALL)")),
        once("WITH moved AS (DELETE FROM orders WHERE id % 2 = 0 RETURNING *) INSERT INTO archive SELECT * FROM moved"),
    ),
    "purge-in-batches": Job(
        100,
        lambda size: ORDERS(100 * size),
        chain(repeat("DELETE FROM orders WHERE id IN (SELECT id FROM orders ORDER BY id LIMIT 100)"), TOTAL),
    ),
    "drain-queue": Job(
        500,
        ORDERS,
        repeat("DELETE FROM orders WHERE id = (SELECT id FROM orders ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED)"),
    ),
    "refresh-view": Job(
        20_000,
        chain(
            ORDERS,
            once(
                "CREATE MATERIALIZED VIEW totals AS SELECT id, 2 * total AS total FROM orders",
                "CREATE UNIQUE INDEX ON totals (id)",
                "UPDATE orders SET total = 0 WHERE id % 100 = 0",
            ),
        ),
        once("REFRESH MATERIALIZED VIEW CONCURRENTLY totals", "SELECT sum(total) FROM totals"),
    ),
    "deferred-references": Job(
        10_000,
        once(
            "CREATE TABLE parents (id int PRIMARY KEY)",
            "CREATE TABLE children (id int PRIMARY KEY, parent int REFERENCES parents DEFERRABLE INITIALLY DEFERRED)",
        ),
        once(
            "BEGIN",
            "INSERT INTO children SELECT g, g FROM generate_series(1, {n}) g",
            "INSERT INTO parents SELECT g FROM generate_series(1, {n}) g",
            "COMMIT",
        ),
    ),
    # What ORMs send
    "long-values-list": Job(
        3000,
        once("CREATE TABLE tags (id serial PRIMARY KEY, name text UNIQUE)"),
        lambda size: ["INSERT INTO tags (name) VALUES " + ", ".join(f"('tag {i}')" for i in range(size))],
    ),
    "long-in-list": Job(
        3000,
        ORDERS,
        lambda size: [f"SELECT count(*) FROM orders WHERE customer IN ({', '.join(map(str, range(1, 2 * size, 2)))})"],
    ),
    "fixtures-in-one-transaction": Job(
        500,
        once("CREATE TABLE items (id int PRIMARY KEY, position int)", "CREATE INDEX ON items (position)"),
        chain(
            once("BEGIN"),
            repeat("INSERT INTO items SELECT {i}, coalesce(max(position), 0) + 1 FROM items"),
            once("COMMIT", "SELECT sum(position) FROM items"),
        ),
    ),
    "list-columns": Job(
        40,
        TABLES,
        repeat(
            "SELECT column_name, data_type FROM information_schema.columns "
            "WHERE table_schema = 'app' AND table_name = 't{i}' ORDER BY ordinal_position"
        ),
    ),
    # Functions
    "loop-with-exception-block": Job(
        2000,
        once("CREATE TABLE seen (id int PRIMARY KEY)"),
        once(
            "DO $$ BEGIN FOR i IN 1..{n} LOOP BEGIN INSERT INTO seen VALUES (i / 2); "
            "EXCEPTION WHEN unique_violation THEN NULL; END; END LOOP; END $$",
            "SELECT count(*) FROM seen",
        ),
    ),
    "loop-over-rows": Job(
        3000,
        ORDERS,
        chain(
            once(
                "DO $$ DECLARE r record; BEGIN FOR r IN SELECT * FROM orders LOOP "
                "UPDATE orders SET total = r.total + 1 WHERE id = r.id; END LOOP; END $$"
            ),
            TOTAL,
        ),
    ),
    "aggregate-and-expand-json": Job(
        10_000,
        ORDERS,
        once(
            "SELECT sum((e ->> 'total')::numeric) "
            "FROM (SELECT jsonb_agg(o) AS list FROM orders o) s, jsonb_array_elements(list) e"
        ),
    ),
    "join-on-rows": Job(
        3000,
        ORDERS,
        once("SELECT count(*) FROM (SELECT o FROM orders o) a JOIN (SELECT o FROM orders o) b ON a.o = b.o"),
    ),
    # Schemas
    "schema-per-tenant": Job(
        40,
        NOTHING,
        repeat(
            "CREATE SCHEMA tenant{i}",
            "CREATE TYPE tenant{i}.state AS ENUM ('open', 'closed')",
            "CREATE TABLE tenant{i}.tickets (id serial PRIMARY KEY, state tenant{i}.state)",
            "CREATE VIEW tenant{i}.open AS SELECT * FROM tenant{i}.tickets WHERE state = 'open'",
        ),
    ),
    "alter-each-table": Job(40, TABLES, chain(repeat("ALTER TABLE app.t{i} ADD created timestamptz"), TABLE_COUNT)),
    "drop-schema": Job(40, TABLES, chain(once("DROP SCHEMA app CASCADE"), TABLE_COUNT)),
    "temporary-table-per-request": Job(
        60,
        NOTHING,
        repeat(
            "BEGIN",
            "CREATE TEMPORARY TABLE ids (id int) ON COMMIT DROP",
            "INSERT INTO ids VALUES ({i})",
            "COMMIT",
        ),
    ),
}
