-- Floats have PostgreSQL's digits: a tie is rounded to an even digit, and no text is halfway between two numbers.
SELECT 225735.625::real, 1048576.25::real, 33554448::real, 1e23::float8, 9007199254740994::float8, 1125899906842624.25::float8;
SELECT x::real, x::float8, (-x)::real::text, ARRAY[x::real]::text FROM unnest('{0,1,100000,1000000,0.0001,0.00001234,123456.7,1e15,1e14,1e-37,3.4e38}'::float8[]) x;
SELECT '-0'::real, '-Infinity'::real, 'NaN'::float8, 5e-324::float8, 1.7976931348623157e308::float8, '1e-45'::real, point(1e23, 0.1);
SELECT md5(string_agg((n * 1234567.0)::real::text || (n / 8.0 + 200000)::real, ',' ORDER BY n)) FROM generate_series(1, 5000) n;
SELECT md5(string_agg((n * 1234567890123457.0)::float8::text || (n / 8.0 + 1e15)::float8, ',' ORDER BY n)) FROM generate_series(1, 5000) n;
SELECT md5(string_agg((m || 'e' || e)::float8::text, ',' ORDER BY m, e)) FROM generate_series(1, 99) m, generate_series(0, 60) e;
SELECT md5(string_agg((m || 'e' || e)::real::text, ',' ORDER BY m, e)) FROM generate_series(1, 299) m, generate_series(0, 35) e;
SELECT md5(string_agg((2::float8 ^ e)::text, ',' ORDER BY e)) FROM generate_series(-1000, 1000) e;
SELECT md5(string_agg((2::float8 ^ e)::real::text, ',' ORDER BY e)) FROM generate_series(-140, 127) e;
