-- Objects that need TranDB or an extension. They follow portable.sql, and a plain owner can create them all.
CREATE VIEW trips AS SELECT * FROM GRAPH_TABLE (
    airline MATCH (a IS airport WHERE a.code = 'LIS')-[f]->{1,3}(b) COLUMNS (b.sign, public.taxed(sum(f.gross)::int) AS price));
CREATE MATERIALIZED VIEW cheap_trips AS SELECT sign FROM trips WHERE price < 500;
CREATE FUNCTION count_flights() RETURNS bigint RETURN (SELECT count(*) FROM GRAPH_TABLE (airline MATCH ()-[f]->() COLUMNS (f.price)));
CREATE POLICY served ON rates USING (code IN (SELECT code FROM GRAPH_TABLE (airline MATCH (a IS airport) COLUMNS (a.code))));
GRANT SELECT (sign) ON trips TO PUBLIC;
-- By their names alone, these two would be refreshed in the wrong order.
CREATE MATERIALIZED VIEW ports AS SELECT code FROM airport;
CREATE PROPERTY GRAPH stored_ports VERTEX TABLES (ports KEY (code));
CREATE MATERIALIZED VIEW all_ports AS SELECT * FROM GRAPH_TABLE (stored_ports MATCH (p) COLUMNS (p.code));

CREATE EXTENSION postgis;
CREATE EXTENSION hstore;
CREATE TABLE sites (id int PRIMARY KEY, location geometry(Point, 4326), labels hstore);
CREATE INDEX ON sites USING gist (location);
INSERT INTO sites VALUES (1, 'SRID=4326;POINT(10 59)', 'kind => mill');

CREATE EXTENSION timescaledb;
CREATE TABLE readings (site int REFERENCES sites, time timestamptz, "Value" float8, PRIMARY KEY (site, time)) WITH (leader_region = 'eu');
SELECT create_hypertable('readings', by_range('time', interval '1 day'));
CREATE INDEX hot ON readings (time) WHERE "Value" > 20;
INSERT INTO readings SELECT 1, time, extract(hour FROM time) FROM generate_series(timestamptz '2024-01-01', '2024-01-08 18:00', '6 hours') time;
SELECT set_chunk_time_interval('readings', interval '3 days');
INSERT INTO readings VALUES (1, '2024-01-10', 1), (1, '2024-01-20', 2);
ALTER TABLE readings SET (timescaledb.compress, timescaledb.compress_segmentby = 'site', timescaledb.compress_orderby = '"Value" DESC NULLS LAST');

CREATE MATERIALIZED VIEW daily (day, total) WITH (timescaledb.continuous) AS
SELECT time_bucket('1 day', time), sum("Value") FROM readings GROUP BY 1 WITH NO DATA;
CREATE MATERIALIZED VIEW a_monthly WITH (timescaledb.continuous, timescaledb.materialized_only = false) AS
SELECT time_bucket('1 month', day) AS month, sum(total) FROM daily GROUP BY month WITH NO DATA;
CREATE MATERIALIZED VIEW live WITH (timescaledb.continuous, timescaledb.materialized_only = false) AS
SELECT site, time_bucket('1 day', time, 'Europe/Oslo') AS day, max(time) AS latest FROM readings GROUP BY day, site WITH NO DATA;
CREATE MATERIALIZED VIEW never_refreshed WITH (timescaledb.continuous) AS
SELECT time_bucket('1 week', time) AS week, count(*) FROM readings GROUP BY week WITH NO DATA;
CREATE INDEX ON live (latest);
COMMENT ON MATERIALIZED VIEW daily IS 'an aggregate';
GRANT SELECT ON daily TO PUBLIC;
CREATE VIEW best_day AS SELECT max(total) FROM daily;
CALL refresh_continuous_aggregate('daily', NULL, NULL);
CALL refresh_continuous_aggregate('a_monthly', NULL, NULL);
CALL refresh_continuous_aggregate('live', NULL, '2024-01-07');

-- The first three days remain only in the aggregates. Of the later changes, a refresh must ignore the first and apply the second.
SELECT drop_chunks('readings', older_than => timestamptz '2024-01-04');
INSERT INTO readings VALUES (1, '2024-01-02 01:00', 1000), (1, '2024-01-08 01:00', 100);
SELECT compress_chunk(chunk) FROM show_chunks('readings', newer_than => timestamptz '2024-01-04', older_than => timestamptz '2024-01-07') chunk;

-- No policy runs during the test. The first job leaves a gap in the IDs.
SELECT delete_job(add_retention_policy('daily', interval '1 year', initial_start => '2100-01-01'));
SELECT add_compression_policy('readings', interval '7 days', initial_start => '2100-01-01');
SELECT alter_job(add_retention_policy('readings', interval '1 year 2 days', initial_start => '2100-01-01'),
    scheduled => false, max_runtime => '1 hour', retry_period => '90 s');
SELECT alter_job(add_continuous_aggregate_policy('daily', NULL, interval '1 hour', interval '10 min', initial_start => '2100-01-01'),
    next_start => '2101-02-03 04:05');

CREATE TABLE shifts (day date NOT NULL, crew text) WITH (placement = 'range');
SELECT create_hypertable('shifts', 'day', chunk_time_interval => interval '2 days');
INSERT INTO shifts VALUES ('1999-12-30', 'early'), ('2024-01-01', 'late');
ALTER TABLE shifts SET (timescaledb.compress);
SELECT compress_chunk(chunk) FROM show_chunks('shifts', older_than => date '2000-02-01') chunk;
CREATE TABLE ticks (tick int NOT NULL);
SELECT create_hypertable('ticks', 'tick', chunk_time_interval => 10);
INSERT INTO ticks VALUES (1), (25);
