-- The domain of a declared parameter is checked.
CREATE DOMAIN positive AS int NOT NULL CHECK (VALUE > 0);
PREPARE declared (positive, varchar(1)) AS SELECT $1, $2, $3::int;
EXECUTE declared (1, 'ab', -1);
EXECUTE declared (-1, 'a', 1);
EXECUTE declared (NULL, 'a', 1);
