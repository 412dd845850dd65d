-- The session supplies the rows of these.
VIEW 14077 pg_cursors (name text, statement text, is_holdable bool, is_binary bool, is_scrollable bool,
    creation_time timestamptz);
VIEW 14095 pg_prepared_statements (name text, statement text, prepare_time timestamptz, parameter_types _regtype,
    from_sql bool, generic_plans int8, custom_plans int8);
VIEW 12002 pg_settings (name text, setting text, unit text, category text, short_desc text, extra_desc text, context text,
    vartype text, source text, min_val text, max_val text, enumvals _text, boot_val text, reset_val text, sourcefile text,
    sourceline int4, pending_restart bool);
VIEW 12974 trandb_memory (usename, pid int4, kind text, bytes int8);

-- Roles. No relation shows a password.
VIEW 1260 pg_authid (oid oid, rolname, rolsuper bool, rolinherit bool, rolcreaterole bool, rolcreatedb bool,
    rolcanlogin bool, rolreplication bool, rolbypassrls bool, rolconnlimit int4, rolpassword text,
    rolvaliduntil timestamptz) AS
SELECT oid, rolname, rolsuper, rolinherit, rolcreaterole, rolcreatedb, rolcanlogin, rolreplication, rolbypassrls, rolconnlimit,
    NULL, rolvaliduntil
FROM pg_roles;

VIEW 12700 pg_user (usename, usesysid oid, usecreatedb bool, usesuper bool, userepl bool, usebypassrls bool, passwd text,
    valuntil timestamptz, useconfig _text) AS
SELECT rolname, oid, rolcreatedb, rolsuper, rolreplication, rolbypassrls, rolpassword, rolvaliduntil, rolconfig
FROM pg_roles WHERE rolcanlogin;

VIEW 12701 pg_shadow (LIKE pg_user) AS
SELECT usename, usesysid, usecreatedb, usesuper, userepl, usebypassrls, NULL, valuntil, useconfig FROM pg_user;

VIEW 12702 pg_group (groname, grosysid oid, grolist _oid) AS
SELECT r.rolname, r.oid, coalesce(m.members, '{}')
FROM pg_roles r LEFT JOIN (SELECT roleid, array_agg(member) AS members FROM pg_auth_members GROUP BY roleid) m ON m.roleid = r.oid
WHERE NOT r.rolcanlogin;

-- The operators that search an index, with PostgreSQL's strategy numbers.
VIEW 2602 pg_amop (oid oid, amopfamily oid, amoplefttype oid, amoprighttype oid, amopstrategy int2, amoppurpose char,
    amopopr oid, amopmethod oid, amopsortfamily oid) AS
SELECT 10000 + row_number() OVER (ORDER BY c.oid, o.oid), c.opcfamily, o.oprleft, o.oprright, s.strategy, 's', o.oid, c.opcmethod, 0
FROM (VALUES
    ('btree', '%', '<', 1), ('btree', '%', '<=', 2), ('btree', '%', '=', 3), ('btree', '%', '>=', 4), ('btree', '%', '>', 5),
    ('brin', '%', '<', 1), ('brin', '%', '<=', 2), ('brin', '%', '=', 3), ('brin', '%', '>=', 4), ('brin', '%', '>', 5),
    ('hash', '%', '=', 1), ('gin', 'array_ops', '&&', 1), ('gin', 'array_ops', '@>', 2), ('gin', 'jsonb%', '@>', 7),
    ('gin', 'jsonb_ops', '?', 9), ('gin', 'jsonb_ops', '?|', 10), ('gin', 'jsonb_ops', '?&', 11),
    ('gin', 'tsvector_ops', '@@', 1), ('gist', 'tsvector_ops', '@@', 1)
) s (method, classes, sign, strategy)
JOIN pg_am m ON m.amname = s.method
JOIN pg_opclass c ON c.opcmethod = m.oid AND c.opcname LIKE s.classes
JOIN pg_operator o ON o.oprleft = c.opcintype AND o.oprname = s.sign
WHERE o.oprright = o.oprleft OR s.method IN ('gin', 'gist');

VIEW 14085 pg_available_extension_versions (name, version text, installed bool, superuser bool, trusted bool,
    relocatable bool, schema, requires _name, comment text) AS
SELECT name, default_version, installed_version IS NOT NULL, false, true, false,
    CASE name WHEN 'plpgsql' THEN 'pg_catalog' END, NULL, comment
FROM pg_available_extensions;

VIEW 14130 pg_config (name text, setting text) AS
SELECT 'VERSION', 'PostgreSQL ' || current_setting('server_version');

-- TranDB has no such objects.
VIEW 2603 pg_amproc (oid oid, amprocfamily oid, amproclefttype oid, amprocrighttype oid, amprocnum int2, amproc regproc);
VIEW 14138 pg_backend_memory_contexts (name text, ident text, parent text, level int4, total_bytes int8, total_nblocks int8,
    free_bytes int8, free_chunks int8, used_bytes int8);
VIEW 3466 pg_event_trigger (oid oid, evtname, evtevent, evtowner oid, evtfoid oid, evtenabled char, evttags _text);
VIEW 14110 pg_file_settings (sourcefile text, sourceline int4, seqno int4, name text, setting text, applied bool,
    error text);
VIEW 2328 pg_foreign_data_wrapper (oid oid, fdwname, fdwowner oid, fdwhandler oid, fdwvalidator oid, fdwacl _aclitem,
    fdwoptions _text);
VIEW 1417 pg_foreign_server (oid oid, srvname, srvowner oid, srvfdw oid, srvtype text, srvversion text, srvacl _aclitem,
    srvoptions _text);
VIEW 14114 pg_hba_file_rules (line_number int4, type text, database _text, user_name _text, address text, netmask text,
    auth_method text, options _text, error text);
VIEW 14118 pg_ident_file_mappings (line_number int4, map_name text, sys_name text, pg_username text, error text);
VIEW 14090 pg_prepared_xacts (transaction xid, gid text, prepared timestamptz, owner, database);
VIEW 14023 pg_rules (schemaname, tablename, rulename, definition text);
VIEW 14134 pg_shmem_allocations (name text, off int8, size int8, allocated_size int8);
VIEW 3576 pg_transform (oid oid, trftype oid, trflang oid, trffromsql regproc, trftosql regproc);
VIEW 3118 pg_foreign_table (ftrelid oid, ftserver oid, ftoptions _text);
VIEW 6243 pg_parameter_acl (oid oid, parname text, paracl _aclitem);
VIEW 3596 pg_seclabel (objoid oid, classoid oid, objsubid int4, provider text, label text);
VIEW 12010 pg_seclabels (objoid oid, classoid oid, objsubid int4, objtype text, objnamespace oid, objname text,
    provider text, label text);
VIEW 3592 pg_shseclabel (objoid oid, classoid oid, provider text, label text);
VIEW 1418 pg_user_mapping (oid oid, umuser oid, umserver oid, umoptions _text);
VIEW 12202 pg_user_mappings (umid oid, srvid oid, srvname, umuser oid, usename, umoptions _text);
