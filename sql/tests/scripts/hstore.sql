SELECT 'a=>1'::hstore;
SELECT hstore('a', 'b');
SELECT count(*) FROM pg_type WHERE typname = 'hstore';
CREATE EXTENSION hstore;
SELECT t.typname, n.nspname, t.typtype, t.typcategory, t.typarray::regtype, t.typsend::text FROM pg_type t JOIN pg_namespace n ON n.oid = typnamespace WHERE t.oid = to_regtype('hstore');
SELECT t::hstore FROM unnest(ARRAY['', ' bb => 1 , a=>null,c=>"NULL", ', 'a=>1,a=>2', '"x\"y"=>"\\", \ =>ä', 'a,b=>c=>d', '""=>""', 'a=>,']) t;
-- differs: PostgreSQL 15 reports an internal error
-- trandb: ERROR:  42601
SELECT 'a=>'::hstore;
-- differs: PostgreSQL 15 reports an internal error
-- trandb: ERROR:  42601
SELECT 'a=>1 b=>2'::hstore;
-- differs: PostgreSQL 15 reports an internal error
-- trandb: ERROR:  42601
SELECT '"a=>1'::hstore;
CREATE TABLE items (id int PRIMARY KEY, h public.hstore DEFAULT ''::hstore, list hstore[]);
INSERT INTO items VALUES (1, 'a=>1, b=>NULL, cc=>t', ARRAY['a=>b'::hstore, NULL]), (2, 'a=>007, d=>-1.50e2', '{}'), (3, DEFAULT, NULL), (4, NULL, NULL);
SELECT *, h -> 'a', h -> ARRAY['cc', 'x', NULL], h['a'], h || 'a=>9, z=>0', h ? 'b', h ?& ARRAY['a', 'b'], h ?| '{d,x}', h ?& '{}' FROM items ORDER BY id;
SELECT h @> 'b=>NULL', h <@ 'a=>007, d=>-1.50e2, e=>1', h - 'a'::text, h - ARRAY['a', 'b'], h - 'a=>1, cc=>f'::hstore, %% h, %# h FROM items ORDER BY id;
SELECT akeys(h), avals(h), hstore_to_array(h), hstore_to_matrix(h), slice(h, '{b,a,x}'), exist(h, 'b'), defined(h, 'b'), delete(h, 'a'), delete(h, ARRAY['b']), delete(h, h) FROM items ORDER BY id;
SELECT h::json, h::jsonb, hstore_to_json(h), hstore_to_jsonb(h), hstore_to_json_loose(h), hstore_to_jsonb_loose(h), to_json(items), jsonb_build_array(h) FROM items ORDER BY id;
SELECT id, skeys(h), svals(h), (each(h)).* FROM items ORDER BY 1, 2;
SELECT key, count(value) FROM items, each(h) GROUP BY 1 ORDER BY 1;
SELECT hstore('a', NULL), hstore(NULL, 'a'), hstore(ARRAY['a', '1']), hstore(ARRAY[['a', '1'], ['b', NULL]]), hstore(ARRAY['a'], ARRAY['1']), hstore(ARRAY['a'], NULL), '{}'::text[]::hstore, hstore('a=>b');
SELECT hstore(ARRAY['a']);
SELECT hstore(ARRAY[['a', 'b', 'c', 'd']]);
SELECT hstore(ARRAY[NULL, 'a']);
SELECT hstore(ARRAY['a'], ARRAY['1', '2']);
CREATE TYPE part AS (n int, ok bool, name varchar(3), at timestamp);
SELECT hstore(ROW(1, true, NULL, '2020-01-02')::part), hstore(ROW(1, 'x'::text)), hstore(NULL::part), hstore(i) FROM items i WHERE id = 1;
SELECT populate_record(NULL::part, 'n=>5, x=>1'), ROW(1, true, 'a', NULL)::part #= 'ok=>NULL, name=>b', populate_record(NULL::part, NULL);
SELECT * FROM populate_record(NULL::part, 'n=>5, ok=>yes');
SELECT populate_record(NULL::part, 'name=>long');
SELECT populate_record(1, 'a=>1');
UPDATE items SET h['a'] = 'new', h['n'] = id WHERE id IN (1, 4);
UPDATE items SET h[NULL] = 'x';
SELECT h['a']['b'] FROM items;
CREATE TABLE audit (changed hstore);
CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql AS $$ DECLARE d hstore := hstore(NEW.*) - hstore(OLD); BEGIN
  d['op'] := TG_OP; INSERT INTO audit VALUES (d); RETURN NEW #= hstore('list', NULL); END $$;
CREATE TRIGGER audit BEFORE UPDATE ON items FOR EACH ROW EXECUTE FUNCTION audit();
UPDATE items SET id = 5 WHERE id = 1;
SELECT * FROM items, audit ORDER BY id;
CREATE TABLE sets (h hstore PRIMARY KEY);
INSERT INTO sets VALUES ('a=>b'), ('ab=>""'), ('ab=>NULL'), (''), ('a=>"", b=>""'), ('b=>1, a=>2'), ('""=>NULL');
INSERT INTO sets VALUES ('a=>2, b=>1');
SELECT h, h = 'a=>b' FROM sets ORDER BY h;
-- Indexes
CREATE TABLE tagged AS SELECT n, hstore(ARRAY['k' || n % 50, 'm'], ARRAY[nullif(n % 3, 0)::text, (n % 7)::text]) AS h FROM generate_series(1, 300) n;
CREATE INDEX tagged_gin ON tagged USING gin (h);
CREATE INDEX tagged_m ON tagged ((h -> 'm'));
CREATE INDEX sets_gist ON sets USING gist (h gist_hstore_ops);
CREATE INDEX sets_hash ON sets USING hash (h);
CREATE INDEX ON tagged USING gin (n gin_hstore_ops);
UPDATE tagged SET h = h - 'k1'::text WHERE n = 51;
SELECT count(*), sum(n) FROM tagged WHERE h ? 'k1';
SELECT count(*), sum(n) FROM tagged WHERE h ?| '{k1,k2,NULL}';
SELECT count(*), sum(n) FROM tagged WHERE h ?& '{k1,m,NULL}';
SELECT count(*), sum(n) FROM tagged WHERE h ?& '{}';
SELECT count(*), sum(n) FROM tagged WHERE h @> 'k3=>NULL';
SELECT count(*), sum(n) FROM tagged WHERE 'k1=>1, m=>1' <@ h;
SELECT count(*), sum(n) FROM tagged WHERE h @> '';
SELECT count(*), sum(n) FROM tagged WHERE h -> 'm' = '3';
SELECT h FROM sets WHERE h @> 'ab=>NULL';
-- Definitions, as pg_dump reads them
CREATE VIEW shown AS SELECT h -> 'a' AS a, h['b'] AS b, h || 'x=>1' AS c, akeys(h), %% h AS d, hstore('k', 'v') FROM items WHERE h <> '' AND h ? 'a';
SET search_path = '';
SELECT pg_get_viewdef('public.shown');
SELECT indexdef FROM pg_indexes WHERE tablename IN ('tagged', 'sets') ORDER BY 1;
SELECT format_type(atttypid, atttypmod), pg_get_expr(adbin, adrelid) FROM pg_attribute LEFT JOIN pg_attrdef ON (adrelid, adnum) = (attrelid, attnum) WHERE attrelid = 'public.items'::regclass AND attnum > 1 ORDER BY attnum;
SELECT a, OPERATOR(public.%%) c, c OPERATOR(public.->) 'x', public.delete(c, 'a') FROM public.shown ORDER BY 2;
RESET search_path;
DROP EXTENSION hstore;
