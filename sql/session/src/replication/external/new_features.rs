//! Finds the stored definitions that a standby of the previous cluster version could not bind.

use super::CatalogSnapshot;
use bytes::Bytes;
use trandb_sql_catalog::definitions::publications::ChangeLog;
use trandb_sql_catalog::definitions::{AccessData, Object};
use trandb_sql_planner::bind::dependencies::new_built_in;

impl CatalogSnapshot {
    fn objects_with(&self, keys: &[Bytes]) -> impl Iterator<Item = &Object> {
        let ids = keys.iter().filter_map(|key| key.last_chunk().copied().map(u32::from_be_bytes));
        ids.filter_map(|id| self.0.object(id))
    }

    /// A feature that the previous cluster version lacks, among the object records with these keys.
    pub fn new_feature(&self, keys: &[Bytes]) -> Option<String> {
        self.objects_with(keys).find_map(|object| match self.0.access_data(object.id()) {
            Some(AccessData::Database(database)) if database.has_strict_sequences => {
                Some("the option sequence_order".to_owned())
            }
            Some(AccessData::Database(database)) if database.is_template => {
                Some("a template database".to_owned())
            }
            Some(AccessData::Database(database))
                if database.subscriptions.iter().any(|own| own.origin.is_some()) =>
            {
                Some("the subscription option origin".to_owned())
            }
            Some(AccessData::Database(database)) if database.change_log != ChangeLog::Off => {
                Some("the change log of a publication".to_owned())
            }
            _ if object.as_table().is_some_and(|table| table.hidden.is_some()) => {
                Some("an online schema change".to_owned())
            }
            _ => new_built_in(object, &self.0)
                .or_else(|| Some(format!("the correction of {}", self.0.needed_correction(object)?.name()))),
        })
    }
}
