"""Compares the signatures of the system information functions with PostgreSQL, and tests those that need real connections."""

import socket
import subprocess
from pathlib import Path

from tests.lab import PASSWORD, main

# Section 9.26 of PostgreSQL 15's manual, and the functions behind its system views.
NAMES = """
_pg_char_max_length _pg_char_octet_length _pg_datetime_precision _pg_expandarray _pg_index_position _pg_interval_type _pg_numeric_precision
_pg_numeric_precision_radix _pg_numeric_scale _pg_truetypid _pg_truetypmod acldefault aclexplode col_description current_database
current_query current_schema current_schemas current_user format_type has_any_column_privilege has_column_privilege has_database_privilege
has_foreign_data_wrapper_privilege has_function_privilege has_language_privilege has_parameter_privilege has_schema_privilege
has_sequence_privilege has_server_privilege has_table_privilege has_tablespace_privilege has_type_privilege inet_client_addr
inet_client_port inet_server_addr inet_server_port makeaclitem mxid_age obj_description oidvectortypes pg_backend_pid pg_blocking_pids
pg_char_to_encoding pg_collation_for pg_collation_is_visible pg_conf_load_time pg_control_checkpoint pg_control_init pg_control_recovery
pg_control_system pg_conversion_is_visible pg_current_logfile pg_current_snapshot pg_current_xact_id pg_current_xact_id_if_assigned
pg_describe_object pg_encoding_to_char pg_function_is_visible pg_get_catalog_foreign_keys pg_get_constraintdef pg_get_expr
pg_get_function_arguments pg_get_function_identity_arguments pg_get_function_result pg_get_functiondef pg_get_indexdef pg_get_keywords
pg_get_multixact_members pg_get_object_address pg_get_partkeydef pg_get_ruledef pg_get_serial_sequence pg_get_statisticsobjdef
pg_get_triggerdef pg_get_userbyid pg_get_viewdef pg_has_role pg_identify_object pg_identify_object_as_address pg_index_column_has_property
pg_index_has_property pg_indexam_has_property pg_is_other_temp_schema pg_jit_available pg_last_committed_xact pg_listening_channels
pg_my_temp_schema pg_notification_queue_usage pg_opclass_is_visible pg_operator_is_visible pg_opfamily_is_visible pg_options_to_table
pg_postmaster_start_time pg_safe_snapshot_blocking_pids pg_sequence_last_value pg_settings_get_flags pg_snapshot_xip pg_snapshot_xmax
pg_snapshot_xmin pg_statistics_obj_is_visible pg_table_is_visible pg_tablespace_databases pg_tablespace_location pg_trigger_depth
pg_ts_config_is_visible pg_ts_dict_is_visible pg_ts_parser_is_visible pg_ts_template_is_visible pg_type_is_visible pg_typeof
pg_visible_in_snapshot pg_xact_commit_timestamp pg_xact_commit_timestamp_origin pg_xact_status row_security_active session_user setseed
shobj_description to_regclass to_regcollation to_regnamespace to_regoper to_regoperator to_regproc to_regprocedure to_regrole to_regtype
txid_current txid_current_if_assigned txid_current_snapshot txid_snapshot_xip txid_snapshot_xmax txid_snapshot_xmin txid_status
txid_visible_in_snapshot version
""".split()

CALLS = """
SELECT format('SELECT * FROM %s.%I(%s)', pronamespace::regnamespace, proname, array_to_string(ARRAY(
    SELECT CASE WHEN typtype = 'p' THEN 'NULL::text[]' WHEN typtype = 'c' THEN format('(SELECT r FROM %s r LIMIT 1)', typname)
        ELSE 'NULL::' || t.oid::regtype END
    FROM unnest(proargtypes) WITH ORDINALITY a (oid, n) JOIN pg_type t USING (oid) ORDER BY n), ', '))
FROM pg_proc WHERE proname = '{}'
"""


def result_columns(connection, query):
    error = connection.pgconn.prepare(b"", query.encode()).error_message
    result = connection.pgconn.describe_prepared(b"")
    return error or [(result.fname(at), result.ftype(at)) for at in range(result.nfields)]


def every_overload_has_the_same_result_columns(lab):
    differences = []
    with lab.postgres.admin.connect() as postgres, lab.cluster.admin.connect() as trandb:
        for name in NAMES:
            calls = postgres.execute(CALLS.format(name)).fetchall()
            assert calls, f"PostgreSQL has no {name}"
            for (call,) in calls:
                expected, found = result_columns(postgres, call), result_columns(trandb, call)
                if expected != found:
                    differences.append(f"{call}: expected {expected}, got {found}")
    assert not differences, "\n".join(differences)


def references_between_system_tables_resolve(lab):
    database = lab.cluster.create_database("wide")
    subprocess.run(["psql", "-Xq", "-v", "ON_ERROR_STOP=1", "-f", Path(__file__).with_name("schema.sql"), database.url], check=True)
    # The type is always listed, but its functions only with the extension.
    database.sql("CREATE EXTENSION citext")
    dangling = []
    with database.connect() as connection:
        keys = connection.execute("SELECT fktable::text, fkcols, pktable::text, pkcols, is_array FROM pg_get_catalog_foreign_keys()").fetchall()
        assert len(keys) > 200
        for table, (*leading, last), target, key, is_array in keys:
            columns = [*leading, f"unnest({last})" if is_array else last]
            query = "SELECT {} FROM {} EXCEPT SELECT {}::oid FROM {}".format(", ".join(columns) + "::oid", table, ", ".join(key), target)
            dangling += [(table, last, row) for row in connection.execute(query) if all(row)][:3]
    assert not dangling, dangling


def triggers_see_the_session_of_the_client_through_every_node(lab):
    lab.cluster.admin.sql(f"CREATE USER auditor PASSWORD '{PASSWORD}'")
    database = lab.cluster.create_database("audit", "OWNER auditor").as_user("auditor")
    database.sql(
        "CREATE TABLE visits (client inet, client_port int, server inet, server_port int, query text)",
        """CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS
        'BEGIN RETURN (inet_client_addr(), inet_client_port(), inet_server_addr(), inet_server_port(), current_query())::visits; END'""",
        "CREATE TRIGGER noted BEFORE INSERT ON visits FOR EACH ROW EXECUTE FUNCTION note()",
        "CREATE TABLE draws (n float8 DEFAULT random())",
    )
    insert = "INSERT INTO visits DEFAULT VALUES RETURNING host(client), client_port, host(server), server_port, query"
    drawn = lab.postgres.admin.sql("SELECT setseed(0.25)", "SELECT random()")
    for node in map(database.through, lab.cluster.running()):
        with node.connect() as connection, socket.socket(fileno=socket.dup(connection.fileno())) as ends:
            assert connection.execute(insert).fetchone() == (*ends.getsockname(), *ends.getpeername(), insert)
        assert node.sql("SELECT setseed(0.25)", "INSERT INTO draws DEFAULT VALUES RETURNING n") == drawn

    database.as_user("admin").sql("CREATE SEQUENCE private", "CREATE DATABASE closed", "REVOKE CONNECT ON DATABASE closed FROM PUBLIC")
    database.fails("42501", "SELECT pg_sequence_last_value('private')")
    database.fails("42501", "SELECT pg_database_size('closed')")


def start_time_and_system_identifier_are_constant(lab):
    nodes = [lab.cluster.admin.through(node) for node in lab.cluster.running()]
    [identifier] = {node.value("SELECT (pg_control_system()).system_identifier") for node in nodes}
    assert identifier > 0
    assert nodes[0].value("SELECT now()") > nodes[0].value("SELECT pg_postmaster_start_time()") == nodes[0].value("SELECT pg_conf_load_time()")


if __name__ == "__main__":
    main(
        [
            every_overload_has_the_same_result_columns,
            references_between_system_tables_resolve,
            triggers_see_the_session_of_the_client_through_every_node,
            start_time_and_system_identifier_are_constant,
        ]
    )
