//! Drives one [split or merge](trandb_cluster::reshape). It keeps no state of its own, so a new system leader simply starts it again.

use super::copy::{Copier, request};
use crate::kv::KvClient;
use crate::system::SystemClient;
use futures_util::future::try_join_all;
use futures_util::stream::{self, StreamExt, TryStreamExt};
use std::time::Duration;
use tokio::time::{Instant, sleep};
use trandb_cluster::health::names;
use trandb_cluster::layout::{LayoutCommand, Reshape};
use trandb_cluster::reshape::{Inheritance, ReshapeStatus, ReshapeStep, Stage};
use trandb_cluster::span::Span;
use trandb_cluster::{Error, PartitionId, Timestamp};
use trandb_runtime::fault::{Planted, is_planted, reach};

/// A pass that copies the newest writes in this time is short enough to be repeated while writes wait.
const PASS_MAX: Duration = Duration::from_millis(20);

/// The passes of one attempt. They end early once they stop getting shorter.
const PASSES_MAX: u32 = 12;

/// After a longer pass the attempt is given up, because requests would time out while they wait.
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// How long the first attempt waits for prepared transactions. Each further one waits twice as long.
const DRAIN: Duration = Duration::from_millis(100);
const DRAIN_ATTEMPTS_MAX: u32 = 5;

/// How often a relocation runs through these attempts. It closes many sources, so an attempt fails more often.
const RELOCATION_ROUNDS: u32 = 4;

/// The commits that a pass takes, and that a transaction takes from its prepare to its resolution. Their measured time is added to the times above.
const PASS_COMMITS: u32 = 6;
const DRAIN_COMMITS: u32 = 8;

/// Commits wait no longer for one attempt.
const DRAIN_MAX: Duration = Duration::from_secs(8);

/// The sources whose newest writes are copied concurrently.
const CONCURRENT_SOURCES: usize = 8;

/// The interval between checks whether the sources have drained.
const POLL: Duration = Duration::from_millis(2);

struct Driver<'a> {
    copier: Copier<'a>,
    reshape: &'a Reshape,
}

/// Runs a reshape to its end. With `gives_up` it is cancelled if that is still possible. Returns whether its targets serve.
pub(super) async fn run(kv: &KvClient, id: u64, reshape: &Reshape, gives_up: bool) -> Result<bool, Error> {
    let driver = Driver { copier: Copier { kv, id, reshape }, reshape };
    let is_done = reshape.is_published || driver.hand_over(gives_up).await?;
    driver.all(&reshape.sources, if is_done { ReshapeStep::Clear } else { ReshapeStep::Cancel }).await?;
    reach("reshape-cleared");
    SystemClient::of(kv).change_layout(LayoutCommand::Finish(id), &request()).await?;
    Ok(is_done)
}

fn is_retired(status: &ReshapeStatus) -> bool {
    matches!(status.stage, Stage::Retired { .. })
}

impl Driver<'_> {
    async fn all(
        &self,
        partitions: &[(PartitionId, Span)],
        step: ReshapeStep,
    ) -> Result<Vec<ReshapeStatus>, Error> {
        try_join_all(partitions.iter().map(|(id, _)| self.copier.step(*id, step.clone()))).await
    }

    /// The first source decides: the others are fenced only after it, and cancelled only after it.
    async fn cancel(&self) -> Result<bool, Error> {
        Ok(!is_retired(&self.copier.step(self.reshape.sources[0].0, ReshapeStep::Cancel).await?))
    }

    /// Returns false if the reshape is cancelled.
    async fn hand_over(&self, gives_up: bool) -> Result<bool, Error> {
        let (kv, Reshape { sources, targets, .. }) = (self.copier.kv, self.reshape);
        if gives_up && self.cancel().await? {
            return Ok(false);
        }
        let pinned = self.all(sources, ReshapeStep::Pin).await?;
        reach("reshape-pinned");
        let copied = match pinned[0].stage {
            Stage::Serving => return Ok(false),
            Stage::Retired { copied, .. } => copied,
            _ => match self.copy_and_fence_first(&pinned).await? {
                Some(copied) => copied,
                None if self.cancel().await? => return Ok(false),
                None => return Err(Error::unavailable("another node has fenced the source")),
            },
        };

        reach("reshape-fenced");
        let paused = Instant::now();
        let mut inheritance = Inheritance::default();
        try_join_all(sources.iter().map(|(id, _)| self.fence_and_copy_rest(*id, copied)))
            .await?
            .into_iter()
            .for_each(|one| inheritance.add(one));
        self.all(targets, ReshapeStep::Open(inheritance)).await?;
        reach("reshape-opened");
        let now = kv.timestamp(&request()).await?;
        SystemClient::of(kv).change_layout(LayoutCommand::Publish(self.copier.id, now), &request()).await?;
        metrics::histogram!("trandb_reshape_pause_seconds").record(paused.elapsed().as_secs_f64());
        reach("reshape-published");
        Ok(true)
    }

    /// Returns the timestamp up to which all sources are copied, or none if the copy did not catch up, or prepared
    /// transactions did not drain.
    async fn copy_and_fence_first(&self, pinned: &[ReshapeStatus]) -> Result<Option<Timestamp>, Error> {
        let Reshape { sources, targets, sharing, .. } = self.reshape;
        let floor = pinned.iter().map(|status| status.gc_floor).max().unwrap_or_default();
        let filled = if sharing.is_some() {
            self.copier.share(floor, pinned).await?
        } else {
            self.all(targets, ReshapeStep::Begin(floor)).await?;
            self.copy_all(None, floor, true).await?;
            floor
        };
        reach("reshape-filled");

        let mut copied = filled;
        let rounds = if self.reshape.relocation.is_some() { RELOCATION_ROUNDS } else { 1 };
        for attempt in (0..rounds).flat_map(|_| 0..DRAIN_ATTEMPTS_MAX) {
            let began = Instant::now();
            self.all(sources, ReshapeStep::Pin).await?;
            let (commit_time, mut last_pass) = (began.elapsed(), Duration::MAX);
            for _ in 0..PASSES_MAX {
                let (began, upto) = (Instant::now(), self.copier.kv.timestamp(&request()).await?);
                self.copy_all(Some(copied), upto, copied == filled).await?;
                copied = upto;
                let previous = std::mem::replace(&mut last_pass, began.elapsed());
                if last_pass < PASS_MAX + commit_time * PASS_COMMITS || last_pass >= previous {
                    break;
                }
            }
            if last_pass > PAUSE_MAX + commit_time * PASS_COMMITS {
                tracing::info!(
                    reshape = self.copier.id,
                    ?last_pass,
                    "a split or merge lags behind the writes"
                );
                continue;
            }

            let wait_max =
                ((DRAIN + commit_time * DRAIN_COMMITS) * (1 << attempt)).min(DRAIN_MAX.max(commit_time * 4));
            let (until, mut busy) = (Instant::now() + wait_max, Vec::new());
            while Instant::now() < until {
                let closed = self.all(sources, ReshapeStep::Close(wait_max.as_millis() as u64)).await?;
                busy = sources
                    .iter()
                    .zip(closed)
                    .filter(|(_, status)| !status.is_drained)
                    .map(|((id, _), _)| *id)
                    .collect();
                if busy.is_empty()
                    && is_retired(&self.copier.step(sources[0].0, ReshapeStep::Fence(copied)).await?)
                {
                    return Ok(Some(copied));
                }
                sleep(POLL).await;
            }
            let (reshape, partitions) = (self.copier.id, names(&busy));
            tracing::info!(
                reshape,
                partitions,
                patience = ?wait_max,
                ?commit_time,
                "a split or merge waits for prepared transactions"
            );
            sleep((wait_max * 4).min(DRAIN_MAX)).await;
        }
        Ok(None)
    }

    async fn copy_all(
        &self,
        since: Option<Timestamp>,
        upto: Timestamp,
        is_throttled: bool,
    ) -> Result<(), Error> {
        let copies = self
            .reshape
            .sources
            .iter()
            .map(|(source, _)| self.copier.copy(*source, (since, upto), is_throttled));
        let at_once = if is_throttled { 1 } else { CONCURRENT_SOURCES };
        stream::iter(Vec::from_iter(copies))
            .buffer_unordered(at_once)
            .try_for_each(|_| std::future::ready(Ok(())))
            .await
    }

    async fn fence_and_copy_rest(
        &self,
        source: PartitionId,
        copied: Timestamp,
    ) -> Result<Inheritance, Error> {
        loop {
            let status = self.copier.step(source, ReshapeStep::Fence(copied)).await?;
            match status.stage {
                Stage::Retired { .. } if is_planted(Planted::ReshapeSkipsTail) => {
                    return Ok(status.inheritance);
                }
                Stage::Retired { at, copied, .. } => {
                    self.copier.copy(source, (Some(copied), at), false).await?;
                    return Ok(status.inheritance);
                }
                Stage::Copying { .. } => drop(self.copier.step(source, ReshapeStep::Close(1000)).await?),
                _ => {
                    return Err(Error::internal(format!(
                        "{source} has left a merge that cannot be cancelled"
                    )));
                }
            }
            sleep(POLL).await;
        }
    }
}
