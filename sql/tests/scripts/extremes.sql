-- Functions at the ends of their ranges give an answer or an error. They do not overflow.
SELECT '5000000-01-01'::date + '1 day'::interval;
SELECT '5000000-01-01'::date + '12:00'::time;
SELECT 'infinity'::date + '1 day'::interval, '-infinity'::date + '12:00'::time, '2026-01-31'::date + '12:00'::time;
SELECT '2000-01-01'::timestamp + '2000000000 days'::interval;
SELECT make_timestamp(2026, 1, 1, 2147483647, 0, 0);
SELECT make_timestamp(2026, 1, 1, 0, 60, 0);
SELECT make_timestamp(2026, 1, 1, 24, 0, 0);
SELECT to_timestamp('-inf'::float8), to_timestamp('inf'::float8);
SELECT to_timestamp('nan'::float8);
SELECT to_timestamp(1e300::float8);
SELECT date_trunc('week', '-infinity'::timestamp), date_trunc('day', 'infinity'::timestamptz);
SELECT extract(epoch FROM '1000000 years'::interval), extract(epoch FROM '294276-01-01'::date);
SELECT gcd(-9223372036854775807 - 1, 0);
SELECT gcd(-9223372036854775807 - 1, -1);
SELECT lcm(-9223372036854775807 - 1, 9223372036854775807);
SELECT pg_size_pretty(-9223372036854775807 - 1), pg_size_pretty(9223372036854775807), pg_size_pretty(-20480::bigint);
SELECT 1e-16000 ^ 5000.0 = 0;
-- Functions that search or replace, with empty and repeated parts.
SELECT translate('abca', 'aab', 'xy'), replace('aaa', 'aa', 'b'), replace('', 'a', 'b'), btrim('abcba', 'ab');
SELECT split_part('a,b', '', 1), split_part('a,b', '', 2), split_part('a,b', ',', -1), split_part('a,b', ',', -3);
SELECT string_to_array('aäb', NULL, 'b'), concat_ws('-', NULL, 'a', NULL, '', 1), array_to_string(ARRAY[NULL, 'a', 'b'], ',');
SELECT regexp_replace('abab', '(a)(b)', '\2$\1', 'g'), regexp_replace('abab', 'b', '[\&]'), regexp_replace('ab', '', '-', 'g');
SELECT 'A' ~ 'a', 'A' ~* 'a', 'A' ~ 'a';
SELECT '["a", "a", 1]'::jsonb ?& ARRAY['a', 'b'], '["a", "b"]'::jsonb ?& ARRAY['a', 'a'], '["a", 1]'::jsonb ?| ARRAY['1', 'b'];
SELECT n, generate_series(1, n), generate_series(2.5, 1, -1), unnest(NULL::int[]) FROM generate_series(0, 3) n;
SELECT count(*), sum(m) FROM (SELECT generate_series(1, n * 700) AS m FROM generate_series(0, 3) n) s;
