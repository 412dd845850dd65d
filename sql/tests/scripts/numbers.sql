-- The variance of large numbers that are close to each other.
SELECT stddev(x), variance(x), stddev_pop(x), var_pop(x) FROM unnest('{1700000001,1700000002,1700000003}'::float8[]) x;
CREATE TABLE t (k int PRIMARY KEY, x float8);
INSERT INTO t SELECT g, 1e12 + g % 2 FROM generate_series(1, 5000) g;
SELECT round(stddev_pop(x)::numeric, 4) FROM t;
SELECT var_pop(x) OVER (ORDER BY k ROWS 1 PRECEDING) FROM t WHERE k < 4;
SELECT var_pop(x), var_samp(x) FROM unnest('{Infinity}'::float8[]) x;
SELECT var_pop(x) FROM unnest('{1e200,-1e200}'::float8[]) x;
SELECT stddev(x), stddev_pop(x), variance(x) FROM unnest('{1,20000000000,7}'::numeric[]) x;
SELECT stddev(k::text) FROM t;
-- Functions of numeric have all their digits.
SELECT x, exp(x) FROM unnest('{0,1,-1,0.5,40.0,-40,1e-20,123.456,-0.000001,2.30258509299404568402,700,-700}'::numeric[]) x;
SELECT md5(exp(5999.9)::text), exp(-6000.0) = 0, exp(-1e100) = 0;
SELECT exp(6000.0);
SELECT x, ln(x), log(x), log10(x), sqrt(x)
FROM unnest('{1,2,10,0.5,0.9,1.1,0.89,1.11,1.000000001,0.99999999999999999999,1000,22026,22027,1e-30,1e50,123456789012345678901234567890.123}'::numeric[]) x;
SELECT ln(1e1000), ln(1e-1000) > -2303, sqrt(0.0);
SELECT b, x, log(b, x) FROM unnest('{2,0.5,1.000016,1e40}'::numeric[]) b, unnest('{64,1,0.99999,8.452010e18}'::numeric[]) x ORDER BY 1, 2;
SELECT log(1.0, 2.0);
SELECT log(0.0, 2.0);
SELECT ln(-1.0);
SELECT b, e, b ^ e FROM unnest('{2,0.5,1,1.0001,12.3,1000000}'::numeric[]) b, unnest('{0,1,3,-2,0.5,-1.5,45.6,30}'::numeric[]) e ORDER BY 1, 2;
SELECT 0.0 ^ 0, 0.0 ^ 2, 0.0 ^ 0.5, (-2.0) ^ 3, (-2.0) ^ -2, (-1.0) ^ 2147483649, 1.0 ^ 1e100, 0.5 ^ 1000000, 0.5 ^ 100000.5 = 0;
SELECT 1.000000000123 ^ 2147483647, 1.000000000123 ^ (-2147483648), (-1.0000001) ^ 1000001, length((10.0 ^ 10000)::text);
SELECT 0.0 ^ -1;
SELECT (-2.0) ^ 0.5;
SELECT 10.0 ^ 1000000;
SELECT 10.0 ^ 10000.5;
SELECT abs((-11)::smallint) / 3, pg_typeof(abs(1::smallint)), abs((-0.1)::real), pg_typeof(abs(1::real));
SELECT mod(11::smallint, 4::smallint) / 2, (11::smallint & 7::smallint) / 2, (11::smallint | 4::smallint) / 2, (~ 10::smallint) / 2, (+ 11::smallint) / 2;
SELECT abs((-32768)::smallint);
SELECT abs((-2147483648)::int);
SELECT mod(1, 0);
