-- Prints the definitions and rows of a database as an ordinary session sees them, independently of pg_dump.
SELECT oid::regclass::text, relkind, ARRAY(SELECT unnest(reloptions) ORDER BY 1), relacl, relowner::regrole, obj_description(oid, 'pg_class'),
    CASE WHEN relkind IN ('v', 'm') THEN pg_get_viewdef(oid) END
FROM pg_class WHERE relnamespace::regnamespace::text IN ('public', 'shop') AND relkind NOT IN ('i', 'I') ORDER BY 1;
SELECT attrelid::regclass::text, attname, attoptions, attacl FROM pg_attribute WHERE attoptions IS NOT NULL OR attacl IS NOT NULL ORDER BY 1, 2;
SELECT indexdef FROM pg_indexes WHERE indexname <> 'invoices_pkey' ORDER BY 1;
SELECT tgname FROM pg_trigger ORDER BY 1;
SELECT tablename, policyname, qual FROM pg_policies ORDER BY 1, 2;
SELECT subpublications FROM pg_subscription JOIN pg_database ON pg_database.oid = subdbid WHERE datname = current_database();
EXPLAIN (TOKENS, COSTS OFF) SELECT FROM ONLY invoices WHERE due = '2024-01-05';

SELECT format('SELECT to_jsonb(own) - ''{property_graph_catalog,table_catalog}''::text[] FROM information_schema.%I own ORDER BY 1', relname)
FROM pg_class WHERE relnamespace = 'information_schema'::regnamespace AND relname ~ '^(pg_|property_graphs)' ORDER BY 1 \gexec
SELECT format('SELECT to_jsonb(own) - ''{chunk_name,materialization_hypertable_name}''::text[] FROM %s own ORDER BY 1', oid::regclass)
FROM pg_class WHERE relnamespace = to_regnamespace('timescaledb_information') ORDER BY 1 \gexec

SELECT format('SELECT %1$L, own::text FROM %1$s own ORDER BY 2', oid::regclass)
FROM pg_class WHERE relnamespace::regnamespace::text IN ('public', 'shop') AND relkind IN ('r', 'p', 'v', 'm') ORDER BY 1 \gexec
SELECT sequencename, last_value FROM pg_sequences ORDER BY 1;
SELECT lo_get(4711);
