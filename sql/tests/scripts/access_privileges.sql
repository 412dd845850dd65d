-- Owners, privileges and roles.
CREATE ROLE acl_owner;
CREATE ROLE acl_staff;
CREATE ROLE acl_clerk IN ROLE acl_staff;
CREATE ROLE acl_guest NOINHERIT;
CREATE SCHEMA shop AUTHORIZATION acl_owner;
SET SESSION AUTHORIZATION acl_owner;
SELECT current_user, session_user, current_setting('is_superuser');
CREATE TABLE public.nope (id int);
CREATE SCHEMA nope;
CREATE ROLE nope;
SET ROLE acl_staff;
SET session_replication_role = replica;
SET search_path = shop;
CREATE TYPE grade AS ENUM ('low', 'high');
CREATE TABLE items (id serial PRIMARY KEY, name text, cost int CHECK (cost > 0));
CREATE INDEX by_name ON items (lower(name));
INSERT INTO items (name, cost) VALUES ('nail', 1), ('saw', 20);
ANALYZE items;
CREATE VIEW costs AS SELECT id, cost FROM items;
CREATE VIEW own_costs WITH (security_invoker) AS SELECT id, cost FROM items;
CREATE FUNCTION total() RETURNS text SECURITY DEFINER LANGUAGE sql AS $$ SELECT current_user || sum(cost) FROM shop.items $$;
CREATE FUNCTION escape() RETURNS text SECURITY DEFINER LANGUAGE sql AS $$ SELECT set_config('role', 'none', false) $$;
GRANT SELECT (id, name), UPDATE (name) ON items TO acl_staff;
GRANT SELECT, UPDATE ON costs, own_costs TO acl_clerk WITH GRANT OPTION;
SELECT relname, relowner::regrole, relacl FROM pg_class WHERE relnamespace = 'shop'::regnamespace ORDER BY 1;
SELECT attname, attacl FROM pg_attribute WHERE attrelid = 'items'::regclass AND attnum > 0 ORDER BY attnum;

-- Schemas and columns.
SET SESSION AUTHORIZATION acl_clerk;
SELECT id FROM items;
SELECT id FROM shop.items;
SELECT shop.total();
RESET SESSION AUTHORIZATION;
DO $$ BEGIN GRANT USAGE, CREATE ON SCHEMA shop TO acl_staff, acl_guest; END $$;
SET SESSION AUTHORIZATION acl_clerk;
SELECT id, name FROM items ORDER BY id;
SELECT count(*) FROM items;
SELECT * FROM items;
SELECT items FROM items;
SELECT to_json(i.*) FROM items i;
SELECT (i).cost FROM items i;
SELECT id FROM items ORDER BY cost;
SELECT count(*) FROM items GROUP BY cost;
SELECT c FROM items i (a, b, c);
SELECT j.cost FROM (items CROSS JOIN (SELECT 1) one) j;
SELECT 1 FROM items NATURAL JOIN (SELECT 1 AS cost) one;
SELECT (SELECT cost) FROM items;
UPDATE items SET name = 'tack' WHERE id = 1 RETURNING name;
UPDATE items SET name = cost::text;
UPDATE items SET name = 'x' RETURNING items;
UPDATE items SET cost = 2;
SELECT table_name FROM information_schema.tables WHERE table_schema = 'shop' ORDER BY 1;
SELECT attname FROM pg_stats WHERE tablename = 'items' ORDER BY 1;
SELECT has_column_privilege('items', 'cost', 'SELECT'), has_any_column_privilege('items', 'UPDATE'), has_table_privilege('items', 'SELECT');

-- Views and functions.
SELECT * FROM costs ORDER BY id;
UPDATE costs SET cost = 2 WHERE id = 1;
SELECT * FROM own_costs;
UPDATE own_costs SET cost = 3;
CREATE VIEW peek AS SELECT cost FROM items;
SELECT * FROM peek;
SELECT total(), current_user;
SELECT escape();

-- Schema changes need the owner.
ALTER TABLE items ADD note text;
DROP INDEX by_name;
DROP TYPE grade;
ALTER TYPE grade ADD VALUE 'top';
CREATE OR REPLACE VIEW costs AS SELECT id, 0 AS cost FROM items;
CREATE OR REPLACE FUNCTION total() RETURNS text LANGUAGE sql AS $$ SELECT 'mine' $$;
ALTER FUNCTION total() SECURITY INVOKER;
CREATE TABLE child () INHERITS (items);
CREATE TABLE child (item int REFERENCES items);
CREATE TABLE child (LIKE items);
CREATE TRIGGER quiet BEFORE UPDATE ON items FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger();
COMMENT ON VIEW costs IS 'mine';
TRUNCATE items;
ALTER VIEW peek OWNER TO acl_owner;
ALTER VIEW peek OWNER TO acl_staff;
BEGIN;
LOCK items;
ROLLBACK;

-- Grant options.
GRANT SELECT ON costs TO acl_guest;
SET SESSION AUTHORIZATION acl_owner;
REVOKE SELECT ON costs FROM acl_clerk;
BEGIN;
REVOKE GRANT OPTION FOR SELECT ON costs FROM acl_clerk CASCADE;
SELECT relacl FROM pg_class WHERE oid = 'costs'::regclass;
ROLLBACK;
SELECT grantor::regrole, privilege_type FROM pg_class, aclexplode(relacl) WHERE relname = 'costs' AND grantee = 'acl_guest'::regrole;
REVOKE EXECUTE ON ALL FUNCTIONS IN SCHEMA shop FROM PUBLIC;
REVOKE USAGE ON TYPE grade FROM PUBLIC;
ALTER DEFAULT PRIVILEGES IN SCHEMA shop GRANT SELECT ON TABLES TO acl_staff;
CREATE TABLE later AS SELECT 7 AS n;

-- Memberships.
RESET SESSION AUTHORIZATION;
GRANT acl_clerk TO acl_guest;
GRANT acl_guest TO acl_staff;
SET SESSION AUTHORIZATION acl_guest;
SELECT total();
CREATE TABLE graded (grade grade);
SELECT pg_has_role('acl_staff', 'MEMBER'), pg_has_role('acl_staff', 'USAGE');
BEGIN;
SET LOCAL ROLE acl_staff;
SELECT n, current_user, session_user FROM later;
COMMIT;
SELECT n FROM later;

-- Maintenance by a superuser runs an owner's functions as that owner.
SET SESSION AUTHORIZATION acl_owner;
CREATE FUNCTION checked(n int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$
BEGIN
    IF current_user <> 'acl_owner' THEN RAISE 'runs as another role'; END IF;
    RETURN n;
END $$;
CREATE MATERIALIZED VIEW summary AS SELECT shop.checked(n) FROM later;
CREATE TABLE parts (item int REFERENCES items ON DELETE SET NULL CHECK (shop.checked(item) > 0));
INSERT INTO parts VALUES (1);
RESET SESSION AUTHORIZATION;
CREATE INDEX ON later (shop.checked(n));
REINDEX TABLE later;
ALTER SCHEMA shop OWNER TO acl_guest;
GRANT USAGE ON SCHEMA shop TO acl_owner;
REINDEX SCHEMA shop;
ALTER SCHEMA shop OWNER TO acl_owner;
ANALYZE later;
REFRESH MATERIALIZED VIEW summary;
DELETE FROM items WHERE id = 1;
SET ROLE acl_owner;
CREATE FUNCTION nothing() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RETURN NULL; END $$;
CREATE CONSTRAINT TRIGGER late AFTER INSERT ON parts INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION nothing();
CREATE FUNCTION run(command text) RETURNS int LANGUAGE plpgsql AS $$ BEGIN EXECUTE command; RETURN 1; END $$;
CREATE MATERIALIZED VIEW defers AS SELECT run('WITH new AS (INSERT INTO shop.parts VALUES (2)) SELECT') WITH NO DATA;
CREATE MATERIALIZED VIEW prepares AS SELECT run('PREPARE trap AS SELECT') WITH NO DATA;
CREATE MATERIALIZED VIEW shadows AS SELECT run('CREATE TEMP TABLE items ()') WITH NO DATA;
RESET ROLE;
REFRESH MATERIALIZED VIEW defers;
REFRESH MATERIALIZED VIEW prepares;
REFRESH MATERIALIZED VIEW shadows;

-- Roles follow transactions.
BEGIN;
CREATE ROLE acl_brief;
GRANT SELECT ON later TO acl_brief;
SELECT has_table_privilege('acl_brief', 'later', 'SELECT');
ROLLBACK;
SELECT has_table_privilege('acl_brief', 'later', 'SELECT');
ALTER ROLE acl_clerk SET statement_timeout = '5s';
ALTER ROLE acl_clerk SET statement_timeout = 'soon';
SELECT rolconfig FROM pg_roles WHERE rolname = 'acl_clerk';
DROP ROLE acl_owner;
REASSIGN OWNED BY acl_owner TO acl_guest;
SELECT DISTINCT relowner::regrole::text FROM pg_class WHERE relnamespace = 'shop'::regnamespace ORDER BY 1;
DROP OWNED BY acl_clerk;
DROP ROLE acl_clerk;
CREATE ROLE acl_clerk;
SELECT rolconfig, has_table_privilege(oid, 'later', 'SELECT'), pg_has_role('acl_guest', oid, 'MEMBER') FROM pg_roles WHERE rolname = 'acl_clerk';
DROP OWNED BY acl_owner;
DROP OWNED BY acl_guest, acl_staff CASCADE;
DROP ROLE acl_owner, acl_guest, acl_staff, acl_clerk;
