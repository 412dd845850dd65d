-- The routines that SQL can call: kind and signature.
SELECT prokind, proname || '(' || pg_get_function_arguments(oid) || ')' || coalesce(' → ' || pg_get_function_result(oid), '')
FROM pg_proc
WHERE pronamespace = 'pg_catalog'::regnamespace
    -- The input and output functions of types.
    AND NOT (proargtypes::oid[] || prorettype) && '{cstring, cstring[], internal}'::regtype[]::oid[]
    AND oid NOT IN (SELECT typsend::oid FROM pg_type) AND proname <> 'enum_send'
    AND oid NOT IN (SELECT oprcode::oid FROM pg_operator WHERE oprcode::text !~ '^(jsonb?_extract_path|starts_with|array_(app|prep)end|array_cat)')
    -- These exist only to be refused.
    AND prosrc <> 'unsupported'
    AND proname NOT IN ('add_dimension', 'by_hash', 'lo_export', 'lo_import')
