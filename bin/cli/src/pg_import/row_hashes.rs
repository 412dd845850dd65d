//! Reads the rows of a table from either server, and hashes their values.
//!
//! A value is its text, except that a floating-point number is its bits: several shortest texts can stand for one number.
//!
//! **Caveat:** the numbers within composite, range and geometric values are compared as text.

use super::connection::{Connection, Result, literal};
use super::tables::Table;
use crate::output::escaped;
use crate::rows::Meter;
use xxhash_rust::xxh3::{xxh3_64_with_seed, xxh3_128};

const ROWS_PER_REDRAW: u64 = 1024;

/// The characters of a key's value that a message shows.
const SHOWN_CHARS_MAX: usize = 60;

#[derive(Clone, Copy)]
enum Float {
    Real,
    Double,
}

impl Float {
    /// Appends the text of a number or an array of numbers, with each number replaced by its bits.
    fn normalize(self, text: &[u8], out: &mut Vec<u8>) {
        let is_separator = |byte: &u8| b"{},".contains(byte);
        for part in text.split_inclusive(is_separator) {
            let (token, separator) = part.split_at(part.iter().position(is_separator).unwrap_or(part.len()));
            let bits = str::from_utf8(token).ok().and_then(|token| match self {
                Self::Real => token.parse::<f32>().ok().map(|number| number.to_bits().into()),
                Self::Double => token.parse::<f64>().ok().map(f64::to_bits),
            });
            match bits {
                Some(bits) => out.extend(bits.to_be_bytes()),
                None => out.extend(token),
            }
            out.extend(separator);
        }
    }
}

struct Column {
    name: String,
    /// It is part of the primary key, or the table has none.
    is_key: bool,
    float: Option<Float>,
}

pub(super) struct RowHasher<'a> {
    table: &'a Table,
    columns: Vec<Column>,
}

pub(super) struct HashedRow<'a> {
    pub(super) hash: u128,
    pub(super) key_hash: u64,
    columns: &'a [Column],
    text: &'a [u8],
}

fn fields<'a>(columns: &'a [Column], text: &'a [u8]) -> impl Iterator<Item = (&'a Column, &'a [u8])> {
    columns.iter().zip(text.strip_suffix(b"\n").unwrap_or(text).split(|byte| *byte == b'\t'))
}

impl HashedRow<'_> {
    /// Its key for a message, as in `(a, b)=(1, 2)`.
    pub(super) fn key(&self) -> String {
        let (names, values): (Vec<String>, Vec<String>) = fields(self.columns, self.text)
            .filter(|(column, _)| column.is_key)
            .map(|(column, value)| {
                (column.name.clone(), escaped(&String::from_utf8_lossy(value), SHOWN_CHARS_MAX))
            })
            .unzip();
        format!("({})=({})", names.join(", "), values.join(", "))
    }
}

impl<'a> RowHasher<'a> {
    pub(super) fn new(table: &'a Table, source: &mut Connection) -> Result<Self> {
        // The subquery descends through domains and arrays.
        let rows = source.rows::<3>(&format!(
            "SELECT attname, coalesce(attnum = ANY (conkey), true), (
                WITH RECURSIVE types (id) AS (
                    SELECT atttypid UNION SELECT CASE typtype WHEN 'd' THEN typbasetype ELSE typelem END
                    FROM pg_type JOIN types ON oid = id WHERE typtype = 'd' OR typcategory = 'A')
                SELECT id::regtype FROM types WHERE id IN ('real'::regtype, 'double precision'::regtype))
             FROM pg_attribute LEFT JOIN pg_constraint ON conrelid = attrelid AND contype = 'p'
             WHERE attrelid = {}::regclass AND attnum > 0 AND NOT attisdropped ORDER BY attnum",
            literal(&table.name)
        ))?;
        let column = |[name, is_key, float]: [String; 3]| Column {
            name: escaped(&name, usize::MAX),
            is_key: is_key == "t",
            float: match float.as_str() {
                "" => None,
                "real" => Some(Float::Real),
                _ => Some(Float::Double),
            },
        };
        Ok(Self { table, columns: rows.into_iter().map(column).collect() })
    }

    pub(super) fn read(&self, connection: &mut Connection, each: &mut dyn FnMut(HashedRow<'_>)) -> Result {
        let Table { name, label, columns, .. } = self.table;
        let (meter, server) = (Meter::new(None), connection.server.0);
        let (mut rows, mut bytes, mut values) = (0_u64, 0_u64, Vec::new());
        connection.copy_out(&format!("SELECT {columns} FROM ONLY {name}"), &mut |text| {
            if rows.is_multiple_of(ROWS_PER_REDRAW) {
                meter.show(bytes, format!("verifying {label} in {server}"));
            }
            (rows, bytes) = (rows + 1, bytes + text.len() as u64);
            each(self.hashed(text, &mut values));
            Ok(())
        })
    }

    fn hashed<'r>(&'r self, text: &'r [u8], values: &mut Vec<u8>) -> HashedRow<'r> {
        let mut key_hash = 0;
        values.clear();
        for (column, value) in fields(&self.columns, text) {
            let start = values.len();
            match column.float {
                Some(float) => float.normalize(value, values),
                None => values.extend(value),
            }
            if column.is_key {
                key_hash = xxh3_64_with_seed(&values[start..], key_hash);
            }
            values.push(b'\t');
        }
        HashedRow { hash: xxh3_128(values), key_hash, columns: &self.columns, text }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_texts_of_the_same_numbers_are_equal() {
        let normalized = |float: Float, text: &str| {
            let mut out = Vec::new();
            float.normalize(text.as_bytes(), &mut out);
            out
        };
        for (float, one, other, are_equal) in [
            (Float::Real, "225735.62", "225735.63", true),
            (Float::Real, "225735.62", "225735.64", false),
            (Float::Double, "225735.62", "225735.63", false),
            (Float::Double, "9.999999999999999e+22", "1e+23", true),
            (Float::Double, "0", "-0", false),
            (Float::Double, "\\N", "NaN", false),
            (Float::Real, "[0:1]={225735.62,NULL}", "[0:1]={225735.63,NULL}", true),
            (Float::Real, "{{1},{2}}", "{1,2}", false),
        ] {
            assert_eq!(normalized(float, one) == normalized(float, other), are_equal, "{one} {other}");
        }
    }
}
