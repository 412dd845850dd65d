//! The administrator that `auth.admin_password` declares. No client is served before the cluster has a user.

use super::StartError;
use crate::admin::UserAdmin;
use crate::context::NodeContext;
use crate::kv::KvClient;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout};
use trandb_backend::RequestContext;

/// How long one attempt may take.
const DEADLINE: Duration = Duration::from_secs(3);

/// The pause after a failed one.
const RETRY: Duration = Duration::from_millis(500);

/// Creates the administrator unless there are users. Call it once the node has caught up with the system group.
pub(super) async fn create(context: &Arc<NodeContext>) {
    let (auth, mut system) = (&context.config.auth, context.system.subscribe());
    while auth.declares_admin() && context.system().access.users.is_empty() {
        let request = RequestContext::until(Instant::now() + DEADLINE);
        let kv = KvClient::new(context.clone());
        let created = UserAdmin::of(&kv)
            .create_first_admin(&auth.admin_user, auth.admin_password.expose(), &request)
            .await;

        // Another node may have been first.
        let has_users = timeout(RETRY, system.wait_for(|state| !state.access.users.is_empty())).await.is_ok();
        match created {
            Ok(()) => tracing::info!(user = auth.admin_user, "created the first administrator"),
            Err(error) if !has_users => {
                tracing::warn!(%error, "cannot create the first administrator, retrying")
            }
            Err(_) => {}
        }
    }
}

/// Keeps the listeners closed while this node would serve status and metrics without authentication.
pub(super) async fn wait(context: &NodeContext) -> Result<(), StartError> {
    if !context.config.auth.declares_admin() || !context.system_to_reach().access.users.is_empty() {
        return Ok(());
    }
    let mut failed = context.lifecycle.failed.subscribe();
    tokio::select! {
        biased;
        Ok(why) = failed.wait_for(Option::is_some) => Err(StartError::Failed(why.clone().expect("was waited for"))),
        _ = context.lifecycle.caught_up.wait() => Ok(()),
    }
}
