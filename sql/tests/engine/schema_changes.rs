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
use trandb_sql::store::{Begin, CATALOG, Range, Reading};

fn node(memory: Memory) -> Arc<Shared> {
    Arc::new(Shared::new(Arc::new(memory), Arc::default(), 64 << 20))
}

fn run_all(session: &mut Session, statements: &[&str]) {
    statements.iter().for_each(|text| drop(run(session, text).expect(text)));
}

fn catalog_entries(memory: &Memory) -> BTreeMap<Bytes, Bytes> {
    let mut store = now(memory.begin(Begin::default())).expect("begins");
    let (mut entries, mut next) = (BTreeMap::new(), Some(Bytes::new()));
    while let Some(start) = next {
        let range = Range { keyspace: CATALOG.into(), start, end: None, limit: 100, how: Reading::Snapshot };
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
    run_all(&mut session, &[OF_VERSION_5, OF_VERSION_6, &built_on_them].concat());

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
