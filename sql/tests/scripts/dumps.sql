-- What pg_dump goes by: names for somebody who looks through no schema, and what belongs to what.
CREATE SCHEMA shop;
CREATE TYPE mood AS ENUM ('sad', 'ok');
CREATE TYPE shop."State" AS ENUM ('new', 'paid');
CREATE SEQUENCE tickets INCREMENT 5 START 100;
CREATE TABLE customers (id serial PRIMARY KEY, name text NOT NULL, email text UNIQUE, mood mood, ticket bigint DEFAULT nextval('tickets'));
CREATE TABLE shop.orders (number int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, customer int REFERENCES customers ON DELETE CASCADE, state shop."State", moods mood[], CHECK (number > 0));
CREATE INDEX by_customer ON shop.orders (customer);
CREATE VIEW customers_with_orders (who, count) AS SELECT name, count(number) FROM customers JOIN shop.orders ON customer = id GROUP BY customers.id;
CREATE VIEW shop.found AS WITH customers AS (SELECT * FROM customers WHERE id > 0) SELECT name AS who FROM customers;
CREATE VIEW shop.everything AS SELECT c.*, number FROM customers c JOIN shop.orders ON customer = id;
CREATE VIEW everything AS SELECT * FROM customers JOIN shop.orders o (number, id) USING (id);
ALTER TABLE customers ADD COLUMN later int DEFAULT 7;
CREATE VIEW twice AS SELECT id, name AS id FROM customers;
INSERT INTO customers (name, mood) VALUES ('Ada', 'ok'), ('Grace', 'sad');
INSERT INTO shop.orders (customer) VALUES (1), (1);

-- The transaction of a dump.
BEGIN;
SET TRANSACTION ISOLATION LEVEL REPEATABLE READ, READ ONLY;
SHOW transaction_isolation;
LOCK TABLE public.customers, shop.orders IN ACCESS SHARE MODE;
LOCK TABLE public.nothing IN ACCESS SHARE MODE;
ROLLBACK;
LOCK TABLE customers IN ACCESS SHARE MODE;
BEGIN;
SELECT count(*) FROM customers;
SET TRANSACTION ISOLATION LEVEL SERIALIZABLE;
ROLLBACK;
BEGIN;
SET TRANSACTION READ ONLY;
DELETE FROM customers;
ROLLBACK;
BEGIN;
SET LOCAL search_path TO shop;
SET TRANSACTION ISOLATION LEVEL SERIALIZABLE;
SHOW search_path;
ROLLBACK;
SHOW search_path;
BEGIN ISOLATION LEVEL SERIALIZABLE, READ ONLY, NOT DEFERRABLE;
SHOW transaction_isolation;
COMMIT;

-- Nothing means anything else when schemas are looked through in another order.
SELECT set_config('search_path', '', false);
SELECT * FROM public.customers_with_orders;
SELECT * FROM shop.found ORDER BY who;
SELECT * FROM shop.everything ORDER BY number;
SELECT * FROM public.everything ORDER BY number;
INSERT INTO public.customers (name) VALUES ('Alan') RETURNING id, ticket;
SELECT attname, format_type(atttypid, atttypmod) FROM pg_attribute WHERE attrelid IN ('public.customers'::regclass, 'shop.orders'::regclass) AND attnum > 0 ORDER BY attrelid::regclass::text, attnum;
SELECT adnum, pg_get_expr(adbin, adrelid) FROM pg_attrdef WHERE adrelid IN ('public.customers'::regclass, 'shop.orders'::regclass) ORDER BY 1;
SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid = 'shop.orders'::regclass ORDER BY contype;
SELECT atttypid::regtype FROM pg_attribute WHERE attrelid = 'shop.orders'::regclass AND attnum > 2 ORDER BY attnum;
SELECT last_value, is_called FROM public.tickets;
SET search_path TO shop;
SELECT atttypid::regtype FROM pg_attribute WHERE attrelid = 'orders'::regclass AND attnum > 2 ORDER BY attnum;
RESET search_path;

-- What belongs to what.
SELECT objid::regclass, refobjid::regclass, refobjsubid, deptype FROM pg_depend WHERE classid = 'pg_class'::regclass AND refclassid = 'pg_class'::regclass AND objid IN ('customers_id_seq'::regclass, 'shop.orders_number_seq'::regclass, 'shop.by_customer'::regclass) ORDER BY 1;
SELECT adnum, refobjid::regclass, deptype FROM pg_depend JOIN pg_attrdef d ON objid = d.oid WHERE classid = 'pg_attrdef'::regclass AND refclassid = 'pg_class'::regclass AND adrelid = 'customers'::regclass ORDER BY adnum, deptype;
SELECT DISTINCT ev_class::regclass, refclassid::regclass, refobjid::regclass, deptype FROM pg_depend JOIN pg_rewrite r ON objid = r.oid WHERE classid = 'pg_rewrite'::regclass AND refclassid = 'pg_class'::regclass AND ev_class IN ('customers_with_orders'::regclass, 'shop.found'::regclass) AND (deptype = 'i' OR refobjid <> ev_class) ORDER BY 1, 3;
SELECT conname FROM pg_depend JOIN pg_constraint c ON refobjid = c.oid JOIN pg_rewrite r ON r.oid = objid WHERE refclassid = 'pg_constraint'::regclass AND ev_class = 'customers_with_orders'::regclass;
SELECT conname, refobjid::regclass, refobjsubid, deptype FROM pg_depend JOIN pg_constraint c ON objid = c.oid WHERE classid = 'pg_constraint'::regclass AND conname = 'orders_customer_fkey' ORDER BY 2, 3;
SELECT attname, refobjid::regtype, deptype FROM pg_depend JOIN pg_attribute ON attrelid = objid AND attnum = objsubid WHERE refclassid = 'pg_type'::regclass AND objid = 'shop.orders'::regclass ORDER BY 1;

-- No column's number may be left out.
CREATE TABLE loose (a int);
ALTER TABLE loose ADD COLUMN b int;
CREATE TABLE made AS SELECT 1 AS a;
SELECT count(*) = max(attnum) FROM pg_attribute WHERE attrelid IN ('loose'::regclass, 'made'::regclass) AND attnum > 0 GROUP BY attrelid;

SELECT tableoid::regclass, relname FROM pg_class WHERE relname = 'customers';
SELECT typname[0], typname[1] FROM pg_type WHERE oid = '_int4'::regtype;
SELECT nspname, nspowner::regrole, nspacl::text FROM pg_namespace WHERE nspname = 'public';
SELECT acldefault('r', 6171)::text, acldefault('n', 6171)::text, acldefault('f', 6171)::text, acldefault('c', 6171)::text;
SELECT relname, relhasrules FROM pg_class WHERE relname IN ('customers', 'customers_with_orders') ORDER BY 1;
SELECT relname, relhastriggers FROM pg_class WHERE relname IN ('customers', 'orders') ORDER BY 1;
SELECT * FROM pg_options_to_table('{a=1,b=x=y}') ORDER BY 1;
SELECT typname, typstorage FROM pg_type WHERE typname IN ('text', 'int4', 'numeric', '_int4', 'mood') ORDER BY 1;
SELECT description FROM pg_description WHERE classoid = 'pg_namespace'::regclass AND objoid = 'public'::regnamespace;
SELECT relname FROM pg_class WHERE relkind OPERATOR(pg_catalog.=) ANY (array['r', 'v']) AND relname OPERATOR(pg_catalog.~) '^(customers.*)$' COLLATE pg_catalog.default ORDER BY 1;
