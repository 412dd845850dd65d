//! The cluster version gate, restores of one database, and partitions beside open transactions.

use crate::harness::{now, run, shown};
use crate::memory::Memory;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;
use trandb_sql::catalog::{FIRST_ID, Object};
use trandb_sql::external::CatalogSnapshot;
use trandb_sql::kv::Transactions;
use trandb_sql::session::{Session, Shared};
use trandb_sql::store::{Begin, CATALOG, Range, ReadMode};

const BASIC_OBJECTS: &[&str] = &[
    "CREATE SCHEMA s",
    "CREATE TYPE mood AS ENUM ('sad')",
    "CREATE FUNCTION one() RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT 1'",
    "CREATE TABLE t (id serial PRIMARY KEY, a text COLLATE \"C\" UNIQUE CHECK (a <> ''), m mood[], up int REFERENCES t) WITH (fillfactor = 90)",
    "CREATE INDEX ON t USING hash (lower(a)) WHERE up > 0",
    "CREATE VIEW v AS SELECT id FROM t",
    "CREATE MATERIALIZED VIEW m AS SELECT id FROM t",
    "CREATE VIEW w AS SELECT to_json(t), extract(year FROM now()), a LIKE 'x' OR a || 'b' ~ 'c', row_number() OVER () FROM t",
    "CREATE TABLE waits (a interval(3) DEFAULT INTERVAL '1' DAY, b text DEFAULT 'ROWS WITH TIES')",
    "COMMENT ON TABLE t IS 'x'",
    "ALTER SEQUENCE t_id_seq RESTART",
];

const FURTHER_OBJECTS: &[&str] = &[
    "CREATE TABLE p (k int PRIMARY KEY REFERENCES t) PARTITION BY LIST (k)",
    "CREATE TABLE child () INHERITS (t)",
    "CREATE TABLE hosts (a inet[])",
    "CREATE TABLE nested (a v)",
    "CREATE TABLE documents (a jsonb UNIQUE)",
    "CREATE VIEW searching AS SELECT 1 FROM t WHERE to_tsvector('simple', a) @@ 'x'",
    "ALTER TABLE t ADD CHECK (a::inet IS NOT NULL)",
    "CREATE TABLE ages (a interval year)",
    "CREATE VIEW ties AS SELECT id FROM t ORDER BY 1 FETCH FIRST 1 ROW WITH TIES",
    "CREATE VIEW paths AS SELECT jsonb_path_query('1', '$')",
    "CREATE UNLOGGED SEQUENCE q",
    "CREATE DOMAIN d AS mood DEFAULT 'sad' CHECK (one() = 1)",
    "CREATE TYPE pair AS (a int, b mood)",
    "CREATE TYPE moods AS RANGE (subtype = mood)",
    "CREATE INDEX ON t USING gin (m)",
    "CREATE VIEW calling AS SELECT one()",
    "CREATE VIEW checked AS SELECT id FROM t WHERE id > 0 WITH CHECK OPTION",
    "CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END'",
    "CREATE POLICY own ON t USING (id = currval('t_id_seq'))",
    "CREATE EXTENSION pg_trgm SCHEMA s",
    "ALTER TABLE t ADD CHECK (up > 0) NOT VALID",
    "ALTER TABLE t ADD UNIQUE (up) DEFERRABLE",
    "ALTER TABLE t ENABLE ROW LEVEL SECURITY",
];

fn node(memory: Memory) -> Arc<Shared> {
    Arc::new(Shared::new(Arc::new(memory), Arc::default(), 64 << 20))
}

fn run_all(session: &mut Session, statements: &[&str]) {
    statements.iter().for_each(|text| drop(run(session, text).expect(text)));
}

fn catalog_entries(memory: &Memory) -> BTreeMap<Bytes, Bytes> {
    let mut store = now(memory.to_shared().begin(Begin::default())).expect("begins");
    let (mut entries, mut next) = (BTreeMap::new(), Some(Bytes::new()));
    while let Some(start) = next {
        let range =
            Range { keyspace: CATALOG.into(), start, end: None, limit: 100, read_mode: ReadMode::Snapshot };
        let page = now(store.scan(range)).expect("is read");
        entries.extend(page.entries);
        next = page.next;
    }
    entries
}

#[test]
fn a_restored_database_keeps_no_old_oid() {
    let memory = Memory::default();
    let mut session = Session::new(node(memory.clone()), "trandb", 1);
    let built_on_them = [
        "CREATE TRIGGER keep BEFORE INSERT ON p FOR EACH ROW WHEN (NEW.k > nextval('q')) EXECUTE FUNCTION keep()",
        "CREATE CONSTRAINT TRIGGER late AFTER INSERT ON t FROM hosts FOR EACH ROW EXECUTE FUNCTION keep()",
        "CREATE TRIGGER instead INSTEAD OF INSERT ON v FOR EACH ROW EXECUTE FUNCTION keep()",
        "CREATE TABLE p1 PARTITION OF p FOR VALUES IN (1)",
        "CREATE TABLE pairs OF pair",
        "CREATE TABLE typed (a d, b d[], c moods, e t[], f regclass DEFAULT 'pairs'::regclass)",
        "CREATE DOMAIN counted AS bigint DEFAULT nextval('q')",
        "CREATE DOMAIN deeper AS d",
        "CREATE VIEW of_types AS SELECT * FROM typed",
        "CREATE FUNCTION step(a d, b t, OUT c d) LANGUAGE sql AS 'SELECT a'",
        "CREATE FUNCTION counting(a bigint DEFAULT nextval('q')) RETURNS bigint RETURN a + one() + nextval('q')",
        "CREATE AGGREGATE steps(t) (sfunc = step, stype = d)",
        "ALTER VIEW v ALTER id SET DEFAULT nextval('q')",
        "ALTER TABLE t CLUSTER ON t_pkey, REPLICA IDENTITY USING INDEX t_pkey, DISABLE TRIGGER ALL",
        "ALTER DEFAULT PRIVILEGES IN SCHEMA s GRANT SELECT ON TABLES TO PUBLIC",
        "GRANT SELECT ON t TO PUBLIC",
        "COMMENT ON POLICY own ON t IS 'x'",
        "COMMENT ON CONSTRAINT d_check ON DOMAIN d IS 'x'",
    ];
    run_all(&mut session, &[BASIC_OBJECTS, FURTHER_OBJECTS, &built_on_them].concat());

    let entries = catalog_entries(&memory);
    let snapshot = CatalogSnapshot::parse(&entries).expect("is parsed");
    let roles = trandb_sql::privileges::Roles::default();
    let copy = snapshot
        .copy_database(&entries, ("trandb", "copy"), &snapshot, [&roles; 2], 1_000_000)
        .expect("is copied");
    let records = copy.entries.iter().filter(|(key, _)| key.starts_with(b"object/"));
    let records: Vec<String> = records
        .map(|(_, record)| format!("{:?}", rmp_serde::from_slice::<Object>(record).expect("is a record")))
        .collect();
    assert!(records.iter().any(|record| record.starts_with("Access")));
    for record in records {
        // The highest bits mark derived OIDs, and a modifier holds the OID of a domain as a negative number.
        let mut numbers = record
            .split(|character: char| !character.is_ascii_digit())
            .filter_map(|digits| digits.parse::<u32>().ok());
        assert_eq!(
            numbers.find(|number| (FIRST_ID..FIRST_ID + 1000).contains(&(number % (1 << 29)))),
            None,
            "{record}"
        );
    }
}

#[test]
fn a_write_cannot_commit_against_new_partition_bounds() {
    for (write, change) in [
        ("INSERT INTO p VALUES (2)", "CREATE TABLE two PARTITION OF p FOR VALUES IN (2)"),
        ("INSERT INTO loose VALUES (4)", "ALTER TABLE p ATTACH PARTITION loose FOR VALUES IN (3)"),
        ("INSERT INTO p VALUES (0)", "ALTER TABLE p DETACH PARTITION low"),
        ("INSERT INTO referring VALUES (1)", "ALTER TABLE p DETACH PARTITION low"),
    ] {
        let node = node(Memory::default());
        let [mut writer, mut changer] = [1, 2].map(|id| Session::new(node.clone(), "trandb", id));
        let tables = [
            "CREATE TABLE p (k int UNIQUE) PARTITION BY LIST (k)",
            "CREATE TABLE low PARTITION OF p FOR VALUES IN (0, 1)",
            "CREATE TABLE rest PARTITION OF p DEFAULT",
            "CREATE TABLE loose (k int)",
            "CREATE TABLE referring (k int REFERENCES p (k))",
            "INSERT INTO p VALUES (1)",
        ];
        run_all(&mut changer, &tables);
        run_all(&mut writer, &["BEGIN", write]);
        run_all(&mut changer, &[change]);
        assert_eq!(shown(&mut writer, "COMMIT"), "ERROR:  40001\n", "{write}; {change}");
    }
}
