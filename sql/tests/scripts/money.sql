SELECT t::money FROM unnest(ARRAY['0', '1234567.895', '-$1,000', '($12.344)', ' $ - 5 ', '7-', '.5', '', '123', '92233720368547758.07', '-92233720368547758.08']) t;
SELECT '92233720368547758.08'::money;
SELECT '1e3'::money;
SELECT '1.2.3'::money;
SELECT 12::money, 12345678901::money, 1.005::money, (-1.005)::money, money(3), '1.50'::money::numeric, '2'::money::text, money '4';
SELECT 1.5::float8::money;
SELECT '1'::money::int;
SELECT 'NaN'::numeric::money;
SELECT 1e18::money;
CREATE TABLE prices (amount money PRIMARY KEY DEFAULT 0, history money[], fee money CHECK (fee >= '0'::money));
INSERT INTO prices VALUES (10, '{1,"$2,000.50"}', 0.25), ('-3.5', NULL, 1), (999.99, '{}', NULL);
INSERT INTO prices VALUES ('$10.00');
INSERT INTO prices VALUES (1, NULL, -1);
SELECT *, amount + fee, amount - '1', amount * 2, 1.5 * amount, amount / 3, amount / 3.0, amount / fee FROM prices ORDER BY amount;
SELECT amount, to_jsonb(amount), sum(amount) OVER (ORDER BY amount ROWS 1 PRECEDING) FROM prices WHERE amount > '-4' ORDER BY 1 DESC;
SELECT sum(amount), min(amount), max(fee), pg_typeof(sum(fee)) FROM prices;
SELECT avg(amount) FROM prices;
SELECT amount / 0 FROM prices;
SELECT amount / '0'::money FROM prices;
SELECT amount + 1 FROM prices;
SELECT '92233720368547758.07'::money + '0.01';
CREATE VIEW doubled AS SELECT amount * 2 AS twice, 5::money AS five FROM prices WHERE fee < '1';
SELECT pg_get_viewdef('doubled');
SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE conname = 'prices_fee_check';
-- A new type of the same name does not change stored definitions.
CREATE DOMAIN money AS int;
SELECT 1::pg_catalog.money, 1::public.money, * FROM doubled;
-- differs: scripts for earlier releases mean their own type
-- trandb: 1
SELECT 1::money;
DROP DOMAIN public.money;
DROP VIEW doubled;
ALTER TABLE prices ALTER amount TYPE numeric;
SELECT amount FROM prices ORDER BY 1;
CREATE TABLE ledger AS SELECT n % 3 AS account, (n / 100.0)::money AS amount FROM generate_series(1, 2500) n;
SELECT account, sum(amount), max(amount) FROM ledger WHERE amount > '1' GROUP BY 1 ORDER BY 1;
