//! `setting list|set|reset`.

use super::args::Global;
use super::failure::Failure;
use super::output::Rows;
use serde_json::json;
use std::io::Write;
use std::process::ExitCode;
use trandb_client::Client;
use trandb_cluster::layout::LayoutRequest;
use trandb_cluster::settings;
use trandb_runtime::maintenance::NOTATION;

#[derive(clap::Subcommand)]
pub(crate) enum Command {
    /// Show all settings with their values and defaults.
    List,
    /// Change a setting on all nodes.
    Set {
        /// The setting's name.
        name: String,
        /// Its new value.
        value: String,
    },
    /// Return a setting to its default.
    Reset {
        /// The setting's name.
        name: String,
    },
}

pub(crate) async fn run(
    command: Command,
    global: &Global,
    client: &Client,
    out: &mut dyn Write,
) -> Result<ExitCode, Failure> {
    let (request, only) = match command {
        Command::List => (LayoutRequest::Report, None),
        Command::Set { name, value } => (LayoutRequest::Set(name.clone(), Some(value)), Some(name)),
        Command::Reset { name } => (LayoutRequest::Set(name.clone(), None), Some(name)),
    };
    let values = client.layout(request).await?.settings;
    let mut rows = Rows::new(&["name", "value", "default", "meaning"]);
    for setting in
        settings::ALL.iter().filter(|setting| only.as_ref().is_none_or(|name| name == setting.name))
    {
        let [value, default] =
            [values.get(*setting), setting.default].map(|value| json!(setting.format(value, &NOTATION)));
        rows.push(vec![json!(setting.name), value, default, json!(setting.about)]);
    }
    rows.print(global.output, out)?;
    Ok(ExitCode::SUCCESS)
}
