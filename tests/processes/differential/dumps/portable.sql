-- Objects whose dump PostgreSQL restores too. A plain owner can create them all.
CREATE TYPE season AS ENUM ('wet', 'dry');
CREATE COLLATION german (provider = icu, locale = 'de');
CREATE SEQUENCE tickets CACHE 5;
SELECT setval('tickets', 40);
SELECT lo_from_bytea(4711, 'a large object');

CREATE TABLE rates (code text COLLATE german PRIMARY KEY, rate numeric) WITH (placement = 'reference', fillfactor = 70);
ALTER TABLE rates ALTER code SET (n_distinct = 5);
INSERT INTO rates VALUES ('EUR', 1), ('NOK', 11.5);
CREATE TABLE "Log $sql$ $trandb$ 'x'" ("it's" int PRIMARY KEY, entry text) WITH (placement = 'range');
CREATE INDEX "by $sql$" ON rates (rate) WITH (placement = 'global');
INSERT INTO "Log $sql$ $trandb$ 'x'" VALUES (1, 'first');
CREATE TABLE no_columns () WITH (leader_region = 'eu');
INSERT INTO no_columns DEFAULT VALUES;

CREATE TABLE invoices (
    id int PRIMARY KEY WITH (placement = 'global'), total int, due timestamptz, paid timestamptz, term int4range, sent season,
    EXCLUDE USING gist (term WITH &&)
) WITH (regions = 'eu', replicas = 1);
CREATE INDEX by_total ON invoices (total) WITH (placement = 'local', fillfactor = 60);
CREATE INDEX by_due ON invoices (due);
CREATE INDEX by_paid ON invoices (paid) WITH (placement = 'global');
CREATE STATISTICS invoice_times ON due, paid FROM invoices;
INSERT INTO invoices VALUES (1, 20, '2024-01-05', NULL, '[1,5)', 'dry'), (2, 30, '2024-02-05', '2024-02-01', '[5,9)', 'wet');
CREATE TABLE copied AS SELECT id FROM invoices;

-- These two have given up the policy that they copied.
CREATE TABLE reminders () INHERITS (invoices);
ALTER TABLE reminders RESET (regions, replicas);
CREATE MATERIALIZED VIEW totals AS SELECT sum(total) FROM invoices;
ALTER TABLE totals RESET (regions, replicas);
CREATE MATERIALIZED VIEW codes WITH (placement = 'reference', leader_region = 'eu') AS SELECT code FROM rates;

CREATE TABLE visits (id int, country text, seconds int) PARTITION BY LIST (country) WITH (replicas = 1);
CREATE TABLE visits_no PARTITION OF visits FOR VALUES IN ('no') WITH (leader_region = 'eu');
CREATE TABLE visits_other PARTITION OF visits DEFAULT;
CREATE INDEX by_seconds ON visits (seconds) WITH (placement = 'local');
INSERT INTO visits VALUES (1, 'no', 5), (2, 'pt', 7);
CREATE PUBLICATION accounting FOR TABLE invoices (id, total) WHERE (id > 1);

CREATE TABLE airport (code text PRIMARY KEY, city text);
CREATE TABLE flight (id int PRIMARY KEY, origin text REFERENCES airport, arrival text, price int);
INSERT INTO airport VALUES ('LIS', 'Lisbon'), ('OSL', 'Oslo'), ('RIX', 'Riga');
INSERT INTO flight VALUES (1, 'LIS', 'OSL', 120), (2, 'OSL', 'RIX', 60);
CREATE FUNCTION taxed(price int) RETURNS int IMMUTABLE RETURN price * 2;
CREATE PROPERTY GRAPH airline
    VERTEX TABLES (airport AS "Port" LABEL airport PROPERTIES (code, upper(city) || '!' AS sign) LABEL place NO PROPERTIES)
    EDGE TABLES (flight SOURCE "Port" DESTINATION KEY (arrival) REFERENCES "Port" (code) PROPERTIES (price, taxed(flight.price) AS gross));
CREATE PROPERTY GRAPH empty;
COMMENT ON PROPERTY GRAPH airline IS 'a graph';
GRANT SELECT ON PROPERTY GRAPH airline TO PUBLIC;
ALTER TABLE airport RENAME city TO town;
ALTER TABLE flight RENAME price TO "Fare";
ALTER TABLE flight RENAME TO flights;
DROP INDEX flight_arrival_origin_idx;
