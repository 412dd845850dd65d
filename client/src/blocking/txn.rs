//! Blocking transactions.

use super::{Client, iterate, wait};
use crate::txn::Runs;
use crate::{
    Change, Condition, Error, FromValue, Page, ScanRequest, Timestamp, ToValue, TxnId, TxnOptions, Versioned,
};
use bytes::Bytes;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::{Handle, Runtime};

/// A blocking [`Txn`](crate::Txn). If it is dropped before a commit, it is aborted, and the drop waits up to a second for that.
pub struct Txn {
    /// None once it has been taken for a commit or abort.
    txn: Option<crate::Txn>,
    runtime: Arc<Runtime>,
}

macro_rules! forwards {
    ($($name:ident($($arg:ident: $type:ty),*) -> $output:ty),* $(,)?) => {
        $(
            #[doc = concat!("See [`Txn::", stringify!($name), "`](crate::Txn::", stringify!($name), ").")]
            ///
            /// # Errors
            /// As for the async method.
            pub fn $name(&self, $($arg: $type),*) -> Result<$output, Error> {
                wait(&self.runtime, self.txn().$name($($arg),*))
            }
        )*
    };
}

impl Txn {
    /// See [`Txn::id`](crate::Txn::id).
    pub fn id(&self) -> TxnId {
        self.txn().id()
    }

    /// See [`Txn::read_at`](crate::Txn::read_at).
    pub fn read_at(&self) -> Timestamp {
        self.txn().read_at()
    }

    /// See [`Txn::with_keyspace`](crate::Txn::with_keyspace).
    #[must_use]
    pub fn with_keyspace(&self, keyspace: impl Into<String>) -> Self {
        Self { txn: Some(self.txn().with_keyspace(keyspace)), runtime: self.runtime.clone() }
    }

    /// See [`Txn::get_as`](crate::Txn::get_as).
    pub fn get_as<T: FromValue>(&self, key: impl AsRef<[u8]>) -> Result<Option<T>, Error> {
        wait(&self.runtime, self.txn().get_as(key))
    }

    /// See [`Txn::pages`](crate::Txn::pages). The iterator ends after an error.
    pub fn pages(&self, scan: ScanRequest) -> impl Iterator<Item = Result<Page, Error>> {
        iterate(&self.runtime, self.txn().pages(scan))
    }

    forwards! {
        get(key: impl AsRef<[u8]>) -> Option<Versioned>,
        get_for_update(key: impl AsRef<[u8]>) -> Option<Versioned>,
        lock(key: impl AsRef<[u8]>) -> (),
        exists(key: impl AsRef<[u8]>) -> Option<Timestamp>,
        put(key: impl AsRef<[u8]>, value: impl Into<Bytes>) -> (),
        put_if(key: impl AsRef<[u8]>, value: impl Into<Bytes>, condition: Condition) -> (),
        put_for(key: impl AsRef<[u8]>, value: impl Into<Bytes>, ttl: Duration) -> (),
        change(key: impl AsRef<[u8]>, change: &Change) -> i64,
        delete(key: impl AsRef<[u8]>) -> (),
        delete_if(key: impl AsRef<[u8]>, condition: Condition) -> (),
        set(key: impl AsRef<[u8]>, value: impl ToValue) -> (),
        delete_range(range: ScanRequest) -> u64,
        scan(scan: ScanRequest) -> Page,
    }

    /// See [`Txn::commit`](crate::Txn::commit).
    ///
    /// # Errors
    /// As for the async method.
    pub fn commit(self) -> Result<Timestamp, Error> {
        wait(&self.runtime, self.txn().clone().commit())
    }

    /// See [`Txn::abort`](crate::Txn::abort).
    ///
    /// # Errors
    /// As for the async method.
    pub fn abort(self) -> Result<(), Error> {
        wait(&self.runtime, self.txn().clone().abort())
    }

    fn txn(&self) -> &crate::Txn {
        self.txn.as_ref().expect("only taken when the handle is consumed")
    }

    fn take(&mut self) -> crate::Txn {
        self.txn.take().expect("only taken when the handle is consumed")
    }
}

impl Drop for Txn {
    fn drop(&mut self) {
        let Some(txn) = self.txn.take().filter(|txn| !txn.is_settled()) else { return };
        let close = || wait(&self.runtime, txn.close());
        if Handle::try_current().is_ok() {
            // On a thread of another runtime, waiting may panic, which a drop must not.
            std::thread::scope(|scope| drop(scope.spawn(close)));
        } else {
            close();
        }
    }
}

impl Client {
    /// See [`Client::begin`](crate::Client::begin).
    ///
    /// # Errors
    /// As for the async method.
    pub fn begin(&self) -> Result<Txn, Error> {
        self.begin_with(TxnOptions::default())
    }

    /// See [`Client::begin_with`](crate::Client::begin_with).
    ///
    /// # Errors
    /// As for the async method.
    pub fn begin_with(&self, options: TxnOptions) -> Result<Txn, Error> {
        Ok(self.hold(wait(&self.runtime, self.client.begin_with(options))?))
    }

    /// See [`Client::begin_nearby`](crate::Client::begin_nearby).
    ///
    /// # Errors
    /// As for the async method.
    pub fn begin_nearby(&self, staleness: Duration) -> Result<Txn, Error> {
        Ok(self.hold(wait(&self.runtime, self.client.begin_nearby(staleness))?))
    }

    /// See [`Client::transact`](crate::Client::transact).
    ///
    /// # Errors
    /// As for the async method.
    pub fn transact<T>(&self, run: impl FnMut(&Txn) -> Result<T, Error>) -> Result<T, Error> {
        self.transact_with(TxnOptions::default(), run)
    }

    /// See [`Client::transact_with`](crate::Client::transact_with).
    ///
    /// # Errors
    /// As for the async method.
    pub fn transact_with<T>(
        &self,
        options: TxnOptions,
        mut run: impl FnMut(&Txn) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let mut runs = Runs::new(&self.client, options);
        loop {
            let mut txn = self.hold(wait(&self.runtime, runs.begin())?);
            let result = run(&txn);
            let txn = txn.take();
            if let Some(result) = wait(&self.runtime, runs.end(txn, result)) {
                wait(&self.runtime, runs.close());
                return result;
            }
        }
    }

    /// See [`Client::try_transact`](crate::Client::try_transact).
    pub fn try_transact<T, E: From<Error>>(&self, mut run: impl FnMut(&Txn) -> Result<T, E>) -> Result<T, E> {
        let mut runs = Runs::new(&self.client, TxnOptions::default());
        loop {
            let mut txn = self.hold(wait(&self.runtime, runs.begin())?);
            let result = run(&txn);
            if let Some(result) = wait(&self.runtime, runs.try_end(txn.take(), result)) {
                wait(&self.runtime, runs.close());
                return result;
            }
        }
    }

    fn hold(&self, txn: crate::Txn) -> Txn {
        Txn { txn: Some(txn), runtime: self.runtime.clone() }
    }
}
