-- Adds the spans of series. The functions must belong to the owner of the tables, and see all rows.
SELECT pg_catalog.set_config('role', tableowner, true) FROM pg_catalog.pg_tables WHERE schemaname = 'prometheus' AND tablename = 'series';
SET LOCAL row_security = off;
SET LOCAL statement_timeout = 0;
SELECT FROM prometheus.series, prometheus.samples LIMIT 0;

ALTER TABLE prometheus.series
    ADD COLUMN first_time timestamptz NOT NULL DEFAULT '-infinity',
    ADD COLUMN last_time timestamptz NOT NULL DEFAULT 'infinity';
CREATE INDEX series_last_time ON prometheus.series (last_time);
CREATE INDEX series_name_last_time ON prometheus.series (left(labels ->> '__name__', 64), last_time);

CREATE OR REPLACE FUNCTION prometheus.extend_series(ids uuid[], firsts timestamptz[], lasts timestamptz[]) RETURNS void
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET row_security = off AS $$
DECLARE
    extended bigint;
BEGIN
    UPDATE prometheus.series AS s
    SET first_time = least(s.first_time, new.first_time), last_time = greatest(s.last_time, new.last_time)
    FROM unnest(ids, firsts, lasts) AS new (id, first_time, last_time)
    WHERE s.id = new.id AND s.id = ANY(ids);
    GET DIAGNOSTICS extended = ROW_COUNT;
    IF extended < cardinality(ids) THEN
        RAISE EXCEPTION 'a series was dropped concurrently' USING ERRCODE = '40001';
    END IF;
END $$;

CREATE OR REPLACE FUNCTION prometheus.extend_series_of_sample() RETURNS trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET row_security = off AS $$
BEGIN
    UPDATE prometheus.series
    SET first_time = least(first_time, date_trunc('hour', NEW.time)),
        last_time = greatest(last_time, date_trunc('hour', NEW.time) + interval '1 hour')
    WHERE id = NEW.series_id
        AND (NEW.time NOT BETWEEN first_time AND last_time OR last_time = 'infinity' OR last_time < now() - interval '12 hours');
    RETURN NEW;
END $$;

CREATE OR REPLACE TRIGGER extend_series BEFORE INSERT OR UPDATE OF series_id, time ON prometheus.samples FOR EACH ROW
WHEN (current_setting('prometheus.extends_series', true) IS DISTINCT FROM 'on')
EXECUTE FUNCTION prometheus.extend_series_of_sample();

CREATE OR REPLACE FUNCTION prometheus.measure_series() RETURNS integer
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET row_security = off AS $$
DECLARE
    series uuid;
    found_time timestamptz;
    ids uuid[];
    firsts timestamptz[] := '{}';
    lasts timestamptz[] := '{}';
BEGIN
    IF current_setting('transaction_isolation') <> 'read committed' THEN
        RAISE EXCEPTION 'this function needs the isolation level READ COMMITTED' USING ERRCODE = '25000';
    END IF;
    ids := ARRAY(SELECT id FROM prometheus.series WHERE last_time = 'infinity' LIMIT 100);
    -- The update waits for the writers of these series, and keeps others out.
    WITH locked AS (UPDATE prometheus.series SET last_time = 'infinity' WHERE id = ANY(ids) AND (last_time = 'infinity') IS TRUE RETURNING id)
    SELECT coalesce(array_agg(id), '{}') INTO ids FROM locked;
    FOREACH series IN ARRAY ids LOOP
        SELECT time INTO found_time FROM prometheus.samples WHERE series_id = series ORDER BY time LIMIT 1;
        firsts := firsts || coalesce(found_time, now());
        SELECT time INTO found_time FROM prometheus.samples WHERE series_id = series ORDER BY time DESC LIMIT 1;
        lasts := lasts || coalesce(found_time, now());
    END LOOP;
    UPDATE prometheus.series AS s
    SET first_time = new.first_time, last_time = least(new.last_time, '10000-01-01 00:00+00')
    FROM unnest(ids, firsts, lasts) AS new (id, first_time, last_time)
    WHERE s.id = new.id AND s.id = ANY(ids);
    RETURN cardinality(ids);
END $$;

CREATE OR REPLACE FUNCTION prometheus.drop_ended_series() RETURNS integer
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET row_security = off AS $$
DECLARE
    ended timestamptz := now() - interval '1 day';
    series uuid;
    ids uuid[];
BEGIN
    IF current_setting('transaction_isolation') <> 'read committed' THEN
        RAISE EXCEPTION 'this function needs the isolation level READ COMMITTED' USING ERRCODE = '25000';
    END IF;
    -- Retention removes the oldest samples first.
    SELECT id INTO series FROM prometheus.series WHERE last_time < ended ORDER BY last_time LIMIT 1;
    IF NOT FOUND OR EXISTS (SELECT FROM prometheus.samples WHERE series_id = series) THEN
        RETURN 0;
    END IF;
    ids := ARRAY(SELECT id FROM prometheus.series WHERE last_time < ended ORDER BY last_time LIMIT 1000);
    WHILE EXISTS (SELECT FROM prometheus.samples WHERE series_id = ANY(ids)) LOOP
        ids := ids[1:cardinality(ids) / 2];
    END LOOP;

    -- The deletion waits for the writers of these series, so the check after it sees their samples.
    WITH deleted AS (DELETE FROM prometheus.series WHERE id = ANY(ids) AND (last_time < ended) IS TRUE RETURNING id)
    SELECT coalesce(array_agg(id), '{}') INTO ids FROM deleted;
    IF EXISTS (SELECT FROM prometheus.samples WHERE series_id = ANY(ids)) THEN
        RAISE EXCEPTION 'a series was written concurrently' USING ERRCODE = '40001';
    END IF;
    RETURN cardinality(ids);
END $$;

GRANT EXECUTE ON FUNCTION prometheus.extend_series, prometheus.measure_series, prometheus.drop_ended_series TO PUBLIC;
