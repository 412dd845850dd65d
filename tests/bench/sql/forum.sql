-- A forum, whose function visit runs one short statement of each usual kind. A visit changes only the rows of its own member.
CREATE TABLE members (id int PRIMARY KEY, handle text NOT NULL UNIQUE, karma bigint NOT NULL CHECK (karma >= 0), about text);
CREATE TABLE logins (token uuid PRIMARY KEY, member int NOT NULL, uses int NOT NULL, used timestamptz);
CREATE TABLE posts (id int PRIMARY KEY, author int NOT NULL REFERENCES members, views bigint NOT NULL, is_open bool NOT NULL, title text);
CREATE INDEX ON posts (author);
CREATE INDEX ON posts (views) WHERE is_open;
CREATE TABLE folders (member int, number int, unread int NOT NULL, PRIMARY KEY (member, number));
CREATE TABLE replies (id bigserial PRIMARY KEY, post int NOT NULL REFERENCES posts, written timestamptz DEFAULT now(), body text);
CREATE INDEX ON replies (post);
CREATE TABLE trail (id bigserial PRIMARY KEY, member int, action text);
CREATE TABLE quotas (name text PRIMARY KEY, used bigint NOT NULL);

CREATE FUNCTION note_use() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    NEW.used := now();
    RETURN NEW;
END $$;
CREATE TRIGGER note_use BEFORE UPDATE ON logins FOR EACH ROW EXECUTE FUNCTION note_use();

INSERT INTO members SELECT n, 'member' || n, 0, repeat('about ', 8) FROM generate_series(1, 4000) n;
INSERT INTO logins SELECT md5(handle)::uuid, id, 0 FROM members;
INSERT INTO posts SELECT n, n / 6, n % 997, n % 6 = 0, 'title ' || n FROM generate_series(6, 24005) n;
INSERT INTO folders SELECT id, n, 0 FROM members, generate_series(1, 4) n;

CREATE FUNCTION visit(who int) RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
    nickname text := 'member' || who;
    first_post int := 6 * who;
    result bigint;
BEGIN
    SELECT karma INTO result FROM members WHERE id = who FOR NO KEY UPDATE;
    FOR page IN 0..3 LOOP
        SELECT karma INTO result FROM members WHERE handle = nickname;
        SELECT uses INTO result FROM logins WHERE token = md5(nickname)::uuid;
        SELECT unread INTO result FROM folders WHERE member = who AND number = page + 1;
        SELECT sum(unread) INTO result FROM folders WHERE member = who;
        SELECT sum(views) INTO result FROM posts WHERE author = who;
        SELECT max(views) INTO result FROM posts WHERE id BETWEEN first_post AND first_post + 11;
        SELECT count(*) INTO result FROM posts WHERE id IN (first_post, first_post + 9, first_post + 40);
        SELECT id INTO result FROM posts WHERE author = who ORDER BY views DESC, id LIMIT 1;
        SELECT id INTO result FROM posts WHERE is_open AND views >= who % 997 ORDER BY views LIMIT 1;
        SELECT m.karma INTO result FROM posts p JOIN members m ON m.id = p.author WHERE p.id = first_post + page;
        SELECT sum(p.views) INTO result FROM members m JOIN posts p ON p.author = m.id WHERE m.handle = nickname;
        PERFORM FROM members WHERE id = who AND EXISTS (SELECT FROM folders WHERE member = who AND unread > page);

        INSERT INTO trail (member, action) VALUES (who, 'read');
        UPDATE posts SET views = views + 1 WHERE id = first_post + page;
        INSERT INTO quotas VALUES (nickname || '/' || page, 1) ON CONFLICT (name) DO UPDATE SET used = quotas.used + 1;
    END LOOP;

    UPDATE logins SET uses = uses + 1 WHERE token = md5(nickname)::uuid;
    UPDATE members SET karma = karma + 1 WHERE handle = nickname;
    UPDATE folders SET unread = unread + 1 WHERE member = who;
    UPDATE posts SET title = 'edited ' || id WHERE author = who;
    DELETE FROM replies WHERE post = first_post;
    BEGIN
        INSERT INTO replies (post, body) VALUES (first_post, 'thanks'), (first_post, 'agreed');
    EXCEPTION WHEN foreign_key_violation THEN
        RETURN NULL;
    END;
    RETURN result;
END $$;
