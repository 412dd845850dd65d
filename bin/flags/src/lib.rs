//! The flags of `trandb-node`. They map to configuration keys, and their values are validated with the configuration.

use clap::Parser;
use std::path::PathBuf;
use trandb_runtime::config::{Setting, Sources};

/// A node of TranDB, a distributed, durable, transactional database.
///
/// Without flags, runs a durable single-node database in ./trandb-data that listens on loopback only.
#[derive(Debug, Default, Parser)]
#[command(name = "trandb-node", version, after_help = AFTER_HELP)]
pub struct NodeArgs {
    /// Configuration file (TOML); config/node.toml lists every key
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Data directory for the write-ahead log, checkpoints and node identity [default: trandb-data]
    #[arg(long, value_name = "DIR")]
    data_dir: Option<String>,
    /// Peer addresses of the initial members, including this node
    #[arg(long, value_name = "A,B,C")]
    seeds: Option<String>,
    /// Invitation token for joining the seeds' cluster, as printed by `trandb cluster invite`
    #[arg(long, value_name = "TOKEN", conflicts_with = "join_file")]
    join: Option<String>,
    /// File containing the invitation token
    #[arg(long, value_name = "FILE")]
    join_file: Option<String>,
    /// When an empty node may found a cluster: with a majority of the seeds, with all, or never (join only) [default: all]
    #[arg(long, value_name = "majority|all|never")]
    bootstrap: Option<String>,
    /// File containing the password of the user admin, who is created if the cluster has no users
    #[arg(long, value_name = "FILE")]
    admin_password_file: Option<String>,
    /// Listen address for the native protocol [default: 127.0.0.1:7400]
    #[arg(long, value_name = "ADDR")]
    native: Option<String>,
    /// Listen address for other nodes [default: 127.0.0.1:7401]
    #[arg(long, value_name = "ADDR")]
    peer: Option<String>,
    /// Listen address for HTTP: data, administration, metrics [default: 127.0.0.1:7402]
    #[arg(long, value_name = "ADDR")]
    http: Option<String>,
    /// Listen address for the PostgreSQL protocol, or off [default: the native port plus 5]
    #[arg(long, value_name = "ADDR")]
    pg: Option<String>,
    /// Listen address for gRPC, or off [default: the native port plus 4]
    #[arg(long, value_name = "ADDR")]
    grpc: Option<String>,
    /// Listen address for health probes, without TLS or authentication [default: off]
    #[arg(long, value_name = "ADDR")]
    probe: Option<String>,
    /// First port: native N, peer N+1, HTTP N+2, gRPC N+4, PostgreSQL N+5; 0 picks free ports
    #[arg(long, value_name = "N")]
    port_base: Option<u16>,
    /// Host name to advertise to clients and other nodes [default: the hosts of the listen addresses]
    #[arg(long, value_name = "HOST")]
    advertise: Option<String>,
    /// This node's group, such as a machine type, for keyspace placement
    #[arg(long, value_name = "NAME")]
    group: Option<String>,
    /// This node's region; replicas are spread over regions, and placement policies name them
    #[arg(long, value_name = "NAME")]
    region: Option<String>,
    /// This node's failure domain; replicas are spread over zones
    #[arg(long, value_name = "NAME")]
    zone: Option<String>,
    /// Keep all data in memory only
    #[arg(long)]
    ephemeral: bool,
    /// Number of data partitions of a new cluster [default: one per two cores of each node, at least 3]
    #[arg(long, value_name = "N")]
    partitions: Option<String>,
    /// Replicas per partition [default: 3]
    #[arg(long, value_name = "N")]
    replication: Option<String>,
    /// Memory limit: 512MiB, 2GiB, or a percentage of the machine's memory [default: 70%]
    #[arg(long, value_name = "SIZE")]
    memory_limit: Option<String>,
    /// Shared secret of the cluster's nodes; visible to other local users, so prefer --peer-secret-file
    #[arg(long, value_name = "SECRET", conflicts_with = "peer_secret_file")]
    peer_secret: Option<String>,
    /// File containing the peer secret
    #[arg(long, value_name = "FILE")]
    peer_secret_file: Option<String>,
    /// Log format: auto, human or json [default: auto]
    #[arg(long, value_name = "FORMAT")]
    log_format: Option<String>,
    /// If the write-ahead log or checkpoints are corrupt, move them aside and rebuild this node's replicas
    /// from the other nodes. The node rejoins the seeds' cluster as a new member that replaces the old one
    #[arg(long)]
    repair: bool,
    /// After permanent loss of quorum: report what can be recovered from this node's data, and change
    /// nothing. Given the cluster id, make this node the only member of a new cluster with that data, and
    /// exit
    #[arg(long, value_name = "CLUSTER", num_args = 0..=1, require_equals = true, default_missing_value = "")]
    recover_from_minority: Option<String>,
    /// Use TLS for all connections: directory with ca.pem, node.pem and node.key from `trandb cert create`
    #[arg(long, value_name = "DIR")]
    pub tls_dir: Option<PathBuf>,
    /// Allow listening on non-loopback addresses without authentication
    #[arg(long)]
    insecure: bool,
    /// Shut down cleanly when the parent process exits
    #[arg(long, hide = true)]
    end_with_parent: bool,
}

const AFTER_HELP: &str = "Every configuration key can also be set in the environment: \
TRANDB_HTTP__ADDR is http.addr. Flags override the environment, which overrides the file. \
RUST_LOG sets the log level; the OTEL_ variables configure trace export.";

impl NodeArgs {
    /// Whether to rebuild damaged data. This is not a configuration key, so that it cannot be enabled permanently.
    pub fn repair(&self) -> bool {
        self.repair
    }

    /// Whether the node exits with its parent process, as the nodes of `trandb local` do.
    pub fn end_with_parent(&self) -> bool {
        self.end_with_parent
    }

    /// Set with `--recover-from-minority`: the cluster ID that confirms the recovery, or an empty string for a report only.
    pub fn recovery(&self) -> Option<String> {
        self.recover_from_minority.clone()
    }

    /// The configuration sources, according to these flags and the process's environment.
    pub fn sources(self) -> Sources {
        let texts = [
            ("--data-dir", "node.data_dir", self.data_dir),
            ("--seeds", "node.seeds", self.seeds),
            ("--join", "node.join", self.join),
            ("--join-file", "node.join_file", self.join_file),
            ("--bootstrap", "node.bootstrap", self.bootstrap),
            ("--admin-password-file", "auth.admin_password_file", self.admin_password_file),
            ("--probe", "probe.addr", self.probe),
            ("--native", "native.addr", self.native),
            ("--peer", "peer.addr", self.peer),
            ("--http", "http.addr", self.http),
            ("--pg", "postgres.addr", self.pg),
            ("--grpc", "grpc.addr", self.grpc),
            ("--advertise", "node.advertise", self.advertise),
            ("--group", "node.group", self.group),
            ("--region", "node.region", self.region),
            ("--zone", "node.zone", self.zone),
            ("--partitions", "node.partitions", self.partitions),
            ("--replication", "node.replication", self.replication),
            ("--memory-limit", "memory.limit", self.memory_limit),
            ("--peer-secret", "peer.secret", self.peer_secret),
            ("--peer-secret-file", "peer.secret_file", self.peer_secret_file),
            ("--log-format", "node.log_format", self.log_format),
            ("--tls-dir", "tls.dir", self.tls_dir.map(|dir| dir.display().to_string())),
        ];
        let switches = [
            ("--ephemeral", "node.ephemeral", self.ephemeral),
            ("--insecure", "node.insecure", self.insecure),
        ];
        let texts = texts.into_iter().filter_map(|(flag, key, value)| Some(Setting::new(flag, key, value?)));
        let switches = switches
            .into_iter()
            .filter(|(_, _, on)| *on)
            .map(|(flag, key, _)| Setting::new(flag, key, "true"));
        Sources {
            file: self.config,
            port_base: self.port_base,
            flags: texts.chain(switches).collect(),
            ..Sources::default()
        }
        .with_process_environment()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;
    use trandb_runtime::config::{Config, MemorySize};

    fn config(line: &str) -> Result<Config, String> {
        let mut sources = NodeArgs::try_parse_from(line.split(' ')).expect("valid flags").sources();
        sources.environment.clear();
        Config::load(&sources).map_err(|error| error.to_string())
    }

    #[test]
    fn every_flag_reaches_its_key() {
        NodeArgs::command().debug_assert();
        let line = "trandb-node --data-dir d --seeds a:1,b:1 --port-base 7410 --http 127.0.0.1:9 --ephemeral \
                    --partitions 4 --replication 1 --peer-secret s --advertise h --log-format json --insecure --memory-limit 2GiB";
        let config = config(line).expect("valid");
        assert_eq!(config.node.data_dir.to_str(), Some("d"));
        assert_eq!(config.node.seeds, ["a:1", "b:1"]);
        assert_eq!(config.native.addr, "127.0.0.1:7410");
        assert_eq!(config.peer.addr, "127.0.0.1:7411");
        assert_eq!(config.http.addr, "127.0.0.1:9");
        assert!(config.node.ephemeral && config.node.insecure);
        assert_eq!((config.node.partitions, config.node.replication), (4, 1));
        assert_eq!(config.peer.secret.expose(), "s");
        assert_eq!(config.node.advertise, "h");
        assert_eq!(config.memory.limit, MemorySize::Bytes(2 << 30));
    }

    #[test]
    fn invalid_values_are_rejected_with_the_flag_or_key_name() {
        assert_eq!(
            config("trandb-node --partitions many").expect_err("no number"),
            "--partitions: node.partitions: \"many\" is not an integer"
        );
        assert_eq!(
            config("trandb-node --memory-limit 1MiB").expect_err("too little"),
            "memory.limit is 1048576, it must be from 134217728 to 1099511627776"
        );
        let error = config("trandb-node --memory-limit 7parts").expect_err("no size");
        assert!(error.starts_with("--memory-limit: memory.limit: \"7parts\" is neither a size"), "{error}");
        let both = ["trandb-node", "--peer-secret", "a", "--peer-secret-file", "b"];
        assert!(NodeArgs::try_parse_from(both).is_err());
    }
}
