-- Definitions are printed in PostgreSQL's canonical form, plain and pretty. Each is also created again from that text.
CREATE EXTENSION citext;
CREATE EXTENSION pg_trgm;
CREATE TYPE mood AS ENUM ('sad', 'glad');
CREATE TYPE pair AS (x int, y text);
CREATE DOMAIN positive AS int CHECK (VALUE > 0);
CREATE DOMAIN code AS varchar(5) DEFAULT 'none' CHECK (VALUE ~ '^[a-z]+$' AND length(VALUE) > 1);
CREATE SCHEMA app;
CREATE FUNCTION app.tenant() RETURNS int STABLE LANGUAGE sql AS 'SELECT 1';
CREATE FUNCTION wide(a bigint, b text DEFAULT 'x', c numeric DEFAULT 1, d date DEFAULT NULL) RETURNS text IMMUTABLE LANGUAGE sql AS 'SELECT $2 || $1';
CREATE FUNCTION many(VARIADIC bigint[]) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT cardinality($1)';
CREATE FUNCTION same(anyelement) RETURNS anyelement IMMUTABLE LANGUAGE sql AS 'SELECT $1';
CREATE TABLE t (
    i int PRIMARY KEY, s smallint, b bigint, n numeric(10, 2), r real, f float8, x text, v varchar(20), c char(3), nm name, ok bool, d date,
    ts timestamp, tz timestamptz, tm time, iv interval, u uuid, j jsonb, js json, ia int[], xa text[], va varchar(5)[], m mood, p pair, pos positive,
    cd code, by bytea, ip inet, rg int4range, tv tsvector, bt bit(3), "Mixed" text, "order" int, ci citext
);
CREATE TABLE u (i int PRIMARY KEY, t_i int, name varchar(20), amount numeric);
INSERT INTO t VALUES (1, 2, 3, 4.5, 1.5, 2.5, 'a_b', 'Ab', 'c', 'nm', true, '2024-01-02', '2024-01-02 03:04', '2024-01-02 03:04+00', '03:04', '1 day',
    '00000000-0000-0000-0000-000000000001', '{"a": {"b": 1}, "l": [1]}', '{"a": 1}', '{1,2}', '{a}', '{a}', 'sad', '(1,y)', 1, 'ab', '\x01', '10.0.0.1', '[1,3)', 'cat', '101', 'M', 1, 'Ab');
INSERT INTO t (i) VALUES (2);
INSERT INTO u VALUES (1, 1, 'one', 1.5), (2, 1, 'two', 2), (3, NULL, NULL, NULL);
-- Returns both forms of a condition, and says whether they read back with the same result.
CREATE FUNCTION condition(written text) RETURNS SETOF text LANGUAGE plpgsql AS $$
DECLARE
    shown text; expected text; found text;
BEGIN
    EXECUTE format('ALTER TABLE t ADD CONSTRAINT probe CHECK (%s) NOT VALID', written);
    EXECUTE format('SELECT array_agg(%s ORDER BY i)::text FROM t', written) INTO expected;
    FOR shown IN SELECT pg_get_expr(conbin, conrelid, pretty) FROM pg_constraint, (VALUES (false), (true)) v (pretty) WHERE conname = 'probe' ORDER BY pretty LOOP
        EXECUTE format('SELECT array_agg(%s ORDER BY i)::text FROM t', shown) INTO found;
        RETURN NEXT shown || CASE WHEN found = expected THEN '' ELSE ' -- another result' END;
    END LOOP;
    ALTER TABLE t DROP CONSTRAINT probe;
END $$;
-- The same for a query.
CREATE FUNCTION query(written text) RETURNS SETOF text LANGUAGE plpgsql AS $$
DECLARE
    shown text; expected text; found text;
BEGIN
    EXECUTE 'CREATE VIEW probe AS ' || written;
    SELECT array_agg(to_jsonb(probe)::text ORDER BY probe::text)::text FROM probe INTO expected;
    FOREACH shown IN ARRAY ARRAY[pg_get_viewdef('probe'), pg_get_viewdef('probe', true)] LOOP
        DROP VIEW probe;
        EXECUTE 'CREATE VIEW probe AS ' || shown;
        SELECT array_agg(to_jsonb(probe)::text ORDER BY probe::text)::text FROM probe INTO found;
        RETURN NEXT shown || CASE WHEN found IS NOT DISTINCT FROM expected THEN '' ELSE ' -- another result' END;
    END LOOP;
    DROP VIEW probe;
END $$;
-- Expressions.
SELECT condition($$x IN ('a', 'b')$$);
SELECT condition($$v IN ('a', 'b', 'c')$$);
SELECT condition($$"v" NOT IN ('a', 'b')$$);
SELECT condition($$c IN ('a', 'b')$$);
SELECT condition($$i IN (1, 2) AND s IN (1, 2) AND b IN (1, 2) AND n IN (1, 2.5)$$);
SELECT condition($$m IN ('sad', 'glad') OR m = 'sad'$$);
SELECT condition($$x IN ('a') AND v NOT IN ('b')$$);
SELECT condition($$i IN (1, 2, s, b) AND i NOT IN (s, 5)$$);
SELECT condition($$cd IN ('ab', 'cd') AND pos IN (1, 2)$$);
SELECT condition($$d IN ('2024-01-02', '2024-01-03') AND x IN ('a', NULL)$$);
SELECT condition($$v::text = ANY (ARRAY['a'::varchar, 'b'::varchar]::text[])$$);
SELECT condition($$(v)::text = ANY ((ARRAY['a'::character varying, 'b'::character varying])::text[])$$);
SELECT condition($$x = ANY ('{a,b}') AND 'a' = ANY (xa) AND i <> ALL (ia) AND b = ANY (ia) AND v = ANY (va) AND x LIKE ANY (ARRAY['a%'])$$);
SELECT condition($$i > 0 AND s >= 0 AND b < 10 AND n > 0 AND r > 0 AND f > 0.5$$);
SELECT condition($$n >= 0.0 AND n <> -1 AND i > -1 AND b < 5000000000 AND f < 1e3 AND n < 1e3 AND n > -0.5$$);
SELECT condition($$i = s AND i = b AND i = n AND r = f AND i = f AND n = r$$);
SELECT condition($$i + s * b - 1 > (i - (s - 1)) / 2 % 3$$);
SELECT condition($$(i + 1) * 2 = i * 2 + 2 AND i ^ 2 > 0 AND -i < +i AND - (i + 1) < 0$$);
SELECT condition($$i & 1 = 1 AND b | i > 0 AND i << 2 > 0 AND b % 2 = 1 AND s % i = 0$$);
SELECT condition($$n * 1.2 + i > f / 2 AND r * 2 > r + r$$);
SELECT condition($$i BETWEEN 1 AND 5$$);
SELECT condition($$n NOT BETWEEN 1 AND 5 AND i > 0$$);
SELECT condition($$i BETWEEN SYMMETRIC 5 AND 1$$);
SELECT condition($$x IS NOT NULL AND (v IS NULL OR i > 0) AND NOT ok$$);
SELECT condition($$(i > 0 AND s > 0) AND (b > 0 AND n > 0) OR NOT (ok OR i = 1) OR NOT NOT ok$$);
SELECT condition($$ok IS TRUE AND (i > 0) IS NOT FALSE AND ok IS NOT UNKNOWN AND ok = true AND ok <> 'f'$$);
SELECT condition($$(x IS NULL) = (v IS NULL) AND (i > 0) <> (s > 0)$$);
SELECT condition($$(x IS NULL)::int + (v IS NULL)::int = 1$$);
SELECT condition($$i IS DISTINCT FROM b AND v IS NOT DISTINCT FROM 'a' AND x IS DISTINCT FROM NULL$$);
SELECT condition($$x <> '' AND v <> '' AND c <> '' AND nm <> '' AND x = v AND v = c AND x = c AND nm = x AND v = v$$);
SELECT condition($$x LIKE 'a%' AND v NOT LIKE '%b' AND c ILIKE 'C%' AND v NOT ILIKE x AND nm LIKE 'n%'$$);
SELECT condition($$x LIKE 'a!_%' ESCAPE '!' AND v NOT ILIKE 'a' ESCAPE ''$$);
SELECT condition($$x SIMILAR TO 'a%' AND v NOT SIMILAR TO 'b' ESCAPE '!'$$);
SELECT condition($$v ~ '^\w+@[a-z]+\.com$' AND x ~* 'it''s' AND x !~ 'z'$$);
SELECT condition($$length(v) > 0 AND char_length(x) <= 255 AND length(c) = 1 AND octet_length(by) = 1$$);
SELECT condition($$lower(v) = v AND upper(x) <> lower(c) AND btrim(v) <> '' AND md5(v) <> ''$$);
SELECT condition($$trim(v) <> '' AND trim(LEADING 'a' FROM x) <> trim(TRAILING 'b' FROM x) AND length(trim(BOTH FROM c)) > 0$$);
SELECT condition($$substring(v FROM 1 FOR 2) = substring(x, 1, 2) AND substr(v, 2) = left(x, 1) AND substring(x FROM 'a.') <> right(v, 1)$$);
SELECT condition($$position('a' IN v) > 0 AND strpos(v, 'a') > 0 AND overlay(x PLACING 'b' FROM 1 FOR 2) <> ''$$);
SELECT condition($$x || v || 'a' || c <> i || x AND x || i <> 'a' || n$$);
SELECT condition($$concat(x, ' ', v, i, m) <> concat_ws(',', 'a', NULL) AND format('%s', v) <> ''$$);
SELECT condition($$replace(v, 'a', 'b') <> regexp_replace(x, '\s+', ' ', 'g') AND split_part(v, '@', 2) <> lpad(i::text, 5, '0')$$);
SELECT condition($$coalesce(v, '') <> coalesce(x, v) AND coalesce(n, 0) > coalesce(s, 0) AND coalesce(b, i, 1) > 0$$);
SELECT condition($$nullif(v, '') IS NULL AND nullif(i, 0) > greatest(i, b, 1) AND least(n, 1) > 0$$);
SELECT condition($$num_nonnulls(x, v, i) = 1$$);
SELECT condition($$CASE WHEN i > 0 THEN v WHEN ok THEN 'a' END IS NULL$$);
SELECT condition($$CASE v WHEN 'a' THEN 1 WHEN x THEN 2.5 ELSE 0 END > 0 AND CASE i WHEN 1 THEN true ELSE CASE WHEN ok THEN false END END$$);
SELECT condition($$abs(i) < round(n) AND round(n, 1) > floor(f) AND sqrt(i) > ceil(i) AND power(i, 2) > mod(b, 2) AND trunc(r) > 0$$);
SELECT condition($$i::text = x AND CAST(x AS varchar(5)) = 'a'::varchar(3) AND i::int = 1::int AND (i + 1)::bigint > 1::bigint AND n::numeric(5, 1) > '1'::numeric$$);
SELECT condition($$(x || 'a')::varchar = v::varchar AND '1'::int = int '1' AND NULL::int IS NULL AND 1.5::float8 > '2'::real AND 1::positive = pos AND 'ab'::code = cd$$);
SELECT condition($$d > '2020-01-01' AND d < date '2030-01-01' AND ts > '2020-01-01' AND tz > '2020-01-01 00:00+02' AND tm < '12:00' AND iv > '1 hour'$$);
SELECT condition($$d <= current_date AND ts < now() AND tz <= current_timestamp AND ts < localtimestamp(0) AND d < ts$$);
SELECT condition($$tz > now() - interval '30 days' AND d + 1 > d - iv AND ts - ts < interval '1' day AND d - d = 0 AND iv * 2 > iv$$);
SELECT condition($$extract(year FROM d) > 2000 AND date_part('dow', ts) < 6 AND date_trunc('day', ts) = ts AND date_trunc('month', d) < tz$$);
SELECT condition($$(tz AT TIME ZONE 'UTC')::date = d AND timezone('utc', tz) = ts AND date(ts) = d AND to_char(ts, 'YYYY') <> ''$$);
SELECT condition($$(ts, ts) OVERLAPS (ts, iv) AND age(ts, ts) < make_interval(days => 1, secs => 2)$$);
SELECT condition($$u <> '00000000-0000-0000-0000-000000000000' AND u::text <> '' AND by <> '\x00' AND bt <> B'111' AND ip << '10.0.0.0/8'$$);
SELECT condition($$j ->> 'a' <> '' AND j -> 'a' -> 'b' IS NOT NULL AND (j -> 'l' ->> 0)::int > 0 AND js ->> v IS NULL AND j #>> '{a,b}' = '1'$$);
SELECT condition($$j @> '{"a":1}' AND j ? 'a' AND j ?| ARRAY['a'] AND jsonb_typeof(j) = 'object' AND j <> '{}' AND j['a']['b'] = '1'$$);
SELECT condition($$jsonb_build_object('a', i, 'b', v) <> to_jsonb(v) AND jsonb_array_length(j -> 'l') > 0 AND j - 'a' <> j || '{}'$$);
SELECT condition($$cardinality(ia) > 0 AND array_length(xa, 1) <= 5 AND ia[1] > 0 AND ia[1:2] <> '{}' AND (ia || 1)[i] > 0 AND array_position(xa, NULL) IS NULL$$);
SELECT condition($$xa <@ ARRAY['a', 'b'] AND va <@ ARRAY['a', 'b']::varchar[] AND ia && '{1}' AND xa <> ARRAY[]::text[] AND ARRAY[i, b] <> ARRAY[[1]]::bigint[] AND array_to_string(va, ',') <> ''$$);
SELECT condition($$(p).x > 0 AND p IS NOT NULL AND p <> ROW(1, 'a')::pair AND (i, x) <> (1, 'a') AND (i, v) = (1, 'a') AND (i, b) < (1, 2)$$);
SELECT condition($$(i, x) IN ((1, 'a'), (2, 'b')) AND (i, x) IS DISTINCT FROM (1, 'a')$$);
SELECT condition($$pos > 0 AND cd <> '' AND pos + 1 > length(cd) AND coalesce(pos, 1) > 0 AND m > 'sad' AND m::text <> ''$$);
SELECT condition($$rg @> 1 AND rg && int4range(1, 5) AND NOT isempty(rg) AND tstzrange(tz, tz, '[]') @> tz AND lower(rg) > 0$$);
SELECT condition($$tv @@ to_tsquery('english', 'cat') AND to_tsvector('simple', coalesce(v, '')) <> setweight(tv, 'A')$$);
SELECT condition($$"Mixed" <> '' AND t."order" > 0 AND x COLLATE "C" > 'a' AND to_jsonb(t) IS NOT NULL$$);
SELECT condition($$wide(i) <> wide(1, 'a', 2) AND wide(s, c => i) <> '' AND many(i, 2) > many(VARIADIC ARRAY[b]) AND same(v) <> '' AND app.tenant() = i$$);
SELECT condition($$current_user <> '' AND x <> current_setting('app.name', true) AND v <> session_user$$);
SELECT condition($$ci = 'AB' AND ci LIKE 'aB' AND ci ~ 'AB' AND ci IN ('ab', 'x') AND ci <> x AND length(ci) = 2 AND x % 'a_b'$$);
SELECT condition($$i IN (s + 1, 2) AND lower(v) IN ('a', 'b') AND 1 IN (i, b) AND (j ->> 'a') IN ('1', '2') AND u IN ('00000000-0000-0000-0000-000000000001', NULL) AND ok IN (true, false)$$);
SELECT condition($$s > 0 AND s + s < 5 AND -s < 0 AND abs(s) = s AND s * 1.5 > 1 AND b / 2 > 0 AND r BETWEEN 0 AND 1.5 AND f / r > 0 AND n % 1 = 0.5 AND @ i > 0 AND ~ i < 0$$);
SELECT condition($$ts::date = tz::date AND d::timestamp < ts + '1 day' AND d - 1 < d AND d + tm > ts AND tm + iv > tm AND -iv < iv AND ts - iv < ts AND tz - ts < iv AND d < '2025-01-01'::timestamp$$);
SELECT condition($$extract(epoch FROM iv) > 0 AND extract(hour FROM tm) = 3 AND date_trunc('hour', tz, 'UTC') <= tz AND to_timestamp(b) < tz AND make_date(i, 1, 1) < d AND isfinite(d)$$);
SELECT condition($$to_char(n, '999.9') <> '' AND to_date(x || '2020', '"a_b"YYYY') < d AND quote_ident(v) <> quote_literal(v) AND initcap(c) <> repeat(v, s) AND translate(v, 'a', 'b') <> reverse(x)$$);
SELECT condition($$regexp_match(v, 'A') IS NOT NULL AND string_to_array(v, ',') <> regexp_split_to_array(x, '_') AND encode(by, 'hex') <> '' AND ascii(c) > 0 AND starts_with(v, 'A') AND sha256(x::bytea) <> by$$);
SELECT condition($$ceil(n) > sign(i) AND exp(i) > ln(n) AND log(i) >= 0 AND round(i) > 0 AND round(f) > 0 AND trunc(n, s) > 0 AND gcd(i, b) > 0 AND width_bucket(n, 0, 10, 5) > 0 AND scale(n) = 2$$);
SELECT condition($$jsonb_set(j, '{a}', '1') <> jsonb_strip_nulls(j) AND jsonb_path_exists(j, '$.a') AND j @? '$.a' AND j #- '{a}' <> j AND json_typeof(js) = 'object' AND js::jsonb <> j AND jsonb_extract_path_text(j, 'a', 'b') = '1'$$);
SELECT condition($$array_append(ia, 3) <> array_remove(ia, i) AND ia || ia <> '{}' AND xa || x <> xa AND array_cat(xa, '{b}') <> xa AND ia[:1] = ARRAY[1] AND array_ndims(va) = 1 AND b = ANY (ARRAY[1, 3]) AND n > ALL (ia)$$);
SELECT condition($$(CASE WHEN ok THEN pos ELSE 0 END) > 0 AND (CASE m WHEN 'sad' THEN c ELSE v END) <> '' AND coalesce(d, ts) IS NOT NULL AND coalesce(j, '{}') <> '[]' AND coalesce(ok, false)$$);
SELECT condition($$host(ip) <> '' AND ip = '10.0.0.1' AND masklen(ip) = 32 AND bt & B'001' = B'001' AND length(bt) = 3 AND text(i) = '1' AND int8(i) = 1 AND positive(i) > 0$$);
SELECT condition($$daterange(d, NULL) @> d AND numrange(i, n) @> 2.0 AND rg <@ '[0,9)' AND upper_inf(rg) = false AND x IS NFC NORMALIZED AND normalize(v, NFD) <> ''$$);
SELECT condition($$true$$);
SELECT condition($$ok$$);
-- Queries.
SELECT query($$SELECT * FROM u$$);
SELECT query($$SELECT 1, 'a' AS a, NULL AS b, true AS yes, 1.50 AS n, -1 AS m, now()::date > '2000-01-01' AS later$$);
SELECT query($$SELECT "u"."i" AS "Id", name, amount * 2 AS twice, lower(name), amount::int FROM "public"."u" "u" WHERE name IS NOT NULL AND amount > 1$$);
SELECT query($$SELECT a.i, b.name FROM t a JOIN u b ON b.t_i = a.i LEFT JOIN u c ON c.i = b.i AND c.name <> '' WHERE a.ok$$);
SELECT query($$SELECT a.i FROM t a, u, u AS b CROSS JOIN u c$$);
SELECT query($$SELECT a.i FROM u a RIGHT JOIN (u b FULL JOIN u c ON b.i = c.i) ON a.i = b.i$$);
SELECT query($$SELECT i, name, x FROM t JOIN u USING (i)$$);
SELECT query($$SELECT i, name FROM t NATURAL FULL JOIN u$$);
SELECT query($$SELECT j.name FROM (t JOIN u USING (i)) j$$);
SELECT query($$SELECT t_i, count(*), sum(amount) AS total, max(name), avg(i), count(DISTINCT name) AS names FROM u GROUP BY 1 HAVING count(*) > 1 ORDER BY total DESC NULLS LAST, 2$$);
SELECT query($$SELECT lower(name) AS l, string_agg(name, ', ' ORDER BY i DESC), array_agg(DISTINCT name ORDER BY name), count(*) FILTER (WHERE amount > 1), bool_or(i > 1) FROM u GROUP BY l ORDER BY l$$);
SELECT query($$SELECT json_agg(u ORDER BY i), jsonb_object_agg(i, name), coalesce(sum(i), 0), json_agg(json_build_object('n', name) ORDER BY i) AS objects FROM u$$);
SELECT query($$SELECT percentile_cont(0.5) WITHIN GROUP (ORDER BY amount), mode() WITHIN GROUP (ORDER BY name), rank(1) WITHIN GROUP (ORDER BY i DESC) FROM u$$);
SELECT query($$SELECT t_i, name, grouping(t_i) FROM u GROUP BY ROLLUP (t_i, name), CUBE ((i, amount)), GROUPING SETS (i, (t_i, name), ())$$);
SELECT query($$SELECT i + 1 AS next FROM u GROUP BY i + 1, i::bigint, i::text ORDER BY i + 1, i::text$$);
SELECT query($$SELECT DISTINCT name FROM u ORDER BY name NULLS FIRST LIMIT 10 OFFSET 1$$);
SELECT query($$SELECT DISTINCT ON (t_i, lower(name)) t_i, name FROM u ORDER BY t_i, lower(name), i DESC$$);
SELECT query($$SELECT i FROM u ORDER BY i FETCH FIRST 2 ROWS WITH TIES$$);
SELECT query($$SELECT i FROM ONLY u FOR UPDATE SKIP LOCKED$$);
SELECT query($$SELECT row_number() OVER (PARTITION BY t_i ORDER BY i DESC), sum(amount) OVER w, lag(name, 1, '') OVER (w ROWS BETWEEN 1 PRECEDING AND CURRENT ROW), count(*) OVER () FROM u WINDOW w AS (ORDER BY i)$$);
SELECT query($$SELECT i, CASE WHEN amount > 1 THEN 'big' ELSE 'small' END AS size, CASE i WHEN 1 THEN amount END, name FROM u$$);
SELECT query($$SELECT CASE WHEN i > 1 THEN 1 ELSE 0 END, sum(CASE WHEN name = 'one' THEN amount ELSE 0 END) FROM u GROUP BY 1$$);
SELECT query($$SELECT i, (SELECT count(*) FROM u WHERE u.t_i = t.i) AS n, ARRAY(SELECT name FROM u ORDER BY 1) AS names FROM t WHERE EXISTS (SELECT 1 FROM u WHERE t_i = t.i) OR NOT EXISTS (SELECT * FROM u)$$);
SELECT query($$SELECT i FROM u WHERE i IN (SELECT i FROM u WHERE i > (SELECT min(i) FROM u)) AND name NOT IN (SELECT v FROM t WHERE ok) AND amount > ALL (SELECT 0) AND (i, t_i) IN (SELECT 2, 1)$$);
SELECT query($$SELECT s.total FROM (SELECT t_i, sum(amount) AS total FROM u GROUP BY t_i) s JOIN (SELECT 1, 2) AS o (a) ON o.a = s.t_i$$);
SELECT query($$SELECT t.i, l.name FROM t LEFT JOIN LATERAL (SELECT name FROM u WHERE t_i = t.i ORDER BY i LIMIT 1) l ON true$$);
SELECT query($$SELECT t.i, e, k.key, g.n FROM t, unnest(ia) e, jsonb_each_text(j) k, generate_series(1, 2) WITH ORDINALITY g (a, n)$$);
SELECT query($$SELECT * FROM generate_series('2024-01-01'::date, '2024-01-02', '1 day'), jsonb_to_record('{"a": 1}') AS r (a int, b varchar(3)), ROWS FROM (unnest(ARRAY[1]), lower('A')) z (p, q)$$);
SELECT query($$SELECT unnest(ia), jsonb_array_elements(j -> 'l') AS element FROM t$$);
SELECT query($$SELECT * FROM (VALUES (1, 'a'), (2.5, NULL)) v (n, s)$$);
SELECT query($$VALUES (1, 'a')$$);
SELECT query($$SELECT i, name, NULL AS later FROM u UNION ALL SELECT b, 'x', 1 FROM t UNION ALL SELECT 1, NULL, NULL ORDER BY 1, name LIMIT 5$$);
SELECT query($$(SELECT i FROM u ORDER BY i LIMIT 1) UNION SELECT i FROM t EXCEPT SELECT 5 INTERSECT SELECT 6$$);
SELECT query($$WITH a AS (SELECT i FROM u), b (n) AS MATERIALIZED (SELECT count(*) FROM a) SELECT * FROM a, b c$$);
SELECT query($$WITH RECURSIVE tree AS (SELECT i, 1 AS depth FROM u WHERE t_i IS NULL UNION ALL SELECT u.i, depth + 1 FROM u JOIN tree ON u.i = tree.i - 1) SELECT * FROM tree$$);
SELECT query($$WITH u AS (SELECT i FROM u) SELECT u.i FROM u, public.u AS whole$$);
SELECT query($$SELECT u, row_to_json(u), (u).name, ROW(u.*)::text AS line, u.tableoid::regclass::text AS relation FROM u$$);
SELECT query($$SELECT (p).*, 'u'::regclass::text AS r FROM t$$);
SELECT query($$SELECT relname FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE nspname = 'app' AND relkind IN ('r', 'v') AND c.oid <> 'u'::regclass$$);
SELECT query($$SELECT date_trunc('month', tz) AS month, sum(n)::int, avg(s), min(d), stddev(i), count(*)::float8 / 2 AS half FROM t GROUP BY 1 ORDER BY 1 DESC$$);
SELECT query($$SELECT i, rank() OVER (ORDER BY amount DESC NULLS LAST), first_value(name) OVER (PARTITION BY t_i ORDER BY i RANGE BETWEEN UNBOUNDED PRECEDING AND UNBOUNDED FOLLOWING), ntile(2) OVER (ORDER BY i) FROM u$$);
SELECT query($$SELECT s.* FROM (SELECT i FROM u UNION SELECT 7 UNION ALL (SELECT 8 UNION SELECT 9)) s WHERE s.i = ANY (SELECT i FROM t) OR s.i > 7$$);
SELECT query($$SELECT o.i, (SELECT json_agg(r) FROM (SELECT name FROM u WHERE u.t_i = o.i ORDER BY 1) r) AS names FROM u o$$);
SELECT query($$SELECT x.i, k FROM u x CROSS JOIN LATERAL (VALUES (x.i), (0)) AS v (k) LEFT JOIN t ON false$$);
SELECT query($$SELECT coalesce(name, 'none') AS name, count(*) FROM u GROUP BY name ORDER BY name$$);
SELECT query($$SELECT e.value ->> 0 AS head FROM t JOIN LATERAL jsonb_array_elements(j -> 'l') AS e ON true, regexp_matches(x, 'a') m$$);
SELECT query($$WITH RECURSIVE n (i) AS (VALUES (1) UNION ALL SELECT i % 2 + 1 FROM n) CYCLE i SET looped USING path SELECT i, looped FROM n$$);
SELECT query($$SELECT u.i FROM u, (SELECT i FROM u WHERE EXISTS (SELECT FROM u inner_u WHERE inner_u.i = u.i)) AS s WHERE (u.i, 1) = (SELECT s.i, 1)$$);
SELECT query($$SELECT a FROM u x (a, b) TABLESAMPLE bernoulli (100) REPEATABLE (1)$$);
-- Defaults and generated columns.
CREATE SEQUENCE numbers;
CREATE TABLE defaults (
    a serial, b int DEFAULT 0, c int DEFAULT -1, d bigint DEFAULT '0', e numeric(5, 2) DEFAULT 0.00, f numeric DEFAULT '0', g float8 DEFAULT 0.5,
    h bool DEFAULT 'f', i text DEFAULT 'it''s', j varchar(9) DEFAULT '', k char(2) DEFAULT 'a', l timestamp(3) DEFAULT CURRENT_TIMESTAMP,
    m timestamptz DEFAULT now(), n timestamp DEFAULT (now() AT TIME ZONE 'utc'), o timestamptz DEFAULT CURRENT_TIMESTAMP(6), p date DEFAULT '2020-1-2',
    q uuid DEFAULT gen_random_uuid(), r jsonb DEFAULT '{"a":1}', s text[] DEFAULT '{}', t text[] DEFAULT ARRAY[]::text[], u varchar[] DEFAULT ARRAY['a'],
    v mood DEFAULT 'sad', w interval DEFAULT '90 minutes', x timestamptz DEFAULT now() + interval '1 day', y code DEFAULT 'ab', z bit(2) DEFAULT B'10',
    aa text DEFAULT 'n' || nextval('numbers'), ab bigint DEFAULT 1 + 2, ac varchar(9) DEFAULT 'a'::varchar, ad json DEFAULT '[]'::json,
    ae int DEFAULT '7', af bytea DEFAULT '', ag bigint DEFAULT (extract(epoch FROM now()) * 1000)::bigint, ah text DEFAULT app.tenant(), ai smallint DEFAULT 1::smallint,
    aj int DEFAULT NULL, ak varchar(3) DEFAULT NULL,
    total numeric GENERATED ALWAYS AS (b * e) STORED, label text GENERATED ALWAYS AS (j || ' ' || upper(i)) STORED, big bigint GENERATED ALWAYS AS (b + 1) STORED
);
SELECT attname, pg_get_expr(adbin, adrelid), pg_get_expr(adbin, adrelid, true) FROM pg_attrdef JOIN pg_attribute ON (attrelid, attnum) = (adrelid, adnum) WHERE adrelid = 'defaults'::regclass ORDER BY adnum;
SELECT column_name, column_default, generation_expression FROM information_schema.columns WHERE table_name = 'defaults' AND column_name IN ('a', 'j', 'ah', 'total') ORDER BY ordinal_position;
-- Constraints and domains.
ALTER TABLE u ADD CONSTRAINT known CHECK (name IN ('one', 'two')), ADD CONSTRAINT sure CHECK (starts_with(name, '')) NO INHERIT NOT VALID;
SELECT pg_get_constraintdef(oid), pg_get_constraintdef(oid, true), pg_get_expr(conbin, conrelid) FROM pg_constraint WHERE conname IN ('known', 'sure', 'positive_check', 'code_check') ORDER BY conname;
SELECT check_clause FROM information_schema.check_constraints WHERE constraint_name IN ('known', 'code_check') ORDER BY constraint_name;
SELECT domain_default, pg_get_expr(typdefaultbin, 0) FROM information_schema.domains JOIN pg_type ON typname = domain_name WHERE domain_name = 'code';
-- Indexes and partition keys.
CREATE UNIQUE INDEX t_1 ON t (lower(v)) WHERE ok AND v IN ('a', 'Ab');
CREATE INDEX t_2 ON t ((i + 1) DESC, (j ->> 'a'), coalesce(v, ''), (ts::date), (tz AT TIME ZONE 'UTC'), b, (CASE WHEN ok THEN 1 END)) WHERE x IS NOT NULL;
CREATE INDEX t_3 ON t USING gin (to_tsvector('english', v || ' ' || x)) WHERE m <> 'sad';
CREATE INDEX t_4 ON t (((j ->> 'n')::int), wide(i), ((p).x)) WHERE NOT ok;
SELECT pg_get_indexdef(indexrelid), pg_get_indexdef(indexrelid, 0, true), pg_get_indexdef(indexrelid, 1, false), pg_get_indexdef(indexrelid, 1, true), pg_get_expr(indexprs, indrelid), pg_get_expr(indpred, indrelid) FROM pg_index WHERE indrelid = 't'::regclass AND NOT indisprimary ORDER BY indexrelid::regclass::text;
SELECT indexdef FROM pg_indexes WHERE indexname = 't_1';
CREATE TABLE parted (v varchar, i int) PARTITION BY RANGE (lower(v), (i + 1));
SELECT pg_get_partkeydef('parted'::regclass), pg_get_expr(partexprs, partrelid) FROM pg_partitioned_table;
-- An index that was created from the canonical form serves the statements that its original did.
CREATE TABLE restored (email varchar(20), state varchar(9));
CREATE UNIQUE INDEX ON restored (lower((email)::text)) WHERE ((state)::text = ANY ((ARRAY['new'::character varying, 'open'::character varying])::text[]));
INSERT INTO restored VALUES ('A', 'new'), ('a', 'open') ON CONFLICT (lower(email)) WHERE state IN ('new', 'open') DO NOTHING RETURNING *;
CREATE UNIQUE INDEX ON restored (state) WHERE ((email)::text <> ALL (ARRAY[('x'::character varying)::text, ('y'::character varying)::text]));
INSERT INTO restored VALUES ('b', 'new'), ('x', 'new') ON CONFLICT (state) WHERE email NOT IN ('y', 'x') DO NOTHING RETURNING *;
INSERT INTO restored VALUES ('b', 'new') ON CONFLICT (state) WHERE email NOT IN ('x', 'z') DO NOTHING;
INSERT INTO restored VALUES ('b', 'new') ON CONFLICT (state) WHERE email IN ('x', 'z') DO NOTHING;
-- Policies and triggers.
CREATE POLICY a ON u USING (t_i = current_setting('app.tenant')::int) WITH CHECK (true);
CREATE POLICY b ON u USING (name = current_user OR u.i IN (SELECT i FROM u WHERE t_i = app.tenant()));
CREATE POLICY c ON u FOR INSERT WITH CHECK (EXISTS (SELECT 1 FROM t WHERE t.i = t_i AND v = name));
CREATE POLICY d ON u USING (t_i = (SELECT app.tenant()));
SELECT policyname, qual, with_check FROM pg_policies ORDER BY 1;
ALTER TABLE u RENAME t_i TO owner;
ALTER TABLE u RENAME TO renamed;
SELECT polname, pg_get_expr(polqual, polrelid, true), pg_get_expr(polwithcheck, polrelid) FROM pg_policy ORDER BY 1;
CREATE FUNCTION noop() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END';
CREATE TRIGGER a BEFORE UPDATE ON t FOR EACH ROW WHEN (OLD.v IS DISTINCT FROM NEW.v AND NEW.n > 0) EXECUTE FUNCTION noop();
CREATE TRIGGER b AFTER UPDATE ON renamed FOR EACH ROW WHEN (OLD.* IS DISTINCT FROM NEW.*) EXECUTE FUNCTION noop();
CREATE TRIGGER c AFTER UPDATE ON t FOR EACH STATEMENT WHEN (pg_trigger_depth() < 1) EXECUTE FUNCTION noop();
SELECT pg_get_triggerdef(oid), pg_get_triggerdef(oid, true) FROM pg_trigger WHERE NOT tgisinternal ORDER BY tgname;
SELECT action_condition FROM information_schema.triggers ORDER BY trigger_name;
-- Views with column names, in the catalogs, and under another search path.
CREATE VIEW named (a, b) AS SELECT i, wide(i), name, m = 'sad' AS sad FROM renamed JOIN t USING (i);
ALTER VIEW named RENAME COLUMN b TO c;
CREATE MATERIALIZED VIEW held (total) AS SELECT sum(amount) FROM renamed;
SELECT definition FROM pg_views WHERE viewname = 'named';
SELECT view_definition FROM information_schema.views WHERE table_name = 'named';
SELECT definition FROM pg_matviews;
SELECT pg_get_viewdef('named'::regclass, 40), pg_get_viewdef('named'::regclass, -1);
CREATE VIEW alike AS SELECT ci = 'a' AS equal, ci LIKE 'a' AS matching, x % 'a' AS close, similarity(x, 'a') FROM t;
SET search_path = app;
SELECT pg_get_viewdef('public.alike');
SELECT pg_get_viewdef('public.named'), pg_get_expr(polqual, polrelid) FROM pg_policy WHERE polname = 'd';
RESET search_path;
-- Functions.
CREATE FUNCTION plus(a int, b numeric) RETURNS numeric RETURN CASE WHEN a > 0 THEN plus.a + $2 ELSE 0 END;
CREATE FUNCTION counted(wanted varchar) RETURNS bigint RETURN (SELECT count(*) FROM renamed WHERE name = wanted);
CREATE FUNCTION changed(id int, label text) RETURNS int BEGIN ATOMIC INSERT INTO renamed VALUES (id, NULL, 'one') ON CONFLICT (i) DO UPDATE SET name = excluded.name WHERE renamed.amount > 0; INSERT INTO renamed (i, name) SELECT i + 9, 'two' FROM renamed; INSERT INTO renamed (i) VALUES (20), (21); DELETE FROM renamed r USING t WHERE r.i = t.b; SELECT 1, label; UPDATE renamed SET name = label, amount = DEFAULT WHERE i = id RETURNING i; END;
SELECT pg_get_function_sqlbody(oid) FROM pg_proc WHERE proname IN ('plus', 'counted', 'changed') ORDER BY proname;
ALTER TABLE renamed RENAME i TO id;
ALTER TABLE renamed RENAME TO last_name;
SELECT pg_get_function_sqlbody(oid) FROM pg_proc WHERE proname = 'changed';
SELECT pg_get_function_arguments(oid), pg_get_expr(proargdefaults, 0) FROM pg_proc WHERE proname = 'wide';
SELECT parameter_default FROM information_schema.parameters WHERE specific_name LIKE 'wide%' ORDER BY ordinal_position;
