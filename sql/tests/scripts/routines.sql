-- Signatures, visibility of writes, and functions in stored definitions.
CREATE FUNCTION span(low int, high int DEFAULT 10, OUT width int, OUT middle numeric) LANGUAGE sql AS 'SELECT high - low, (low + high) / 2';
SELECT span(2), span(high => 4, low => 0), (span(1, high => 3)).width;
SELECT * FROM span(4);
SELECT span(high => 1);
CREATE FUNCTION last_of(VARIADIC list anyarray) RETURNS anyelement LANGUAGE sql IMMUTABLE AS 'SELECT list[cardinality(list)]';
SELECT last_of(1, 2, 3), last_of('a'::text, 'b'), last_of(VARIADIC ARRAY[true]);
CREATE FUNCTION squares(n int) RETURNS TABLE (root int, square bigint) LANGUAGE plpgsql STRICT AS $$
BEGIN FOR i IN 1..n LOOP root := i; square := i * i; RETURN NEXT; END LOOP; END $$;
SELECT n, s.* FROM (VALUES (2), (NULL)) v (n) LEFT JOIN LATERAL squares(n) WITH ORDINALITY s ON true ORDER BY 1, 2;
SELECT squares(2);
CREATE FUNCTION pair() RETURNS record LANGUAGE sql AS 'SELECT 1, ''x''::text';
SELECT * FROM pair() AS (a int, b text);
SELECT * FROM pair() AS (a int);
SELECT proname, pronargdefaults, proargmodes, proretset, pg_get_function_arguments(oid), pg_get_function_result(oid) FROM pg_proc WHERE proname IN ('span', 'last_of', 'squares') ORDER BY 1;
CREATE FUNCTION wrong(a int DEFAULT 1, b int) RETURNS int LANGUAGE sql AS 'SELECT 1';
CREATE FUNCTION wrong(int) RETURNS anyelement LANGUAGE sql AS 'SELECT 1';
-- A statement does not see the writes of its functions, on any page. A volatile function sees those of the statement.
CREATE TABLE ledger (id int PRIMARY KEY, amount int);
CREATE INDEX ON ledger (amount);
INSERT INTO ledger SELECT n, 1 FROM generate_series(1, 1500) n;
CREATE FUNCTION disturb(n int) RETURNS int LANGUAGE plpgsql AS $$ BEGIN
  IF n = 1 THEN
    DELETE FROM ledger WHERE id > 1400;
    UPDATE ledger SET amount = 2;
    INSERT INTO ledger VALUES (9000, 7);
  END IF;
  RETURN 1;
END $$;
SELECT sum(disturb(id)), sum(amount), sum((SELECT amount FROM ledger o WHERE o.id = 1501 - l.id)) FROM ledger l;
SELECT count(*), sum(amount) FROM ledger;
DELETE FROM ledger WHERE id > 2;
CREATE FUNCTION total_then() RETURNS bigint LANGUAGE sql STABLE AS 'SELECT sum(amount) FROM ledger';
CREATE FUNCTION total_now() RETURNS bigint LANGUAGE sql AS 'SELECT sum(amount) FROM ledger';
INSERT INTO ledger VALUES (3, 10), (4, 10) RETURNING total_then(), total_now();
CREATE FUNCTION sneak() RETURNS void LANGUAGE plpgsql STABLE AS $$ BEGIN DELETE FROM ledger; END $$;
SELECT sneak();
CREATE FUNCTION reshape() RETURNS int LANGUAGE plpgsql AS $$ BEGIN TRUNCATE ledger; RETURN 1; END $$;
INSERT INTO ledger VALUES (5, reshape());
-- Stored definitions.
CREATE FUNCTION folded(word text) RETURNS text LANGUAGE plpgsql IMMUTABLE AS $$ BEGIN RETURN lower(trim(word)); END $$;
CREATE TABLE tag (word text DEFAULT folded(' NEW ') CHECK (folded(word) <> ''));
INSERT INTO tag VALUES ('Red'), (DEFAULT);
CREATE UNIQUE INDEX ON tag (folded(word));
CREATE INDEX ON tag (total_now());
CREATE VIEW tags AS SELECT folded(word) FROM tag;
CREATE FUNCTION shout(word text) RETURNS text RETURN folded(word) || '!';
ALTER FUNCTION folded RENAME TO canonical;
INSERT INTO tag VALUES (' RED');
INSERT INTO tag VALUES (' ');
SELECT *, shout('A') FROM tags ORDER BY 1;
SELECT word FROM tag WHERE canonical(word) = 'red';
DROP FUNCTION canonical;
DROP FUNCTION canonical CASCADE;
SELECT shout('A');
INSERT INTO tag VALUES (' ');
CREATE FUNCTION tag_count() RETURNS bigint BEGIN ATOMIC INSERT INTO tag VALUES ('x'); SELECT count(*) FROM tag; END;
SELECT tag_count();
DROP TABLE tag;
-- Settings and temporary functions.
CREATE FUNCTION in_tokyo() RETURNS text LANGUAGE sql SET timezone = 'Asia/Tokyo' AS 'SELECT to_timestamp(0)::text';
SET timezone = 'UTC';
SELECT in_tokyo(), to_timestamp(0)::text;
CREATE FUNCTION remember() RETURNS text LANGUAGE sql AS 'SELECT set_config(''app.user'', ''ann'', true)';
SELECT remember(), current_setting('app.user');
CREATE FUNCTION pg_temp.find_or_create(OUT response ledger, OUT problem text) LANGUAGE plpgsql AS $$ BEGIN
  INSERT INTO ledger VALUES (8, 8) RETURNING * INTO response;
EXCEPTION WHEN unique_violation THEN GET STACKED DIAGNOSTICS problem = PG_EXCEPTION_DETAIL; END $$;
SELECT (f.response).*, problem FROM pg_temp.find_or_create() f;
SELECT (f.response).*, problem FROM pg_temp.find_or_create() f;
SELECT find_or_create();
DROP FUNCTION pg_temp.find_or_create();
