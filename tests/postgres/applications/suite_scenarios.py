"""The test suites of Django and asyncpg, from their source distributions. `skipped/` lists the tests that do not run.

DJANGO_MODULES and ASYNCPG_MODULES select other tests, and DJANGO_WORKERS=1 runs Django's without cloning databases.
"""

import os
import tempfile

from .application import PROGRAMS

DJANGO_MODULES = """
    aggregation aggregation_regress annotations basic bulk_create composite_pk constraints dates datetimes db_functions delete
    distinct_on_fields expressions expressions_case expressions_window filtered_relation get_or_create lookup many_to_many
    model_fields ordering prefetch_related queries raw_query select_related update
    select_for_update transaction_hooks transactions
    indexes inspectdb introspection migrations schema
"""


def run_suite(app, *arguments):
    # Some of Django's tests fail if temporary files are below the working directory.
    scratch = app.stack.enter_context(tempfile.TemporaryDirectory())
    app.variables |= {"PYTHONPATH": str(PROGRAMS), "TMPDIR": scratch}
    print(app.run("python", *arguments).splitlines()[-1], flush=True)


def django_suite(app):
    app.server.psql(f"ALTER USER {app.name} CREATEDB")
    modules = os.environ.get("DJANGO_MODULES", DJANGO_MODULES).split()
    workers = os.environ.get("DJANGO_WORKERS", "2")
    app.variables = {"PARTIAL_RUN": os.environ.get("DJANGO_MODULES", "")}
    run_suite(app, app.installed / "tests/runtests.py", "--settings=django_suite", "--noinput", f"--parallel={workers}", *modules)


def asyncpg_suite(app):
    # The suite assumes a superuser, and some of its tests name the database.
    # A pool that is closed just before its SSLRequest leaves an exception unretrieved, which fails the test. The nodes have no TLS anyway.
    app.variables = {"PGUSER": "admin", "PGDATABASE": "postgres", "PGSSLMODE": "disable"}
    run_suite(app, PROGRAMS / "asyncpg_suite.py", app.installed, *os.environ.get("ASYNCPG_MODULES", "").split())


SCENARIOS = {"asyncpg-suite": asyncpg_suite, "django-suite": django_suite}
