//! `export`: writes a snapshot of a keyspace's keys and values to a file.
//!
//! The scan's cursor contains the snapshot timestamp, so all pages are consistent as long as the database retains that history
//! (`storage.history_ms`). An export that takes longer fails, and leaves no file that appears complete.

mod source;
mod target;

use super::args::{Format, Global};
use super::confirm::Confirm;
use super::failure::{Failure, INTERRUPTED, USAGE};
use super::rows::{Meter, RowFormat};
use source::Source;
use std::path::PathBuf;
use std::process::ExitCode;
use target::{ExportSpec, Target};
use trandb_client::{Error, ErrorCode, KeyspaceRequest, KeyspaceResponse, KeyspaceView, Page, ScanRequest};
use trandb_cluster::limits::SCAN_PAGE_ENTRIES_MAX;

/// Other keyspaces that the closing message names; the rest are counted.
const KEYSPACES_NAMED_MAX: usize = 10;

/// Export a consistent snapshot of one keyspace's keys, values and expiry times to a file.
///
/// Other keyspaces, SQL tables, users and settings are not included.
///
/// `trandb import` restores the data exactly. The file is named FILE.part until it is complete. Repeating the
/// command resumes an interrupted export, provided that the snapshot is still within the retained history.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// The file; `-` for standard output, as in: trandb export | gzip > all.jsonl.gz
    #[arg(default_value = "-")]
    file: PathBuf,
    /// File format; by default inferred from the extension .csv, .json, .jsonl or .ndjson. Standard output
    /// defaults to JSON lines.
    #[arg(long, value_enum)]
    format: Option<RowFormat>,
    /// Export only keys with this prefix.
    #[arg(long, default_value = "", hide_default_value = true, value_name = "TEXT")]
    prefix: String,
    /// Omit expiry times, which makes the export several times faster.
    #[arg(long)]
    no_ttl: bool,
    #[command(flatten)]
    confirm: Confirm,
}

/// Exports to a file or to standard output.
pub(crate) fn run(global: &Global, args: &Args) -> Result<ExitCode, Failure> {
    let to_stdout = args.file.as_os_str() == "-";
    let format = match (to_stdout, args.format) {
        (true, None) => RowFormat::Json,
        (_, asked) => RowFormat::of(&args.file, asked)?,
    };
    if global.output == Format::Csv && format != RowFormat::Csv {
        return Err(Failure::new(USAGE, "--output does not apply to exported rows: use --format csv"));
    }
    if !to_stdout && args.file.exists() {
        args.confirm.ask(&format!("{} exists. Replace it?", args.file.display()))?;
    }
    crate::setup::runtime()?.block_on(async {
        let client = crate::setup::connect(global).await?;
        let keyspace = global.keyspace.as_deref().unwrap_or("default");
        let KeyspaceResponse::List(keyspaces) = client.keyspaces(KeyspaceRequest::List).await? else {
            return Err(Error::internal("the node did not return a list of keyspaces").into());
        };
        let target = match to_stdout {
            true => Target::stdout(format),
            false => {
                let cluster = client.cluster_status().await?.cluster_id;
                let place = ExportSpec {
                    cluster: cluster.map_or_else(String::new, |id| id.to_string()),
                    keyspace: keyspace.to_owned(),
                    prefix: args.prefix.clone(),
                    format,
                    no_ttl: args.no_ttl,
                };
                Target::file(&args.file, place)?
            }
        };
        let scan = ScanRequest {
            prefix: args.prefix.clone().into_bytes().into(),
            limit: SCAN_PAGE_ENTRIES_MAX as u32,
            cursor: target.cursor(),
            ..ScanRequest::default()
        };
        let has_default_ttl = keyspaces
            .iter()
            .any(|view| view.name == keyspace && view.settings.ttl_ms.is_some_and(|ms| ms > 0));
        let source = Source { client, has_default_ttl };
        let export = Export { source, target, format, no_ttl: args.no_ttl, meter: Meter::new(None) };
        tokio::select! {
            done = export.run(scan) => done?,
            _ = tokio::signal::ctrl_c() => return Err(Failure::new(INTERRUPTED, "interrupted")),
        }
        eprintln!("trandb: {}", omissions(keyspace, &keyspaces));
        Ok(ExitCode::SUCCESS)
    })
}

/// Lists the data that the export omits, so that the file is not mistaken for a backup.
fn omissions(exported: &str, keyspaces: &[KeyspaceView]) -> String {
    let names = keyspaces.iter().map(|view| view.name.as_str());
    let others: Vec<&str> = names.filter(|name| *name != exported && !name.starts_with("sql-")).collect();
    let mut named = others[..others.len().min(KEYSPACES_NAMED_MAX)].join(", ");
    if others.len() > KEYSPACES_NAMED_MAX {
        named += &format!(" and {} more", others.len() - KEYSPACES_NAMED_MAX);
    }
    let others = if others.is_empty() { named } else { format!("the keyspaces {named} (use --keyspace); ") };
    format!(
        "this is only the keyspace {exported}. Not included: {others}SQL tables (use pg_dump); users, roles and keyspace settings"
    )
}

/// An export in progress.
struct Export {
    source: Source,
    target: Target,
    format: RowFormat,
    no_ttl: bool,
    meter: Meter,
}

impl Export {
    async fn run(mut self, mut scan: ScanRequest) -> Result<(), Failure> {
        let mut page = self.first_page(&mut scan).await?;
        let at = page.at;
        loop {
            let Page { entries, cursor, .. } = page;
            scan.cursor.clone_from(&cursor);
            let next = async {
                match cursor {
                    Some(_) => self.source.page(&scan).await.map(Some),
                    None => Ok(None),
                }
            };
            let rows = self.source.rows(entries, at, self.target.with_expiry());
            let (next, rows) = tokio::try_join!(next, rows).map_err(|error| {
                if !is_expired(&error) {
                    return Failure::from(error);
                }
                self.target.discard();
                let message = format!("the export's snapshot at {at} is no longer retained: {error}");
                Failure::new(error.code.row().exit, message)
            })?;
            self.target.write(&rows, cursor.as_ref())?;
            self.meter.show(self.target.bytes(), format!("{} rows", self.target.rows()));
            match next {
                Some(next) => page = next,
                None => break,
            }
        }
        self.target.finish()?;
        let without = if self.no_ttl { ", without expiry times" } else { "" };
        self.meter
            .say(&format!("exported {}, as of version {at}{without}", self.meter.rate(self.target.rows())));
        Ok(())
    }

    /// Resumes an interrupted export if its snapshot can still be read, and otherwise starts the file.
    async fn first_page(&mut self, scan: &mut ScanRequest) -> Result<Page, Failure> {
        if scan.cursor.is_some() {
            self.meter.say(&format!("resuming an interrupted export after row {}", self.target.rows()));
            match self.source.page(scan).await {
                Err(error) if is_expired(&error) => {
                    self.meter
                        .say("the snapshot is no longer retained, so the export restarts from the beginning");
                    scan.cursor = None;
                }
                page => return Ok(page?),
            }
        }
        let page = self.source.page(scan).await?;
        if !self.no_ttl && !self.source.may_read(&page).await {
            self.target.discard();
            let why =
                "expiry times need the privilege `read` besides `scan`: grant it, or omit them with --no-ttl";
            return Err(Failure::new(ErrorCode::Denied.row().exit, why));
        }
        // CSV has an expiry column only if a key needs one, which must be known before the header is written.
        let with_expiry =
            !self.no_ttl && (self.format == RowFormat::Json || self.source.any_expiry(scan, &page).await?);
        self.target.start(with_expiry)?;
        Ok(page)
    }
}

/// Whether the cursor's snapshot is no longer retained. In a scan that has already started, these codes have no other cause.
fn is_expired(error: &Error) -> bool {
    matches!(error.code, ErrorCode::Invalid | ErrorCode::Conflict)
}
