//! Validation rules for the configuration, each with its own error.

use super::log_level::check_log_level;
use super::sections::{Config, LogFormat};
use super::size::MemorySize;
use crate::cipher::KEY_CHARACTERS_MIN;
use crate::wal::RECORD_BYTES_MAX;
use std::net::IpAddr;
use std::path::PathBuf;
use trandb_cluster::formation::Bootstrap;
use trandb_cluster::keyspace::check_name;
use trandb_cluster::limits::{
    CLIENT_FRAME_BYTES_MAX, HISTORY_MS_MAX, HISTORY_MS_MIN, NODES_MAX, PARTITIONS_MAX, REPLICATION_MAX,
    TXN_LIFE_MS_MAX, VALUE_BYTES_MAX,
};

/// The longest duration of any setting except history retention: one day. A longer one indicates a mistake in units.
const TIME_MS_MAX: u64 = 24 * 3_600_000;

/// The longest default request deadline. A longer one only holds memory for clients that have given up.
const REQUEST_TIMEOUT_MS_MAX: u64 = 60_000;

/// The shortest heartbeat interval. Below it, heartbeats alone put load on an idle node.
const HEARTBEAT_MS_MIN: u64 = 10;

/// The smallest log segment. It must hold the largest record and some others.
const SEGMENT_BYTES_MIN: u64 = 4 * VALUE_BYTES_MAX as u64;

/// The largest log segment. A segment is preallocated, and freed as a whole.
const SEGMENT_BYTES_MAX: u64 = 1 << 30;

/// The upper bound of size and count limits. It exceeds the capacity of any target machine.
const BYTES_MAX: u64 = 1 << 40;

/// The lowest memory limit. An empty node uses about 80 MiB, and a quarter of this limit is reserved.
const MEMORY_BYTES_MIN: u64 = 128 << 20;

/// The upper bound of connections and calls, given the file descriptors and tasks that a process can have.
const COUNT_MAX: u64 = 1 << 20;

/// The minimum length of an invitation token that a user has chosen.
const JOIN_BYTES_MIN: usize = 16;

/// The maximum number of worker threads.
const THREADS_MAX: u64 = 1024;

/// A violated validation rule.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Violation {
    /// A number is too small or too large.
    #[error("{key} is {value}, it must be from {min} to {max}")]
    OutOfRange {
        /// The dotted key.
        key: &'static str,
        /// The configured value.
        value: u64,
        /// Smallest allowed.
        min: u64,
        /// Largest allowed.
        max: u64,
    },
    /// An even number of replicas survives no more failures than one fewer, and costs one more.
    #[error("node.replication is {replication}, but must be odd")]
    ReplicationEven {
        /// The value.
        replication: u32,
    },
    /// A follower would start an election between two heartbeats of a healthy leader.
    #[error(
        "raft.heartbeat_ms is {heartbeat_ms}, it must be at most half of raft.election_min_ms, {election_min_ms}"
    )]
    HeartbeatNotBelowElection {
        /// The leader's interval.
        heartbeat_ms: u64,
        /// The follower's minimum election timeout.
        election_min_ms: u64,
    },
    /// Without a range of random timeouts, followers start elections simultaneously and split the vote.
    #[error("raft.election_min_ms is {min_ms}, it must be below raft.election_max_ms, {max_ms}")]
    ElectionRangeEmpty {
        /// Lower end.
        min_ms: u64,
        /// Upper end.
        max_ms: u64,
    },
    /// A setting's value is malformed, or contradicts another.
    #[error("{key}: {why}")]
    Invalid {
        /// The setting.
        key: &'static str,
        /// A description of the problem.
        why: String,
    },
    /// A checkpoint would be forced before a single segment can be freed.
    #[error(
        "storage.checkpoint_log_bytes is {log_bytes}, it must be at least storage.wal_segment_bytes, {segment_bytes}"
    )]
    CheckpointBelowSegment {
        /// Log bytes that force a checkpoint.
        log_bytes: u64,
        /// Size of a segment.
        segment_bytes: u64,
    },
    /// An address is not `host:port`.
    #[error("{key}: \"{addr}\" is not host:port")]
    AddressInvalid {
        /// The dotted key.
        key: &'static str,
        /// The configured address.
        addr: String,
    },
    /// The storage key is too easy to guess.
    #[error(
        "storage.key has {characters} characters, it must have at least {min}: `openssl rand -hex 32` generates one"
    )]
    KeyTooShort {
        /// The key's length.
        characters: usize,
        /// The minimum length.
        min: usize,
    },
    /// The region's name is invalid.
    #[error(
        "node.region: \"{0}\" is not a valid name: it must have at most 64 letters, digits, dots, hyphens and underscores, and must not be \"default\""
    )]
    RegionInvalid(String),
    /// The zone's name is invalid.
    #[error(
        "node.zone: \"{0}\" is not a valid name: it must have at most 64 letters, digits, dots, hyphens and underscores"
    )]
    ZoneInvalid(String),
    /// The group's name is invalid.
    #[error(
        "node.group: \"{group}\" is not a valid name: it must have at most 64 letters, digits, dots, hyphens and underscores"
    )]
    GroupInvalid {
        /// The configured name.
        group: String,
    },
    /// The advertised host is invalid.
    #[error("node.advertise: \"{host}\" is not a host without a port")]
    AdvertiseInvalid {
        /// The configured host.
        host: String,
    },
    /// An entry of `http.hosts` is not a host name or pattern, so no request could match it.
    #[error("http.hosts: \"{host}\" must be a host name without a port, *.suffix, <local> or *")]
    HostInvalid {
        /// The invalid entry.
        host: String,
    },
    /// A listener binds the wildcard address, which other machines cannot connect to, and no host is advertised.
    #[error(
        "{key} is {addr}: node.advertise (--advertise) must be set to the host at which others reach this node"
    )]
    AdvertiseMissing {
        /// The dotted key.
        key: &'static str,
        /// The configured address.
        addr: String,
    },
    /// Two listeners have the same address.
    #[error("{first} and {second} are both {addr}")]
    AddressTwice {
        /// One dotted key.
        first: &'static str,
        /// The other dotted key.
        second: &'static str,
        /// The address that both have.
        addr: String,
    },
    /// A seed is named twice.
    #[error("node.seeds names {seed} twice")]
    SeedTwice {
        /// The seed.
        seed: String,
    },
    /// More seeds than a cluster may have nodes.
    #[error("node.seeds names {seeds} nodes, a cluster has at most {max}")]
    SeedsTooMany {
        /// How many are named.
        seeds: usize,
        /// The limit.
        max: usize,
    },
    /// An invitation token is set, but there is no seed node to present it to.
    #[error("node.join is set, but node.seeds (--seeds) names no node of the cluster to join")]
    JoinWithoutSeeds,
    /// The invitation token is short enough to be guessed, which would let any node join.
    #[error(
        "node.join has {bytes} characters, a token has at least {min}: trandb cluster invite creates one"
    )]
    JoinTooShort {
        /// The token's length.
        bytes: usize,
        /// The minimum length.
        min: usize,
    },
    /// Anyone who reaches the address could read and write.
    #[error("{key} is {addr}, which other machines can reach without authentication: {remedy}")]
    Exposed {
        /// The dotted key.
        key: &'static str,
        /// The configured address.
        addr: String,
        /// How to fix it.
        remedy: &'static str,
    },
    /// No data directory is set.
    #[error("node.data_dir is empty")]
    DataDirEmpty,
    /// One layer sets both a secret and its file.
    #[error("{key} and {key}_file ({path}) are both set", path = path.display())]
    SecretTwice {
        /// The dotted key of the secret itself.
        key: &'static str,
        /// The secret's file.
        path: PathBuf,
    },
    /// A secret's command failed to print the secret.
    #[error("{key}_command: {why}")]
    SecretCommand {
        /// The dotted key of the secret itself.
        key: &'static str,
        /// The cause.
        why: String,
    },
    /// JWT authentication is partly configured: a setting that tokens are validated against is missing.
    #[error(
        "one of jwt.keys_file, jwt.issuer and jwt.audience is set, so jwt.issuer, jwt.audience and jwt.user_claim must be"
    )]
    JwtIncomplete,
    /// A secret, or the name of its file or command, is given but empty.
    #[error("{key} is set but empty: give it a value, or remove its variable, flag or line")]
    SecretEmpty {
        /// The dotted key.
        key: String,
    },
    /// A secret's file is empty.
    #[error("{key}_file: {path} is empty", path = path.display())]
    SecretFileEmpty {
        /// The dotted key of the secret itself.
        key: &'static str,
        /// The secret's file.
        path: PathBuf,
    },
}

impl Config {
    /// Checks every rule, in the order of the sections.
    ///
    /// # Errors
    /// The first rule that is violated.
    pub fn validate(&self) -> Result<(), Violation> {
        self.validate_ranges()?;
        if self.node.replication.is_multiple_of(2) {
            return Err(Violation::ReplicationEven { replication: self.node.replication });
        }
        if self.node.data_dir.as_os_str().is_empty() && !self.node.ephemeral {
            return Err(Violation::DataDirEmpty);
        }
        let raft = &self.raft;
        if raft.heartbeat_ms.saturating_mul(2) > raft.election_min_ms {
            return Err(Violation::HeartbeatNotBelowElection {
                heartbeat_ms: raft.heartbeat_ms,
                election_min_ms: raft.election_min_ms,
            });
        }
        if raft.election_min_ms >= raft.election_max_ms {
            return Err(Violation::ElectionRangeEmpty {
                min_ms: raft.election_min_ms,
                max_ms: raft.election_max_ms,
            });
        }
        let storage = &self.storage;
        if storage.checkpoint_log_bytes < storage.wal_segment_bytes {
            return Err(Violation::CheckpointBelowSegment {
                log_bytes: storage.checkpoint_log_bytes,
                segment_bytes: storage.wal_segment_bytes,
            });
        }
        check_log_level(&self.node.log_level)
            .map_err(|why| Violation::Invalid { key: "node.log_level", why })?;
        self.validate_tiers()?;
        self.validate_key()?;
        self.validate_security()?;
        let jwt = &self.jwt;
        let is_wanted =
            !(jwt.keys_file.as_os_str().is_empty() && jwt.issuer.is_empty() && jwt.audience.is_empty());
        if is_wanted && [&jwt.issuer, &jwt.audience, &jwt.user_claim].iter().any(|value| value.is_empty()) {
            return Err(Violation::JwtIncomplete);
        }
        self.validate_group()?;
        self.validate_addresses()?;
        self.validate_seeds()
    }

    fn validate_tiers(&self) -> Result<(), Violation> {
        let invalid = |key, why| Violation::Invalid { key, why };
        self.storage.cold_after_ms().map_err(|why| invalid("storage.cold_after", why))?;
        let is_volatile = self.node.ephemeral || self.storage.engine == super::EngineKind::Memory;
        if is_volatile && !self.storage.cold_dir.as_os_str().is_empty() {
            return Err(invalid(
                "storage.cold_dir",
                "a node that keeps its checkpoints in memory has no cold tier".into(),
            ));
        }
        if self.storage.cold_dir.as_os_str().is_empty()
            && self.storage.cold_after != super::StorageConfig::default().cold_after
        {
            return Err(invalid("storage.cold_after", "it has no effect without storage.cold_dir".into()));
        }
        for pattern in self.memory.pinned_keyspaces.iter().filter(|pattern| *pattern != "*") {
            let name = pattern.strip_suffix('*').unwrap_or(pattern);
            check_name(name).map_err(|why| invalid("memory.pinned_keyspaces", why))?;
        }
        Ok(())
    }

    fn validate_ranges(&self) -> Result<(), Violation> {
        let Self { node, peer, raft, storage, memory, limits, txn, shutdown, .. } = self;
        // The limit must fit a call with the largest value, or such a call could never be sent.
        let call_bytes_min = CLIENT_FRAME_BYTES_MAX as u64;
        // A percentage was validated when it was parsed. Its size in bytes depends on the machine.
        let memory_bytes = match memory.limit {
            MemorySize::Bytes(bytes) => bytes,
            MemorySize::Percent(_) => MEMORY_BYTES_MIN,
        };
        for (key, value, min, max) in [
            ("node.partitions", node.partitions.into(), 0, PARTITIONS_MAX.into()),
            ("node.replication", node.replication.into(), 1, REPLICATION_MAX as u64),
            ("node.threads", node.threads.into(), 0, THREADS_MAX),
            ("peer.heartbeat_ms", peer.heartbeat_ms, HEARTBEAT_MS_MIN, TIME_MS_MAX),
            ("peer.heartbeats_missed", peer.heartbeats_missed.into(), 2, 100),
            ("peer.calls_in_flight", peer.calls_in_flight.into(), 1, COUNT_MAX),
            ("peer.bytes_in_flight", peer.bytes_in_flight, call_bytes_min, BYTES_MAX),
            ("raft.heartbeat_ms", raft.heartbeat_ms, HEARTBEAT_MS_MIN, TIME_MS_MAX),
            ("raft.election_min_ms", raft.election_min_ms, HEARTBEAT_MS_MIN, TIME_MS_MAX),
            ("raft.election_max_ms", raft.election_max_ms, HEARTBEAT_MS_MIN, TIME_MS_MAX),
            ("raft.sleep_after_ms", raft.sleep_after_ms, 0, TIME_MS_MAX),
            ("raft.kept_entries", raft.kept_entries, 0, COUNT_MAX),
            ("storage.checkpoint_interval_ms", storage.checkpoint_interval_ms, 100, TIME_MS_MAX),
            ("storage.checkpoint_log_bytes", storage.checkpoint_log_bytes, SEGMENT_BYTES_MIN, BYTES_MAX),
            ("storage.wal_segment_bytes", storage.wal_segment_bytes, SEGMENT_BYTES_MIN, SEGMENT_BYTES_MAX),
            ("storage.slow_sync_ms", storage.slow_sync_ms, 1, TIME_MS_MAX),
            ("storage.wal_lz4_bytes", storage.wal_lz4_bytes, 0, RECORD_BYTES_MAX as u64),
            ("storage.history_ms", storage.history_ms, HISTORY_MS_MIN, HISTORY_MS_MAX),
            ("storage.run_bytes", storage.run_bytes, 1 << 10, 1 << 30),
            ("memory.limit", memory_bytes, MEMORY_BYTES_MIN, BYTES_MAX),
            ("limits.connections", limits.connections.into(), 1, COUNT_MAX),
            ("limits.in_flight_per_connection", limits.in_flight_per_connection.into(), 1, COUNT_MAX),
            ("limits.leader_wait_ms", limits.leader_wait_ms, 0, REQUEST_TIMEOUT_MS_MAX),
            ("limits.request_timeout_ms", limits.request_timeout_ms, 1, REQUEST_TIMEOUT_MS_MAX),
            ("txn.idle_timeout_ms", txn.idle_timeout_ms, 100, TXN_LIFE_MS_MAX),
            ("txn.open_max", txn.open_max.into(), 1, COUNT_MAX),
            ("postgres.statement_bytes_max", self.postgres.statement_bytes_max, 1 << 20, BYTES_MAX),
            ("postgres.bulk_rows", self.postgres.bulk_rows, 1, 1000),
            ("postgres.disk_bytes_max", self.postgres.disk_bytes_max, 0, BYTES_MAX),
            ("txn.ops_max", txn.ops_max, 0, BYTES_MAX),
            ("txn.bytes_max", txn.in_memory_limits().1, 1 << 20, BYTES_MAX),
            ("txn.spill_bytes", txn.spill_bytes, 0, BYTES_MAX),
            ("audit.bytes_max", self.audit.bytes_max, 1 << 20, BYTES_MAX),
            ("shutdown.delay_ms", shutdown.delay_ms, 0, TIME_MS_MAX),
            ("shutdown.drain_ms", shutdown.drain_ms, 0, TIME_MS_MAX),
        ] {
            if value < min || value > max {
                return Err(Violation::OutOfRange { key, value, min, max });
            }
        }
        Ok(())
    }

    /// The keys and addresses of the listeners that other machines can reach without authentication, as `node.insecure` allows.
    pub fn exposed(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let listeners = [
            ("native.addr", &self.native.addr),
            ("http.addr", &self.http.addr),
            ("peer.addr", &self.peer.addr),
        ];
        let reachable = |addr: &str| split_address(addr).is_some_and(|(host, _)| !is_loopback(host));
        let exposed =
            listeners.into_iter().filter(move |(key, addr)| reachable(addr) && !self.is_authenticated(key));
        exposed.map(|(key, addr)| (key, addr.as_str()))
    }

    /// Whether the listener that `key` configures authenticates every connection.
    fn is_authenticated(&self, key: &str) -> bool {
        match key {
            "peer.addr" => self.tls.is_on() || !self.peer.secret.is_empty(),
            _ => {
                self.tls.authenticates_clients()
                    || self.auth.declares_admin() && (self.tls.is_on() || self.auth.cleartext)
            }
        }
    }

    fn validate_key(&self) -> Result<(), Violation> {
        let characters = self.storage.key.expose().chars().count();
        if (1..KEY_CHARACTERS_MIN).contains(&characters) {
            return Err(Violation::KeyTooShort { characters, min: KEY_CHARACTERS_MIN });
        }
        Ok(())
    }

    fn validate_security(&self) -> Result<(), Violation> {
        let (Self { tls, auth, storage, .. }, default) = (self, Self::default());
        let invalid = |key| move |why| Violation::Invalid { key, why };
        trandb_tls::Policy::new(&tls.min_version, &[]).map_err(invalid("tls.min_version"))?;
        trandb_tls::Policy::new(&tls.min_version, &tls.cipher_suites)
            .map_err(invalid("tls.cipher_suites"))?;
        check_name(&auth.admin_user).map_err(invalid("auth.admin_user"))?;

        for (key, is_set, needed, is_present) in [
            ("tls.min_version", tls.min_version != default.tls.min_version, "tls.dir", tls.is_on()),
            ("tls.cipher_suites", !tls.cipher_suites.is_empty(), "tls.dir", tls.is_on()),
            (
                "auth.admin_user",
                auth.admin_user != default.auth.admin_user,
                "auth.admin_password_file",
                auth.declares_admin(),
            ),
            (
                "storage.cipher",
                storage.cipher != default.storage.cipher,
                "storage.key",
                !storage.key.is_empty(),
            ),
        ] {
            if is_set && !is_present {
                return Err(invalid(key)(format!("it has no effect without {needed}")));
            }
        }
        Ok(())
    }

    fn validate_group(&self) -> Result<(), Violation> {
        let region = &self.node.region;
        if !region.is_empty() && (check_name(region).is_err() || region.eq_ignore_ascii_case("default")) {
            return Err(Violation::RegionInvalid(region.clone()));
        }
        if !self.node.zone.is_empty() && check_name(&self.node.zone).is_err() {
            return Err(Violation::ZoneInvalid(self.node.zone.clone()));
        }
        let group = &self.node.group;
        let is_name = group.is_empty() || check_name(group).is_ok();
        if is_name { Ok(()) } else { Err(Violation::GroupInvalid { group: group.clone() }) }
    }

    fn validate_addresses(&self) -> Result<(), Violation> {
        let listeners = [
            ("native.addr", &self.native.addr),
            ("peer.addr", &self.peer.addr),
            ("http.addr", &self.http.addr),
            ("postgres.addr", &self.postgres.addr),
            ("grpc.addr", &self.grpc.addr),
            ("probe.addr", &self.probe.addr),
        ];
        // PostgreSQL and gRPC default to the host of the native protocol.
        let listeners = listeners.into_iter().filter(|(key, addr)| {
            !matches!((*key, addr.as_str()), ("postgres.addr" | "grpc.addr" | "probe.addr", "" | "off"))
        });
        let listeners: Vec<(&'static str, &String)> = listeners.collect();
        let advertise = &self.node.advertise;
        if !advertise.is_empty() && !is_host(advertise) {
            return Err(Violation::AdvertiseInvalid { host: advertise.clone() });
        }
        for (at, &(key, addr)) in listeners.iter().enumerate() {
            let Some((host, port)) = split_address(addr) else {
                return Err(Violation::AddressInvalid { key, addr: addr.clone() });
            };
            if let Some((first, _)) = listeners[..at].iter().find(|(_, other)| *other == addr && port != 0) {
                return Err(Violation::AddressTwice { first, second: key, addr: addr.clone() });
            }
            // It serves no data, and is not advertised.
            if key == "probe.addr" {
                continue;
            }
            if !is_loopback(host) && !self.node.insecure && !self.is_authenticated(key) {
                let remedy = match key {
                    "peer.addr" => {
                        "encrypt with certificates (--tls-dir), set peer.secret (--peer-secret-file), or allow it with --insecure"
                    }
                    _ if self.auth.cleartext => {
                        "set a password (TRANDB_AUTH__ADMIN_PASSWORD or --admin-password-file), or allow it with --insecure"
                    }
                    _ => {
                        "bind it to loopback, encrypt with certificates (--tls-dir), or allow it with --insecure"
                    }
                };
                return Err(Violation::Exposed { key, addr: addr.clone(), remedy });
            }
            if advertise.is_empty() && host.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified()) {
                return Err(Violation::AdvertiseMissing { key, addr: addr.clone() });
            }
        }
        let reports_divergence = |host: &&String| {
            !matches!(host.as_str(), "*" | "<local>") && !is_host(host.strip_prefix("*.").unwrap_or(host))
        };
        if let Some(host) = self.http.hosts.iter().find(reports_divergence) {
            return Err(Violation::HostInvalid { host: host.clone() });
        }
        Ok(())
    }

    fn validate_seeds(&self) -> Result<(), Violation> {
        let (seeds, join) = (&self.node.seeds, self.node.join.expose());
        if self.node.bootstrap == Bootstrap::Never && seeds.is_empty() {
            let why = "a node that only joins needs node.seeds (--seeds)".to_owned();
            return Err(Violation::Invalid { key: "node.bootstrap", why });
        }
        if !join.is_empty() && seeds.is_empty() {
            return Err(Violation::JoinWithoutSeeds);
        }
        if !join.is_empty() && join.len() < JOIN_BYTES_MIN {
            return Err(Violation::JoinTooShort { bytes: join.len(), min: JOIN_BYTES_MIN });
        }
        if seeds.len() > NODES_MAX {
            return Err(Violation::SeedsTooMany { seeds: seeds.len(), max: NODES_MAX });
        }
        for (at, seed) in seeds.iter().enumerate() {
            if split_address(seed).is_none_or(|(_, port)| port == 0) {
                return Err(Violation::AddressInvalid { key: "node.seeds", addr: seed.clone() });
            }
            if seeds[..at].contains(seed) {
                return Err(Violation::SeedTwice { seed: seed.clone() });
            }
        }
        Ok(())
    }

    /// Resolves `auto` to the format that suits the log's output stream.
    pub fn log_format(&self, on_terminal: bool) -> LogFormat {
        match self.node.log_format {
            LogFormat::Auto if on_terminal => LogFormat::Human,
            LogFormat::Auto => LogFormat::Json,
            chosen => chosen,
        }
    }

    /// The advertised address of a listener that is bound to `bound` (`host:port`, with the actual port).
    pub fn advertised(&self, bound: &str) -> String {
        if self.node.advertise.is_empty() {
            return bound.to_string();
        }
        let port = bound.rsplit_once(':').map_or("", |(_, port)| port);
        format!("{}:{port}", self.node.advertise)
    }
}

/// Host (without an IPv6 address's brackets) and port of `host:port`.
fn split_address(addr: &str) -> Option<(&str, u16)> {
    let (host, port) = addr.rsplit_once(':')?;
    is_host(host).then_some(())?;
    Some((host.trim_start_matches('[').trim_end_matches(']'), port.parse().ok()?))
}

/// A name, an IPv4 address, or an IPv6 address in brackets.
fn is_host(host: &str) -> bool {
    if let Some(inner) = host.strip_prefix('[') {
        return inner.strip_suffix(']').is_some_and(|ip| ip.parse::<std::net::Ipv6Addr>().is_ok());
    }
    !host.is_empty() && host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte))
}

fn is_loopback(host: &str) -> bool {
    host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
}
