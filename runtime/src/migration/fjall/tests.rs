//! Databases with a torn journal, flipped bits or missing files.

use super::{Fjall, key_of};
use crate::engine::guard::Fault;
use crate::engine::tests::{flipped_copies, large};
use crate::migration::old::OldEngine;
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

const SLOT: u32 = 1;

/// A database with three commits of one entry, and its journal truncated to the written part.
fn three_commits() -> tempfile::TempDir {
    let dir = tempfile::tempdir().expect("a directory");
    let Fjall { keyspace, _db: db } = Fjall::open_unchecked(dir.path()).unwrap_or_else(|_| panic!("opens"));
    for round in 1..=3_u64 {
        let mut batch = db.batch();
        batch.insert(&keyspace, key_of(SLOT, b"name"), large(100 * round as usize).to_vec());
        batch.insert(&keyspace, [super::journal::COMMITS], round.to_be_bytes());
        batch.commit().expect("commits");
    }
    drop((keyspace, db));
    let bytes = fs::read(dir.path().join("0.jnl")).expect("is there");
    let end = bytes.iter().rposition(|&byte| byte != 0).expect("was written") + 1;
    fs::write(dir.path().join("0.jnl"), &bytes[..end]).expect("writes");
    dir
}

/// The last commit that the database has.
fn committed(dir: &Path) -> Result<usize, Fault> {
    let mut round = 0;
    Fjall::open(dir)?.scan(SLOT, b"", &mut |name, entry| {
        assert_eq!((name, entry), (&b"name"[..], &large(entry.len())[..]));
        round = entry.len() / 100;
        Ok(())
    })?;
    Ok(round)
}

#[test]
fn a_torn_journal_keeps_all_intact_commits() {
    let dir = three_commits();
    let (bytes, mut seen) = (fs::read(dir.path().join("0.jnl")).expect("is there"), BTreeSet::new());
    for end in (0..=bytes.len()).rev().step_by(17) {
        // With and without the preallocated zeros after it.
        for zeros in [0, 4096] {
            fs::write(dir.path().join("0.jnl"), [&bytes[..end], &vec![0; zeros]].concat()).expect("writes");
            seen.insert(committed(dir.path()).unwrap_or_else(|_| panic!("cut at {end}")));
        }
    }
    assert_eq!(Vec::from_iter(seen), [0, 1, 2, 3]);
}

#[test]
fn a_flipped_bit_is_harmless_or_refused_or_loses_only_the_last_commit() {
    let (dir, mut refused) = (three_commits(), 0);
    flipped_copies(dir.path(), 23, |rotten, place| match committed(rotten) {
        Ok(round) => assert!(round >= 2, "{place}"),
        Err(_) => refused += 1,
    });
    assert!(refused > 10, "{refused}");
}

#[test]
fn a_database_without_a_required_file_is_refused() {
    for name in super::REQUIRED_FILES.into_iter().chain(["0.jnl"]) {
        let dir = three_commits();
        fs::remove_file(dir.path().join(name)).expect("is there");
        assert!(matches!(committed(dir.path()), Err(Fault::Corrupt(_))), "{name}");
    }
}
