//! Collation versions, the version gate, and the parser of locales. Recorded scripts cover the semantics.

use crate::harness::{run, shown};
use crate::memory::Memory;
use std::sync::Arc;
use trandb_sql::catalog::{Catalog, Column};
use trandb_sql::session::{Session, Shared};
use trandb_sql::value::Value;
use trandb_sql::value::collation::{Collator, VERSION};

fn session(memory: Memory) -> Session {
    Session::new(Arc::new(Shared::new(Arc::new(memory), Arc::default(), 64 << 20)), "trandb", 1)
}

#[test]
fn stale_tables_fail_until_reindex() {
    let memory = Memory::default();
    let mut old = session(memory.clone());
    for text in [
        "CREATE DOMAIN word AS text COLLATE \"en-x-icu\"",
        "CREATE TABLE keyed (a word PRIMARY KEY)",
        "CREATE TABLE child (a word REFERENCES keyed)",
        "CREATE TABLE parent (a text PRIMARY KEY)",
        "CREATE TABLE indexed (a word UNIQUE REFERENCES parent ON DELETE CASCADE)",
        "CREATE TABLE partial (id int, a word)",
        "CREATE INDEX ON partial (id) WHERE a < 'm'",
        "CREATE TABLE ranged (a word) PARTITION BY RANGE (a)",
        "CREATE TABLE low PARTITION OF ranged FOR VALUES FROM ('a') TO ('M')",
        "CREATE TABLE high PARTITION OF ranged DEFAULT",
        "CREATE VIEW joined AS SELECT a FROM keyed JOIN indexed USING (a)",
        "INSERT INTO keyed VALUES ('a'), ('B')",
        "INSERT INTO parent VALUES ('a'), ('B')",
        "INSERT INTO indexed VALUES ('a'), ('B')",
        "INSERT INTO ranged VALUES ('B'), ('z')",
    ] {
        run(&mut old, text).expect(text);
    }
    let uses = [
        ("SELECT * FROM keyed WHERE a = 'a'", "a\n"),
        ("SELECT * FROM keyed WHERE a = 'a' FOR UPDATE", "a\n"),
        ("SELECT min(a) FROM keyed", "a\n"),
        ("SELECT * FROM joined ORDER BY a", "a\nB\n"),
        ("SELECT count(*) FROM partial WHERE id = 1 AND a < 'm'", "0\n"),
        ("SELECT * FROM ranged WHERE a < 'c'", "B\n"),
        ("INSERT INTO keyed VALUES ('a')", "ERROR:  23505\n"),
        ("INSERT INTO child VALUES ('a')", ""),
        ("INSERT INTO ranged VALUES ('c')", ""),
        ("INSERT INTO low VALUES ('c')", ""),
        ("DELETE FROM keyed WHERE a = 'B' RETURNING a", "B\n"),
        ("DELETE FROM parent", ""),
        ("CREATE INDEX ON keyed (a DESC)", ""),
    ];

    memory.age_collations();
    let mut new = session(memory);
    for (text, _) in uses {
        assert_eq!(shown(&mut new, text), "ERROR:  55000\n", "{text}");
    }
    assert_eq!(shown(&mut new, "SELECT count(*) FROM child"), "0\n");

    run(&mut new, "REINDEX TABLE keyed").expect("rewrites the table");
    assert_eq!(shown(&mut new, "SELECT count(*) FROM keyed"), "2\n");
    run(&mut new, "REINDEX DATABASE trandb").expect("rewrites the others");
    for (text, expected) in uses {
        assert_eq!(shown(&mut new, text), expected, "{text}");
    }
}

/// If this fails after an update of ICU4X, change `VERSION`. The OIDs of built-in collations must never change.
#[test]
fn sort_keys_match_their_version() {
    let sample: String = ('\u{1}'..='\u{17f}').chain(('\u{180}'..='\u{2ffff}').step_by(997)).collect();
    let (sample, mut digest) = (Value::text(sample), 0_u64);
    for collation in Catalog::default().collations() {
        if let Value::Collated(collated) = sample.collated(collation.locale.collator) {
            let bytes =
                collation.name.bytes().chain(collation.id.to_be_bytes()).chain(collated.key.iter().copied());
            digest = bytes.fold(digest, |digest, byte| digest.wrapping_mul(1_000_003) ^ u64::from(byte));
        }
    }
    let recorded =
        std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/engine/sort_keys.txt"));
    assert_eq!(format!("{VERSION} {digest:x}\n"), recorded.expect("is readable"));
}

#[test]
fn bytewise_columns_keep_their_stored_form() {
    let stored = serde_json::json!({"id": 1, "name": "a", "type_id": 25, "collation": "POSIX"});
    let column: Column =
        rmp_serde::from_slice(&rmp_serde::to_vec(&stored).expect("encodes")).expect("decodes");
    assert_eq!((column.collation, column.collator), (Some(951), None));
    assert_eq!(serde_json::to_value(column).expect("encodes")["collation"], "POSIX");
}

#[test]
fn random_locales_are_refused_or_round_trip() {
    let parts: Vec<&str> =
        "de zh und -Hant _DE -u -u-kn -ks -level1 -co-phonebk -ka-shifted - @ ; = colNumeric=yes é .utf8"
            .split(' ')
            .collect();
    let (mut seed, mut accepted) = (1_u64, 0);
    let mut next = |bound: usize| {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (seed >> 33) as usize % bound
    };
    for _ in 0..20_000 {
        let locale: String = (0..=next(5)).map(|_| parts[next(parts.len())]).collect();
        if let Ok(collator) = Collator::new(&locale, false) {
            assert_eq!(Collator::new(&collator.to_string(), false), Ok(collator), "{locale}");
            assert_eq!(Collator::from_bytes(&collator.to_bytes()), Ok(collator), "{locale}");
            accepted += 1;
        }
    }
    assert!(accepted > 500, "{accepted}");
}
