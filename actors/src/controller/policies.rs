//! The controller's work on placement policies: it gives each keyspace a ring with the policy that it wants. The planner then moves the replicas.
//!
//! It keeps no state beyond a hint of when to check again, so a new system leader continues where the last one stopped.

use super::copy::request;
use crate::admin::PlacementAdmin;
use crate::context::NodeContext;
use crate::kv::KvClient;
use crate::survey::Survey;
use crate::system::SystemClient;
use futures_util::FutureExt;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinHandle;
use trandb_cluster::layout::LayoutCommand;
use trandb_cluster::regions::RegionCommand;
use trandb_cluster::{Epoch, Error, ErrorCode};
use trandb_controller::{PolicyStep, Scope, policy_steps};

/// How long a pass may take.
const PASS_MAX: Duration = Duration::from_secs(30);

/// The wait after all steps were refused.
const REFUSAL_PAUSE: Duration = Duration::from_secs(10);

/// The map's epoch and the catalog's version.
type Versions = (Epoch, i64);

/// See the [module](self).
#[derive(Default)]
pub(super) struct Policies {
    /// The running pass, which returns whether all keyspaces are in place.
    pass: Option<(Versions, JoinHandle<bool>)>,
    /// The versions at which all keyspaces were last in place.
    settled: Option<Versions>,
}

impl Drop for Policies {
    fn drop(&mut self) {
        self.pass.iter().for_each(|(_, pass)| pass.abort());
    }
}

impl Policies {
    /// Starts a pass if the map or the catalog has changed, or the last pass has left work.
    pub(super) fn reconcile(&mut self, context: &Arc<NodeContext>) {
        if let Some((versions, pass)) = self.pass.take_if(|(_, pass)| pass.is_finished()) {
            self.settled = matches!(pass.now_or_never(), Some(Ok(true))).then_some(versions);
        }
        let state = context.system();
        let versions = (state.epoch, context.sql.catalog_version());
        if self.pass.is_some() || self.settled == Some(versions) {
            return;
        }
        let regions = &state.layout.regions;
        if regions.keyspaces.is_empty() && regions.rings.is_empty() && !context.sql.has_placement_policies() {
            self.settled = Some(versions);
            return;
        }

        let context = context.clone();
        let pass = tokio::spawn(async move {
            let kv = KvClient::new(context);
            let step = async { take_policy_step(&kv, &PlacementAdmin::of(&kv).policy_scopes().await?).await };
            let result = tokio::time::timeout(PASS_MAX, step).await;
            let result = result.unwrap_or_else(|_| Err(Error::unavailable("the pass has timed out")));
            result
                .inspect_err(|error| tracing::debug!(%error, "a placement policy was not applied"))
                .unwrap_or(false)
        });
        self.pass = Some((versions, pass));
    }
}

/// Takes the first step that is possible now. Returns whether none is needed.
pub(crate) async fn take_policy_step(kv: &KvClient, scopes: &[Scope]) -> Result<bool, Error> {
    let mut steps = policy_steps(&kv.context.system(), scopes);
    let is_settled = steps.is_empty();
    steps.retain(|step| is_possible(&Survey::now(&kv.context), step));
    let mut refusal = None;
    for PolicyStep { ring, command } in steps {
        let copies = matches!(command, RegionCommand::Relocate { .. });
        match SystemClient::of(kv).change_layout(LayoutCommand::Regions(command), &request()).await {
            Ok(_) => {
                tracing::info!(
                    ring = ring.map(|ring| kv.keyspace_name(ring)),
                    copies,
                    "applying a placement policy"
                );
                return Ok(false);
            }
            // A relocation is refused at the limit of partitions, which another step may not need.
            Err(error) if copies && error.code == ErrorCode::ConditionFailed => refusal = Some(error),
            Err(error) => return Err(error),
        }
    }
    if let Some(error) = refusal {
        tracing::warn!(%error, "a placement policy cannot be applied");
        tokio::time::sleep(REFUSAL_PAUSE).await;
    }
    Ok(is_settled)
}

/// The targets of a relocation start on the nodes of its sources, so all of those must be up.
fn is_possible(survey: &Survey<'_>, step: &PolicyStep) -> bool {
    let copies = matches!(step.command, RegionCommand::Relocate { .. });
    let mut partitions =
        survey.state.active_partitions().filter(|(_, info)| info.territory.keyspace == step.ring);
    partitions
        .all(|(id, _)| !survey.state.layout.is_reshaping(id) && (!copies || survey.check_settled(id).is_ok()))
}
