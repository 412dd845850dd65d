//! Writes. Most go straight to the key's entry at the coordinator. The others wait in a buffer, so that a thousand new keys take one lock
//! request, and so that their before-images are read together.
//!
//! Buffered writes that can be rejected are flushed by the end of their statement, and others by the commit, unless a read needs them earlier.

use super::{Key, SqlTransaction};
use bytes::Bytes;
use foldhash::fast::FixedState;
use futures_util::future::BoxFuture;
use std::hash::BuildHasher;
use trandb_api::{Immediate, boxed};
use trandb_sql_catalog::encoding::LARGE_VALUES;
use trandb_sql_catalog::store::{DuplicateError, KeyspaceName, Mutation, table_of_keyspace};
use trandb_sql_types::error::Result;

/// The limit on buffered writes.
const BUFFERED_MAX: usize = 1024;

/// The writes for which the buffer's first allocation has room.
const USUAL_WRITES: usize = 7;

/// The limit on their size.
const BUFFERED_BYTES_MAX: usize = 1 << 20;

/// Bytes that stay buffered after an `INSERT` in a function. A value that is too large must fail within its statement.
const DEFERRED_BYTES_MAX: usize = 32 << 10;

/// New keys that a transaction locks. A large `COPY` would need much memory for more. Further keys are only checked, again at the commit.
pub(super) const LOCKED_NEW_MAX: usize = 10_000;

/// The new keys that a statement locks one by one. Further ones are cheaper in batches.
const SINGLE_LOCKS_MAX: usize = 32;

/// New keys without a lock that are remembered up to the commit.
const NEW_MAX: usize = 1024;

fn hash_of(keyspace: &str, key: &[u8]) -> u64 {
    FixedState::default().hash_one((keyspace, key))
}

impl SqlTransaction {
    /// Writes keys in order, stopping at the first that must be new but exists. Returns the number written. After an error none is written.
    pub fn write_all(&mut self, mutations: Vec<Mutation>) -> BoxFuture<'_, Result<usize>> {
        self.effects += 1;
        boxed(|| async move {
            self.flush().await?;
            for same in mutations.chunk_by(|left, right| left.keyspace == right.keyspace) {
                if self.views.needs_before_images(&same[0].keyspace) {
                    same.iter().for_each(|put| _ = self.views.note_write(&put.keyspace, &put.key, None));
                }
            }
            self.read_before_images().await?;
            self.destinations.write(mutations).await
        })
    }

    /// Writes a key, or deletes it.
    pub fn write<'a>(
        &'a mut self,
        keyspace: &'a KeyspaceName,
        key: Bytes,
        value: Option<Bytes>,
    ) -> Immediate<'a, Result<()>> {
        self.put(keyspace, &key, value, None)
    }

    /// Writes a key, by [`Self::flush`] at the latest. With `duplicate_error`, which is called only if the write has to wait, the key must be new. Outside of a session nothing is buffered.
    /// Fails if this write or a buffered one has failed.
    pub fn put<'a>(
        &'a mut self,
        keyspace: &'a KeyspaceName,
        key: &Bytes,
        mut value: Option<Bytes>,
        duplicate_error: Option<&(dyn Fn() -> DuplicateError + Sync)>,
    ) -> Immediate<'a, Result<()>> {
        self.effects += 1;
        if self.session.is_none() {
            let (key, duplicate_error) = (key.clone(), duplicate_error.map(|make| make()));
            return Immediate::waiting(|| async move {
                let done = self
                    .destinations
                    .write(vec![Mutation::new(keyspace.clone(), key, value, duplicate_error.is_some())])
                    .await?;
                duplicate_error.filter(|_| done == 0).map_or(Ok(()), |duplicate| Err(duplicate()))
            });
        }
        if let Err(refused) = self.check_access(keyspace) {
            return Immediate::ready(Err(refused));
        }
        if !self.written.contains(keyspace) {
            self.written.insert(keyspace.clone());
        }
        if self.first_row.is_none() && !key.starts_with(LARGE_VALUES) && table_of_keyspace(keyspace).is_some()
        {
            self.first_row = Some((keyspace.clone(), key.clone()));
        }
        self.destinations.kv.note_keys(keyspace, [key]);
        self.locks.note_write(keyspace, key);
        let position = self.buffer_position(keyspace, key);
        let buffered = position.map(|position| &self.buffered[position].0.value);
        if !self.views.note_write(keyspace, key, buffered)
            && position.is_none()
            && self.write_local(keyspace, key, &mut value, duplicate_error.is_some()).is_some()
        {
            return Immediate::ready(Ok(()));
        }
        // A key that the transaction has just deleted is free, and others cannot take it before the commit.
        if let Some(position) = position
            && let (buffered, None) = &mut self.buffered[position]
            && (duplicate_error.is_none() || buffered.value.is_none())
        {
            self.bytes += value.as_ref().filter(|_| buffered.value.is_none()).map_or(0, Bytes::len);
            buffered.value = value;
            return Immediate::ready(Ok(()));
        }

        let duplicate_error = duplicate_error.map(|make| make());
        let put = Mutation::new(keyspace.clone(), key.clone(), value, duplicate_error.is_some());
        if self.is_buffer_full() || position.is_some() {
            return Immediate::waiting(|| async move {
                self.flush().await?;
                self.buffer(put, duplicate_error);
                Ok(())
            });
        }
        self.buffer(put, duplicate_error);
        Immediate::ready(Ok(()))
    }

    /// Passes a write to the coordinator, if that needs no future.
    fn write_local(
        &mut self,
        keyspace: &KeyspaceName,
        key: &[u8],
        value: &mut Option<Bytes>,
        is_new: bool,
    ) -> Option<()> {
        // New keys are locked in the order of their writes.
        let may_lock = self.first_new.is_none()
            && !self.has_waited
            && self.single_locks < SINGLE_LOCKS_MAX
            && self.locked_new < LOCKED_NEW_MAX;
        if is_new && !may_lock || self.destinations.is_private(keyspace) {
            return None;
        }
        self.destinations.kv.write_local(keyspace, key, value, is_new)?;
        self.single_locks += usize::from(is_new);
        self.locked_new += usize::from(is_new);
        Some(())
    }

    fn is_buffer_full(&self) -> bool {
        self.buffered.len() >= BUFFERED_MAX || self.bytes >= BUFFERED_BYTES_MAX
    }

    /// Adds a write to the buffer. [`Self::buffer_position`] finds it, unless it belongs to the change log.
    #[inline]
    pub(super) fn buffer(&mut self, put: Mutation, duplicate_error: Option<DuplicateError>) {
        let position = self.buffered.len();
        if position == 0 {
            self.buffered.reserve(USUAL_WRITES);
        }
        self.bytes += put.bytes();
        self.first_new = self.first_new.or(duplicate_error.is_some().then_some(position));
        self.buffered.push((put, duplicate_error));
        let hash = |&at: &usize| hash_of(&self.buffered[at].0.keyspace, &self.buffered[at].0.key);
        if self.buffered[position].0.record.is_none() {
            self.buffer_positions.reserve(USUAL_WRITES.saturating_sub(position), hash);
            self.buffer_positions.insert_unique(hash(&position), position, hash);
        }
    }

    /// Flushes the buffered writes.
    pub fn flush(&mut self) -> Immediate<'_, Result<()>> {
        match self.buffered.is_empty() {
            true => Immediate::ready(Ok(())),
            false => Immediate::waiting(|| self.write_buffered()),
        }
    }

    /// Flushes them if one could be a duplicate key.
    pub fn flush_inserts(&mut self) -> Immediate<'_, Result<()>> {
        match self.first_new {
            Some(_) if self.defers_flush() => Immediate::waiting(|| self.check_new()),
            Some(_) => self.flush(),
            None => Immediate::ready(Ok(())),
        }
    }

    /// Flushes them at the end of a statement. A commit that follows directly may do that instead.
    pub fn flush_statement(&mut self) -> Immediate<'_, Result<()>> {
        if self.destinations.bulk.as_ref().is_some_and(|bulk| !bulk.loads.is_empty())
            && !self.views.is_in_function()
        {
            return Immediate::waiting(|| async move {
                self.flush().await?;
                match &mut self.destinations.bulk {
                    Some(bulk) => bulk.loads.flush_all().await,
                    None => Ok(()),
                }
            });
        }
        if self.is_one_write() { Immediate::ready(Ok(())) } else { self.flush_inserts() }
    }

    pub(super) async fn read_before_images(&mut self) -> Result<()> {
        if self.views.has_pending()
            && let (Some(session), Some(resources)) = (&self.session, self.destinations.resources.clone())
        {
            Box::pin(self.views.read_pending(&mut self.destinations, &*resources, &session.account)).await?;
        }
        Ok(())
    }

    /// Buffers a value of the change log, which no statement reads.
    pub async fn put_record(&mut self, put: Mutation) -> Result<()> {
        if self.is_buffer_full() {
            self.flush().await?;
        }
        if !self.written.contains(&put.keyspace) {
            self.written.insert(put.keyspace.clone());
        }
        self.buffer(put, None);
        Ok(())
    }

    /// Whether the whole transaction is a write of one key.
    pub(super) fn is_one_write(&self) -> bool {
        self.has_one_statement && self.buffered.len() == 1 && !self.destinations.kv.has_written
    }

    /// Flushes the buffer, together with the commit if possible.
    pub(super) async fn write_last(&mut self) -> Result<()> {
        if self.buffered.is_empty() {
            return Ok(());
        }
        if self.is_one_write() {
            let done = self.destinations.write_autocommit(&self.buffered[0].0).await?;
            if let Some(done) = done {
                let (_, keys) = self.take_buffered();
                return self.note_written(keys, usize::from(done));
            }
        }
        self.flush().await
    }

    /// Discards the buffered writes of a failed statement.
    pub(super) fn discard_buffered(&mut self) {
        self.buffered.clear();
        self.buffer_positions.clear();
        (self.first_new, self.bytes) = (None, 0);
    }

    /// The buffered writes, and for each whose key must be new, the key and its error.
    pub(super) fn take_buffered(&mut self) -> (Vec<Mutation>, Vec<Option<(Key, DuplicateError)>>) {
        let buffered = std::mem::take(&mut self.buffered);
        self.discard_buffered();
        let with_key = |(put, duplicate_error): (Mutation, Option<DuplicateError>)| {
            let new = duplicate_error
                .map(|duplicate_error| ((put.keyspace.clone(), put.key.clone()), duplicate_error));
            (put, new)
        };
        buffered.into_iter().map(with_key).unzip()
    }

    pub(super) async fn write_buffered(&mut self) -> Result<()> {
        self.read_before_images().await?;
        let (mut mutations, mut keys) = self.take_buffered();
        if self.locked_new < LOCKED_NEW_MAX {
            let free = self.lock_new(&mut mutations).await?;
            keys[..free].fill_with(|| None);
            mutations.truncate(free);
        }
        let done = self.destinations.write(mutations).await?;
        self.note_written(keys, done)
    }

    /// Whether [`Self::check_new`] may replace a flush. A function's next statement usually adds to the buffer.
    fn defers_flush(&self) -> bool {
        self.views.is_in_function() && self.bytes < DEFERRED_BYTES_MAX && self.locked_new < LOCKED_NEW_MAX
    }

    /// Locks the buffered keys that must be new. Their writes stay buffered, and can no longer be duplicates.
    async fn check_new(&mut self) -> Result<()> {
        let first = self.first_new.unwrap_or_default();
        let mut new: Vec<Mutation> =
            self.buffered[first..].iter().filter(|(put, _)| put.is_new).map(|(put, _)| put.clone()).collect();
        let checked = self.lock_new(&mut new).await.and_then(|free| {
            let mut errors =
                self.buffered[first..].iter().filter_map(|(_, duplicate_error)| duplicate_error.as_ref());
            errors.nth(free).map_or(Ok(()), |duplicate_error| Err(duplicate_error()))
        });
        if checked.is_err() {
            self.discard_buffered();
            return checked;
        }
        self.buffered[first..]
            .iter_mut()
            .for_each(|(put, duplicate_error)| (put.is_new, *duplicate_error) = (false, None));
        self.first_new = None;
        Ok(())
    }

    pub(super) fn note_written(
        &mut self,
        keys: Vec<Option<(Key, DuplicateError)>>,
        done: usize,
    ) -> Result<()> {
        if let Some(Some((_, duplicate_error))) = keys.get(done) {
            return Err(duplicate_error());
        }
        let new = keys.into_iter().flatten();
        self.new.extend(new.take(NEW_MAX.saturating_sub(self.new.len())));
        Ok(())
    }

    /// Flushes the buffer if it contains one of these keys.
    pub(super) async fn flush_keys(&mut self, keyspace: &KeyspaceName, keys: &[Bytes]) -> Result<()> {
        self.check_access(keyspace)?;
        let is_buffered = keys.iter().any(|key| self.buffer_position(keyspace, key).is_some());
        if is_buffered { self.flush().await } else { Ok(()) }
    }

    /// The position of a key among the buffered writes.
    #[inline]
    pub(super) fn buffer_position(&self, keyspace: &str, key: &[u8]) -> Option<usize> {
        if self.buffer_positions.is_empty() {
            return None;
        }
        let is_it = |&position: &usize| {
            let (put, _) = &self.buffered[position];
            put.key == key && *put.keyspace == *keyspace
        };
        self.buffer_positions.find(hash_of(keyspace, key), is_it).copied()
    }

    /// Flushes the buffered writes if a scan of this keyspace has to see some of them.
    pub(super) async fn prepare_scan(&mut self, keyspace: &KeyspaceName) -> Result<()> {
        self.check_access(keyspace)?;
        if self.has_buffered(keyspace) { self.flush().await } else { Ok(()) }
    }

    pub(super) fn has_buffered(&self, keyspace: &KeyspaceName) -> bool {
        self.buffered.iter().any(|(put, _)| put.keyspace == *keyspace)
    }

    /// Takes the inserted keys, each with its duplicate key error.
    pub fn take_new(&mut self) -> Vec<(Key, DuplicateError)> {
        std::mem::take(&mut self.new)
    }
}
