//! The elements of a batch: variable-length integers, blocks of bytes, and sequences of numbers.

use crate::encoding::put_varint;
use pco::data_types::Number;
use trandb_sql_types::error::{Result, SqlError, state};

pub(super) fn corrupt() -> SqlError {
    SqlError::new(state::DATA_CORRUPTED, "a compressed batch cannot be read")
}

pub(super) fn not_compressed(error: impl std::fmt::Display) -> SqlError {
    SqlError::internal(format!("cannot compress a column: {error}"))
}

pub(super) fn take_varint(input: &mut &[u8]) -> Result<u64> {
    let mut number = 0;
    for shift in (0..64).step_by(7) {
        let byte = input.split_off_first().ok_or_else(corrupt)?;
        number |= u64::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Ok(number);
        }
    }
    Err(corrupt())
}

pub(super) fn put_block(block: &[u8], out: &mut Vec<u8>) {
    put_varint(block.len() as u64, out);
    out.extend(block);
}

pub(super) fn take_block<'a>(input: &mut &'a [u8]) -> Result<&'a [u8]> {
    let length = take_varint(input)? as usize;
    input.split_off(..length).ok_or_else(corrupt)
}

/// A number of 64 bits.
pub(super) trait Word: Number {
    fn bits(self) -> u64;
    fn of_bits(bits: u64) -> Self;
}

impl Word for i64 {
    fn bits(self) -> u64 {
        self.cast_unsigned()
    }

    fn of_bits(bits: u64) -> Self {
        bits.cast_signed()
    }
}

impl Word for f64 {
    fn bits(self) -> u64 {
        self.to_bits()
    }

    fn of_bits(bits: u64) -> Self {
        Self::from_bits(bits)
    }
}

/// Writes a block with a pco file, or an empty block and the bits that all numbers have.
pub(super) fn put_numbers<T: Word>(numbers: &[T], out: &mut Vec<u8>) -> Result<()> {
    let first = numbers.first().map_or(0, |number| number.bits());
    if numbers.iter().all(|number| number.bits() == first) {
        put_block(&[], out);
        put_varint(first, out);
    } else {
        let file = pco::standalone::simple_compress(numbers, &pco::ChunkConfig::default());
        put_block(&file.map_err(not_compressed)?, out);
    }
    Ok(())
}

pub(super) fn take_numbers<T: Word>(input: &mut &[u8], count: usize) -> Result<Vec<T>> {
    let file = take_block(input)?;
    if file.is_empty() {
        return Ok(vec![T::of_bits(take_varint(input)?); count]);
    }
    let mut numbers = vec![T::of_bits(0); count];
    let progress = pco::standalone::simple_decompress_into(file, &mut numbers).map_err(|_| corrupt())?;
    if progress.n_processed == count { Ok(numbers) } else { Err(corrupt()) }
}
