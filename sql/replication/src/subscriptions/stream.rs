//! Receives the publisher's transactions, commits them in groups, and confirms each durable position.

use super::apply::Applier;
use super::lineage::Replay;
use super::loops::{Origins, Suspect};
use super::position::Position;
use super::publisher::Publisher;
use super::worker::Worker;
use trandb_api::fault::{Planted, is_planted};
use trandb_sql_catalog::definitions::subscriptions::OriginFilter;
use trandb_sql_exec::kv::CopyOutput;
use trandb_sql_exec::kv::subscriptions::{AppliedCommit, Progress, RingProbe, StartPositions};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::pgoutput::{Frame, Message};

/// How often an idle subscription stores the time of its last message.
const REPORT_MICROS: u64 = 10_000_000;

/// How long the other tables are streamed before a failed copy is tried again.
const COPY_RETRY_MICROS: u64 = 5_000_000;

#[derive(Default)]
pub(super) struct Stream {
    pub(super) position: Position,
    pub(super) applier: Applier,
    /// The connection, between two calls of [`Self::run`].
    publisher: Option<Publisher>,
    /// The beginning of the transaction before which the last call has stopped.
    deferred: Option<Message>,
    /// Set while the slot sends transactions that have been applied.
    replay: Option<Replay>,
    /// The last transaction that has begun, in this run or an earlier one.
    last_commit: Option<AppliedCommit>,
    origins: Origins,
    /// The probe among the uncommitted transactions.
    probe: Option<RingProbe>,
    /// The publisher is a TranDB cluster, which forgets no origin.
    keeps_origins: bool,
    /// The current transaction is left out for its origin.
    is_omitted: bool,
    /// A table has yet to be copied.
    lacks_copy: bool,
    message_times: Option<(i64, i64)>,
    committed_at: i64,
}

impl Stream {
    pub(super) fn new(tables: StartPositions) -> Self {
        Self { applier: Applier::new(tables), ..Self::default() }
    }

    async fn start(&mut self, worker: &mut Worker<'_>) -> Result<Publisher> {
        let (mut publisher, slot_lsn) = Box::pin(worker.connect()).await?;
        let progress = &worker.progress;
        (self.replay, self.last_commit) = (Replay::of(progress, slot_lsn), progress.last_commit);
        self.replay.take_if(|_| is_planted(Planted::SubscriptionSkipsReplay));
        self.position = Position::at(progress.lsn);
        let start = if self.replay.is_some() { slot_lsn } else { progress.lsn };
        self.keeps_origins = publisher.is_trandb(worker.session).await?;
        publisher.start_streaming(start, worker.subscription, worker.session).await?;
        Ok(publisher)
    }

    /// Returns at `until` or `disable_at_lsn`. Without the first, also when a failed copy is due again, or it has passed the transaction of `SKIP`.
    pub(super) async fn run(&mut self, worker: &mut Worker<'_>, until: Option<u64>) -> Result<()> {
        let mut publisher = match self.publisher.take() {
            Some(publisher) => publisher,
            None => self.start(worker).await?,
        };
        self.position.limit = until.into_iter().chain(worker.progress.disable_at_lsn).min();
        self.lacks_copy = self.applier.start_positions.values().any(Option::is_none);
        if until.is_none() && self.replay.is_none() {
            publisher.connection.confirm(worker.progress.lsn);
        }
        if !self.position.is_at_limit() {
            self.receive(&mut publisher, worker, until.is_some()).await?;
        }
        self.publisher = Some(publisher);
        Ok(())
    }

    async fn receive(
        &mut self,
        publisher: &mut Publisher,
        worker: &mut Worker<'_>,
        must_arrive: bool,
    ) -> Result<()> {
        let database = worker.session.shared.database.clone();
        let began = database.now();
        if let Some(begin) = self.deferred.take() {
            Box::pin(self.take_message(begin, began, worker)).await?;
        }
        loop {
            let output = match self.position.is_at_limit() {
                true => CopyOutput::Idle,
                false => publisher.connection.receive(self.position.wait_micros(database.now())).await?,
            };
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
                // Clients that poll the slot's confirmed position expect the initial copies to be complete.
                if !must_arrive {
                    publisher.connection.confirm(worker.progress.lsn);
                }
                let is_copy_due = self.lacks_copy && now.abs_diff(began) >= COPY_RETRY_MICROS;
                if self.position.is_at_limit() || !must_arrive && (worker.has_skipped() || is_copy_due) {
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
                let (bytes, message) = (data.len(), Message::decode(data)?);
                if let Message::Begin { commit_lsn, time, .. } = message {
                    self.follow_replay(commit_lsn, Some(time), worker).await?;
                }
                if self.replay.is_some() && !matches!(message, Message::Relation(_)) {
                    return Ok(());
                }
                self.applier.count(bytes);
                self.take_message(message, now, worker).await
            }
            Frame::Keepalive { end_lsn, time, .. } => {
                self.message_times = Some((time, now));
                self.follow_replay(end_lsn, None, worker).await?;
                if self.replay.is_some() {
                    return Ok(());
                }
                self.position.keepalive(
                    end_lsn,
                    now,
                    self.lacks_copy || now.abs_diff(self.committed_at) >= REPORT_MICROS,
                );
                Ok(())
            }
            Frame::StatusUpdate { .. } => {
                Err(SqlError::new(state::PROTOCOL_VIOLATION, "the publisher has sent a status update"))
            }
        }
    }

    /// Nothing is confirmed during a replay, so an interrupted one starts again.
    async fn follow_replay(&mut self, lsn: u64, time: Option<i64>, worker: &mut Worker<'_>) -> Result<()> {
        match self.replay.as_mut().map(|replay| replay.take(lsn, time)) {
            Some(Ok(true)) => self.replay = None,
            Some(Err(gap)) => return Box::pin(worker.stop(gap)).await,
            Some(Ok(false)) | None => {}
        }
        Ok(())
    }

    async fn take_message(&mut self, message: Message, now: i64, worker: &mut Worker<'_>) -> Result<()> {
        match message {
            Message::Begin { commit_lsn, time, .. } => {
                // A transaction loses its origin when the publisher's own subscription is dropped.
                let has_returned = commit_lsn == worker.progress.returned_lsn;
                self.applier.has_local_origin =
                    has_returned && worker.subscription.origin != Some(OriginFilter::Any);
                (self.is_omitted, self.applier.suspect) = (false, None);
                if self.position.begin(commit_lsn, now)? {
                    self.last_commit = Some(AppliedCommit { lsn: commit_lsn, time });
                    self.applier.suspect = self.suspect(false, worker);
                } else if self.position.is_at_limit() {
                    self.deferred = Some(message);
                }
                Ok(())
            }
            Message::Commit { end_lsn, .. } => {
                self.probe = self.probe.or_else(|| self.applier.suspect.as_ref()?.next_probe(now));
                self.position.end(end_lsn, now)
            }
            Message::Relation(relation) => self.applier.define(relation, worker.session).await,
            Message::Origin { name, .. } => {
                let filter = worker.subscription.origin;
                self.is_omitted = filter == Some(OriginFilter::None);
                self.applier.suspect = self.suspect(true, worker);
                self.applier.has_local_origin |=
                    filter.is_none() && Box::pin(self.origins.is_local(&name, worker)).await?;
                Ok(())
            }
            Message::Type { .. } | Message::Logical { .. } => Ok(()),
            change => match self.position.of_change()? {
                Some(lsn) if lsn != worker.subscription.skip_lsn && !self.is_omitted => {
                    self.applier.add(change, lsn, worker.session).await
                }
                _ => Ok(()),
            },
        }
    }

    /// The current transaction, if it may have come from this database.
    fn suspect(&self, is_forwarded: bool, worker: &Worker<'_>) -> Option<Suspect> {
        let is_checked =
            worker.subscription.origin != Some(OriginFilter::Any) && (is_forwarded || !self.keeps_origins);
        let commit = self.last_commit.filter(|commit| is_checked && commit.may_be_of_trandb())?;
        let is_ignored = is_planted(Planted::SubscriptionIgnoresRings);
        (!is_ignored).then(|| Suspect::new(commit.time, is_forwarded, worker.progress.probe))
    }

    async fn commit(&mut self, worker: &mut Worker<'_>, now: i64) -> Result<()> {
        self.applier.flush(worker.session).await?;
        let advance = |progress: &mut Progress| {
            (progress.lsn, progress.last_commit, progress.message_times) =
                (self.position.lsn, self.last_commit, self.message_times);
            if let Some(probe) = self.probe {
                progress.probe = Some(RingProbe { lsn: progress.lsn, ..probe });
            }
            if progress.lsn > progress.failed_lsn && !self.lacks_copy {
                (progress.failed_lsn, progress.last_error) = (0, None);
            }
        };
        worker.commit(&advance).await?;
        self.position.committed();
        (self.probe, self.committed_at) = (None, now);
        Ok(())
    }
}
