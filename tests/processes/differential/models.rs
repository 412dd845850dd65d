//! A workload with spatial indexes, a graph, a compressed hypertable, a continuous aggregate and their jobs.
//!
//! PostgreSQL has PostGIS, and uses plain tables, recursive queries and a materialized view for the rest.

use super::workload::Workload;

pub(super) const MODELS: Workload = Workload {
    tables: &["place", "road", "reading", "total"],
    create: CREATE,
    indexes: &["CREATE INDEX ON place USING gist (at)"],
    fill: &[
        "INSERT INTO place SELECT g, CASE WHEN g % 9 = 0 THEN ST_MakeEnvelope(g % 7, g % 5, 8 + g % 70, 6) ELSE ST_Point(g % 37, g / 37) END \
         FROM generate_series(1, {size}) g WHERE g % {gap} <> 0",
        "INSERT INTO road SELECT g, g / 2, (g * 7) % ({size} / 2) FROM generate_series(1, {size}) g",
        "INSERT INTO reading SELECT g % 3, hour(g), g % 10 FROM generate_series(1, {size}) g WHERE g % {gap} <> 0",
        "COMMIT",
        REFRESH,
        COMPRESS,
        "BEGIN",
    ],
    automatic_index_for: None,
    dml: DML,
    queries: QUERIES,
    ddl: DDL,
    alone: &[REFRESH, REFRESH, COMPRESS, "ANALYZE {place|road|reading}"],
};

const REFRESH: &str = "<<CALL run_job(job('%refresh%')) ## REFRESH MATERIALIZED VIEW total>>";
const COMPRESS: &str = "<<CALL run_job(job('%compression')) ## DO 'BEGIN END'>>";

const CREATE: &[&str] = &[
    "DROP TABLE IF EXISTS place, road, reading CASCADE; CREATE EXTENSION IF NOT EXISTS postgis <<; CREATE EXTENSION IF NOT EXISTS timescaledb ## >>",
    "CREATE OR REPLACE FUNCTION hour(n int) RETURNS timestamp IMMUTABLE RETURN timestamp '2020-01-01' + n * interval '1 hour'",
    "CREATE TABLE place (k int PRIMARY KEY, at geometry); CREATE TABLE road (k int PRIMARY KEY, a int, b int)",
    "<<CREATE PROPERTY GRAPH map VERTEX TABLES (place) \
     EDGE TABLES (road SOURCE KEY (a) REFERENCES place (k) DESTINATION KEY (b) REFERENCES place (k)); ## >> \
     CREATE VIEW walk (s, t, hops) AS <<SELECT * FROM GRAPH_TABLE(map MATCH (s)-[e]->{open}2,4{close}(t) COLUMNS (s.k AS s, t.k AS t, count(e) AS hops)) ## \
     WITH RECURSIVE w (s, t, hops) AS (SELECT k, k, 0 FROM place UNION ALL \
     SELECT s, b, hops + 1 FROM w JOIN road ON a = t JOIN place ON place.k = b WHERE hops < 4) SELECT * FROM w WHERE hops >= 2>>",
    "CREATE TABLE reading (k int NOT NULL, time timestamp NOT NULL, v int, {PRIMARY KEY (k, time)|PRIMARY KEY (time, k)|UNIQUE (k, time)}) \
     <<; DO $$ BEGIN PERFORM create_hypertable('reading', by_range('time', interval '{4|30|900} days')); END $$; \
     ALTER TABLE reading SET (timescaledb.compress {|, timescaledb.compress_segmentby = 'k'}) ## >>",
    "CREATE MATERIALIZED VIEW total <<WITH (timescaledb.continuous) ## >> AS \
     SELECT <<time_bucket('1 day', time) ## date_trunc('day', time)>> AS day, k, count(*), sum(v), max(v) FROM reading GROUP BY 1, 2 WITH NO DATA",
    "DO $$ BEGIN <<PERFORM add_compression_policy('reading', interval '1 day', initial_start => '3000-01-01'), \
     add_continuous_aggregate_policy('total', NULL, NULL, interval '1 day', initial_start => '3000-01-01'); \
     CREATE OR REPLACE FUNCTION job(text) RETURNS int LANGUAGE sql AS 'SELECT job_id FROM timescaledb_information.jobs WHERE proc_name LIKE $1'; ## >> END $$",
];

const DML: &[&str] = &[
    "INSERT INTO place VALUES ({key}, {shape}) ON CONFLICT (k) DO {NOTHING|UPDATE SET at = excluded.at}",
    "UPDATE place SET at = {{shape}|ST_Translate(at, {digit}, -{digit})} WHERE {{near}|k {range}} {|RETURNING k}",
    "DELETE FROM place WHERE {near} AND k {range}",
    "UPDATE road SET {a = b, b = a|b = b + 1|b = NULL} WHERE {k|a|b} {range}",
    "DELETE FROM road WHERE k IN (SELECT t FROM walk WHERE s = {digit})",
    "INSERT INTO reading SELECT {0|1|g % 3}, hour(g), {digit} FROM {series} g {|ON CONFLICT DO NOTHING|ON CONFLICT (k, time) DO UPDATE SET v = reading.v + 1}",
    "UPDATE reading SET {v = v + 1|v = NULL|time = time - interval '400 days {key} s'} WHERE {when} {|RETURNING *}",
    "DELETE FROM reading WHERE {when} AND {{when}|k IN (SELECT k FROM place WHERE {near})}",
    "MERGE INTO reading USING {series} g ON k = 1 AND time = hour(g) WHEN MATCHED AND v = {digit} THEN DELETE \
     WHEN MATCHED THEN UPDATE SET v = g WHEN NOT MATCHED THEN INSERT VALUES (1, hour(g), 0)",
];

const QUERIES: &[&str] = &[
    "SELECT {k|*} FROM place WHERE {near} {|AND {near}|OR {near}|FOR UPDATE}",
    "SELECT round(d::numeric, 6) FROM (SELECT at <-> ST_Point({digit}, {key}) AS d FROM place WHERE NOT ST_IsEmpty(at) ORDER BY 1 LIMIT {digit}) nearest",
    "SELECT p.k, count(q.k) FROM place p {|LEFT} JOIN place q ON {ST_Intersects|ST_Covers}(p.at, q.at) WHERE p.k < 20 GROUP BY 1",
    "SELECT {|DISTINCT} s, t FROM walk WHERE {s = {digit}|t = {digit}|s < {digit} AND t < 30}",
    "SELECT t, min(hops) FROM walk WHERE s = {digit} GROUP BY t",
    "SELECT * FROM reading WHERE {when} {|FOR UPDATE|ORDER BY time {|DESC}, k LIMIT 5}",
    "SELECT {max(time)|min(time)|count(*), sum(v)} FROM reading {|JOIN place USING (k)} WHERE {when}",
];

const DDL: &[&str] = &[
    "CREATE INDEX IF NOT EXISTS index_{1|2} ON {place USING gist (at) {|WHERE k > 50}|reading (v)|reading (k, v DESC)}",
    "DROP INDEX IF EXISTS index_{1|2}",
    "ALTER TABLE {place|reading} {ADD IF NOT EXISTS x int DEFAULT {digit}|DROP IF EXISTS x}",
    "DO $$ BEGIN <<PERFORM {compress_chunk|compress_chunk|decompress_chunk}(c, true) FROM show_chunks('reading', newer_than => hour({key} - 200)) c; ## >> END $$",
];
