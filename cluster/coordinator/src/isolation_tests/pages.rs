//! Paged scans over a transaction's own writes, compared with a map.

use super::{encoded, execute};
use crate::memory::MemoryCluster;
use bytes::Bytes;
use proptest::prelude::*;
use std::collections::BTreeMap;
use trandb_cluster::limits::SCAN_PAGE_BYTES_MAX;
use trandb_cluster::txn::{Coordinator, Isolation, TxnOp, TxnResponse};
use trandb_cluster::wire::{Page, ScanRequest};
use trandb_cluster::{Error, ErrorCode};

fn page(
    memory: &mut MemoryCluster,
    core: &mut Coordinator,
    limit: u32,
    cursor: Option<Bytes>,
) -> Result<Page, Error> {
    match execute(memory, core, TxnOp::Scan(ScanRequest { limit, cursor, ..ScanRequest::default() }))? {
        TxnResponse::Page(page) => Ok(page),
        other => panic!("{other:?}"),
    }
}

fn pages(memory: &mut MemoryCluster, core: &mut Coordinator, limit: u32, is_reverse: bool) -> Vec<Page> {
    let first = ScanRequest::default().reversed().cursor.filter(|_| is_reverse);
    let mut pages = vec![page(memory, core, limit, first).expect("is read")];
    while let Some(cursor) = pages.last().and_then(|last| last.cursor.clone()) {
        pages.push(page(memory, core, limit, Some(cursor)).expect("is read"));
    }
    pages
}

proptest! {
    #[test]
    fn pages_show_every_key_once_and_only_the_last_is_empty(
        committed in prop::collection::btree_set(0..60_u8, 0..60),
        runs in prop::collection::vec((0..60_u8, 1..40_u8, any::<bool>()), 0..4),
        limit in 1..8_u32,
        is_reverse: bool,
    ) {
        let (mut memory, mut model) = (MemoryCluster::default(), BTreeMap::new());
        let mut write = |core: &mut Coordinator, number: u8, value: Option<&'static str>| {
            let key = format!("{number:03}");
            core.write(encoded(&key), value.map(Bytes::from), None).expect("is within bounds");
            match value {
                Some(value) => model.insert(Bytes::from(key), Bytes::from(value)),
                None => model.remove(key.as_bytes()),
            };
        };
        let mut core = memory.coordinator(Isolation::Serializable, false, None);
        committed.into_iter().for_each(|number| write(&mut core, number, Some("old")));
        memory.commit(&core).expect("commits");
        let mut core = memory.coordinator(Isolation::Serializable, false, None);
        for (first, count, is_put) in runs {
            (first..first + count).for_each(|number| write(&mut core, number, is_put.then_some("own")));
        }

        let pages = pages(&mut memory, &mut core, limit, is_reverse);
        prop_assert!(pages.iter().all(|page| page.entries.len() <= limit as usize));
        prop_assert!(pages.iter().all(|page| !page.entries.is_empty() || page.cursor.is_none()));
        let found = pages.into_iter().flat_map(|page| page.entries).map(|entry| (entry.key, entry.value));
        let mut expected: Vec<_> = model.into_iter().collect();
        if is_reverse {
            expected.reverse();
        }
        prop_assert_eq!(found.collect::<Vec<_>>(), expected);
    }
}

#[test]
fn own_writes_count_against_the_bytes_of_a_page() {
    let mut memory = MemoryCluster::default();
    let mut core = memory.coordinator(Isolation::Snapshot, false, None);
    for (key, thirds) in [("a", 1), ("b", 1), ("c", 1), ("d", 6), ("e", 1)] {
        let value = vec![0; thirds * SCAN_PAGE_BYTES_MAX / 3];
        core.write(encoded(key), Some(value.into()), None).expect("is within bounds");
    }
    let counts: Vec<usize> =
        pages(&mut memory, &mut core, 100, false).iter().map(|page| page.entries.len()).collect();
    assert_eq!(counts, [2, 1, 1, 1]);
}

#[test]
fn the_cursor_of_a_later_transaction_is_refused() {
    let mut memory = MemoryCluster::default();
    let [mut earlier, mut later] = [(); 2].map(|()| memory.coordinator(Isolation::Serializable, false, None));
    for key in ["a", "b"] {
        later.write(encoded(key), Some(Bytes::new()), None).expect("is within bounds");
    }
    let cursor = page(&mut memory, &mut later, 1, None).expect("is read").cursor;
    let error = page(&mut memory, &mut earlier, 1, cursor).expect_err("would skip validation");
    assert_eq!(error.code, ErrorCode::Invalid);
}

#[test]
fn a_reverse_page_conflicts_with_writes_to_the_part_that_it_covers() {
    for (written, conflicts) in [("a", false), ("bb", false), ("c", true), ("cc", true), ("z", true)] {
        let mut memory = MemoryCluster::default();
        let put = |memory: &mut MemoryCluster, keys: &[&str]| {
            let mut core = memory.coordinator(Isolation::Serializable, false, None);
            for key in keys {
                core.write(encoded(key), Some(Bytes::new()), None).expect("is within bounds");
            }
            memory.commit(&core).expect("commits");
        };
        put(&mut memory, &["a", "b", "c", "d"]);
        let mut reader = memory.coordinator(Isolation::Serializable, false, None);
        let page =
            page(&mut memory, &mut reader, 2, ScanRequest::default().reversed().cursor).expect("is read");
        assert_eq!(page.entries.iter().map(|entry| &entry.key[..]).collect::<Vec<_>>(), [b"d", b"c"]);
        reader.write(encoded("0"), Some(Bytes::new()), None).expect("is within bounds");
        put(&mut memory, &[written]);
        assert_eq!(memory.commit(&reader).is_err(), conflicts, "{written}");
    }
}
