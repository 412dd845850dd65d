//! Finds the stored definitions that a standby of an earlier cluster version could not bind.

use super::CatalogSnapshot;
use crate::routines::quoted_statements;
use bytes::Bytes;
use std::sync::Arc;
use trandb_sql_catalog::catalog::publications::ChangeLog;
use trandb_sql_catalog::catalog::{AccessData, Object};
use trandb_sql_exec::kv::catalog::key_of;
use trandb_sql_expr::functions::Environment;
use trandb_sql_planner::bind::dependencies::{
    names_function_by_id, version_8_forms, version_8_function, version_11_function, version_12_function,
};

impl CatalogSnapshot {
    /// A feature that cluster version `version` lacks, among the object records with these keys, and the version that it needs.
    pub fn later_feature(&self, version: u32, keys: &[Bytes]) -> Option<(String, u32)> {
        let of_version_8 = (version < 8).then(|| self.version_8_feature(keys)).flatten();
        let of_version_11 = (version < 11).then(|| self.version_11_feature(keys)).flatten();
        let of_version_12 = (version < 12).then(|| self.version_12_feature(keys)).flatten();
        [(of_version_12, 12), (of_version_11, 11), (of_version_8, 8)]
            .into_iter()
            .find_map(|(feature, version)| Some((feature?, version)))
    }

    fn objects_with(&self, keys: &[Bytes]) -> impl Iterator<Item = &Object> {
        let ids = keys.iter().filter_map(|key| key.last_chunk().copied().map(u32::from_be_bytes));
        ids.filter_map(|id| self.0.object(id))
    }

    fn version_12_feature(&self, keys: &[Bytes]) -> Option<String> {
        self.objects_with(keys).find_map(|object| match self.0.access_data(object.id()) {
            Some(AccessData::Database(database)) if database.has_strict_sequences => {
                Some("the option sequence_order".to_owned())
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
            _ => version_12_function(object, &self.0)
                .or_else(|| Some(format!("the correction of {}", self.0.needed_correction(object)?.name()))),
        })
    }

    fn version_11_feature(&self, keys: &[Bytes]) -> Option<String> {
        self.objects_with(keys).find_map(|object| {
            object.version_11_feature(&self.0).or_else(|| version_11_function(object, &self.0))
        })
    }

    fn version_8_feature(&self, keys: &[Bytes]) -> Option<String> {
        let mut databases = self.0.databases().into_iter().map(|(_, name)| Some(name)).chain([None]);
        databases.find_map(|name| {
            let environment =
                Environment { catalog: Arc::new(self.0.of_database(name)), ..Environment::of_times((0, 0)) };
            let mut objects =
                environment.catalog.objects().filter(|object| keys.contains(&key_of(object.id())));
            objects.find_map(|object| feature_of(object, &environment))
        })
    }
}

fn feature_of(object: &Object, environment: &Environment) -> Option<String> {
    let catalog = &environment.catalog;
    if names_function_by_id(object, catalog) {
        return Some("a call of a user-defined function".to_owned());
    }
    let body = catalog.routine(object.id()).map(|routine| quoted_statements(routine)).unwrap_or_default();
    version_8_function(object, catalog)
        .or_else(|| version_8_forms(object, &body, environment).first().map(|(_, name)| (*name).to_owned()))
}
