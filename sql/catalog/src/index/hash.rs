//! Hash indexes: one entry per row, under a digest of the key.

use super::kind::{Entry, IndexKind, IndexedRow};
use crate::definitions::{Index, Table};
use crate::encoding::{KeyBuilder, Part};
use crate::stored::push_row_key;
use sha2::{Digest, Sha256};
use std::sync::Arc;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::value::Value;

/// The only key column: 128 bits of the value's SHA-256.
const DIGEST: Part = Part::bytewise(Type::Uuid);

pub(super) struct Hash;

impl IndexKind for Hash {
    fn entries(&self, row: IndexedRow<'_>) -> Vec<Entry> {
        let mut key = KeyBuilder::default();
        row.key_cells()
            .zip(&row.index.columns)
            .for_each(|(cell, column)| key.push(cell.value, row.table.part(column)));
        let mut key = self.search_key(key);
        push_row_key(row.index, row.key, &mut key);
        vec![Entry::of_key(key.finish())]
    }

    fn search_key(&self, values: KeyBuilder) -> KeyBuilder {
        let (digest, mut hashed) = (Sha256::digest(values.finish()), KeyBuilder::default());
        hashed.push(&Value::Uuid(Arc::new(std::array::from_fn(|at| digest[at]))), DIGEST);
        hashed
    }

    fn key_parts(&self, _: &Table, _: &Index) -> Vec<Part> {
        vec![DIGEST]
    }
}
