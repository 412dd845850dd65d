//! The requests of operators about placement and settings. They are checked here against the nodes that are up.

use super::PlacementAdmin;
use crate::mailboxes::{ControlCall, ControlResponse};
use crate::survey::Survey;
use crate::system::SystemClient;
use bytes::Bytes;
use std::time::Duration;
use tokio::time::Instant;
use trandb_backend::RequestContext;
use trandb_cluster::layout::{LayoutCommand, LayoutReport, LayoutRequest};
use trandb_cluster::span::Territory;
use trandb_cluster::{Error, NodeId, PartitionId, settings};
use trandb_runtime::maintenance::NOTATION;

/// How long a leader may take to sample its keys.
const SAMPLE_MAX: Duration = Duration::from_secs(3);

impl<'a> PlacementAdmin<'a> {
    pub(crate) async fn layout(
        self,
        request: LayoutRequest,
        context: &RequestContext,
    ) -> Result<LayoutReport, Error> {
        let survey = match request {
            LayoutRequest::Report | LayoutRequest::Set(..) => Survey::now(self.context),
            _ => self.survey_with_leaders(context).await,
        };
        let command = match request {
            LayoutRequest::Report => return Ok(survey.report()),
            LayoutRequest::Split(partition, key) => {
                survey.check_settled(partition)?;
                LayoutCommand::Split {
                    partition,
                    at: self.split_bound(partition, key).await?,
                    is_automatic: false,
                }
            }
            LayoutRequest::Merge(partition) => {
                survey.check_settled(partition)?;
                survey.check_settled(
                    survey.state.next_partition(partition).map_err(Error::condition_failed)?,
                )?;
                LayoutCommand::Merge(partition)
            }
            LayoutRequest::Move(partition, from, to) => {
                survey.check_move(partition, from, to)?;
                LayoutCommand::Move { partition, from, to }
            }
            LayoutRequest::Depart(node, departure) => {
                survey.check_departure(node, departure)?;
                LayoutCommand::Depart(node, departure)
            }
            LayoutRequest::Rebalance => {
                survey.check_all_up()?;
                LayoutCommand::Rebalance(true)
            }
            LayoutRequest::Set(name, value) => {
                let setting = settings::find(&name).map_err(Error::invalid)?;
                let value =
                    value.map(|text| setting.parse(&text, &NOTATION)).transpose().map_err(Error::invalid)?;
                LayoutCommand::Set(name, value)
            }
        };
        let state = SystemClient::of(self.kv).change_layout(command, context).await?;
        SystemClient::of(self.kv).wait_for_propagation(state.epoch, context).await;
        Ok(Survey::now(self.context).report())
    }

    /// Waits for elections and leadership transfers, during which a healthy partition seems to have no majority.
    pub(super) async fn survey_with_leaders(self, context: &RequestContext) -> Survey<'a> {
        let config = self.context.live.get().clone();
        let wait_max = Duration::from_millis(config.limits.leader_wait_ms + 2 * config.raft.election_max_ms);
        let until =
            Instant::now() + wait_max.min(context.deadline.saturating_duration_since(Instant::now()) / 2);
        loop {
            let survey = Survey::now(self.context);
            if Instant::now() >= until
                || survey.state.live_partitions().all(|(id, _)| survey.has_majority(id))
            {
                return survey;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    async fn split_bound(self, partition: PartitionId, key: Option<Bytes>) -> Result<Territory, Error> {
        let span = self.context.system().span(partition).map_err(Error::not_found)?;
        match (key, span.start.keyspace) {
            (Some(first_key), Some(keyspace)) if span.is_ordered() => {
                keyspace.keys().check(&first_key)?;
                Ok(Territory { first_key, ..span.start })
            }
            (Some(_), _) => Err(Error::invalid(format!(
                "{partition} holds keys by their hash, so it cannot be split at a key"
            ))),
            (None, _) => {
                (self.split_point(partition, false).await?.or_else(|| span.middle())).ok_or_else(|| {
                    Error::condition_failed(format!(
                        "{partition} has too few keys to find a middle: use --at"
                    ))
                })
            }
        }
    }

    /// A bound that divides a partition's data, or its requests.
    pub(crate) async fn split_point(
        self,
        partition: PartitionId,
        by_load: bool,
    ) -> Result<Option<Territory>, Error> {
        let leader: NodeId = self
            .context
            .leader(partition)
            .ok_or_else(|| Error::unavailable(format!("{partition} has no leader")))?;
        let call = ControlCall::SplitPoint(partition, by_load);
        match self.context.call_control(leader, call, SAMPLE_MAX, 64).await {
            Ok(Ok(ControlResponse::SplitPoint(at))) => Ok(at),
            _ => Err(Error::unavailable(format!(
                "{leader}, which leads {partition}, did not return a split point"
            ))),
        }
    }
}
