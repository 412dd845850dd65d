CREATE TABLE users (id bigint PRIMARY KEY, email varchar(80) UNIQUE, country text, score int);
CREATE TABLE orders (id bigint PRIMARY KEY, user_id bigint, status text, total numeric, created timestamp, shop int);
CREATE TABLE items (order_id bigint, line int, product int, PRIMARY KEY (order_id, line));
CREATE INDEX by_lower ON users (lower(email));
CREATE INDEX by_user ON orders (user_id, created);
CREATE INDEX by_created ON orders (created);
CREATE INDEX by_shop ON orders (shop);
CREATE INDEX open_orders ON orders (id) WHERE status = 'open';
CREATE INDEX by_product ON items (product);
INSERT INTO users SELECT i, 'user' || i || '@example.org', 'C' || i % 20, i % 7 FROM generate_series(1, 500) AS i;
INSERT INTO orders SELECT i, i * 7 % 500 + 1, CASE WHEN i % 100 = 0 THEN 'open' ELSE 'done' END, i * 37 % 1000,
    timestamp '2020-01-01' + i * interval '1 hour', i % 13 FROM generate_series(1, 4000) AS i;
INSERT INTO items SELECT i / 2 + 1, i % 2, i * 31 % 500 FROM generate_series(0, 2999) AS i;
ANALYZE;
