//! What SQL needs from its node: catalog invalidation, the cluster version, other sessions, resources and time.

use super::scratch::OnDisk;
use super::store::{REQUEST_MAX, Source};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::sync::atomic::Ordering;
use std::time::Duration;
use trandb_backend::COPY_AGE_MS_MAX;
use trandb_cluster::fault::{Planted, is_planted};
use trandb_cluster::wire::{self};
use trandb_memory::{Account, Owner};
use trandb_runtime::telemetry::{CommitWait, WaitMeter, metered};
use trandb_sql::Result;
use trandb_sql::kv::translated;
use trandb_sql::kv::{
    CatalogEpoch, CatalogInvalidation, ClusterSessions, Feature, Resources, Runtime, Scratch, Transactions,
    VersionGates, Waits,
};
use trandb_sql::store::TO_2000;
use trandb_sql::store::{Activity, Notification, Signal, WeakLock};

/// How long `VACUUM` waits for the nodes to start their compactions.
const COMPACT_REQUEST_MAX: Duration = Duration::from_secs(3);

/// If SQL time is further ahead of the clock than this, the clock was set back. SQL time then follows it, as in PostgreSQL.
const AHEAD_MICROS_MAX: i64 = 100_000;

#[warn(clippy::missing_trait_methods)]
impl CatalogInvalidation for Source {
    fn catalog_epoch(&self) -> CatalogEpoch {
        let (invalidations, at_ms) = self.backend.catalog_epoch();
        CatalogEpoch { invalidations, at_ms, until_ms: at_ms + COPY_AGE_MS_MAX }
    }

    fn recent_timestamp(&self) -> BoxFuture<'_, Result<u64>> {
        Box::pin(async move {
            match self.backend.lease_timestamp() {
                Some(at) => Ok(at.0),
                None => Ok(self.fresh_timestamp().await?.0),
            }
        })
    }

    fn wait_for_nodes(&self) -> BoxFuture<'static, ()> {
        self.backend.expire_catalogs(false)
    }

    fn begin_commit(&self) -> Box<dyn Send> {
        let running = self.backend.begin_commit();
        match CommitWait::begin() {
            Some(measured) => Box::new((running, measured)),
            None => running,
        }
    }

    fn wait_for_commits(&self) -> BoxFuture<'static, ()> {
        self.backend.wait_for_commits()
    }
}

impl VersionGates for Source {
    fn has_feature(&self, feature: Feature) -> bool {
        self.backend.cluster_version().number() >= feature.since()
    }
}

#[warn(clippy::missing_trait_methods)]
impl ClusterSessions for Source {
    fn sessions(&self) -> BoxFuture<'_, Vec<Activity>> {
        Box::pin(async move {
            let (mut sessions, _) = self.list_sessions(None).await;
            sessions.retain(|session| !session.database.is_empty());
            sessions
        })
    }

    fn sessions_and_jobs(&self, awaited: Option<WeakLock>) -> BoxFuture<'_, (Vec<Activity>, bool)> {
        Box::pin(self.list_sessions(awaited))
    }

    fn session(&self, pid: i32, signal: Option<Signal>) -> BoxFuture<'_, Result<Option<Activity>>> {
        Box::pin(self.query_session(pid, signal))
    }

    fn peer_workloads(&self) -> BoxFuture<'_, Vec<Option<Bytes>>> {
        Box::pin(self.list_workloads())
    }

    fn call_peer_statistics(
        &self,
        request: Bytes,
    ) -> BoxFuture<'_, Vec<(trandb_cluster::NodeId, Option<Bytes>)>> {
        Box::pin(self.query_statistics(request))
    }

    fn notification_queue_usage(&self) -> f64 {
        self.backend.listeners().usage()
    }

    fn report_lost_notifications(&self, database: Option<String>) {
        self.backend.report_gap(database);
    }

    fn notify(&self, notifications: Vec<Notification>) -> BoxFuture<'static, Result<()>> {
        let announcement = |Notification { database, channel, payload, connection }| wire::Announcement {
            database,
            channel,
            payload,
            connection,
        };
        let announcements = notifications.into_iter().map(announcement).collect();
        let announced = self.backend.announce(announcements, self.user.context(REQUEST_MAX));
        Box::pin(async move { announced.await.map_err(translated) })
    }
}

#[warn(clippy::missing_trait_methods)]
impl Resources for Source {
    fn has_memory_for(&self, bytes: u64) -> bool {
        self.backend.check_memory(bytes).is_ok()
    }

    fn memory_limit(&self) -> Option<u64> {
        self.backend.memory_limit()
    }

    fn server_settings(&self) -> Vec<(&'static str, String)> {
        let config = self.options.config.get();
        let address = config.postgres_addr().map(|(address, _)| address);
        let (host, port) =
            address.as_deref().and_then(|address| address.rsplit_once(':')).unwrap_or(("", "0"));
        let switch = |is_on| if is_on { "on" } else { "off" }.to_owned();
        vec![
            (
                "data_directory",
                std::path::absolute(&config.node.data_dir).unwrap_or_default().display().to_string(),
            ),
            ("fsync", switch(!config.node.ephemeral)),
            ("listen_addresses", host.trim_matches(['[', ']']).to_owned()),
            ("max_connections", config.limits.connections.to_string()),
            ("port", port.to_owned()),
            ("ssl", switch(config.tls.is_on())),
        ]
    }

    fn memory_account(&self) -> Account {
        self.backend.memory_account(self.user.signed)
    }

    fn memory_owners(&self) -> Vec<Owner> {
        self.backend.memory_owners()
    }

    fn compact(&self, keyspaces: Vec<String>) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            self.backend.compact(keyspaces, self.user.context(COMPACT_REQUEST_MAX)).await.map_err(translated)
        })
    }

    fn is_under_pressure(&self) -> bool {
        self.backend.is_under_pressure()
    }

    fn defers(&self, kind: &str) -> bool {
        self.backend.defers(kind)
    }

    fn scratch(&self) -> Option<Box<dyn Scratch>> {
        let user = self.user.signed.map(|signed| signed.user.0.into());
        Some(Box::new(OnDisk::new(self.options.scratch.as_ref()?.file(user))))
    }
}

#[warn(clippy::missing_trait_methods)]
impl Runtime for Source {
    fn sleep(&self, micros: u64) -> BoxFuture<'static, ()> {
        Box::pin(tokio::time::sleep(Duration::from_micros(micros)))
    }

    fn now(&self) -> i64 {
        // A session never gets the same time twice, so that a later row has a later time.
        let offset = self.worker.as_ref().map_or(0, |worker| worker.clock_offset.load(Ordering::Relaxed));
        let clock = self.clock() + offset;
        let next =
            |last: i64| if (clock..clock + AHEAD_MICROS_MAX).contains(&last) { last + 1 } else { clock };
        match self.last.try_update(Ordering::Relaxed, Ordering::Relaxed, |last| Some(next(last))) {
            Ok(last) | Err(last) => next(last),
        }
    }

    fn system_identifier(&self) -> Option<i64> {
        self.backend.cluster_id().map(|id| id.0 as i64 & i64::MAX)
    }

    fn continue_after(&self, micros: i64) {
        self.last.fetch_max(micros, Ordering::Relaxed);
    }

    fn cluster_time(&self) -> BoxFuture<'_, Result<i64>> {
        Box::pin(async { Ok(self.fresh_timestamp().await?.millis() as i64 * 1000 - TO_2000) })
    }

    fn measure_waits<'a>(&self, work: BoxFuture<'a, ()>) -> BoxFuture<'a, Waits> {
        Box::pin(async move {
            let meter = WaitMeter::begin();
            metered(Some(meter.clone()), work).await;
            let waits = meter.waits();
            Waits {
                round_trips: waits.round_trips,
                lock_waits: waits.lock_waits,
                lock_time: waits.lock_time,
                commit: (waits.commits > 0).then_some((waits.commit_round_trips, waits.commit_time)),
            }
        })
    }

    fn random(&self) -> u64 {
        self.options.random.next_u64()
    }

    fn compares_footprints(&self) -> bool {
        !is_planted(Planted::SchemaConflictsIgnored)
    }
}
