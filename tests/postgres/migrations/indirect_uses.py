"""Schema changes beside uses that a statement's plan does not show: cascades, functions, variables, and names that do not exist yet."""

from tests.lab import main

from .scenes import TESTS, on_both, on_trandb

CLOSE_GATE, OPEN_GATE = "SELECT pg_advisory_lock(1)", "SELECT pg_advisory_unlock(1)"
GATE = "PERFORM pg_advisory_xact_lock_shared(1)"
RESET = "DROP SCHEMA public CASCADE; CREATE SCHEMA public"

SHIFT_KEY = """CREATE FUNCTION shift() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.id = NEW.id + 5; RETURN NEW; END';
    CREATE TRIGGER shift BEFORE UPDATE ON root FOR EACH ROW EXECUTE FUNCTION shift()"""
# The parent tables, the referenced key, and a statement that cascades.
CASCADES = [
    ("CREATE TABLE root (id int PRIMARY KEY) PARTITION BY LIST (id); CREATE TABLE leaf PARTITION OF root DEFAULT; INSERT INTO leaf VALUES (1)", "leaf", "UPDATE root SET id = 6"),
    ("CREATE TABLE root (id int); CREATE TABLE leaf (PRIMARY KEY (id)) INHERITS (root); INSERT INTO leaf VALUES (1)", "leaf", "UPDATE root SET id = 6"),
    (f"CREATE TABLE root (id int PRIMARY KEY, n int); INSERT INTO root VALUES (1); {SHIFT_KEY}", "root", "UPDATE root SET n = 0"),
    ("CREATE TABLE root (n int, id int GENERATED ALWAYS AS (n) STORED UNIQUE); INSERT INTO root VALUES (1)", "root (id)", "UPDATE root SET n = 6"),
]


@on_both
def a_new_constraint_waits_for_a_cascade(scene):
    writer, migrator = scene.clients(2)
    for parents, key, statement in CASCADES:
        migrator.sql(f"{RESET}; {parents}; CREATE TABLE child (parent int REFERENCES {key} ON UPDATE CASCADE); INSERT INTO child VALUES (1)")
        writer.sql("BEGIN", statement)
        change = migrator.start("ALTER TABLE child ADD CHECK (parent < 5)")
        assert (writer.attempt("SELECT 1", "COMMIT"), change.result()) == ([], "23514"), parents


def run_beside(scene, schema, statement, change):
    """Runs a statement that waits at the gate until the change has committed. Returns its result, and the contents of the table `log`."""
    runner, migrator = scene.clients(2)
    migrator.sql(f"{RESET}; CREATE TABLE log (entry text); {schema}", CLOSE_GATE)
    runner.sql("BEGIN")
    running = runner.start(statement)
    migrator.sql(*change, OPEN_GATE)
    result = running.result()
    return result, runner.sql("COMMIT", "TABLE log")


def block(variables, body):
    return f"DO $$ DECLARE {variables}; BEGIN {GATE}; {body}; END $$"


@on_both
def variables_get_a_new_enum_label(scene):
    schema = f"""CREATE TYPE state AS ENUM ('open'); CREATE TABLE jobs AS SELECT 'open'::state AS state;
        CREATE FUNCTION latest() RETURNS state LANGUAGE plpgsql AS 'BEGIN RETURN (SELECT state FROM jobs); END';
        CREATE PROCEDURE fetch_state(INOUT result state) LANGUAGE plpgsql AS 'BEGIN {GATE}; SELECT state INTO result FROM jobs; END'"""
    change = "ALTER TYPE state ADD VALUE 'done'", "UPDATE jobs SET state = 'done'"
    for variable, assignment in [("x state", "SELECT state INTO x FROM jobs"), ("x state", "x := latest()"), ("x text", "x := latest()::text")]:
        statement = block(variable, f"{assignment}; INSERT INTO log VALUES (x)")
        assert run_beside(scene, schema, statement, change) == ([], [("done",)]), statement
    assert run_beside(scene, schema, "CALL fetch_state(NULL)", change) == ([("done",)], [])


@on_both
def a_row_variable_does_not_shift_its_fields(scene):
    schema = "CREATE TABLE items (id int, cost int, price int); INSERT INTO items VALUES (1, 20, 30)"
    statement = block("item items%ROWTYPE", "SELECT * INTO item FROM items; INSERT INTO log VALUES (item.price)")
    assert run_beside(scene, schema, statement, ["ALTER TABLE items DROP cost"]) in [([], [("30",)]), ("40001", [])]


@on_both
def a_routine_may_alter_the_table_of_its_own_variable(scene):
    client = scene.client()
    client.sql("CREATE TABLE items AS SELECT 1 AS id")
    client.sql("DO $$ DECLARE item items; BEGIN SELECT * INTO item FROM items; ALTER TABLE items ADD n int; COMMIT; UPDATE items SET n = item.id; END $$")
    assert client.sql("TABLE items") == [(1, 1)]


@on_trandb
def a_returned_row_does_not_overflow_a_column(scene):
    schema = f"""CREATE TABLE wide (n int); INSERT INTO wide VALUES (1); CREATE TABLE narrow (n int);
        CREATE FUNCTION fetch_row() RETURNS wide LANGUAGE plpgsql AS 'BEGIN {GATE}; RETURN (SELECT wide FROM wide); END'"""
    statement = "DO $$ DECLARE x int; BEGIN x := (fetch_row()).n; INSERT INTO narrow VALUES (x); END $$"
    result, _ = run_beside(scene, schema, statement, ["ALTER TABLE wide ALTER n TYPE bigint", "UPDATE wide SET n = 5000000000"])
    assert result in ("40001", "22003"), result


HIGHEST = """CREATE TABLE items AS SELECT 1 AS id;
    CREATE FUNCTION highest() RETURNS int STABLE LANGUAGE plpgsql AS 'BEGIN RETURN (SELECT max(id) FROM items); END'"""


@on_both
def a_stable_function_in_a_later_expression_gets_the_new_definitions(scene):
    statement = block("x int", "x := highest(); INSERT INTO log VALUES (x)")
    assert run_beside(scene, HIGHEST, statement, ["TRUNCATE items; INSERT INTO items VALUES (7)"]) == ([], [("7",)])


@on_trandb
def a_stable_function_that_has_waited_starts_again(scene):
    reader, migrator = scene.clients(2)
    migrator.sql(HIGHEST, "BEGIN", "TRUNCATE items; INSERT INTO items VALUES (7)")
    query = reader.start("BEGIN", "SELECT highest()")
    migrator.sql("COMMIT")
    assert query.result() == [(7,)]


@on_both
def a_statement_waits_for_the_column_that_it_names(scene):
    reader, migrator = scene.clients(2)
    migrator.sql("CREATE TABLE items AS SELECT 1 AS id", "BEGIN", "ALTER TABLE items ADD n int DEFAULT 7")
    query = reader.start("SELECT n FROM items")
    migrator.sql("COMMIT")
    assert query.result() == [(7,)]


@on_both
def a_role_is_not_dropped_beside_a_new_policy_for_it(scene):
    dropper, migrator = scene.clients(2)
    migrator.sql("CREATE ROLE auditor; CREATE TABLE items (id int); CREATE TABLE other (id int); CREATE POLICY once ON other TO auditor; DROP TABLE other")
    migrator.sql("BEGIN", "CREATE POLICY audit ON items TO auditor USING (true)")
    drop = dropper.start("DROP ROLE auditor")
    assert (migrator.attempt("COMMIT"), drop.result()) == ([], "2BP01")


@on_both
def a_short_lock_timeout_fails_no_statement_that_need_not_wait(scene):
    client = scene.client()
    client.sql("CREATE TABLE items AS SELECT 1 AS id", "SET lock_timeout = '50ms'")
    for statement in ["ALTER TABLE items ADD n int", "CREATE INDEX ON items (n)", "ALTER TABLE items ADD CHECK (id > 0)", "TRUNCATE items", "DROP TABLE items"]:
        assert client.attempt(statement) == [], statement


@on_both
def a_partition_is_attached_beside_open_users_of_its_table(scene):
    user, migrator = scene.clients(2)
    migrator.sql("CREATE TABLE root (id int) PARTITION BY LIST (id); CREATE TABLE one PARTITION OF root FOR VALUES IN (1); CREATE TABLE two (id int)")
    user.sql("BEGIN", "TABLE root", "INSERT INTO root VALUES (1)")
    migrator.sql("SET lock_timeout = '5s'", "ALTER TABLE root ATTACH PARTITION two FOR VALUES IN (2)")
    assert user.sql("INSERT INTO root VALUES (2)", "COMMIT", "SELECT count(*) FROM root") == [(2,)]


if __name__ == "__main__":
    main(TESTS)
