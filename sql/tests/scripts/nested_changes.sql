-- A trigger or function changes a row that its statement has yet to change, and more than a batch of locks lies between them.
CREATE TABLE stock (id int PRIMARY KEY, amount int);
INSERT INTO stock SELECT n, 0 FROM generate_series(1, 4500) n;
CREATE FUNCTION carry() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN EXECUTE TG_ARGV[0]; RETURN coalesce(NEW, OLD); END $$;
CREATE TRIGGER carry BEFORE UPDATE OR DELETE ON stock FOR EACH ROW WHEN (OLD.id = 1) EXECUTE FUNCTION carry('UPDATE stock SET amount = 100 WHERE id = 4500');
UPDATE stock SET amount = 7;
DELETE FROM stock;
MERGE INTO stock USING generate_series(1, 4500) n ON id = n WHEN MATCHED THEN UPDATE SET amount = 7;
SELECT sum(amount) FROM stock;
CREATE OR REPLACE TRIGGER carry BEFORE UPDATE ON stock FOR EACH ROW WHEN (OLD.id = 1) EXECUTE FUNCTION carry('DELETE FROM stock WHERE id = 4500');
UPDATE stock SET amount = 7;
SELECT count(*), sum(amount) FROM stock;
DROP TRIGGER carry ON stock;
CREATE FUNCTION take() RETURNS int LANGUAGE sql AS 'UPDATE stock SET amount = 100 WHERE id = 4500 RETURNING 7';
UPDATE stock SET amount = CASE WHEN id = 1 THEN take() ELSE 7 END;
-- The statement does not change that row.
UPDATE stock SET amount = CASE WHEN id = 1 THEN take() ELSE 7 END WHERE id < 4500;
SELECT sum(amount) FROM stock;
