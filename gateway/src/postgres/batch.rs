//! The statements of one query message, or those up to a `Sync`, form one transaction.
//!
//! A `SET` does not open a transaction in the session, so the settings to restore after a failure are kept here.

use super::connection::{End, Wire};
use super::encoding::{check_statement, may_fail_after_write};
use super::running;
use super::sending::Early;
use trandb_sql::session::{Answer, Prepared, Session, Settings, Status};
use trandb_sql::value::Value;
use trandb_sql::{Result, SqlError};

/// See the [module](self).
#[derive(Default)]
pub(super) struct Batch {
    /// The settings before the first statement of the current transaction.
    settings: Option<Settings>,
    /// The transaction has ended since [`Self::take_ended`] was last called.
    has_ended: bool,
}

impl Batch {
    /// Runs a statement of the batch.
    pub(super) async fn execute(
        &mut self,
        wire: &mut Wire,
        session: &mut Session,
        prepared: &Prepared,
        params: &[Value],
        is_alone: bool,
        early: Option<Early<'_>>,
    ) -> Result<Result<Answer>, End> {
        let encoding = wire.output.encoding();
        if let Err(error) = check_statement(prepared, encoding) {
            return Ok(Err(error));
        }
        self.settings.get_or_insert_with(|| session.settings().clone());

        let is_alone = is_alone && !may_fail_after_write(prepared, encoding);
        let result = running::execute(wire, session, prepared, params, is_alone, early).await?;
        if let Ok(Answer::Done(tag)) = &result
            && session.status() == Status::Idle
        {
            match tag.as_str() {
                "ROLLBACK" => self.roll_back(session),
                "COMMIT" | "DISCARD ALL" => self.end(),
                _ => {}
            }
        }
        wire.output.follow_settings(session.settings());
        Ok(result)
    }

    /// Reports an error, which fails the transaction.
    pub(super) async fn fail(&mut self, wire: &mut Wire, session: &mut Session, error: &SqlError) {
        session.fail().await;
        if session.status() == Status::Idle {
            self.roll_back(session);
        }
        wire.output.follow_settings(session.settings());
        wire.output.error(&session.with_schema_name(error.clone()).await);
    }

    /// Commits the transaction, unless `BEGIN` has made it outlast the batch.
    pub(super) async fn finish(&mut self, wire: &mut Wire, session: &mut Session) {
        match session.end_implicit().await {
            Err(error) => Box::pin(self.fail(wire, session, &error)).await,
            Ok(()) if session.status() == Status::Idle => self.end(),
            Ok(()) => {}
        }
    }

    /// Whether a transaction has ended since the last call, and its portals with it.
    pub(super) fn take_ended(&mut self) -> bool {
        std::mem::take(&mut self.has_ended)
    }

    fn roll_back(&mut self, session: &mut Session) {
        if let Some(settings) = self.settings.take() {
            session.restore_settings(settings);
        }
        self.end();
    }

    fn end(&mut self) {
        *self = Self { settings: None, has_ended: true };
    }
}
