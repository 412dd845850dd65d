-- Constructs that applications and their schema tools depend on.
CREATE MATERIALIZED VIEW totals AS SELECT 1 AS n WITH NO DATA;
CREATE UNIQUE INDEX ON totals (n);
SELECT count(*) FROM pg_indexes WHERE tablename = 'totals';
CREATE MATERIALIZED VIEW repeated AS VALUES (1), (1) WITH NO DATA;
CREATE UNIQUE INDEX ON repeated (column1);
REFRESH MATERIALIZED VIEW repeated;
-- The row types of system relations
SELECT count(*) FROM pg_class c WHERE relkind IN ('r', 'v') AND NOT EXISTS (SELECT FROM pg_type t WHERE t.oid = reltype AND typrelid = c.oid);
SELECT oid::regtype, typtype, typrelid::regclass, typarray::regtype, typelem::regtype FROM pg_type WHERE typname IN ('pg_am', '_pg_am', 'views') ORDER BY typname;
SELECT typname FROM pg_type WHERE oid IN ('pg_class'::regtype, 'information_schema.tables[]'::regtype) ORDER BY 1;
CREATE FUNCTION kind_of(wanted pg_class.relname%TYPE) RETURNS text LANGUAGE plpgsql AS $$
DECLARE found pg_class%ROWTYPE;
BEGIN SELECT * INTO found FROM pg_class WHERE relname = wanted; RETURN found.relkind; END $$;
SELECT kind_of('totals');
SELECT pg_typeof(age(relfrozenxid)), pg_typeof(mxid_age(relminmxid)), pg_typeof(age('2020-01-01'::date)) FROM pg_class WHERE relname = 'totals';
SELECT pg_get_multixact_members('0');
-- The vectors of the catalogs are cast like arrays of their elements. jOOQ reads the options of an index in this way.
CREATE TABLE ranked (a int, b int, c int);
CREATE INDEX ranked_by_c ON ranked (c DESC, b);
CREATE VIEW ranking AS SELECT indkey AS k, indoption AS o, indcollation AS c FROM pg_index WHERE indexrelid = 'ranked_by_c'::regclass;
SELECT o::int[], (o::int[])[0], k::text[], k::numeric[], c::int8[], ''::int2vector::int[], NULL::oidvector::text[] FROM ranking;
SELECT k::date[] FROM ranking;
SELECT 3 = ANY (k), 70000 = ANY (k), coalesce(k, ARRAY[1]), array_cat(k, ARRAY[1]), k::int[] @> ARRAY[2] FROM ranking;
SELECT k || 1::int2, pg_typeof(k || k), array_remove(k, 3::int2), array_append(c, 1::oid), k[0:0] FROM ranking;
CREATE TABLE saved_keys (numbers int[], texts text[]);
INSERT INTO saved_keys SELECT k, k FROM ranking RETURNING *;
