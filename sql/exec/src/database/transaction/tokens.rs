//! Queries that read only a few tokens, and the record of the tokens that a transaction uses.
//!
//! The snapshot of such a query is current only for its own keys. So it has a reader of its own, and no other statement or check sees it.

use super::KvTransaction;
use super::snapshots::StatementSnapshot;
use crate::database::SnapshotReader;
use bytes::Bytes;
use std::sync::{Arc, Mutex, PoisonError};
use trandb_api::Timestamp;
use trandb_sql_catalog::encoding::{after, token_prefix};
use trandb_sql_catalog::store::{KeyspaceName, Range, ReadScope, TokenPrefix};
use trandb_sql_types::error::Result;

/// The finished reads that are remembered by their prefix. Further ones count as scans of their whole keyspace.
const REMEMBERED_MAX: usize = 64;

/// The accesses that [`UsedTokens`] records.
const USED_MAX: usize = 64;

/// The running query of a transaction at `READ COMMITTED`.
pub(super) struct TokenRead {
    pub(super) reader: Box<dyn SnapshotReader>,
    prefixes: Vec<TokenPrefix>,
}

/// The first reads and writes of a statement. A scan of several tokens has an empty prefix.
#[derive(Debug, Default, Clone)]
pub struct UsedTokens(Arc<Mutex<Vec<TokenPrefix>>>);

impl UsedTokens {
    /// Removes the accesses so far.
    pub fn take(&self) -> Vec<TokenPrefix> {
        std::mem::take(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }

    fn add(&self, keyspace: &KeyspaceName, prefix: &[u8]) {
        let mut used = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if used.len() < USED_MAX {
            used.push((keyspace.clone(), Bytes::copy_from_slice(prefix)));
        }
    }
}

impl KvTransaction {
    /// Announces a query that only reads, and whose result depends only on keys with these prefixes. [`Self::end_token_read`] must follow it.
    pub(crate) fn begin_token_read(&mut self, prefixes: Vec<TokenPrefix>) -> Result<()> {
        if let Some(query) = &mut self.query {
            query.limit_to(prefixes);
        } else if !self.has_single_snapshot()
            && !self.is_detached
            && !self.has_predecessors()
            // An enclosing statement must not take its snapshot after this query has read.
            && self.snapshots.level == 0
            && !matches!(self.snapshots.get(), StatementSnapshot::Past(_))
        {
            let mut reader = self.database.reader(ReadScope::More, None)?;
            reader.limit_to(prefixes.clone());
            self.token_read = Some(Box::new(TokenRead { reader, prefixes }));
        }
        Ok(())
    }

    #[inline(always)]
    pub(crate) fn end_token_read(&mut self) {
        if self.pinned.is_empty() && self.token_read.is_none() {
            return;
        }
        self.pinned.clear();
        let Some(read) = self.token_read.take() else { return };
        let Some(at) = read.reader.read_at() else { return };
        for prefix in read.prefixes {
            match self.token_scans.len() < REMEMBERED_MAX {
                true => self.token_scans.push((prefix, at)),
                false => self.note_scan(&prefix.0, at),
            }
        }
    }

    /// Takes the snapshot of such a query, if it has none yet.
    pub(super) async fn take_token_snapshot(&mut self) -> Result<()> {
        match &mut self.token_read {
            Some(read) => read.reader.snapshot().await.map(drop),
            None => Ok(()),
        }
    }

    /// The prefixes that finished queries have read of these keyspaces, with their snapshots.
    pub(super) fn token_scans_of(
        &self,
        is_wanted: impl Fn(&KeyspaceName) -> bool,
    ) -> Vec<(Bytes, Timestamp)> {
        let scans = self.token_scans.iter().filter(|((keyspace, _), _)| is_wanted(keyspace));
        scans.map(|((_, prefix), at)| (prefix.clone(), *at)).collect()
    }

    /// Records its accesses from now on.
    pub fn record_tokens(&mut self, used: Option<UsedTokens>) {
        self.used_tokens = used;
    }

    #[inline]
    pub(crate) fn note_keys(
        &self,
        keyspace: &KeyspaceName,
        keys: impl IntoIterator<Item = impl AsRef<[u8]>>,
    ) {
        if let Some(used) = &self.used_tokens {
            keys.into_iter().take(USED_MAX).for_each(|key| used.add(keyspace, token_prefix(key.as_ref())));
        }
    }

    /// Forgets the last access to a keyspace and those after it, because they will be repeated.
    pub(crate) fn retract_accesses(&self, keyspace: &KeyspaceName) {
        let Some(used) = &self.used_tokens else { return };
        let mut used = used.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(last) = used.iter().rposition(|(other, _)| other == keyspace) {
            used.truncate(last);
        }
    }

    pub(super) fn note_range(&self, range: &Range) {
        if let Some(used) = &self.used_tokens {
            let prefix = token_prefix(&range.start);
            let is_within = range.end.as_ref().zip(after(prefix)).is_some_and(|(end, bound)| *end <= bound);
            used.add(&range.keyspace, if is_within { prefix } else { &[] });
        }
    }
}
