CREATE DOMAIN code AS varchar(4) CHECK (VALUE <> 'bad');
CREATE TYPE pair AS (v varchar(4), n numeric(4, 1));
CREATE TABLE source (v varchar(4), c char(4), n numeric(4, 1), t timestamp(0), d code, a varchar(4)[], p pair);
CREATE TABLE target (LIKE source);
INSERT INTO source VALUES ('a', 'a', 1.5, '2020-01-01', 'a', '{a}', '(a,1.5)');
-- A recursive term may leave the modifier of the first one.
INSERT INTO target (v) WITH RECURSIVE r (v) AS (SELECT v FROM source UNION ALL SELECT (v || '/b')::varchar FROM r WHERE length(v) < 9) TABLE r;
WITH RECURSIVE r (n, before, i) AS (SELECT n, n, 1 FROM source UNION ALL SELECT n * 1.05, n::numeric(4, 1), i + 1 FROM r WHERE i < 3)
SELECT CASE i WHEN 1 THEN n + 0.00 ELSE n END, n::numeric(4, 1), before FROM r;
INSERT INTO target (t) WITH RECURSIVE r (t) AS (SELECT t FROM source UNION SELECT t + '0.7 s' FROM r WHERE t = '2020-01-01') TABLE r RETURNING t;
-- differs: PostgreSQL refuses the query, because a domain is a type of its own there.
-- trandb: a/b
-- trandb: a/b/b
WITH RECURSIVE r (d) AS (SELECT d FROM source UNION ALL SELECT (d || '/b')::varchar FROM r WHERE length(d) < 5) SELECT d FROM r WHERE d <> 'a';
CREATE TABLE kept AS WITH RECURSIVE r AS (SELECT v, n, d, 1 AS i FROM source UNION ALL SELECT r.v, s.n, r.d, i + 1 FROM source s, r WHERE i < 2) TABLE r;
SELECT format_type(atttypid, atttypmod) FROM pg_attribute WHERE attrelid = 'kept'::regclass AND attnum > 0 ORDER BY attnum;
-- So may the other side of a set operation, another branch or another row.
INSERT INTO target (v) SELECT v FROM source UNION ALL SELECT 'too long';
INSERT INTO target (v) SELECT v FROM source UNION ALL SELECT NULL UNION ALL SELECT 'too long'::varchar;
INSERT INTO target (c) SELECT c FROM source UNION ALL SELECT 'b'::varchar(4) RETURNING octet_length(c);
SELECT octet_length(c::char(4)) FROM (SELECT c FROM source UNION ALL SELECT 'b'::varchar(4)) AS s;
INSERT INTO target (n, t) SELECT n, t FROM source UNION ALL SELECT 1.26, '2020-01-01 00:00:00.7' RETURNING n, t;
INSERT INTO target (d) SELECT d FROM source UNION ALL SELECT 'bad';
INSERT INTO target (v) SELECT CASE WHEN n < 0 THEN v ELSE 'too long' END FROM source;
INSERT INTO target (v) SELECT coalesce(nullif(v, 'a'), 'too long') FROM source;
INSERT INTO target (v) SELECT greatest(v, 'too long') FROM source;
INSERT INTO target (v) SELECT * FROM (VALUES ('a'::varchar(4)), ('too long')) AS s;
INSERT INTO target (v) SELECT v FROM source FULL JOIN (SELECT 'too long'::varchar AS v) AS s USING (v);
INSERT INTO target (v) SELECT lag(v, 1, 'too long') OVER () FROM source;
INSERT INTO target (n) SELECT sum(n) / 7 FROM source RETURNING n;
-- Arrays and rows.
INSERT INTO target (a) SELECT a || 'too long'::varchar FROM source;
INSERT INTO target (v) SELECT (array_append(a, 'too long'))[2] FROM source;
INSERT INTO target (a) SELECT ARRAY[v, 'too long'] FROM source;
UPDATE source SET a[2] = 'too long';
UPDATE source SET p.v = 'too long';
INSERT INTO target (p) VALUES (ROW('too long'::text, 1));
INSERT INTO target (p) SELECT p FROM source UNION ALL SELECT ROW('b'::varchar, 1.26)::pair RETURNING p;
INSERT INTO target (p) VALUES ('(too long,1)');
INSERT INTO target (p) SELECT jsonb_populate_record(p, '{"v": "too long"}') FROM source;
SELECT * FROM json_to_record('{"v": "too long"}') AS (v varchar(4));
SELECT * FROM json_to_record('{"n": 1.26}') AS (n numeric(4, 1));
-- The results of functions.
CREATE FUNCTION long_text() RETURNS varchar(4) LANGUAGE sql AS $$ SELECT 'too long'::varchar $$;
CREATE FUNCTION long_table() RETURNS TABLE (v varchar(4), n numeric(4, 1)) LANGUAGE sql AS $$ SELECT 'too long'::varchar, 1.26 $$;
CREATE FUNCTION long_pair() RETURNS pair LANGUAGE sql AS $$ SELECT 'too long'::varchar, 1.26 $$;
CREATE FUNCTION exact_pair() RETURNS pair LANGUAGE plpgsql AS $$ DECLARE p pair; BEGIN p.v := 'a'; p.n := 1.26; RETURN p; END $$;
CREATE FUNCTION long_record() RETURNS record LANGUAGE sql AS $$ SELECT 'too long'::varchar, 1.26 $$;
CREATE FUNCTION typed_like(source.v%TYPE) RETURNS source.v%TYPE LANGUAGE plpgsql AS $$ BEGIN RETURN $1::varchar || ' and more'; END $$;
CREATE FUNCTION longer(anyelement) RETURNS anyelement LANGUAGE plpgsql AS $$ BEGIN RETURN $1 || ' and more'; END $$;
SELECT long_text(), long_text()::varchar(4), typed_like('a')::varchar(4), longer(v), longer(v)::varchar(4) FROM source;
INSERT INTO target (v) VALUES (long_text());
INSERT INTO target (v) SELECT v FROM long_table();
INSERT INTO target (n) SELECT n FROM long_table() RETURNING n;
INSERT INTO target (p) VALUES (long_pair());
INSERT INTO target (p) VALUES (exact_pair()) RETURNING p;
INSERT INTO target (v) SELECT v FROM long_record() AS (v varchar(4), n numeric);
INSERT INTO target (v) SELECT longer(v) FROM source;
INSERT INTO target (d) SELECT longer(d) FROM source;
PREPARE store (varchar(4), numeric(4, 1)) AS INSERT INTO target (v, n) VALUES ($1, $2) RETURNING v, n;
EXECUTE store ('too long', 1);
EXECUTE store ('a', 1.26);
SELECT count(*) FROM target WHERE length(v) > 4 OR length((p).v) > 4 OR scale(n) > 1;
