-- A help desk with :tickets tickets. Each customer and each label has the same number of tickets at any size.
CREATE TABLE agents (id int PRIMARY KEY, name text NOT NULL, team text NOT NULL);
CREATE TABLE customers (id bigint PRIMARY KEY, login text NOT NULL UNIQUE, company text NOT NULL, plan text NOT NULL);
CREATE TABLE tickets (id bigint PRIMARY KEY, customer_id bigint NOT NULL REFERENCES customers, agent_id int REFERENCES agents, state text NOT NULL, priority smallint NOT NULL, subject text NOT NULL, hours numeric(7, 2) NOT NULL, opened_at timestamptz NOT NULL);
CREATE TABLE replies (ticket_id bigint REFERENCES tickets, position int, is_public boolean NOT NULL, label int NOT NULL, PRIMARY KEY (ticket_id, position));
INSERT INTO agents SELECT n, 'Agent ' || n, 'team-' || n % 8 FROM generate_series(1, 200) AS n;
INSERT INTO customers SELECT n, 'Login' || n, 'Company ' || n % 500, (ARRAY['free', 'free', 'team', 'business'])[n % 4 + 1] FROM generate_series(1, :tickets / 12) AS n;
INSERT INTO tickets SELECT n, n::bigint * 104729 % (:tickets / 12) + 1, nullif(n * 17 % 201, 0), CASE WHEN n % 800 = 0 THEN 'new' WHEN n % 7 = 0 THEN 'waiting' ELSE 'closed' END, n % 5, md5(n::text), n * 53 % 4001 / 100.0, timestamptz '2025-01-01 00:00+00' + n * interval '15 seconds' FROM generate_series(1, :tickets) AS n;
INSERT INTO replies SELECT n / 3 + 1, n % 3, n % 11 > 0, n % (:tickets / 30) FROM generate_series(0, :tickets - 1) AS n;
CREATE INDEX ON tickets (customer_id, opened_at);
CREATE INDEX ON tickets (opened_at);
CREATE INDEX ON tickets (id) WHERE state = 'new';
CREATE INDEX ON customers (lower(login));
CREATE INDEX ON replies (label);
