//! An SQL session's access to its transaction's coordinator.

use super::actor::{Begun, Slot, begin};
use super::session::Session;
use crate::context::{Handle, Known};
use crate::database::{Database, RequestContext};
use crate::mailboxes::{SessionMessage, SessionRequest};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::sync::Arc;
use trandb_backend::{BeginSession, SessionOp, SessionReply, SessionTransaction};
use trandb_cluster::txn::{TxnOutcome, TxnRequest};
use trandb_cluster::{Error, TxnId};

struct SessionHandle {
    database: Database,
    txn: TxnId,
    handle: Handle,
    slot: Arc<Slot>,
    /// A statement has begun since the last operation.
    is_new_statement: bool,
    has_reused_values: bool,
}

impl Database {
    /// See [`KeyValue::begin_session`](trandb_backend::KeyValue::begin_session).
    pub(crate) async fn begin_for_session(
        &self,
        options: BeginSession,
        context: &RequestContext,
    ) -> Result<Box<dyn SessionTransaction>, Error> {
        self.allow_session(context)?;
        // It needs no idle timeout, because it ends when its handle is dropped.
        let Begun { txn, handle, slot, .. } =
            begin(self, options, true, std::time::Duration::MAX, context).await?;
        let database = self.clone();
        Ok(Box::new(SessionHandle {
            database,
            txn,
            handle,
            slot,
            is_new_statement: false,
            has_reused_values: false,
        }))
    }
}

impl SessionHandle {
    fn is_open(&self) -> bool {
        !self.handle.idle.has_ended() && !self.handle.is_dead()
    }

    /// The error for an operation on an ended transaction. A session that sends further operations has not requested its commit.
    fn ended(&self) -> Error {
        let why = match self.database.context.transactions.find(self.txn) {
            Known::Ended(TxnOutcome::Aborted(why)) => why,
            _ => "its coordinator is gone".to_owned(),
        };
        Error::aborted(self.txn, &why)
    }

    async fn execute(&mut self, op: SessionOp<'_>, context: &RequestContext) -> Result<SessionReply, Error> {
        if !self.is_open() {
            return Err(self.ended());
        }
        let mut slot = self.slot.lock().await;
        let Some(session) = slot.as_mut().filter(|session| session.txn() == self.txn) else {
            return Err(self.ended());
        };
        if std::mem::take(&mut self.is_new_statement) {
            session.begin_statement();
        }
        let result = session.run_for_session(op, context).await;
        self.has_reused_values = session.core.has_reused_values();
        let releases = Session::end_if_lost(&mut slot).await;
        if self.handle.is_dead() {
            // Its supervisor may have released its locks before this operation took one.
            Box::pin(Session::end(&mut slot, None)).await;
        }
        drop(slot);
        releases.wait().await;
        result
    }
}

impl SessionTransaction for SessionHandle {
    fn id(&self) -> TxnId {
        self.txn
    }

    fn begin_statement(&mut self) {
        self.is_new_statement = true;
    }

    fn has_reused_values(&self) -> bool {
        self.has_reused_values
    }

    fn run<'a>(
        &'a mut self,
        op: SessionOp<'a>,
        context: RequestContext,
    ) -> BoxFuture<'a, Result<SessionReply, Error>> {
        Box::pin(async move {
            let admitted = self.database.admit_session_op(&op, &context)?;
            let result = self.execute(op, &context).await;
            if let Some(admitted) = admitted {
                self.database.finish_session_op(&admitted, &result, &context);
            }
            result
        })
    }

    fn abort(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if self.handle.idle.has_ended() {
                return;
            }
            let mut slot = self.slot.lock().await;
            if slot.as_ref().is_some_and(|session| session.txn() == self.txn) {
                self.database.context.gauges.aborted_by_client();
                let releases = Session::end(&mut slot, None).await;
                drop(slot);
                releases.wait().await;
            }
        })
    }

    fn verify_locks(&self, asks_oracle: bool, context: RequestContext) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            let since = self.database.context.transactions.locking().held.locked_since(self.txn);
            if !self.is_open() {
                return Err(self.ended());
            }
            self.database.verify_locks(self.txn, since, asks_oracle, &context).await
        })
    }

    fn commit(
        &mut self,
        result: Option<Bytes>,
        siblings: Vec<TxnId>,
        context: RequestContext,
    ) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            self.database.allow_session(&context)?;
            if (result.is_some() || !siblings.is_empty())
                && let Some(session) =
                    self.slot.lock().await.as_mut().filter(|session| session.txn() == self.txn)
            {
                (session.logged_result, session.siblings) = (result, siblings);
            }
            self.database.txn_here(&TxnRequest::Commit { txn: self.txn }, &context).await.map(drop)
        })
    }
}

impl Drop for SessionHandle {
    fn drop(&mut self) {
        if self.is_open() {
            // It follows a commit that was requested, and then finds nothing to abort.
            let _ = self
                .handle
                .actor
                .cast(SessionMessage { txn: self.txn, request: SessionRequest::Abort(None) });
        }
    }
}
