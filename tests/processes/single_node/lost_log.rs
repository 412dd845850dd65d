//! A node whose log has lost its end does not start without the writes that it acknowledged.

use crate::harness::Cluster;
use std::fs;

#[test]
fn a_missing_or_shortened_last_segment_is_reported_as_damage() {
    let mut cluster = Cluster::single(&["--partitions", "1"]);
    let client = cluster.client();
    // Writes more data than one segment holds.
    let mut noise = vec![0_u8; 4_000_000];
    rand::fill(&mut noise[..]);
    for key in 0..5 {
        client.put(format!("k{key}"), noise.clone()).expect("is written");
    }
    client.put("last", "acknowledged").expect("is written");
    let node = &mut cluster.nodes[0];
    node.kill9();

    let files =
        fs::read_dir(node.data_dir().join("wal")).expect("a log").map(|entry| entry.expect("is read").path());
    let last = files.filter(|path| path.extension().is_some_and(|it| it == "wal")).max().expect("a segment");
    let whole = fs::read(&last).expect("is read");
    for (kept, why) in [(Some(64), "the segment was truncated"), (None, " missing")] {
        match kept {
            Some(bytes) => fs::write(&last, &whole[..bytes]).expect("is ours"),
            None => fs::remove_file(&last).expect("is ours"),
        }
        node.restart_with(&[]);
        assert_eq!(node.wait_exit(), Some(65), "{}", node.log());
        assert!(node.log().contains(why), "{}", node.log());
    }

    fs::write(&last, whole).expect("is ours");
    node.restart();
    assert_eq!(node.client().get("last").expect("is read").expect("is there").value, "acknowledged");
}

#[test]
fn after_an_orderly_stop_damage_to_the_last_write_is_reported() {
    const VALUE: &[u8] = b"the last acknowledged value";
    let mut cluster = Cluster::single(&["--partitions", "1"]);
    cluster.client().put("last", VALUE).expect("is written");
    let node = &mut cluster.nodes[0];
    node.sigterm();
    assert_eq!(node.wait_exit(), Some(0), "{}", node.log());

    // The last batch with records may follow that of the value, so both are damaged in turn.
    let segment = node.data_dir().join("wal/0000000000000001.wal");
    let whole = fs::read(&segment).expect("is read");
    let value = whole.windows(VALUE.len()).rposition(|found| found == VALUE).expect("is in the log");
    let has_records = |batch: &[u8]| batch.starts_with(b"tbat") && batch[20..24] != [0; 4];
    let last_batch = 64 * whole.chunks(64).rposition(has_records).expect("a batch");
    for at in [value, last_batch] {
        let mut damaged = whole.clone();
        damaged[at] ^= 1;
        fs::write(&segment, damaged).expect("is ours");
        node.restart_with(&[]);
        assert_eq!(node.wait_exit(), Some(65), "{}", node.log());
    }

    fs::write(&segment, whole).expect("is ours");
    node.restart();
    assert_eq!(node.client().get("last").expect("is read").expect("is there").value, VALUE);
}
