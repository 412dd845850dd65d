//! A version of a row in its published form, with what orders it among others.

use crate::decoding::published::{PublishedTable, exclusion_columns, unique_indexes};
use bytes::Bytes;
use std::sync::Arc;
use trandb_sql_catalog::definitions::ObjectId;
use trandb_sql_catalog::definitions::publications::Operation;
use trandb_sql_catalog::index::entries;
use trandb_sql_catalog::row_version::RowVersion;
use trandb_sql_catalog::stored::StoredRow;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::pgoutput::{Datum, Tuple};
use trandb_sql_types::value::{Value, from_text};

/// One version of a row.
pub(super) struct Image {
    pub(super) table: Arc<PublishedTable>,
    /// An old row may have only its replica identity.
    pub(super) tuple: Tuple,
    pub(super) version: RowVersion,
    /// See [`RowVersion::identity`].
    pub(super) identity: u32,
    /// The row's key in each unique index.
    pub(super) unique_keys: Vec<(ObjectId, Bytes)>,
    /// The row's values in exclusion constraints.
    pub(super) excluding: Vec<Value>,
    /// One transaction has both inserted and deleted the row.
    pub(super) is_transient: bool,
    /// By [`Operation`]: whether it is published. A filter's error counts only for an operation that occurs.
    matches: [Result<bool>; 3],
}

impl Image {
    pub(super) fn is_published(&self, operation: Operation) -> Result<bool> {
        self.matches[operation as usize].clone()
    }

    pub(super) fn was_updated(&self) -> bool {
        self.version != RowVersion::inserted_by(self.version.xmin().into())
    }

    /// The image's approximate size in memory.
    pub(super) fn weight(&self) -> usize {
        let data = self.tuple.iter().map(|datum| match datum {
            Datum::Text(bytes) | Datum::Binary(bytes) => bytes.len(),
            Datum::Null | Datum::Unchanged => 0,
        });
        let parts = data
            .chain(self.unique_keys.iter().map(|(_, key)| key.len()))
            .chain(self.excluding.iter().map(Value::weight));
        2 * size_of::<Self>() + parts.map(|bytes| bytes + size_of::<Datum>()).sum::<usize>()
    }
}

impl PublishedTable {
    /// Fails unless these operations are published, which a transaction can only be sent as.
    pub(super) fn require_published(&self, needed: &[Operation]) -> Result<()> {
        let is_sent = |operation: Operation| {
            self.publishes(operation)
                && (operation != Operation::Truncate || self.relation.oid == self.table.id)
        };
        let Some(missing) = needed.iter().find(|operation| !is_sent(**operation)) else { return Ok(()) };
        let message = format!(
            "a transaction cannot be sent, because table \"{}\" does not publish {}s",
            self.table.name,
            missing.name()
        );
        Err(SqlError::new(state::FEATURE_NOT_SUPPORTED, message)
            .detail(
                "It changes rows of a table that it rewrites, or whose publications have changed meanwhile.",
            )
            .hint("Create the slot again, and copy the tables again."))
    }

    pub(super) fn image(self: &Arc<Self>, row: &StoredRow, is_whole: bool) -> Result<Image> {
        let table = &*self.table;
        let mut unique_keys = vec![(table.id, row.key.clone())];
        for index in unique_indexes(table) {
            let unique =
                entries(table, index, &row.values, &row.key).into_iter().filter(|entry| entry.is_unique());
            unique_keys.extend(unique.map(|entry| (index.id, entry.key)));
        }

        Ok(Image {
            table: self.clone(),
            tuple: self.tuple(&row.values, is_whole)?,
            version: row.version,
            identity: row.version.identity(&row.key),
            unique_keys,
            excluding: exclusion_columns(table)
                .filter_map(|id| Some(row.values[table.place(id)?].clone()))
                .collect(),
            is_transient: false,
            matches: [Operation::Insert, Operation::Update, Operation::Delete]
                .map(|it| self.matches(it, &row.values)),
        })
    }

    /// The value of the column at a position in the rows that predate it.
    pub(super) fn missing_datum(&self, place: usize) -> Result<Datum> {
        let column = &self.table.columns[place];
        column
            .missing
            .as_ref()
            .map_or(Ok(Datum::Null), |text| self.datum(&from_text(text, column.ty())?, column.ty()))
    }
}
