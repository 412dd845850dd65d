//! The stored encodings of keys and rows.

mod key;
mod row;

pub(crate) use key::each_key_column;
pub use key::{
    KeyBuilder, LOCAL_SUFFIX_BYTES, Part, SEPARATOR, after, check_type, decode_key, is_exact, token_prefix,
};
pub use row::pointers::{
    LARGE_VALUES, Loaded, Pointer, Wanted, has_pointers, missing_value, pointers, requests, resolve,
    rows_per_page, unloaded_bytes, wanted_pointers, without_values,
};
pub(crate) use row::pointers::{copy_cells, is_part_of_pointers, is_plain_row, move_out};
pub(crate) use row::put_varint;
pub use row::{Cell, decode_decimal, decode_int, decode_row, decode_value, encode_row};
pub(crate) use row::{Locator, append_row, decode_columns, patch_row};
