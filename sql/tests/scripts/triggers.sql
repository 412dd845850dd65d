CREATE TABLE log (n serial PRIMARY KEY, line text);
CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  INSERT INTO log (line) VALUES (concat_ws(' ', TG_TABLE_NAME, TG_NAME, TG_WHEN, TG_LEVEL, TG_OP, OLD::text, NEW::text, TG_ARGV[0]));
  IF TG_LEVEL = 'STATEMENT' THEN RETURN NULL; ELSIF TG_OP = 'DELETE' THEN RETURN OLD; END IF;
  RETURN NEW;
END $$;
CREATE FUNCTION drain() RETURNS SETOF text LANGUAGE sql AS $$ WITH gone AS (DELETE FROM log RETURNING *) SELECT line FROM gone ORDER BY n $$;
CREATE TABLE item (id int PRIMARY KEY, gone int, qty int NOT NULL CHECK (qty < 100), twice int GENERATED ALWAYS AS (qty * 2) STORED);
ALTER TABLE item DROP gone;
CREATE INDEX ON item ((qty + 1));
CREATE TRIGGER bs BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE ON item EXECUTE FUNCTION note('it''s');
CREATE TRIGGER br BEFORE INSERT OR UPDATE OR DELETE ON item FOR EACH ROW EXECUTE FUNCTION note();
CREATE TRIGGER ar AFTER INSERT OR UPDATE OR DELETE ON item FOR EACH ROW EXECUTE FUNCTION note();
CREATE TRIGGER "as" AFTER INSERT OR UPDATE OR DELETE OR TRUNCATE ON item EXECUTE FUNCTION note();
INSERT INTO item VALUES (1, 1), (2, 2);
INSERT INTO item VALUES (2, 5), (3, 3) ON CONFLICT (id) DO UPDATE SET qty = excluded.qty RETURNING id, xmax = 0;
UPDATE item SET qty = 0 WHERE false;
SELECT drain();
MERGE INTO item USING (VALUES (1), (2), (4)) s (id) ON s.id = item.id WHEN MATCHED AND s.id = 1 THEN DELETE WHEN MATCHED THEN UPDATE SET qty = 9 WHEN NOT MATCHED THEN INSERT VALUES (id, 4);
TRUNCATE item;
SELECT drain();
SELECT tgname, tgtype, tgenabled, tgnargs, tgargs, pg_get_triggerdef(oid, true) FROM pg_trigger WHERE tgrelid = 'item'::regclass ORDER BY 1;
SELECT trigger_name, event_manipulation, action_order, action_statement, action_timing FROM information_schema.triggers WHERE event_object_table = 'item' ORDER BY 1, 2;
ALTER TABLE item DISABLE TRIGGER USER;
-- BEFORE triggers run in the order of their names, before the constraints.
CREATE FUNCTION clamp() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  IF NEW.qty < 0 THEN RETURN NULL; END IF;
  NEW.qty := least(NEW.qty, 50);
  RETURN NEW;
END $$;
CREATE TRIGGER clamp BEFORE INSERT OR UPDATE ON item FOR EACH ROW EXECUTE FUNCTION clamp();
CREATE TRIGGER grown AFTER UPDATE OF twice ON item FOR EACH ROW WHEN (NEW.qty > OLD.qty) EXECUTE FUNCTION note();
INSERT INTO item VALUES (1, NULL), (2, -1), (3, 500), (4, 4) RETURNING *;
SELECT id FROM item WHERE qty + 1 = 51 ORDER BY 1;
UPDATE item SET qty = qty + 1;
ALTER TABLE item RENAME qty TO amount;
DROP FUNCTION clamp;
DROP FUNCTION clamp CASCADE;
UPDATE item SET amount = 20;
SELECT drain();
ALTER TABLE item DROP twice;
CREATE TRIGGER quiet BEFORE UPDATE ON item FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger();
ALTER TRIGGER quiet ON item RENAME TO grown;
DROP TRIGGER quiet ON item;
DROP TRIGGER quiet ON item;
ALTER TABLE item ENABLE REPLICA TRIGGER ar;
DELETE FROM item WHERE id = 1;
SET session_replication_role = replica;
UPDATE item SET amount = 21 WHERE id = 3;
RESET session_replication_role;
SELECT drain();
CREATE TRIGGER bad INSTEAD OF INSERT ON item FOR EACH ROW EXECUTE FUNCTION note();
CREATE TRIGGER bad AFTER INSERT ON item FOR EACH ROW WHEN (OLD.id > 0) EXECUTE FUNCTION note();
CREATE TRIGGER bad AFTER INSERT ON item EXECUTE FUNCTION drain();
CREATE TRIGGER bad BEFORE INSERT ON item REFERENCING NEW TABLE n EXECUTE FUNCTION note();
-- Foreign key actions fire triggers, and share one transition table.
CREATE TABLE line (id int PRIMARY KEY, item int REFERENCES item ON DELETE CASCADE ON UPDATE CASCADE);
INSERT INTO line VALUES (1, 3), (2, 3), (3, 4);
CREATE FUNCTION summary() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  INSERT INTO log (line) SELECT TG_OP || string_agg(r::text, ' ' ORDER BY id) FROM changed r;
  RETURN NULL;
END $$;
CREATE TRIGGER gone AFTER DELETE ON line REFERENCING OLD TABLE changed EXECUTE FUNCTION summary();
CREATE TRIGGER moved AFTER UPDATE ON line REFERENCING NEW TABLE changed EXECUTE FUNCTION summary();
CREATE TRIGGER one BEFORE UPDATE OF item ON line FOR EACH ROW EXECUTE FUNCTION note();
UPDATE item SET id = 40 WHERE id = 4;
DELETE FROM item;
SELECT drain();
-- A BEFORE trigger must not change a row that the statement changes later.
CREATE TABLE chain (id int PRIMARY KEY, v int UNIQUE);
INSERT INTO chain VALUES (1, 1), (2, 2);
CREATE FUNCTION bump() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN UPDATE chain SET v = v + 10 WHERE id = OLD.id + 1; RETURN NEW; END $$;
CREATE TRIGGER bump BEFORE UPDATE ON chain FOR EACH ROW EXECUTE FUNCTION bump();
UPDATE chain SET v = v + 100;
CREATE OR REPLACE TRIGGER bump AFTER UPDATE ON chain FOR EACH ROW EXECUTE FUNCTION bump();
UPDATE chain SET v = v + 100;
SELECT * FROM chain ORDER BY id;
-- A handler in a trigger cannot catch the statement's own violation.
CREATE FUNCTION swallow() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM count(*) FROM chain; RETURN NEW; EXCEPTION WHEN OTHERS THEN RETURN NEW; END $$;
CREATE TRIGGER swallow BEFORE INSERT ON chain FOR EACH ROW EXECUTE FUNCTION swallow();
INSERT INTO chain VALUES (1, 7), (8, 8);
CREATE FUNCTION again() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO chain VALUES (NEW.id + 1); RETURN NULL; END $$;
CREATE TRIGGER again AFTER INSERT ON chain FOR EACH ROW EXECUTE FUNCTION again();
INSERT INTO chain VALUES (10);
SELECT count(*) FROM chain;
-- Deferred triggers and savepoints.
CREATE TABLE ledger (amount int);
CREATE FUNCTION balanced() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  IF (SELECT sum(amount) FROM ledger) <> 0 THEN RAISE check_violation; END IF;
  INSERT INTO log (line) VALUES (NEW.amount);
  RETURN NULL;
END $$;
CREATE CONSTRAINT TRIGGER balanced AFTER INSERT ON ledger INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION balanced();
INSERT INTO ledger VALUES (1);
BEGIN;
INSERT INTO ledger VALUES (5);
SAVEPOINT a;
INSERT INTO ledger VALUES (-5);
SET CONSTRAINTS balanced IMMEDIATE;
SELECT drain();
ROLLBACK TO a;
TRUNCATE ledger;
ROLLBACK TO a;
INSERT INTO ledger VALUES (-2), (-3);
COMMIT;
SELECT drain();
BEGIN;
INSERT INTO ledger VALUES (5);
COMMIT;
SELECT * FROM ledger ORDER BY 1;
