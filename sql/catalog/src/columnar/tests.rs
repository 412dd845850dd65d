use super::{Batch, BatchKey, batches_of, column};
use crate::definitions::TimeSpan;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::value::{Value, from_text};

fn random(state: &mut u64) -> usize {
    *state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
    (*state >> 33) as usize
}

#[test]
fn floats_keep_their_bits() {
    for special in [0x7ff0_0000_0000_0002, 0xfff8_0000_0000_0001, 1 << 63, 1, f64::MAX.to_bits()] {
        let bits: Vec<u64> = (0..500)
            .map(|at| if at % 97 == 3 { special } else { (f64::from(at) * 0.01).to_bits() })
            .collect();
        let values: Vec<Value> = bits.iter().map(|bits| Value::Float(f64::from_bits(*bits))).collect();
        let encoded = column::encode(values.iter().collect(), Type::Float8).expect("encodes");
        let decoded = column::decode(&encoded, bits.len(), Type::Float8).expect("decodes");
        assert!(
            bits.iter()
                .enumerate()
                .all(|(at, bits)| matches!(decoded[at], Value::Float(read) if read.to_bits() == *bits))
        );
    }
}

#[test]
fn damaged_columns_fail_or_keep_their_length() {
    let (mut seed, mut failures) = (1, 0);
    for ty in [Type::Int8, Type::Float8, Type::Numeric, Type::Text] {
        let values: Vec<Value> =
            (0..50).map(|_| from_text(&random(&mut seed).to_string(), ty).expect("parses")).collect();
        let encoded = column::encode(values.iter().collect(), ty).expect("encodes");
        assert_eq!(column::decode(&encoded, values.len(), ty).expect("decodes"), values);
        for _ in 0..500 {
            let mut damaged = encoded.clone();
            damaged[random(&mut seed) % encoded.len()] = random(&mut seed) as u8;
            damaged.truncate(random(&mut seed) % (4 * encoded.len()));
            assert!(Batch::parse(&damaged).is_err());
            match column::decode(&damaged, values.len(), ty) {
                Ok(decoded) => assert_eq!(decoded.len(), values.len()),
                Err(_) => failures += 1,
            }
        }
    }
    assert!(failures > 400);
}

#[test]
fn ranges_skip_other_series_and_earlier_batches() {
    let chunk = TimeSpan { first: -100, last: 47 };
    let batch = BatchKey { series: vec![47, u32::MAX], times: TimeSpan { first: -5, last: 47 } };
    let key = batch.encode(chunk, 47);
    assert_eq!(BatchKey::decode(&key).expect("decodes"), batch);

    let is_in = |series: &[u32], from| {
        let (start, end) = batches_of(chunk, series, from);
        (start..end).contains(&key)
    };
    assert!(
        is_in(&[], None)
            && is_in(&[47], None)
            && is_in(&batch.series, Some(-9))
            && is_in(&batch.series, Some(47))
    );
    assert!(!is_in(&[46], None) && !is_in(&batch.series, Some(48)));
}
