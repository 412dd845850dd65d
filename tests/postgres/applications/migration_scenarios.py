"""Object mappers and migration tools. After a migration, each must find no difference between its model and the database."""

import json
import shutil

from tests.lab import JAVA, PASSWORD

from .application import PROGRAMS
from .scenarios import library

LIBRARY = (PROGRAMS / "library.sql").read_text()
RELATIONS = "SELECT count(*) FROM pg_class WHERE relnamespace = 'public'::regnamespace"


def write(app, files):
    """Writes texts as they are, and other values as JSON, which is also YAML."""
    for name, content in files.items():
        (app.folder / name).parent.mkdir(parents=True, exist_ok=True)
        (app.folder / name).write_text(content if isinstance(content, str) else json.dumps(content))


def hibernate(app):
    for node, step in enumerate(["migrate", "use"]):
        app.run(*JAVA, PROGRAMS / "HibernateShop.java", step, node=node)


def flyway(app):
    migrations = {
        "V1__library": LIBRARY,
        "V2__index": "CREATE INDEX CONCURRENTLY ON books (title);",
        "R__offers": "CREATE MATERIALIZED VIEW offers AS SELECT discounted(price, 10) FROM books;",
    }
    write(app, {f"migrations/{name}.sql": text for name, text in migrations.items()})
    command = *JAVA, PROGRAMS / "FlywaySteps.java"
    assert app.run(*command, "migrate").split() == ["3", "0"]
    assert app.sql("SELECT sum(discounted) FROM offers") == "13.50"
    assert app.run(*command, "clean", node=1).split() == ["0", "3"]
    assert app.sql(RELATIONS) == "0"
    assert app.run(*command, "migrate", node=2).split() == ["3", "0"]


def liquibase(app):
    def run(*command, node=0):
        main = "liquibase.integration.commandline.LiquibaseCommandLine"
        return app.run(*JAVA, main, "--analytics-enabled=false", *command, f"--url={app.jdbc_url(node)}")

    shutil.copy(PROGRAMS / "liquibase.yaml", app.folder)
    run("update", "--changelog-file=liquibase.yaml")
    assert app.sql("SELECT * FROM paid") == "Ada"

    # The changelog that Liquibase derives from the catalog must create an equal schema.
    run("generate-changelog", "--changelog-file=generated.yaml", node=1)
    app.sql("CREATE SCHEMA copy")
    run("update", "--changelog-file=generated.yaml", "--default-schema-name=copy", node=2)
    assert app.sql("SELECT count(*) FROM copy.paid") == "0"
    types = "--diff-types=tables,columns,indexes,foreignkeys,primarykeys,uniqueconstraints,sequences,views"
    report = run("diff", types, "--default-schema-name=copy", f"--reference-url={app.jdbc_url()}")
    results = [line for line in report.splitlines() if line.startswith(("Missing", "Unexpected", "Changed"))]
    assert results and all(line.endswith("NONE") for line in results), report

    run("rollback-count", "--count=1", "--changelog-file=liquibase.yaml", node=1)
    assert app.sql("SELECT to_regclass('paid')") == ""


def prisma(app):
    for name in "schema.prisma", "prisma.config.cjs":
        shutil.copy(PROGRAMS / name, app.folder)
    (app.folder / "node_modules").symlink_to(app.installed / "node_modules")
    app.variables = {"CHECKPOINT_DISABLE": "1", "PRISMA_HIDE_UPDATE_MESSAGE": "1"}
    command = "node", "node_modules/prisma/build/index.js"
    # Each push idles for a minute before it exits, on PostgreSQL too.
    app.run(*command, "db", "push")
    app.run("node", PROGRAMS / "prisma.cjs", node=1)
    assert "already in sync" in app.run(*command, "db", "push", "--skip-generate", node=2)


DBT_PROJECT = {
    "dbt_project.yml": {"name": "shop", "profile": "shop", "models": {"+persist_docs": {"relation": True, "columns": True}}},
    "seeds/orders.csv": "id,customer,total,day\n1,Ada,10.5,2024-01-01\n2,Grace,4,2024-01-02\n",
    "models/paid.sql": "select * from {{ ref('orders') }} where total > 0",
    "models/totals.sql": "{{ config(materialized='table', indexes=[{'columns': ['customer'], 'unique': true}], grants={'select': ['public']}) }}"
    "select customer, sum(total) as total from {{ ref('paid') }} group by 1",
    "models/ledger.sql": "{{ config(materialized='incremental', unique_key='id', incremental_strategy='merge', on_schema_change='fail') }}"
    "select * from {{ ref('paid') }}",
    "models/daily.sql": "{{ config(materialized='materialized_view', indexes=[{'columns': ['day']}], on_configuration_change='fail') }}"
    "select day, count(*) from {{ ref('ledger') }} group by 1",
    "models/schema.yml": {"models": [{"name": "totals", "columns": [{"name": "customer", "description": "Buyer", "data_tests": ["unique"]}]}]},
    "snapshots/history.yml": {
        "snapshots": [{"name": "history", "relation": "ref('orders')", "config": {"unique_key": "id", "strategy": "check", "check_cols": "all"}}]
    },
}


def dbt(app):
    target = {"type": "postgres", "host": "127.0.0.1", "port": "{{ env_var('PGPORT') | int }}", "schema": "marts", "threads": 4}
    target |= {"user": "dbt", "password": PASSWORD, "dbname": "dbt"}
    write(app, DBT_PROJECT | {"profiles.yml": {"shop": {"outputs": {"default": target}}}})
    app.variables = {"DBT_SEND_ANONYMOUS_USAGE_STATS": "false"}
    app.run("dbt", "build")

    # This build fails if the columns of `ledger` or the indexes of `daily` seem to have changed.
    write(app, {"seeds/orders.csv": DBT_PROJECT["seeds/orders.csv"].replace("10.5", "11.5") + "3,Ada,1,2024-01-02\n"})
    app.run("dbt", "build", node=1)
    assert app.sql("SELECT total FROM marts.totals WHERE customer = 'Ada'") == "12.5"
    assert app.sql("SELECT sum(count) FROM marts.daily") == "3"
    assert app.sql("SELECT count(*), count(dbt_valid_to) FROM marts.history") == "4|1"

    app.run("dbt", "docs", "generate", node=2)
    described = json.loads((app.folder / "target/catalog.json").read_text())["nodes"]
    assert len(described) == 6 and described["model.shop.totals"]["columns"]["customer"]["comment"] == "Buyer"


SCENARIOS = {
    "dbt": dbt,
    "flyway": flyway,
    "hibernate": hibernate,
    "liquibase": liquibase,
    "mikro-orm": library("node", "mikro-orm.cjs"),
    "prisma": prisma,
}
