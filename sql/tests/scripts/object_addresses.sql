CREATE SCHEMA "My App";
CREATE TYPE mood AS ENUM ('ok');
CREATE TYPE pair AS (a int, b text);
CREATE DOMAIN positive AS int CONSTRAINT above CHECK (VALUE > 0);
CREATE TABLE "My App".items (id serial PRIMARY KEY, "Name" text);
CREATE VIEW names AS SELECT "Name" FROM "My App".items;
CREATE MATERIALIZED VIEW totals AS SELECT 1 AS n;
CREATE FUNCTION pick(int, text[], mood, varchar) RETURNS int LANGUAGE sql AS 'SELECT 1';
CREATE PROCEDURE work() LANGUAGE sql AS 'SELECT 1';
CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END';
CREATE TRIGGER kept BEFORE INSERT ON "My App".items FOR EACH ROW EXECUTE FUNCTION keep();
CREATE POLICY "All" ON "My App".items USING (true);
CREATE TABLE wanted (n serial, kind text, names text[], args text[] DEFAULT '{}');
INSERT INTO wanted (kind, names) VALUES ('table', '{My App,items}'), ('table column', '{My App,items,Name}'), ('index', '{My App,items_pkey}'),
    ('sequence', '{My App,items_id_seq}'), ('view', '{names}'), ('materialized view', '{public,totals}'), ('table', '{pg_class}'),
    ('type', '{mood}'), ('type', '{int4}'), ('type', '{text[]}'), ('type', '{pair}'), ('procedure', '{work}'), ('schema', '{My App}'),
    ('table constraint', '{My App,items,items_pkey}'), ('default value', '{My App,items,id}'), ('trigger', '{My App,items,kept}'),
    ('policy', '{My App,items,All}'), ('rule', '{names,_RETURN}'), ('language', '{sql}'), ('role', '{trandb}'),
    ('tablespace', '{pg_default}'), ('extension', '{plpgsql}'), ('access method', '{btree}'), ('collation', '{C}'),
    ('text search configuration', '{english}'), ('text search dictionary', '{pg_catalog,simple}'), ('text search parser', '{default}'),
    ('text search template', '{simple}'), ('operator class', '{btree,int4_ops}');
INSERT INTO wanted (kind, names, args) VALUES ('function', '{pick}', '{int,text[],mood,varchar}'), ('domain constraint', '{positive}', '{above}');
CREATE VIEW found AS SELECT n, a.* FROM wanted, pg_get_object_address(kind, names, args) a;
SELECT classid::regclass, objsubid, pg_describe_object(classid, objid, objsubid) FROM found ORDER BY n;
SELECT i.* FROM found, pg_identify_object(classid, objid, objsubid) i ORDER BY n;
SELECT pg_identify_object_as_address(classid, objid, objsubid) FROM found ORDER BY n;
SELECT count(*) FROM found f, pg_identify_object_as_address(classid, objid, objsubid) i, pg_get_object_address(type, object_names, object_args) a
    WHERE (a.classid, a.objid, a.objsubid) = (f.classid, f.objid, f.objsubid);
SELECT (pg_identify_object('pg_class'::regclass, 'pair'::regclass, 2)).*, pg_describe_object('pg_class'::regclass, 'names'::regclass, 1);
SELECT pg_identify_object(class, 1, 0), pg_identify_object_as_address(class, 1, 0), pg_describe_object(class, 1, 0)
    FROM unnest('{pg_class,pg_proc,pg_type,pg_constraint,pg_namespace,pg_trigger}'::regclass[]) class;
SELECT (pg_identify_object(classid, objid, 0)).name = current_database() FROM pg_get_object_address('database', ARRAY[current_database()::text], '{}');
SELECT pg_describe_object(0, 0, 0), pg_describe_object('pg_class'::regclass, 'names'::regclass, 9);
SELECT pg_get_object_address('table', '{missing}', '{}');
SELECT pg_get_object_address('table', '{names}', '{}');
SELECT pg_get_object_address('table column', '{wanted,missing}', '{}');
SELECT pg_get_object_address('table column', '{wanted}', '{}');
SELECT pg_get_object_address('trigger', '{wanted,kept}', '{}');
SELECT pg_get_object_address('function', '{pick}', '{int}');
SELECT pg_get_object_address('schema', '{missing}', '{}');
SELECT pg_get_object_address('role', '{a,b}', '{}');
SELECT pg_get_object_address('thing', '{a}', '{}');
SELECT pg_get_object_address('table', '{}', '{}');
SELECT pg_get_object_address('table', '{NULL}', '{}');
SELECT pg_get_ruledef(oid), pg_get_ruledef(oid, true), pg_get_ruledef(ev_class) FROM pg_rewrite WHERE ev_class = 'names'::regclass;
ALTER DEFAULT PRIVILEGES IN SCHEMA "My App" GRANT SELECT ON TABLES TO PUBLIC;
SELECT pg_describe_object(classid, objid, 0), pg_identify_object(classid, objid, 0), pg_identify_object_as_address(classid, objid, 0)
    FROM (VALUES ('default acl', '{trandb,My App}', '{r}'), ('cast', '{int4}', '{int8}'), ('operator', '{+}', '{int4,int4}'),
        ('operator family', '{btree,uuid_ops}', '{}')) v (kind, names, args),
    pg_get_object_address(kind, names::text[], args::text[]);
