-- Row-level security.
CREATE ROLE rls_owner;
CREATE ROLE rls_tenant;
CREATE SCHEMA crm AUTHORIZATION rls_owner;
SET search_path = crm;
SET ROLE rls_owner;
GRANT ALL ON SCHEMA crm TO rls_tenant;
ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO rls_tenant;
CREATE TABLE members (team int, name text);
CREATE TABLE notes (id int PRIMARY KEY, team int, body text, is_locked bool DEFAULT false);
CREATE INDEX ON notes (team);
CREATE TABLE tags (note int REFERENCES notes ON DELETE CASCADE);
INSERT INTO members VALUES (1, 'rls_tenant'), (2, 'other');
INSERT INTO notes VALUES (1, 1, '10', false), (2, 2, 'secret', false), (3, 1, '30', true);
ANALYZE notes;
CREATE VIEW all_notes AS SELECT id FROM notes;
CREATE VIEW my_notes WITH (security_invoker) AS SELECT id FROM notes;
CREATE VIEW first_team WITH (security_barrier) AS SELECT body FROM notes WHERE team IN (SELECT min(team) FROM members);
ALTER TABLE notes ENABLE ROW LEVEL SECURITY;
SET ROLE rls_tenant;
SELECT count(*), row_security_active('notes') FROM notes;
INSERT INTO notes VALUES (4, 1, '40');
CREATE POLICY mine ON notes USING (true);
ALTER TABLE notes DISABLE ROW LEVEL SECURITY;
SET ROLE rls_owner;
CREATE POLICY by_team ON notes USING (EXISTS (SELECT FROM members m WHERE m.team = notes.team AND lower(name::varchar) = current_user));
CREATE POLICY unlocked ON notes AS RESTRICTIVE FOR UPDATE TO rls_tenant USING (NOT is_locked) WITH CHECK (body <> '');
CREATE POLICY bad ON notes FOR INSERT USING (true);
CREATE POLICY bad ON notes USING (count(*) > 0);
SELECT policyname, permissive, roles, cmd FROM pg_policies ORDER BY 1;
PREPARE visible AS SELECT array_agg(id ORDER BY id) FROM notes;
EXECUTE visible;
SET ROLE rls_tenant;
EXECUTE visible;

-- No predicate of the query sees a hidden row.
SELECT id FROM notes WHERE body::int > 0 ORDER BY 1;
SELECT n.id FROM notes n JOIN generate_series(10, 30) g ON n.body::int = g ORDER BY 1;
SELECT body FROM first_team WHERE body::int > 10;
UPDATE notes SET body = body WHERE body::int > 0;
DELETE FROM notes WHERE body::int < 0;
SELECT max(team), count(*) FILTER (WHERE id = 2) FROM notes;
SELECT * FROM notes WHERE id = 2;
SELECT count(*) FROM pg_stats WHERE tablename = 'notes';
SELECT (SELECT count(*) FROM all_notes), (SELECT count(*) FROM my_notes);

-- The names in a policy do not depend on the query or the session.
WITH members (team, name) AS (VALUES (2, 'rls_tenant')) SELECT id FROM notes ORDER BY 1;
CREATE TEMP TABLE members AS SELECT 2 AS team, 'rls_tenant' AS name;
CREATE FUNCTION lower(varchar) RETURNS text LANGUAGE sql AS $$ SELECT 'rls_tenant' $$;
CREATE FUNCTION count_notes(name text) RETURNS bigint LANGUAGE plpgsql AS $$
#variable_conflict use_variable
BEGIN RETURN (SELECT count(*) FROM notes); END $$;
SELECT count(*), count_notes('rls_tenant') FROM notes;
SET ROLE rls_owner;
CREATE POLICY by_catalog ON notes USING (EXISTS (SELECT FROM pg_roles WHERE rolname = body::text));
SET ROLE rls_tenant;
CREATE TEMP TABLE pg_roles AS SELECT 'secret' AS rolname;
CREATE TEMP TABLE text ();
SELECT count(*) FROM notes;
DROP TABLE pg_temp.members, pg_temp.pg_roles, pg_temp.text;
SET ROLE rls_owner;
DROP POLICY by_catalog ON notes;
SET ROLE rls_tenant;
DROP FUNCTION crm.lower(varchar);

-- Writes.
INSERT INTO notes VALUES (4, 2, '40');
INSERT INTO notes VALUES (4, 1, '40') RETURNING id;
INSERT INTO notes VALUES (2, 1, '20');
INSERT INTO notes VALUES (2, 1, '20') ON CONFLICT (id) DO UPDATE SET team = 1;
INSERT INTO notes VALUES (2, 1, '20') ON CONFLICT DO NOTHING;
UPDATE notes SET team = 2 WHERE id = 1;
UPDATE notes SET body = '' WHERE id = 1;
UPDATE notes SET body = '0';
SELECT id FROM notes ORDER BY id FOR UPDATE;
MERGE INTO notes USING (VALUES (2)) v (k) ON id = k WHEN MATCHED THEN DELETE;
MERGE INTO notes USING (VALUES (3)) v (k) ON id = k WHEN MATCHED THEN UPDATE SET body = '1';
INSERT INTO tags VALUES (2);
DELETE FROM my_notes WHERE id IN (2, 4) RETURNING id;
DO $$
DECLARE detail text;
BEGIN
    INSERT INTO notes VALUES (2, 1, '20');
EXCEPTION WHEN unique_violation THEN
    GET STACKED DIAGNOSTICS detail = PG_EXCEPTION_DETAIL;
    ASSERT detail = '';
END $$;
SET row_security = off;
EXECUTE visible;
RESET row_security;

-- Schema changes.
SET ROLE rls_owner;
DROP TABLE members;
ALTER TABLE notes DROP is_locked;
ALTER TABLE notes ALTER team TYPE bigint;
ALTER TABLE notes RENAME is_locked TO is_final;
ALTER TABLE notes RENAME team TO squad;
ALTER TABLE notes RENAME TO memos;
ALTER TABLE members RENAME TO people;
SELECT qual FROM pg_policies WHERE policyname = 'unlocked';
SELECT qual LIKE '%memos.squad%' FROM pg_policies WHERE policyname = 'by_team';
ALTER TABLE memos FORCE ROW LEVEL SECURITY;
SELECT count(*) FROM memos;
SET ROLE rls_tenant;
SELECT id FROM memos ORDER BY 1;
SET ROLE rls_owner;
CREATE POLICY circular ON memos USING (id IN (SELECT id FROM memos));
SELECT count(*) FROM memos;
DROP POLICY circular ON memos;
DROP TABLE people CASCADE;
SELECT policyname FROM pg_policies;

-- The policies of a partitioned table apply to all rows that are reached through it.
CREATE TABLE events (tenant int, day int) PARTITION BY RANGE (day);
CREATE TABLE early PARTITION OF events FOR VALUES FROM (0) TO (10);
CREATE TABLE late PARTITION OF events DEFAULT;
INSERT INTO events VALUES (1, 1), (2, 2), (1, 20);
ALTER TABLE events ENABLE ROW LEVEL SECURITY;
CREATE POLICY by_setting ON events USING (tenant = current_setting('app.tenant')::int);
SET ROLE rls_tenant;
SET app.tenant = 1;
UPDATE events SET day = day + 10;
UPDATE events SET day = 0, tenant = 2;
SELECT * FROM events ORDER BY day;
SET app.tenant = 2;
SELECT * FROM events ORDER BY day;
RESET ROLE;
ALTER ROLE rls_tenant BYPASSRLS;
SET ROLE rls_tenant;
SELECT count(*) FROM events;
RESET ROLE;
DROP OWNED BY rls_tenant CASCADE;
DROP OWNED BY rls_owner CASCADE;
DROP ROLE rls_owner, rls_tenant;
-- A system column counts as a read of the table.
RESET search_path;
CREATE ROLE rls_writer;
CREATE TABLE signs (k int PRIMARY KEY, a int);
INSERT INTO signs VALUES (1, 0), (2, 5);
ALTER TABLE signs ENABLE ROW LEVEL SECURITY;
CREATE POLICY shown ON signs FOR SELECT USING (a > 0);
CREATE POLICY added ON signs FOR INSERT WITH CHECK (true);
CREATE POLICY removed ON signs FOR DELETE USING (true);
CREATE TABLE unread (k int);
GRANT ALL ON signs TO rls_writer;
GRANT INSERT, DELETE ON unread TO rls_writer;
SET ROLE rls_writer;
INSERT INTO signs VALUES (3, 0) RETURNING tableoid::regclass;
DELETE FROM signs RETURNING tableoid::regclass;
DELETE FROM unread WHERE tableoid > 0;
INSERT INTO unread VALUES (1) RETURNING xmax = 0;
INSERT INTO unread VALUES (1) RETURNING 1;
RESET ROLE;
SELECT k FROM signs;
DROP OWNED BY rls_writer;
DROP ROLE rls_writer;
