CREATE TABLE v (id int, k bigint, s smallint, i int, j bigint, n numeric(9, 2), m numeric, d date, p timestamp, h time, t text, c char(3), u uuid, f bool, r float8, PRIMARY KEY (k, id));
INSERT INTO v SELECT n, n % 13 - 6, nullif(n * 7 % 23 - 11, 5), nullif(n * 7919 % 2003 - 1000, 7), nullif(n % 17 - 8, 3) * CASE WHEN n BETWEEN 900 AND 999 THEN 1000000000000000000 ELSE 70001 END,
    CASE WHEN n % 19 > 0 THEN (n * 37 % 5003 - 2500) / 100.0 END,
    CASE WHEN n = 1500 THEN 123456789012345678901234.5 WHEN n % 29 > 0 THEN (ARRAY[0, 1.5, -2.25, 7, 0.001, 40.70, -3])[n % 7 + 1] END,
    CASE WHEN n = 77 THEN 'infinity' ELSE date '1999-12-20' + nullif(n % 31, 4) END, timestamp '1999-12-25' + nullif(n % 41, 9) * interval '6 hours', time '00:00' + nullif(n % 5, 0) * interval '5 hours',
    (ARRAY['', 'a', 'a ', 'ab', 'B', 'ä', NULL, 'b', 'abc'])[n % 9 + 1], (ARRAY['a', '', 'ab', NULL, 'b', ' a'])[n * 5 % 6 + 1], md5(nullif(n % 4, 0)::text)::uuid,
    CASE WHEN n % 10 > 0 THEN n % 3 = 0 END, n % 8 / 4.0 FROM generate_series(1, 3300) AS n;
ALTER TABLE v ADD COLUMN late int DEFAULT 3, ADD COLUMN later int;
UPDATE v SET late = nullif(id % 4, 1), later = id % 3 WHERE id % 50 = 0;
CREATE TABLE parent (id int PRIMARY KEY, a int, t text);
CREATE TABLE child (id bigint, line int, b int, PRIMARY KEY (id, line));
CREATE TABLE twin (id int PRIMARY KEY, line int, b int);
CREATE TABLE reversed (line int, id int, b int, PRIMARY KEY (line, id));
INSERT INTO parent SELECT n, nullif(n % 7, 2), 'p' || n % 5 FROM generate_series(-600, 2400) AS n WHERE n % 6 <> 1 AND n NOT BETWEEN 700 AND 900;
INSERT INTO child SELECT n, line, nullif((n + line) % 9, 4) FROM generate_series(-700, 2000) AS n, generate_series(1, 3) AS line WHERE line <= abs(n) % 4 AND n NOT BETWEEN 100 AND 400;
INSERT INTO child SELECT 47, line, line % 9 FROM generate_series(4, 1300) AS line;
INSERT INTO twin SELECT n * 2, n % 3, n % 9 FROM generate_series(-500, 1700) AS n;
INSERT INTO reversed SELECT line, id, b FROM twin;
CREATE TABLE dim (id int PRIMARY KEY, a int, t text, n numeric(5, 1), r float8);
INSERT INTO dim SELECT n, nullif(n % 5, 1), (ARRAY['a', 'ab', NULL, 'B', ''])[abs(n) % 5 + 1], nullif(n, 4) / 2.0, n FROM generate_series(-12, 12) AS n WHERE n % 4 <> 3;
CREATE INDEX ON v (p, i);
CREATE TABLE docs (id int PRIMARY KEY, d jsonb);
INSERT INTO docs SELECT n, CASE WHEN n % 37 = 0 THEN NULL WHEN n % 41 = 0 THEN '"a"' WHEN n % 43 = 0 THEN '{}' WHEN n = 2100 THEN '[{"a": 1}, 2]' ELSE jsonb_build_object(
    'a', nullif(n % 7 - 3, 2), 'ok', n % 3 = 0, 'm', (ARRAY[1.50, -0.25, 0, 1e3, -7])[n % 5 + 1], 'skipped', '[{"s": "]}"}, "\"s\": 1"]'::jsonb, 'k"\', n % 2,
    's', CASE WHEN n = 1200 THEN E'"\n' ELSE (ARRAY['', 'a', 'null', 'ä', NULL, '{'])[n % 6 + 1] END, 'text', (n % 11)::text,
    'o', CASE WHEN n = 2300 THEN '[5]' WHEN n % 4 = 0 THEN 'null' ELSE jsonb_build_object('0', n % 2, 'a', n % 5, 'o', jsonb_build_object('s', 'x' || n % 3)) END) END
    FROM generate_series(1, 3300) AS n;
