use super::*;

#[test]
fn free_space_checks() {
    let home = tempfile::tempdir().unwrap();
    assert!(has_free_space(home.path(), 1));
    assert!(!has_free_space(home.path(), u64::MAX));
    assert!(lacks_free_space(home.path(), u64::MAX));
    assert!(!lacks_free_space(home.path(), 1));
    let nothing = home.path().join("nothing");
    assert!(!has_free_space(&nothing, 1) && !lacks_free_space(&nothing, u64::MAX));
}

#[test]
fn file_operations_and_exclusive_locks() {
    let home = tempfile::tempdir().unwrap();
    let disk = RealDisk;
    let dir = home.path().join("a/b");
    disk.create_dir_all(&dir).unwrap();
    disk.create_dir_all(&dir).unwrap();

    let file = disk.create(&dir.join("two")).unwrap();
    file.allocate(8192).unwrap();
    assert_eq!(file.len().unwrap(), 8192);
    file.write_at(b"hello", 8190).unwrap();
    file.sync_data().unwrap();
    file.sync_all().unwrap();
    let mut read = [0; 5];
    disk.open(&dir.join("two")).unwrap().read_at(&mut read, 8190).unwrap();
    assert_eq!(&read, b"hello");
    assert_eq!(file.read_at(&mut read, 8191).unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
    assert_eq!(
        disk.create(&dir.join("two")).err().map(|error| error.kind()),
        Some(io::ErrorKind::AlreadyExists)
    );

    disk.rename(&dir.join("two"), &dir.join("one")).unwrap();
    disk.create(&dir.join("three")).unwrap();
    disk.sync_dir(&dir).unwrap();
    assert_eq!(disk.read_dir(&dir).unwrap(), [dir.join("one"), dir.join("three")]);
    disk.remove(&dir.join("three")).unwrap();
    assert!(!disk.exists(&dir.join("three")).unwrap());

    let held = disk.lock(&dir.join("LOCK")).unwrap();
    let refused = disk.lock(&dir.join("LOCK")).err().map(|error| error.kind());
    assert_eq!(refused, Some(io::ErrorKind::WouldBlock));
    drop(held);
    disk.lock(&dir.join("LOCK")).unwrap();
}
