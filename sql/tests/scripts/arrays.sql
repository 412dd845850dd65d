-- Slices of several dimensions.
SELECT a[2:2][1:2], a[2:2], a[:][2:], a[2][2:3], a[1:2][2], a[0:9][3:9], a[3:4][1:1], a[1:1][1:1][1:1], a[1:NULL][1:1], (a[2:2][2:3])[1][1]
FROM (SELECT '{{1,2,3},{4,5,6}}'::int[]) s (a);
SELECT a[0:1], a[:0], a[2:1], a[1::bigint:], (a[1:2])[1:1] FROM (SELECT '[0:2]={7,8,9}'::int[]) s (a);
SELECT ('{{{1,2},{3,4}},{{5,6},{7,8}}}'::int[])[1:2][2:2][2:2];
SELECT ('[1]'::jsonb)[0:1];
-- Arrays and elements get one type.
SELECT array_remove('{1,2}', 2), array_position('{1,2}', 2), array_replace('{1,2}', 2, 3), array_append('{1}', 2), array_prepend(1.5, '{2}');
SELECT array_remove(ARRAY[1, 2], 2.0), array_position(ARRAY[1, 2]::smallint[], 2), array_append(ARRAY[1], 3000000000), array_replace(ARRAY[1], 1, 1.5);
SELECT ARRAY[1] || ARRAY[1.5], array_cat(ARRAY[1.5], ARRAY[1]), 1.5 || ARRAY[1], ARRAY['a'::varchar] || 'b'::text, array_remove('{a,b}', 'a');
SELECT array_position(ARRAY[date '2024-01-01'], timestamp '2024-01-01'), array_append(NULL, 1), array_remove(NULL, 1);
SELECT ARRAY[1] || '{2,3}', '{a}' || ARRAY['b'], ARRAY[1] || NULL, ARRAY[1] || NULL::int;
SELECT array_remove('{a}', 2);
SELECT array_remove(ARRAY[1], true);
SELECT array_position(ARRAY[1], ARRAY[1]);
SELECT array_append(ARRAY[1], ARRAY[1]);
SELECT ARRAY[1] @> ARRAY['a'];
SELECT ARRAY[1] && ARRAY[true];
SELECT ARRAY[1] || ARRAY['a'];
-- Dimensions and lower bounds stay.
SELECT array_replace('{{1,2},{3,4}}'::int[], 2, 9), '{{1,2}}'::int[] || '{{3,4}}'::int[], '{{1,2}}'::int[] || '{3,4}'::int[], '{3,4}'::int[] || '{{1,2}}'::int[];
SELECT a || 1, 1 || a, a || a, array_remove(a, 7), array_position(a, 8), '{}'::int[] || a FROM (SELECT '[0:1]={7,8}'::int[]) s (a);
SELECT array_append('{{1}}'::int[], 2);
SELECT array_remove('{{1}}'::int[], 2);
SELECT '{{1,2}}'::int[] || '{3}'::int[];
-- Records of different types cannot be compared.
SELECT a = b FROM (SELECT ROW(1), ROW(true)) s (a, b);
SELECT a < b FROM (SELECT ROW(1), ROW(1.5)) s (a, b);
-- Empty matches do not split at the ends.
SELECT regexp_split_to_array('abc', ''), regexp_split_to_array('a b  c', '\s*'), regexp_split_to_array(',a,,b,', ','), regexp_split_to_array('', ','), regexp_split_to_array('aXb', 'x', 'i');
SELECT regexp_split_to_table('äb', 'x*');
SELECT quote_literal('a\b'), quote_nullable('a\b'), format('%L', 'a\b');
SELECT j.* FROM ((SELECT 1 k, 2 a) a JOIN (SELECT 1 k, 3 b) b USING (k)) j;
SELECT count(*) FILTER (WHERE sum(x) > 0) FROM (VALUES (1)) v (x);
SELECT (SELECT count(*) FILTER (WHERE x > 0)) FROM (VALUES (1), (2)) v (x);
