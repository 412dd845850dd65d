//! Keeps uncommitted values inside the session.
//!
//! A statement may lock a busy row while the commit of its *predecessor* is being replicated. The transaction's own commit fails without
//! that one. All that could reveal the row before then waits for the predecessor's outcome, except the row count of a successful write.

use crate::{Session, StatementResult};
use trandb_api::fault::{Planted, is_planted};
use trandb_sql_types::error::Result;
use trandb_sql_types::parse::ast::{Statement, Transaction};

/// Whether a statement's locks may come early. Its effects are all transactional, and its result passes [`Session::confirm`].
pub(crate) fn is_pipelined(statement: &Statement) -> bool {
    matches!(statement, Statement::Query(_) | Statement::Dml(_) | Statement::Call(_) | Statement::Do { .. })
}

/// Whether a statement may begin while the transaction has predecessors.
pub(crate) fn admits_predecessors(statement: &Statement) -> bool {
    match statement {
        Statement::Transaction(control) => !matches!(control, Transaction::SetConstraints { .. }),
        Statement::Execute { .. } | Statement::Notify { .. } => true,
        other => is_pipelined(other),
    }
}

/// Whether a result only says that a statement has changed rows.
pub(crate) fn is_row_count(statement: &Statement, result: &Result<StatementResult>) -> bool {
    matches!((statement, result), (Statement::Dml(_), Ok(StatementResult::Done(tag))) if !tag.ends_with(" 0"))
}

impl Session {
    /// Permits early locks or forbids them, and returns the previous setting.
    #[inline]
    pub(crate) fn set_pipelined(&mut self, is_pipelined: bool) -> bool {
        if let Some(open) = &mut self.open {
            open.store.set_pipelined(is_pipelined);
        }
        std::mem::replace(&mut self.is_pipelined, is_pipelined)
    }

    pub(crate) fn has_predecessors(&self) -> bool {
        self.open.as_ref().is_some_and(|open| open.store.has_predecessors())
    }

    /// Fails with `40001` if a predecessor is lost. The statement's notices are discarded then.
    pub(crate) async fn await_predecessors(&mut self) -> Result<()> {
        let Some(open) = self.open.as_mut().filter(|open| open.store.has_predecessors()) else {
            return Ok(());
        };
        open.store.await_predecessors().await.inspect_err(|_| self.notices.truncate(0))
    }

    /// Returns a result once it may be shown. One that `reveals_nothing` waits only if there are notices.
    pub(crate) async fn confirm<T>(&mut self, result: Result<T>, reveals_nothing: bool) -> Result<T> {
        let may_return = reveals_nothing && self.notices.is_empty();
        if !may_return && !is_planted(Planted::ResultsIgnorePredecessors) {
            self.await_predecessors().await?;
        }
        result
    }
}
