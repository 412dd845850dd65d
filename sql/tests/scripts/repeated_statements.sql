-- A statement in a loop keeps its plan between executions. Each loop changes something that the plan depends on.
CREATE TABLE items (id int PRIMARY KEY, n int NOT NULL);
INSERT INTO items SELECT g, 10 * g FROM generate_series(1, 9) g;
CREATE SCHEMA other;
CREATE TABLE other.items (id int PRIMARY KEY, n int NOT NULL);
INSERT INTO other.items SELECT g, -g FROM generate_series(1, 9) g;
CREATE FUNCTION around(step text) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
    seen text := '';
    x text;
BEGIN
    FOR i IN 1..6 LOOP
        BEGIN
            UPDATE items SET n = n + 1 WHERE id = i;
            SELECT items::text INTO x FROM items WHERE id = i;
        EXCEPTION WHEN OTHERS THEN
            x := SQLSTATE;
        END;
        seen := seen || coalesce(x, 'none') || ' ';
        IF i = 3 THEN
            EXECUTE step;
        END IF;
    END LOOP;
    RETURN seen;
END $$;
CREATE FUNCTION tried(step text) RETURNS text LANGUAGE plpgsql AS $$
BEGIN
    RAISE EXCEPTION '%', public.around(step);
EXCEPTION WHEN raise_exception THEN
    RETURN SQLERRM;
END $$;
CREATE FUNCTION doubled() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.n := 2 * NEW.n; RETURN NEW; END $$;
SELECT tried('SELECT 1');
SELECT tried('SET LOCAL search_path = other');
SELECT tried('SELECT set_config(''search_path'', ''other'', true)');
SELECT tried('CREATE TEMP TABLE items AS SELECT 5 AS id, 0 AS n');
SELECT tried('ALTER TABLE items ADD COLUMN note text DEFAULT ''new''');
SELECT tried('ALTER TABLE items ADD CHECK (n <> 51)');
SELECT tried('CREATE TRIGGER doubled BEFORE UPDATE ON items FOR EACH ROW EXECUTE FUNCTION doubled()');
SELECT tried('UPDATE items SET n = 51 WHERE id = 9; CREATE UNIQUE INDEX ON items (n)');
SELECT tried('TRUNCATE items');
SELECT tried('DROP TABLE items');
SELECT tried('SET TRANSACTION READ ONLY');
CREATE ROLE repeated_reader;
SELECT tried('SET LOCAL ROLE repeated_reader');
DROP ROLE repeated_reader;

-- Each execution has its own limit, its own aggregates and its own snapshot.
CREATE FUNCTION limits() RETURNS SETOF text LANGUAGE plpgsql AS $$
DECLARE
    total bigint;
    last int;
BEGIN
    FOR i IN 1..4 LOOP
        SELECT sum(n), max(id) INTO total, last FROM (SELECT * FROM (SELECT * FROM items WHERE id > i ORDER BY id LIMIT 5) a LIMIT 3) b;
        RETURN NEXT total || ' ' || last;
        DELETE FROM items WHERE id = i + 2;
    END LOOP;
END $$;
BEGIN;
SELECT limits();
ROLLBACK;

-- A procedure repeats its statements in other transactions.
CREATE TABLE trail (i int, began timestamptz);
CREATE PROCEDURE steps() LANGUAGE plpgsql AS $$
BEGIN
    FOR i IN 1..9 LOOP
        INSERT INTO trail VALUES (i, now());
        IF i = 6 THEN
            ROLLBACK;
        ELSIF i = 3 THEN
            COMMIT;
        END IF;
    END LOOP;
END $$;
CALL steps();
SELECT array_agg(i ORDER BY i) FROM trail;

-- A variable of type record changes the statement's parameter types.
CREATE FUNCTION retyped() RETURNS SETOF text LANGUAGE plpgsql AS $$
DECLARE
    r record;
    x text;
BEGIN
    FOR i IN 1..4 LOOP
        IF i < 3 THEN
            SELECT i AS k INTO r;
        ELSE
            SELECT i AS k, 'more' AS m INTO r;
        END IF;
        SELECT n || ' ' || r::text INTO x FROM items WHERE id = r.k;
        RETURN NEXT x;
    END LOOP;
END $$;
SELECT retyped();
