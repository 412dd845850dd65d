//! Fuzzes the input formats, and checks that all encodings of a value agree.

use crate::encoding::{Cell, KeyBuilder, Part, decode_key, decode_row, encode_row};
use bytes::Bytes;
use trandb_sql_types::data_types::{Attribute, Modifier, RangeType, Type, TypeIdentity};
use trandb_sql_types::value::{Value, compare, from_binary, from_text, pack, to_binary, to_text, unpack};

const ROUNDS: usize = 600;

fn samples() -> Vec<(Type, &'static str)> {
    let identity = |id| TypeIdentity { id, array_id: id + 1, schema: 2200, name: format!("t{id}") };
    let named = |name| Type::named(name).expect(name);
    let words = Type::Range(
        RangeType::new(identity(20_000), identity(20_002), Type::Text, Modifier::NONE).interned(),
    );
    let attribute =
        |id, ty| Attribute { id, name: format!("a{id}"), ty, modifier: Modifier::NONE, collation: None };
    let pair = Type::composite(identity(20_004), vec![attribute(1, Type::Int4), attribute(3, words)], 3);
    vec![
        (Type::Inet, "10.1.2.3/12"),
        (Type::Inet, "2001:db8::1:0/100"),
        (Type::Cidr, "10.128/19"),
        (Type::Macaddr, "01:23:45:67:89:ab"),
        (Type::Varbit, "1000000"),
        (Type::Citext, "aAbBä"),
        (Type::PgLsn, "16/B374D848"),
        (Type::PgSnapshot, "10:200:10,14,15"),
        (Type::Money, "($12,345.678)"),
        (Type::Hstore, r#"a=>1, "b\"ä"=>NULL,c\ =>"""#),
        (Type::Ltree, "a.b_ä.c1"),
        (Type::Lquery, "*{,2}.!a%|ä@*{1,}.b"),
        (Type::Ltxtquery, "!(a|ä*)&b@ | (!c%&d)"),
        (Type::Tid, "(10,23)"),
        (Type::Point, "(1.5,-2e3)"),
        (named("int4range"), "(-1,20]"),
        (named("nummultirange"), "{(,1],[2.0,3),empty}"),
        (words, r#"["a ""b",c\,)"#),
        (pair, r#"(1,"[a,b)")"#),
        (pair.array().expect("has one"), r#"{"(1,)",NULL,\(\,empty\)}"#),
    ]
}

fn mutated(original: &[u8], seed: &mut u64) -> Vec<u8> {
    let mut below = |end: usize| {
        *seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (*seed >> 33) as usize % end
    };
    let mut bytes = original.to_vec();
    for _ in 0..below(4) {
        let (at, byte) = (below(bytes.len()), original[below(original.len())]);
        match below(3) {
            0 => bytes.insert(at, byte),
            1 => bytes[at] = byte,
            _ => drop(bytes.remove(at)),
        }
    }
    bytes
}

fn binary(value: &Value, ty: Type) -> Vec<u8> {
    let mut bytes = Vec::new();
    to_binary(value, ty, &mut bytes).expect("has a binary format");
    bytes
}

fn key(value: &Value, ty: Type) -> Bytes {
    let (mut builder, part) = (KeyBuilder::default(), Part::bytewise(ty));
    builder.push(&Value::Null, part);
    builder.push(value, part);
    let key = builder.finish();
    assert!(decode_key(&key, &[part; 2]).expect("is a key").1.is_empty());
    key
}

fn assert_round_trips(value: &Value, ty: Type) {
    assert_eq!(&from_text(&to_text(value, ty), ty).expect("is valid"), value);
    assert_eq!(&from_binary(binary(value, ty).into(), ty).expect("is valid"), value);

    let mut packed = Vec::new();
    pack(std::slice::from_ref(value), &mut packed);
    assert_eq!(&unpack(&mut &packed[..]).expect("is valid")[0], value);

    let remote: Type = rmp_serde::from_slice(&rmp_serde::to_vec(&ty).expect("is sent")).expect("is received");
    let (row, mut read) =
        (encode_row([Cell { id: 1, ty, value, writes_null: false }], &[]).expect("is stored"), [Value::Null]);
    decode_row(row, &mut read, |_| Some((0, remote))).expect("is valid");
    assert_eq!(&read[0], value);
}

#[test]
fn accepted_text_survives_every_encoding_and_sorts_like_its_key() {
    let mut seed = 1;
    for (ty, text) in samples() {
        let mut previous = from_text(text, ty).expect(text);
        for _ in 0..ROUNDS {
            let Ok(value) = from_text(&String::from_utf8_lossy(&mutated(text.as_bytes(), &mut seed)), ty)
            else {
                continue;
            };
            assert_round_trips(&value, ty);
            assert_eq!(
                key(&value, ty).cmp(&key(&previous, ty)),
                compare(&value, &previous),
                "{value:?} {previous:?}"
            );
            previous = value;
        }
    }
}

#[test]
fn damaged_binary_input_does_not_panic() {
    let mut seed = 1;
    for (ty, text) in samples() {
        let bytes = binary(&from_text(text, ty).expect(text), ty);
        for _ in 0..ROUNDS {
            drop(from_binary(mutated(&bytes, &mut seed).into(), ty).map(|value| to_text(&value, ty)));
        }
    }
}

#[test]
fn outdated_composite_definition_does_not_drop_a_new_attribute() {
    let version = |ids: &[u32], last_id| {
        let identity = TypeIdentity { id: 20_010, array_id: 20_011, schema: 2200, name: "t".to_owned() };
        let attribute = |&id| Attribute {
            id,
            name: format!("a{id}"),
            ty: Type::Int4,
            modifier: Modifier::NONE,
            collation: None,
        };
        Type::composite(identity, ids.iter().map(attribute).collect(), last_id)
    };
    let (ty, value) = (version(&[1, 2], 2), &Value::Record([Value::Int(1), Value::Int(2)].into()));
    let row = encode_row([Cell { id: 1, ty, value, writes_null: false }], &[]).expect("is stored");
    let read_as = |ty| decode_row(row.clone(), &mut [Value::Null], |_| Some((0, ty)));

    assert_eq!(read_as(version(&[1], 1)).expect_err("is outdated").state(), "40001");
    assert!(read_as(version(&[1], 2)).is_ok());
}
