CREATE TABLE words (id int PRIMARY KEY, word text);
INSERT INTO words SELECT n, substr('aAéÉ1٣ _¿ß', n % 10 + 1, 1) || substr('bBüÜ2-€', n % 7 + 1, n % 3) FROM generate_series(1, 2100) n;
