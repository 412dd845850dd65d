//! Faults that tests inject into a running node.

use super::Database;
use crate::admin::ClusterAdmin;
use crate::mailboxes::RootMessage;
use futures_util::future::BoxFuture;
use trandb_backend::FaultInjection;
use trandb_cluster::{EncodedKey, Error};
use trandb_runtime::fault::kill_task;

impl FaultInjection for Database {
    fn flip_byte(&self, key: EncodedKey, with_digest: bool) -> BoxFuture<'static, Result<(), Error>> {
        let kv = self.kv.clone();
        Box::pin(async move { ClusterAdmin::of(&kv).flip_byte(key, with_digest).await })
    }

    fn kill_actors(&self, kind: String) -> BoxFuture<'static, Result<(), Error>> {
        let router = self.kv.context.actors.router.load_full();
        Box::pin(async move {
            if kill_task(&kind) {
                return Ok(());
            }
            let stopped = || Error::unavailable("the root supervisor is not running");
            let root = router.as_ref().as_ref().and_then(|router| router.try_get_supervisor());
            let (reply, killed) = tokio::sync::oneshot::channel();
            let message = RootMessage::Kill(kind, reply.into());
            root.ok_or_else(stopped)?.send_message(message).map_err(|_| stopped())?;
            killed.await.map_err(|_| stopped())?
        })
    }
}
