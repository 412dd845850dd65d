"""Compares the catalog queries of PostgREST's schema cache on TranDB and PostgreSQL.

Neither Debian nor conda-forge has the PostgREST server. Supabase's postgres-meta contains its query that traces view columns through
pg_rewrite.ev_action, so that query is read from npm, together with postgres-meta's query of foreign keys. POSTGREST_QUERIES may name a file
with more queries, such as those of PostgREST's SchemaCache.hs. Each follows a line `-- name: NAME`, and the exposed schema is `api`.
"""

import json
import os
import re
import subprocess
import tarfile
from pathlib import Path

import psycopg

from tests.lab import PASSWORD, ROOT, main

PACKAGE = "@supabase/postgres-meta@0.99.0"
INSTALLED = ROOT / "target/applications/postgrest" / PACKAGE.split("/")[1]

READ_QUERIES = """
import {VIEWS_KEY_DEPENDENCIES_SQL as views} from './package/dist/lib/sql/views_key_dependencies.sql.js';
import {TABLE_RELATIONSHIPS_SQL as tables} from './package/dist/lib/sql/table_relationships.sql.js';
const options = {schemaFilter: "IN ('api', 'public')"};
console.log(JSON.stringify({view_key_dependencies: views(options), table_relationships: tables(options)}));
"""

# The origin of every view column, also of those that belong to no key. It continues the `results` of the query above.
ORIGINS = """
SELECT view_name, attname, resorigtbl::regclass::text, resorigcol
FROM results JOIN pg_attribute ON attrelid = view_id AND attnum = view_column
"""


def queries():
    if not (INSTALLED / "package").exists():
        INSTALLED.mkdir(parents=True, exist_ok=True)
        archive = subprocess.check_output(["npm", "pack", "--silent", PACKAGE], cwd=INSTALLED, text=True).strip()
        with tarfile.open(INSTALLED / archive) as files:
            files.extractall(INSTALLED, filter="data")
    found = json.loads(subprocess.check_output(["node", "--input-type=module", "--eval", READ_QUERIES], cwd=INSTALLED))

    prefix, _ = found["view_key_dependencies"].split("\nselect\n  sch.nspname")
    found["view_column_origins"] = prefix + ORIGINS
    if file := os.environ.get("POSTGREST_QUERIES"):
        _, *parts = re.split(r"^-- name: (\w+)\n", Path(file).read_text(), flags=re.MULTILINE)
        found.update(zip(parts[::2], parts[1::2]))
    return found


def create_database(server):
    server.admin.sql(f"CREATE USER rest PASSWORD '{PASSWORD}'")
    database = server.create_database("rest", "OWNER rest TEMPLATE template0 LOCALE 'C'").as_user("rest")
    database.sql((Path(__file__).parent / "programs/postgrest.sql").read_text())
    return database


def result(database, query):
    """Returns the columns and rows as a set of lines. Like PostgREST, it uses an empty search path and binary results."""
    with database.connect() as connection:
        connection.execute("BEGIN ISOLATION LEVEL READ COMMITTED READ ONLY")
        connection.execute("SET LOCAL SCHEMA ''")
        cursor = connection.execute(query, binary=True)
        return {repr([(column.name, column.type_code) for column in cursor.description]), *(repr(row) for row in cursor)}


def schema_cache_matches_postgres(lab):
    postgres, trandb = create_database(lab.postgres), create_database(lab.cluster)
    problems = []
    for name, query in queries().items():
        expected = result(postgres, query)
        try:
            actual = result(trandb, query)
        except psycopg.Error as error:
            problems.append(f"{name}: {error.sqlstate} {error.diag.message_primary}")
            continue
        problems += [f"{name}: missing {row}" for row in sorted(expected - actual)]
        problems += [f"{name}: unexpected {row}" for row in sorted(actual - expected)]
    assert not problems, "\n".join(problems)


if __name__ == "__main__":
    main([schema_cache_matches_postgres])
