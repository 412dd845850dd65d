//! The node settings that a seed draws. They include small values, so that events that are rare with the defaults (exhausted budgets,
//! checkpoints, segment switches, expired history) are common here.

use rand::RngExt;
use rand::rngs::StdRng;
use std::fmt;
use trandb_runtime::config::{CompactionStrategy, Config, Transport};

/// So small that leveled compaction has several levels of many runs.
const RUN_BYTES: u64 = 4 << 10;

/// Settings that a seed draws.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    checkpoint_interval_ms: u64,
    checkpoint_log_bytes: u64,
    wal_segment_bytes: u64,
    wal_lz4_bytes: u64,
    history_ms: u64,
    peer_heartbeat_ms: u64,
    calls_in_flight: u32,
    leader_wait_ms: u64,
    in_flight_per_connection: u32,
    /// Heartbeat, and shortest and longest election timeout.
    raft_ms: (u64, u64, u64),
    kept_entries: u64,
    sleep_after_ms: u64,
    spill_bytes: u64,
    transport: Transport,
    evicts: bool,
    compaction: CompactionStrategy,
    bulk_rows: u64,
}

impl Default for Settings {
    /// The node defaults, but with smaller segments and more frequent checkpoints, so that a simulation has several of each.
    fn default() -> Self {
        let config = Config::default();
        Self {
            checkpoint_interval_ms: 2_000,
            checkpoint_log_bytes: config.storage.checkpoint_log_bytes,
            wal_segment_bytes: 1 << 20,
            wal_lz4_bytes: 0,
            history_ms: config.storage.history_ms,
            peer_heartbeat_ms: config.peer.heartbeat_ms,
            calls_in_flight: config.peer.calls_in_flight,
            leader_wait_ms: config.limits.leader_wait_ms,
            in_flight_per_connection: config.limits.in_flight_per_connection,
            raft_ms: (config.raft.heartbeat_ms, config.raft.election_min_ms, config.raft.election_max_ms),
            kept_entries: config.raft.kept_entries,
            sleep_after_ms: config.raft.sleep_after_ms,
            spill_bytes: config.txn.spill_bytes,
            transport: config.peer.transport,
            evicts: false,
            compaction: config.storage.compaction,
            bulk_rows: config.postgres.bulk_rows,
        }
    }
}

impl Settings {
    /// The defaults of a real node.
    pub fn shipped() -> Self {
        let storage = Config::default().storage;
        Self {
            checkpoint_interval_ms: storage.checkpoint_interval_ms,
            wal_segment_bytes: storage.wal_segment_bytes,
            ..Self::default()
        }
    }

    /// The defaults with these Raft timers: the heartbeat, and the shortest and longest election timeout.
    pub fn with_raft(raft_ms: (u64, u64, u64)) -> Self {
        Self { raft_ms, ..Self::default() }
    }

    /// The same with this heartbeat interval between nodes.
    pub fn with_peer_heartbeat_ms(self, peer_heartbeat_ms: u64) -> Self {
        Self { peer_heartbeat_ms, ..self }
    }

    /// The same with these timers of Raft and of links.
    pub fn with_timers(self, raft_ms: (u64, u64, u64), peer_heartbeat_ms: u64) -> Self {
        Self { raft_ms, peer_heartbeat_ms, ..self }
    }

    /// The same with groups that sleep after this time.
    pub fn with_sleep_after_ms(self, sleep_after_ms: u64) -> Self {
        Self { sleep_after_ms, ..self }
    }

    /// Whether the workloads' transactions can spill. They never reach the default size.
    pub fn spills(&self) -> bool {
        self.spill_bytes > 0
    }

    /// The same with transactions that spill at this size.
    pub fn with_spill_bytes(self, spill_bytes: u64) -> Self {
        Self { spill_bytes, ..self }
    }

    /// The same with this transport.
    pub fn with_transport(self, transport: Transport) -> Self {
        Self { transport, ..self }
    }

    /// The same with this threshold for bulk ingest.
    pub fn with_bulk_rows(self, bulk_rows: u64) -> Self {
        Self { bulk_rows, ..self }
    }

    /// Draws random settings.
    pub fn draw(random: &mut StdRng) -> Self {
        let default = Self::default();
        let checkpoint_interval_ms = pick(random, &[300, 1_000, 2_000, 30_000]);
        let drawn = Self {
            checkpoint_interval_ms,
            compaction: default.compaction,
            evicts: checkpoint_interval_ms != 2_000,
            // Below a second, a group falls asleep at every tick that finds no entry in flight, also under load.
            sleep_after_ms: if checkpoint_interval_ms == 30_000 { 1_500 } else { 1 },
            bulk_rows: if checkpoint_interval_ms == 30_000 { default.bulk_rows } else { 2 },
            checkpoint_log_bytes: pick(random, &[64 << 10, 1 << 20, default.checkpoint_log_bytes]),
            wal_segment_bytes: pick(random, &[2 << 20, 4 << 20, 16 << 20]),
            history_ms: pick(random, &[1_000, 5_000, default.history_ms]),
            peer_heartbeat_ms: pick(random, &[50, 100, 200]),
            // Each group has its own calls in flight, so a lower limit would stall Raft itself.
            calls_in_flight: pick(random, &[64, default.calls_in_flight]),
            leader_wait_ms: pick(random, &[200, default.leader_wait_ms]),
            in_flight_per_connection: pick(random, &[1, 4, default.in_flight_per_connection]),
            raft_ms: pick(random, &[(100, 300, 400), default.raft_ms, (100, 1_200, 1_500)]),
            kept_entries: pick(random, &[0, 0, 20, default.kept_entries]),
            wal_lz4_bytes: pick(random, &[default.wal_lz4_bytes, 64, 4096]),
            spill_bytes: default.spill_bytes,
            transport: default.transport,
        };
        // A draw of its own would change the rest of every seed's plan.
        let is_leveled = drawn.leader_wait_ms == default.leader_wait_ms;
        let compaction =
            if is_leveled { CompactionStrategy::Leveled } else { CompactionStrategy::SizeTiered };
        Self { compaction, ..drawn }
    }

    /// Whether each node evicts keys at its own random times.
    pub fn evicts(&self) -> bool {
        self.evicts
    }

    /// The maximum number of calls in flight to one peer.
    pub fn calls_in_flight(&self) -> u32 {
        self.calls_in_flight
    }

    /// Writes them into a node's configuration.
    pub fn apply(&self, config: &mut Config) {
        config.storage.checkpoint_interval_ms = self.checkpoint_interval_ms;
        config.storage.checkpoint_log_bytes = self.checkpoint_log_bytes;
        config.storage.wal_segment_bytes = self.wal_segment_bytes;
        config.storage.wal_lz4_bytes = self.wal_lz4_bytes;
        config.storage.history_ms = self.history_ms;
        (config.storage.compaction, config.storage.run_bytes) = (self.compaction, RUN_BYTES);
        config.peer.heartbeat_ms = self.peer_heartbeat_ms;
        config.peer.calls_in_flight = self.calls_in_flight;
        config.peer.transport = self.transport;
        config.limits.leader_wait_ms = self.leader_wait_ms;
        config.limits.in_flight_per_connection = self.in_flight_per_connection;
        (config.raft.heartbeat_ms, config.raft.election_min_ms, config.raft.election_max_ms) = self.raft_ms;
        config.postgres.bulk_rows = self.bulk_rows;
        config.raft.kept_entries = self.kept_entries;
        config.raft.sleep_after_ms = self.sleep_after_ms;
        config.txn.spill_bytes = self.spill_bytes;
    }
}

impl fmt::Display for Settings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { checkpoint_interval_ms, checkpoint_log_bytes, wal_segment_bytes, history_ms, .. } = self;
        let Self { peer_heartbeat_ms, calls_in_flight, leader_wait_ms, in_flight_per_connection, .. } = self;
        let (heartbeat, election_min, election_max) = self.raft_ms;
        let Self {
            kept_entries,
            bulk_rows,
            sleep_after_ms,
            spill_bytes,
            wal_lz4_bytes,
            transport,
            compaction,
            ..
        } = self;
        let eviction = if self.evicts { "random" } else { "no" };
        write!(
            f,
            "checkpoints every {checkpoint_interval_ms} ms or {checkpoint_log_bytes} bytes, segments of \
             {wal_segment_bytes} bytes, history of {history_ms} ms, links beat each {peer_heartbeat_ms} ms, \
             {calls_in_flight} calls to a peer, {in_flight_per_connection} requests of a client, leaders \
             waited for {leader_wait_ms} ms, raft {heartbeat}/{election_min}/{election_max} ms, \
             {kept_entries} entries kept, sleep after {sleep_after_ms} ms, spills at {spill_bytes} bytes, \
             compressed from {wal_lz4_bytes} bytes, {eviction} eviction, compaction {compaction:?}, \
             ingest from {bulk_rows} rows, transport {transport:?}"
        )
    }
}

/// One of these, all equally likely.
pub fn pick<T: Copy>(random: &mut StdRng, from: &[T]) -> T {
    from[random.random_range(0..from.len())]
}
