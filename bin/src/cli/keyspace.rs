//! `keyspace create|alter|list|drop`.

use super::args::Global;
use super::confirm::Confirm;
use super::failure::{FAILED, Failure, USAGE};
use super::output::Rows;
use serde_json::{Value, json};
use std::io::Write;
use std::process::ExitCode;
use trandb_client::{
    Client, Compression, KeyKind, KeyspaceRequest, KeyspaceResponse, KeyspaceSettings, KeyspaceView,
    NewKeyspace, Placement,
};
use trandb_cluster::times::parse_ms;
use trandb_runtime::config::MemorySize;

#[derive(clap::Subcommand)]
pub(crate) enum Command {
    /// Make a keyspace. Where its keys lie cannot be changed later.
    Create(Create),
    /// Change the named settings of a keyspace, and keep the others. Without any option, all settings but --audit are reset.
    Alter {
        /// Its name.
        name: String,
        #[command(flatten)]
        settings: Settings,
        /// Settings that return to their defaults, with commas between them.
        #[arg(long, value_name = "SETTINGS", value_delimiter = ',')]
        reset: Vec<Setting>,
    },
    /// All keyspaces.
    List,
    /// Remove a keyspace with all its keys.
    Drop {
        /// Its name.
        name: String,
        #[command(flatten)]
        confirm: Confirm,
    },
}

#[derive(clap::Args)]
pub(crate) struct Create {
    /// Its name: letters, digits, dots, hyphens and underscores.
    name: String,
    /// Which keys lie together: those with the same {tag} (hash), the same first component (prefix), or neighbours (range); or neighbours,
    /// with prefixes on groups of nodes (directory).
    #[arg(long, default_value = "hash", value_parser = ["hash", "prefix", "range", "directory"])]
    placement: String,
    /// What ends the first component, with the placement prefix; / if it is left out.
    #[arg(long, value_name = "CHARACTER")]
    separator: Option<char>,
    /// What keys are: UTF-8 of up to 1 KiB, or any bytes, up to 16 KiB.
    #[arg(long, default_value = "text", value_parser = ["text", "bytes"])]
    keys: String,
    /// How values are stored.
    #[arg(long, default_value = "none", value_parser = ["none", "lz4"])]
    compression: String,
    /// The first keys of its partitions but the first, with commas between them, with the placements range and directory.
    #[arg(long, value_name = "KEYS", value_delimiter = ',')]
    bounds: Vec<String>,
    #[command(flatten)]
    settings: Settings,
}

#[derive(clap::Args)]
pub(crate) struct Settings {
    /// Replicas of its partitions, instead of as many as others have. To be chosen when it is made.
    #[arg(long, value_name = "N")]
    replicas: Option<u32>,
    /// For how long the past can be read, instead of storage.history_ms: 5m, 1h, 30d. To be chosen when it is made.
    #[arg(long = "history", value_name = "TIME", value_parser = parse_ms)]
    history_ms: Option<u64>,
    /// A group of nodes for the keys with a prefix, with the placement directory. To be given several times.
    #[arg(long = "place", value_name = "PREFIX=GROUP", value_parser = place)]
    places: Vec<(String, String)>,
    /// How long values stay that are put without a time of their own: 500ms, 2s, 5m, 1h, 7d; for ever if it is left out.
    #[arg(long = "ttl", value_name = "TIME", value_parser = parse_ms)]
    ttl_ms: Option<u64>,
    /// Keys that may be in it.
    #[arg(long, value_name = "N")]
    keys_limit: Option<u64>,
    /// What its keys and values may take, each counted once: 512MiB, 2GiB, or bytes.
    #[arg(long, value_name = "SIZE", value_parser = size)]
    memory_limit: Option<u64>,
    /// Operations on its keys that may be asked of one node in a second.
    #[arg(long, value_name = "N")]
    requests_per_second: Option<u64>,
    /// Bytes of its keys and values that one node takes and gives in a second: 10MiB, or bytes.
    #[arg(long, value_name = "SIZE", value_parser = size)]
    bytes_per_second: Option<u64>,
    /// Have the audit log tell of every operation on its keys.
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

/// A keyspace's settings after `alter`.
fn altered(mut old: KeyspaceSettings, named: KeyspaceSettings, reset: &[Setting]) -> KeyspaceSettings {
    if named == KeyspaceSettings::default() && reset.is_empty() {
        return KeyspaceSettings { audit: old.audit, directory: old.directory, ..named };
    }

    for setting in reset {
        match setting {
            Setting::Replicas => old.replicas = None,
            Setting::History => old.history_ms = None,
            Setting::Ttl => old.ttl_ms = None,
            Setting::KeysLimit => old.keys_max = None,
            Setting::MemoryLimit => old.bytes_max = None,
            Setting::RequestsPerSecond => old.requests_per_second = None,
            Setting::BytesPerSecond => old.bytes_per_second = None,
            Setting::Audit => old.audit = false,
        }
    }
    KeyspaceSettings {
        replicas: named.replicas.or(old.replicas),
        history_ms: named.history_ms.or(old.history_ms),
        directory: old.directory.into_iter().chain(named.directory).collect(),
        ttl_ms: named.ttl_ms.or(old.ttl_ms),
        keys_max: named.keys_max.or(old.keys_max),
        bytes_max: named.bytes_max.or(old.bytes_max),
        requests_per_second: named.requests_per_second.or(old.requests_per_second),
        bytes_per_second: named.bytes_per_second.or(old.bytes_per_second),
        audit: named.audit || old.audit,
    }
}

fn place(text: &str) -> Result<(String, String), String> {
    let (prefix, group) = text.rsplit_once('=').ok_or("a prefix, = and a group of nodes are wanted")?;
    Ok((prefix.to_owned(), group.to_owned()))
}

pub(super) fn size(text: &str) -> Result<u64, String> {
    match text.parse()? {
        MemorySize::Bytes(bytes) => Ok(bytes),
        MemorySize::Percent(_) => Err("a share of what? a size is wanted: 512MiB, 2GiB, or bytes".to_owned()),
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
            let old = match client.keyspaces(KeyspaceRequest::List).await? {
                KeyspaceResponse::List(all) => all.into_iter().find(|keyspace| keyspace.name == name),
                _ => return Err(Failure::new(FAILED, "the node did not list its keyspaces")),
            };
            let old = old.map(|keyspace| keyspace.settings).unwrap_or_default();
            KeyspaceRequest::Alter { name, settings: altered(old, settings.settings(), &reset) }
        }
        Command::List => KeyspaceRequest::List,
        Command::Drop { name, confirm } => {
            confirm.ask(&format!("Remove the keyspace {name} with all its keys?"))?;
            KeyspaceRequest::Drop { name }
        }
    };
    let keyspaces = match client.keyspaces(request).await? {
        KeyspaceResponse::Is(keyspace) => vec![keyspace],
        KeyspaceResponse::List(keyspaces) => keyspaces,
        KeyspaceResponse::Dropped => return Ok(ExitCode::SUCCESS),
    };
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
            Placement::Prefix(separator) => json!(char::from(separator).to_string()),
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
