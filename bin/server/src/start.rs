//! Starts the layers of a node in order.

use crate::probes::Probes;
use futures_util::future::{BoxFuture, join_all};
use std::sync::Arc;
use std::time::Duration;
use trandb_actors::node::{self, NodeOptions, ProcessInfo, RunningNode, StartError};
use trandb_gateway::{
    Admission, GatewayOptions, HttpOptions, serve_grpc, serve_http, serve_native, serve_postgres,
};
use trandb_runtime::config::Config;
use trandb_runtime::foreign_clients::Places;
use trandb_runtime::scratch::Scratch;
use trandb_sql_service::{Sessions, SqlEngine, SqlOptions, sql_service};

/// Bytes of a large disk that are kept free for the log. A statement that spills to disk fails before it uses them.
const SCRATCH_FREE_MIN: u64 = 1 << 30;

/// How long the SQL sessions of a failed node may take to report their errors. Its restart does not wait for their transactions.
const FAILED_DRAIN: Duration = Duration::from_secs(2);

/// Starts a node. On return it is a member of its cluster and serves all protocols. This waits for its seeds to start.
///
/// # Errors
/// See [`StartError`]; nothing of the node is left running.
#[inline(never)]
pub fn start(options: NodeOptions) -> BoxFuture<'static, Result<RunningNode, StartError>> {
    Box::pin(start_layers(options))
}

async fn start_layers(options: NodeOptions) -> Result<RunningNode, StartError> {
    let (config, process) = (options.config.clone(), options.process.clone());
    let (clock, net, random) = (options.clock.clone(), options.net.clone(), options.random.clone());
    let (opened, listeners) = node::open(options).await?;
    let http_options = http_options(&config, opened.addresses().places(&config), process);
    let (probes, http) = Probes::start(listeners.http, opened.startup(), http_options.clone());

    let sessions = Arc::<Sessions>::default();
    let live = http_options.gateway.config.clone();
    let bulk_rows = config.postgres.bulk_rows as usize;
    let options = SqlOptions {
        config: live,
        bulk_rows,
        scratch: None,
        clock,
        net,
        random: random.clone(),
        reference_copies: Arc::default(),
    };
    let mut node = match opened.start(sql_service(sessions.clone(), options.clone())).await {
        Ok(node) => node,
        Err(error) => {
            drop((listeners.native, http, listeners.postgres, listeners.grpc));
            // The next attempt needs the port. A server that panicked has released it.
            let _ = probes.stop().await;
            return Err(error);
        }
    };

    let (backend, gateway) = (node.backend(), http_options.gateway.clone());
    let scratch = node.directory().filter(|_| config.postgres.disk_bytes_max > 0).map(|directory| {
        Scratch::new(directory.to_owned(), config.postgres.disk_bytes_max, SCRATCH_FREE_MIN, random.clone())
    });
    let sql = SqlEngine::new(backend.clone(), sessions, SqlOptions { scratch, ..options });
    sql.accept_forwarded();
    node.schedule_sql_jobs(Box::new(sql.clone()));

    let postgres = listeners.postgres.map(|listener| {
        node.spawn_listener(
            "PostgreSQL",
            serve_postgres(listener, sql.clone(), gateway.clone(), node.closing()),
        )
    });
    let grpc = listeners.grpc.map(|listener| {
        node.spawn_listener(
            "gRPC",
            serve_grpc(listener, backend.clone(), sql.clone(), gateway.clone(), node.closing()),
        )
    });
    let probes = probes.stop();
    let tasks = [
        node.spawn_listener(
            "native",
            serve_native(listeners.native, backend.clone(), sql.clone(), gateway, node.closing()),
        ),
        node.spawn_listener("HTTP", serve_http(http, backend, sql.clone(), http_options, node.closing())),
    ];
    let protocols: Vec<_> = tasks.into_iter().chain(postgres).chain(grpc).collect();
    let (failed, closing) = (node.failed(), node.closing());
    let drained = tokio::spawn(async move {
        let end_after_failure = async {
            if failed.await.exit_code != 0 {
                closing.cancelled().await;
                tokio::time::sleep(FAILED_DRAIN).await;
                sql.terminate_sessions();
            }
            std::future::pending().await
        };
        tokio::select! {
            biased;
            // An aborted listener has nothing left to drain.
            _ = join_all(protocols) => {}
            () = end_after_failure => {}
        }
        sql.return_sequence_values().await;
    });
    node.set_serving(vec![drained, probes]);
    Ok(node)
}

pub(crate) fn http_options(config: &Config, places: Places, process: ProcessInfo) -> HttpOptions {
    HttpOptions {
        admission: Admission::new(config, &process.machine),
        gateway: GatewayOptions { config: process.live_config(config), places, ..GatewayOptions::default() },
        metrics: process.metrics,
        version: process.version,
        commit: process.commit,
    }
}
