CREATE TABLE a (id int PRIMARY KEY, i int, t text, n numeric(8, 2), b bool, d date, m timestamp, f float8);
CREATE TABLE b (id int PRIMARY KEY, i int, t text, n numeric, b bool, d date, m timestamp, f float8);
CREATE TABLE one (id int PRIMARY KEY, i int, t text, n numeric, b bool, d date, m timestamp, f float8, k char(5));
CREATE INDEX ON a (i);
CREATE INDEX ON b (t, i);
INSERT INTO a VALUES
(1, 1, 'abc', 1.25, true, '2024-01-31', '2024-02-29 10:20:30.456', 0.5),
(2, 2, 'Bcd', -3.10, false, '2024-02-29', '2023-12-31 23:59:59', -1.25),
(3, 2, '', 0, NULL, NULL, NULL, 0),
(4, NULL, NULL, NULL, true, '1999-12-31', '2000-01-01 00:00:00', NULL),
(5, 3, 'a_b', 99.99, false, '2024-03-01', '2024-06-15 12:00:00', 1024),
(6, -4, ' xb ', 10, true, '2020-02-29', '2020-02-29 06:07:08.9', 3);
INSERT INTO b VALUES
(1, 2, 'abc', 1.250, false, '2024-01-31', '2024-02-29 10:20:30.456', 0.75),
(2, 3, 'äbc', 100, true, '2021-05-06', '2021-05-06 07:08:09', 2.5),
(3, NULL, '', 0.001, true, '2024-12-25', NULL, NULL),
(5, 5, NULL, -7, NULL, '2024-02-29', '2024-02-29 00:00:00', -8),
(7, 1, 'a_b', NULL, false, NULL, '1970-01-01 00:00:00', 0);
INSERT INTO one VALUES (1, 1, 'a', 1, true, '2024-01-01', '2024-01-01 12:00:00', 1, 'ab');
CREATE TABLE parent (id int PRIMARY KEY, code text UNIQUE, j jsonb, w varchar(5), z timestamptz, k char(3), twice int GENERATED ALWAYS AS (id * 2) STORED);
CREATE TABLE child (id int PRIMARY KEY, p int REFERENCES parent ON DELETE CASCADE ON UPDATE CASCADE, c text REFERENCES parent (code) ON DELETE SET NULL ON UPDATE SET NULL, n int DEFAULT 7 CHECK (n > 0), k char(5), UNIQUE (p, n));
CREATE INDEX ON child (k);
INSERT INTO parent VALUES
(1, 'a', '{"a": 1, "b": [1, 2, {"c": null}]}', 'one', '2024-03-30 12:00:00+00', 'ab'),
(2, 'b', '[1, "x", true]', 'two', '2024-10-27 00:30:00+00', 'b'),
(3, NULL, '"text"', 'three', NULL, ' c'),
(4, 'd', NULL, NULL, '1999-12-31 23:59:59.999+00', NULL);
INSERT INTO child VALUES (1, 1, 'a', 1, 'ab'), (2, 1, 'b', 2, 'b'), (3, 2, 'b', 1, 'b'), (4, NULL, NULL, 5, 'abcde'), (5, 3, 'd', 9, NULL);
