CREATE EXTENSION pgcrypto;
SELECT crypt('secret', '$2a$06$abcdefghijklmnopqrstuu'), crypt('', '$2a$04$......................'), crypt('päßwörd', '$2a$05$0123456789ABCDEFGHIJKu');
SELECT crypt(repeat('a', 72), s) = crypt(repeat('a', 80), s), crypt(repeat('a', 71), s) = crypt(repeat('a', 72), s) FROM gen_salt('bf', 4) s;
SELECT crypt('secret', '$1$saltsalt'), crypt('', '$1$'), crypt(repeat('é', 40), '$1$longer than eight$');
SELECT h = crypt('secret', h), h = crypt('wrong', h), length(h), left(h, 7) FROM crypt('secret', gen_salt('bf')) h;
SELECT h = crypt('secret', h), h = crypt('wrong', h), length(h), left(h, 3) FROM crypt('secret', gen_salt('md5')) h;
SELECT count(DISTINCT gen_salt('bf')), count(DISTINCT gen_random_bytes(16)), min(length(gen_random_bytes(1024))) FROM generate_series(1, 50);
SELECT crypt(NULL, '$1$a'), crypt('a', NULL), gen_salt(NULL), gen_random_bytes(NULL);
SELECT gen_salt('bf', 3);
SELECT gen_salt('bf', 32);
SELECT gen_salt('rot13');
SELECT gen_random_bytes(0);
SELECT gen_random_bytes(1025);
SELECT crypt('a', '$2a$06$short');
SELECT crypt('a', '');
-- differs: DES is unsupported.
-- trandb: ERROR:  0A000
SELECT crypt('secret', 'ab');
CREATE TABLE account (id int PRIMARY KEY, token text DEFAULT encode(gen_random_bytes(8), 'hex'), hash text);
INSERT INTO account (id, hash) SELECT n, crypt('secret', gen_salt('bf', 4)) FROM generate_series(1, 3) n;
SELECT count(DISTINCT token), count(DISTINCT hash) FROM account WHERE hash = crypt('secret', hash);
SELECT gen_salt('md5', 5);
SELECT crypt('a', '$2a$+4$abcdefghijklmnopqrstuu');
