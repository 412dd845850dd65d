//! The hash of `PARTITION BY HASH`. It decides where rows are stored, so it must never change.
//!
//! A dump loads rows directly into their partitions. So the hash is Jenkins's lookup3 with PostgreSQL's parameters, and rows go to the
//! same partitions as there. Keys with `numeric`, enums and arrays are the exception.

use trandb_sql_types::data_types::Type;
use trandb_sql_types::value::{Value, to_text};

const SEED: u64 = 0x7A5B_2236_7996_DCFD;
const INITIAL_STATE: u32 = 0x9E37_79B9 + 3_923_095;
const COLUMN_OFFSET: u64 = 0x49A0_F4DD_15E5_A8E3;

/// Whether equal values of a type have equal hashes here.
pub fn is_hashable(ty: Type) -> bool {
    use Type::{
        Bool, Bytea, Char, Date, Enum, Float4, Float8, Numeric, Text, Time, Timestamp, Timestamptz, Uuid,
        Varchar,
    };
    let ty = ty.element().unwrap_or(ty);
    ty.is_integer()
        || matches!(ty, Bool | Bytea | Char | Text | Varchar | Uuid | Enum(_))
        || matches!(ty, Float4 | Float8 | Numeric | Date | Time | Timestamp | Timestamptz)
}

/// Hashes the values of a key. NULL does not count.
pub fn partition_hash(key: &[Value]) -> u64 {
    key.iter().filter_map(of_value).fold(0, |all, next| {
        all ^ next.wrapping_add(COLUMN_OFFSET).wrapping_add(all << 54).wrapping_add(all >> 7)
    })
}

fn of_value(value: &Value) -> Option<u64> {
    Some(match value {
        Value::Bool(value) => of_integer(i64::from(*value)),
        Value::Date(days) => of_integer(i64::from(*days)),
        Value::Int(number) | Value::Time(number) | Value::Timestamp(number) => of_integer(*number),
        Value::Float(number) if *number == 0.0 => SEED,
        Value::Float(number) => of_bytes(&if number.is_nan() { f64::NAN } else { *number }.to_le_bytes()),
        Value::Text(text) => of_bytes(text.as_bytes()),
        Value::Character(text) => of_bytes(text.trim_end_matches(' ').as_bytes()),
        Value::Bytes(bytes) => of_bytes(bytes),
        Value::Uuid(bytes) => of_bytes(&bytes[..]),
        Value::Numeric(_) => of_bytes(to_text(value, Type::Numeric).trim_end_matches(['0', '.']).as_bytes()),
        Value::Array(array) => partition_hash(&array.elements),
        _ => return None,
    })
}

/// Folds the upper half into the lower, so that the width of the type does not matter.
fn of_integer(number: i64) -> u64 {
    of_bytes(&((number ^ (number >> 32) ^ (number >> 63)) as u32).to_le_bytes())
}

fn of_bytes(bytes: &[u8]) -> u64 {
    lookup3(bytes, SEED)
}

/// Hashes bytes as `hashtextextended` does.
pub fn lookup3(bytes: &[u8], seed: u64) -> u64 {
    let mut state = [INITIAL_STATE.wrapping_add(bytes.len() as u32); 3];
    let (blocks, rest) = bytes.as_chunks::<12>();
    let first = seed.rotate_left(32).to_le_bytes();
    for block in (seed != 0).then_some(&first[..]).into_iter().chain(blocks.iter().map(|block| &block[..])) {
        absorb(&mut state, block);
        for (step, bits) in [4, 6, 8, 16, 19, 4].into_iter().enumerate() {
            let [this, next, previous] = [step % 3, (step + 1) % 3, (step + 2) % 3];
            state[this] = state[this].wrapping_sub(state[previous]) ^ state[previous].rotate_left(bits);
            state[previous] = state[previous].wrapping_add(state[next]);
        }
    }

    // The lowest byte of the third word stays free.
    let mut last = [0; 12];
    rest.iter().enumerate().for_each(|(at, byte)| last[at + at / 8] = *byte);
    absorb(&mut state, &last);
    for (step, bits) in [14, 11, 25, 16, 4, 14, 24].into_iter().enumerate() {
        let [this, previous] = [(step + 2) % 3, (step + 1) % 3];
        state[this] = (state[this] ^ state[previous]).wrapping_sub(state[previous].rotate_left(bits));
    }
    u64::from(state[1]) << 32 | u64::from(state[2])
}

fn absorb(state: &mut [u32; 3], block: &[u8]) {
    for (word, bytes) in state.iter_mut().zip(block.as_chunks::<4>().0) {
        *word = word.wrapping_add(u32::from_le_bytes(*bytes));
    }
}
