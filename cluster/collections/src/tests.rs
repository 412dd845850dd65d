//! Compares the maps with those of the standard library.

use crate::{IndexedMap, SharedMap};
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

#[test]
fn all_versions_agree_with_the_standard_map() {
    let mut state = 1_u64;
    let mut random = |below: u64| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (state >> 33) % below
    };
    let (mut map, mut twin) = (IndexedMap::<u64, u64>::default(), BTreeMap::new());
    let mut versions = vec![(map.clone(), twin.clone())];
    // The tree grows to three levels, shrinks to nothing, and grows again.
    for (steps, insertions_of_ten) in [(6000, 9), (6000, 3), (40_000, 0), (2000, 7)] {
        for step in 0..steps {
            let key = random(3000);
            if random(10) < insertions_of_ten {
                let value = random(500);
                map.insert(key, value);
                twin.insert(key, value);
            } else {
                assert_eq!(map.remove(&key), twin.remove(&key));
            }
            if step % 1000 < 2 {
                versions.push((map.clone(), twin.clone()));
            }
        }
    }
    assert!(
        versions.iter().any(|(map, _)| map.height == 2)
            && versions[1..].iter().any(|(map, _)| map.is_empty())
    );

    for ((old, old_twin), (map, twin)) in versions.iter().zip(&versions[1..]) {
        assert!(map.iter().eq(twin) && map.len() == twin.len());
        for key in (0..20).map(|_| random(3001)) {
            assert_eq!(map.get(&key), twin.get(&key));
            assert!(map.seek(|known| *known < key).take(40).eq(twin.range(key..).take(40)));
            assert_eq!(map.last_where(|known| *known < key), twin.range(..key).next_back());
        }
        let value = random(500);
        let keys: Vec<&u64> = twin.iter().filter(|(_, known)| **known == value).map(|(key, _)| key).collect();
        assert_eq!((map.key_of(value), Vec::from_iter(map.keys_of(value))), (keys.last().copied(), keys));

        let changed: BTreeSet<&u64> =
            old_twin.keys().chain(twin.keys()).filter(|key| old_twin.get(*key) != twin.get(*key)).collect();
        assert_eq!(old.changed_keys(map, u64::eq), Vec::from_iter(changed));
    }
}

#[test]
fn a_comparison_skips_shared_nodes() {
    let before: SharedMap<u32, u32> = (0..50_000).map(|key| (2 * key, 0)).collect();
    let mut after = before.clone();
    after.insert(31, 0);
    after.insert(50_000, 1);
    after.remove(&99_998);

    let compared = Cell::new(0);
    let is_same = |one: &u32, other: &u32| {
        compared.set(compared.get() + 1);
        one == other
    };
    assert_eq!(before.changed_keys(&after, is_same), [&31, &50_000, &99_998]);
    assert!(compared.get() < 200, "{}", compared.get());
}
