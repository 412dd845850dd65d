"""Tools that deploy, revert or read a schema, and services that migrate their own at startup."""

import json

from tests.lab import JAVA

from .application import PROGRAMS
from .migration_scenarios import LIBRARY, RELATIONS, write
from .scenarios import library


def graphile_migrate(app):
    app.server.psql("ALTER USER graphilemigrate CREATEDB")
    root = app.url().removesuffix(app.name) + "postgres"
    app.variables = {"SHADOW_DATABASE_URL": app.url(node=1) + "_shadow", "ROOT_DATABASE_URL": root}
    command = app.installed / "node_modules/.bin/graphile-migrate"
    write(app, {".gmrc": {}, "migrations/current.sql": LIBRARY})
    app.run(command, "commit", "--message=Library")
    write(app, {"migrations/current.sql": "ALTER TABLE books DROP IF EXISTS isbn; ALTER TABLE books ADD isbn text UNIQUE;"})
    app.run(command, "watch", "--once", node=1)
    app.run(command, "commit", "--message=ISBN", node=2)
    app.run(command, "status")
    app.sql("DELETE FROM authors")
    app.run(command, "reset", "--erase", node=1)
    assert app.sql("SELECT count(*), count(isbn), (SELECT count(*) FROM graphile_migrate.migrations) FROM books") == "2|0|2"


def jooq(app):
    app.sql(LIBRARY)
    configuration = f"""<configuration>
        <jdbc><url>{app.jdbc_url(1).replace("&", "&amp;")}</url></jdbc>
        <generator>
            <database><inputSchema>public</inputSchema></database>
            <target><packageName>library</packageName><directory>generated</directory></target>
        </generator>
    </configuration>"""
    write(app, {"jooq.xml": configuration})
    app.run(*JAVA, "org.jooq.codegen.GenerationTool", "jooq.xml")
    # The generator logs a failed catalog query, and continues.
    assert "Exception" not in app.log.read_text()
    assert "books_author_id_fkey" in (app.folder / "generated/library/Keys.java").read_text()
    assert "books_by_author" in (app.folder / "generated/library/Indexes.java").read_text()
    assert "books_title_check" in (app.folder / "generated/library/tables/Books.java").read_text()
    app.run("javac", "-J-XX:TieredStopAtLevel=1", "-d", "classes", PROGRAMS / "JooqLibrary.java", *app.folder.glob("generated/**/*.java"))
    app.run(*JAVA, "-cp", f"classes:{app.installed}/lib/*", "JooqLibrary", node=2)


def kysely(app):
    app.sql(LIBRARY)
    library("node", "kysely.cjs")(app)
    types = app.run(app.installed / "node_modules/.bin/kysely-codegen", "--dialect=postgres", "--print", node=2)
    for text in 'Genre = "novel" | "poetry"', "price: Numeric | null", "tags: string[] | null", "stars: Generated<number>", "novels: Novels":
        assert text in types, text


def mailman(app):
    def configure(node):
        settings = f"""[mailman]
layout: here
[database]
class: mailman.database.postgresql.PostgreSQLDatabase
url: {app.url("postgresql+psycopg2", node)}
[mta]
incoming: mailman.mta.null.NullMTA
"""
        write(app, {"mailman.cfg": settings})

    command = "mailman", "--config=mailman.cfg", "--run-as-root"
    configure(0)
    app.run(*command, "create", "--owner=dev@example.com", "garden@example.com")
    configure(1)
    write(app, {"first": "Ada <ada@example.com>\ngrace@example.com\n", "second": "ada@example.com\nedith@example.com\n"})
    app.run(*command, "addmembers", "--no-welcome-msg", "first", "garden@example.com")
    app.run(*command, "syncmembers", "--no-welcome-msg", "--no-goodbye-msg", "second", "garden@example.com")
    configure(2)
    assert app.run(*command, "members", "--email-only", "garden@example.com").split() == ["ada@example.com", "edith@example.com"]
    assert "garden.example.com" in app.run(*command, "findmember", "^edith")
    app.run(*command, "remove", "garden@example.com")
    assert app.sql("SELECT count(*) FROM member") == "0"


def node_pg_migrate(app):
    write(app, {"migrations/1700000000000_hotel.cjs": (PROGRAMS / "node-pg-migrate.cjs").read_text()})
    command = app.installed / "node_modules/.bin/node-pg-migrate"
    booking = "INSERT INTO hotel.bookings (room, guest, nights) VALUES (1, 'Ada', '[2026-03-0{}, 2026-03-0{})') ON CONFLICT DO NOTHING;"
    app.run(command, "up")
    app.sql(booking.format(1, 4) + booking.format(3, 5) + booking.format(4, 6))
    assert app.sql("SELECT string_agg(length || ' ' || state, ',' ORDER BY id) FROM hotel.stays") == "3 held,2 held"
    app.run(command, "redo", node=1)
    assert app.sql("SELECT count(*) FROM hotel.stays") == "0"
    app.run(command, "down", node=2)
    assert app.sql("SELECT to_regnamespace('hotel') IS NULL, count(*) FROM pgmigrations") == "t|0"


def optuna(app):
    for node, step in enumerate(["migrate", "use"]):
        app.run("python", PROGRAMS / "optuna_study.py", app.url("postgresql+psycopg2", node), step)
    storage = f"--storage={app.url('postgresql+psycopg2', 2)}"
    app.run("optuna", "storage", "upgrade", storage)
    assert json.loads(app.run("optuna", "studies", storage, "--format=json"))[0]["n_trials"] == 12
    app.run("optuna", "delete-study", "--study-name=parabola", storage)
    assert app.sql("SELECT count(*) FROM trials") == "0"


def peewee(app):
    app.sql(LIBRARY)
    library("python", "peewee_notes.py")(app)
    models = app.run("python", "-m", "pwiz", "--engine=postgresql", "--views", "peewee", node=2)
    for text in "class Novels(", "model=Authors", "(('author', 'changed'), False)", "stars = IntegerField(", "unique=True":
        assert text in models, text


def sqitch(app):
    def run(*arguments, node=0):
        return app.run("sqitch", *arguments, node=node)

    app.variables = {"SQITCH_FULLNAME": "Dev", "SQITCH_EMAIL": "dev@example.com"}
    run("init", "library", "--engine=pg", "--target=db:pg:sqitch")
    run("add", "books", "--note=Add books")
    run("tag", "v1", "--note=First release")
    run("add", "isbn", "--requires=books", "--note=Add the ISBN")
    scripts = {
        "deploy/books": LIBRARY,
        "verify/books": "SELECT 1 / count(*) FROM novels; SELECT has_function_privilege('discounted(numeric, int)', 'execute');",
        "revert/books": "DROP TABLE books, authors CASCADE; DROP FUNCTION discounted, touch; DROP TYPE genre, price; DROP SEQUENCE shelves;",
        "deploy/isbn": "ALTER TABLE books ADD isbn text UNIQUE;",
        "verify/isbn": "SELECT isbn FROM books WHERE false;",
        "revert/isbn": "ALTER TABLE books DROP isbn;",
    }
    write(app, {f"{name}.sql": f"BEGIN; {text} COMMIT;" for name, text in scripts.items()})
    run("deploy", "--verify")
    assert "Nothing to deploy" in run("status", "--show-changes", "--show-tags", node=1)
    run("rebase", "-y", "--onto=@v1", node=1)
    assert "Verify successful" in run("verify", node=2)
    assert "Check successful" in run("check", node=2)
    assert run("log", "--format=format:%e", "--no-headers", "--change-pattern=^is").split() == ["deploy", "revert", "deploy"]
    run("revert", "-y", node=2)
    assert app.sql(RELATIONS) == "0"


SCENARIOS = {
    "graphile-migrate": graphile_migrate,
    "jooq": jooq,
    "kysely": kysely,
    "langgraph": library("python", "langgraph_threads.py"),
    "mailman": mailman,
    "node-pg-migrate": node_pg_migrate,
    "optuna": optuna,
    "peewee": peewee,
    "sequel": library("ruby", "sequel_rooms.rb"),
    "sqitch": sqitch,
}
