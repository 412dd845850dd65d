//! Flips the bytes of a small database one at a time. The result must be the last meta, an earlier one, or an error.
//!
//! A node detects an earlier meta that its log or its runs no longer support.

use super::tests::{P, copy, flipped_copies, large, open};
use super::{Engine, EngineError};
use bytes::Bytes;
use std::path::Path;

fn meta_in(dir: &Path) -> Result<Option<Bytes>, EngineError> {
    open(dir)?.meta(P)
}

fn flip_each(stride: usize) {
    let (dir, metas) = (tempfile::tempdir().expect("a directory"), [500, 9000, 700, 5000].map(large));
    let engine = open(dir.path()).expect("opens");
    metas.iter().for_each(|meta| engine.commit(P, meta).expect("commits"));
    // Copied while open, as a killed process would leave it.
    let dir = copy(dir.path());
    assert_eq!(meta_in(copy(dir.path()).path()).expect("opens").as_ref(), metas.last());

    let (mut without, mut older, mut refused) = (0, 0, 0);
    flipped_copies(dir.path(), stride, |rotten, place| match meta_in(rotten) {
        Err(_) => refused += 1,
        Ok(meta) if meta.as_ref() == metas.last() => without += 1,
        Ok(meta) if meta.as_ref().is_none_or(|meta| metas.contains(meta)) => older += 1,
        Ok(_) => panic!("{place}: a meta that was never committed"),
    });
    println!("{without} flips without effect, {older} gave an older meta, {refused} were refused");
    assert!(older + refused > without, "{without}, {older}, {refused}");
}

#[test]
fn flipped_bytes_never_give_another_meta() {
    flip_each(499);
}

#[test]
#[ignore = "long/components: takes minutes"]
fn no_flipped_byte_gives_another_meta() {
    flip_each(1);
}
