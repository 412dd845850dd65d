//! `restore`.

use super::args::Global;
use super::backup::Target;
use super::failure::{Failure, USAGE};
use super::job::Detach;
use trandb_client::{Client, Timestamp};
use trandb_cluster::jobs::{JobOptions, JobSpec, RestorePoint, RestoreScope};
use trandb_runtime::calendar::parse_time;

#[derive(clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    target: Target,
    /// Restore this moment, an RFC 3339 time or a version; defaults to the end of the newest backup.
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    at: Option<Timestamp>,
    /// Restore the end of the backup with this number. It needs only the files of its own chain.
    #[arg(long, value_name = "NUMBER", conflicts_with = "at")]
    backup: Option<u64>,
    /// Restore only this SQL database; the built-in one is called trandb. --keyspace selects one keyspace instead.
    #[arg(long, value_name = "NAME")]
    database: Option<String>,
    /// The name that the keyspace or database gets; defaults to its own.
    #[arg(long = "as", value_name = "NAME")]
    new_name: Option<String>,
    /// Also replace the cluster settings with those of the backup, and apply its cluster's placement policy. Only for a restore of the whole cluster.
    #[arg(long)]
    settings: bool,
    #[command(flatten)]
    detach: Detach,
}

pub(crate) async fn run(args: Args, global: &Global, client: &Client) -> Result<(), Failure> {
    let renamed = |name: &String| args.new_name.clone().unwrap_or_else(|| name.clone());
    let scope = match (&global.keyspace, &args.database) {
        (Some(name), None) => RestoreScope::Keyspace { name: name.clone(), new_name: renamed(name) },
        (None, Some(name)) => RestoreScope::Database { name: name.clone(), new_name: renamed(name) },
        (None, None) if args.new_name.is_none() => RestoreScope::Cluster,
        (None, None) => return Err(Failure::new(USAGE, "--as needs --keyspace or --database")),
        (Some(_), Some(_)) => {
            return Err(Failure::new(USAGE, "--keyspace and --database cannot be combined"));
        }
    };
    let point = args
        .at
        .map(RestorePoint::At)
        .or(args.backup.map(RestorePoint::Backup))
        .unwrap_or(RestorePoint::Latest);
    let spec = JobSpec::Restore(args.target.destination()?, point, scope);
    let options = JobOptions { restores_settings: args.settings, ..JobOptions::default() };
    options.check(&spec).map_err(|why| Failure::new(USAGE, why))?;
    args.detach.submit_with((spec, false), options, |_| false, global, client).await
}
