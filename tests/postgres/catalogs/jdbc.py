"""Compares every method of JDBC's DatabaseMetaData with PostgreSQL. JDBC_JAR names another driver than Debian's."""

import difflib
import os
import re
import subprocess
from pathlib import Path

from tests.lab import JAVA, PASSWORD, main

HERE = Path(__file__).resolve().parent
DRIVER = os.environ.get("JDBC_JAR", "/usr/share/java/postgresql.jar")

# The parts of a line that differ between any two servers: OIDs, ports, minor versions and physical sizes.
VARIABLE = r"(specific_name=\w+_)\d+|(127.0.0.1:)\d+|(ProductVersion\t.*=15\.).*|(MinorVersion\t.*=).*|(pages=)\d+"

# `ANALYZE` does not count the entries of a partial index.
VARIABLE += r"|(cardinality=)\S+(?=.*filter_condition=\()"

# An array type and a view have this name. The driver's choice depends on the order of pg_type.
VARIABLE += r"|(type_name=_pg_user_mappings\tdata_type=)\d+"

# TranDB does not list the constructors of a user's range type.
ONLY_POSTGRES = r"\tspecific_name=weights_"

# It has `citext` without the extension, and further system relations, each with an array type.
FURTHER_TYPES = r"citext|trandb_\w+|pg_stat_statements|property_graphs|pg_(edge|element|label|property)\w+"
ONLY_TRANDB = rf"^getTypeInfo.*\ttype_name=_?({FURTHER_TYPES})\t"


def metadata(server, ignored):
    server.admin.sql(f"CREATE USER inspector PASSWORD '{PASSWORD}'")
    database = server.create_database("wide", "OWNER inspector").as_user("inspector")
    subprocess.run(["psql", "-Xq", "-v", "ON_ERROR_STOP=1", "-f", HERE / "schema.sql", database.url], check=True)
    database.sql("ANALYZE")
    url = f"jdbc:postgresql://127.0.0.1:{database.port}/wide?user=inspector&password={PASSWORD}"
    output = subprocess.check_output([*JAVA, "-cp", DRIVER, HERE / "Metadata.java", url], text=True)
    lines = [line for line in re.sub(VARIABLE, lambda match: match[match.lastindex], output).splitlines() if not re.search(ignored, line)]
    # The driver does not order the types of one JDBC type.
    return sorted(lines, key=lambda line: line if line.startswith("getTypeInfo") else "")


def every_method_agrees(lab):
    expected, found = metadata(lab.postgres, ONLY_POSTGRES), metadata(lab.cluster, ONLY_TRANDB)
    assert len({line.split("\t")[0] for line in expected}) > 170
    differences = list(difflib.unified_diff(expected, found, "PostgreSQL", "TranDB", n=0, lineterm=""))
    assert not differences, "\n".join(differences)


if __name__ == "__main__":
    main([every_method_agrees])
