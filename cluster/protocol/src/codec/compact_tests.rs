//! Compares the compact decoder with rmp-serde.

use super::{DecodeError, compact};
use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt::Debug;

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Id(u32);

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Sample {
    Unit,
    Id(Option<Id>),
    Tuple(i64, u128, Bytes),
    Struct {
        name: String,
        #[serde(default)]
        digest: [u8; 2],
        map: BTreeMap<u8, bool>,
    },
    List(Vec<Self>),
}

/// Returns whether both decoders accept the message.
fn compare<T: DeserializeOwned + Debug + PartialEq>(bytes: &[u8]) -> bool {
    match (compact::decode_from::<T>(bytes), rmp_serde::from_slice::<T>(bytes)) {
        (Err(_), Err(DecodeError::Utf8Error(_))) => false,
        (ours, theirs) => {
            let (ours, theirs) = (ours.map_err(|it| it.to_string()), theirs.map_err(|it| it.to_string()));
            assert_eq!(ours, theirs, "{bytes:x?}");
            ours.is_ok()
        }
    }
}

#[test]
fn agrees_on_every_truncation_and_every_changed_byte() {
    let sample = Sample::List(vec![
        Sample::Unit,
        Sample::Id(Some(Id(70_000))),
        Sample::Id(None),
        Sample::Tuple(-200, 1 << 100, Bytes::from_static(b"\xff\0")),
        Sample::Struct { name: "n".to_owned(), digest: [1, 200], map: [(3, true)].into() },
    ]);
    for bytes in [rmp_serde::to_vec(&sample), rmp_serde::to_vec_named(&sample)] {
        let bytes = bytes.expect("encodes");
        assert!(compare::<Sample>(&bytes));
        for at in 0..bytes.len() {
            compare::<Sample>(&bytes[..at]);
            let mut changed = bytes.clone();
            for byte in 0..=u8::MAX {
                changed[at] = byte;
                compare::<Sample>(&changed);
            }
        }
    }
}

#[test]
fn reads_a_byte_string_as_a_sequence_of_integers() {
    let bytes = b"\xc4\x03\x01\xc0\xff";
    assert!(compare::<Vec<u8>>(bytes) && compare::<[u8; 2]>(bytes));
    assert!(!compare::<Vec<Option<u8>>>(bytes) && !compare::<Vec<Id>>(bytes));
}

#[test]
fn reads_flattened_fields() {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Inner {
        id: Option<Id>,
        key: Bytes,
    }
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Outer {
        #[serde(flatten)]
        inner: Inner,
        count: u8,
    }
    let outer = Outer { inner: Inner { id: Some(Id(1)), key: Bytes::from_static(b"\xff") }, count: 2 };
    assert!(compare::<Outer>(&rmp_serde::to_vec_named(&outer).expect("encodes")));
}

#[test]
fn limits_the_depth_of_an_unknown_field() {
    #[derive(Debug, PartialEq, Deserialize)]
    struct Empty {}
    let nested = |depth| [&b"\x81\xa1x"[..], &vec![0x91; depth], b"\xc0"].concat();
    let check = move || assert!(compare::<Empty>(&nested(1022)) && !compare::<Empty>(&nested(1023)));
    let builder = std::thread::Builder::new().stack_size(32 << 20);
    std::thread::scope(|scope| builder.spawn_scoped(scope, check).expect("starts").join()).expect("passes");
}

#[test]
fn limits_the_depth_of_a_recursive_enum() {
    #[derive(Debug, PartialEq, Deserialize)]
    enum Chain {
        End,
        Link(Box<Chain>),
    }
    let nested = |depth| [&b"\x81\xa4Link".repeat(depth)[..], b"\xa3End"].concat();
    assert!(compare::<Chain>(&nested(100)));
    assert!(matches!(compact::decode_from::<Chain>(&nested(1 << 20)), Err(DecodeError::DepthLimitExceeded)));
}
