CREATE TABLE accounts (id int PRIMARY KEY, owner text NOT NULL, balance numeric NOT NULL CHECK (balance >= 0));
CREATE TABLE journal (id serial PRIMARY KEY, account int REFERENCES accounts ON DELETE CASCADE, amount numeric);
INSERT INTO accounts VALUES (1, 'ada', 100), (2, 'bob', 50), (3, 'cy', 0);
-- Parameters by number and by name. A column hides a parameter.
CREATE FUNCTION add(int, int) RETURNS bigint LANGUAGE sql IMMUTABLE AS 'SELECT $1 + $2';
CREATE FUNCTION owner_of(id int) RETURNS text STABLE AS $$ SELECT owner FROM accounts WHERE id = owner_of.id $$ LANGUAGE SQL;
CREATE FUNCTION hidden(id int) RETURNS bigint LANGUAGE 'sql' AS $$ SELECT count(*) FROM accounts WHERE id = id $$;
SELECT add(1, 2), add('3', NULL), pg_typeof(add(1, 1)), owner_of(2), owner_of(9), hidden(1), public.add(2, 2);
SELECT id, owner_of(4 - id) FROM accounts WHERE owner_of(id) <> 'bob' ORDER BY owner_of(id) DESC;
SELECT add(count(*)::int, 1), sum(add(id, id)) FROM accounts;
SELECT add(id, 0) % 2, count(*) FROM accounts GROUP BY 1 ORDER BY 1;
SELECT a.id, (SELECT max(owner_of(a.id + b.id)) FROM accounts b) FROM accounts a ORDER BY 1;
SELECT * FROM accounts WHERE id = add(1, 1);
SELECT * FROM add(20, 22);
SELECT add(1);
SELECT add(1.5, 2);
SELECT add(1, 2) OVER ();
SELECT add(2147483647, 1);
-- Strictness, overloading, recursion.
CREATE FUNCTION described(x int) RETURNS text LANGUAGE sql STRICT AS $$ SELECT coalesce('int ' || x, 'null') $$;
CREATE FUNCTION described(x text) RETURNS text LANGUAGE sql AS $$ SELECT coalesce('text ' || x, 'null') $$;
SELECT described(1), described('1'), described(NULL::int), described(NULL), described(1::smallint);
CREATE FUNCTION lower(x int) RETURNS int LANGUAGE sql AS 'SELECT x - 1';
SELECT lower(5), lower('AB');
CREATE FUNCTION fact(n int) RETURNS numeric LANGUAGE sql IMMUTABLE AS $$ SELECT CASE WHEN n < 2 THEN 1 ELSE n * fact(n - 1) END $$;
SELECT fact(25);
CREATE FUNCTION endless(n int) RETURNS int LANGUAGE sql AS 'SELECT endless(n) + 1';
SELECT endless(1);
-- The first row of the last statement is the result.
CREATE FUNCTION richest() RETURNS text LANGUAGE sql AS $$ SELECT 1, 2; SELECT owner FROM accounts ORDER BY balance DESC; $$;
SELECT richest();
-- Writes.
CREATE FUNCTION withdraw(who int, amount numeric) RETURNS numeric LANGUAGE sql AS $$ INSERT INTO journal (account, amount) VALUES (who, -amount); UPDATE accounts SET balance = balance - amount WHERE id = who RETURNING balance $$;
CREATE FUNCTION note(who int) RETURNS void LANGUAGE sql AS $$ INSERT INTO journal (account) VALUES (who) $$;
CREATE FUNCTION entries() RETURNS bigint LANGUAGE sql AS 'SELECT count(*) FROM journal';
SELECT withdraw(1, 30), withdraw(1, 30), entries();
SELECT withdraw(2, 10), withdraw(2, 45);
SELECT withdraw(7, 1);
SELECT n, withdraw(1, n) FROM generate_series(1, 3) AS n;
SELECT withdraw(1, 1) FROM generate_series(1, 9) LIMIT 2;
SELECT CASE WHEN id = 9 THEN withdraw(1, 1) END FROM (VALUES (1)) AS v (id);
SELECT count(note(id)) IS NOT NULL FROM accounts;
SELECT id, balance, entries() FROM accounts ORDER BY id;
BEGIN;
SAVEPOINT before;
SELECT withdraw(2, 50);
ROLLBACK TO before;
SELECT withdraw(2, 5);
COMMIT;
BEGIN READ ONLY;
SELECT owner_of(1);
SELECT withdraw(1, 1);
ROLLBACK;
CREATE FUNCTION sneaky() RETURNS void LANGUAGE sql STABLE AS 'DELETE FROM journal';
SELECT sneaky();
-- differs: the function modifies a table that its caller reads.
SELECT withdraw(id, 0) FROM accounts WHERE id = 3;
-- differs: the function reads a table that its caller modifies.
UPDATE accounts SET owner = owner_of(id) RETURNING 1;
-- differs: a stable function would have to read the table as it was before the other call.
SELECT withdraw(3, 0), owner_of(3);
-- Definitions.
CREATE FUNCTION add(a int, b int) RETURNS bigint LANGUAGE sql AS 'SELECT 0';
CREATE OR REPLACE FUNCTION add(int, int) RETURNS int LANGUAGE sql AS 'SELECT 0';
CREATE OR REPLACE FUNCTION owner_of(other int) RETURNS text LANGUAGE sql AS $$ SELECT 'x' $$;
PREPARE sum AS SELECT add($1, 1);
EXECUTE sum(1);
CREATE OR REPLACE FUNCTION add(a int, b int) RETURNS bigint LANGUAGE sql STABLE PARALLEL SAFE STRICT AS 'SELECT a + b + 100';
EXECUTE sum(1);
CREATE FUNCTION bad() RETURNS int LANGUAGE sql AS 'SELECT now()';
CREATE FUNCTION bad() RETURNS int LANGUAGE sql AS 'SELECT 1, 2';
CREATE FUNCTION bad() RETURNS int LANGUAGE sql AS 'DELETE FROM journal';
CREATE FUNCTION bad() RETURNS int LANGUAGE sql AS '';
CREATE FUNCTION bad() RETURNS int LANGUAGE sql AS 'SELEC 1';
CREATE FUNCTION bad(int) RETURNS int LANGUAGE sql AS 'SELECT $2';
CREATE FUNCTION bad() RETURNS int LANGUAGE sql AS 'SELECT id FROM missing';
CREATE FUNCTION bad(a int, a int) RETURNS int LANGUAGE sql AS 'SELECT 1';
CREATE FUNCTION bad() RETURNS int LANGUAGE sql STABLE VOLATILE AS 'SELECT 1';
SET check_function_bodies = false;
CREATE FUNCTION early() RETURNS int LANGUAGE sql AS 'SELECT id FROM later';
RESET check_function_bodies;
SELECT early();
CREATE TABLE later AS SELECT add(1, 2)::int AS id;
SELECT early();
-- differs: stored definitions cannot call user-defined functions.
CREATE VIEW sums AS SELECT add(1, 2);
DROP VIEW IF EXISTS sums;
SELECT proname, provolatile, proisstrict, proparallel, pronargs, proargtypes, proargnames, prorettype::regtype, pg_get_function_arguments(oid), pg_get_function_result(oid), oid::regprocedure FROM pg_proc WHERE pronamespace = 'public'::regnamespace AND proname IN ('add', 'described', 'note') ORDER BY oid;
SELECT replace(pg_get_functiondef('add'::regproc), E'\n', '/'), replace(pg_get_functiondef('note'::regproc), E'\n', '/');
ALTER FUNCTION add(a integer, b integer) OWNER TO CURRENT_USER;
DROP FUNCTION described;
DROP FUNCTION described(bigint);
DROP FUNCTION IF EXISTS described(bigint), described(int), add;
SELECT described('x'), add(1, 2);
EXECUTE sum(1);
BEGIN;
DROP FUNCTION fact(int);
ROLLBACK;
SELECT fact(3);
-- Equal calls are one expression.
CREATE FUNCTION parity(int) RETURNS int LANGUAGE sql IMMUTABLE AS 'SELECT $1 % 2';
SELECT parity(id), count(*) FROM accounts GROUP BY parity(id) ORDER BY parity(id);
SELECT DISTINCT parity(id) FROM accounts ORDER BY parity(id);
SELECT parity(g), p FROM generate_series(1, 2) g, LATERAL parity(g + 1) p;
-- Volatile expressions run as often as in PostgreSQL.
CREATE SEQUENCE calls;
CREATE FUNCTION tick() RETURNS bigint LANGUAGE sql AS $$ SELECT nextval('calls') $$;
SELECT CASE nextval('calls') WHEN 0 THEN 'zero' WHEN 1 THEN 'one' WHEN 2 THEN 'two' ELSE 'else' END, currval('calls');
SELECT CASE tick() WHEN 1 THEN tick() WHEN 2.0 THEN -1 ELSE tick() END, currval('calls');
SELECT count(CASE floor(random() * 2)::int WHEN 0 THEN 'a' WHEN 1 THEN 'b' END) FROM generate_series(1, 200);
SELECT count(CASE WHEN random() > 2 THEN tick() END), count(CASE floor(random())::int WHEN 1 THEN tick() END), count(coalesce(random(), tick())) FROM generate_series(1, 9);
SELECT tick() FROM generate_series(1, 3) ORDER BY tick();
SELECT nextval('calls'), nextval('calls'), sum(nextval('calls')), sum(nextval('calls'));
WITH unread AS (SELECT tick()) SELECT EXISTS (SELECT tick());
WITH unread AS (SELECT tick()), read AS (SELECT tick() AS n) INSERT INTO later VALUES (0) RETURNING (SELECT n FROM read);
SELECT currval('calls');
ALTER TABLE later ADD COLUMN side text NOT NULL DEFAULT CASE floor(random() * 2)::int WHEN 0 THEN 'a' WHEN 1 THEN 'b' END;
-- An untyped literal prefers text, and the search path decides between equal signatures.
CREATE FUNCTION kind(float8) RETURNS text LANGUAGE sql AS $$ SELECT 'float' $$;
CREATE FUNCTION kind(text) RETURNS text LANGUAGE sql AS $$ SELECT 'text' $$;
CREATE FUNCTION kind(int) RETURNS text LANGUAGE sql AS $$ SELECT 'int' $$;
CREATE FUNCTION abs(text) RETURNS text LANGUAGE sql AS 'SELECT $1';
CREATE FUNCTION upper(text) RETURNS text LANGUAGE sql AS $$ SELECT 'own' $$;
SELECT kind('abc'), kind(1.5), kind(1), abs('-1'), abs(-1), upper('a'), public.upper('a'), 'kind(double precision)'::regprocedure, 'public.tick()'::regprocedure;
SET search_path = public, pg_catalog;
SELECT upper('a'), pg_catalog.upper('a');
