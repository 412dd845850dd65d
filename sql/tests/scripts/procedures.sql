-- Procedures, and the end of a transaction within them.
CREATE TABLE batch (n int PRIMARY KEY);
CREATE PROCEDURE load(upto int, INOUT kept int DEFAULT 0) LANGUAGE plpgsql AS $$ DECLARE i int; BEGIN
  FOR i IN SELECT generate_series(upto, 1, -1) LOOP
    INSERT INTO batch VALUES (i);
    IF i % 2 = 0 THEN COMMIT; kept := kept + 1; ELSE ROLLBACK; END IF;
  END LOOP;
END $$;
CALL load(4);
CALL load(6);
SELECT * FROM batch ORDER BY n;
DO $$ DECLARE total int := 100; BEGIN DELETE FROM batch; CALL load(2, total); INSERT INTO batch VALUES (total); END $$;
SELECT * FROM batch ORDER BY n;
DO $$ BEGIN CALL load(1, 1); END $$;
DO $$ BEGIN COMMIT; EXCEPTION WHEN unique_violation THEN NULL; END $$;
BEGIN;
CALL load(1);
ROLLBACK;
CREATE FUNCTION wrapper() RETURNS void LANGUAGE plpgsql AS $$ DECLARE n int; BEGIN CALL load(1, n); END $$;
SELECT wrapper();
SELECT load(1);
CALL wrapper();
DROP FUNCTION load;
CREATE PROCEDURE highest(OUT n int, below int) LANGUAGE sql AS 'SELECT max(n) FROM batch WHERE n < $1';
CALL highest(NULL, 50);
DROP PROCEDURE highest(int, int), load;
DO $$ DECLARE first bigint := txid_current(); BEGIN
  ASSERT first = txid_current();
  COMMIT;
  SET TRANSACTION ISOLATION LEVEL REPEATABLE READ;
  COMMIT AND CHAIN;
  ASSERT first < txid_current() AND current_setting('transaction_isolation') = 'repeatable read';
END $$;
BEGIN ISOLATION LEVEL SERIALIZABLE READ ONLY;
COMMIT AND CHAIN;
INSERT INTO batch VALUES (7);
ROLLBACK AND CHAIN;
SHOW transaction_isolation;
SAVEPOINT before_cursor;
DECLARE gone CURSOR FOR SELECT 1;
ROLLBACK TO before_cursor;
FETCH gone;
ROLLBACK;
COMMIT AND CHAIN;
