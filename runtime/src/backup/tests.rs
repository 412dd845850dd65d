use super::*;
use crate::random::Random;
use proptest::prelude::*;
use std::path::Path;
use trandb_cluster::backup::{Manifest, RecordBuilder};
use trandb_cluster::history::KeyVersion;
use trandb_cluster::jobs::{Destination, RestorePoint};
use trandb_cluster::{ClusterId, EncodedKey, ErrorCode, KeyspaceId, Timestamp};

const KEY: &str = "0123456789abcdef0123456789abcdef";

proptest! {
    #[test]
    fn every_change_of_a_file_is_detected(
        contents in prop::collection::vec(any::<u8>(), 0..200),
        is_encrypted: bool,
        place: prop::sample::Index,
        flip in 1u8..,
    ) {
        let key = is_encrypted.then_some(KEY);
        let mut file = envelope::seal("a", &contents, (envelope::FORMAT, 1), key.map(|key| (key, [7; 16]))).unwrap();
        prop_assert_eq!(envelope::open("a", &file, key).unwrap(), contents);
        prop_assert!(envelope::open("b", &file, key).is_err());
        prop_assert!(envelope::open("a", &file, Some(&KEY[1..])).is_err());

        let place = place.index(file.len());
        prop_assert_eq!(envelope::open("a", &file[..place], key).unwrap_err(), envelope::Unopened::Altered);
        file[place] ^= flip;
        prop_assert_eq!(envelope::open("a", &file, key).unwrap_err(), envelope::Unopened::Altered);
    }

    #[test]
    fn url_normalization_is_idempotent(url in "(s3://|file://|/)?[a-c/.?&=@]{0,12}(region=a)?") {
        if let Ok(normal) = normalize_url(&url) {
            prop_assert_eq!(normalize_url(&normal), Ok(normal));
        }
    }
}

async fn open(directory: &Path) -> Repository {
    let destination =
        Destination { url: directory.to_str().unwrap().to_owned(), key: None, credentials: None };
    Repository::open(&destination, true, &Random::from_entropy()).await.unwrap()
}

/// Writes the data of a backup that ends at this millisecond, and returns its manifest.
async fn backup(repository: &Repository, millis: u64, is_full: bool) -> Manifest {
    let previous = repository.prepare(ClusterId::default()).await.unwrap().previous.map(Result::unwrap);
    let (number, upto) = (previous.as_ref().map_or(1, |it| it.number + 1), Timestamp::from_millis(millis));
    let previous = previous.filter(|_| !is_full);
    let key = EncodedKey::from_parts(KeyspaceId::DEFAULT, b"k");
    let record =
        RecordBuilder::default().record(KeyVersion { key, timestamp: upto, value: None, expires: None });
    Manifest {
        number,
        base: previous.as_ref().map_or(number, |it| it.base),
        base_at: previous.as_ref().map_or(upto, |it| it.base_at),
        cluster: ClusterId::default(),
        cluster_version: 4,
        since: previous.as_ref().map(|it| it.upto),
        upto,
        metadata: previous.is_none().then(Default::default),
        changes: Vec::new(),
        journal_next: 0,
        files: vec![repository.write_data(number, vec![record]).await.unwrap()],
        origin: None,
        settings: None,
    }
}

/// Chains 1-2 (10 to 20), 3-4 (20 to 30) and, after a gap, 5-6 (40 to 50).
async fn three_chains(directory: &Path) -> Repository {
    let repository = open(directory).await;
    for (millis, is_full) in [(10, true), (20, false), (20, true), (30, false), (40, true), (50, false)] {
        repository.commit(&backup(&repository, millis, is_full).await).await.unwrap();
    }
    repository
}

async fn chain(repository: &Repository, millis: u64) -> Option<Vec<u64>> {
    let (chain, _) =
        repository.chain_for(RestorePoint::At(Timestamp::from_millis(millis))).await.ok()?.unwrap();
    for file in chain.iter().flat_map(|manifest| &manifest.files) {
        repository.read_data(file).await.unwrap().unwrap();
    }
    Some(chain.iter().map(|manifest| manifest.number).collect())
}

#[tokio::test]
async fn a_moment_is_restored_only_from_a_chain_that_covers_it() {
    let directory = tempfile::tempdir().unwrap();
    let repository = three_chains(directory.path()).await;
    for (millis, expected) in [
        (9, None),
        (10, Some(vec![1])),
        (20, Some(vec![1, 2])),
        (21, Some(vec![3, 4])),
        (35, None),
        (40, Some(vec![5])),
        (50, Some(vec![5, 6])),
        (51, None),
    ] {
        assert_eq!(chain(&repository, millis).await, expected, "{millis}");
    }
}

#[tokio::test]
async fn pruning_keeps_every_retained_moment_and_the_files_of_a_running_backup() {
    for keep_from in (5..60).step_by(5) {
        let directory = tempfile::tempdir().unwrap();
        let repository = three_chains(directory.path()).await;
        let running = backup(&repository, 60, false).await;
        std::fs::write(directory.path().join("data/notes"), "unrelated").unwrap();
        let mut covered = Vec::new();
        for millis in (keep_from.min(50)..=50).step_by(5) {
            covered.extend(chain(&repository, millis).await.map(|_| millis));
        }

        let pruned =
            repository.prune(Timestamp::from_millis(keep_from), &|_| ()).await.unwrap().deleted as u64;
        assert_eq!(
            pruned,
            [0, 2, 4][usize::from(keep_from > 20) + usize::from(keep_from > 30)],
            "{keep_from}"
        );
        repository.commit(&running).await.unwrap();
        for millis in covered.into_iter().chain([60]) {
            assert!(chain(&repository, millis).await.is_some(), "{millis} after keeping from {keep_from}");
        }
        assert_eq!(std::fs::read_dir(directory.path().join("data")).unwrap().count() as u64, 8 - pruned);
    }
}

#[tokio::test]
async fn of_two_concurrent_backups_one_fails_and_its_files_are_pruned() {
    let directory = tempfile::tempdir().unwrap();
    let repository = open(directory.path()).await;
    let (winner, loser) = (backup(&repository, 10, true).await, backup(&repository, 11, true).await);
    let marker = std::fs::read(directory.path().join("latest")).unwrap();
    repository.commit(&winner).await.unwrap();
    // As if the winner had been interrupted before it updated the marker.
    std::fs::write(directory.path().join("latest"), marker).unwrap();

    assert_eq!(repository.commit(&loser).await.unwrap_err().code, ErrorCode::Conflict);
    repository.prune(Timestamp::from_millis(100), &|_| ()).await.unwrap();
    assert_eq!(chain(&repository, 10).await, Some(vec![1]));
    assert!(repository.read_data(&loser.files[0]).await.unwrap().is_err());
}
