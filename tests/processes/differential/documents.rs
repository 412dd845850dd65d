//! A workload with triggers, policies, GIN indexes, a domain and a partitioned table.

use super::workload::Workload;

pub(super) const DOCUMENTS: Workload = Workload {
    tables: &["doc", "history", "history_low", "tally"],
    create: CREATE,
    indexes: &[
        "CREATE INDEX ON doc USING gin (tags)",
        "CREATE INDEX ON doc USING gin (body {|jsonb_path_ops})",
        "CREATE INDEX ON doc USING {gin|gist} (words)",
    ],
    fill: &[
        "INSERT INTO tally VALUES (0, 0)",
        "INSERT INTO doc (k, v, tags, body, title) SELECT g, g % 10, ARRAY[g % 7, g], jsonb_build_object('a', g % 10, 'b', jsonb_build_array(g)), \
         (ARRAY['red foxes', 'running dogs', 'the dog runs'])[1 + g % 3] FROM generate_series(1, least({size}, 1200)) g WHERE g % {gap} <> 0",
    ],
    automatic_index_for: None,
    dml: DML,
    queries: QUERIES,
    ddl: DDL,
    alone: &[
        "ANALYZE {doc|history}",
        "CREATE INDEX CONCURRENTLY IF NOT EXISTS index_1 ON doc USING gin (title gin_trgm_ops)",
    ],
};

const CREATE: &[&str] = &[
    "DROP TABLE IF EXISTS doc, history, tally CASCADE; DROP DOMAIN IF EXISTS level; CREATE EXTENSION IF NOT EXISTS pg_trgm",
    "CREATE DOMAIN level AS int CHECK (VALUE < 15)",
    "CREATE TABLE doc (k int PRIMARY KEY, v level, tags int[], body jsonb, title text, words tsvector, edits int DEFAULT 0)",
    "CREATE TABLE tally (k int PRIMARY KEY, v bigint)",
    "CREATE TABLE history (k int, v int, op text, PRIMARY KEY (k, op)) PARTITION BY RANGE (k)",
    "CREATE TABLE history_low PARTITION OF history FOR VALUES FROM (0) TO (20); CREATE TABLE history_rest PARTITION OF history DEFAULT",
    "CREATE VIEW low {|WITH (security_invoker)|WITH (security_barrier)} AS SELECT * FROM doc WHERE v < 6 {|WITH CHECK OPTION}",
    "CREATE OR REPLACE FUNCTION prepare() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN \
     IF TG_OP = 'UPDATE' THEN IF NEW.v = {digit} THEN RETURN NULL; END IF; NEW.edits := OLD.edits + 1; END IF; \
     NEW.words := to_tsvector('english', NEW.title); RETURN NEW; END $$",
    "CREATE OR REPLACE FUNCTION log_change() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER AS $$ DECLARE id int := coalesce(NEW.k, OLD.k); \
     BEGIN INSERT INTO history VALUES (id, 1, TG_OP); RETURN NULL; \
     EXCEPTION WHEN unique_violation THEN UPDATE history SET v = v + 1 WHERE k = id AND op = TG_OP; RETURN NULL; END $$",
    "CREATE OR REPLACE FUNCTION add_up() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN \
     UPDATE tally SET v = v + (SELECT coalesce(sum(v), -1) FROM changed); RETURN NULL; END $$",
    "CREATE OR REPLACE FUNCTION forbid() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER AS $$ BEGIN \
     IF EXISTS (SELECT FROM doc WHERE k = NEW.k AND v = 11) THEN RAISE check_violation; END IF; RETURN NULL; END $$",
    "CREATE OR REPLACE FUNCTION bump(id int) RETURNS int LANGUAGE sql AS 'UPDATE doc SET v = (v + 1) % 10 WHERE k = id RETURNING v'",
    "CREATE TRIGGER prepare BEFORE INSERT OR UPDATE ON doc FOR EACH ROW EXECUTE FUNCTION prepare()",
    "CREATE TRIGGER log_change AFTER INSERT OR UPDATE {|OF v, tags} OR DELETE ON doc FOR EACH ROW EXECUTE FUNCTION log_change()",
    "CREATE TRIGGER add_up AFTER UPDATE ON doc REFERENCING {OLD|NEW} TABLE changed EXECUTE FUNCTION add_up()",
    "CREATE CONSTRAINT TRIGGER forbid AFTER UPDATE ON doc {|INITIALLY DEFERRED} FOR EACH ROW WHEN (NEW.v = 11) EXECUTE FUNCTION forbid()",
    "ALTER TABLE doc ENABLE ROW LEVEL SECURITY; CREATE POLICY own ON doc USING (k % 3 > 0) {|WITH CHECK (true)}",
    "GRANT ALL ON doc, low, history, history_low, tally TO tenant",
];

const DML: &[&str] = &[
    "{role} INSERT INTO {doc|low} (k, v, tags, body, title) VALUES ({|-}{key}, {digit}, {tags}, {document}, '{word} {word}') {|RETURNING *}",
    "{role} INSERT INTO doc (k, v, tags, title) SELECT g, {digit}, {tags}, '{word}' FROM {series} g WHERE g < 400 {|AND g % 3 > 0} \
     ON CONFLICT (k) DO {NOTHING|UPDATE SET tags = excluded.tags}",
    "{role} UPDATE {doc|low} SET {tags = {tags}|tags[2] = {digit}|body = {document}|title = '{word} {word}'} WHERE {search} {|RETURNING k, edits}",
    "{role} UPDATE doc SET v = {v + 1|v + 2|{digit}|NULL} WHERE {search}",
    "{role} UPDATE doc SET k = -k WHERE k = {key}",
    "{role} DELETE FROM {doc|low} WHERE {search} AND k {range} {|RETURNING k}",
    "{role} SELECT k, v, bump(k + 1) FROM doc WHERE {search} AND k < 100",
    "{role} DO $$ BEGIN UPDATE doc SET tags = {tags} WHERE {search}; PERFORM 1 / {0|1}; \
     EXCEPTION WHEN division_by_zero THEN DELETE FROM doc WHERE k = {key}; END $$",
    "{role} MERGE INTO doc USING (SELECT g FROM {series} g WHERE g < 200 AND g % 3 > 0) s ON k = g WHEN MATCHED AND v = {digit} THEN DELETE \
     WHEN MATCHED THEN UPDATE SET body = {document} WHEN NOT MATCHED THEN INSERT (k, title) VALUES (g, '{word}')",
    "UPDATE history SET k = -k WHERE k = {digit}",
];

const QUERIES: &[&str] = &[
    "{role} SELECT k, v FROM {doc|low} WHERE {search} {|AND {search}|OR {search}|AND NOT {search}}",
    "{role} SELECT k FROM doc WHERE {search} {|FOR UPDATE|ORDER BY k DESC LIMIT 5}",
    "{role} SELECT op, count(*), sum(history.v) FROM history JOIN doc USING (k) WHERE k {range} GROUP BY op",
];

const DDL: &[&str] = &[
    "RESET ROLE; CREATE INDEX IF NOT EXISTS index_{1|2} ON doc USING {gin (tags, body)|gin (title gin_trgm_ops)|gin (tags) WHERE k > 50|hash (title)}",
    "RESET ROLE; DROP INDEX IF EXISTS index_{1|2}",
    "{role} ALTER TABLE doc {ENABLE|DISABLE} {TRIGGER {prepare|log_change|add_up}|ROW LEVEL SECURITY}",
    "RESET ROLE; DROP POLICY IF EXISTS extra ON doc; CREATE POLICY extra ON doc AS {PERMISSIVE|RESTRICTIVE} FOR {ALL|SELECT|UPDATE|DELETE} \
     USING ({k % 2 = 0|k {range}|k IN (SELECT g FROM generate_series(1, 90) g)})",
    "RESET ROLE; ALTER TABLE doc {ADD IF NOT EXISTS a int DEFAULT {digit}|DROP IF EXISTS a}",
    "RESET ROLE; {GRANT DELETE ON doc TO tenant|REVOKE DELETE ON doc FROM tenant}",
    "SET CONSTRAINTS ALL {DEFERRED|IMMEDIATE}",
];
