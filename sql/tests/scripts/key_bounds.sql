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
