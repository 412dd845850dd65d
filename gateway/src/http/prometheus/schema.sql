CREATE TABLE prometheus.series (id uuid PRIMARY KEY, labels jsonb NOT NULL);
CREATE INDEX series_labels ON prometheus.series USING gin (labels jsonb_path_ops);
CREATE TABLE prometheus.metadata (id uuid PRIMARY KEY, metric text NOT NULL, type text NOT NULL, help text NOT NULL, unit text NOT NULL);
CREATE TABLE prometheus.samples (series_id uuid, time timestamptz, value float8 NOT NULL, PRIMARY KEY (series_id, time));
SELECT pg_catalog.create_hypertable('prometheus.samples', 'time', chunk_time_interval => interval '6 hours', create_default_indexes => false);
ALTER TABLE prometheus.samples SET (timescaledb.compress, timescaledb.compress_segmentby = 'series_id');
