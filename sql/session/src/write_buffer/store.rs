//! Reads and writes through the write buffer and the statement's view.

use super::{WAITING_BYTES_MAX, WAITING_MAX, WriteBuffer};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::sync::Arc;
use std::time::Duration;
use trandb_sql_catalog::store::{
    Amendment, AutomaticWrites, Lease, Lock, LockAhead, LockedAhead, Page, Put, Range, Reading, Snapshot,
    Taken, Values,
};
use trandb_sql_exec::kv::{KvTransaction, SortedLoad};
use trandb_sql_expr::pushdown::{Answers, Fragment};
use trandb_sql_types::error::{Result, SqlError};

impl KvTransaction for WriteBuffer {
    fn begin_statement(&mut self) -> BoxFuture<'_, Result<()>> {
        self.views.reset();
        self.has_waited = false;
        self.inner.begin_statement()
    }

    fn has_single_snapshot(&self) -> bool {
        self.inner.has_single_snapshot()
    }

    fn snapshot(&mut self) -> BoxFuture<'_, Result<Snapshot>> {
        self.inner.snapshot()
    }

    fn try_lock<'a>(
        &'a mut self,
        keyspace: &'a Arc<str>,
        keys: &'a [Bytes],
        lock: Lock,
        wait: Duration,
    ) -> BoxFuture<'a, Result<Option<Values>>> {
        Box::pin(async move {
            self.flush_keys(keyspace, keys).await?;
            self.inner.try_lock(keyspace, keys, lock, wait).await
        })
    }

    fn lock<'a>(
        &'a mut self,
        keyspace: &'a Arc<str>,
        keys: &'a [Bytes],
        lock: Lock,
    ) -> BoxFuture<'a, Result<Values>> {
        Box::pin(async move {
            self.flush_keys(keyspace, keys).await?;
            self.wait_for(keyspace, keys, lock).await
        })
    }

    fn lock_ahead<'a>(&'a mut self, ahead: LockAhead<'a>) -> BoxFuture<'a, Result<LockedAhead>> {
        Box::pin(self.lock_buffered_ahead(ahead))
    }

    fn amend(&mut self, amendment: Amendment) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            self.locks.amend(&amendment).await;
            match &amendment {
                Amendment::Savepoints(_) => self.flush().await?,
                Amendment::RollBack => {
                    self.discard_buffered();
                    self.forget_own_reads();
                    self.automatic.abandoned.clear();
                }
                Amendment::Discard(keyspace) => {
                    self.waiting.retain(|(put, _)| put.keyspace != *keyspace);
                    let keys = self.waiting.iter().map(|(put, _)| (put.keyspace.clone(), put.key.clone()));
                    self.places = keys.zip(0..).collect();
                }
                Amendment::Create(_)
                | Amendment::Snapshot(_)
                | Amendment::SaveSnapshot(_)
                | Amendment::RestoreSnapshot(_)
                | Amendment::Observe(_)
                | Amendment::ReadLatest(_)
                | Amendment::ExpectBulk
                | Amendment::DoubleLimits
                | Amendment::ForbidReferences(..)
                | Amendment::Guard(..)
                | Amendment::ForbidWrites { .. } => {}
            }
            self.inner.amend(amendment).await
        })
    }

    fn written(&mut self, range: Range) -> BoxFuture<'_, Result<Page>> {
        Box::pin(async move {
            self.flush().await?;
            self.inner.written(range).await
        })
    }

    fn get<'a>(
        &'a mut self,
        keyspace: &'a Arc<str>,
        key: Bytes,
        how: Reading,
    ) -> BoxFuture<'a, Result<Option<Bytes>>> {
        Box::pin(async move {
            self.check_access(keyspace)?;
            if self.views.has_images(keyspace, how) {
                return Ok(self.get_all(keyspace, vec![key], how).await?.pop().flatten());
            }
            let key = (keyspace.clone(), key);
            if let Some(&place) = self.places.get(&key) {
                if let (put, None) = &self.waiting[place] {
                    return Ok(put.value.clone());
                }
                self.flush().await?;
            }
            let tracked = self.tracks_reads(keyspace, how).then(|| [key.1.clone()]);
            let how = self.reading(how);
            let value = self.inner.get(keyspace, key.1, how).await?;
            self.require_maintained(keyspace).await?;
            if let Some(keys) = tracked {
                self.note_reads(keyspace, &keys, std::slice::from_ref(&value)).await?;
            }
            Ok(value)
        })
    }

    fn get_all<'a>(
        &'a mut self,
        keyspace: &'a Arc<str>,
        keys: Vec<Bytes>,
        how: Reading,
    ) -> BoxFuture<'a, Result<Vec<Option<Bytes>>>> {
        Box::pin(async move {
            self.flush_keys(keyspace, &keys).await?;
            let (has_images, is_tracked) =
                (self.views.has_images(keyspace, how), self.tracks_reads(keyspace, how));
            let kept = if has_images || is_tracked { keys.clone() } else { Vec::new() };
            let mut values = self.inner.get_all(keyspace, keys, how).await?;
            self.require_maintained(keyspace).await?;
            if is_tracked {
                self.note_reads(keyspace, &kept, &values).await?;
            }
            if has_images {
                Box::pin(self.views.correct_values(keyspace, &kept, &mut values)).await?;
            }
            Ok(values)
        })
    }

    fn scan(&mut self, range: Range) -> BoxFuture<'_, Result<Page>> {
        Box::pin(async move {
            self.prepare_scan(&range.keyspace).await?;
            if range.how == Reading::Checked && range.start.is_empty() && range.end.is_none() {
                self.read_whole.insert(range.keyspace.clone());
            }
            let page = self.inner.scan(range.clone()).await?;
            self.require_maintained(&range.keyspace).await?;
            self.views.correct(page, &range, false).await
        })
    }

    fn scan_reverse(&mut self, range: Range) -> BoxFuture<'_, Result<Page>> {
        Box::pin(async move {
            self.prepare_scan(&range.keyspace).await?;
            let page = self.inner.scan_reverse(range.clone()).await?;
            self.require_maintained(&range.keyspace).await?;
            self.views.correct(page, &range, true).await
        })
    }

    fn scan_all(&mut self, ranges: Vec<Range>) -> BoxFuture<'_, Result<Vec<Page>>> {
        Box::pin(async move {
            for range in &ranges {
                self.prepare_scan(&range.keyspace).await?;
            }
            if ranges.iter().any(|range| self.views.has_images(&range.keyspace, range.how)) {
                return trandb_sql_exec::kv::scan_each(self, ranges).await;
            }
            let mut keyspaces = Vec::from_iter(ranges.iter().map(|range| range.keyspace.clone()));
            keyspaces.dedup();
            let pages = self.inner.scan_all(ranges).await?;
            for keyspace in keyspaces {
                self.require_maintained(&keyspace).await?;
            }
            Ok(pages)
        })
    }

    fn send(
        &mut self,
        range: Range,
        fragment: Arc<Fragment>,
    ) -> BoxFuture<'_, Result<Option<Box<dyn Answers>>>> {
        Box::pin(async move {
            self.check_access(&range.keyspace)?;
            if let Some(keyspace) = fragment.joined_keyspace() {
                self.check_access(&Arc::from(keyspace))?;
            }
            self.flush().await?;
            if [&*range.keyspace]
                .into_iter()
                .chain(fragment.joined_keyspace())
                .any(|read| self.views.has_images(read, range.how))
            {
                return Ok(None);
            }
            let keyspace = range.keyspace.clone();
            let answers = self.inner.send(range, fragment.clone()).await?;
            for keyspace in [&*keyspace].into_iter().chain(fragment.joined_keyspace()) {
                self.require_maintained(keyspace).await?;
            }
            Ok(answers)
        })
    }

    fn write_all(&mut self, puts: Vec<Put>) -> BoxFuture<'_, Result<usize>> {
        Box::pin(async move {
            self.flush().await?;
            for same in puts.chunk_by(|left, right| left.keyspace == right.keyspace) {
                if self.views.is_read_by_others(&same[0].keyspace) {
                    same.iter().for_each(|put| self.views.note_write(&put.keyspace, &put.key, None));
                }
            }
            self.read_before_images().await?;
            self.inner.write_all(puts).await
        })
    }

    fn write<'a>(
        &'a mut self,
        keyspace: &'a Arc<str>,
        key: Bytes,
        value: Option<Bytes>,
    ) -> BoxFuture<'a, Result<()>> {
        self.put(keyspace, key, value, None)
    }

    fn put<'a>(
        &'a mut self,
        keyspace: &'a Arc<str>,
        key: Bytes,
        value: Option<Bytes>,
        taken: Option<Taken>,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            self.check_access(keyspace)?;
            if !self.written.contains(keyspace) {
                self.written.insert(keyspace.clone());
            }
            self.locks.note_write(keyspace, &key);
            let known = (keyspace.clone(), key.clone());
            let place = self.places.get(&known).copied();
            self.views.note_write(keyspace, &key, place.map(|place| &self.waiting[place].0.value));
            // A key that the transaction has just deleted is free, and others cannot take it before the commit.
            if let Some(place) = place
                && let (waiting, None) = &mut self.waiting[place]
                && (taken.is_none() || waiting.value.is_none())
            {
                self.bytes += value.as_ref().filter(|_| waiting.value.is_none()).map_or(0, Bytes::len);
                waiting.value = value;
                return Ok(());
            }
            let is_full = self.waiting.len() >= WAITING_MAX || self.bytes >= WAITING_BYTES_MAX;
            if is_full || place.is_some() {
                self.flush().await?;
            }
            self.places.insert(known, self.waiting.len());
            let put = Put { keyspace: keyspace.clone(), key, value, is_new: taken.is_some() };
            self.bytes += put.key.len() + put.value.as_ref().map_or(0, Bytes::len);
            self.waiting.push((put, taken));
            Ok(())
        })
    }

    fn flush(&mut self) -> BoxFuture<'_, Result<()>> {
        match self.waiting.is_empty() {
            true => Box::pin(std::future::ready(Ok(()))),
            false => Box::pin(self.write_waiting()),
        }
    }

    fn flush_inserts(&mut self) -> BoxFuture<'_, Result<()>> {
        match self.waiting.iter().any(|(_, taken)| taken.is_some()) {
            true if self.defers_flush() => Box::pin(self.check_new()),
            true => self.flush(),
            false => Box::pin(std::future::ready(Ok(()))),
        }
    }

    fn flush_statement(&mut self) -> BoxFuture<'_, Result<()>> {
        if self.inner.is_loading() && !self.views.is_in_function() {
            return Box::pin(async move {
                self.flush().await?;
                self.inner.flush().await
            });
        }
        match self.is_one_write() {
            true => Box::pin(std::future::ready(Ok(()))),
            false => self.flush_inserts(),
        }
    }

    fn has_ingested(&self, keyspace: &str) -> bool {
        self.inner.has_ingested(keyspace)
    }

    fn begin_load(&mut self, keyspace: &Arc<str>, duplicate: &SqlError) -> Option<SortedLoad> {
        self.inner.begin_load(keyspace, duplicate)
    }

    fn automatic_writes(&mut self) -> Option<&mut AutomaticWrites> {
        Some(&mut self.automatic)
    }

    fn set_lease(&mut self, lease: Lease) {
        self.inner.set_lease(lease);
    }

    fn commit(mut self: Box<Self>) -> BoxFuture<'static, Result<()>> {
        Box::pin(async move {
            let result = match self.write_last().await {
                Ok(()) => self.inner.commit().await,
                Err(error) => {
                    self.inner.abort().await;
                    Err(error)
                }
            };
            self.locks.release().await;
            result
        })
    }

    fn abort(self: Box<Self>) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            self.inner.abort().await;
            self.locks.release().await;
        })
    }
}
