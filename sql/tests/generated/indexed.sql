CREATE TABLE a (id int PRIMARY KEY, i int, j bigint, t varchar(20), n numeric(6, 1), d date, s timestamp, f bool, c char(3));
CREATE TABLE b (id int, i int, j bigint, t text, n numeric(6, 1), d date, s timestamp, f bool, c char(3), PRIMARY KEY (i, id));
CREATE TABLE c (id int, i int, j bigint, t text, n numeric(6, 1), d date, s timestamp, f bool, c char(3));
CREATE TABLE seed AS SELECT k AS id, k * 7 % 11 AS i, nullif(k * 13 % 17, 3) AS j,
    nullif((ARRAY['', 'a', 'a/', 'a.', 'ab', 'abc', 'a%', 'a_b', 'b', 'b ', 'B', 'ä', 'z'])[k * 5 % 13 + 1] || CASE WHEN k % 4 = 0 THEN (k % 3)::text ELSE '' END, 'z') AS t,
    nullif(k * 3 % 14, 5) / 2.0 AS n, date '2024-10-24' + nullif(k % 7, 1) AS d, timestamp '2024-10-27 00:00' + nullif(k % 9, 8) * interval '30 min' AS s,
    CASE WHEN k % 5 > 0 THEN k % 3 = 0 END AS f, (ARRAY['a', 'a ', 'ab', NULL, 'b'])[k % 5 + 1] AS c FROM generate_series(1, 70) AS k;
INSERT INTO a SELECT id, nullif(i, 4), j, t, n, d, s, f, c FROM seed WHERE id <= 30;
INSERT INTO b SELECT * FROM seed WHERE id > 15 AND id % 4 > 0;
INSERT INTO c SELECT * FROM seed WHERE id % 9 = 1;
CREATE INDEX ON a (i, j);
CREATE INDEX ON a (t);
CREATE INDEX ON a (n DESC, i);
CREATE INDEX ON a (s);
CREATE INDEX ON a (c);
CREATE INDEX ON a (j) WHERE f;
CREATE INDEX ON a ((i + 1));
CREATE UNIQUE INDEX ON b (id);
CREATE UNIQUE INDEX ON b (j DESC, t DESC, i);
CREATE INDEX ON b (lower(t));
CREATE INDEX ON b (d DESC);
CREATE INDEX ON b (f, n);
CREATE INDEX ON b (t) WHERE j > 8;
CREATE INDEX ON b (s DESC) WHERE n IS NOT NULL;
CREATE INDEX ON c (j);
CREATE INDEX ON c (t, d);
CREATE VIEW v AS SELECT id, i + 1 AS i, j, coalesce(t, 'none') AS t, n, d, s, f, c FROM a WHERE id <> 7;
SET TIME ZONE 'Europe/Berlin';
