//! Authorizes and audits the administrative requests that arrive as an [`Extension`].

use super::Database;
use crate::access::{AuditInfo, Auditor, Authorizer, describe_keyspaces};
use crate::admin::{JobAdmin, KeyspaceAdmin, PlacementAdmin};
use crate::replication::{Replication, hold_name};
use trandb_backend::{Administration, RequestContext};
use trandb_cluster::Error;
use trandb_cluster::access::Permission;
use trandb_cluster::alterations::KeyspaceAlteration;
use trandb_cluster::colocation::{DatabasePlacement, DatabaseRequest};
use trandb_cluster::extension::{Extension, Part, PartRequest};
use trandb_cluster::jobs::{JobRequest, JobResponse, JobSpec};
use trandb_cluster::keyspace::{KeyspaceRequest, KeyspaceView};
use trandb_cluster::layout::{Departure, LayoutReport, LayoutRequest};
use trandb_cluster::regions::{PolicyReport, PolicyRequest};
use trandb_cluster::replication::{ReplicationRequest, ReplicationResponse};
use trandb_cluster::switchover::PromotionRequest;
use trandb_runtime::backup::normalize_url;

/// Whether a text has only the characters of host names and ports.
fn is_address_list(text: &str) -> bool {
    text.chars().all(|sign| sign.is_alphanumeric() || ".-_:,[] ".contains(sign))
}

/// The verb of a request whose destination or address is invalid.
fn with_invalid_target(request: &JobRequest) -> Option<&'static str> {
    match request {
        JobRequest::Submit { spec, .. } | JobRequest::SubmitWith { spec, .. } => {
            let is_valid = match &**spec {
                JobSpec::Standby(primary) => is_address_list(&primary.addresses),
                _ => spec.destinations().iter().all(|destination| normalize_url(&destination.url).is_ok()),
            };
            (!is_valid).then(|| spec.kind())
        }
        JobRequest::ChangeStandby(change) if !change.addresses.as_deref().is_none_or(is_address_list) => {
            Some("update standby")
        }
        _ => None,
    }
}

fn describe_layout(request: &LayoutRequest) -> String {
    match request {
        LayoutRequest::Report => "report".to_owned(),
        LayoutRequest::Split(partition, _) => format!("split {partition}"),
        LayoutRequest::Merge(partition) => format!("merge {partition}"),
        LayoutRequest::Move(partition, from, to) => format!("move {partition} from {from} to {to}"),
        LayoutRequest::Depart(node, Some(Departure::Drain)) => format!("drain {node}"),
        LayoutRequest::Depart(node, Some(Departure::Decommission)) => format!("decommission {node}"),
        LayoutRequest::Depart(node, None) => format!("undrain {node}"),
        LayoutRequest::Rebalance => "rebalance".to_owned(),
        LayoutRequest::Set(name, Some(value)) => format!("set {name:.64} to {value:.64}"),
        LayoutRequest::Set(name, None) => format!("reset {name:.64}"),
    }
}

impl Database {
    pub(super) async fn layout_allowed(
        &self,
        request: LayoutRequest,
        context: &RequestContext,
    ) -> Result<LayoutReport, Error> {
        let action = if matches!(request, LayoutRequest::Set(..)) { "settings" } else { "placement" };
        let entry = AuditInfo::new(action, describe_layout(&request), request != LayoutRequest::Report);
        let run = PlacementAdmin::of(&self.kv).layout(request, context);
        Authorizer::of(&self.kv).run_audited(context, &Permission::Cluster, entry, run).await
    }

    pub(super) async fn databases_allowed(
        &self,
        request: DatabaseRequest,
        context: &RequestContext,
    ) -> Result<Vec<DatabasePlacement>, Error> {
        let entry = match &request {
            DatabaseRequest::List => AuditInfo::new("placement", "databases".to_owned(), false),
            DatabaseRequest::Gather(name) => AuditInfo::new("placement", format!("gather {name:.64}"), true),
        };
        let run = PlacementAdmin::of(&self.kv).databases(request, context);
        Authorizer::of(&self.kv).run_audited(context, &Permission::Cluster, entry, run).await
    }

    pub(super) async fn policies_allowed(
        &self,
        request: PolicyRequest,
        context: &RequestContext,
    ) -> Result<Vec<PolicyReport>, Error> {
        let on = match &request {
            PolicyRequest::List => "policies".to_owned(),
            PolicyRequest::Set(None, _) | PolicyRequest::Alter(None, _) => "policy of the cluster".to_owned(),
            PolicyRequest::Set(Some(keyspace), _) | PolicyRequest::Alter(Some(keyspace), _) => {
                format!("policy of {keyspace:.64}")
            }
        };
        let entry = AuditInfo::new("placement", on, request != PolicyRequest::List);
        let run = PlacementAdmin::of(&self.kv).policies(request, context);
        Authorizer::of(&self.kv).run_audited(context, &Permission::Cluster, entry, run).await
    }

    /// The change is authorized and audited by the settings that result from it.
    pub(super) async fn alter_keyspace_allowed(
        &self,
        name: String,
        alteration: KeyspaceAlteration,
        context: &RequestContext,
    ) -> Result<KeyspaceView, Error> {
        let settings = alteration.apply(self.kv.context.system().settings_by_name(&name));
        let request = KeyspaceRequest::Alter { name: name.clone(), settings };
        let allowed = Authorizer::of(&self.kv).allow_keyspaces(context, &request);
        let entry = AuditInfo::new("keyspaces", describe_keyspaces(&request), true);
        let run = KeyspaceAdmin::of(&self.kv).alter_keyspace(name, alteration, context);
        Auditor::of(&self.kv).audited(context, allowed, entry, run).await
    }

    pub(super) async fn job_allowed(
        &self,
        request: JobRequest,
        context: &RequestContext,
    ) -> Result<JobResponse, Error> {
        let (on, is_write) = match &request {
            JobRequest::Status(token) => return JobAdmin::of(&self.kv).job_status(*token, context).await,
            JobRequest::Submit { spec, .. } | JobRequest::SubmitWith { spec, .. } => {
                (format!("{} {:.256}", spec.kind(), spec.target()), true)
            }
            JobRequest::Cancel(id) => (format!("cancel {id}"), true),
            JobRequest::ChangeStandby(change) => {
                let action = if change.is_resync { "resync" } else { "update" };
                (format!("{action} standby {:.256}", change.addresses.as_deref().unwrap_or_default()), true)
            }
            JobRequest::Promotion(PromotionRequest::Promote { accepts_loss: false, .. }) => {
                ("promote".to_owned(), true)
            }
            JobRequest::Promotion(PromotionRequest::Promote { .. }) => {
                ("promote, accepting loss".to_owned(), true)
            }
            JobRequest::Promotion(PromotionRequest::Switchover(..)) => ("switchover".to_owned(), true),
            JobRequest::Promotion(PromotionRequest::Abandon) => ("abandon switchover".to_owned(), true),
            JobRequest::Promotion(PromotionRequest::Status(_)) => ("list".to_owned(), false),
            JobRequest::List | JobRequest::Backups(_) | JobRequest::Standby => ("list".to_owned(), false),
        };
        let entry = match with_invalid_target(&request) {
            Some(verb) => AuditInfo::without_target("jobs", verb, is_write),
            None => AuditInfo::new("jobs", on, is_write),
        };
        let run = JobAdmin::of(&self.kv).job(request, context);
        Authorizer::of(&self.kv).run_audited(context, &Permission::Administrator, entry, run).await
    }

    pub(super) async fn replication_allowed(
        &self,
        request: ReplicationRequest,
        context: &RequestContext,
    ) -> Result<ReplicationResponse, Error> {
        let standby = match &request {
            ReplicationRequest::Begin(standby) => Some(hold_name(*standby)),
            ReplicationRequest::Switchover(request) => request.call.change().map(str::to_owned),
            _ => None,
        };
        let is_write = standby.is_some();
        let entry = AuditInfo::new("replicate", standby.unwrap_or_default(), is_write);
        let run = Replication::of(&self.kv).replication(request, context);
        Authorizer::of(&self.kv).run_audited(context, &Permission::Administrator, entry, run).await
    }

    /// The rights are those of the request that produced the response, and only its user gets the later parts.
    pub(super) async fn part(&self, request: PartRequest, context: RequestContext) -> Result<Part, Error> {
        let (responses, user) =
            (&self.kv.context.budgets.large_responses, context.user.map(|signed| signed.user));
        let part = |id, offset: u64| {
            let (bytes, total) = responses.part(id, user, usize::try_from(offset).unwrap_or(usize::MAX))?;
            Ok(Part { node: self.kv.context.node, id, total: total as u64, bytes })
        };
        let request = match request {
            PartRequest::Next(id, offset) => return part(id, offset),
            PartRequest::Watch(request) => Extension::Watch(request),
            PartRequest::Job(request) => Extension::Job(request),
            PartRequest::Replication(request) => Extension::Replication(request),
        };

        let response = Administration::extension(self, request, context).await?;
        let id = self.kv.context.random.next_u64();
        responses.keep(id, user, response)?;
        part(id, 0)
    }
}
