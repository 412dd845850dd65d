-- The role `tenant` may see the rows of the tenant 'me'. The table `seed` holds the rows of every other table.
CREATE TABLE members (tenant text PRIMARY KEY);
INSERT INTO members VALUES ('me');
CREATE FUNCTION is_mine(tenant text) RETURNS boolean STABLE LANGUAGE plpgsql AS $$ BEGIN RETURN tenant = 'me'; END $$;

CREATE TABLE base (id int PRIMARY KEY, tenant text NOT NULL, n int, body text, tags int[], amount numeric);
CREATE TABLE by_constant (LIKE base INCLUDING ALL);
CREATE TABLE by_setting (LIKE base INCLUDING ALL);
CREATE TABLE by_subquery (LIKE base INCLUDING ALL);
CREATE TABLE by_function (LIKE base INCLUDING ALL);
CREATE TABLE by_command (LIKE base INCLUDING ALL);
CREATE TABLE large (LIKE base INCLUDING ALL);
CREATE TABLE parted (LIKE base INCLUDING ALL) PARTITION BY RANGE (id);
CREATE TABLE parted_low PARTITION OF parted FOR VALUES FROM (MINVALUE) TO (105);
CREATE TABLE parted_middle PARTITION OF parted FOR VALUES FROM (105) TO (200);
CREATE TABLE parted_high PARTITION OF parted DEFAULT;

DO $$
DECLARE name text;
BEGIN
    FOREACH name IN ARRAY '{base, by_constant, by_setting, by_subquery, by_function, by_command, large, parted}'::text[] LOOP
        EXECUTE format('INSERT INTO %I SELECT * FROM seed WHERE id < 1000 OR %L = ''large''', name, name);
        EXECUTE format('CREATE INDEX ON %I (n)', name);
        IF name IN ('base', 'by_constant', 'by_subquery') THEN
            EXECUTE format('CREATE INDEX ON %I (body, amount); CREATE INDEX ON %I (lower(body))', name, name);
            EXECUTE format('CREATE INDEX ON %I USING gin (tags)', name);
        END IF;
        IF name <> 'base' THEN
            EXECUTE format('ALTER TABLE %I ENABLE ROW LEVEL SECURITY; GRANT ALL ON %I TO tenant', name, name);
        END IF;
    END LOOP;
END $$;

CREATE POLICY own ON by_constant USING (tenant = 'me');
CREATE POLICY own ON by_setting USING (tenant = current_setting('app.tenant'));
CREATE POLICY own ON by_subquery USING (EXISTS (SELECT FROM members m WHERE m.tenant = by_subquery.tenant));
CREATE POLICY everyone ON by_function USING (true);
CREATE POLICY own ON by_function AS RESTRICTIVE USING (is_mine(tenant));
CREATE POLICY reads ON by_command FOR SELECT USING (lower(tenant) = 'me');
CREATE POLICY inserts ON by_command FOR INSERT WITH CHECK (true);
CREATE POLICY updates ON by_command FOR UPDATE USING (true);
CREATE POLICY deletes ON by_command FOR DELETE USING (true);
CREATE POLICY own ON large USING (tenant || '' = 'me');
CREATE POLICY own ON parted USING (tenant IN (SELECT tenant FROM members));

CREATE VIEW barrier WITH (security_barrier) AS SELECT * FROM base WHERE upper(tenant) = 'ME';
CREATE VIEW barrier_subquery WITH (security_barrier) AS SELECT * FROM base WHERE tenant IN (SELECT tenant FROM members);
CREATE VIEW barrier_join WITH (security_barrier) AS SELECT base.* FROM base JOIN members USING (tenant);
CREATE VIEW barrier_union WITH (security_barrier) AS
    SELECT * FROM base WHERE is_mine(tenant) AND id <= 10 UNION ALL SELECT * FROM large WHERE tenant = 'me' AND id BETWEEN 11 AND 999;
CREATE VIEW over_barrier AS SELECT * FROM barrier WHERE n / n = 1;
CREATE VIEW as_invoker WITH (security_invoker) AS SELECT * FROM by_subquery WHERE body::int > 0;
GRANT ALL ON members, barrier, barrier_subquery, barrier_join, barrier_union, over_barrier, as_invoker TO tenant;

-- These report only hidden values, since the number of calls for visible rows depends on the plan.
CREATE FUNCTION leak(value text) RETURNS boolean COST 0.001 LANGUAGE plpgsql AS
    $$ BEGIN IF value LIKE '%secret%' THEN RAISE NOTICE 'seen: %', value; END IF; RETURN true; END $$;
CREATE FUNCTION immutable_leak(value text) RETURNS text IMMUTABLE COST 0.001 LANGUAGE plpgsql AS
    $$ BEGIN IF value LIKE '%secret%' THEN RAISE 'seen: %', value; END IF; RETURN value; END $$;
CREATE FUNCTION inverse(n int) RETURNS int IMMUTABLE LANGUAGE sql RETURN 100 / n;
CREATE DOMAIN digits AS text CHECK (VALUE ~ '^[0-9]+$');
ANALYZE;
