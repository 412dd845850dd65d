-- An aggregate belongs to the nearest query whose columns it uses.
CREATE TABLE t (g int, x int);
INSERT INTO t VALUES (1, 1), (1, 2), (2, 5);
SELECT (SELECT max(x)) FROM t;
SELECT (SELECT (SELECT sum(x ORDER BY g))) FROM t;
SELECT g, (SELECT count(*) FROM t u WHERE u.x < max(t.x)) FROM t GROUP BY g ORDER BY g;
SELECT g, (SELECT sum(u.x) + min(t.x) FROM t u) FROM t GROUP BY g ORDER BY g;
SELECT x, (SELECT sum(u.x + t.x) FROM t u) FROM t ORDER BY x;
SELECT g FROM t GROUP BY g HAVING EXISTS (SELECT FROM t u WHERE u.x = count(t.x) AND u.g = t.g);
SELECT g FROM t GROUP BY g ORDER BY (SELECT -sum(x));
SELECT g, (SELECT grouping(g)) FROM t GROUP BY ROLLUP (g) ORDER BY g;
SELECT g, (SELECT m FROM (SELECT max(x) AS m) s) FROM t GROUP BY g ORDER BY g;
SELECT x, (SELECT max(x)) FROM t;
SELECT x FROM t WHERE x = (SELECT max(x));
SELECT sum((SELECT max(x))) FROM t;
SELECT * FROM t, LATERAL (SELECT max(x)) s;

-- Equal output columns are separate grouping columns.
SELECT * FROM (SELECT x AS a, x AS b FROM (VALUES (1)) v (x) GROUP BY a, ROLLUP (b)) s ORDER BY coalesce(b, 0);
SELECT * FROM (SELECT g, g, count(*) FROM t GROUP BY CUBE (1, 2)) s (a, b) ORDER BY concat(a, 0, b);
SELECT g, g, g + 1 FROM t GROUP BY 2 ORDER BY 1;
SELECT g AS a, g AS b FROM t GROUP BY g, b HAVING g > 1;
