//! The shortcuts for large schemas give the same results as reading everything: lookups in system tables, the log of catalog changes, and the
//! search for partitions.

use crate::harness::{run, shown};
use crate::memory::Memory;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use trandb_sql::session::{Session, Shared};

const SCHEMA: &[&str] = &[
    "CREATE SCHEMA s",
    "CREATE TYPE mood AS ENUM ('sad')",
    "CREATE TYPE s.pair AS (a int, b mood)",
    "CREATE DOMAIN d AS int CONSTRAINT positive CHECK (VALUE > 0)",
    "CREATE TYPE moods AS RANGE (subtype = mood)",
    "CREATE TABLE t (id serial PRIMARY KEY, a text UNIQUE CHECK (a <> ''), p s.pair)",
    "CREATE TABLE s.t (id int REFERENCES public.t, n d DEFAULT 1) PARTITION BY LIST (id)",
    "CREATE INDEX by_n ON s.t (n)",
    "CREATE TABLE part PARTITION OF s.t FOR VALUES IN (1)",
    "CREATE VIEW s.v AS SELECT id, a FROM public.t GROUP BY id",
    "CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END'",
    "CREATE TRIGGER kept BEFORE INSERT ON s.t FOR EACH ROW EXECUTE FUNCTION keep()",
    "CREATE POLICY own ON t USING (id > 0)",
    "COMMENT ON INDEX s.by_n IS 'x'",
    "COMMENT ON COLUMN t.a IS 'y'",
];

/// Each system table with the columns by which it looks objects up.
const KEYS: &[(&str, &str)] = &[
    ("pg_class", "oid relname relnamespace"),
    ("pg_namespace", "oid nspname"),
    ("pg_attribute", "attrelid"),
    ("pg_attrdef", "oid adrelid"),
    ("pg_index", "indexrelid indrelid"),
    ("pg_indexes", "schemaname tablename indexname"),
    ("pg_constraint", "oid conname connamespace conrelid contypid confrelid conindid"),
    ("pg_type", "oid typname typnamespace typrelid typarray"),
    ("pg_enum", "enumtypid"),
    ("pg_range", "rngtypid"),
    ("pg_depend", "objid refobjid"),
    ("pg_rewrite", "oid ev_class"),
    ("pg_description", "objoid"),
    ("pg_inherits", "inhrelid inhparent"),
    ("pg_trigger", "oid tgrelid tgname"),
    ("pg_policy", "oid polrelid"),
    ("pg_proc", "oid proname pronamespace"),
    ("information_schema.columns", "table_schema table_name"),
    ("information_schema.table_constraints", "constraint_schema constraint_name table_name"),
    ("information_schema.constraint_column_usage", "constraint_name table_name"),
];

fn connect(memory: &Memory) -> Session {
    Session::new(Arc::new(Shared::new(Arc::new(memory.clone()), Arc::default(), 64 << 20)), "trandb", 1)
}

fn run_all(session: &mut Session, statements: &[&str]) {
    statements.iter().for_each(|text| drop(run(session, text).expect(text)));
}

/// The number of rows for each value of a column. The cast prevents a lookup.
fn counts(session: &mut Session, table: &str, column: &str) -> BTreeMap<String, String> {
    let rows = shown(session, &format!("SELECT {column}::text || '', count(*) FROM {table} GROUP BY 1"));
    let pair =
        |line: &str| line.split_once('|').map(|(value, count)| (value.to_owned(), format!("{count}\n")));
    rows.lines().map(|line| pair(line).expect(line)).collect()
}

#[test]
fn a_lookup_in_a_system_table_finds_all_rows_with_its_value() {
    let (empty, session) = (&mut connect(&Memory::default()), &mut connect(&Memory::default()));
    run_all(session, SCHEMA);
    for (table, columns) in KEYS {
        for column in columns.split(' ') {
            let (built_in, all) = (counts(empty, table, column), counts(session, table, column));
            assert_ne!(built_in, all, "{table}.{column}");
            // All values of the schema's objects, and some of the others.
            let tested = all
                .iter()
                .enumerate()
                .filter(|(at, (value, count))| at % 60 == 0 || built_in.get(*value) != Some(count));
            for (_, (value, count)) in tested {
                let lookup = format!("SELECT count(*) FROM {table} WHERE {column} = '{value}'");
                assert_eq!(shown(session, &lookup), *count, "{lookup}");
            }
        }
    }
}

#[test]
fn patterns_and_joins_of_system_tables_lose_no_rows() {
    let session = &mut connect(&Memory::default());
    run_all(session, SCHEMA);
    // Each query runs with plain columns, and with expressions that nothing can be looked up by.
    for query in [
        "SELECT oid FROM pg_class WHERE <relname> ~ '^(t)$'",
        "SELECT oid FROM pg_class WHERE <relname> ~ '^(t_.*)$' OR <relname> ~ '^(pg_am)$'",
        "SELECT oid FROM pg_type WHERE <typname> LIKE '\\_mood%'",
        "SELECT oid FROM pg_class WHERE <relname> IN ('t', 'pair', 'pg_am') AND [relnamespace] = 's'::regnamespace",
        "SELECT attname FROM pg_attribute WHERE [attrelid] = (SELECT oid FROM pg_class WHERE <relname> = 'part')",
        "SELECT c.oid, attname, typname, adbin FROM pg_attribute a JOIN pg_class c ON [c.oid] = [attrelid] \
         JOIN pg_type y ON [y.oid] = [atttypid] LEFT JOIN pg_attrdef ON [adrelid] = [attrelid] AND adnum = attnum \
         WHERE <relname> = 't'",
        "SELECT relname, conname FROM pg_class c JOIN pg_namespace n ON [n.oid] = [relnamespace] \
         FULL JOIN pg_constraint ON [conrelid] = [c.oid] WHERE <nspname> = ANY (ARRAY['s']) OR contypid <> 0",
        "SELECT relname FROM pg_class c WHERE <relname> LIKE 't%' AND NOT EXISTS (SELECT FROM pg_index WHERE [indexrelid] = [c.oid])",
        "SELECT conname FROM pg_type y LEFT JOIN pg_constraint ON [conrelid] = [typrelid] WHERE <typname> IN ('d', 't')",
    ] {
        let mut rows = |[open, name_end, oid_end]: [&str; 3]| {
            let query = query.replace("<> 0", "!= 0").replace("ARRAY['s']", "'{s}'");
            let query = query.replace(['<', '['], open).replace('>', name_end).replace(']', oid_end);
            shown(session, &format!("SELECT q::text FROM ({query}) q ORDER BY 1"))
        };
        let (looked_up, scanned) = (rows(["", "", ""]), rows(["(", " || '')", "::int8 + 0)::oid"]));
        assert!(looked_up.starts_with('('), "{query}: {looked_up}");
        assert_eq!(looked_up, scanned, "{query}");
    }
}

#[test]
fn another_node_reads_only_the_changed_records() {
    const CHANGES: &[&str] = &[
        "ALTER TYPE mood ADD VALUE 'glad'",
        "ALTER TYPE s.pair ADD ATTRIBUTE c text",
        "CREATE INDEX ON t (lower(a))",
        "CREATE TABLE second PARTITION OF s.t FOR VALUES IN (2)",
        "DO $$ BEGIN ALTER TABLE part RENAME TO x; ALTER TABLE second RENAME TO part; ALTER TABLE x RENAME TO second; END $$",
        "ALTER TABLE s.t DETACH PARTITION second",
        "ALTER SCHEMA s RENAME TO r",
        "DROP SCHEMA r CASCADE",
    ];
    const DESCRIPTION: &str = "SELECT c.oid::regclass::text, c.relname::text::regclass::oid, attname, format_type(atttypid, atttypmod),
            (SELECT count(*) FROM pg_inherits WHERE inhparent = c.oid), (SELECT count(*) FROM pg_depend WHERE refobjid = c.oid)
        FROM pg_class c JOIN pg_attribute ON attrelid = c.oid WHERE relnamespace = 2200 ORDER BY 1, attnum";
    let memory = Memory::default();
    let (writer, reader) = (&mut connect(&memory), &mut connect(&memory));
    run_all(writer, &SCHEMA[..1]);
    run_all(reader, &["SELECT 1 FROM pg_class"]);
    for change in SCHEMA[1..].iter().chain(CHANGES) {
        let scans = memory.catalog_scans.load(Ordering::Relaxed);
        run_all(writer, &[change]);
        let followed = shown(reader, DESCRIPTION);
        assert_eq!(memory.catalog_scans.load(Ordering::Relaxed), scans, "{change}");

        assert!(!followed.starts_with("ERROR"), "{followed}");
        assert_eq!(followed, shown(&mut connect(&memory), DESCRIPTION), "{change}");
        assert!(memory.catalog_scans.load(Ordering::Relaxed) > scans, "a new node reads all records");
    }

    run_all(writer, &["CREATE TABLE unlogged (a int)"]);
    memory.forget_catalog_log();
    run_all(writer, &["CREATE TABLE logged (a int)"]);
    assert_eq!(
        shown(reader, "SELECT count(*) FROM unlogged, logged"),
        "0\n",
        "a gap in the log loses nothing"
    );
}

#[test]
fn the_search_for_partitions_misses_none_while_they_change() {
    let session = &mut connect(&Memory::default());
    run_all(
        session,
        &[
            "CREATE TABLE plain AS SELECT nullif(a, 9) a, nullif(b, 4) b FROM generate_series(0, 9) a, generate_series(0, 4) b",
            "CREATE TABLE t (a int, b int) PARTITION BY RANGE (a, b)",
            "CREATE TABLE low PARTITION OF t FOR VALUES FROM (MINVALUE, MINVALUE) TO (2, 2)",
            "CREATE TABLE high PARTITION OF t FOR VALUES FROM (6, 1) TO (8, MAXVALUE) PARTITION BY HASH (b)",
            "CREATE TABLE high0 PARTITION OF high FOR VALUES WITH (MODULUS 2, REMAINDER 0)",
            "CREATE TABLE high1 PARTITION OF high FOR VALUES WITH (MODULUS 4, REMAINDER 1)",
            "CREATE TABLE high3 PARTITION OF high FOR VALUES WITH (MODULUS 4, REMAINDER 3)",
            "CREATE TABLE middle PARTITION OF t FOR VALUES FROM (2, 2) TO (3, 0)",
            "DROP TABLE middle",
            "CREATE TABLE middle PARTITION OF t FOR VALUES FROM (2, 2) TO (5, 0)",
            "CREATE TABLE rest PARTITION OF t DEFAULT PARTITION BY LIST (b)",
            "CREATE TABLE rest0 PARTITION OF rest FOR VALUES IN (0, 3, NULL)",
            "CREATE TABLE rest1 PARTITION OF rest FOR VALUES IN (1)",
            "CREATE TABLE rest2 PARTITION OF rest DEFAULT",
            "INSERT INTO t SELECT * FROM plain",
        ],
    );
    for bound in [
        "t FOR VALUES FROM (4, 9) TO (6, 0)",
        "t FOR VALUES FROM (5, 5) TO (6, 2)",
        "rest FOR VALUES IN (7, NULL)",
    ] {
        assert_eq!(
            shown(session, &format!("CREATE TABLE more PARTITION OF {bound}")),
            "ERROR:  42P17\n",
            "{bound}"
        );
    }

    let on_a = [
        "a = 2",
        "a IN (5, 6)",
        "a > 4",
        "a <= 2",
        "a BETWEEN 2 AND 6",
        "a IS NULL",
        "(a, b) >= (2, 1)",
        "true",
    ];
    for (a, b) in on_a.iter().flat_map(|a| ["b = 1", "b IN (2, 3)", "b >= 2", "b IS NULL"].map(|b| (a, b))) {
        for condition in [format!("{a} AND {b}"), format!("a = 7 OR {a} AND {b}")] {
            let mut rows =
                |table| shown(session, &format!("SELECT * FROM {table} WHERE {condition} ORDER BY 1, 2"));
            assert_eq!(rows("t"), rows("plain"), "{condition}");
        }
    }
    let plan = shown(session, "EXPLAIN SELECT * FROM t WHERE a = 7 AND b = 2");
    assert_eq!(plan.matches("Scan").count(), 1, "{plan}");
}
