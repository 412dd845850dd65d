-- The longest alternative wins, and the first quantifier makes the whole expression greedy or non-greedy.
select regexp_match('10.50 USD', '\d+|\d+\.\d+'), regexp_split_to_array('a<=b', '<|<='), regexp_match('abc123', '(.*?)(\d+)');
select regexp_match('weeknights', '(week|wee)(night|knights)'), regexp_match('ab', '(a*)*'), regexp_match('ab', '(a*)+'), regexp_match('b', '(a*)*');
select regexp_match('abb', '((a){1,1}?)b*'), regexp_match('xaby', '(?:(a)|(b))+'), regexp_match('aaaa', '^(a*?)(a?)\1$');
-- Classes follow the collation.
create table people (plain text, ascii text collate "C", icu text collate "en-x-icu", label name);
insert into people values ('Zoë ٣!', 'Zoë ٣!', 'Zoë ٣!', 'Zoë ٣!');
select regexp_replace(plain, '[^[:alpha:]]', '', 'g'), regexp_replace(ascii, '\W', '', 'g'), regexp_replace(icu, '\D', '', 'g') from people;
select plain ~* 'Ë', ascii ~* 'Ë', icu ~* 'Ë', label ~* 'Ë', ascii similar to '%[[:alpha:]] %', icu similar to '%[[:digit:]]_' from people;
create index on people (regexp_replace(ascii, '\W', '', 'g'));
select count(*) from people where regexp_replace(ascii, '\W', '', 'g') = 'Zo';
select count(*) from people where regexp_replace(ascii collate "en-x-icu", '\W', '', 'g') = 'Zoë٣';
create extension pg_trgm;
create index on people using gin (plain gin_trgm_ops);
insert into people (plain) values ('DIYARBAKIR');
select plain from people where plain ~* 'diyarbakır';
-- Syntax.
select 'a b' ~ 'a\b', e'a\b' ~ 'a\b', 'a\' ~ 'a\B', 'A' ~ '\101', e'\x01' ~ '\cA', 'a{,2}' ~ '^a{,2}$', 'a-' ~ '^[]a-]+$', ' ' ~ '[[.space.]]';
select 'ab' ~ '(?x) a  # comment
 b', 'a.' ~ '***=a.', 'a)' ~ '(?e)a)', 'aa' ~ '(?b)^\(a\)\1$', '*a' ~ '(?b)^*a', 'aa' ~ '^a(?#twice){2}$', regexp_replace('ab', 'a', '\0\\');
select similar_to_escape('a\"%\"[]%^]_'), similar_to_escape('[[:alpha:]%]%(a)', '#');
select regexp_split_to_table('a', 'a', null);
select similar_to_escape('a\"b\"c\"d');
select 'a' ~ '(a';
select 'a' ~ '[z-a]';
select 'a' ~ 'a{2,1}';
select 'a' ~ '(a)\2';
select regexp_like('a', 'a', 'z');
select 'é' ~ '^\p{L}\z', repeat('a', 300) ~ '^a{300}$';
-- The prefilter takes over after many searches, and the automaton discards its states when they have become too many.
select count(*) filter (where t ~ '\m1\d?7\M'), count(*) filter (where t ~ '(?i)É.*99$'), sum(length(substring(t from '(\d)\1|\d+5|\d+5\d')))
from (select repeat('é ', n % 50) || n from generate_series(1, 3000) n) s (t);
select regexp_count(string_agg(md5(n::text), '' order by n), '[0-7].{14}ff') from generate_series(1, 1500) n;
select repeat('a', 3000) ~ '^(a*)*(a|aa)+b', length((regexp_match(repeat('ab', 20000), '^(a|b|ab)*(?<=(?:ab)+)$'))[1]);
