CREATE TABLE t (a int PRIMARY KEY, b text, d date);
INSERT INTO t VALUES (1, 'one', '2024-03-01'), (2, 'two', '2024-04-02'), (3, NULL, NULL);
CREATE TABLE u (a int, c int);
INSERT INTO u VALUES (1, 10), (2, 20), (4, 40);
CREATE TABLE w (a int PRIMARY KEY, b int);
SELECT date '2024-03-01' + INTERVAL '7' DAYS;
SELECT INTERVAL '2' YEARS, INTERVAL '2' MONTHS, INTERVAL '2' WEEKS, INTERVAL '2' HOURS, INTERVAL '2' MINUTES, INTERVAL '2' SECONDS;
SELECT INTERVAL '2' MILLISECONDS, INTERVAL '2' MICROSECONDS;
SELECT INTERVAL '2' WEEK, INTERVAL '2' DECADE, INTERVAL '2' CENTURY, INTERVAL '2' MILLENNIUM, INTERVAL '2' MILLISECOND, INTERVAL '2' MICROSECOND;
SELECT INTERVAL '7' AS days;
SELECT INTERVAL '7' "days";
SELECT INTERVAL '7' DAYS AS week;
SELECT INTERVAL '7' DAYS week;
SELECT INTERVAL '-7' DAYS, INTERVAL '+7' DAYS;
SELECT INTERVAL '1.5' SECONDS;
SELECT INTERVAL '1.5' DAYS;
SELECT INTERVAL '1.5' WEEK;
-- differs: PostgreSQL's reading succeeds with another result.
-- trandb: 01:00:00
SELECT INTERVAL '1.5' HOUR;
SELECT INTERVAL '7' DAYS + INTERVAL '1' HOURS;
SELECT INTERVAL /* c */ '7' /* d */ days FROM t WHERE a = 1;
SELECT a FROM t WHERE d + INTERVAL '7' DAYS > '2024-04-01';
SELECT (SELECT INTERVAL '7' DAYS), ARRAY(SELECT INTERVAL '1' HOURS);
SELECT INTERVAL E'7' DAYS, INTERVAL $$7$$ DAYS;
SELECT INTERVAL '7' DAY (2);
SELECT INTERVAL '7' DAYS (2);
-- differs: the release ignored a part of the statement, so its result was wrong.
-- trandb: ERROR:  42601
SELECT INTERVAL '7.123' SECOND (2, 1);
-- differs: PostgreSQL's reading succeeds with another result.
-- trandb: 00:00:07.12
SELECT INTERVAL '7.123' SECOND (2);
-- differs: PostgreSQL's reading succeeds with another result.
-- trandb: 00:00:01.23
SELECT INTERVAL (2) '1.234 seconds';
-- differs: the release ignored a part of the statement, so its result was wrong.
-- trandb: ERROR:  42601
SELECT INTERVAL DAY '7';
UPDATE t SET a = a WHERE a = 1 RETURNING d + INTERVAL '7' DAYS;
SELECT extract(month FROM d) month, extract(year FROM d) year, extract(day FROM d) day FROM t ORDER BY year, month, day;
SELECT 1 hour, 2 minute, 3 second;
SELECT 1 char, 2 character, 3 precision, 4 varying, 5 without, 6 within, 7 over, 8 filter;
SELECT 1 array;
SELECT 1 create, 2 grant, 3 on, 4 to, 5 window;
-- differs: PostgreSQL's reading succeeds with another result.
-- trandb: f
SELECT 1 isnull;
-- differs: PostgreSQL's reading succeeds with another result.
-- trandb: f|2
SELECT 1 ISNULL, 2;
SELECT 1 for;
SELECT 1 table, 2 user, 3 desc, 4 check, 5 column, 6 default, 7 left, 8 join, 9 null, 10 true;
SELECT count(*) month FROM t;
SELECT count(*) year FROM t GROUP BY b ORDER BY 1;
SELECT a + 1 day FROM t ORDER BY day;
SELECT a::text month FROM t ORDER BY 1;
SELECT 'x' day;
SELECT CASE WHEN true THEN 1 END month;
SELECT x.month FROM (SELECT 1 month) x;
SELECT 1 month UNION SELECT 2 month ORDER BY month;
INSERT INTO w VALUES (1, 1) RETURNING a year, b month;
SELECT 1 AS 'one';
SELECT 1 AS 'One Two', 2 AS 'it''s', 3 AS 'a"b';
SELECT 1 'one';
SELECT a 'one' FROM t ORDER BY one;
SELECT t.a 'one' FROM t ORDER BY 1;
SELECT count(*) 'n' FROM t;
SELECT 'a' 'b';
SELECT a + 1 'x', (a) 'y' FROM t ORDER BY 1;
SELECT NULL 'x', true 'y';
SELECT x.a FROM t AS 'x' ORDER BY 1;
SELECT x.a FROM t 'x' ORDER BY 1;
SELECT a FROM 't' ORDER BY 1;
SELECT a FROM public.'t' ORDER BY 1;
SELECT t.'a' FROM t ORDER BY 1;
SELECT x FROM (VALUES (1)) v ('x');
WITH 'q' AS (SELECT 1) SELECT * FROM q;
WITH q ('x') AS (SELECT 1) SELECT x FROM q;
SELECT * FROM t JOIN u USING ('a') ORDER BY 1;
SELECT * AS x FROM u ORDER BY 1;
SELECT u.* x FROM u ORDER BY 1;
SELECT * x FROM u ORDER BY 1;
SELECT 1 FROM t user WHERE a = 1;
SELECT 1 FROM t desc WHERE a = 1;
SELECT 1 FROM t table WHERE a = 1;
SELECT 1 FROM t to WHERE to.a = 1;
SELECT 1 FROM t do, u in LIMIT 1;
SELECT 1 FROM t AS order WHERE order.a = 1;
SELECT 1 FROM t AS select WHERE a = 1;
SELECT 1 FROM t is WHERE a = 1;
SELECT 1 FROM t like WHERE a = 1;
SELECT 1 FROM (SELECT 1) all;
SELECT * FROM (SELECT 1);
SELECT * FROM (VALUES (1, 2));
SELECT x FROM generate_series(1, 2) g (x int);
SELECT x FROM generate_series(1, 2) AS g (x text);
SELECT x, y FROM (SELECT 1, 2) g (x int, y numeric(5, 2));
SELECT x FROM u g (x int) ORDER BY 1;
SELECT x FROM unnest(ARRAY[1]) g (x int);
SELECT k FROM jsonb_each('{"a": 1}') g (k text, v jsonb);
WITH q (x int, y text) AS (SELECT 1, 'a') SELECT * FROM q;
SELECT TRY_CAST('7' AS int), SAFE_CAST(7 AS text);
SELECT try_cast(try_cast(a AS text) AS int) FROM t ORDER BY 1;
SELECT 'abc'::varchar(max), CAST('abc' AS character varying(MAX));
-- differs: the release's result was wrong.
-- trandb: ERROR:  0A000
SELECT 'abc'::char(max), 'abc'::character(max);
SELECT 'abc'::varchar(2 CHARACTERS), 'abc'::char(2 OCTETS);
SELECT 'abc'::char varying(2);
SELECT varchar(max) 'abc';
SELECT '{1}'::ARRAY<int>;
SELECT CAST('{{1}}' AS ARRAY<ARRAY<int>>);
SELECT '{1}'::int ARRAY, '{1}'::int ARRAY[3];
SELECT 1::double, CAST(1 AS double);
SELECT double '1.5';
SELECT 1::dec(3, 1), 1::"integer", 1::"int", 1::"bigint", 1::"smallint", 1::"boolean";
SELECT 1::"double precision", 1::"real", 1::"decimal", 'ab'::"character varying", 'ab'::"character";
SELECT 1::pg_catalog.integer, 1::pg_catalog.bigint, 1::pg_catalog.int, 1::pg_catalog.boolean;
SELECT 1::public.int4;
SELECT 1::nowhere.int4;
-- differs: PostgreSQL's reading succeeds with another result.
-- trandb: a
SELECT 'ab'::pg_catalog.char;
SELECT '{1}'::_integer, '{1}'::_int, '{1}'::_int4, '{1}'::"int4[]";
SELECT '2024-01-01'::"timestamp with time zone";
SELECT int '5', text 'a', bool 't';
SELECT int[] '{1}';
SELECT integer('5'), bigint(5), smallint(5);
SELECT int('5');
SELECT boolean('t');
SELECT real(1), decimal(1.5);
SELECT numeric(1.5);
SELECT numeric('1.5');
SELECT varchar('a'), character('ab'), char('ab');
SELECT timestamp('2024-01-01');
SELECT time('10:00');
SELECT timestamptz('2024-01-01'), date('2024-01-01'), text(5), uuid('00000000-0000-0000-0000-000000000000'), json('1'), jsonb('1');
SELECT varchar(a) FROM t ORDER BY 1;
SELECT timestamp(d), int(a), numeric(a) FROM t ORDER BY 1;
SELECT '10:00:00.123'::time(9), '2024-01-01'::timestamptz(2);
SELECT '2024-01-01'::timestamp(2) with time zone;
SELECT 1::numeric(3, +1);
SELECT '1 day'::interval days;
SELECT 'a'::bpchar(3), 'a'::bpchar('3');
SELECT {d '2024-01-01'}, {t '10:00:00'}, {ts '2024-01-01 10:00:00'};
SELECT {fn upper('a')}, {FN lower({fn upper(b)})} FROM t ORDER BY a;
SELECT {fn now()} IS NULL, {fn substring('abc', 2, 1)}, {fn floor(1.5)};
SELECT [1, 2], [[1], [2]], ['a'];
SELECT a FROM t WHERE a = ANY([1, 2]) ORDER BY 1;
SELECT [1, 2] || [3], cardinality([1]), ([5, 6])[2];
SELECT ARRAY[1, 2][1];
SELECT [1, 2][1];
SELECT string_to_array('a,b', ',')[2];
SELECT string_to_array(b, 'n')[1:1] FROM t ORDER BY a;
SELECT '{1,2}'::int[][1];
SELECT CAST('{1,2}' AS int[])[1];
-- differs: the release's result was wrong.
-- trandb: 1
-- trandb: 2
-- trandb: 3
SELECT to_jsonb(t)['a'] FROM t ORDER BY 1;
SELECT (SELECT ARRAY[1])[1];
SELECT ARRAY(SELECT 1)[1];
SELECT CASE WHEN true THEN ARRAY[1] END[1];
SELECT jsonb_each('{"a":1}').key;
SELECT 10L, 1.5L, -3L;
SELECT 10l;
SELECT 1a;
SELECT 1e;
SELECT 1FROM t LIMIT 1;
SELECT a FROM t WHERE a=1AND true;
SELECT a FROM t WHERE a=1or a=2ORDER BY 1;
SELECT 1as x;
-- differs: PostgreSQL's reading succeeds with another result.
-- trandb: 00011111
SELECT X'1F';
-- differs: PostgreSQL's reading succeeds with another result.
-- trandb: 31
SELECT 0x1F;
-- differs: the release's result was wrong.
-- trandb: ERROR:  22P02
SELECT X'1F' || 'a';
-- differs: PostgreSQL's reading succeeds with another result.
-- trandb: 8
SELECT length(X'1F');
-- differs: the release's result was wrong.
-- trandb: ERROR:  42883
SELECT decode(X'1F', 'hex');
-- differs: the release's result was wrong.
-- trandb: ERROR:  42601
SELECT X'GG';
SELECT B'101';
SELECT b 'x' FROM t WHERE a = 1;
SELECT 1 + a 'Sum' FROM t ORDER BY "Sum";
CREATE VIEW aliased AS SELECT b 'Name' FROM t;
SELECT "Name" FROM aliased ORDER BY 1;
CREATE VIEW typed AS SELECT x FROM generate_series(1, 2) g (x int);
SELECT * FROM typed;
SELECT N'abc', n'a ';
SELECT U&'\0041', E'\x41\101\u0041\q';
SELECT 1 AS "";
SELECT 1 /*+ hint */, /*! 2, */ 3;
SELECT 1 == 1, 1 != 2;
SELECT 1=-1, 2*-1, 2*~1, 4/@2;
SELECT 2^-1;
SELECT 1==-1;
SELECT 1=~1;
SELECT 1+~1;
SELECT +'a', +true;
-- differs: PostgreSQL's reading succeeds with another result.
-- trandb: 4
SELECT -2 ^ 2;
-- differs: PostgreSQL's reading succeeds with another result.
-- trandb: -4
SELECT ~ 1 + 2;
-- differs: PostgreSQL's reading succeeds with another result.
-- trandb: -18|1|3
SELECT - 2 * 3 ^ 2, @ -2 + 1, |/ 4 + 5;
SELECT 1 = 1 = true, 1 < 2 < true;
SELECT 1 NOT NULL, NULL NOT NULL;
SELECT a FROM t WHERE b NOT NULL ORDER BY 1;
SELECT a FROM t WHERE (b || 'x') NOT NULL AND a NOT NULL ORDER BY 1;
SELECT 1 NOTNULL;
SELECT 1 IS NULL IS NULL, 1 IS DISTINCT FROM 2 IS TRUE;
SELECT 1 IS DISTINCT FROM 2 IS DISTINCT FROM true;
SELECT 1 BETWEEN 0 AND 2 BETWEEN true AND true;
SELECT 1 IN (1) IN (true), 'a' LIKE 'a' IN (true);
SELECT 1 BETWEEN 0 AND 2 = true;
SELECT true = NOT false;
-- differs: PostgreSQL's reading succeeds with another result.
-- trandb: trueb
SELECT 'a' ~ 'a' || 'b';
-- differs: PostgreSQL's reading succeeds with another result.
-- trandb: trueb
SELECT 'ab' ~ 'a' || 'b';
-- differs: PostgreSQL's reading succeeds with another result.
-- trandb: false%
SELECT 'ab' ~~ 'a' || '%';
SELECT 'ab' LIKE 'a' || '%';
SELECT 1 | 2 & 4, 1 # 2 + 1, 1 << 1 + 1;
-- differs: PostgreSQL's reading succeeds with another result.
-- trandb: 7|7|10
SELECT 1 OPERATOR(+) 2 * 3, 1 OPERATOR(pg_catalog.+) 2 * 3, 2 OPERATOR(pg_catalog.*) 2 + 3;
SELECT 1 OPERATOR(public.+) 2;
SELECT 1 OPERATOR(pg_catalog.=) 1 + 0;
-- differs: the release ignored a part of the statement, so its result was wrong.
-- trandb: ERROR:  22025
SELECT 'a%' LIKE 'a!%' ESCAPE '!!';
SELECT 'a%' LIKE 'a!%' ESCAPE '';
SELECT 'a' COLLATE C, 'a' COLLATE posix, 'a' COLLATE default, 'a' COLLATE 'C';
SELECT 1 COLLATE "C";
SELECT 1 = ANY((SELECT 1)), 1 = ANY(((SELECT 1)));
SELECT (1, 2) = ANY(SELECT 1, 2);
-- differs: the release ignored a part of the statement, so its result was wrong.
-- trandb: ERROR:  0A000
SELECT x.y.t.a FROM t ORDER BY 1;
-- differs: the release ignored a part of the statement, so its result was wrong.
-- trandb: ERROR:  42P01
SELECT nowhere.t.a FROM t ORDER BY 1;
SELECT public.x.a FROM t x ORDER BY 1;
SELECT public.t.* FROM t ORDER BY 1;
SELECT (1, 2) IS NULL, ROW() IS NULL, ROW(1);
SELECT substr('hello' FROM 2 FOR 2), substr('hello' FROM 2), substr('hello' FOR 2);
SELECT substr('hello', 2);
SELECT substr('hello');
SELECT substring('hello');
SELECT substring('hello', 2 FOR 2), substring('hello' FROM 2, 2);
SELECT substr('hello', 2 FOR 2), substr('hello' FROM 2, 2);
SELECT substr('hello', 'l+');
-- differs: PostgreSQL's reading succeeds with another result.
-- trandb: ello
SELECT substr('hello', '2');
SELECT substring('hello', '2');
-- differs: PostgreSQL's reading succeeds with another result.
-- trandb: NULL
SELECT substring('hello' FROM '2' FOR '2');
-- differs: the release ignored a part of the statement, so its result was wrong.
-- trandb: a|ax
SELECT trim('xax', 'x'), trim(LEADING 'xax', 'x');
-- differs: the release ignored a part of the statement, so its result was wrong.
-- trandb: ERROR:  42883
SELECT trim('xay', 'x', 'y');
SELECT trim(LEADING ' a '), trim(TRAILING ' a '), trim('x' FROM 'xax'), trim(LEADING 'x' FROM 'xax');
SELECT position('a' IN 'b' || 'a');
SELECT overlay('abc' PLACING 'x' FROM 2);
SELECT extract('MONTH', date '2024-03-01');
SELECT ceil(1.5), floor(1.5), ceiling(1.5);
SELECT current_date() IS NULL;
SELECT current_timestamp() IS NULL;
SELECT current_time() IS NULL;
SELECT localtime() IS NULL, localtimestamp() IS NULL;
SELECT current_timestamp(3) IS NULL, localtime(3) IS NULL;
SELECT current_timestamp(1 + 1) IS NULL;
SELECT current_schema();
SELECT pg_catalog.current_date() IS NULL, "current_date"() IS NULL;
SELECT pg_catalog.coalesce(NULL, 1), pg_catalog.nullif(1, 2), pg_catalog.greatest(1, 2), "least"(1, 2);
SELECT pg_catalog.row(1, 2), "row"(1, 2);
SELECT public.upper('a'), information_schema.upper('a');
-- differs: the release ignored a part of the statement, so its result was wrong.
-- trandb: ERROR:  3F000
SELECT * FROM nowhere.generate_series(1, 2);
SELECT now(*) IS NULL, pi(*);
SELECT upper(ALL 'a');
SELECT count(ALL *) FROM t;
-- differs: the release ignored a part of the statement, so its result was wrong.
-- trandb: ERROR:  42601
SELECT count(DISTINCT *) FROM t;
-- differs: the release ignored a part of the statement, so its result was wrong.
-- trandb: ERROR:  42601
SELECT count(*, a) FROM t;
-- differs: the release ignored a part of the statement, so its result was wrong.
-- trandb: ERROR:  42601
SELECT count(a, *) FROM t;
SELECT count(* ORDER BY a) FROM t;
SELECT count() OVER () FROM t;
SELECT row_number(*) OVER () FROM t;
-- differs: the release ignored a part of the statement, so its result was wrong.
-- trandb: ERROR:  0A000
SELECT count(DISTINCT b) OVER () FROM t;
-- differs: the release ignored a part of the statement, so its result was wrong.
-- trandb: ERROR:  0A000
SELECT array_agg(a ORDER BY a) OVER () FROM t;
-- differs: the release ignored a part of the statement, so its result was wrong.
-- trandb: ERROR:  0A000
SELECT lag(a) IGNORE NULLS OVER (ORDER BY a) FROM t;
SELECT lag(b) RESPECT NULLS OVER (ORDER BY a) FROM t;
SELECT sum(a) IGNORE NULLS FROM t;
SELECT sum(a) RESPECT NULLS FROM t;
-- differs: the release ignored a part of the statement, so its result was wrong.
-- trandb: ERROR:  0A000
SELECT row_number() FILTER (WHERE a > 1) OVER (ORDER BY a) FROM t;
SELECT sum(x => a) FROM t;
SELECT make_interval(days => 1);
SELECT make_interval(days : 1), make_interval(days VALUE 1);
-- differs: the release ignored a part of the statement, so its result was wrong.
-- trandb: ERROR:  42601
SELECT make_interval(days => 1, 2);
SELECT sum(a) OVER 'x' FROM t WINDOW 'x' AS ();
SELECT sum(a) OVER (ORDER BY a ROWS BETWEEN 1 FOLLOWING AND CURRENT ROW) FROM t;
SELECT sum(a) OVER (ORDER BY a ROWS BETWEEN CURRENT ROW AND 1 PRECEDING) FROM t;
SELECT sum(a) OVER (ORDER BY a ROWS 1 FOLLOWING) FROM t;
SELECT count(*) OVER (ORDER BY d RANGE '40' DAY PRECEDING) FROM t;
SELECT count(*) OVER (ORDER BY d RANGE '40 days' PRECEDING) FROM t;
SELECT count(*) OVER (ORDER BY d RANGE INTERVAL '40' DAYS PRECEDING) FROM t;
SELECT count(*) OVER (GROUPS 1 PRECEDING) FROM t;
SELECT mode(*) WITHIN GROUP (ORDER BY a) FROM t;
SELECT lcm(100000, 99999);
SELECT lcm(100000, 99999) + 1, lcm(-100000, 3 * 33333);
SELECT lcm(4, 6), gcd(4, 6);
SELECT gcd(-2147483648, 0);
-- differs: PostgreSQL's reading binds, and its result type is integer.
-- trandb: ERROR:  22003
SELECT lcm(a * 100000, 99999) FROM t ORDER BY 1;
SELECT gcd(4, 6) * 2000000000;
SELECT current_time - time '00:00' < interval '25 hours';
SELECT time '23:59:59.999999' - current_time < interval '25 hours';
SELECT current_time - current_time;
-- differs: PostgreSQL's reading succeeds with another result.
-- trandb: 00:00:00+00
SELECT current_time - localtime;
SELECT current_time - '00:00' IS NULL;
SELECT current_date + current_time IS NULL;
SELECT current_time < interval '25 hours';
SELECT current_time::interval IS NULL;
SELECT to_char(current_time, 'HH24') IS NULL;
SELECT current_time * 2 IS NULL;
CREATE TABLE spans (a interval);
INSERT INTO spans VALUES (current_time - time '00:00') RETURNING a < interval '25 hours';
CREATE TYPE mood AS ENUM ('ok');
SELECT array_append(ARRAY['a'], 'ok'::mood), ARRAY['a'] || 'ok'::mood, array_position(ARRAY['ok'], 'ok'::mood);
SELECT substr('hello', 'l+'::text);
SELECT coalesce(current_time, interval '1 day') IS NULL;
SELECT extract(hour FROM current_time) < 24, current_time + interval '1 hour' IS NULL, current_time = localtime;
-- differs: PostgreSQL's reading succeeds with another result.
-- trandb: 2024-01-01 00:00:00+00
-- trandb: 2024-01-02 00:00:00+00
SELECT generate_series(date '2024-01-01', date '2024-01-02', interval '1 day');
SELECT g - timestamp '2024-01-01' FROM generate_series(date '2024-01-01', date '2024-01-02', '1 day') g;
-- differs: the release's result was wrong.
-- trandb: ERROR:  22003
SELECT 1e-320::float8 * 1e-300, exp(-1000::float8);
-- differs: the release's result was wrong.
-- trandb: ERROR:  22003
SELECT 1e-50::float8::float4;
SELECT row_id() IS NULL;
SELECT json_time(timestamptz '2024-01-01');
SELECT similar_to('a', 'a');
SELECT "+"(1, 2), "||"('a', 'b');
SELECT "~~"('a', 'a');
SELECT a FROM t x MINUS SELECT a FROM u;
SELECT a FROM t x MINUS (SELECT a FROM u);
SELECT x.a FROM t x GLOBAL JOIN u ON x.a = u.a ORDER BY 1;
SELECT a FROM t WHERE true MINUS SELECT a FROM u;
SELECT 1 MINUS SELECT 2;
SELECT 1 MINUS ALL SELECT 2;
SELECT 1 MINUS DISTINCT SELECT 2;
(SELECT 1) MINUS (SELECT 2);
SELECT 1 MINUS (SELECT 2);
SELECT 1 minus VALUES (2);
VALUES ROW(1, 2), ROW(3, 4);
VALUES (1, 2), ROW(3, 4);
SELECT * FROM (VALUES ROW(1)) x;
SELECT * FROM (VALUE (1)) x;
INSERT INTO w (a, b) VALUE (21, 1);
SELECT a FROM t ORDER BY a FETCH 1 ROW ONLY;
SELECT a FROM t ORDER BY a FETCH FIRST 2 ROWS;
SELECT a FROM t ORDER BY a FETCH FIRST 2;
SELECT a FROM t ORDER BY a FETCH NEXT 2 ONLY;
SELECT a FROM t ORDER BY a FETCH 2;
SELECT a FROM t ORDER BY a FETCH ROW;
SELECT a FROM t ORDER BY a FETCH FIRST '2' ROWS ONLY;
-- differs: the release ignored a part of the statement, so its result was wrong.
-- trandb: ERROR:  42601
SELECT a FROM t ORDER BY a LIMIT 2 FETCH FIRST 1 ROW ONLY;
SELECT a FROM t ORDER BY a LIMIT 1 OFFSET 1 ROWS;
SELECT a FROM t ORDER BY a OFFSET 1 + 1 ROWS;
SELECT a FROM t ORDER BY a FETCH FIRST 1 ROW ONLY OFFSET 1;
SELECT a FROM t ORDER BY a FOR UPDATE LIMIT 1;
SELECT a FROM t ORDER BY a LIMIT 1.5;
SELECT a FROM t ORDER BY a LIMIT '1' OFFSET NULL;
(SELECT a FROM t ORDER BY a DESC) ORDER BY a;
(SELECT a FROM t ORDER BY a LIMIT 2) LIMIT 1;
(SELECT a FROM t ORDER BY a LIMIT 2) ORDER BY a DESC;
(SELECT a FROM t ORDER BY a OFFSET 1) OFFSET 1;
(SELECT a FROM t ORDER BY a LIMIT 2) OFFSET 1;
WITH x AS (SELECT 1) (WITH y AS (SELECT 2) SELECT * FROM x, y);
WITH x AS (SELECT 1), x AS (SELECT 2) SELECT * FROM x;
SELECT a FROM t UNION SELECT a FROM u ORDER BY -a;
SELECT a FROM t UNION SELECT a FROM u ORDER BY a + 1 DESC;
SELECT a FROM t ORDER BY 'x', a;
SELECT a FROM t ORDER BY NULL, true, a;
SELECT count(*) FROM t GROUP BY 'x';
SELECT count(*) FROM t GROUP BY NULL;
SELECT count(*) FROM t GROUP BY true;
SELECT a x, -a x FROM t ORDER BY x;
SELECT * FROM t, u ORDER BY a LIMIT 0;
SELECT a FROM t ORDER BY -1, a;
SELECT a FROM t ORDER BY (1) DESC;
SELECT DISTINCT ON ('x') a FROM t WHERE a = 1;
SELECT count(*) FROM t GROUP BY ();
SELECT a, count(*) FROM t GROUP BY GROUPING SETS (a, ()) ORDER BY 1;
SELECT t.a FROM t JOIN u ORDER BY 1 LIMIT 1;
SELECT t.a FROM t LEFT JOIN u ORDER BY 1 LIMIT 1;
SELECT t.a FROM t GLOBAL JOIN u ON t.a = u.a ORDER BY 1;
SELECT t.a FROM t GLOBAL LEFT JOIN u ON t.a = u.a ORDER BY 1;
SELECT a FROM t JOIN u USING (t.a) ORDER BY 1;
SELECT count(*) FROM t JOIN u JOIN w ON true;
SELECT count(*) FROM ((t JOIN u ON true));
SELECT a FROM t WITH (NOLOCK) ORDER BY 1;
SELECT x.a FROM t x WITH (NOLOCK, INDEX(i)) JOIN u WITH (NOLOCK) ON u.a = x.a ORDER BY 1;
-- differs: the release ignored a part of the statement, so its result was wrong.
-- trandb: ERROR:  42601
SELECT a FROM t WITH (UPDLOCK) ORDER BY 1;
SELECT * FROM ONLY generate_series(1, 2);
SELECT * FROM ONLY (SELECT 1) x;
SELECT * FROM t, LATERAL (SELECT t.a) x ORDER BY 1;
SELECT * FROM upper('a') WITH ORDINALITY;
SELECT a FROM t WHERE a = 1 FOR UPDATE OF public.t;
-- differs: the release ignored a part of the statement, so its result was wrong.
-- trandb: ERROR:  42P01
SELECT 1 FOR UPDATE OF x;
SELECT t.a FROM t LEFT JOIN u ON t.a = u.a ORDER BY 1 FOR UPDATE;
SELECT FROM t;
SELECT a INTO TEMP TABLE made1 FROM t;
SELECT a INTO UNLOGGED made2 FROM t;
-- differs: the release ignored a part of the statement, so its result was wrong.
-- trandb: ERROR:  0A000
WITH RECURSIVE r (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM r WHERE n < 3 ORDER BY 1) SELECT * FROM r;
-- differs: the release's result was wrong.
-- trandb: ERROR:  42P19
WITH RECURSIVE r (n) AS (SELECT 1 UNION ALL SELECT max(n) + 1 FROM r HAVING max(n) < 3) SELECT * FROM r;
-- differs: the release's result was wrong.
-- trandb: ERROR:  42P19
WITH RECURSIVE r (n) AS (SELECT 1 UNION SELECT x.n + y.n FROM r x, r y WHERE x.n < 4) SELECT * FROM r;
-- differs: the release's result was wrong.
-- trandb: ERROR:  42P19
WITH RECURSIVE r (n) AS (SELECT 1 UNION SELECT a FROM t WHERE a - 1 IN (SELECT n FROM r)) SELECT * FROM r;
-- differs: the release's result was wrong.
-- trandb: ERROR:  42P19
WITH RECURSIVE r (n) AS (SELECT 1 UNION SELECT a FROM t LEFT JOIN r ON n = a - 1 WHERE n IS NOT NULL) SELECT * FROM r;
WITH RECURSIVE r (n) AS (SELECT 1 UNION (SELECT n + 1 FROM r WHERE n < 3 EXCEPT SELECT 9)) SELECT * FROM r;
WITH RECURSIVE t AS (SELECT a FROM t) SELECT * FROM t ORDER BY 1;
SELECT 1 END;
INSERT w VALUES (2, 2);
INSERT INTO TABLE w VALUES (3, 3);
INSERT TABLE w VALUES (4, 4);
INSERT INTO w x VALUES (5, 5) RETURNING x.a;
INSERT INTO w x (a, b) VALUES (5, 6) ON CONFLICT (a) DO UPDATE SET b = x.b + 1 RETURNING b;
INSERT INTO w (w.a, w.b) VALUES (6, 6);
INSERT INTO w ('a', 'b') VALUES (7, 7);
INSERT INTO 'w' VALUES (8, 8);
INSERT INTO w VALUES ROW(9, 9), ROW(10, 10);
INSERT INTO LOCAL w VALUES (12, 12);
INSERT INTO w VALUES (1, 7) ON CONFLICT (a) DO UPDATE SET b = b + 1 RETURNING b;
INSERT INTO w VALUES (1, 7) ON CONFLICT (a) DO UPDATE SET w.b = excluded.b WHERE b > 0 RETURNING b;
INSERT INTO w VALUES (1, 7) ON CONFLICT ('a') DO NOTHING;
INSERT INTO w VALUES (1, 7) ON CONFLICT ON CONSTRAINT public.w_pkey DO NOTHING;
UPDATE w SET w.b = 1 WHERE a = 1;
UPDATE w x SET x.b = 2 WHERE a = 1;
UPDATE w SET public.w.b = 3 WHERE a = 1;
UPDATE w SET nowhere.b = 3 WHERE a = 1;
UPDATE w SET (w.a, w.b) = (1, 4) WHERE a = 1;
UPDATE w SET 'b' = 5 WHERE a = 1;
UPDATE w FROM u SET b = c WHERE u.a = w.a RETURNING w.a;
UPDATE w x FROM u, t SET b = c + 1 WHERE u.a = x.a AND t.a = 1 AND u.a = 1 RETURNING x.b;
UPDATE w WITH (ROWLOCK) SET b = 1 WHERE a = 1;
-- differs: the release ignored a part of the statement, so its result was wrong.
-- trandb: ERROR:  42601
UPDATE w x (p, q) SET b = 1 WHERE a = 1;
UPDATE w SET b = 1 FROM w WHERE false;
DELETE FROM w WITH (ROWLOCK) WHERE a = 99;
DELETE FROM w WHERE a = 99 LIMIT ALL;
DELETE FROM ONLY w WHERE a = 99;
MERGE w USING u ON w.a = u.a WHEN MATCHED THEN UPDATE SET b = c;
MERGE INTO w USING u ON w.a = u.a WHEN MATCHED THEN UPDATE SET w.b = c WHEN NOT MATCHED THEN INSERT (w.a, w.b) VALUES (u.a, c);
MERGE INTO w USING u ON w.a = u.a;
MERGE INTO w USING u ON w.a = u.a WHEN MATCHED THEN DO NOTHING WHEN MATCHED THEN DELETE;
MERGE INTO w USING u ON w.a = u.a WHEN NOT MATCHED THEN INSERT VALUES ROW(u.a, c);
MERGE INTO w USING (SELECT 50 a) s ON w.a = s.a WHEN NOT MATCHED THEN INSERT VALUES (s.a, w.b);
SELECT * FROM w ORDER BY a;
CREATE TABLE c1 (a varchar(max), b ARRAY<int>, c double, d char(3 CHARACTERS));
CREATE TABLE c2 (a int, b int, PRIMARY KEY (a ASC), UNIQUE (b DESC NULLS LAST, a ASC));
CREATE TABLE c3 (a int, b text, PRIMARY KEY pk (a), UNIQUE uq (b));
CREATE TABLE c5 (a int, b text, UNIQUE (b text_pattern_ops));
CREATE TABLE c6 (a int, FOREIGN KEY fk (a) REFERENCES t (a));
CREATE TABLE c7 (a int, CONSTRAINT k PRIMARY KEY (a DESC) NOT DEFERRABLE ENFORCED, CHECK (a > 0) ENFORCED);
CREATE TABLE c8 (a int PRIMARY KEY ENFORCED, b int REFERENCES t ENFORCED, c int UNIQUE ENFORCED CHECK (c > 0) ENFORCED);
CREATE TABLE c9 (a int NULL NOT NULL, b int DEFAULT 1 DEFAULT 2, c int NOT NULL NULL);
INSERT INTO c9 (a, c) VALUES (1, 1) RETURNING b;
-- differs: the release ignored a part of the statement, so its result was wrong.
-- trandb: ERROR:  42601
CREATE TABLE c60 (a serial DEFAULT 5);
CREATE TABLE c10 (b serial NULL, d int NULL GENERATED BY DEFAULT AS IDENTITY);
INSERT INTO c10 DEFAULT VALUES RETURNING *;
CREATE TABLE c11 (a int GENERATED ALWAYS AS IDENTITY ());
-- differs: the release ignored a part of the statement, so its result was wrong.
-- trandb: ERROR:  42601
CREATE TABLE c12 (a int GENERATED BY DEFAULT AS IDENTITY (START WITH 5 INCREMENT BY 2) DEFAULT 1);
CREATE TABLE c13 (a bool DEFAULT true AND false, b bool DEFAULT 1 IN (1), c bool DEFAULT NOT true, d bool DEFAULT 1 IS NULL NOT NULL);
INSERT INTO c13 DEFAULT VALUES RETURNING *;
CREATE TABLE c14 (a timestamp DEFAULT timestamptz '2024-01-01' AT TIME ZONE 'UTC', b interval DEFAULT INTERVAL '7' DAYS, c int[] DEFAULT [1]);
INSERT INTO c14 DEFAULT VALUES RETURNING *;
CREATE TABLE c15 (a timestamptz DEFAULT CURRENT_TIMESTAMP(), b time DEFAULT current_time);
CREATE TABLE c16;
CREATE TABLE 'c17' (a int);
CREATE TABLE c19 (a int) ORDER BY a;
CREATE TABLE c20 (a int) ORDER BY (a) BACKUP NO DISTSTYLE EVEN DISTKEY (a) SORTKEY (a);
CREATE TABLE c61 (a int) STORED AS PARQUET;
-- differs: the release ignored a part of the statement, so its result was wrong.
-- trandb: ERROR:  42601
CREATE TABLE c21 (a int) STORED AS PARQUET LOCATION 'x';
-- differs: the release ignored a part of the statement, so its result was wrong.
-- trandb: ERROR:  42601
CREATE TABLE c22 (a int) PARTITIONED BY (b int);
CREATE TABLE c23 (a int) TBLPROPERTIES ('a' = 'b');
CREATE TABLE c24 ON CLUSTER x (a int);
-- differs: the release ignored a part of the statement, so its result was wrong.
-- trandb: ERROR:  22023
CREATE TABLE c26 (a int) WITH (fillfactor = 5);
-- differs: the release ignored a part of the statement, so its result was wrong.
-- trandb: ERROR:  22023
CREATE TABLE c27 (a int) WITH (fillfactor = 'x', placement = RANGE);
CREATE TABLE c28 (a int) WITH ('placement' = 'range');
CREATE TRANSIENT TABLE c30 (a int);
-- differs: the release ignored a part of the statement, so its result was wrong.
-- trandb: ERROR:  42601
CREATE VOLATILE TABLE c31 (a int);
CREATE MULTISET TABLE c32 (a int);
-- differs: the release ignored a part of the statement, so its result was wrong.
-- trandb: ERROR:  42601
CREATE SET TABLE c33 (a int);
CREATE GLOBAL TABLE c34 (a int);
CREATE LOCAL TABLE c35 (a int);
CREATE GLOBAL TEMPORARY TABLE c36 (a int);
CREATE OR ALTER TABLE c37 (a int);
-- differs: the release ignored a part of the statement, so its result was wrong.
-- trandb: ERROR:  42601
CREATE TABLE c38 (x int, y text) AS SELECT 1, 'a';
-- differs: the release ignored a part of the statement, so its result was wrong.
-- trandb: ERROR:  42704
CREATE TABLE c40 (a text COLLATE "en_US.C", b int COLLATE "C", c text COLLATE C);
CREATE TABLE c41 (a int CONSTRAINT n NULL CONSTRAINT d DEFAULT 1);
CREATE TABLE c42 (a int, PRIMARY KEY (a, a));
CREATE TABLE c43 (a int, b int, UNIQUE (a, a));
CREATE TABLE c44 (order int, desc text, user text, default int, from int, to int, end int, group int, select int, table int, limit int, null int);
CREATE TABLE c45 (a int CHECK (a > 0) NO INHERIT, b int, PRIMARY KEY (a) INCLUDE (b));
CREATE TABLE c48 (a int, ctid int, xmin int, tableoid int);
CREATE TABLE c49 (a int REFERENCES t INITIALLY DEFERRED DEFERRABLE, b int REFERENCES t ON DELETE CASCADE MATCH SIMPLE);
-- differs: the release's result was wrong.
-- trandb: ERROR:  42P17
CREATE TABLE c50 (a int GENERATED ALWAYS AS (1) STORED, b int GENERATED ALWAYS AS (a + 1) STORED);
-- differs: the release's result was wrong.
-- trandb: ERROR:  42P17
CREATE TABLE c51 (a timestamptz, b date GENERATED ALWAYS AS (a::date) STORED);
CREATE TABLE c52 (a int CHECK (a > (SELECT 1)));
CREATE TABLE c53 (a int DEFAULT (SELECT 1));
CREATE TABLE c55 (a int) ROW FORMAT DELIMITED FIELDS TERMINATED BY ',';
CREATE TABLE c56 (a int, CONSTRAINT 'k2' UNIQUE (a));
-- differs: PostgreSQL's reading succeeds with another result.
-- trandb: ERROR:  42P01
CREATE TABLE c58 (left int, like int, join int, is int, binary int, natural int, full int, verbose int, freeze int, collation int);
CREATE TABLE user (a int);
CREATE TABLE order (a int);
INSERT INTO order (a) VALUES (1);
INSERT INTO user VALUES (1);
SELECT a FROM user;
SELECT * FROM order;
SELECT count(*) FROM order o JOIN user x ON o.a = x.a;
UPDATE user SET a = 2;
DELETE FROM order;
INSERT INTO c44 (order, desc, user, default, from, to, end, group) VALUES (1, 'd', 'u', 2, 3, 4, 5, 6);
SELECT order, desc, default, to, end, group FROM c44 WHERE order = 1 ORDER BY desc DESC;
SELECT table, limit, c44.from FROM c44;
UPDATE c44 SET order = order + 1, group = 1 WHERE to = 4 RETURNING order;
ALTER TABLE w ADD IF NOT EXISTS COLUMN c int;
ALTER TABLE w ADD COLUMN e varchar(max);
ALTER TABLE w ADD CONSTRAINT wk UNIQUE (a DESC);
ALTER TABLE w ADD UNIQUE wu (a, b);
ALTER TABLE c1 RENAME AS r1;
ALTER TABLE c2 RENAME TO public.r2;
ALTER TABLE c3 RENAME COLUMN 'b' TO 'c';
ALTER TABLE c3 RENAME a TO x, ADD COLUMN y int;
ALTER TABLE c5 RENAME a TO x, RENAME b TO y;
ALTER TABLE u ON CLUSTER x ADD COLUMN z int;
ALTER TABLE u DROP z;
ALTER TABLE c6 ALTER a SET DEFAULT 1 + 1, ALTER a TYPE bigint;
ALTER TABLE c6 ADD COLUMN n int NOT NULL;
ALTER TABLE c6 ALTER n ADD GENERATED AS IDENTITY;
SELECT is_identity, identity_generation FROM information_schema.columns WHERE table_name = 'c6' AND column_name = 'n';
-- differs: the release ignored a part of the statement, so its result was wrong.
-- trandb: ERROR:  42704
ALTER TABLE c6 OWNER TO nobody;
ALTER TABLE c6 OWNER TO 'trandb';
CREATE VIEW v1 AS SELECT 1 AS 'One', try_cast(a AS text) month, INTERVAL '7' DAYS, [1] x FROM t WHERE b NOT NULL MINUS SELECT 1, '1', INTERVAL '7' DAYS, [1];
SELECT * FROM v1;
CREATE OR ALTER VIEW v2 AS SELECT 1;
-- differs: the release ignored a part of the statement, so its result was wrong.
-- trandb: ERROR:  42601
CREATE SECURE VIEW v3 AS SELECT 1;
CREATE ALGORITHM = MERGE SQL SECURITY DEFINER VIEW v4 AS SELECT 1;
CREATE VIEW v5 IF NOT EXISTS AS SELECT 1;
CREATE VIEW IF NOT EXISTS v5 AS SELECT 1;
CREATE OR REPLACE VIEW IF NOT EXISTS v5 AS SELECT 2;
CREATE TEMPORARY VIEW IF NOT EXISTS v6 AS SELECT 2;
CREATE VIEW v7 COPY GRANTS AS SELECT 1;
-- differs: the release ignored a part of the statement, so its result was wrong.
-- trandb: ERROR:  22023
CREATE VIEW v8 WITH (anything = 1) AS SELECT 1;
CREATE VIEW v9 CLUSTER BY (a) AS SELECT 1 a;
CREATE VIEW v10 ('x') AS SELECT 1;
CREATE VIEW v11 (x, y) AS SELECT 1;
CREATE VIEW v12 () AS SELECT 1;
CREATE VIEW v13 AS SELECT 1 WITH DATA;
CREATE VIEW v14 AS SELECT 1 a, 2 b;
-- differs: the release's result was wrong.
-- trandb: ERROR:  42P16
CREATE OR REPLACE VIEW v14 AS SELECT 1 a;
CREATE OR REPLACE MATERIALIZED VIEW m1 AS SELECT 1 a;
SELECT * FROM m1;
CREATE OR REPLACE MATERIALIZED VIEW IF NOT EXISTS m1 AS SELECT 2 a;
-- differs: the release ignored a part of the statement, so its result was wrong.
-- trandb: ERROR:  42601
CREATE TEMP MATERIALIZED VIEW m2 AS SELECT 1 a;
CREATE MATERIALIZED VIEW m3 IF NOT EXISTS AS SELECT 1 a;
REFRESH MATERIALIZED VIEW CONCURRENTLY m1;
-- differs: the release's result was wrong.
-- trandb: ERROR:  42809
ALTER TABLE m1 ADD COLUMN z int;
ALTER VIEW c7 RENAME TO r7;
ALTER SEQUENCE c8 RENAME TO r8;
ALTER MATERIALIZED VIEW v5 RENAME TO r5;
ALTER VIEW t OWNER TO trandb;
CREATE INDEX i1 USING BTREE ON u (a);
CREATE INDEX i2 ON u (a) USING BTREE;
CREATE INDEX i3 ON u (a) COMMENT 'x';
CREATE INDEX i4 ON u (a) ALGORITHM = INPLACE LOCK = NONE;
CREATE INDEX ASYNC i5 ON u (a);
CREATE INDEX public.i6 ON u (a);
CREATE INDEX i7 ON u (a + 1);
CREATE INDEX i9 ON t (b || 'x' DESC, a * 2);
CREATE INDEX 'i10' ON 'u' (a);
CREATE UNIQUE INDEX i11 ON u USING HASH (a);
CREATE INDEX i12 ON u USING HASH (a DESC, c);
CREATE INDEX i13 ON u (a) NULLS DISTINCT;
CREATE INDEX i14 ON u (u.a);
CREATE INDEX i15 ON t (b COLLATE "C");
CREATE INDEX i16 ON t (a text_pattern_ops);
CREATE INDEX i17 ON t (CASE WHEN a > 1 THEN 1 END);
-- differs: the release's result was wrong.
-- trandb: ERROR:  42P17
CREATE INDEX i18 ON t (to_char(d, 'YYYY'));
CREATE INDEX i19 ON t ((d::text));
CREATE INDEX i20 ON t (concat(a, b));
-- differs: the release's result was wrong.
-- trandb: ERROR:  42P17
CREATE INDEX i21 ON t (date_trunc('month', d));
-- differs: the release ignored a part of the statement, so its result was wrong.
-- trandb: ERROR:  42601
CREATE TEMP INDEX i23 ON t (a);
ALTER INDEX i13 RENAME TO public.r13;
DROP INDEX r13 PURGE;
DROP INDEX CONCURRENTLY i1, i2 CASCADE;
DROP TABLE c9 PURGE;
DROP TABLE c10 CASCADE PURGE;
DROP TABLE IF EXISTS 'c17', 'nothing';
TRUNCATE TABLE IF EXISTS w;
TRUNCATE IF EXISTS w, c13;
-- differs: the release ignored a part of the statement, so its result was wrong.
-- trandb: ERROR:  42601
TRUNCATE w PARTITION (a = 1);
TRUNCATE w ON CLUSTER x;
TRUNCATE 'w';
CREATE OR REPLACE SCHEMA s1;
-- differs: the release ignored a part of the statement, so its result was wrong.
-- trandb: ERROR:  42601
CREATE SCHEMA s2 WITH (a = 1);
-- differs: the release ignored a part of the statement, so its result was wrong.
-- trandb: ERROR:  42601
CREATE SCHEMA s3 OPTIONS (a = 1);
-- differs: the release ignored a part of the statement, so its result was wrong.
-- trandb: ERROR:  42601
CREATE SCHEMA s4 DEFAULT COLLATE 'x';
-- differs: the release ignored a part of the statement, so its result was wrong.
-- trandb: ERROR:  42601
CREATE SCHEMA s5 CLONE public;
CREATE SCHEMA trandb.s6;
-- differs: the release ignored a part of the statement, so its result was wrong.
-- trandb: ERROR:  42704
CREATE SCHEMA s7 AUTHORIZATION nobody;
CREATE SCHEMA 's8';
DROP SCHEMA trandb.s6;
ALTER SCHEMA IF EXISTS s8 RENAME TO s9;
CREATE DATABASE IF NOT EXISTS d1;
CREATE DATABASE d2 DEFAULT CHARACTER SET utf8 DEFAULT COLLATE utf8_bin;
CREATE DATABASE d3 CHARSET = utf8mb4;
-- differs: the release ignored a part of the statement, so its result was wrong.
-- trandb: ERROR:  42601
CREATE DATABASE d4 LOCATION 'x';
CREATE DATABASE 'd5';
DROP DATABASE d1 CASCADE;
DROP DATABASE IF EXISTS d2, d3;
CREATE TYPE e1 AS ENUM (a, B, "C");
SELECT 'a'::e1, 'B'::e1, 'C'::e1;
CREATE TYPE e2 AS ENUM ('a', 'b');
ALTER TYPE e2 ADD VALUE c;
ALTER TYPE e2 ADD VALUE "d" BEFORE a;
ALTER TYPE e2 RENAME VALUE a TO z;
SELECT 'c'::e2 < 'b', 'z'::nowhere.e2;
CREATE SEQUENCE q2 RESTART 5;
CREATE SEQUENCE q3 AS int NO CYCLE NO MINVALUE;
CREATE SEQUENCE 'q4';
ALTER SEQUENCE q3;
COMMENT IF EXISTS ON TABLE t IS 'x';
COMMENT ON TABLE t IS "x";
COMMENT ON TABLE t IS hello;
COMMENT ON COLLATION t.t_pkey IS 'x';
BEGIN ISOLATION LEVEL SNAPSHOT;
SHOW transaction_isolation;
COMMIT TRAN;
BEGIN TRAN;
SET TRANSACTION ISOLATION LEVEL SNAPSHOT, READ ONLY;
SHOW TRANSACTION ISOLATION LEVEL;
SAVEPOINT 'x';
ROLLBACK TRAN TO SAVEPOINT 'x';
ROLLBACK AND NO CHAIN TO x;
RELEASE 'x';
SET TRANSACTION;
END TRAN;
START TRANSACTION ISOLATION LEVEL SNAPSHOT;
ROLLBACK TRAN;
BEGIN;
ABORT TRAN;
BEGIN;
SAVEPOINT x;
ROLLBACK;
BEGIN;
SET SESSION TRANSACTION ISOLATION LEVEL SERIALIZABLE;
-- differs: the release ignored a part of the statement, so its result was wrong.
-- trandb: ERROR:  42601
SET GLOBAL TRANSACTION ISOLATION LEVEL SERIALIZABLE;
ROLLBACK;
SET SESSION CHARACTERISTICS AS TRANSACTION ISOLATION LEVEL SNAPSHOT;
SHOW default_transaction_isolation;
SET CHARACTERISTICS AS TRANSACTION ISOLATION LEVEL READ COMMITTED;
SHOW default_transaction_isolation;
-- differs: the release ignored a part of the statement, so its result was wrong.
-- trandb: ERROR:  42601
SET GLOBAL application_name = 'x';
SET application_name = 'x';
SHOW SESSION application_name;
-- differs: the release ignored a part of the statement, so its result was wrong.
-- trandb: ERROR:  42601
SHOW GLOBAL application_name;
SET application_name = a.b;
SHOW application_name;
SET application_name = 1 + 1;
SET application_name = NULL;
SET application_name = a, b;
SET application_name = user;
SET application_name = MixedCase;
SHOW application_name;
SET TIME ZONE TO 'UTC';
SET TIME ZONE = 'UTC';
SET TIMEZONE 'UTC';
SET TIME ZONE 'default';
SET TIME ZONE 'local';
SET TIME ZONE UTC;
SET NAMES utf8;
SET NAMES 'utf8';
SET NAMES "UTF8";
SET my.x = 1;
SHOW TIMEZONE;
RESET my.x;
RESET timezone;
SET statement_timeout = 0;
DISCARD TEMPORARY;
PREPARE p (int, varchar(max)) AS SELECT $1 month, $2 'x';
EXECUTE p (1, 'a');
EXECUTE p 1, 'a';
EXEC p (1, 'a');
EXEC p 1, 'a';
EXECUTE public.p (1, 'a');
-- differs: the release ignored a part of the statement, so its result was wrong.
-- trandb: ERROR:  42601
EXECUTE p (1, 'a') USING 3;
PREPARE 'p2' AS SELECT 1;
EXECUTE p2 ();
EXECUTE 'p2';
DEALLOCATE PREPARE 'p2';
PREPARE p3 AS SHOW timezone;
PREPARE p4 AS CREATE TABLE pp (a int);
PREPARE p5 AS SELECT substr($1 FROM 2), try_cast($2 AS int), [$3::int];
EXECUTE p5 ('abc', '5', 1);
LISTEN 'x';
NOTIFY 'x', 'y';
NOTIFY x, y;
NOTIFY x, "y";
UNLISTEN 'x';
ANALYZE TABLE t;
ANALYZE t COMPUTE STATISTICS;
ANALYZE TABLE t COMPUTE STATISTICS FOR COLUMNS a, b;
ANALYZE TABLE t CACHE METADATA NOSCAN;
-- differs: the release ignored a part of the statement, so its result was wrong.
-- trandb: ERROR:  42703
ANALYZE t (nothing);
-- differs: the release ignored a part of the statement, so its result was wrong.
-- trandb: ERROR:  42P01
VACUUM nothing;
VACUUM (anything) t;
VACUUM ANALYZE VERBOSE t;
VACUUM VERBOSE FULL t;
VACUUM t ANALYZE;
VACUUM t (a);
VACUUM SORT ONLY t TO 75 PERCENT BOOST;
VACUUM REINDEX t;
VACUUM DELETE ONLY;
BEGIN;
DECLARE 'c' SCROLL CURSOR FOR SELECT a month FROM t ORDER BY 1;
FETCH FORWARD 1 IN c;
CLOSE 'c';
LOCK TABLE 't' IN ACCESS SHARE MODE;
ROLLBACK;
