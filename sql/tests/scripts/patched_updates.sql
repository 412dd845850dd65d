-- An update encodes only the columns that it changes. The others keep their values, their index entries and their constraints.
CREATE TABLE kinds (code int, rate numeric, PRIMARY KEY (code, rate));
INSERT INTO kinds VALUES (1, 1.5), (2, 1.5), (2, 2.5);
CREATE TABLE items (
    id int PRIMARY KEY,
    code int,
    rate numeric,
    name text NOT NULL,
    stock int CHECK (stock <= most),
    most int,
    price float8,
    total float8 GENERATED ALWAYS AS (price * stock) STORED,
    is_listed bool,
    tags text[],
    note text,
    FOREIGN KEY (code, rate) REFERENCES kinds MATCH FULL,
    UNIQUE NULLS NOT DISTINCT (rate, name) DEFERRABLE
);
CREATE UNIQUE INDEX listed ON items (name, most) INCLUDE (note) WHERE is_listed;
CREATE INDEX by_sum ON items ((code + most));
CREATE INDEX by_tag ON items USING gin (tags);
INSERT INTO items (id, code, rate, name, stock, most, price, is_listed, tags, note) VALUES
    (1, 1, 1.5, 'bolt', 1, 10, 0.5, true, '{a}', 'first'),
    (2, 2, 2.5, 'bolt', 2, 10, 2, false, '{b}', NULL),
    (3, 2, 1.5, 'nut', NULL, 5, NULL, true, NULL, 'third');

UPDATE items SET stock = stock + 1 WHERE id = 1;
UPDATE items SET stock = 11 WHERE id = 1;
UPDATE items SET most = 1 WHERE id = 1;
UPDATE items SET name = NULL WHERE id = 1;
UPDATE items SET is_listed = true WHERE id = 2;
UPDATE items SET name = 'bolt' WHERE id = 3;
UPDATE items SET code = 1 WHERE id = 2;
UPDATE items SET code = NULL WHERE id = 2;
UPDATE items SET code = 2 WHERE id = 1;
UPDATE items SET price = rate WHERE id = 1;
UPDATE items SET price = rate WHERE id = 3;
UPDATE items SET note = 'second', stock = NULL WHERE id = 2 AND most = 10 RETURNING name, total;
UPDATE items SET note = NULL WHERE id = 3 AND most = 10;
UPDATE items SET most = 6, tags = '{a,c}' WHERE id = 3 RETURNING items;
SELECT * FROM items ORDER BY id;
SELECT note FROM items WHERE name = 'nut' AND most = 6 AND is_listed;
SELECT id FROM items WHERE code + most = 12 ORDER BY id;
SELECT id FROM items WHERE tags @> '{a}' ORDER BY id;

-- An error shows the whole row.
CREATE FUNCTION detail_of(statement text) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
    detail text;
BEGIN
    EXECUTE statement;
    RETURN 'no error';
EXCEPTION WHEN OTHERS THEN
    GET STACKED DIAGNOSTICS detail = PG_EXCEPTION_DETAIL;
    RETURN detail;
END $$;
SELECT detail_of('UPDATE items SET stock = 11 WHERE id = 1');
SELECT detail_of('UPDATE items SET name = NULL WHERE id = 3');

-- A referenced key cascades with all its columns.
CREATE TABLE shelves (id int PRIMARY KEY, aisle text, level int, label text, UNIQUE (aisle, level));
CREATE TABLE boxes (aisle text, level int, FOREIGN KEY (aisle, level) REFERENCES shelves (aisle, level) ON UPDATE CASCADE);
INSERT INTO shelves VALUES (1, 'x', 1, 'top');
INSERT INTO boxes VALUES ('x', 1);
UPDATE shelves SET level = 2 WHERE id = 1;
UPDATE shelves SET label = 'low' WHERE id = 1;
SELECT * FROM boxes;

-- Added and dropped columns, and a value that becomes large and small again.
ALTER TABLE shelves ADD weight int DEFAULT 7, ADD color text DEFAULT 'red';
UPDATE shelves SET color = NULL WHERE id = 1;
ALTER TABLE shelves DROP label, ADD label text;
UPDATE shelves SET level = 3 WHERE id = 1;
SELECT * FROM shelves;
UPDATE shelves SET label = repeat('long', 50000) WHERE id = 1;
UPDATE shelves SET weight = weight + 1 WHERE id = 1;
SELECT weight, length(label) FROM shelves WHERE id = 1;
UPDATE shelves SET label = 'short' WHERE id = 1;
UPDATE shelves SET weight = weight + 1 WHERE id = 1;
SELECT * FROM shelves;

-- A view's condition reads a column that the statement does not name.
CREATE VIEW light AS SELECT id, level FROM shelves WHERE level < weight WITH CHECK OPTION;
UPDATE light SET level = 8 WHERE id = 1;
UPDATE light SET level = 9 WHERE id = 1;
SELECT * FROM boxes;

-- An update of several rows copies their other columns too, whether or not they have added, dropped or large ones.
INSERT INTO shelves SELECT n, 'y', n, n, 'blue', CASE n WHEN 3 THEN repeat('long', 50000) ELSE 'label' END FROM generate_series(2, 5) n;
INSERT INTO boxes SELECT aisle, level FROM shelves WHERE id > 3;
ALTER TABLE shelves ADD depth int NOT NULL DEFAULT 30 CHECK (depth > weight), DROP color;
UPDATE shelves SET weight = weight + 1 WHERE id > 3 RETURNING *;
UPDATE shelves SET weight = weight + 1;
UPDATE shelves SET level = level + 10 WHERE id > 3;
SELECT detail_of('UPDATE shelves SET weight = 6 * id WHERE id > 3');
SELECT detail_of('UPDATE shelves SET level = 2 WHERE id > 3');
WITH heavy AS (UPDATE shelves SET weight = weight + 1 WHERE id > 3 RETURNING weight) SELECT sum(weight) FROM heavy;
BEGIN;
UPDATE shelves SET label = 'own' WHERE id = 5;
UPDATE shelves SET depth = depth + id WHERE id > 3;
UPDATE shelves SET depth = depth + id WHERE id > 3;
COMMIT;
SELECT id, aisle, level, weight, length(label), depth FROM shelves ORDER BY id;
SELECT * FROM boxes ORDER BY 1, 2;
UPDATE items SET stock = coalesce(stock, 0) + 1;
UPDATE items SET most = most + 1, tags = tags || '{d}';
UPDATE items SET is_listed = true;
UPDATE items SET code = code + 1;
SELECT * FROM items ORDER BY id;
SELECT id FROM items WHERE code + most = 13 ORDER BY id;
SELECT id FROM items WHERE tags @> '{d}' ORDER BY id;
