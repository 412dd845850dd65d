"""Changes of roles, privileges, policies, publications and subscriptions."""

from functools import partial

from .change import Change, set_row

CLERK, TEAM = "{db}_clerk", "{db}_team"
DROP_ROLES = f"DROP ROLE IF EXISTS {CLERK}, {TEAM}"
SECRET = set_row("label = 'secret'")


def as_clerk(name, statements, *write, setup="", types="", cleanup=(), **fields):
    """A change beside a transaction of a role that may use all tables."""
    roles = f"CREATE ROLE {CLERK}; CREATE ROLE {TEAM}; GRANT USAGE ON SCHEMA public TO PUBLIC; {types}"
    grants = f"GRANT ALL ON items, journal TO {CLERK}; {setup}"
    return Change(name, statements, *write, types=roles, setup=grants, role=CLERK, cleanup=(*cleanup, DROP_ROLES), **fields)


REVOKE = f"REVOKE ALL ON items FROM {CLERK}"
THROUGH_TEAM = f"{REVOKE}; GRANT ALL ON items TO {TEAM}"
SECURE = "ALTER TABLE items ENABLE ROW LEVEL SECURITY"
# No policy hides a row that the paused transaction updates.
PUBLIC_ROWS = "CREATE POLICY public_rows ON items USING (id < 4 OR label <> 'secret')"
ALL_ROWS = "CREATE POLICY all_rows ON items USING (true)"
HIDE = "UPDATE items SET label = 'secret' WHERE id IN (1, 4)"
SECURED = f"{PUBLIC_ROWS}; {SECURE}; {HIDE}"


def is_visible(condition):
    return f"CREATE OR REPLACE FUNCTION is_visible(id int) RETURNS boolean STABLE LANGUAGE plpgsql AS 'BEGIN RETURN {condition}; END'"


PRIVILEGES = [
    as_clerk("Statement.Grant", f"GRANT ALL ON items TO {CLERK}", setup=f"REVOKE INSERT ON items FROM {CLERK}"),
    as_clerk("Statement.Revoke", REVOKE, SECRET),
    as_clerk("Statement.Revoke.schema", "REVOKE USAGE ON SCHEMA public FROM PUBLIC", SECRET),
    as_clerk("Statement.Grant.role", f"GRANT {TEAM} TO {CLERK}", setup=f"REVOKE INSERT ON items FROM {CLERK}; GRANT ALL ON items TO {TEAM}"),
    as_clerk("Statement.Revoke.role", f"REVOKE {TEAM} FROM {CLERK}", SECRET, setup=f"{THROUGH_TEAM}; GRANT {TEAM} TO {CLERK}"),
    as_clerk("Statement.AlterGroup", f"ALTER GROUP {TEAM} DROP USER {CLERK}", SECRET, setup=f"{THROUGH_TEAM}; GRANT {TEAM} TO {CLERK}"),
    as_clerk("Statement.AlterRole", f"ALTER ROLE {CLERK} NOBYPASSRLS", SECRET, setup=f"{SECURED}; ALTER ROLE {CLERK} BYPASSRLS"),
    as_clerk("Statement.AlterUser", f"ALTER USER {CLERK} BYPASSRLS", setup=SECURED),
    *(Change(f"Statement.Create{kind.title()}", f"CREATE {kind} {TEAM}{options}", cleanup=(DROP_ROLES,))
      for kind, options in [("ROLE", ""), ("USER", " PASSWORD 'example-password'"), ("GROUP", "")]),
    *(as_clerk(f"Statement.Drop{kind.title()}", f"DROP {kind} {TEAM}", setup=f"GRANT {TEAM} TO {CLERK}") for kind in ["ROLE", "USER", "GROUP"]),
    as_clerk("Statement.DefaultPrivileges", f"ALTER DEFAULT PRIVILEGES IN SCHEMA public GRANT SELECT ON TABLES TO {CLERK}"),
    as_clerk("Statement.ReassignOwned", f"REASSIGN OWNED BY {CLERK} TO {TEAM}", SECRET, setup=f"ALTER TABLE items OWNER TO {CLERK}"),
    as_clerk("Statement.DropOwned", f"DROP OWNED BY {TEAM}", SECRET, setup=f"{THROUGH_TEAM}; GRANT {TEAM} TO {CLERK}"),
    as_clerk("Statement.AlterLargeObject", f"ALTER LARGE OBJECT 4242 OWNER TO {TEAM}", setup="SELECT lo_create(4242)",
             cleanup=("SELECT lo_unlink(oid) FROM pg_largeobject_metadata",)),
    as_clerk("AlterTableAction.SetOwner", f"ALTER TABLE items OWNER TO {CLERK}", setup=SECURED),
    as_clerk("Ddl.SetOwner", f"ALTER VIEW shown OWNER TO {TEAM}", SECRET, target="shown",
             setup=f"CREATE VIEW shown AS TABLE items; GRANT ALL ON shown TO {CLERK}"),
    as_clerk("AlterFunction.SetOwner", f"ALTER FUNCTION is_visible OWNER TO {TEAM}", types=is_visible("true")),
    as_clerk("AlterStatistics.SetOwner", f"ALTER STATISTICS related OWNER TO {TEAM}", setup="CREATE STATISTICS related ON label, amount FROM items"),
]

POLICIES = [
    as_clerk("AlterTableAction.SetRowSecurity", SECURE, HIDE, setup=PUBLIC_ROWS),
    as_clerk("AlterTableAction.SetRowSecurity.disable", "ALTER TABLE items DISABLE ROW LEVEL SECURITY", setup=SECURED),
    as_clerk("AlterTableAction.ForceRowSecurity", "ALTER TABLE items FORCE ROW LEVEL SECURITY", HIDE,
             setup=f"{PUBLIC_ROWS}; {SECURE}; ALTER TABLE items OWNER TO {CLERK}"),
    as_clerk("Ddl.CreatePolicy", PUBLIC_ROWS.replace("USING", "AS RESTRICTIVE USING"), HIDE, setup=f"{ALL_ROWS}; {SECURE}"),
    as_clerk("Ddl.AlterPolicy", "ALTER POLICY all_rows ON items USING (id <> 4)", HIDE, setup=f"{ALL_ROWS}; {SECURE}"),
    as_clerk("Ddl.RenamePolicy", "ALTER POLICY public_rows ON items RENAME TO open_rows", setup=SECURED),
    as_clerk("Ddl.DropPolicy", "DROP POLICY all_rows ON items", HIDE, setup=f"{ALL_ROWS}; {PUBLIC_ROWS}; {SECURE}"),
    as_clerk("Ddl.CreateFunction.of_policy", is_visible("id <> 4"), HIDE, types=is_visible("true"),
             setup=f"CREATE POLICY visible_rows ON items USING (is_visible(id)); {SECURE}"),
]

DROP_PUBLICATIONS = ("DROP PUBLICATION IF EXISTS feed, stream",)
FEED = "CREATE PUBLICATION feed FOR TABLE items"
publication = partial(Change, setup=FEED, cleanup=DROP_PUBLICATIONS)
# The subscription never connects.
SUBSCRIBE = "CREATE SUBSCRIPTION {db}_copy CONNECTION 'host=127.0.0.1 port={port} dbname={db}' PUBLICATION feed WITH (connect = false, slot_name = NONE)"
subscription = partial(Change, cleanup=("DROP SUBSCRIPTION IF EXISTS {db}_copy",), allows_block=False)

REPLICATION = [
    publication("PublicationStatement.Create", FEED, setup=""),
    publication("PublicationStatement.Create.all_tables", "CREATE PUBLICATION feed FOR ALL TABLES", setup=""),
    publication("AlterPublication.Add", "ALTER PUBLICATION feed ADD TABLE items", setup="CREATE PUBLICATION feed"),
    publication("AlterPublication.Set", "ALTER PUBLICATION feed SET TABLE items WHERE (id > 1)"),
    publication("AlterPublication.Drop", "ALTER PUBLICATION feed DROP TABLE items"),
    publication("AlterPublication.Options", "ALTER PUBLICATION feed SET (publish = 'insert')"),
    publication("AlterPublication.Rename", "ALTER PUBLICATION feed RENAME TO stream"),
    publication("AlterPublication.Comment", "COMMENT ON PUBLICATION feed IS 'stock'"),
    as_clerk("AlterPublication.Owner", f"ALTER PUBLICATION feed OWNER TO {TEAM}", setup=FEED, cleanup=DROP_PUBLICATIONS),
    publication("PublicationStatement.Drop", "DROP PUBLICATION feed"),
    subscription("Statement.CreateSubscription", SUBSCRIBE),
    subscription("Statement.AlterSubscription", "ALTER SUBSCRIPTION {db}_copy SET (binary = true)", later_setup=(SUBSCRIBE,)),
    subscription("Statement.DropSubscription", "DROP SUBSCRIPTION {db}_copy", later_setup=(SUBSCRIBE,)),
]

CHANGES = PRIVILEGES + POLICIES + REPLICATION
