//! A workload on a table with an automatic index. PostgreSQL has no index.

use super::workload::Workload;

pub(super) const AUTOMATIC: Workload = Workload {
    tables: &["note"],
    create: &[
        "DROP TABLE IF EXISTS note; CREATE TABLE note (k int PRIMARY KEY, tag text COLLATE \"C\", v int)",
        "<<ALTER DATABASE trandb SET trandb.auto_index = on ## DO 'BEGIN END'>>",
    ],
    indexes: &[],
    fill: &[
        "INSERT INTO note SELECT g, 't' || g % 300, g % 10 FROM generate_series(1, 600 + {size}) g",
        "ANALYZE note",
    ],
    automatic_index_for: Some("SELECT k FROM note WHERE tag = 't1'"),
    dml: &[
        "INSERT INTO note VALUES ({|-}{key}, 't{digit}', {digit}) {|ON CONFLICT DO NOTHING|ON CONFLICT (k) DO UPDATE SET tag = excluded.tag}",
        "UPDATE note SET {tag = 't{digit}'|tag = NULL|tag = concat(tag, 1)|k = k + 100000|v = v + 1} WHERE tag = 't{digit}' {|RETURNING *}",
        "UPDATE note SET tag = concat('t', (k + {digit}) % 300) WHERE k {range}",
        "UPDATE note SET tag = rpad('t{digit}', {2|2|3|1000|3000}, 'x') WHERE k = {digit}",
        "DELETE FROM note WHERE tag IN ('t{digit}', 't{key}') {|AND v < {digit}} RETURNING k",
        "MERGE INTO note USING (VALUES ('t{digit}')) s (name) ON tag = name WHEN MATCHED AND v = {digit} THEN DELETE \
         WHEN MATCHED THEN UPDATE SET tag = 't{digit}' WHEN NOT MATCHED THEN INSERT VALUES (-{key}, name, 0)",
    ],
    queries: &[
        "SELECT {k|*} FROM note WHERE tag {= 't{digit}'|LIKE 't{digit}x%'|BETWEEN 't{digit}' AND 't10'|IS NULL} {|FOR UPDATE}",
        "SELECT tag, k FROM note ORDER BY {tag, k|tag DESC, k DESC} LIMIT 1{digit}",
        "SELECT min(tag), max(tag) FROM note",
        "SELECT a.k, b.k FROM note a JOIN note b USING (tag) WHERE a.k = {digit}",
    ],
    ddl: &[
        "ALTER TABLE note {ADD IF NOT EXISTS x int DEFAULT {digit}|DROP IF EXISTS x}",
        "{CREATE INDEX IF NOT EXISTS note_tag_auto ON note (v)|DROP INDEX IF EXISTS note_tag_auto}",
    ],
    alone: &["SELECT * FROM note WHERE tag = 't{digit}'", "ANALYZE note"],
};
