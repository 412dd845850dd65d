-- The tables and transactions of tpcc.py. w, d, c, o and i identify a warehouse, district, customer, order and item.
CREATE TABLE warehouse (w int PRIMARY KEY, name text, address text, tax numeric(4, 4), ytd numeric(12, 2));
CREATE TABLE district (w int, d int, name text, address text, tax numeric(4, 4), ytd numeric(12, 2), next_order int, PRIMARY KEY (w, d));
CREATE TABLE customer (
    w int, d int, c int, first_name text, last_name text, address text, has_bad_credit bool, discount numeric(4, 4),
    balance numeric(12, 2), paid numeric(12, 2), payments int, deliveries int, data text, PRIMARY KEY (w, d, c));
CREATE INDEX ON customer (w, d, last_name, first_name);
CREATE TABLE history (w int, d int, customer_w int, c int, made timestamptz, amount numeric(6, 2), data text);
CREATE TABLE orders (w int, d int, o int, c int, entered timestamptz, carrier int, lines int, PRIMARY KEY (w, d, o));
CREATE INDEX ON orders (w, d, c, o);
CREATE TABLE new_orders (w int, d int, o int, PRIMARY KEY (w, d, o));
CREATE TABLE order_line (
    w int, d int, o int, number int, i int, supplier int, delivered timestamptz, quantity int, amount numeric(6, 2), info text,
    PRIMARY KEY (w, d, o, number));
CREATE TABLE item (i int PRIMARY KEY, name text, price numeric(5, 2), data text);
CREATE TABLE stock (w int, i int, quantity int, ytd int, orders int, remote_orders int, info text, PRIMARY KEY (w, i));

INSERT INTO item SELECT n, 'item ' || n, 1 + n % 9900 / 100.0, md5(n::text) FROM generate_series(1, 100000) n;

CREATE PROCEDURE load_warehouse(home int) LANGUAGE sql AS $$
    INSERT INTO warehouse VALUES (home, 'warehouse', repeat('a', 60), 0.1, 300000);
    INSERT INTO stock SELECT home, n, 10 + n % 91, 0, 0, 0, repeat(md5(n::text), 9) FROM generate_series(1, 100000) n;
$$;

CREATE PROCEDURE load_district(home int, area int) LANGUAGE sql AS $$
    INSERT INTO district VALUES (home, area, 'district', repeat('a', 60), 0.1, 30000, 3001);
    INSERT INTO customer SELECT home, area, n, left(md5(n::text), 12), 'name' || n % 1000, repeat('a', 80), n % 10 = 0, n % 50 / 100.0,
        -10, 10, 1, 0, repeat(md5(n::text), 12) FROM generate_series(1, 3000) n;
    INSERT INTO history SELECT home, area, home, n, now(), 10, 'first payment' FROM generate_series(1, 3000) n;
    INSERT INTO orders SELECT home, area, n, 1 + n * 7 % 3000, now(), CASE WHEN n <= 2100 THEN 1 END, 5 + n % 11 FROM generate_series(1, 3000) n;
    INSERT INTO new_orders SELECT home, area, n FROM generate_series(2101, 3000) n;
    INSERT INTO order_line SELECT home, area, n, line, 1 + (n * 15 + line) * 7919 % 100000, home, CASE WHEN n <= 2100 THEN now() END, 5,
        CASE WHEN n <= 2100 THEN 0 ELSE n END, repeat('a', 24) FROM generate_series(1, 3000) n, generate_series(1, 5 + n % 11) line;
$$;

CREATE FUNCTION uniform(low int, high int) RETURNS int LANGUAGE sql AS 'SELECT low + floor(random() * (high - low + 1))::int';

-- The specification's NURand.
CREATE FUNCTION skewed(mask int, low int, high int) RETURNS int LANGUAGE sql AS
    'SELECT (uniform(0, mask) | uniform(low, high)) % (high - low + 1) + low';

CREATE FUNCTION choose_warehouse(home int, warehouses int, remote_share float8) RETURNS int LANGUAGE sql AS
    'SELECT CASE WHEN random() < remote_share THEN (home + uniform(0, warehouses - 2)) % warehouses + 1 ELSE home END';

CREATE FUNCTION choose_customer(home int, area int) RETURNS int LANGUAGE plpgsql AS $$
DECLARE
    wanted text := 'name' || skewed(255, 0, 999);
    namesakes int[];
BEGIN
    IF random() < 0.4 THEN RETURN skewed(1023, 1, 3000); END IF;
    namesakes := ARRAY(SELECT c FROM customer WHERE w = home AND d = area AND last_name = wanted ORDER BY first_name);
    RETURN namesakes[(cardinality(namesakes) + 1) / 2];
END $$;

-- One in a hundred names an unknown item, and is rolled back.
CREATE FUNCTION new_order(home int, area int, warehouses int) RETURNS numeric LANGUAGE plpgsql AS $$
DECLARE
    buyer int := skewed(1023, 1, 3000);
    items int[] := ARRAY(SELECT skewed(8191, 1, 100000) FROM generate_series(1, uniform(5, 15)) ORDER BY 1);
    id int; source int; wanted int; cost numeric; taxes numeric; factor numeric; note text; total numeric := 0;
BEGIN
    IF random() < 0.01 THEN items[cardinality(items)] := 0; END IF;
    SELECT tax INTO STRICT taxes FROM warehouse WHERE w = home;
    SELECT 1 - discount INTO STRICT factor FROM customer WHERE w = home AND d = area AND c = buyer;
    UPDATE district SET next_order = next_order + 1 WHERE w = home AND d = area RETURNING next_order - 1, taxes + tax INTO id, taxes;
    INSERT INTO orders VALUES (home, area, id, buyer, now(), NULL, cardinality(items));
    INSERT INTO new_orders VALUES (home, area, id);
    FOR line IN 1..cardinality(items) LOOP
        source := choose_warehouse(home, warehouses, 0.01);
        wanted := uniform(1, 10);
        SELECT price * wanted INTO STRICT cost FROM item WHERE i = items[line];
        UPDATE stock SET quantity = quantity - wanted + CASE WHEN quantity < wanted + 10 THEN 91 ELSE 0 END, ytd = ytd + wanted,
            orders = orders + 1, remote_orders = remote_orders + (source <> home)::int
            WHERE w = source AND i = items[line] RETURNING substr(info, area * 24, 24) INTO note;
        INSERT INTO order_line VALUES (home, area, id, line, items[line], source, NULL, wanted, cost, note);
        total := total + cost;
    END LOOP;
    RETURN total * factor * (1 + taxes);
EXCEPTION WHEN no_data_found THEN
    RETURN NULL;
END $$;

CREATE FUNCTION payment(home int, area int, warehouses int) RETURNS numeric LANGUAGE plpgsql AS $$
DECLARE
    source int := choose_warehouse(home, warehouses, 0.15);
    payer int := choose_customer(source, area);
    cash numeric(6, 2) := uniform(100, 500000) / 100.0;
    note text; remaining numeric;
BEGIN
    UPDATE warehouse SET ytd = ytd + cash WHERE w = home RETURNING name INTO note;
    UPDATE district SET ytd = ytd + cash WHERE w = home AND d = area RETURNING note || ' ' || name INTO note;
    UPDATE customer SET balance = balance - cash, paid = paid + cash, payments = payments + 1,
        data = CASE WHEN has_bad_credit THEN left(concat_ws(' ', payer, area, home, cash, data), 500) ELSE data END
        WHERE w = source AND d = area AND c = payer RETURNING balance INTO remaining;
    INSERT INTO history VALUES (home, area, source, payer, now(), cash, note);
    RETURN remaining;
END $$;

CREATE FUNCTION order_status(home int, area int, warehouses int) RETURNS SETOF order_line LANGUAGE plpgsql AS $$
DECLARE
    buyer int := choose_customer(home, area);
    latest orders;
BEGIN
    PERFORM balance, first_name, last_name FROM customer WHERE w = home AND d = area AND c = buyer;
    SELECT * INTO latest FROM orders WHERE w = home AND d = area AND c = buyer ORDER BY o DESC LIMIT 1;
    RETURN QUERY SELECT * FROM order_line WHERE w = home AND d = area AND o = latest.o;
END $$;

CREATE FUNCTION delivery(home int, chosen_carrier int, warehouses int) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    id int; buyer int; total numeric;
BEGIN
    FOR area IN 1..10 LOOP
        SELECT o INTO id FROM new_orders WHERE w = home AND d = area ORDER BY o LIMIT 1 FOR UPDATE;
        CONTINUE WHEN NOT FOUND;
        DELETE FROM new_orders WHERE w = home AND d = area AND o = id;
        UPDATE orders SET carrier = chosen_carrier WHERE w = home AND d = area AND o = id RETURNING c INTO buyer;
        WITH sent AS (UPDATE order_line SET delivered = now() WHERE w = home AND d = area AND o = id RETURNING amount)
            SELECT sum(amount) INTO total FROM sent;
        UPDATE customer SET balance = balance + total, deliveries = deliveries + 1 WHERE w = home AND d = area AND c = buyer;
    END LOOP;
END $$;

CREATE FUNCTION stock_level(home int, area int, warehouses int) RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
    threshold int := uniform(10, 20);
    upcoming int := (SELECT next_order FROM district WHERE w = home AND d = area);
BEGIN
    RETURN (SELECT count(DISTINCT i) FROM order_line JOIN stock USING (w, i)
        WHERE w = home AND d = area AND o BETWEEN upcoming - 20 AND upcoming - 1 AND stock.quantity < threshold);
END $$;
