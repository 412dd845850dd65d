//! Caches the plans of unnamed statements. Most drivers send the same text again for each execution.

mod hinted;

use crate::{Prepared, Session};
use foldhash::quality::FixedState;
use futures_util::future::BoxFuture;
use std::collections::BTreeMap;
use std::hash::BuildHasher;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use trandb_memory::{Charge, Kind};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::parse::ast::Statement;
use trandb_sql_types::value::SettingValues;

const SLOTS: u64 = 128;

const TEXT_BYTES_MAX: usize = 4096;

/// A text, the parameter types that the client has declared, and whether it came in a Parse message.
#[derive(Clone, Copy)]
pub struct StatementKey<'a>(pub &'a str, pub &'a [Type], pub bool);

struct Cached {
    text: String,
    types: Vec<u32>,
    /// Literals depend on the time zone and the date style.
    settings: Arc<SettingValues>,
    prepared: Arc<Prepared>,
    _charge: Charge,
}

/// Each hash has one slot. A statement is cached when it is seen twice, so that texts with varying constants cost nothing.
#[derive(Default)]
pub(crate) struct StatementCache(BTreeMap<u64, (u64, Option<Cached>)>);

impl StatementKey<'_> {
    fn hash(self) -> Option<u64> {
        (self.0.len() <= TEXT_BYTES_MAX).then(|| FixedState::default().hash_one((self.0, self.1, self.2)))
    }

    fn type_ids(self) -> impl Iterator<Item = u32> {
        self.1.iter().map(|ty| ty.oid())
    }
}

impl Session {
    /// Returns a cached statement, if preparing its text now would give the same.
    pub fn cached_statement<'f>(&'f self, key: StatementKey<'f>) -> BoxFuture<'f, Option<Arc<Prepared>>> {
        Box::pin(async move {
            let hash = key.hash()?;
            let cached = self
                .statement_cache
                .0
                .get(&(hash % SLOTS))
                .filter(|(known, _)| *known == hash)?
                .1
                .as_ref()?;
            let is_same = cached.text == key.0
                && key.type_ids().eq(cached.types.iter().copied())
                && (Arc::ptr_eq(&cached.settings, self.settings.all())
                    || cached.settings == *self.settings.all());
            if !is_same || self.is_failed || self.open.as_ref().is_some_and(|open| open.has_new_catalog) {
                return None;
            }
            let is_current = match cached.prepared.statement {
                Some(Statement::Transaction(_)) => true,
                _ if cached.prepared.is_replanned.load(Ordering::Relaxed) => false,
                _ => {
                    let catalog = self.catalog(false).await.ok()?;
                    self.cached_plans(&cached.prepared, &catalog, &self.authority()).is_some()
                }
            };
            is_current.then(|| cached.prepared.clone())
        })
    }

    /// Offers a statement that was just prepared to the cache.
    pub fn cache_statement(&mut self, key: StatementKey<'_>, prepared: &Arc<Prepared>) {
        let is_cacheable = matches!(
            prepared.statement,
            Some(Statement::Query(_) | Statement::Dml(_) | Statement::Transaction(_))
        );
        let Some(hash) = key.hash().filter(|_| is_cacheable && self.notices.is_empty()) else { return };
        let (known, cached) = self.statement_cache.0.entry(hash % SLOTS).or_default();
        let is_repeated = std::mem::replace(known, hash) == hash;
        *cached = None;
        // The cache must not take the memory that the session's work needs.
        if is_repeated && self.account.bytes() < self.account.spill_bytes() / 2 {
            let mut charge = self.account.charge(Kind::PreparedStatement);
            charge.set(prepared.bytes());
            *cached = Some(Cached {
                text: key.0.to_owned(),
                types: key.type_ids().collect(),
                settings: self.settings.all().clone(),
                prepared: prepared.clone(),
                _charge: charge,
            });
        }
    }
}
