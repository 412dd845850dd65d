//! `config check|show`: the configuration that `trandb-node` would start with, given the same flags, file and environment. `config reload`:
//! makes running nodes reload their configuration files.

use super::args::{Format, Global};
use super::failure::Failure;
use super::output::{self, Rows};
use crate::members;
use serde_json::{Value, json};
use std::io::Write;
use std::process::ExitCode;
use trandb_client::{Client, ErrorCode};
use trandb_cluster::NodeId;
use trandb_flags::NodeArgs;
use trandb_runtime::config::{Config, EX_CONFIG};
use trandb_runtime::node_request::{NodeRequest, RELOAD_CLIENT, ReloadReport};

#[derive(clap::Subcommand)]
#[allow(clippy::large_enum_variant, reason = "the whole command is boxed")]
pub(crate) enum Command {
    /// Validate the configuration; exit 78 if it is invalid.
    Check(NodeArgs),
    /// Print every setting with its value; secrets are hidden.
    Show(NodeArgs),
    /// Make running nodes read their configuration files again, and list the changes; exit 78 if a file is invalid.
    Reload {
        /// Only this node, such as n2.
        #[arg(long)]
        node: Option<NodeId>,
    },
}

impl Command {
    /// The node's `--tls-dir` shares its name with the client's, but a node does not read `TRANDB_CERTS`.
    pub(crate) fn ignore_client_certificates(&mut self) {
        if let Self::Check(args) | Self::Show(args) = self {
            args.tls_dir = None;
        }
    }
}

pub(crate) fn run(command: Command, global: &Global, out: &mut dyn Write) -> Result<ExitCode, Failure> {
    let (args, show) = match command {
        Command::Check(args) => (args, false),
        Command::Show(args) => (args, true),
        Command::Reload { node } => {
            return crate::setup::runtime()?.block_on(async {
                let client =
                    crate::setup::connect_with(crate::setup::builder(global)?.name(RELOAD_CLIENT), global)
                        .await?;
                reload(node, global.output, &client, out).await.map(|()| ExitCode::SUCCESS)
            });
        }
    };
    let config = Config::load(&args.sources()).map_err(|error| Failure::new(EX_CONFIG, error.to_string()))?;
    if show {
        print(&config, global.output, out)?;
    } else {
        eprintln!("the configuration is valid");
    }
    Ok(ExitCode::SUCCESS)
}

async fn reload(
    only: Option<NodeId>,
    format: Format,
    client: &Client,
    out: &mut dyn Write,
) -> Result<(), Failure> {
    let (mut rows, mut errors) = (Rows::new(&["node", "setting", "status"]), Vec::new());
    let mut has_reports = false;
    for (node, response) in members::query_members(client, only, &NodeRequest::Reload).await? {
        match response {
            Ok(ReloadReport { applied, needs_restart }) => {
                has_reports = true;
                if applied.is_empty() && needs_restart.is_empty() {
                    rows.push(vec![json!(node.to_string()), Value::Null, json!("unchanged")]);
                }
                for (keys, status) in [(applied, "applied"), (needs_restart, "needs a restart")] {
                    keys.iter()
                        .for_each(|key| rows.push(vec![json!(node.to_string()), json!(key), json!(status)]));
                }
            }
            Err(error) => errors.push((node, error)),
        }
    }
    if has_reports {
        rows.print(format, out)?;
    }

    let is_invalid = errors.iter().any(|(_, error)| error.code == ErrorCode::Invalid);
    members::check(errors)
        .map_err(|failure| if is_invalid { Failure { exit: EX_CONFIG, ..failure } } else { failure })
}

fn print(config: &Config, format: Format, out: &mut dyn Write) -> std::io::Result<()> {
    match format {
        // TOML is the format that users know from the configuration file.
        Format::Table => write!(out, "{}", config.to_toml()),
        Format::Json => output::print_json(&json!(config), out),
        Format::Csv => {
            let mut rows = Rows::new(&["key", "value"]);
            flatten("", &json!(config), &mut rows);
            rows.print(format, out)
        }
    }
}

/// One row per value, under its dotted key.
fn flatten(prefix: &str, value: &Value, rows: &mut Rows) {
    match value {
        Value::Object(fields) => {
            for (name, value) in fields {
                let key = if prefix.is_empty() { name.clone() } else { format!("{prefix}.{name}") };
                flatten(&key, value, rows);
            }
        }
        value => rows.push(vec![json!(prefix), value.clone()]),
    }
}
