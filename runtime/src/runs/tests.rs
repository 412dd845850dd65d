//! Runs on each engine and tier, plain and encrypted.

use super::*;
use crate::datadir::{DataDir, raise_format};
use crate::engine::{Engine, MemoryEngine, Tables};
use crate::random::Random;
use std::path::Path;
use trandb_cluster::run::{self, Access, Entry};
use trandb_cluster::span::Span;
use trandb_cluster::version::ClusterVersion;
use trandb_cluster::{EncodedKey, InstanceId, KeyspaceId, Timestamp};

const KEYS: u32 = 3000;

fn key(number: u32) -> EncodedKey {
    EncodedKey::from_parts(KeyspaceId::DEFAULT, format!("key{number:06}").as_bytes())
}

/// One is larger than a block and than sled's entries.
fn value(number: u32) -> Vec<u8> {
    format!("secret {number} ").repeat(if number == 7 { 30_000 } else { 8 }).into_bytes()
}

fn store_on(warm: Arc<dyn RunStorage>, cold: Option<&Path>, is_encrypted: bool) -> Arc<RunStore> {
    let cold = cold.map(|dir| {
        let data = DataDir::open(&dir.join("data"), || 1).unwrap();
        raise_format(data.path(), ClusterVersion::V8).unwrap();
        ColdTier::open(data.path(), dir, InstanceId(1), None, Random::seeded(1)).unwrap()
    });
    let cipher = is_encrypted.then(|| Arc::new(Cipher::temporary(&Random::seeded(1))));
    Arc::new(
        RunStore::open(RunStoreOptions {
            warm,
            cold,
            cipher,
            cache_bytes: 1 << 20,
            threads: Threads::Inline(None),
        })
        .unwrap(),
    )
}

fn write(store: &Arc<RunStore>, tier: Tier, keys: u32) -> (RunInfo, StoredRun) {
    let mut output = store.create(tier);
    for number in 0..keys {
        let (key, value) = (key(number), value(number));
        output.builder.add(Entry {
            key: key.as_bytes(),
            timestamp: Timestamp(5),
            value: Some(&value),
            expires: None,
        });
        output.write().unwrap();
    }
    output.finish().unwrap().unwrap()
}

fn get(run: &StoredRun, number: u32) -> Result<Option<Vec<u8>>, RunError> {
    let found =
        run::get(std::slice::from_ref(run.run()), key(number).as_bytes(), Timestamp::MAX, Access::Request)?;
    Ok(found.and_then(|found| found.value).map(Vec::from))
}

fn assert_complete(run: &StoredRun) {
    (0..KEYS).for_each(|number| assert_eq!(get(run, number), Ok(Some(value(number)))));
    assert_eq!(get(run, KEYS), Ok(None));
}

#[test]
fn runs_are_read_copied_and_deleted_on_every_engine_and_tier() {
    let dir = tempfile::tempdir().unwrap();
    let storages: [Arc<dyn RunStorage>; 2] =
        [Arc::new(Tables::new(dir.path().join("warm"))), MemoryEngine::new().runs()];
    for (warm, is_encrypted) in storages.iter().flat_map(|warm| [(warm, false), (warm, true)]) {
        let store = store_on(warm.clone(), Some(&dir.path().join("cold")), is_encrypted);
        let ((warm_info, warm), (cold_info, cold)) =
            (write(&store, Tier::Warm, KEYS), write(&store, Tier::Cold, KEYS));
        assert!(
            cold_info.stored_bytes < warm_info.stored_bytes
                && warm_info.stored_bytes < warm_info.summary.bytes / 2
        );
        let mut copy = store.copy(cold_info.summary);
        assert!(copy.append(&cold.encoded_block(1).unwrap()).is_err(), "a block in the wrong place");
        while let Some(number) = copy.next_block() {
            copy.append(&cold.encoded_block(number).unwrap()).unwrap();
        }
        let (_, copied) = copy.finish().unwrap();
        [&warm, &cold, &copied].into_iter().for_each(assert_complete);

        let reader = warm.run().clone();
        cold.keep();
        drop((warm, cold, copied));
        store.delete_garbage().unwrap();
        assert_eq!(store.list().unwrap(), [(Tier::Warm, warm_info.id), (Tier::Cold, cold_info.id)]);
        drop(reader);
        assert_complete(&store.open_run(&cold_info, None).unwrap());
        assert!(!store.discard_unlisted(&[RunInfo { id: 1000, ..warm_info }]).unwrap());
        store.delete_garbage().unwrap();
        assert_eq!(store.list().unwrap(), [(Tier::Cold, cold_info.id)], "a listed run is missing");
        assert!(store.discard_unlisted(&[]).unwrap());
        store.delete_garbage().unwrap();
        assert_eq!(store.list().unwrap(), []);
    }
}

#[test]
fn the_blocks_of_a_deleted_run_leave_the_cache() {
    let dir = tempfile::tempdir().unwrap();
    let store = store_on(Arc::new(Tables::new(dir.path().into())), None, false);
    let keys = 1000;
    let (_, kept) = write(&store, Tier::Warm, keys);
    // The cache has fewer blocks than the deleted run, and then more.
    for step in [500, 10] {
        let read = |run: &StoredRun| {
            (100..keys).step_by(step).for_each(|number| assert!(get(run, number).unwrap().is_some()))
        };
        read(&kept);
        let (blocks, (_, deleted)) = (store.cache.len(), write(&store, Tier::Warm, keys));
        read(&deleted);
        assert!(store.cache.len() > blocks);

        drop(deleted);
        assert_eq!(store.cache.len(), blocks);
    }
}

#[test]
fn a_shared_file_is_deleted_with_its_last_run_also_across_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let open = || store_on(Arc::new(Tables::new(dir.path().into())), None, true);
    let files = |store: &RunStore| store.delete_garbage().and_then(|()| store.list()).unwrap().len();
    let slice = Slice::new(&Span::default(), BTreeSet::new(), Timestamp(5));

    let store = open();
    let (info, source) = write(&store, Tier::Warm, KEYS);
    let mut infos = [info.sliced(info.summary.bytes); 3];
    let [first, second, abandoned] = infos.each_mut().map(|info| store.share(info, &slice).unwrap());
    first.keep();
    second.keep();
    drop((source, abandoned, first, second));
    assert_eq!(files(&store), 1);

    let store = open();
    store.discard_unlisted(&infos[..2]).unwrap();
    for (info, left) in infos.iter().zip([1, 0]) {
        let run = store.open_run(info, Some(&slice)).unwrap();
        assert_complete(&run);
        run.retire();
        drop(run);
        assert_eq!(files(&store), left);
    }
}

#[test]
fn an_encrypted_run_shows_no_key_or_value() {
    for is_encrypted in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let _run =
            write(&store_on(Arc::new(Tables::new(dir.path().into())), None, is_encrypted), Tier::Warm, KEYS);
        let bytes = std::fs::read(dir.path().join("00000001.run")).unwrap();
        for text in [&b"secret"[..], b"key00"] {
            assert_eq!(bytes.windows(text.len()).any(|window| window == text), !is_encrypted);
        }
    }
}

#[test]
fn a_damaged_file_gives_an_error_or_the_right_value() {
    let dir = tempfile::tempdir().unwrap();
    let open = || store_on(Arc::new(Tables::new(dir.path().into())), None, false);
    let (info, _) = write(&open(), Tier::Warm, 200);
    let path = dir.path().join("00000001.run");
    let whole = std::fs::read(&path).unwrap();
    let flipped = (0..whole.len()).step_by(7).map(|at| {
        let mut bytes = whole.clone();
        bytes[at] ^= 1 << (at % 8);
        bytes
    });
    let mut errors = 0;
    for bytes in flipped.chain((0..whole.len()).step_by(501).map(|length| whole[..length].to_vec())) {
        std::fs::write(&path, bytes).unwrap();
        let run = open().open_run(&info, None);
        for number in [0, 100, 199] {
            match run.clone().and_then(|run| get(&run, number)) {
                Ok(found) => assert_eq!(found, Some(value(number))),
                Err(error) => {
                    assert!(error.is_damage, "{error}");
                    errors += 1;
                }
            }
        }
    }
    assert!(errors > 100, "{errors}");
    std::fs::remove_file(&path).unwrap();
    assert!(open().open_run(&info, None).unwrap_err().is_damage);
}
