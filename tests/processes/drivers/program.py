"""What programs in Python do with a database: psycopg, asyncpg and SQLAlchemy."""

import asyncio
import datetime
import decimal
import sys
import uuid

import asyncpg
import psycopg
import sqlalchemy as sa
from psycopg.types.json import Jsonb

host, port = sys.argv[1].rsplit(":", 1)
UTC = datetime.timezone.utc
ROW = (
    1,
    datetime.date(2024, 2, 29),
    datetime.datetime(2024, 1, 1, tzinfo=UTC),
    decimal.Decimal("1.2300"),
    uuid.UUID(int=5),
    [1, 2, None],
    "ä'",
    datetime.timedelta(days=3, seconds=5),
    b"\x00\xff",
)


def with_psycopg():
    with psycopg.connect(host=host, port=port, user="ada", dbname="trandb") as db:
        db.execute("CREATE TABLE p (id int PRIMARY KEY, d date, at timestamptz, n numeric, u uuid, a int[], t text, i interval, b bytea)")
        db.execute("INSERT INTO p VALUES (%s, %s, %s, %s, %s, %s, %s, %s, %s)", ROW)
        for binary in (False, True):
            with db.cursor(binary=binary) as cursor:
                assert cursor.execute("SELECT * FROM p WHERE id = %s", (1,)).fetchone() == ROW
        assert db.execute("SELECT %s->'a'->>1", (Jsonb({"a": [1, "é"]}),)).fetchone() == ("é",)
        with db.cursor() as cursor:
            cursor.executemany("INSERT INTO p (id, t) VALUES (%s, %s)", [(i, str(i)) for i in range(2, 500)])
            with cursor.copy("COPY p (id, t) FROM STDIN") as copy:
                for i in range(500, 1000):
                    copy.write_row((i, "x"))
            with cursor.copy("COPY (SELECT id FROM p ORDER BY id) TO STDOUT") as copy:
                assert len(list(copy.rows())) == 999
        with db.pipeline():
            for i in range(10):
                db.execute("UPDATE p SET t = 'y' WHERE id = %s", (i,))
    with psycopg.connect(host=host, port=port, user="ada", dbname="trandb") as db:
        cursor = db.cursor("on-the-server")
        cursor.execute("SELECT id FROM p ORDER BY id")
        assert len(cursor.fetchmany(10)) == 10
        try:
            db.execute("INSERT INTO p (id) VALUES (1)")
            raise AssertionError("1 is there")
        except psycopg.errors.UniqueViolation as error:
            assert error.diag.constraint_name == "p_pkey"


async def with_asyncpg():
    db = await asyncpg.connect(host=host, port=port, user="ada", database="trandb")
    assert (await db.fetchrow("SELECT * FROM p WHERE id = $1", 1))["n"] == decimal.Decimal("1.23")
    async with db.transaction(isolation="serializable"):
        await db.execute("UPDATE p SET t = $1 WHERE id = $2", "q", 1)
        assert len([row async for row in db.cursor("SELECT id FROM p")]) == 999
    await db.copy_records_to_table("p", records=[(5000, "r")], columns=["id", "t"])
    try:
        await asyncio.wait_for(db.fetch("SELECT count(*) FROM p a, p b, p c"), 0.5)
        raise AssertionError("that takes longer")
    except asyncio.TimeoutError:
        assert await db.fetchval("SELECT 5") == 5
    await db.close()


def with_sqlalchemy():
    engine = sa.create_engine(f"postgresql+psycopg://ada@{host}:{port}/trandb")
    tables = sa.MetaData()
    people = sa.Table(
        "people",
        tables,
        sa.Column("id", sa.Integer, primary_key=True),
        sa.Column("name", sa.String(50), unique=True, nullable=False),
        sa.Column("born", sa.DateTime(timezone=True), server_default=sa.func.now()),
    )
    pets = sa.Table(
        "pets",
        tables,
        sa.Column("id", sa.Integer, primary_key=True),
        sa.Column("owner", sa.ForeignKey("people.id", ondelete="CASCADE"), index=True),
    )
    tables.create_all(engine)
    with engine.begin() as db:
        db.execute(people.insert(), [{"name": "a"}, {"name": "b"}])
        db.execute(pets.insert(), [{"owner": 1}])
        count = sa.select(people.c.name, sa.func.count(pets.c.id)).select_from(people.outerjoin(pets))
        assert db.execute(count.group_by(people.c.name).order_by(people.c.name)).all() == [("a", 1), ("b", 0)]
    found = sa.inspect(engine)
    assert found.get_pk_constraint("people")["constrained_columns"] == ["id"]
    assert found.get_foreign_keys("pets")[0]["referred_table"] == "people"
    assert found.get_indexes("pets")[0]["column_names"] == ["owner"]
    again = sa.MetaData()
    again.reflect(engine)
    assert sorted(again.tables) == ["p", "people", "pets"]


with_psycopg()
asyncio.run(with_asyncpg())
with_sqlalchemy()
