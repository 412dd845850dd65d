"""Change data capture with Debezium's embedded engine."""

from tests.lab import JAVA, eventually

from .application import PROGRAMS


def debezium(app):
    program = *JAVA, PROGRAMS / "DebeziumEvents.java"
    app.server.psql("ALTER ROLE debezium REPLICATION")
    app.sql("""
        CREATE TYPE size AS ENUM ('small', 'large');
        CREATE TABLE items (id int PRIMARY KEY, name text, price numeric(6, 2), size size, tags text[]);
        CREATE TABLE notes (body text);
        ALTER TABLE notes REPLICA IDENTITY FULL;
        INSERT INTO items VALUES (1, 'nail', 0.5, 'small', '{a,b}')""")

    events = app.folder / "events"
    with open(events, "w") as output:
        engine = app.start(*program, "name=n5", stdout=output)
    eventually("the snapshot", lambda: events.read_text() or engine.poll() is not None)
    app.sql("UPDATE items SET price = 2, size = 'large'")
    app.sql("DELETE FROM items")
    app.sql("INSERT INTO items VALUES (2, 'outbox'); DELETE FROM items")
    app.sql("INSERT INTO notes VALUES ('a')")
    app.sql("ALTER TABLE notes ADD stars int; UPDATE notes SET stars = 5")
    app.sql("TRUNCATE notes")
    app.sql("INSERT INTO items SELECT n, 'n' || n FROM generate_series(1, 9) n")
    assert engine.wait(timeout=300) == 0

    inserts = [f"c null {{id={n},name=n{n}}}" for n in range(1, 10)]
    assert events.read_text().splitlines() == [
        "r null {id=1,name=nail,price=0.50,size=small,tags=[a, b]}",
        "u null {id=1,name=nail,price=2.00,size=large,tags=[a, b]}",
        "d {id=1} null",
        "c null {id=2,name=outbox}",
        "d {id=2} null",
        "c null {body=a}",
        "u {body=a} {body=a,stars=5}",
        "t null null",
        *inserts[:5],
    ], events.read_text()

    # It has stopped within a transaction. On another node it may repeat events of that one, but must lose none.
    app.sql("INSERT INTO notes VALUES ('last')")
    with app.server.without_node(0):
        *resumed, last = app.run(*program, "last", node=1).splitlines()
    assert len(resumed) >= 4 and resumed == inserts[-len(resumed) :] and last == "c null {body=last}", resumed


SCENARIOS = {"debezium": debezium}
