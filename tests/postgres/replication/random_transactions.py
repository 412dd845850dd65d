"""Random transactions give the same pgoutput messages as in PostgreSQL. SEEDS=a..b selects the seeds, and ROUND=1 shows which transaction differs."""

import itertools
import os
import random
import struct

import psycopg

from tests.lab import main

from .publications import Pair, create_slot

TRANSACTIONS = 40
# Transactions that are decoded together.
ROUND = int(os.environ.get("ROUND", "20"))
SCHEMA = """
    CREATE TABLE keyed (id int PRIMARY KEY, rank int UNIQUE, body text, extra int);
    CREATE TABLE ordered (id int PRIMARY KEY, rank int, body text, extra int);
    CREATE TABLE indexed (id int NOT NULL UNIQUE, rank int, body text, extra int);
    CREATE TABLE bag (id int UNIQUE, rank int, body text, extra int);
    CREATE TABLE child (id int PRIMARY KEY REFERENCES keyed ON UPDATE CASCADE ON DELETE CASCADE, rank int, body text, extra int);
    CREATE TABLE tree (id int PRIMARY KEY, rank int, body text, extra int) PARTITION BY RANGE (id);
    CREATE TABLE low PARTITION OF tree FOR VALUES FROM (MINVALUE) TO (4);
    CREATE TABLE high (extra int, body text, rank int, id int PRIMARY KEY);
    ALTER TABLE tree ATTACH PARTITION high FOR VALUES FROM (4) TO (MAXVALUE);
    ALTER TABLE indexed REPLICA IDENTITY USING INDEX indexed_id_key;
    ALTER TABLE bag REPLICA IDENTITY FULL;
    CREATE TABLE audit (note text);
    CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO audit VALUES (TG_WHEN || TG_OP); RETURN coalesce(NEW, OLD); END $$;
    CREATE TRIGGER early BEFORE INSERT OR UPDATE OR DELETE ON indexed FOR EACH ROW EXECUTE FUNCTION note();
    CREATE TRIGGER late AFTER INSERT OR UPDATE OR DELETE ON indexed FOR EACH ROW EXECUTE FUNCTION note();
    CREATE PUBLICATION everything FOR ALL TABLES;
    CREATE PUBLICATION roots FOR ALL TABLES WITH (publish_via_partition_root);
    CREATE PUBLICATION inserts FOR TABLES IN SCHEMA public WITH (publish = 'insert');
    CREATE PUBLICATION removals FOR ALL TABLES WITH (publish = 'delete, truncate');
    CREATE PUBLICATION filtered FOR TABLE keyed WHERE (id % 2 = 0), bag WHERE (rank > 3), tree WHERE (id > 1) WITH (publish_via_partition_root);
    CREATE PUBLICATION narrow FOR TABLE ordered (id, rank), indexed (id, body);
    CREATE PUBLICATION changing FOR TABLE keyed"""
TABLES = ["keyed", "keyed", "ordered", "indexed", "bag", "child", "tree"]
CONSUMERS = ["everything", "roots", "inserts", "removals", "filtered", "narrow", "changing", "changing, filtered"]
LARGE = "(SELECT string_agg(md5((n + {})::text), '') FROM generate_series(1, 900) n)"


def row_change(dice):
    table, (one, other, rank) = dice.choice(TABLES), dice.choices(range(8), k=3)
    body = dice.choice(["NULL", f"'{rank}'", f"'{rank}'", LARGE.format(rank)])
    insert = f"INSERT INTO {table} (id, rank, body) VALUES ({one}, {rank}, {body})"
    # A statement's rows have no defined order, so all but inserts change one row.
    return dice.choice(
        [
            insert,
            f"{insert}, ({other}, NULL, NULL) ON CONFLICT DO NOTHING",
            f"{insert} ON CONFLICT (id) DO UPDATE SET body = excluded.body",
            f"UPDATE {table} SET rank = {rank} WHERE id = {one}",
            f"UPDATE {table} SET body = {body} WHERE id = {one}",
            f"UPDATE {table} SET id = {other} WHERE id = {one}",
            f"DELETE FROM {table} WHERE id = {one}",
            f"MERGE INTO {table} USING (SELECT {one}) s (k) ON id = k WHEN MATCHED THEN DELETE WHEN NOT MATCHED THEN INSERT (id) VALUES (k)",
        ]
    )


def other_change(dice):
    table, number = dice.choice(TABLES), dice.randrange(100)
    return dice.choice(
        [
            f"TRUNCATE {table} {dice.choice(['', 'CASCADE', 'RESTART IDENTITY CASCADE'])}",
            "TRUNCATE low, audit",
            f"ALTER TABLE {table} ADD extra int DEFAULT {number}",
            f"ALTER TABLE {table} DROP extra",
            f"ALTER TABLE {table} ALTER extra TYPE {dice.choice(['text', 'numeric'])} USING {number}",
            f"ALTER TABLE child REPLICA IDENTITY {dice.choice(['FULL', 'DEFAULT'])}",
            f"ALTER PUBLICATION changing {dice.choice(['ADD', 'DROP', 'SET'])} TABLE {dice.choice(['keyed', 'bag', 'child'])}",
            f"ALTER PUBLICATION changing SET (publish = '{dice.choice(['insert, update, delete, truncate', 'update', 'insert, delete'])}')",
            f"CREATE TABLE brief AS SELECT generate_series(1, {number * 20}) AS n",
            f"INSERT INTO brief VALUES ({number})",
            "DROP TABLE brief",
            f"SELECT pg_logical_emit_message({dice.choice(['true', 'false'])}, 'prefix', '{number}')",
            *["SAVEPOINT s", "ROLLBACK TO s"] * 2,
        ]
    )


def run_transaction(dice, ours, theirs):
    history = []
    for connection in ours, theirs:
        connection.execute("BEGIN; SAVEPOINT s")
    for _ in range(dice.choice([1, 3, 20])):
        statement = row_change(dice) if dice.random() < 0.8 else other_change(dice)
        is_tried = not statement.endswith(" s")
        try:
            theirs.execute("SAVEPOINT trial" if is_tried else "")
            expected = theirs.execute(statement).statusmessage
            theirs.execute("RELEASE trial" if is_tried else "")
        except psycopg.Error:
            theirs.execute("ROLLBACK TO trial; RELEASE trial")
            continue
        if "emit_message" in statement:
            # A message has the LSN of the next record. If that is a change of another subtransaction, PostgreSQL may swap the two.
            theirs.execute("SELECT pg_logical_emit_message(false, 'spacer', '')")
        history.append(statement)
        assert ours.execute(statement).statusmessage == expected, history
    end = "ROLLBACK" if dice.random() < 0.1 else "COMMIT"
    for connection in ours, theirs:
        connection.execute(end)
    return [*history, end]


def tuples(data):
    """Each tuple's letter and its columns. Ellipsis stands for an unchanged large value."""
    found = []
    while data:
        found.append(data[:1])
        (count,), data = struct.unpack_from("!h", data, 1), data[3:]
        for _ in range(count):
            length = 5 + int.from_bytes(data[1:5]) if data[0] in b"tb" else 1
            found.append(... if data[:1] == b"u" else data[:length])
            data = data[length:]
    return found


def parsed(messages):
    """The messages without LSNs, times and OIDs, each as a list. A change has its table's description instead."""
    relations = {}
    for data in messages:
        kind = data[:1]
        if kind == b"R":
            relations[data[1:5]] = data[5:]
        elif kind == b"T":
            yield [data[:6], *(relations[data[at : at + 4]] for at in range(6, len(data), 4))]
        elif kind in b"IUD":
            yield [kind, relations[data[1:5]], *tuples(data[5:])]
        elif not data[10:].startswith(b"spacer"):
            yield [data[:2], data[10:]] if kind == b"M" else [kind]


def compare(pair, publications, binary, history):
    options = f"'proto_version', '1', 'publication_names', '{publications}', 'binary', '{binary}', 'messages', 'true'"
    query = f"SELECT lsn - '0/0', data FROM pg_logical_slot_peek_binary_changes('{pair.name}', NULL, NULL, {options})"
    ours, theirs = pair.source.through(-1).sql(query), pair.target.sql(query)
    found, expected = (list(parsed(data for _, data in rows)) for rows in (ours, theirs))
    assert expected or publications != "everything"
    for number, (one, other) in enumerate(itertools.zip_longest(found, expected, fillvalue=[])):
        is_same = len(one) == len(other) and all(right is ... or left == right for left, right in zip(one, other, strict=True))
        assert is_same, (pair.name, publications, number, [str(part)[:90] for part in one], [str(part)[:90] for part in other], history)

    # One client has run the transactions one after another.
    lsns = [lsn for lsn, data in ours if data[0] in b"IUDTMC"]
    assert all(one < other for one, other in itertools.pairwise(lsns)), (pair.name, publications)


def messages_equal_those_of_postgres(lab):
    first, end = map(int, os.environ.get("SEEDS", "1..21").split(".."))
    for seed in range(first, end):
        dice, pair, history = random.Random(seed), Pair(lab, f"random{seed}", ""), []
        pair.target.sql(SCHEMA)
        pair.source.sql(SCHEMA.replace("ordered (id int PRIMARY KEY, rank int, body text, extra int)", "ordered (LIKE keyed, PRIMARY KEY (id)) WITH (placement = range)"))
        pair.both(create_slot(pair.name))
        with pair.source.through(seed % lab.size).connect() as ours, pair.target.connect() as theirs:
            ours.prepare_threshold = theirs.prepare_threshold = None
            for number in range(TRANSACTIONS):
                history.append(run_transaction(dice, ours, theirs))
                if number % ROUND == ROUND - 1:
                    # PostgreSQL decodes a message outside of a transaction only after the next flush.
                    pair.both("INSERT INTO audit VALUES ('flushed')")
                    for publications in CONSUMERS:
                        compare(pair, publications, seed % 2 == 0, history[-ROUND:])
                    pair.both(f"SELECT pg_replication_slot_advance('{pair.name}', pg_current_wal_lsn())")
        pair.both(f"SELECT pg_drop_replication_slot('{pair.name}')")


if __name__ == "__main__":
    main([messages_equal_those_of_postgres])
