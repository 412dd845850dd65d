-- Inverted indexes on seeded random rows. Each query counts with the index and, behind IS TRUE, without it.
create extension if not exists pg_trgm;
create extension if not exists btree_gin;
create view drawn as select id, substr(h, 1, 1) a, substr(h, 2, 1) b, substr(h, 3, 2) c, ascii(substr(h, 5)) % 5 n from generate_series(1, 300) id, md5('seed 46 ' || id) h;
create table items (id int primary key, shelf int, doc jsonb, path_doc jsonb generated always as (doc) stored, tags text[], body text, words tsvector);
create index items_doc on items using gin (doc) with (fastupdate = off);
create index items_tags on items using gin (shelf, tags);
insert into items (id, shelf, doc, tags, body, words) select id, n,
  case id % 23 when 0 then null when 1 then '{}' when 2 then to_jsonb(a) when 3 then jsonb_build_array(a, n, jsonb_build_array(b)) else jsonb_build_object(a, '{}'::jsonb, 'n', n * 1.0, 'in', jsonb_build_array(jsonb_build_object('b', b), c)) end,
  case id % 19 when 0 then null when 1 then '{}' when 2 then array[a, null] else array[a, b, 'all'] end,
  'Lamp' || a || ' ' || c || b, ('all:1 x' || a || ':2A y' || c || ':3 half' || n % 2 || ':4')::tsvector from drawn;
create index items_path on items using gin (path_doc jsonb_path_ops);
create index items_body on items using gin (body gin_trgm_ops);
create index items_words on items using gist (words);
create index items_partial on items using gin (to_tsvector('simple', body)) where shelf = 1;
select indexdef from pg_indexes where tablename = 'items' and indexname <> 'items_partial' order by 1;
update items set doc = doc || '{"n": 9}', tags = tags[2:], body = reverse(body), words = words || 'late:1' where id % 7 = 0;
update items set id = id + 1000 where tags @> '{c}';
delete from items where words @@ 'xe';
begin;
update items set words = 'all mine', doc = '{"n": 3}' where id < 20;
savepoint kept;
delete from items where doc ? 'a';
rollback to kept;
select q, (select count(*) from items where doc @> q), (select count(*) from items where path_doc @> q), (select count(*) from items where (doc @> q) is true)
  from unnest(array['{}', '[]', '"a"', '[["b"]]', '{"a": {}}', '{"n": 3}', '{"n": 9.00, "in": [{"b": "1"}]}', '{"in": "1a"}', null]::jsonb[]) q;
select q, (select count(*) from items where doc ?| q), (select count(*) from items where doc ?& q), (select count(*) from items where tags @> q), (select count(*) from items where tags && q), (select count(*) from items where tags <@ q), (select count(*) from items where tags = q), (select count(*) from items where shelf = 2 and q <@ tags)
  from (values ('{}'::text[]), ('{a}'), ('{a,n}'), ('{1,2,all}'), ('{all}'), ('{a,NULL}'), (null)) v (q);
select q, (select count(*) from items where doc @? q), (select count(*) from items where path_doc @@ q), (select count(*) from items where (doc @? q) is true)
  from unnest(array['$.n == 2', '$.in.b == "3" || $.n == 9', '$.in[*] ? (@.b == "c")', '!($.n == 2)', '$ ? (@ == "a")', '$.**.b ? (@ == "c")', 'strict $ ? (@.n == 1 && exists (@.a))']::jsonpath[]) q;
select q, (select sum(id) from items where words @@ q), (select sum(id) from items where (words @@ q) is true)
  from unnest(array['all', 'all & x1', 'half0 & half1', 'half0 & late & all', 'x1 | x2 | late', '(x1 | mine) & !half0', '!x1', 'late | !all', 'y1:*', 'y:* & x3', 'all <-> x4:A', 'x4:B', 'none & all', 'x1 & all | half1 & late']::tsquery[]) q;
select q, (select count(*) from items where body like q), (select count(*) from items where body ilike q), (select count(*) from items where body ~* q), (select count(*) from items where body % q), (select count(*) from items where q <% body)
  from unnest(array['%', 'lamp1%', '%mp2 _a%', '%pmaL', '^lampa? ', 'amp3.*f$', 'mp1|mp2', 'lampb 1', '']) q;
insert into items (id, words) values (5000, 'a/b'), (5001, 'a.b');
select count(*), sum(id) from items where words @@ 'late | mine | x1';
select count(*) from items where words @@ 'all';
select count(*) from items where words @@ 'all' and words @@ 'mine' and shelf > 0;
select id from items where words @@ 'a.b' union all select id from items where words @@ 'x1:B';
select count(*) from items where tags && '{1}' or doc ? 'b' or id = 5;
select count(*) from items where tags @> '{}' or words @@ 'late';
select count(*) from items where body ilike any (array['%mp1%', '%mp2%']);
select count(*) from items where shelf = 1 and to_tsvector('simple', body) @@ 'lamp1';
select count(*) from items where shelf = 1 and to_tsvector('simple', body) @@ '!lamp1';
select id from items, to_tsquery('simple', 'late & x2') q where words @@ q order by ts_rank(words, q) desc, id limit 3;
commit;
create unique index on items using gin (doc);
create index on items using gin (doc desc);
create index on items using gin (tags jsonb_path_ops);
create index on items using gin (doc) with (fillfactor = 50);
create index on items using nothing (doc);
-- Hash indexes, INCLUDE and NULLS NOT DISTINCT.
create table pages (id int primary key, url text, size numeric, meta jsonb, slot int);
insert into pages select id, nullif(repeat(a, 3000), repeat('f', 3000)), n * 1.50, jsonb_build_array(n - 2), nullif(id, 1) from drawn where id <= 60;
create index on pages using hash (url);
create index on pages using hash (size);
create index on pages (meta) include (size);
create index on pages (slot desc) include (meta, size);
create unique index on pages (slot) include (size) nulls not distinct where id < 100;
select indexname from pg_indexes where tablename = 'pages' order by 1;
select count(*) from pages where url in (repeat('a', 3000), repeat('1', 3000), 'b');
select count(*), min(size) from pages where url is null;
select count(*) from pages where size = 3 or size > 5;
select count(*) from pages a join pages b using (url) where a.id = 7;
select size from pages order by size limit 2;
select meta, count(*) from pages where meta between '[-1.0]' and '[1]' group by 1 order by 1;
update pages set size = null where slot = 4;
select id, slot, size, meta from pages where slot between 3 and 5 order by slot;
insert into pages (id) values (70);
insert into pages (id) values (70) on conflict (slot) where id < 100 do update set size = 0 returning id;
insert into pages (id) values (170);
create unique index on pages (slot) nulls not distinct;
alter table pages drop size;
select indexname from pg_indexes where tablename = 'pages' order by 1;
-- An expression with a user-defined function, built online and within the transaction that creates the table.
create function shout(text) returns text immutable language plpgsql as $$ begin return upper($1); end $$;
begin;
create table signs as select id, body from items where id < 60;
create index on signs (shout(body));
commit;
create index on signs using gin (shout(body || '!') gin_trgm_ops);
select count(*) from signs where shout(body) like 'LAMP1%';
select count(*) from signs where shout(body || '!') like '%AMP1%';
-- The key of a partial index is not computed for other rows.
create index on signs ((body::int)) where body ~ '^[0-9]+$';
insert into signs values (100, '12'), (101, 'twelve');
select id from signs where body ~ '^[0-9]+$' and body::int = 12;
create index on signs (length(body)) where id > 100;
create index on signs (length(body));
select id from signs where length(body) = 2;
create index on signs (id) where id;
