//! `keyspace create|alter|list|drop`.

use super::args::Global;
use super::confirm::Confirm;
use super::failure::{Failure, USAGE};
use super::output::Rows;
use serde_json::{Value, json};
use std::io::Write;
use std::process::ExitCode;
use trandb_client::{
    Client, Compression, KeyKind, KeyspaceRequest, KeyspaceResponse, KeyspaceSettings, KeyspaceView,
    NewKeyspace, Placement,
};
use trandb_cluster::alterations::{KeyspaceAlteration, KeyspaceSetting};
use trandb_cluster::times::parse_ms;
use trandb_runtime::config::MemorySize;

#[derive(clap::Subcommand)]
pub(crate) enum Command {
    /// Create a keyspace. Its placement is permanent.
    Create(Create),
    /// Change the named settings of a keyspace, and keep the others.
    Alter {
        /// The keyspace name.
        name: String,
        #[command(flatten)]
        settings: Settings,
        /// Comma-separated settings to reset to their defaults.
        #[arg(long, value_name = "SETTINGS", value_delimiter = ',')]
        reset: Vec<Setting>,
    },
    /// List keyspaces.
    List,
    /// Drop a keyspace and all its keys.
    Drop {
        /// The keyspace name.
        name: String,
        #[command(flatten)]
        confirm: Confirm,
    },
}

#[derive(clap::Args)]
pub(crate) struct Create {
    /// The keyspace name: letters, digits, dots, hyphens and underscores.
    name: String,
    /// How keys are partitioned: by their {tag} (hash), by their first component (prefix), by key range
    /// (range), or by key range with prefixes assigned to node groups (directory).
    #[arg(long, default_value = "hash", value_parser = ["hash", "prefix", "range", "directory"])]
    placement: String,
    /// Character that ends the first key component, for prefix placement; defaults to /.
    #[arg(long, value_name = "CHARACTER")]
    separator: Option<char>,
    /// Key type: UTF-8 text of up to 1 KiB, or arbitrary bytes of up to 16 KiB.
    #[arg(long, default_value = "text", value_parser = ["text", "bytes"])]
    keys: String,
    /// Compression of stored values.
    #[arg(long, default_value = "none", value_parser = ["none", "lz4"])]
    compression: String,
    /// Comma-separated split keys (the first key of each partition after the first), for range and directory
    /// placement.
    #[arg(long, value_name = "KEYS", value_delimiter = ',')]
    bounds: Vec<String>,
    #[command(flatten)]
    settings: Settings,
}

#[derive(clap::Args)]
pub(crate) struct Settings {
    /// Replication factor, instead of the cluster's. Must be chosen when the keyspace is created.
    #[arg(long, value_name = "N")]
    replicas: Option<u32>,
    /// History retention, instead of storage.history_ms: 5m, 1h, 30d. Must be chosen when the keyspace is
    /// created.
    #[arg(long = "history", value_name = "TIME", value_parser = parse_ms)]
    history_ms: Option<u64>,
    /// Assign a key prefix to a node group, for directory placement. May be repeated.
    #[arg(long = "place", value_name = "PREFIX=GROUP", value_parser = place)]
    places: Vec<(String, String)>,
    /// Default time to live of values: 500ms, 2s, 5m, 1h, 7d; 0 means no expiry.
    #[arg(long = "ttl", value_name = "TIME", value_parser = parse_ms)]
    ttl_ms: Option<u64>,
    /// Maximum number of keys.
    #[arg(long, value_name = "N")]
    keys_limit: Option<u64>,
    /// Maximum size of keys and values, not counting replication: 512MiB, 2GiB, or bytes.
    #[arg(long, value_name = "SIZE", value_parser = size)]
    memory_limit: Option<u64>,
    /// Maximum operations per second on each node.
    #[arg(long, value_name = "N")]
    requests_per_second: Option<u64>,
    /// Maximum bytes of keys and values read and written per second on each node: 10MiB, or bytes.
    #[arg(long, value_name = "SIZE", value_parser = size)]
    bytes_per_second: Option<u64>,
    /// Record every operation on the keyspace's keys in the audit log.
    #[arg(long)]
    audit: bool,
}

/// A setting that `--reset` can name.
#[derive(Clone, Copy, clap::ValueEnum)]
pub(crate) enum Setting {
    Replicas,
    History,
    Ttl,
    KeysLimit,
    MemoryLimit,
    RequestsPerSecond,
    BytesPerSecond,
    Audit,
}

impl From<Setting> for KeyspaceSetting {
    fn from(setting: Setting) -> Self {
        match setting {
            Setting::Replicas => Self::Replicas,
            Setting::History => Self::HistoryMs,
            Setting::Ttl => Self::TtlMs,
            Setting::KeysLimit => Self::KeysMax,
            Setting::MemoryLimit => Self::BytesMax,
            Setting::RequestsPerSecond => Self::RequestsPerSecond,
            Setting::BytesPerSecond => Self::BytesPerSecond,
            Setting::Audit => Self::Audit,
        }
    }
}

fn place(text: &str) -> Result<(String, String), String> {
    let (prefix, group) = text.rsplit_once('=').ok_or("expected PREFIX=GROUP")?;
    Ok((prefix.to_owned(), group.to_owned()))
}

pub(super) fn size(text: &str) -> Result<u64, String> {
    match text.parse()? {
        MemorySize::Bytes(bytes) => Ok(bytes),
        MemorySize::Percent(_) => Err("expected a size, not a percentage: 512MiB, 2GiB, or bytes".to_owned()),
    }
}

impl Settings {
    fn settings(self) -> KeyspaceSettings {
        KeyspaceSettings {
            replicas: self.replicas,
            history_ms: self.history_ms,
            directory: self.places.into_iter().collect(),
            ttl_ms: self.ttl_ms,
            keys_max: self.keys_limit,
            bytes_max: self.memory_limit,
            requests_per_second: self.requests_per_second,
            bytes_per_second: self.bytes_per_second,
            audit: self.audit,
        }
    }
}

pub(crate) async fn run(
    command: Command,
    global: &Global,
    client: &Client,
    out: &mut dyn Write,
) -> Result<ExitCode, Failure> {
    let request = match command {
        Command::Create(Create { name, placement, separator, keys, compression, bounds, settings }) => {
            let placement =
                Placement::named(&placement, separator).map_err(|why| Failure::new(USAGE, why))?;
            KeyspaceRequest::Make(NewKeyspace {
                name,
                placement,
                keys: if keys == "bytes" { KeyKind::Bytes } else { KeyKind::Text },
                compression: if compression == "lz4" { Compression::Lz4 } else { Compression::None },
                bounds: bounds.into_iter().map(Into::into).collect(),
                settings: settings.settings(),
            })
        }
        Command::Alter { name, settings, reset } => {
            let reset = reset.into_iter().map(Into::into).collect();
            let alteration = KeyspaceAlteration { set: settings.settings(), reset };
            if alteration == KeyspaceAlteration::default() {
                return Err(Failure::new(USAGE, "name a setting to change, such as --ttl 1h or --reset ttl"));
            }
            return print(vec![client.alter_keyspace(name, alteration).await?], global, out);
        }
        Command::List => KeyspaceRequest::List,
        Command::Drop { name, confirm } => {
            confirm.ask(&format!("Drop keyspace {name} and all its keys?"))?;
            KeyspaceRequest::Drop { name }
        }
    };
    match client.keyspaces(request).await? {
        KeyspaceResponse::Is(keyspace) => print(vec![keyspace], global, out),
        KeyspaceResponse::List(keyspaces) => print(keyspaces, global, out),
        KeyspaceResponse::Dropped => Ok(ExitCode::SUCCESS),
    }
}

fn print(keyspaces: Vec<KeyspaceView>, global: &Global, out: &mut dyn Write) -> Result<ExitCode, Failure> {
    let mut rows = Rows::new(&[
        "name",
        "placement",
        "separator",
        "keys",
        "compression",
        "replicas",
        "history_ms",
        "directory",
        "ttl_ms",
        "keys_max",
        "bytes_max",
        "requests_per_second",
        "bytes_per_second",
        "audit",
        "partitions",
    ]);
    for KeyspaceView { name, id, settings, partitions } in keyspaces {
        let separator = match id.placement() {
            Placement::Prefix(separator) if id.placement() != Placement::LOCAL => {
                json!(char::from(separator).to_string())
            }
            _ => Value::Null,
        };
        rows.push(vec![
            json!(name),
            json!(id.placement().to_string()),
            separator,
            json!(id.keys()),
            json!(id.compression()),
            json!(settings.replicas),
            json!(settings.history_ms),
            if settings.directory.is_empty() { Value::Null } else { json!(settings.directory) },
            json!(settings.ttl_ms),
            json!(settings.keys_max),
            json!(settings.bytes_max),
            json!(settings.requests_per_second),
            json!(settings.bytes_per_second),
            json!(settings.audit),
            if partitions.is_empty() { json!("shared") } else { json!(partitions) },
        ]);
    }
    rows.print(global.output, out)?;
    Ok(ExitCode::SUCCESS)
}
