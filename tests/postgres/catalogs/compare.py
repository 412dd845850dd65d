"""Reads every system relation of two servers, and describes their differences."""

import collections
import re

import psycopg

COLUMNS = """
SELECT c.oid::regclass::text, c.relkind::text, a.attname, format_type(a.atttypid, a.atttypmod)
FROM pg_class c JOIN pg_attribute a ON a.attrelid = c.oid AND a.attnum > 0
WHERE c.relnamespace IN ('pg_catalog'::regnamespace, 'information_schema'::regnamespace) AND c.relkind IN ('r', 'v')
ORDER BY c.oid, a.attnum
"""
UNIQUE_KEYS = """
SELECT conrelid::regclass::text, ARRAY(SELECT attname FROM pg_attribute WHERE attrelid = conrelid AND attnum = ANY (conkey) ORDER BY attnum)
FROM pg_constraint WHERE conrelid < 10000 AND contype IN ('p', 'u') ORDER BY oid DESC
"""
REFERENCES = "SELECT fkcols[1], pktable::text FROM pg_get_catalog_foreign_keys() WHERE pkcols = '{oid}'"

# The references that PostgreSQL does not declare: a catalog, or the column that names the catalog.
OTHER_REFERENCES = {"relid": "pg_class", "relation": "pg_class", "datid": "pg_database", "database": "pg_database"}
OTHER_REFERENCES |= dict.fromkeys(["usesysid", "grosysid", "grolist"], "pg_authid")
CLASS_COLUMNS = {"objid": "classid", "refobjid": "refclassid", "objoid": "classoid"}

# The rows of a view are identified by its names, and by these.
KEY_COLUMNS = {"name", "version", "privilege_type", "event_manipulation", "sizing_id", "implementation_info_id"}


def is_key(relation, column, type_name):
    is_property = re.search("_catalog$|owner$|^default_", column) or (column.startswith("collation_") and "collation" not in relation)
    return column in KEY_COLUMNS or (type_name.endswith(("name", "identifier")) and not is_property)


def shapes(connection):
    """The kind and the columns of each system relation."""
    found = collections.defaultdict(list)
    for relation, *column in connection.execute(COLUMNS):
        found[relation].append(tuple(column))
    return dict(found)


class Model:
    """PostgreSQL's description of its own catalogs."""

    def __init__(self, postgres):
        self.types = {relation: {name: type_name for _, name, type_name in columns} for relation, columns in shapes(postgres).items()}
        self.references = dict(postgres.execute(REFERENCES).fetchall()) | OTHER_REFERENCES
        self.keys = {
            relation: [name for name, type_name in types.items() if is_key(relation, name, type_name)]
            for relation, types in self.types.items()
        }
        self.keys["pg_timezone_abbrevs"] = ["abbrev"]
        self.keys |= {relation: list(self.types[relation]) for relation in ("pg_depend", "pg_shdepend")}
        self.keys |= {relation: key for relation, key in postgres.execute(UNIQUE_KEYS) if key != ["oid"]}


class Snapshot:
    """All rows of a server's system relations as text, with names in the place of OIDs."""

    def __init__(self, model, connection_for):
        self.model, self.raw, self.result_types, self.errors, self.labels = model, {}, {}, [], {}
        for relation in model.types:
            self.read(relation, connection_for(relation))
        self.objects = {(relation, row["oid"]): row for relation, rows in self.raw.items() for row in rows if "oid" in row}

    def read(self, relation, connection):
        columns = "*, aggfnoid::regprocedure AS aggfnoid" if relation == "pg_aggregate" else "*"
        result = connection.pgconn.exec_(f"SELECT {columns} FROM {relation}".encode())
        if result.status != psycopg.pq.ExecStatus.TUPLES_OK:
            self.errors.append(f"{relation} fails: {result.error_message.decode().splitlines()[0]}")
        names = [result.fname(column).decode() for column in range(result.nfields)]
        self.result_types[relation] = {name: result.ftype(column) for column, name in enumerate(names)}
        self.raw[relation] = [
            {name: "NULL" if (value := result.get_value(row, column)) is None else value.decode() for column, name in enumerate(names)}
            for row in range(result.ntuples)
        ]

    def label(self, catalog, oid):
        if (catalog, oid) not in self.labels:
            row = self.objects.get((catalog, oid))
            self.labels[catalog, oid] = self.key(catalog, row, ":") if row else oid
        return self.labels[catalog, oid]

    def key(self, relation, row, separator=" "):
        parts = (self.value(relation, row, column) for column in self.model.keys[relation])
        return separator.join(part for part in parts if part not in ("NULL", "") and (part != "pg_catalog" or relation == "pg_namespace"))

    def value(self, relation, row, column):
        value, type_name = row.get(column, "MISSING"), self.model.types[relation][column]
        # Some releases of PostgreSQL keep an internal option for each column.
        if value == "NULL" or re.fullmatch(r"\{pg_attver=\d+\}", value):
            return "NULL"
        if type_name == "pg_node_tree" or column == "oid":
            return "present"
        if type_name.startswith("oid"):
            catalog = self.label("pg_class", row[CLASS_COLUMNS[column]]) if column in CLASS_COLUMNS else self.model.references.get(column)
            return re.sub(r"\d+", lambda oid: self.label(catalog, oid[0]), value)
        if column in ("specific_name", "routine_name", "object_name"):
            return re.sub(r"(?<=_)\d{4,}$", lambda oid: self.label("pg_proc", oid[0]), value)
        if column == "constraint_name":
            return re.sub(r"^\d+_(\d+)", lambda oid: self.label("pg_class", oid[1]), value)
        return value

    def keys(self, relation):
        return {self.key(relation, row) for row in self.raw[relation]}

    def rows(self, relation):
        found = collections.defaultdict(list)
        for row in self.raw[relation]:
            # PostgreSQL records some dependencies twice.
            if row not in (same := found[self.key(relation, row)]) or relation != "pg_depend":
                same.append(row)
        return found

    def values(self, relation, rows, column):
        return " | ".join(sorted(self.value(relation, row, column) for row in rows))


def shape_differences(expected, actual):
    for relation, columns in expected.items():
        own = actual.get(relation, [])
        if len(own) != len(columns):
            yield f"{relation} has {len(own)} columns instead of {len(columns)}"
        yield from (f"{relation} declares {found} instead of {wanted}" for wanted, found in zip(columns, own, strict=False) if found != wanted)


def row_differences(expected, actual, empty_databases):
    """A row is built in if an empty database has it. TranDB may lack such rows, unless it lacks all."""
    yield from expected.errors + actual.errors
    for relation, columns in expected.model.types.items():
        if expected.result_types[relation] != actual.result_types[relation]:
            yield f"{relation} returns other types"
        wanted, found = expected.rows(relation), actual.rows(relation)
        if wanted and not found:
            yield f"{relation} is empty"

        built_in = set().union(*(snapshot.keys(relation) for snapshot in empty_databases))
        for key in sorted({*wanted, *found}):
            subject = f"built-in {relation}" if key in built_in else relation
            if key not in wanted:
                yield f"{subject} adds [{key}]"
            elif key in found:
                for column in columns:
                    old, new = expected.values(relation, wanted[key], column), actual.values(relation, found[key], column)
                    if old != new:
                        yield f"{subject}.{column} [{key}] {old} -> {new}".replace("\n", " ")
            elif key not in built_in:
                yield f"{subject} lacks [{key}]"
