use super::*;
use trandb_cluster::KeyspaceId;

fn key(text: &str) -> EncodedKey {
    EncodedKey::from_parts(KeyspaceId::DEFAULT, text.as_bytes())
}

fn round(subscriptions: &mut Subscriptions, upto: u64, writes: &[(&str, u64, usize)]) {
    subscriptions.begin_round();
    subscriptions.set_target(Timestamp(upto), false);
    for &(name, at, bytes) in writes {
        let value = Some(vec![0; bytes].into());
        subscriptions.add(&KeyVersion { key: key(name), timestamp: Timestamp(at), value, expires: None });
    }
    subscriptions.end_round();
}

/// The timestamps that are buffered for a feed.
fn buffered(subscriptions: &Subscriptions, prefix: &str, from: u64, upto: u64) -> Option<Vec<u64>> {
    let from = FeedPosition::after(Timestamp(from));
    let mut window = subscriptions.window(&key(prefix), &from, Timestamp(upto), usize::MAX)?;
    Some(window.take_page(usize::MAX).iter().map(|version| version.timestamp.0).collect())
}

#[test]
fn a_write_wakes_exactly_the_feeds_of_its_prefixes() {
    let (mut subscriptions, prefixes) = (Subscriptions::default(), ["", "a", "aa", "ab", "abb", "abcd", "b"]);
    assert!(subscriptions.subscribe(&prefixes.map(key), Timestamp(10)));
    let ticket = subscriptions.ticket();
    let waits = prefixes.map(|prefix| subscriptions.wait(&[key(prefix)], Timestamp(10), ticket, false));
    round(&mut subscriptions, 20, &[("abc", 15, 1)]);

    let is_woken =
        |wait| matches!(wait, Wait::Change(receivers) if receivers[0].has_changed().expect("is subscribed"));
    assert_eq!(waits.map(is_woken), [true, true, false, true, false, false, false]);
    assert_eq!(buffered(&subscriptions, "ab", 10, 20), Some(vec![15]));
    assert_eq!(buffered(&subscriptions, "ab", 9, 20), None);
    assert_eq!(buffered(&subscriptions, "ab", 10, 21), None);
}

#[test]
fn a_burst_beyond_the_buffer_sets_back_only_its_own_feeds() {
    let mut subscriptions = Subscriptions::default();
    subscriptions.subscribe(&["a", "b"].map(key), Timestamp(10));
    round(&mut subscriptions, 20, &[("a1", 11, BYTES_MAX / 2), ("a2", 12, BYTES_MAX / 2), ("b", 13, 1)]);
    assert!(subscriptions.bytes < 1000);
    assert_eq!(buffered(&subscriptions, "a", 10, 20), None);
    assert_eq!(buffered(&subscriptions, "b", 10, 20), Some(vec![13]));

    round(&mut subscriptions, 30, &[("a3", 21, 1)]);
    assert_eq!(buffered(&subscriptions, "a", 20, 30), Some(vec![21]));
}

#[test]
fn a_round_that_began_before_a_request_does_not_serve_it() {
    let mut subscriptions = Subscriptions::default();
    subscriptions.subscribe(&[key("a")], Timestamp(10));
    round(&mut subscriptions, 20, &[("a", 15, 1)]);
    let ticket = subscriptions.ticket();
    assert_eq!(subscriptions.readable_upto(Timestamp(10), ticket), Some(Timestamp(10)));
    assert_eq!(subscriptions.readable_upto(Timestamp(21), ticket), None);

    round(&mut subscriptions, 30, &[]);
    assert_eq!(subscriptions.readable_upto(Timestamp(10), ticket), Some(Timestamp(30)));
}
