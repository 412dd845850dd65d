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
