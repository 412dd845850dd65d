use super::lanes::Lanes;
use super::progress::Progress;
use super::reading::{Chunk, Event, Mark, Rules, read};
use crate::rows::{ColumnArgs, CsvRows, Row, decode};
use proptest::prelude::*;
use std::collections::BTreeMap;
use std::io::Cursor;
use tokio::sync::mpsc;
use trandb_client::{PartitionId, Token, Topology};
use trandb_cluster::keyspace::KeyKind;

fn rules(from: Option<(u64, u64)>) -> Rules {
    Rules { prefix: "p/".to_owned(), keys: KeyKind::Text, skip_bad: true, from }
}

/// The events that the reader thread sends for a CSV file.
fn news(text: &str, rules: &Rules) -> Vec<Event> {
    let input = decode(Box::new(Cursor::new(text.to_owned()))).expect("memory");
    let rows = CsvRows::new(input, ColumnArgs::default()).expect("memory");
    let (sender, mut receiver) = mpsc::channel(1000);
    read(Box::new(rows), rules, &sender);
    drop(sender);
    std::iter::from_fn(|| receiver.blocking_recv()).collect()
}

fn last(news: Vec<Event>) -> (Vec<String>, Mark) {
    match news.into_iter().last() {
        Some(Event::Last(Chunk { rows, end })) => {
            (rows.iter().map(|row| String::from_utf8_lossy(&row.key).into_owned()).collect(), end)
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn import_resumes_only_if_the_stored_rows_are_unchanged() {
    let before = "key,value\na,1\n,no key\nb,2\n";
    let (keys, end) = last(news(before, &rules(None)));
    assert_eq!((keys, end.rows, end.bad), (vec!["p/a".to_owned(), "p/b".to_owned()], 3, 1));

    let from = Some((end.rows, end.digest));
    let (keys, end) = last(news(&format!("{before}c,3\n"), &rules(from)));
    assert_eq!((keys, end.rows, end.bad), (vec!["p/c".to_owned()], 4, 1));
    for other in ["key,value\na,1\n,no key\nb,X\nc,3\n", "key,value\na,1\n"] {
        let news = news(other, &rules(from));
        assert!(matches!(&news[..], [Event::Failed(fault)] if fault.why.contains("--restart")), "{news:?}");
    }
    let other_prefix = Rules { prefix: String::new(), ..rules(from) };
    assert!(matches!(news(before, &other_prefix)[..], [Event::Failed(_)]));
}

#[test]
fn first_bad_row_stops_the_import_unless_skipped() {
    let text = format!("key,value\na,1\n{},2\nb,3\n", "k".repeat(1023));
    let strict = Rules { skip_bad: false, ..rules(None) };
    match &news(&text, &strict)[..] {
        [Event::Chunk(chunk), Event::Failed(fault)] => {
            assert_eq!((chunk.rows.len(), chunk.end.rows, fault.line), (1, 1, 3));
            assert_eq!(fault.why, "the key has 1025 bytes, the limit is 1024");
        }
        other => panic!("{other:?}"),
    }
    assert!(
        matches!(&news(&text, &rules(None))[..], [Event::Bad(_), Event::Last(chunk)] if chunk.rows.len() == 2)
    );
}

#[test]
fn progress_is_valid_only_for_the_same_cluster_and_keyspace() {
    let folder = tempfile::tempdir().expect("a folder");
    let input = folder.path().join("a.csv");
    let keyspace = |id| ("prices".to_owned(), Some(trandb_client::KeyspaceId(id)));
    let open =
        |cluster: &str, restart| Progress::open(&input, None, restart, cluster.to_owned(), keyspace(7));
    let mut progress = open("one", false).expect("nothing is there");
    assert_eq!(progress.from(), None);
    progress.save(Mark { rows: 7, digest: u64::MAX, ..Mark::default() }).expect("is written");
    assert_eq!(open("one", false).expect("it is of this one").from(), Some((7, u64::MAX)));
    assert!(open("other", false).expect_err("it is of another").message.contains("--restart"));
    let recreated = Progress::open(&input, None, false, "one".to_owned(), keyspace(8));
    assert!(recreated.expect_err("its rows are gone").message.contains("was dropped"));
    let progress = open("other", true).expect("it does not matter");
    assert_eq!(progress.from(), None);
    progress.finish().expect("is removed");
    assert_eq!(std::fs::read_dir(folder.path()).expect("a folder").count(), 0);
}

proptest! {
    /// For any completion order of batches, each key ends with its last value, and the mark never passes a row that is not stored.
    #[test]
    fn lanes_preserve_per_key_order_and_track_stored_rows(
        keys in prop::collection::vec(0u8..20, 1..200),
        per_chunk in 1usize..9,
        order in prop::collection::vec(any::<prop::sample::Index>(), 0..400),
    ) {
        let partitions = (0..4).map(|i| (Token(i << 62), PartitionId(i as u32 + 1), None)).collect();
        let mut lanes = Lanes::new(&Topology { partitions, ..Topology::default() }, None);
        let row = |(number, key): (usize, &u8)| Row {
            key: vec![b'a' + key].into(),
            value: number.to_string().into_bytes().into(),
            lifetime: None,
        };
        let rows: Vec<Row> = keys.iter().enumerate().map(row).collect();
        let mut chunks = rows.chunks(per_chunk).scan(0, |read, rows| {
            *read += rows.len() as u64;
            Some(Chunk { rows: rows.to_vec(), end: Mark { rows: *read, ..Mark::default() } })
        });
        let (mut running, mut stored, mut end) = (Vec::new(), BTreeMap::new(), 0);
        let mut written = std::collections::BTreeSet::new();
        let mut order = order.into_iter().cycle();
        loop {
            let chunk = chunks.next();
            let more = chunk.is_some();
            if let Some(chunk) = chunk {
                lanes.add(chunk);
            }
            running.extend(std::iter::from_fn(|| lanes.next()));
            if running.is_empty() && !more {
                break;
            }
            if let (false, Some(index)) = (running.is_empty(), order.next()) {
                let batch = running.swap_remove(index.index(running.len()));
                for row in &batch.rows {
                    stored.insert(row.key.clone(), row.value.clone());
                    written.insert(row.value.clone());
                }
                lanes.done(&batch);
            } else if !running.is_empty() {
                let batch = running.remove(0);
                for row in &batch.rows {
                    stored.insert(row.key.clone(), row.value.clone());
                    written.insert(row.value.clone());
                }
                lanes.done(&batch);
            }
            if let Some(mark) = lanes.stored() {
                end = mark.rows;
                prop_assert!(rows[..end as usize].iter().all(|row| written.contains(&row.value)));
            }
        }
        prop_assert_eq!(end, rows.len() as u64);
        let wanted: BTreeMap<_, _> = rows.into_iter().map(|row| (row.key, row.value)).collect();
        prop_assert_eq!(stored, wanted);
    }
}
