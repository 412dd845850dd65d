-- PL/pgSQL: variables, control flow, exceptions, dynamic SQL and cursors.
CREATE TABLE item (id int PRIMARY KEY, name text NOT NULL, price numeric(6,2) CHECK (price > 0));
INSERT INTO item VALUES (1, 'bolt', 0.5), (2, 'nut', 0.25), (3, 'gear', 12);
CREATE DOMAIN percent AS int CHECK (VALUE BETWEEN 0 AND 100);
CREATE FUNCTION flow(n int) RETURNS text LANGUAGE plpgsql AS $$
<<top>> DECLARE path text := ''; k ALIAS FOR $1; part int[];
BEGIN
  <<rows>> FOR i IN REVERSE k..1 BY 2 LOOP
    FOR j IN 1..9 LOOP
      CONTINUE rows WHEN j > 2;
      EXIT rows WHEN i < 2;
      path := path || i || j || ' ';
    END LOOP;
  END LOOP rows;
  DECLARE path text := 'inner'; BEGIN top.path := top.path || path || flow.n; END;
  WHILE k > 3 LOOP k = k - 1; END LOOP;
  FOREACH part SLICE 1 IN ARRAY ARRAY[[1,2],[3,4]] LOOP path := path || part::text; END LOOP;
  CASE k WHEN 1, 2 THEN RETURN 'few'; WHEN 3 THEN RETURN path; END CASE;
END $$;
SELECT flow(5), flow(1);
SELECT flow(0);
SELECT flow(NULL);
CREATE FUNCTION shapes() RETURNS SETOF text LANGUAGE plpgsql AS $$
DECLARE whole item%ROWTYPE; cost item.price%TYPE := 1.239; r record; list item[]; doc jsonb := '{}'; n int := '7'::text;
BEGIN
  whole.name := 'pin';
  RETURN NEXT whole::text;
  SELECT * INTO whole FROM item WHERE id = 9;
  RETURN NEXT found || ' ' || (whole IS NULL) || cost || n;
  FOR r IN SELECT * FROM item ORDER BY id LOOP list[r.id] := r; END LOOP;
  list[2].name := 'washer';
  doc['last'] := to_jsonb(r);
  RETURN NEXT list;
  RETURN NEXT doc;
  FOR i IN 1..2 LOOP
    EXECUTE format('SELECT $1 + %s AS id, true AS flag', i) INTO r USING n;
    RETURN NEXT r.id;
  END LOOP;
  n := count(*) FROM item;
  RETURN QUERY SELECT name FROM item WHERE id < n ORDER BY id;
  GET DIAGNOSTICS n = ROW_COUNT;
  RETURN NEXT n;
END $$;
SELECT * FROM shapes();
CREATE FUNCTION attempt(command text, OUT code text, OUT about text) LANGUAGE plpgsql AS $$
BEGIN
  UPDATE item SET price = price + 1 WHERE id = 1;
  EXECUTE command;
  code := 'ok';
EXCEPTION
  WHEN integrity_constraint_violation THEN GET STACKED DIAGNOSTICS code = RETURNED_SQLSTATE, about = CONSTRAINT_NAME;
  WHEN SQLSTATE 'AB123' THEN GET STACKED DIAGNOSTICS about = PG_EXCEPTION_HINT; code := SQLERRM;
  WHEN division_by_zero THEN RAISE;
  WHEN OTHERS THEN code := SQLSTATE;
END $$;
SELECT * FROM attempt('INSERT INTO item VALUES (2, ''again'', 1)');
SELECT * FROM attempt('UPDATE item SET price = 0');
SELECT * FROM attempt('CREATE TABLE lost (a int); INSERT INTO lost VALUES (1); SET application_name = lost; SELECT nothing');
SELECT * FROM attempt('DO ''BEGIN RAISE ''''% is 100%%'''', NULL USING ERRCODE = ''''AB123'''', HINT = 5; END''');
SELECT * FROM attempt('COMMIT');
SELECT * FROM attempt('SELECT 1 / 0');
SELECT * FROM attempt('DO ''BEGIN ASSERT false; END''');
SELECT price, to_regclass('lost'), current_setting('application_name') = 'lost' FROM item WHERE id = 1;
DO $$ BEGIN RAISE SQLSTATE 'ZZ999'; END $$;
DO $$ BEGIN RAISE serialization_failure; END $$;
DO $$ DECLARE p percent := 50; BEGIN p := p * 3; END $$;
DO $$ DECLARE n int NOT NULL := 1; BEGIN n := NULL; END $$;
DO $$ DECLARE n CONSTANT int := 1; BEGIN n := 2; END $$;
DO $$ DECLARE id int; BEGIN PERFORM id FROM item; END $$;
DO $$ DECLARE n int; BEGIN SELECT id INTO STRICT n FROM item; END $$;
DO $$ DECLARE n int; BEGIN SELECT id INTO STRICT n FROM item WHERE false; END $$;
DO $$ DECLARE n int; BEGIN DELETE FROM item RETURNING id INTO n; END $$;
DO $$ DECLARE r record; BEGIN PERFORM r.a; END $$;
DO $$ BEGIN SELECT 1; END $$;
DO $$ BEGIN IF true THEN NULL; END $$;
-- A view, a default and a check do not see the variables.
CREATE VIEW cheap AS SELECT id FROM item WHERE price < 1;
DO $$ DECLARE price int := -1; wanted int := 2; BEGIN
  CREATE TEMP TABLE chosen AS SELECT id, price FROM cheap WHERE id = wanted;
  LOCK TABLE item IN SHARE MODE;
  INSERT INTO item VALUES (4, 'axle', 3);
END $$;
TABLE chosen;
CREATE FUNCTION walk(rest refcursor) RETURNS text LANGUAGE plpgsql AS $$
DECLARE above SCROLL CURSOR (low int) FOR SELECT name FROM item WHERE id > low ORDER BY id; a text; b text;
  every CURSOR FOR SELECT price FROM item FOR UPDATE;
BEGIN
  OPEN above(low := 1);
  FETCH LAST FROM above INTO a;
  MOVE BACKWARD 2 IN above;
  FETCH above INTO b;
  CLOSE above;
  FOR r IN every LOOP UPDATE item SET price = r.price * 2 WHERE CURRENT OF every; END LOOP;
  OPEN rest FOR EXECUTE 'SELECT id, price FROM item ORDER BY id';
  RETURN a || b;
END $$;
BEGIN;
SELECT walk('rest');
FETCH 2 FROM rest;
DECLARE byname CURSOR FOR SELECT name FROM item ORDER BY name FOR UPDATE;
FETCH byname;
DELETE FROM item WHERE CURRENT OF byname RETURNING id;
MOVE ALL IN byname;
DELETE FROM item WHERE CURRENT OF byname;
ROLLBACK;
CREATE FUNCTION endless(n int) RETURNS int LANGUAGE plpgsql AS $$ BEGIN RETURN endless(n + 1); END $$;
SELECT endless(0);
CREATE FUNCTION silent() RETURNS int LANGUAGE plpgsql AS $$ BEGIN END $$;
SELECT silent();
