//! The tables and statements of random transactions, as [templates](super::templates).
//!
//! No outcome may depend on the physical order of rows. So a statement that changes unique columns selects its rows by the primary key alone.

type Templates = &'static [&'static str];

pub(super) struct Workload {
    /// Compared after each transaction.
    pub(super) tables: Templates,
    pub(super) create: Templates,
    /// Small tables get only some of them.
    pub(super) indexes: Templates,
    pub(super) fill: Templates,
    /// A query that is repeated until it reads an automatic index.
    pub(super) automatic_index_for: Option<&'static str>,
    pub(super) dml: Templates,
    pub(super) queries: Templates,
    pub(super) ddl: Templates,
    /// Run outside transaction blocks.
    pub(super) alone: Templates,
}

pub(super) const FOREIGN_KEYS: Workload = Workload {
    tables: &["parent", "child", "item"],
    create: CREATE,
    indexes: INDEXES,
    fill: FILL,
    automatic_index_for: None,
    dml: DML,
    queries: QUERIES,
    ddl: DDL,
    alone: ALONE,
};

const ACTION: &str = "{CASCADE|CASCADE|CASCADE|SET NULL|NO ACTION|RESTRICT}";

/// The options of a foreign key, for `{options}`.
pub(super) fn foreign_key_options() -> String {
    let timing = "{||DEFERRABLE|DEFERRABLE INITIALLY DEFERRED}";
    let usual = format!("ON DELETE {ACTION} ON UPDATE {ACTION} {timing}");
    format!("{{{usual}|{usual}|{usual}|ON DELETE SET DEFAULT ON UPDATE CASCADE}}")
}

const CREATE: &[&str] = &[
    "DROP TABLE IF EXISTS item, child, parent",
    "CREATE TABLE parent (k {int|bigint} PRIMARY KEY, v int, code {char(8)|varchar(8)|text} UNIQUE)",
    "CREATE TABLE child (k int PRIMARY KEY, v int CHECK (v < 1000), p {smallint|int|bigint} {|DEFAULT 1}, up int)",
    "CREATE TABLE item (k int {|PRIMARY KEY}, v int, c int {|||NOT NULL}, code {char(6)|varchar(9)})",
    "ALTER TABLE child ADD CONSTRAINT to_parent FOREIGN KEY (p) REFERENCES parent {options}",
    "ALTER TABLE child ADD CONSTRAINT to_self FOREIGN KEY (up) REFERENCES child ON DELETE {CASCADE|SET NULL} ON UPDATE CASCADE",
    "ALTER TABLE item ADD CONSTRAINT to_child FOREIGN KEY (c) REFERENCES child {options}",
    "ALTER TABLE item ADD CONSTRAINT to_code FOREIGN KEY (code) REFERENCES parent (code) {options}",
];

/// Without them each changed parent costs a scan, which only small tables can afford.
const INDEXES: &[&str] = &[
    "CREATE INDEX ON child (p)",
    "CREATE INDEX ON child (up)",
    "CREATE INDEX ON item (c)",
    "CREATE INDEX ON item (code)",
];

const FILL: &[&str] = &[
    "INSERT INTO parent SELECT g, g % 10, 'c' {cat} g FROM generate_series(1, {size}) g WHERE g % {gap} <> 0",
    "INSERT INTO child SELECT k, k % 7, CASE WHEN k % 5 = 3 THEN k - 1 ELSE k END, CASE WHEN k % 5 = 4 THEN k - 1 END FROM parent",
    "INSERT INTO item SELECT k, k % 3, k, CASE WHEN k % 4 = 0 THEN 'c' {cat} k END FROM child",
];

const DML: &[&str] = &[
    "INSERT INTO parent (k, v, code) VALUES ({key}, {digit}, 'c{key}')",
    "INSERT INTO parent (k, v, code) SELECT g, {digit}, 'c' {cat} g FROM {series} g ON CONFLICT DO NOTHING",
    "INSERT INTO parent (k, v, code) SELECT g, {digit}, 'c' {cat} g FROM {series} g ON CONFLICT (k) DO UPDATE SET v = parent.v + 1",
    "INSERT INTO child (k, v, p) VALUES ({key}, {digit}, {key}) {|ON CONFLICT (k) DO UPDATE SET p = excluded.p}",
    "INSERT INTO child (k, v, p) SELECT k, v, k FROM parent WHERE k {range} ON CONFLICT DO NOTHING RETURNING k",
    "INSERT INTO child (k, v) SELECT g / {1|2}, {digit} FROM {series} g ON CONFLICT (k) DO UPDATE SET v = excluded.v WHERE child.v < excluded.v",
    "INSERT INTO item (k, v, c, code) VALUES (-{key}, {digit}, {key}, {NULL|'c{key}'|'c{key} '})",
    "INSERT INTO item (k, v, c) SELECT k, v, k FROM child WHERE k {range} AND k NOT IN (SELECT k FROM item WHERE k IS NOT NULL)",
    "UPDATE {table} SET v = {v + 1|{digit}|NULL|v * 200} WHERE {k {range}|v = {digit}|true} {|RETURNING k, v}",
    "UPDATE {parent|child} SET k = k {- 1|- 1|- 1|- 2|+ 1|* -1|+ 40000} WHERE k {range}",
    "UPDATE {parent|child} SET k = k - 1 WHERE k {range}",
    "UPDATE {table} SET k = -k WHERE k = {key}",
    "UPDATE parent SET code = {NULL|'c' {cat} k|'c' {cat} k - 1|'d' {cat} k|'long' {cat} k} WHERE k {range}",
    "UPDATE child SET {p = p + 1|p = {key}|p = NULL|up = k|up = {key}|up = NULL} WHERE k {range}",
    "UPDATE item SET {c = {key}|c = c + 1|code = NULL|code = 'c{key}'} WHERE c {range}",
    "UPDATE child SET v = parent.v FROM parent WHERE parent.k = child.p AND parent.k {range}",
    "DELETE FROM {table} WHERE k {range} {|AND v = {digit}|RETURNING *}",
    "DELETE FROM {table} WHERE k {{range}|<= {key}|>= {key}}",
    "DELETE FROM {child WHERE p|item WHERE c} {range}",
    "DELETE FROM item USING child WHERE child.k = item.c AND child.v = {digit}",
    "DELETE FROM parent WHERE k {range} AND NOT EXISTS (SELECT FROM child WHERE child.p = parent.k)",
    "WITH gone AS (DELETE FROM parent WHERE k {range} RETURNING k) SELECT count(*) FROM child JOIN gone ON gone.k = child.p",
    "WITH new AS (INSERT INTO child (k, p) VALUES (-{key}, -{key}) RETURNING p) INSERT INTO parent (k) SELECT p FROM new",
    "MERGE INTO child USING (SELECT k, v FROM parent WHERE k {range}) s ON child.k = s.k WHEN MATCHED AND s.v = {digit} THEN DELETE \
     WHEN MATCHED THEN UPDATE SET v = s.v WHEN NOT MATCHED THEN INSERT (k, v, p) VALUES (s.k, s.v, s.k)",
];

const QUERIES: &[&str] = &[
    "SELECT count(*), sum(v), min(k), max(k) FROM {table} {|WHERE k {range}|WHERE v = {digit}}",
    "SELECT k FROM {table} WHERE k >= {0|{key}} ORDER BY k {|DESC} LIMIT {1|70|300}",
    "SELECT * FROM {child WHERE p|child WHERE up|item WHERE c} {range}",
    "SELECT * FROM {parent|item} WHERE code {=|>=} 'c{key}'",
    "SELECT * FROM {table} WHERE {v = {digit}|v + 1 = {digit}|v = {digit} AND k > 50}",
    "SELECT parent.v, count(child.k) FROM parent LEFT JOIN child ON child.p = parent.k GROUP BY 1",
    "SELECT k FROM {table} WHERE k {range} FOR UPDATE",
];

const DDL: &[&str] = &[
    "ALTER TABLE {table} ADD {a|b} {int|int DEFAULT {digit}|text NOT NULL DEFAULT 'x'|bigint GENERATED ALWAYS AS (k::bigint * 2) STORED}",
    // The numbers follow the physical order of the rows, so they cannot stay.
    "ALTER TABLE child ADD n serial; ALTER TABLE child DROP n",
    "ALTER TABLE {table} DROP IF EXISTS {a|b}",
    "ALTER TABLE {table} RENAME {a TO b|b TO a}",
    "ALTER TABLE {table} ALTER v TYPE {int|bigint} {|USING v + 1}",
    "ALTER TABLE item DROP CONSTRAINT to_child; ALTER TABLE item ALTER c TYPE {smallint|int|bigint}; \
     ALTER TABLE item ADD CONSTRAINT to_child FOREIGN KEY (c) REFERENCES child {options}",
    "ALTER TABLE {table} ALTER v {SET NOT NULL|DROP NOT NULL|DROP NOT NULL|SET DEFAULT {digit}}",
    "ALTER TABLE {table} {ADD CONSTRAINT small CHECK (v < {5|20|500})|DROP CONSTRAINT IF EXISTS small}",
    "ALTER TABLE child {DROP CONSTRAINT IF EXISTS to_parent|ADD CONSTRAINT to_parent FOREIGN KEY (p) REFERENCES parent {options}}",
    "ALTER TABLE item {DROP CONSTRAINT IF EXISTS to_code|ADD CONSTRAINT to_code FOREIGN KEY (code) REFERENCES parent (code) {options}}",
    "CREATE INDEX IF NOT EXISTS index_{1|2} ON {table} {(v)|(v DESC, k)|((v + 1))|(v) WHERE k > 50}",
    "DROP INDEX IF EXISTS index_{1|2}",
    "TRUNCATE {item|item|child|child, item|child CASCADE}",
    "SET CONSTRAINTS ALL {DEFERRED|DEFERRED|IMMEDIATE}",
];

/// These run as transactions of their own, and so online.
const ALONE: &[&str] = &[
    "ALTER TABLE item {ADD CONSTRAINT once UNIQUE (k, c)|DROP CONSTRAINT IF EXISTS once}",
    "ALTER TABLE parent {DROP CONSTRAINT IF EXISTS parent_code_key {|CASCADE}|ADD CONSTRAINT parent_code_key UNIQUE (code)}",
    "ANALYZE {table}",
];
