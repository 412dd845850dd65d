-- A scan skips the comparisons that its keys express. Each result is compared with that of a filter that no index can serve.
CREATE TABLE grid (id int PRIMARY KEY, a smallint, b bigint, c text);
INSERT INTO grid
SELECT row_number() OVER (ORDER BY a, b), a, b, CASE WHEN a < 0 THEN '' WHEN a > 0 THEN 'a' || a END
FROM unnest(ARRAY[NULL, -32768, -1, 0, 1, 32767]) a, unnest(ARRAY[NULL, -9223372036854775808, 0, 1, 9223372036854775807]) b;

CREATE FUNCTION differences() RETURNS TABLE (compared bigint, matched bigint, wrong text) LANGUAGE plpgsql AS $$
DECLARE
    test text;
    x bigint;
    y bigint;
    by_key int[];
    by_filter int[];
    limits bigint[] := ARRAY[NULL, -9223372036854775808, -32769, 0, 1, 32767, 9223372036854775807];
BEGIN
    compared := 0;
    matched := 0;
    FOREACH test IN ARRAY ARRAY[
        '@a > $1 AND @a <= $2', '@a >= $1 AND @a < $2', '@a < $1 AND @a <= $2', '@a > $1 AND @a >= $2', '@a = $1 AND @a = $2',
        '@a = $1 AND @b < $2', '@a = $1 AND @b >= $2', '@a = $1 AND @b = $2', '@a <= $1 AND @b > $2', '@id > $1 AND @id <= $2'
    ] LOOP
        FOREACH x IN ARRAY limits LOOP
            FOREACH y IN ARRAY limits LOOP
                EXECUTE 'SELECT ARRAY(SELECT id FROM grid WHERE ' || replace(test, '@', '') || ' ORDER BY id), '
                    'ARRAY(SELECT id FROM grid WHERE ' || replace(test, '@', '0.0 + ') || ' ORDER BY id)' INTO by_key, by_filter USING x, y;
                compared := compared + 1;
                matched := matched + cardinality(by_key);
                IF by_key <> by_filter THEN
                    wrong := concat_ws('; ', wrong, format('%s for %s, %s', test, x, y));
                END IF;
            END LOOP;
        END LOOP;
    END LOOP;
    RETURN NEXT;
END $$;

SET enable_seqscan = off;
CREATE INDEX ascending ON grid (a, b);
SELECT * FROM differences();
DROP INDEX ascending;
CREATE INDEX descending ON grid (a DESC, b DESC NULLS LAST);
SELECT * FROM differences();
DROP INDEX descending;
CREATE UNIQUE INDEX mixed ON grid (a NULLS FIRST, b DESC) NULLS NOT DISTINCT;
SELECT * FROM differences();

-- The transaction's own rows pass the same bounds.
BEGIN;
UPDATE grid SET a = 2 WHERE a = 0;
DELETE FROM grid WHERE a = 1 AND b = 1;
SELECT * FROM differences();
ROLLBACK;

-- An equality finds no NULL, and no longer text.
CREATE INDEX ON grid (c);
PREPARE named (text) AS SELECT count(*) FROM grid WHERE c = $1;
EXECUTE named(NULL);
EXECUTE named('');
EXECUTE named('a');
EXECUTE named('a1');

-- Other types, in the first column of an index and in a later one. The texts have the bytes that keys escape, and their neighbors.
CREATE TABLE kinds (id serial PRIMARY KEY, z int, t text, v varchar(8), d date, s timestamp, u uuid);
INSERT INTO kinds (z, t, v, d, s, u)
SELECT 0, t, t, d, d + interval '1 hour', md5(t)::uuid
FROM unnest(
    ARRAY[NULL, '', chr(1), chr(2), '-', '.', '/', '0', 'a', 'a' || chr(1), 'a ', 'a-', 'a.', 'a/', 'a/b', 'a0', 'aa', 'é'],
    ARRAY[NULL, '-infinity', '0001-01-01', '1999-12-31', '2000-01-01', '2000-01-02', 'infinity']::date[]
) pairs (t, d);

CREATE FUNCTION differences_of(name text) RETURNS TABLE (matched bigint, wrong text) LANGUAGE plpgsql AS $$
DECLARE
    test text;
    bound text;
    by_key int[];
    by_filter int[];
BEGIN
    matched := 0;
    FOR bound IN EXECUTE format('SELECT DISTINCT format(''%%L::%%s'', %I, pg_typeof(%1$I)) FROM kinds', name) LOOP
        FOREACH test IN ARRAY ARRAY['<', '<=', '=', '>=', '>'] LOOP
            EXECUTE format('SELECT ARRAY(SELECT id FROM kinds WHERE z = 0 AND %1$I %2$s %3$s ORDER BY id) || ARRAY(SELECT id FROM kinds WHERE %1$I %2$s %3$s ORDER BY id), '
                'ARRAY(SELECT id FROM kinds WHERE CASE WHEN id > 0 THEN %1$I END %2$s %3$s ORDER BY id)', name, test, bound) INTO by_key, by_filter;
            matched := matched + cardinality(by_filter);
            IF by_key <> by_filter || by_filter THEN
                wrong := concat_ws('; ', wrong, test || bound);
            END IF;
        END LOOP;
    END LOOP;
    RETURN NEXT;
END $$;

CREATE INDEX t1 ON kinds (t);
CREATE INDEX v1 ON kinds (v);
CREATE INDEX d1 ON kinds (d);
CREATE INDEX s1 ON kinds (s);
CREATE INDEX u1 ON kinds (u);
CREATE INDEX t2 ON kinds (z, t DESC);
CREATE INDEX v2 ON kinds (z, v DESC);
CREATE INDEX d2 ON kinds (z, d DESC);
CREATE INDEX s2 ON kinds (z, s DESC);
CREATE INDEX u2 ON kinds (z, u DESC);
SELECT name, found.* FROM unnest(ARRAY['t', 'v', 'd', 's', 'u']) name, differences_of(name) found;
DROP INDEX t1, v1, d1, s1, u1, t2, v2, d2, s2, u2;
CREATE INDEX ON kinds (t DESC);
CREATE INDEX ON kinds (v DESC NULLS LAST);
CREATE INDEX ON kinds (d DESC);
CREATE INDEX ON kinds (z, t);
CREATE INDEX ON kinds (z, v NULLS FIRST);
CREATE INDEX ON kinds (z, s);
SELECT name, found.* FROM unnest(ARRAY['t', 'v', 'd', 's', 'u']) name, differences_of(name) found;

-- A cast or a collation that changes the comparison keeps its filter.
SELECT count(*) FROM kinds WHERE v::varchar(1) = 'a';
SELECT count(*) FROM kinds WHERE v::char(8) = 'a';
SELECT count(*) FROM kinds WHERE d >= timestamp '2000-01-01 12:00';
SELECT count(*) FROM kinds WHERE s <= date '2000-01-01';

-- A limit that is a parameter sizes the first page.
PREPARE page (text, int, int) AS SELECT id FROM kinds WHERE t >= $1 AND id % 2 = 0 ORDER BY t LIMIT $2 OFFSET $3;
EXECUTE page('a', 0, 0);
EXECUTE page('a', 1, 0);
EXECUTE page('a', 2, 1);
EXECUTE page('a', NULL, 3);
