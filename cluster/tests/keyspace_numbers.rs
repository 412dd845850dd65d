//! Keyspace numbers at the end of the 22-bit range, and at the end of the wide range.

use trandb_cluster::compression::Compression;
use trandb_cluster::forgotten::Forgotten;
use trandb_cluster::keyspace::{
    KeyKind, KeyspaceSettings, NUMBER_MAX, NewKeyspace, Placement, WIDE_NUMBER_MAX,
};
use trandb_cluster::system::{NodeInfo, SystemApplied, SystemCommand, SystemState};
use trandb_cluster::table::RoutingTable;
use trandb_cluster::version::ClusterVersion;
use trandb_cluster::{ClusterId, EncodedKey, KeyspaceId, NodeId};

type Kind = (Placement, KeyKind, Compression);

const TABLE: Kind = (Placement::Column, KeyKind::Bytes, Compression::None);

fn state(active_version: ClusterVersion, last_keyspace: u32) -> SystemState {
    let node = NodeInfo { instance: Default::default(), addresses: Default::default(), removed: false };
    SystemState {
        cluster_id: Some(ClusterId(1)),
        replication: 1,
        nodes: [(NodeId(1), node)].into(),
        active_version,
        last_keyspace,
        ..SystemState::default()
    }
}

fn create(state: &mut SystemState, (placement, keys, compression): Kind) -> Result<KeyspaceId, String> {
    let (name, settings) = (format!("k{}", state.last_keyspace), KeyspaceSettings::default());
    let new = NewKeyspace { name, placement, keys, compression, bounds: Vec::new(), settings };
    match state.apply(1, SystemCommand::MakeKeyspace(new)) {
        SystemApplied::KeyspaceIs(id) => Ok(id),
        other => Err(format!("{other:?}")),
    }
}

#[test]
fn wide_ids_need_cluster_version_12() {
    let mut state = state(ClusterVersion::V11, NUMBER_MAX - 1);
    assert_eq!(create(&mut state, TABLE), Ok(KeyspaceId::new(NUMBER_MAX, TABLE.0, TABLE.1)));
    assert_eq!(state.keyspace_numbers_left(), 0);
    assert!(create(&mut state, TABLE).is_err_and(|why| why.contains("cluster version 11 are used up")));

    state.active_version = ClusterVersion::V12;
    assert_eq!(state.keyspace_numbers_left(), WIDE_NUMBER_MAX - NUMBER_MAX);
    assert_eq!(create(&mut state, TABLE).map(|id| id.to_string()), Ok("ks4194322".to_owned()));
}

#[test]
fn every_kind_gets_wide_ids_in_ascending_order() {
    let mut state = state(ClusterVersion::V12, NUMBER_MAX);
    let mut previous = KeyspaceId::new(NUMBER_MAX, Placement::Prefix(b'~'), KeyKind::Bytes);
    let separators = (0..=u8::MAX).filter(u8::is_ascii_punctuation).map(Placement::Prefix);
    for placement in [Placement::Hash, Placement::Range, Placement::Column].into_iter().chain(separators) {
        for keys in [KeyKind::Text, KeyKind::Bytes] {
            for compression in [Compression::None, Compression::Lz4] {
                let id = create(&mut state, (placement, keys, compression)).unwrap();
                assert_eq!((id.placement(), id.keys(), id.compression()), (placement, keys, compression));
                assert!(id.number() > previous.number() && !id.is_group());

                let first = EncodedKey::from_parts(id, b"");
                assert!(EncodedKey::from_parts(previous, b"\xff") < first);
                assert_eq!(first.keyspace(), id);
                previous = id;
            }
        }
    }
    let refused = create(&mut state, (Placement::Prefix(200), KeyKind::Text, Compression::None));
    assert!(refused.is_err_and(|why| why.contains("ASCII punctuation")));
}

#[test]
fn a_table_uses_four_numbers_on_average() {
    let mut state = state(ClusterVersion::V12, NUMBER_MAX);
    for _ in 0..1024 {
        create(&mut state, TABLE).unwrap();
    }
    assert!((4000..=4096).contains(&(state.last_keyspace - NUMBER_MAX)), "{}", state.last_keyspace);
}

#[test]
fn only_the_dropped_keyspace_is_forgotten() {
    for dropped in 0..3 {
        let mut state = state(ClusterVersion::V12, NUMBER_MAX - 1);
        let ids = [TABLE; 3].map(|kind| create(&mut state, kind).unwrap());
        let keyspace = ids[dropped];
        let name = RoutingTable::from_state(&state).keyspace_name(keyspace).unwrap().to_owned();
        state.apply(2, SystemCommand::DropKeyspace { name });
        state.apply(3, SystemCommand::ForgetKeyspace { keyspace });

        let (forgotten, table) = (Forgotten::of(&state), RoutingTable::from_state(&state));
        let later = create(&mut state, TABLE).unwrap();
        for id in ids.into_iter().chain([later, KeyspaceId::INTERNAL]) {
            assert_eq!([forgotten.contains(id), table.is_forgotten(id)], [id == keyspace; 2], "{id}");
        }
    }
}

#[test]
fn the_last_wide_id_precedes_the_internal_keyspace() {
    let mut state = state(ClusterVersion::V12, WIDE_NUMBER_MAX - 1);
    let last = create(&mut state, (Placement::Range, KeyKind::Bytes, Compression::None)).unwrap();
    assert_eq!(last.number(), WIDE_NUMBER_MAX);
    assert!(KeyspaceId(last.0 + 1) < KeyspaceId::INTERNAL);
    assert!(create(&mut state, TABLE).is_err_and(|why| why.contains("are used up")));
    assert_eq!(KeyspaceId::INTERNAL.placement(), Placement::Whole);
}
