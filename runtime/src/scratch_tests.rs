use super::*;

#[tokio::test]
async fn what_is_written_comes_back_and_is_found_nowhere() {
    let home = tempfile::tempdir().unwrap();
    let scratch = Scratch::new(home.path().to_owned(), 1000, 0, Random::seeded(1));
    let mut file = scratch.file();
    let first = file.write(b"first".to_vec()).await.unwrap();
    let second = file.write(vec![7; 900]).await.unwrap();
    assert_eq!(file.read(second).await.unwrap(), [7; 900]);
    assert_eq!(file.read(first).await.unwrap(), b"first");
    assert_eq!(std::fs::read_dir(home.path()).unwrap().count(), 0, "it has no name");

    let mut other = scratch.file();
    assert!(matches!(other.write(vec![0; 96]).await, Err(ScratchError::Full(905))));
    drop(file);
    other.write(vec![0; 96]).await.unwrap();
    // The other one's room is free again, and nothing else was counted.
    assert_eq!(scratch.used.load(Ordering::Relaxed), 96);
}
