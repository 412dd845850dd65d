"""Finds the functions, operators, types, settings and system columns of PostgreSQL that TranDB lacks, or that fail when they are used."""

import psycopg

from .signatures import accepts

# PostgreSQL's own objects that refer to a function explain why it exists.
FUNCTIONS = """
SELECT oid, oid::regprocedure::text, CASE
    WHEN 'internal'::regtype = ANY (prorettype || proargtypes::oid[]::regtype[]) OR prorettype::regtype::text ~ 'handler$' THEN 'internal'
    WHEN oid IN (SELECT oprcode FROM pg_operator) THEN 'operator'
    WHEN oid IN (SELECT amproc FROM pg_amproc) THEN 'index support'
    WHEN oid IN (SELECT unnest(ARRAY[aggtransfn, aggfinalfn, aggcombinefn, aggmtransfn, aggminvtransfn, aggmfinalfn]) FROM pg_aggregate)
        THEN 'aggregate support'
    ELSE 'general' END
FROM pg_proc WHERE oid < 10000
"""
OPERATORS = "SELECT oid, oid::regoperator::text FROM pg_operator WHERE oid < 10000"
TYPES = "SELECT oid, typname FROM pg_type WHERE oid < 10000"
CATALOGS = "SELECT relname FROM pg_class WHERE relkind = 'r' AND relnamespace = 'pg_catalog'::regnamespace"
SYSTEM_COLUMNS = "SELECT attname FROM pg_attribute WHERE attrelid = 'pg_class'::regclass AND attnum < 0"
NOT_NULL = """
SELECT relname, array_agg(attname::text) FROM pg_class c JOIN pg_attribute ON attrelid = c.oid
WHERE relkind = 'r' AND relnamespace = 'pg_catalog'::regnamespace AND attnotnull AND attnum > 0 GROUP BY 1
"""


def differences(postgres, trandb):
    supported = {oid for (oid,) in trandb.execute("SELECT oid FROM pg_proc WHERE prosrc <> 'unsupported'")}
    yield from (f"unsupported {role} function {name}" for oid, name, role in postgres.execute(FUNCTIONS) if oid not in supported)
    operators = dict(trandb.execute(OPERATORS).fetchall())
    yield from (f"unsupported operator {name}" for oid, name in postgres.execute(OPERATORS) if oid not in operators)

    types = dict(trandb.execute(TYPES).fetchall())
    for oid, name in postgres.execute(TYPES):
        if oid not in types:
            yield f"missing type {name}"
        elif not accepts(trandb, f'SELECT NULL::"{name}"'):
            yield f"unsupported type {name}"

    expected, found = (set(server.execute("SELECT name FROM pg_settings")) for server in (postgres, trandb))
    yield from (f"missing setting {name}" for (name,) in expected - found)

    for (catalog,) in postgres.execute(CATALOGS):
        for (column,) in postgres.execute(SYSTEM_COLUMNS):
            try:
                trandb.execute(f"SELECT {column} FROM {catalog} LIMIT 1")
            except psycopg.Error:
                yield f"missing system column {catalog}.{column}"
    for catalog, columns in postgres.execute(NOT_NULL):
        nulls = trandb.execute(f"SELECT {', '.join(f'bool_or({column} IS NULL)' for column in columns)} FROM {catalog}").fetchone()
        yield from (f"{catalog}.{column} is NULL" for column, is_null in zip(columns, nulls, strict=True) if is_null)
