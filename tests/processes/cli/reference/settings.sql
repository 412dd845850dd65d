-- The cells of each parameter's row, after its category.
SELECT category,
    name,
    CASE WHEN boot_val = '' THEN 'empty' ELSE '`' || boot_val || '`' || coalesce(' ' || unit, '') END,
    CASE
        WHEN context = 'internal' THEN 'fixed'
        WHEN vartype = 'enum' THEN array_to_string(enumvals, ', ')
        WHEN min_val IS NOT NULL THEN min_val || ' to ' || max_val
        WHEN unit = 'ms' THEN 'duration'
        WHEN unit = 'kB' THEN 'size'
        WHEN vartype = 'bool' THEN 'on, off'
        ELSE vartype
    END || CASE WHEN context = 'superuser' THEN '; superusers only' ELSE '' END,
    short_desc
FROM pg_settings
ORDER BY category COLLATE "C", lower(name) COLLATE "C"
