-- Asks PostgreSQL how it groups every pair of operators:
--
--   psql -XqAt -f precedence.sql >precedence.txt      (as a superuser; nothing is committed)
--
-- Each line is an operator that takes a right operand, then one letter for each operator of the first line. L: the first operator
-- is applied first. R: the second is. E: a syntax error. ?: the server's answers do not tell the two apart.
\set ON_ERROR_STOP on
BEGIN;
SET client_min_messages = error;
CREATE TEMP TABLE operators (number serial, before text, after text);
INSERT INTO operators (before, after) SELECT 'x ' || o || ' ', ' ' || o || ' z' FROM unnest(ARRAY[
    'OR', 'AND', 'IS DISTINCT FROM', 'IS NOT DISTINCT FROM', '=', '<>', '<', '>=', 'BETWEEN w AND', 'NOT BETWEEN w AND', 'LIKE',
    'NOT ILIKE', 'SIMILAR TO', 'LIKE w ESCAPE', '||', '->', '~', '!~~*', '&', '<<', '#', 'OPERATOR(pg_catalog.=)',
    'OPERATOR(pg_catalog.*)', '+', '-', '*', '/', '%', '^', 'AT TIME ZONE']) AS o;
INSERT INTO operators (before) VALUES ('NOT '), ('- '), ('+ '), ('~ '), ('@ '), ('|/ ');
INSERT INTO operators (after) SELECT ' ' || o FROM unnest(ARRAY[
    'IS NULL', 'IS NOT TRUE', 'ISNULL', 'NOTNULL', 'IN (z)', 'NOT IN (z, z)', '= ANY (ARRAY[z])', 'LIKE ALL (ARRAY[z])',
    'COLLATE "C"', '::varchar']) AS o;

-- Every operator accepts text and Boolean operands, so that most groupings are valid.
CREATE CAST (text AS boolean) WITH INOUT AS ASSIGNMENT;
DO $$
DECLARE
    l text; r text; name text;
BEGIN
    FOREACH r IN ARRAY ARRAY['text', 'boolean'] LOOP
        EXECUTE format('CREATE FUNCTION pg_temp.f(%s) RETURNS text RETURN NULL', r);
        FOREACH name IN ARRAY ARRAY['-', '+', '~', '@', '|/'] LOOP
            EXECUTE format('CREATE OPERATOR pg_catalog.%s (RIGHTARG = %s, FUNCTION = pg_temp.f)', name, r);
        END LOOP;
        FOREACH l IN ARRAY ARRAY['text', 'boolean'] LOOP
            EXECUTE format('CREATE FUNCTION pg_temp.f(%s, %s) RETURNS text RETURN NULL', l, r);
            EXECUTE format('CREATE FUNCTION pg_temp.test(%s, %s) RETURNS boolean RETURN true', l, r);
            EXECUTE format('CREATE FUNCTION pg_catalog.timezone(%s, %s) RETURNS text RETURN NULL', l, r);
            FOREACH name IN ARRAY string_to_array('= <> < <= > >= ~~ !~~* ~ || -> & << # + - * / % ^', ' ') LOOP
                CONTINUE WHEN to_regoperator(format('%s(%s,%s)', name, l, r)) IS NOT NULL;
                EXECUTE format('CREATE OPERATOR pg_catalog.%s (LEFTARG = %s, RIGHTARG = %s, FUNCTION = pg_temp.%s)',
                    name, l, r, CASE WHEN name ~ '^[=<>]=?$|<>|~' THEN 'test' ELSE 'f' END);
            END LOOP;
        END LOOP;
    END LOOP;
END $$;

CREATE TEMP TABLE t (w text, x text, y text, z text);
CREATE FUNCTION pg_temp.meaning(expression text) RETURNS text LANGUAGE plpgsql AS $$
BEGIN
    EXECUTE format('CREATE TEMP VIEW v AS SELECT %s AS e FROM t', expression);
    RAISE '%', pg_get_viewdef('v'::text);
EXCEPTION
    WHEN syntax_error THEN RETURN 'syntax';
    WHEN OTHERS THEN RETURN SQLERRM;
END $$;

SELECT string_agg(after, E'\t' ORDER BY number) FROM operators;
SELECT first.before || E'\t' || string_agg(CASE WHEN bare = 'syntax' THEN 'E' WHEN l = r THEN '?' WHEN bare = l THEN 'L' WHEN bare = r THEN 'R' END,
    '' ORDER BY second.number)
FROM operators AS first, operators AS second, LATERAL (SELECT
    pg_temp.meaning(first.before || 'y' || second.after) AS bare,
    pg_temp.meaning('(' || first.before || 'y)' || second.after) AS l,
    pg_temp.meaning(first.before || '(y' || second.after || ')') AS r OFFSET 0) AS meanings
WHERE first.before IS NOT NULL AND second.after IS NOT NULL
GROUP BY first.number, first.before ORDER BY first.number;
ROLLBACK;
