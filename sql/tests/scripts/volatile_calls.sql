-- Each volatile aggregate or window call is evaluated on its own, except that a sort key shares the value of its output column.
CREATE SEQUENCE s;
CREATE TABLE t (k int PRIMARY KEY, v text);
INSERT INTO t VALUES (1, 'x'), (2, '3');
SELECT sum(nextval('s')) OVER (), sum(nextval('s')) OVER ();
SELECT sum(nextval('s')), sum(nextval('s'));
SELECT sum(random()) OVER () = sum(random()) OVER ();
SELECT first_value(nextval('s')) OVER w, first_value(nextval('s')) OVER w WINDOW w AS (ORDER BY 1 + 1);
SELECT sum(nextval('s')) OVER () FROM t ORDER BY sum(nextval('s')) OVER ();
SELECT DISTINCT sum(nextval('s')) OVER () AS n FROM t ORDER BY n;
SELECT DISTINCT ON (1) sum(nextval('s')) OVER () FROM t ORDER BY 1;
SELECT sum(nextval('s')) AS n FROM t GROUP BY k ORDER BY n DESC;
SELECT DISTINCT sum(nextval('s')) FROM t ORDER BY sum(nextval('s'));
SELECT rank() OVER (ORDER BY nextval('s')), rank() OVER (ORDER BY nextval('s')) FROM t;
SELECT currval('s');
-- A cheap volatile condition is tested before one that may fail.
SELECT * FROM t WHERE random() < 0 AND v::int > 0;
SELECT * FROM t WHERE random() > 2 AND 1 / (k - 1) > 0;
SELECT * FROM t WHERE nextval('s') < 0 AND v::int > 0;
SELECT * FROM t WHERE random() < 2 AND k > 1 AND v::int > 0;
SELECT * FROM t WHERE random() < 2 AND v::int > 0;
SELECT * FROM t WHERE nextval('s') > 0 AND k + 0 = 2;
SELECT currval('s');
UPDATE t SET v = '' WHERE random() < 0 AND v::int > 0;
DELETE FROM t WHERE random() < 0 AND v::int > 0;
