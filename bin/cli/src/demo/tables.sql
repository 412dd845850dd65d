CREATE TABLE planets (name text PRIMARY KEY, diameter_km int NOT NULL, year_days int NOT NULL);

CREATE TABLE accounts (name text PRIMARY KEY, balance numeric(12, 2) NOT NULL CHECK (balance >= 0));

CREATE TABLE orders (
    id int PRIMARY KEY,
    account text NOT NULL REFERENCES accounts,
    planet text NOT NULL REFERENCES planets,
    parcels int NOT NULL CHECK (parcels > 0)
);
