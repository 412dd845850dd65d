"""Changes of views, sequences, types, routines, triggers, schemas and other objects around a table."""

from functools import partial

from .change import CHANGED_ROW, NEW_ROW, ROW, Change, set_row

ANNEX = "CREATE SCHEMA annex"

VIEW = "CREATE VIEW shown AS SELECT * FROM items WHERE id <> 4"
view = partial(Change, setup=VIEW, target="shown")
TOTALS = "CREATE MATERIALIZED VIEW totals AS SELECT id, amount FROM items"
materialized = partial(Change, setup=f"{TOTALS}; CREATE UNIQUE INDEX ON totals (id); UPDATE items SET amount = 45 WHERE id = 4", source="totals")

VIEWS = [
    Change("Ddl.CreateView", VIEW, "UPDATE shown SET label = 'shown' WHERE id = 1"),
    view("Ddl.CreateView.replace", "CREATE OR REPLACE VIEW shown AS SELECT *, 1 AS more FROM items", "UPDATE shown SET label = 'shown' WHERE id IN (1, 4)"),
    view("AlterTableAction.SetOptions.view", "ALTER VIEW shown SET (check_option = local)"),
    view("AlterColumn.SetDefault.view", "ALTER VIEW shown ALTER spare SET DEFAULT 9", (CHANGED_ROW, "INSERT INTO shown (id) VALUES (20)")),
    view("Ddl.Rename.view", "ALTER VIEW shown RENAME TO listed", "UPDATE listed SET label = 'listed' WHERE id = 1"),
    view("Ddl.Drop.view", "DROP VIEW shown"),
    view("AlterTableAction.RenameColumn.under_view", "ALTER TABLE items RENAME label TO title", "UPDATE items SET title = 'title' WHERE id = 1"),
    view("Ddl.Truncate.under_view", "TRUNCATE items", NEW_ROW),
    Change("Ddl.CreateTableAs.materialized", TOTALS),
    materialized("Ddl.Refresh", "REFRESH MATERIALIZED VIEW totals"),
    materialized("Ddl.Refresh.concurrently", "REFRESH MATERIALIZED VIEW CONCURRENTLY totals"),
    materialized("Ddl.Refresh.no_data", "REFRESH MATERIALIZED VIEW totals WITH NO DATA"),
    materialized("Ddl.Rename.materialized", "ALTER MATERIALIZED VIEW totals RENAME TO sums"),
    materialized("Ddl.Drop.materialized", "DROP MATERIALIZED VIEW totals"),
]

TICKETS = "CREATE SEQUENCE tickets START 1000000"
sequence = partial(Change, types=TICKETS, columns="ticket int DEFAULT nextval('tickets')")

SEQUENCES = [
    Change("Ddl.CreateSequence", TICKETS, set_row("spare = nextval('tickets')")),
    sequence("Ddl.AlterSequence", "ALTER SEQUENCE tickets RESTART WITH 2000000"),
    sequence("Ddl.AlterSequence.owned", "ALTER SEQUENCE tickets OWNED BY items.ticket"),
    sequence("Ddl.Rename.sequence", "ALTER SEQUENCE tickets RENAME TO numbers", set_row("spare = nextval('numbers')")),
    sequence("Ddl.Drop.sequence", "DROP SEQUENCE tickets CASCADE"),
]

STATE = "CREATE TYPE state AS ENUM ('open', 'done')"
enum = partial(
    Change,
    types=f"{STATE}; CREATE FUNCTION name_of(state) RETURNS text IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN $1::text; END'",
    columns="state state DEFAULT 'open'",
)
PAIR = "CREATE TYPE pair AS (x int, y int)"
composite = partial(Change, types=PAIR, columns="pair pair", setup="UPDATE items SET pair = (id, 0)")
SIZE = "CREATE DOMAIN size AS int DEFAULT 1"
domain = partial(Change, types=SIZE, columns="size size")
SMALL = "ALTER DOMAIN size ADD CONSTRAINT small CHECK (VALUE < 10)"
LARGE = "(id, label, size) VALUES (10, 'paused', 99)"
NO_SIZE = "(id, label, size) VALUES (10, 'paused', NULL)"
COLLATION = "CREATE COLLATION plain FROM \"C\""
collation = partial(Change, types=COLLATION, columns="code text COLLATE plain DEFAULT 'a'")

TYPES = [
    Change("Ddl.CreateEnum", STATE, set_row("label = 'done'::state")),
    enum("AlterEnum.AddLabel", "ALTER TYPE state ADD VALUE 'held' BEFORE 'done'", set_row("state = 'held'"), is_usable_at_once=False),
    enum("AlterEnum.AddLabel.indexed", "ALTER TYPE state ADD VALUE 'held'", set_row("state = 'held'"), is_usable_at_once=False,
         setup="CREATE INDEX by_state ON items (name_of(state))", search="name_of(state) > 'a'"),
    enum("AlterEnum.RenameLabel", "ALTER TYPE state RENAME VALUE 'done' TO 'closed'", set_row("state = 'closed'")),
    enum("Ddl.Rename.type", "ALTER TYPE state RENAME TO status", set_row("state = 'done'::status")),
    enum("Ddl.SetSchema.type", "ALTER TYPE state SET SCHEMA annex", set_row("state = 'done'::annex.state"), setup=ANNEX),
    enum("Ddl.Drop.type", "DROP TYPE state CASCADE"),
    Change("Ddl.CreateComposite", PAIR, set_row("label = (1, 2)::pair")),
    composite("Ddl.AlterComposite.add", "ALTER TYPE pair ADD ATTRIBUTE z int", set_row("pair = (1, 2, 3)")),
    composite("Ddl.AlterComposite.drop", "ALTER TYPE pair DROP ATTRIBUTE y", set_row("pair = ROW(9)")),
    composite("Ddl.AlterComposite.rename", "ALTER TYPE pair RENAME ATTRIBUTE y TO z", set_row("pair.z = 5")),
    Change("Ddl.CreateRange", "CREATE TYPE span AS RANGE (subtype = float8)", set_row("label = span(1, 2)")),
    Change("Ddl.CreateDomain", SIZE, set_row("spare = 5::size")),
    domain("AlterDomain.SetDefault", "ALTER DOMAIN size SET DEFAULT 2"),
    domain("AlterDomain.DropDefault", "ALTER DOMAIN size DROP DEFAULT"),
    domain("AlterDomain.SetNotNull", "ALTER DOMAIN size SET NOT NULL", violation=NO_SIZE),
    domain("AlterDomain.DropNotNull", "ALTER DOMAIN size DROP NOT NULL", set_row("size = NULL"), types=f"{SIZE} NOT NULL"),
    domain("AlterDomain.AddConstraint", SMALL, violation=LARGE),
    domain("AlterDomain.DropConstraint", "ALTER DOMAIN size DROP CONSTRAINT small", set_row("size = 50"), setup=SMALL, violation=LARGE),
    domain("AlterDomain.RenameConstraint", "ALTER DOMAIN size RENAME CONSTRAINT small TO tiny", setup=SMALL),
    domain("AlterDomain.ValidateConstraint", "ALTER DOMAIN size VALIDATE CONSTRAINT small", setup=f"{SMALL} NOT VALID"),
    domain("Ddl.Drop.domain", "DROP DOMAIN size CASCADE"),
    Change("Ddl.CreateCollation", COLLATION, "UPDATE items SET spare = 0 WHERE label COLLATE plain < 'item 2'"),
    collation("Ddl.RefreshCollation", "ALTER COLLATION plain REFRESH VERSION"),
    collation("Ddl.Rename.collation", "ALTER COLLATION plain RENAME TO bytewise"),
    collation("Ddl.Drop.collation", "DROP COLLATION plain CASCADE"),
]


def price(factor):
    return f"CREATE OR REPLACE FUNCTION price(int) RETURNS int STABLE LANGUAGE plpgsql AS 'BEGIN RETURN $1 * {factor}; END'"


function = partial(Change, types=price(100), line=f"{ROW} || price(amount)")
PROCEDURE = "CREATE PROCEDURE relabel() LANGUAGE sql AS $$ UPDATE items SET label = 'called' WHERE id = 1 $$"
AGGREGATE = "CREATE AGGREGATE total(int) (SFUNC = int4pl, STYPE = int, INITCOND = '0')"
aggregate = partial(Change, types=AGGREGATE, line=f"{ROW} || (SELECT total(n) FROM generate_series(1, t.id) n)")

ROUTINES = [
    Change("Ddl.CreateFunction", price(100), set_row("spare = price(id)")),
    function("Ddl.CreateFunction.replace", price(1), set_row("amount = amount * 100")),
    function("AlterFunction.Options", "ALTER FUNCTION price STRICT"),
    function("AlterFunction.Rename", "ALTER FUNCTION price RENAME TO cost", set_row("spare = cost(id)")),
    function("AlterFunction.SetSchema", "ALTER ROUTINE price SET SCHEMA annex", set_row("spare = annex.price(id)"), setup=ANNEX),
    function("Ddl.DropFunctions", "DROP FUNCTION price"),
    Change("Ddl.DropFunctions.default", "DROP ROUTINE price CASCADE", types=price(100), columns="cost int DEFAULT price(2)"),
    Change("Ddl.CreateFunction.procedure", PROCEDURE, "CALL relabel()"),
    Change("AlterFunction.Rename.procedure", "ALTER PROCEDURE relabel RENAME TO retitle", "CALL retitle()", setup=PROCEDURE),
    Change("Ddl.DropFunctions.procedure", "DROP PROCEDURE relabel", setup=PROCEDURE),
    Change("Ddl.CreateAggregate", AGGREGATE, set_row("spare = (SELECT total(n) FROM generate_series(1, 3) n)")),
    aggregate("AlterFunction.Rename.aggregate", "ALTER AGGREGATE total(int) RENAME TO summed"),
    aggregate("Ddl.DropFunctions.aggregate", "DROP AGGREGATE total(int)"),
]


def stamp(mark):
    return f"CREATE OR REPLACE FUNCTION stamp() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN new.label := new.label || '{mark}'; RETURN new; END $$"


TRIGGER = "CREATE TRIGGER stamp BEFORE INSERT OR UPDATE ON items FOR EACH ROW EXECUTE FUNCTION stamp()"
DISABLE = "ALTER TABLE items DISABLE TRIGGER stamp"
trigger = partial(Change, types=stamp("!"), setup=TRIGGER)

TRIGGERS = [
    trigger("Ddl.CreateTrigger", TRIGGER, setup=""),
    trigger("Ddl.CreateFunction.of_trigger", stamp("?")),
    trigger("Ddl.RenameTrigger", "ALTER TRIGGER stamp ON items RENAME TO mark"),
    trigger("Ddl.DropTrigger", "DROP TRIGGER stamp ON items"),
    trigger("AlterTableAction.SetTriggerState.disable", DISABLE),
    trigger("AlterTableAction.SetTriggerState.enable", "ALTER TABLE items ENABLE TRIGGER stamp", setup=f"{TRIGGER}; {DISABLE}"),
]

in_annex = partial(Change, setup=f"{ANNEX}; CREATE TABLE annex.items AS TABLE items", source="annex.items")
STATISTICS = "CREATE STATISTICS related ON label, amount FROM items"
statistics = partial(Change, setup=f"{STATISTICS}; {ANNEX}")
EXTENSION = "CREATE EXTENSION pg_trgm"
extension = partial(Change, cleanup=("DROP EXTENSION IF EXISTS pg_trgm CASCADE",))
database = partial(Change, allows_block=False, cleanup=("DROP DATABASE IF EXISTS {db}_other", "DROP DATABASE IF EXISTS {db}_renamed"))
OTHER = "CREATE DATABASE {db}_other"

OTHERS = [
    Change("Ddl.CreateSchema", f"{ANNEX} CREATE TABLE parts (item int)", (CHANGED_ROW, "INSERT INTO annex.parts VALUES (1)")),
    in_annex("Ddl.Rename.schema", "ALTER SCHEMA annex RENAME TO attic", (CHANGED_ROW, "UPDATE attic.items SET label = 'attic'")),
    in_annex("Ddl.Drop.schema", "DROP SCHEMA annex CASCADE"),
    Change("StatisticsDdl.Create", STATISTICS),
    statistics("AlterStatistics.Rename", "ALTER STATISTICS related RENAME TO linked"),
    statistics("AlterStatistics.SetSchema", "ALTER STATISTICS related SET SCHEMA annex"),
    statistics("AlterStatistics.SetTarget", "ALTER STATISTICS related SET STATISTICS 10"),
    statistics("AlterStatistics.Comment", "COMMENT ON STATISTICS related IS 'pairs'"),
    statistics("StatisticsDdl.Drop", "DROP STATISTICS related"),
    extension("Ddl.CreateExtension", EXTENSION, set_row("spare = similarity('a', 'a')")),
    extension("Ddl.UpdateExtension", "ALTER EXTENSION pg_trgm UPDATE", types=EXTENSION),
    extension("Ddl.DropExtensions", "DROP EXTENSION pg_trgm", types=EXTENSION),
    database("Ddl.CreateDatabase", OTHER),
    database("Ddl.Rename.database", "ALTER DATABASE {db}_other RENAME TO {db}_renamed", later_setup=(OTHER,)),
    database("Ddl.Drop.database", "DROP DATABASE {db}_other", later_setup=(OTHER,)),
    Change("AlterDatabase.Options", "ALTER DATABASE {db} CONNECTION LIMIT 100"),
    Change("AlterDatabase.Setting", "ALTER DATABASE {db} SET work_mem = '5MB'"),
    Change("AlterDatabase.RefreshCollation", "ALTER DATABASE {db} REFRESH COLLATION VERSION"),
]

CHANGES = VIEWS + SEQUENCES + TYPES + ROUTINES + TRIGGERS + OTHERS
