//! The stored encodings of keys and rows.

mod key;
mod row;

pub(crate) use key::each_key_column;
pub use key::{KeyBuilder, Part, SEPARATOR, check_type, decode_key, is_exact};
pub(crate) use row::Locator;
pub use row::{Cell, decode_columns, decode_decimal, decode_int, decode_row, encode_row};
