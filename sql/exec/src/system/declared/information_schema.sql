-- A column of type name, varchar, int4 or timestamptz gets the corresponding domain.
VIEW 14429 information_schema_catalog_name (catalog_name) AS
SELECT current_database();

VIEW 14452 character_sets (character_set_catalog, character_set_schema, character_set_name, character_repertoire,
    form_of_use, default_collate_catalog, default_collate_schema, default_collate_name) AS
SELECT NULL, NULL, 'UTF8', 'UCS', 'UTF8', d.datname, 'pg_catalog',
    coalesce((
        SELECT collname FROM pg_collation WHERE d.datlocprovider = 'c' AND collcollate = d.datcollate AND collctype = d.datctype
        ORDER BY collencoding DESC, collname LIMIT 1
    ), 'default')
FROM pg_database d WHERE d.datname = current_database();

VIEW 14472 collation_character_set_applicability (collation_catalog, collation_schema, collation_name,
    character_set_catalog, character_set_schema, character_set_name) AS
SELECT current_database(), n.nspname, c.collname, NULL, NULL, 'UTF8' FROM pg_collation c JOIN pg_namespace n ON n.oid = c.collnamespace;

-- Types
VIEW 14665 user_defined_types (user_defined_type_catalog, user_defined_type_schema, user_defined_type_name,
    user_defined_type_category varchar, is_instantiable varchar, is_final varchar, ordering_form varchar,
    ordering_category varchar, ordering_routine_catalog, ordering_routine_schema, ordering_routine_name,
    reference_type varchar, data_type varchar, character_maximum_length int4, character_octet_length int4,
    character_set_catalog, character_set_schema, character_set_name, collation_catalog, collation_schema, collation_name,
    numeric_precision int4, numeric_precision_radix int4, numeric_scale int4, datetime_precision int4,
    interval_type varchar, interval_precision int4, source_dtd_identifier, ref_dtd_identifier) AS
SELECT current_database(), n.nspname, c.relname, 'STRUCTURED', 'YES'
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE c.relkind = 'c' AND has_type_privilege(c.reltype, 'USAGE');

VIEW 14482 column_domain_usage (domain_catalog, domain_schema, domain_name, table_catalog, table_schema, table_name,
    column_name) AS
SELECT domain_catalog, domain_schema, domain_name, table_catalog, table_schema, table_name, column_name
FROM information_schema.columns JOIN pg_namespace n ON n.nspname = domain_schema
JOIN pg_type t ON t.typnamespace = n.oid AND t.typname = domain_name
WHERE pg_has_role(t.typowner, 'USAGE');

VIEW 14492 column_udt_usage (udt_catalog, udt_schema, udt_name, table_catalog, table_schema, table_name, column_name) AS
SELECT udt_catalog, udt_schema, udt_name, table_catalog, table_schema, table_name, column_name
FROM information_schema.columns JOIN pg_namespace n ON n.nspname = udt_schema
JOIN pg_type t ON t.typnamespace = n.oid AND t.typname = udt_name
WHERE pg_has_role(t.typowner, 'USAGE');

VIEW 14517 domain_udt_usage (udt_catalog, udt_schema, udt_name, domain_catalog, domain_schema, domain_name) AS
SELECT udt_catalog, udt_schema, udt_name, domain_catalog, domain_schema, domain_name
FROM information_schema.domains JOIN pg_namespace n ON n.nspname = udt_schema
JOIN pg_type t ON t.typnamespace = n.oid AND t.typname = udt_name
WHERE pg_has_role(t.typowner, 'USAGE');

VIEW 14690 data_type_privileges (object_catalog, object_schema, object_name, object_type varchar, dtd_identifier) AS
SELECT table_catalog, table_schema, table_name, 'TABLE', dtd_identifier FROM information_schema.columns
UNION ALL SELECT udt_catalog, udt_schema, udt_name, 'USER-DEFINED TYPE', dtd_identifier FROM information_schema.attributes
UNION ALL SELECT domain_catalog, domain_schema, domain_name, 'DOMAIN', dtd_identifier FROM information_schema.domains
UNION ALL SELECT specific_catalog, specific_schema, specific_name, 'ROUTINE', dtd_identifier FROM information_schema.routines
UNION ALL SELECT specific_catalog, specific_schema, specific_name, 'ROUTINE', dtd_identifier FROM information_schema.parameters;

VIEW 14695 element_types (object_catalog, object_schema, object_name, object_type varchar, collection_type_identifier,
    data_type varchar, character_maximum_length int4, character_octet_length int4, character_set_catalog,
    character_set_schema, character_set_name, collation_catalog, collation_schema, collation_name, numeric_precision int4,
    numeric_precision_radix int4, numeric_scale int4, datetime_precision int4, interval_type varchar,
    interval_precision int4, domain_default varchar, udt_catalog, udt_schema, udt_name, scope_catalog, scope_schema,
    scope_name, maximum_cardinality int4, dtd_identifier) AS
SELECT current_database(), o.place, o.object, o.kind, o.id,
    CASE n.nspname WHEN 'pg_catalog' THEN format_type(e.oid, NULL) ELSE 'USER-DEFINED' END, NULL, NULL, NULL, NULL, NULL,
    CASE WHEN o.collation_name IS NOT NULL THEN current_database() END, o.collation_schema, o.collation_name,
    NULL, NULL, NULL, NULL, NULL, NULL, NULL, current_database(), n.nspname, e.typname, NULL, NULL, NULL, NULL, 'a' || o.id
FROM (
    SELECT table_schema, table_name, 'TABLE', dtd_identifier, udt_schema, udt_name, collation_schema, collation_name
    FROM information_schema.columns WHERE domain_name IS NULL
    UNION ALL SELECT udt_schema, udt_name, 'USER-DEFINED TYPE', dtd_identifier, attribute_udt_schema, attribute_udt_name,
        collation_schema, collation_name
    FROM information_schema.attributes
    UNION ALL SELECT domain_schema, domain_name, 'DOMAIN', dtd_identifier, udt_schema, udt_name, collation_schema, collation_name
    FROM information_schema.domains
    UNION ALL SELECT specific_schema, specific_name, 'ROUTINE', dtd_identifier, type_udt_schema, type_udt_name, NULL, NULL
    FROM information_schema.routines
    UNION ALL SELECT specific_schema, specific_name, 'ROUTINE', dtd_identifier, udt_schema, udt_name, NULL, NULL
    FROM information_schema.parameters
) o (place, object, kind, id, udt_schema, udt_name, collation_schema, collation_name)
JOIN pg_namespace n ON n.nspname = o.udt_schema
JOIN pg_type a ON a.typnamespace = n.oid AND a.typname = o.udt_name AND a.typlen = -1
JOIN pg_type e ON e.oid = a.typelem;

-- Dependencies. A user sees those on its own objects. No two objects have the same OID.
VIEW 14477 column_column_usage (table_catalog, table_schema, table_name, column_name, dependent_column) AS
SELECT current_database(), n.nspname, t.relname, used.attname, own.attname
FROM pg_attrdef e
JOIN pg_depend d ON d.classid = 'pg_attrdef'::regclass AND d.objid = e.oid AND d.refobjid = e.adrelid AND d.deptype = 'n'
JOIN pg_attribute own ON own.attrelid = e.adrelid AND own.attnum = e.adnum
JOIN pg_attribute used ON used.attrelid = e.adrelid AND used.attnum = d.refobjsubid
JOIN pg_class t ON t.oid = e.adrelid JOIN pg_namespace n ON n.oid = t.relnamespace
WHERE pg_has_role(t.relowner, 'USAGE');

VIEW 14507 constraint_table_usage (table_catalog, table_schema, table_name, constraint_catalog, constraint_schema,
    constraint_name) AS
SELECT current_database(), tn.nspname, t.relname, current_database(), cn.nspname, c.conname
FROM pg_constraint c JOIN pg_namespace cn ON cn.oid = c.connamespace
JOIN pg_index i ON i.indexrelid = c.conindid
JOIN pg_class t ON t.oid = i.indrelid JOIN pg_namespace tn ON tn.oid = t.relnamespace
WHERE c.contype <> 'x' AND pg_has_role(t.relowner, 'USAGE');

VIEW 14457 check_constraint_routine_usage (constraint_catalog, constraint_schema, constraint_name, specific_catalog,
    specific_schema, specific_name) AS
SELECT DISTINCT current_database(), an.nspname, a.conname, current_database(), bn.nspname, b.proname || '_' || b.oid
FROM pg_depend d
JOIN pg_constraint a ON a.oid = d.objid JOIN pg_namespace an ON an.oid = a.connamespace
JOIN pg_proc b ON b.oid = d.refobjid JOIN pg_namespace bn ON bn.oid = b.pronamespace
WHERE d.classid = 'pg_constraint'::regclass AND d.deptype = 'n' AND pg_has_role(b.proowner, 'USAGE');

VIEW 14550 routine_column_usage (specific_catalog, specific_schema, specific_name, routine_catalog, routine_schema,
    routine_name, table_catalog, table_schema, table_name, column_name) AS
SELECT DISTINCT current_database(), an.nspname, a.proname || '_' || a.oid, current_database(), an.nspname, a.proname,
    current_database(), bn.nspname, b.relname, c.attname
FROM pg_depend d
JOIN pg_proc a ON a.oid = d.objid JOIN pg_namespace an ON an.oid = a.pronamespace
JOIN pg_class b ON b.oid = d.refobjid JOIN pg_namespace bn ON bn.oid = b.relnamespace
JOIN pg_attribute c ON c.attrelid = b.oid AND c.attnum = d.refobjsubid
WHERE d.classid = 'pg_proc'::regclass AND d.deptype = 'n' AND b.relkind IN ('r', 'p', 'v') AND pg_has_role(b.relowner, 'USAGE');

VIEW 14564 routine_routine_usage (specific_catalog, specific_schema, specific_name, routine_catalog, routine_schema,
    routine_name) AS
SELECT DISTINCT current_database(), an.nspname, a.proname || '_' || a.oid, current_database(), bn.nspname, b.proname || '_' || b.oid
FROM pg_depend d
JOIN pg_proc a ON a.oid = d.objid JOIN pg_namespace an ON an.oid = a.pronamespace
JOIN pg_proc b ON b.oid = d.refobjid JOIN pg_namespace bn ON bn.oid = b.pronamespace
WHERE d.classid = 'pg_proc'::regclass AND d.deptype = 'n' AND a.prokind <> 'a' AND pg_has_role(b.proowner, 'USAGE');

VIEW 14569 routine_sequence_usage (specific_catalog, specific_schema, specific_name, routine_catalog, routine_schema,
    routine_name, sequence_catalog, sequence_schema, sequence_name) AS
SELECT DISTINCT current_database(), an.nspname, a.proname || '_' || a.oid, current_database(), an.nspname, a.proname,
    current_database(), bn.nspname, b.relname
FROM pg_depend d
JOIN pg_proc a ON a.oid = d.objid JOIN pg_namespace an ON an.oid = a.pronamespace
JOIN pg_class b ON b.oid = d.refobjid JOIN pg_namespace bn ON bn.oid = b.relnamespace
WHERE d.classid = 'pg_proc'::regclass AND d.deptype = 'n' AND b.relkind = 'S' AND pg_has_role(b.relowner, 'USAGE');

VIEW 14574 routine_table_usage (specific_catalog, specific_schema, specific_name, routine_catalog, routine_schema,
    routine_name, table_catalog, table_schema, table_name) AS
SELECT DISTINCT current_database(), an.nspname, a.proname || '_' || a.oid, current_database(), an.nspname, a.proname,
    current_database(), bn.nspname, b.relname
FROM pg_depend d
JOIN pg_proc a ON a.oid = d.objid JOIN pg_namespace an ON an.oid = a.pronamespace
JOIN pg_class b ON b.oid = d.refobjid JOIN pg_namespace bn ON bn.oid = b.relnamespace
WHERE d.classid = 'pg_proc'::regclass AND d.deptype = 'n' AND b.relkind IN ('r', 'p', 'v') AND pg_has_role(b.relowner, 'USAGE');

VIEW 14670 view_column_usage (view_catalog, view_schema, view_name, table_catalog, table_schema, table_name, column_name) AS
SELECT DISTINCT current_database(), an.nspname, a.relname, current_database(), bn.nspname, b.relname, c.attname
FROM pg_depend d
JOIN pg_rewrite w ON w.oid = d.objid JOIN pg_class a ON a.oid = w.ev_class AND a.relkind = 'v'
JOIN pg_namespace an ON an.oid = a.relnamespace
JOIN pg_class b ON b.oid = d.refobjid JOIN pg_namespace bn ON bn.oid = b.relnamespace
JOIN pg_attribute c ON c.attrelid = b.oid AND c.attnum = d.refobjsubid
WHERE d.classid = 'pg_rewrite'::regclass AND d.deptype = 'n' AND b.relkind IN ('r', 'p', 'v') AND pg_has_role(b.relowner, 'USAGE');

VIEW 14675 view_routine_usage (table_catalog, table_schema, table_name, specific_catalog, specific_schema, specific_name) AS
SELECT DISTINCT current_database(), an.nspname, a.relname, current_database(), bn.nspname, b.proname || '_' || b.oid
FROM pg_depend d
JOIN pg_rewrite w ON w.oid = d.objid JOIN pg_class a ON a.oid = w.ev_class AND a.relkind = 'v'
JOIN pg_namespace an ON an.oid = a.relnamespace
JOIN pg_proc b ON b.oid = d.refobjid JOIN pg_namespace bn ON bn.oid = b.pronamespace
WHERE d.classid = 'pg_rewrite'::regclass AND d.deptype = 'n' AND pg_has_role(b.proowner, 'USAGE');

VIEW 14680 view_table_usage (view_catalog, view_schema, view_name, table_catalog, table_schema, table_name) AS
SELECT DISTINCT current_database(), an.nspname, a.relname, current_database(), bn.nspname, b.relname
FROM pg_depend d
JOIN pg_rewrite w ON w.oid = d.objid JOIN pg_class a ON a.oid = w.ev_class AND a.relkind = 'v'
JOIN pg_namespace an ON an.oid = a.relnamespace
JOIN pg_class b ON b.oid = d.refobjid JOIN pg_namespace bn ON bn.oid = b.relnamespace
WHERE d.classid = 'pg_rewrite'::regclass AND d.deptype = 'n' AND b.relkind IN ('r', 'p', 'v') AND pg_has_role(b.relowner, 'USAGE');

-- Privileges
VIEW 14443 administrable_role_authorizations (grantee, role_name, is_grantable varchar) AS
SELECT grantee, role_name, is_grantable FROM information_schema.applicable_roles WHERE is_grantable <> 'NO';

VIEW 14647 udt_privileges (grantor, grantee, udt_catalog, udt_schema, udt_name, privilege_type varchar,
    is_grantable varchar) AS
SELECT pg_get_userbyid(g.grantor), CASE g.grantee WHEN 0 THEN 'PUBLIC' ELSE pg_get_userbyid(g.grantee) END,
    current_database(), n.nspname, t.typname, 'TYPE USAGE', CASE WHEN g.is_grantable OR g.grantee = t.typowner THEN 'YES' ELSE 'NO' END
FROM pg_type t JOIN pg_namespace n ON n.oid = t.typnamespace, aclexplode(coalesce(t.typacl, acldefault('T', t.typowner))) g
WHERE t.typtype = 'c' AND (g.grantee = 0 OR pg_has_role(g.grantee, 'USAGE') OR pg_has_role(g.grantor, 'USAGE'));

VIEW 14652 role_udt_grants (LIKE udt_privileges) AS
SELECT * FROM information_schema.udt_privileges WHERE grantee <> 'PUBLIC' OR pg_has_role(grantor, 'USAGE');

VIEW 14656 usage_privileges (grantor, grantee, object_catalog, object_schema, object_name, object_type varchar,
    privilege_type varchar, is_grantable varchar) AS
SELECT pg_get_userbyid(g.grantor), CASE g.grantee WHEN 0 THEN 'PUBLIC' ELSE pg_get_userbyid(g.grantee) END,
    current_database(), n.nspname, o.object, o.kind, 'USAGE', CASE WHEN g.is_grantable OR g.grantee = o.holder THEN 'YES' ELSE 'NO' END
FROM (
    SELECT typnamespace, typname, 'DOMAIN', typowner, coalesce(typacl, acldefault('T', typowner)) FROM pg_type WHERE typtype = 'd'
    UNION ALL SELECT relnamespace, relname, 'SEQUENCE', relowner, coalesce(relacl, acldefault('s', relowner))
    FROM pg_class WHERE relkind = 'S'
    UNION ALL SELECT collnamespace, collname, 'COLLATION', collowner, ARRAY[makeaclitem(0, collowner, 'USAGE', false)] FROM pg_collation
) o (place, object, kind, holder, acl) JOIN pg_namespace n ON n.oid = o.place, aclexplode(o.acl) g
WHERE g.privilege_type = 'USAGE' AND (g.grantee = 0 OR pg_has_role(g.grantee, 'USAGE') OR pg_has_role(g.grantor, 'USAGE'));

VIEW 14661 role_usage_grants (LIKE usage_privileges) AS
SELECT * FROM information_schema.usage_privileges WHERE grantee <> 'PUBLIC' OR pg_has_role(grantor, 'USAGE');

-- The implementation, by the item numbers of the SQL standard.
VIEW 14598 sql_implementation_info (implementation_info_id varchar, implementation_info_name varchar, integer_value int4,
    character_value varchar, comments varchar) AS
VALUES ('2', 'DATA SOURCE NAME', NULL, ''), ('13', 'SERVER NAME', NULL, ''), ('17', 'DBMS NAME', NULL, 'PostgreSQL'),
    ('18', 'DBMS VERSION', NULL, current_setting('server_version') || '.0000'), ('23', 'CURSOR COMMIT BEHAVIOR', 1, NULL),
    ('26', 'DEFAULT TRANSACTION ISOLATION', 2, NULL), ('28', 'IDENTIFIER CASE', 3, NULL), ('46', 'TRANSACTION CAPABLE', 2, NULL),
    ('85', 'NULL COLLATION', 0, NULL), ('94', 'SPECIAL CHARACTERS', NULL, ''), ('10003', 'CATALOG NAME', NULL, 'Y'),
    ('10004', 'COLLATING SEQUENCE', NULL, (SELECT default_collate_name::text FROM information_schema.character_sets));

VIEW 14608 sql_sizing (sizing_id int4, sizing_name varchar, supported_value int4, comments varchar) AS
SELECT id, 'MAXIMUM ' || item || ' LENGTH', current_setting('max_identifier_length')::int4
FROM (VALUES (30, 'COLUMN NAME'), (31, 'CURSOR NAME'), (32, 'SCHEMA NAME'), (34, 'CATALOG NAME'), (35, 'TABLE NAME'),
    (107, 'USER NAME'), (10005, 'IDENTIFIER'), (25004, 'SESSION USER'), (25005, 'SYSTEM USER')) names (id, item)
UNION ALL VALUES (100, 'MAXIMUM COLUMNS IN SELECT', 1664), (101, 'MAXIMUM COLUMNS IN TABLE', 1600);

-- TranDB makes no claims of conformance.
VIEW 14593 sql_features (feature_id varchar, feature_name varchar, sub_feature_id varchar, sub_feature_name varchar,
    is_supported varchar, is_verified_by varchar, comments varchar);
VIEW 14603 sql_parts (feature_id varchar, feature_name varchar, is_supported varchar, is_verified_by varchar,
    comments varchar);

-- There are no transforms and no foreign data.
VIEW 14632 transforms (udt_catalog, udt_schema, udt_name, specific_catalog, specific_schema, specific_name, group_name,
    transform_type varchar);
VIEW 14705 column_options (table_catalog, table_schema, table_name, column_name, option_name, option_value varchar);
VIEW 14709 _pg_foreign_data_wrappers (oid oid, fdwowner oid, fdwoptions _text, foreign_data_wrapper_catalog,
    foreign_data_wrapper_name, authorization_identifier, foreign_data_wrapper_language varchar);
VIEW 14721 _pg_foreign_servers (oid oid, srvoptions _text, foreign_server_catalog, foreign_server_name,
    foreign_data_wrapper_catalog, foreign_data_wrapper_name, foreign_server_type varchar, foreign_server_version varchar,
    authorization_identifier);
VIEW 14700 _pg_foreign_table_columns (nspname, relname, attname, attfdwoptions _text);
VIEW 14734 _pg_foreign_tables (foreign_table_catalog, foreign_table_schema, foreign_table_name, ftoptions _text,
    foreign_server_catalog, foreign_server_name, authorization_identifier);
VIEW 14747 _pg_user_mappings (oid oid, umoptions _text, umuser oid, authorization_identifier, foreign_server_catalog,
    foreign_server_name, srvowner);
VIEW 14713 foreign_data_wrapper_options (foreign_data_wrapper_catalog, foreign_data_wrapper_name, option_name,
    option_value varchar);
VIEW 14717 foreign_data_wrappers (foreign_data_wrapper_catalog, foreign_data_wrapper_name, authorization_identifier,
    library_name varchar, foreign_data_wrapper_language varchar);
VIEW 14726 foreign_server_options (foreign_server_catalog, foreign_server_name, option_name, option_value varchar);
VIEW 14730 foreign_servers (foreign_server_catalog, foreign_server_name, foreign_data_wrapper_catalog,
    foreign_data_wrapper_name, foreign_server_type varchar, foreign_server_version varchar, authorization_identifier);
VIEW 14739 foreign_table_options (foreign_table_catalog, foreign_table_schema, foreign_table_name, option_name,
    option_value varchar);
VIEW 14743 foreign_tables (foreign_table_catalog, foreign_table_schema, foreign_table_name, foreign_server_catalog,
    foreign_server_name);
VIEW 14752 user_mapping_options (authorization_identifier, foreign_server_catalog, foreign_server_name, option_name,
    option_value varchar);
VIEW 14757 user_mappings (authorization_identifier, foreign_server_catalog, foreign_server_name);
