CREATE TABLE positions (lsn pg_lsn PRIMARY KEY);
INSERT INTO positions VALUES ('0/10'), ('16/b374d848'), ('FFFFFFFF/FFFFFFF0');
SELECT lsn, lsn + 15, 1.5 + lsn, lsn - 16, lsn - '1/0', pg_wal_lsn_diff('0/0', lsn) FROM positions ORDER BY 1;
SELECT min(lsn), max(lsn), array_agg(lsn ORDER BY lsn DESC) FROM positions WHERE lsn > '0/10';
SELECT lsn + 16 FROM positions;
SELECT lsn - 17 FROM positions;
SELECT lsn + 'NaN'::numeric FROM positions;
SELECT '1/100000000'::pg_lsn;
SELECT '1'::pg_lsn;
CREATE TABLE snapshots (new pg_snapshot, old txid_snapshot);
INSERT INTO snapshots VALUES ('10:20:10,14,14,15', '3:3:');
SELECT *, pg_snapshot_xmin(new), pg_snapshot_xmax(new), pg_snapshot_xip(new), txid_snapshot_xmin(old), txid_snapshot_xmax(old), txid_snapshot_xip(old) FROM snapshots;
SELECT n, pg_visible_in_snapshot(n::text::xid8, new), txid_visible_in_snapshot(n, old) FROM snapshots, unnest('{2,10,11,15,20}'::int[]) n ORDER BY 1;
SELECT new = new FROM snapshots;
SELECT '10:9:'::pg_snapshot;
SELECT '10:20:15,14'::pg_snapshot;
SELECT '10:20:20'::txid_snapshot;
BEGIN;
DELETE FROM snapshots;
SELECT pg_current_xact_id_if_assigned() = pg_current_xact_id(), txid_current_if_assigned() = txid_current(), pg_xact_status(pg_current_xact_id()), txid_status(txid_current());
COMMIT;
SELECT pg_xact_commit_timestamp(xmin) FROM positions;
SELECT * FROM pg_last_committed_xact();
-- differs: no log maps transaction IDs to outcomes
-- trandb: ERROR:  0A000
SELECT txid_status(2);
-- differs: visibility follows timestamps
-- trandb: ERROR:  0A000
SELECT pg_current_snapshot() IS NULL;
