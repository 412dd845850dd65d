//! Receives the publisher's transactions, commits them in groups, and confirms each durable position.

use super::apply::Applier;
use super::position::Position;
use super::publisher::Publisher;
use super::worker::Worker;
use trandb_sql_exec::kv::CopyOutput;
use trandb_sql_exec::kv::subscriptions::{Progress, StartPositions};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::pgoutput::{Frame, Message};
use trandb_sql_types::value::scalars::Lsn;

/// How often an idle subscription stores the time of its last message.
const REPORT_MICROS: u64 = 10_000_000;

/// How long the other tables are streamed before a failed copy is tried again.
const COPY_RETRY_MICROS: u64 = 5_000_000;

/// A publisher would silently start at the slot's position, or wait until its log reaches the requested one.
fn start_lsn(progress: &Progress, (first, last): (u64, u64)) -> Result<u64> {
    let own = Lsn(progress.lsn);
    let (message, hint) = if progress.has_used_slot && first > progress.lsn {
        (
            format!(
                "the replication slot has advanced to {}, so transactions since {own} may be missing",
                Lsn(first)
            ),
            "Copy the data again, or accept the gap with ALTER SUBSCRIPTION ... SET (slot_name = ...).",
        )
    } else if last < progress.lsn {
        (
            format!("the publisher's log ends at {}, but the subscription has reached {own}", Lsn(last)),
            "If the publisher was replaced or restored, create the subscription again.",
        )
    } else {
        return Ok(first.max(progress.lsn));
    };
    Err(SqlError::new(state::OBJECT_NOT_IN_PREREQUISITE_STATE, message).hint(hint))
}

#[derive(Default)]
pub(super) struct Stream {
    pub(super) position: Position,
    applier: Applier,
    has_failed_copy: bool,
    message_times: Option<(i64, i64)>,
    committed_at: i64,
}

impl Stream {
    pub(super) fn new(tables: StartPositions) -> Self {
        Self {
            has_failed_copy: tables.values().any(Option::is_none),
            applier: Applier::new(tables),
            ..Self::default()
        }
    }

    /// Returns when a failed copy is due again, or when it has passed the transaction of `SKIP`.
    pub(super) async fn run(&mut self, worker: &mut Worker<'_>) -> Result<()> {
        let (database, subscription) = (worker.session.shared.database.clone(), worker.subscription);
        let mut publisher = Publisher::connect(subscription, worker.session).await?;
        let lsn = start_lsn(&worker.progress, publisher.available_range(worker.session).await?)?;
        publisher.start_streaming(lsn, subscription.is_binary, worker.session).await?;
        self.position = Position::at(lsn);

        let began = database.now();
        loop {
            let output = publisher.connection.receive(self.position.wait_micros(database.now())).await?;
            let (now, is_idle) = (database.now(), matches!(output, CopyOutput::Idle));
            match output {
                CopyOutput::Data(data) => self.take_frame(Frame::decode(data)?, now, worker).await?,
                CopyOutput::Idle => {}
                CopyOutput::End => {
                    return Err(SqlError::new(
                        state::CONNECTION_FAILURE,
                        "the publisher has ended the stream",
                    ));
                }
            }
            worker.stay_alive().await?;

            if self.position.should_commit(now, is_idle, worker.progress.failed_lsn) {
                Box::pin(self.commit(worker, now)).await?;
                publisher.connection.confirm(worker.progress.lsn);
                if worker.has_skipped() || self.has_failed_copy && now.abs_diff(began) >= COPY_RETRY_MICROS {
                    return Ok(());
                }
            } else if self.applier.is_full() {
                self.applier.flush(worker.session).await?;
            }
        }
    }

    async fn take_frame(&mut self, frame: Frame, now: i64, worker: &mut Worker<'_>) -> Result<()> {
        match frame {
            Frame::XLogData { time, data, .. } => {
                self.message_times = Some((time, now));
                self.applier.count(data.len());
                self.take_message(Message::decode(data)?, now, worker).await
            }
            Frame::Keepalive { end_lsn, time, .. } => {
                self.message_times = Some((time, now));
                self.position.keepalive(
                    end_lsn,
                    now,
                    self.has_failed_copy || now.abs_diff(self.committed_at) >= REPORT_MICROS,
                );
                Ok(())
            }
            Frame::StatusUpdate { .. } => {
                Err(SqlError::new(state::PROTOCOL_VIOLATION, "the publisher has sent a status update"))
            }
        }
    }

    async fn take_message(&mut self, message: Message, now: i64, worker: &mut Worker<'_>) -> Result<()> {
        match message {
            Message::Begin { commit_lsn, .. } => self.position.begin(commit_lsn),
            Message::Commit { end_lsn, .. } => self.position.end(end_lsn, now),
            Message::Relation(relation) => self.applier.define(relation, worker.session).await,
            Message::Origin { .. } | Message::Type { .. } => Ok(()),
            change => match self.position.of_change()? {
                Some(lsn) if lsn != worker.subscription.skip_lsn => {
                    self.applier.add(change, lsn, worker.session).await
                }
                _ => Ok(()),
            },
        }
    }

    async fn commit(&mut self, worker: &mut Worker<'_>, now: i64) -> Result<()> {
        self.applier.flush(worker.session).await?;
        let advance = |progress: &mut Progress| {
            (progress.lsn, progress.has_used_slot, progress.message_times) =
                (self.position.lsn, true, self.message_times);
            if progress.lsn > progress.failed_lsn && !self.has_failed_copy {
                (progress.failed_lsn, progress.last_error) = (0, None);
            }
        };
        worker.commit(&advance).await?;
        self.position.committed();
        self.committed_at = now;
        Ok(())
    }
}
