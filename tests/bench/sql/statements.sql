-- Indexed: the time must not grow with the tables.
SELECT * FROM tickets WHERE id = %s; -- [4711]
SELECT * FROM tickets WHERE id = ANY (%s) ORDER BY id; -- [[3, 141, 592, 653, 5897, 9323]]
SELECT * FROM tickets ORDER BY id DESC LIMIT %s; -- [25]
SELECT * FROM tickets ORDER BY opened_at DESC LIMIT %s OFFSET %s; -- [25, 100]
SELECT * FROM tickets WHERE customer_id = %s ORDER BY opened_at DESC LIMIT %s; -- [77, 5]
SELECT id FROM tickets WHERE (customer_id, opened_at) > (%s, %s) ORDER BY customer_id, opened_at LIMIT 30; -- [400, "2025-01-02 00:00+00"]
SELECT id, subject FROM tickets WHERE state = 'new' ORDER BY id LIMIT %s; -- [10]
SELECT min(opened_at), max(opened_at), max(id) FROM tickets;
SELECT count(*), sum(hours) FROM tickets WHERE opened_at >= %s AND opened_at < %s; -- ["2025-01-02 09:00+00", "2025-01-02 10:00+00"]
SELECT count(*) FROM tickets WHERE opened_at > now() + interval '50 years';
SELECT id FROM tickets WHERE id = %s OR customer_id = %s ORDER BY id; -- [9, 123]
SELECT * FROM customers WHERE lower(login) = lower(%s); -- ["LOGIN812"]
SELECT login FROM customers WHERE login LIKE %s ORDER BY login LIMIT 5; -- ["Login12%"]
SELECT EXISTS (SELECT 1 FROM tickets WHERE customer_id = %s AND state = %s); -- [31, "waiting"]
SELECT t.id, c.login, a.name FROM tickets t JOIN customers c ON c.id = t.customer_id LEFT JOIN agents a ON a.id = t.agent_id ORDER BY t.opened_at DESC LIMIT %s; -- [25]
SELECT t.id, count(r.position) FROM customers c JOIN tickets t ON t.customer_id = c.id LEFT JOIN replies r ON r.ticket_id = t.id WHERE c.login = %s GROUP BY t.id ORDER BY t.id; -- ["Login55"]
SELECT id, subject FROM tickets WHERE id IN (SELECT ticket_id FROM replies WHERE label = %s) ORDER BY id; -- [42]
SELECT c.id, (SELECT count(*) FROM tickets t WHERE t.customer_id = c.id) FROM customers c ORDER BY c.id LIMIT %s; -- [20]
SELECT c.id, latest.id FROM customers c, LATERAL (SELECT id FROM tickets WHERE customer_id = c.id ORDER BY opened_at DESC LIMIT 1) latest WHERE c.id <= %s ORDER BY c.id; -- [20]
WITH waiting AS (SELECT * FROM tickets WHERE state = 'waiting') SELECT id FROM waiting WHERE customer_id = %s ORDER BY id; -- [8]
UPDATE tickets SET priority = %s WHERE id = %s; -- [2, 1002]
DELETE FROM replies WHERE ticket_id = %s AND position > %s; -- [17, 5]

-- Reports: these read whole tables.
SELECT count(*) FROM tickets;
SELECT state, priority, count(*), sum(hours), avg(hours) FROM tickets GROUP BY 1, 2 ORDER BY 1, 2;
SELECT count(*) FILTER (WHERE agent_id IS NULL), max(hours) FROM tickets WHERE priority >= %s AND state <> %s; -- [3, "closed"]
SELECT id FROM tickets ORDER BY hours DESC, id LIMIT %s; -- [10]
SELECT count(*) FROM tickets WHERE subject LIKE %s; -- ["%abc%"]
SELECT date_trunc('day', opened_at), count(*) FROM tickets GROUP BY 1 ORDER BY 1;
SELECT count(DISTINCT customer_id) FROM tickets WHERE state = %s; -- ["waiting"]
SELECT a.team, sum(t.hours) FROM tickets t JOIN agents a ON a.id = t.agent_id GROUP BY 1 ORDER BY 1;
SELECT count(*) FROM customers c WHERE NOT EXISTS (SELECT 1 FROM tickets t WHERE t.customer_id = c.id AND t.state = 'new');
SELECT t.priority, count(*) FROM tickets t JOIN replies r ON r.ticket_id = t.id WHERE NOT r.is_public GROUP BY 1 ORDER BY 1;
