-- Constructs that applications and their schema tools depend on.
CREATE MATERIALIZED VIEW totals AS SELECT 1 AS n WITH NO DATA;
CREATE UNIQUE INDEX ON totals (n);
SELECT count(*) FROM pg_indexes WHERE tablename = 'totals';
