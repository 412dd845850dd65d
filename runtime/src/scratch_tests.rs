use super::*;

#[tokio::test]
async fn records_round_trip_through_an_unlinked_file() {
    let home = tempfile::tempdir().unwrap();
    let scratch = Scratch::new(home.path().to_owned(), 1000, 0, Random::seeded(1));
    let mut file = scratch.file(None);
    let first = file.write(b"first".to_vec()).await.unwrap();
    let second = file.write(vec![7; 900]).await.unwrap();
    assert_eq!(file.read(second).await.unwrap(), [7; 900]);
    assert_eq!(file.read(first).await.unwrap(), b"first");
    assert_eq!(std::fs::read_dir(home.path()).unwrap().count(), 0, "it has no name");

    let mut other = scratch.file(None);
    assert!(matches!(other.write(vec![0; 96]).await, Err(ScratchError::Full(1000))));
    drop(file);
    other.write(vec![0; 96]).await.unwrap();
    // The dropped file's space was released, and the failed write was not counted.
    assert_eq!(scratch.usage()[&None], Usage { bytes: 96, files: 1 });
}

#[test]
fn a_user_leaves_bytes_and_files_for_the_others() {
    let home = tempfile::tempdir().unwrap();
    for (step, taken) in [(Usage { bytes: 100, files: 0 }, 150), (Usage { bytes: 1, files: 1 }, 3840)] {
        let scratch = Scratch::new(home.path().to_owned(), 16_000, 0, Random::seeded(1));
        let take_all = |user| std::iter::from_fn(|| scratch.take(user, step).ok()).count();
        assert_eq!(take_all(Some(1)), taken);
        assert!(matches!(scratch.take(Some(1), step), Err(ScratchError::Share)));
        assert_eq!(take_all(Some(2)), taken / 16);
        assert!(take_all(None) > 0);
        assert!(matches!(scratch.take(None, step), Err(ScratchError::Full(_) | ScratchError::TooMany)));
    }
}

#[tokio::test]
async fn only_large_amounts_are_synced_and_their_space_is_freed() {
    let home = tempfile::tempdir().unwrap();
    let scratch = Scratch::new(home.path().to_owned(), u64::MAX, 0, Random::seeded(1));
    let (mut file, block) = (scratch.file(None), vec![7; SYNC_STEP as usize]);
    let mut places = Vec::new();
    while file.used < CACHED_BYTES_MAX + 3 * SYNC_STEP {
        places.push(file.write(block.clone()).await.unwrap());
        assert_eq!(file.synced, if file.used > CACHED_BYTES_MAX { file.used } else { 0 });
    }
    assert!(file.read(places[0]).await.unwrap() == block);

    let handle = file.sealed.lock().unwrap().file.clone().unwrap();
    drop(file);
    scratch.reclaim.run(|| Ok(())).await.unwrap();
    assert_eq!(handle.metadata().unwrap().len(), 0);
}
