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
