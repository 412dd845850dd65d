//! `import`: the rows of a file become keys and values.
//!
//! ```text
//! file ──▶ reading: a thread that checks rows ──▶ lanes: one batch in flight per partition ──▶ storing
//!            waits while lanes are full                │
//!                                                      └─▶ progress: all rows before this one are stored
//! ```
//!
//! An import that is interrupted reads the file from its beginning again and passes over what is stored, which is some
//! twenty times as fast as storing it and finds out whether these are the same rows.

mod lanes;
mod progress;
mod reading;
mod storing;
#[cfg(test)]
mod tests;

use super::args::{Format, Global};
use super::failure::{CORRUPT, FAILED, Failure, INTERRUPTED, IO, USAGE};
use super::output;
use super::rows::{ColumnArgs, CsvRows, Fault, JsonRows, Meter, ReadRows, RowFormat, decode};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use lanes::{Batch, Lanes};
use progress::Progress;
use reading::{Mark, News, Rules};
use serde_json::json;
use std::fs::File;
use std::io::{ErrorKind, Read};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;
use storing::{Skipped, Storer};
use tokio::sync::mpsc;
use trandb_client::{Client, Error, KeyspaceId};

/// Chunks that are read ahead.
const CHUNKS_AHEAD: usize = 4;

/// Between two updates of the progress file.
const SAVE: Duration = Duration::from_secs(2);

/// Import the rows of a file as keys and values.
///
/// CSV needs a header line (or --no-header). JSON lines look like {"key":"k","value":"v"}, with
/// "value_base64" for a binary value; an array of such objects is also accepted. Text must be UTF-8 or
/// UTF-16. The output of `trandb export` is restored exactly, including expiry times.
///
/// Repeating the command resumes an interrupted import: progress is saved in FILE.trandb-import until it
/// completes. If a key occurs in several rows, the last row wins.
#[derive(clap::Args, Clone)]
pub(crate) struct Args {
    /// The file; `-` for standard input, as in: zcat users.csv.gz | trandb import - --format csv
    file: PathBuf,
    /// File format; by default inferred from the extension .csv, .tsv, .json, .jsonl or .ndjson.
    #[arg(long, value_enum)]
    format: Option<RowFormat>,
    #[command(flatten)]
    columns: ColumnArgs,
    /// Prefix to add to each key.
    #[arg(long, default_value = "", hide_default_value = true, value_name = "TEXT")]
    prefix: String,
    /// Action when a key already exists.
    #[arg(long, value_enum, default_value = "overwrite")]
    on_conflict: OnConflict,
    /// Skip and report invalid rows instead of stopping at the first.
    #[arg(long)]
    skip_bad: bool,
    /// Save progress in this file. Required to resume from standard input, which must supply the same rows
    /// again.
    #[arg(long, value_name = "FILE")]
    resume: Option<PathBuf>,
    /// Import all rows, ignoring the progress of an interrupted import.
    #[arg(long)]
    restart: bool,
}

#[derive(clap::ValueEnum, Clone, Copy, PartialEq, Eq, Debug)]
enum OnConflict {
    /// Replace the existing value.
    Overwrite,
    /// Keep the existing value.
    Skip,
}

impl Args {
    fn is_stdin(&self) -> bool {
        self.file.as_os_str() == "-"
    }

    /// Opens the file; its size, where it has one.
    fn open(&self) -> Result<(Box<dyn ReadRows>, Option<u64>), Failure> {
        let format = RowFormat::of(&self.file, self.format)?;
        if format != RowFormat::Csv && self.columns != ColumnArgs::default() {
            let options = "--key-column, --value-column, --no-header, --delimiter, --skip-lines and --binary";
            return Err(Failure::new(USAGE, format!("{options} are for CSV")));
        }
        let named = |error: std::io::Error| {
            let exit = if error.kind() == ErrorKind::InvalidData { CORRUPT } else { IO };
            Failure::new(exit, format!("{}: {error}", self.file_name()))
        };
        let (input, bytes): (Box<dyn Read + Send>, _) = if self.is_stdin() {
            (Box::new(std::io::stdin()), None)
        } else {
            let file = File::open(&self.file).map_err(named)?;
            let metadata = file.metadata().map_err(named)?;
            (Box::new(file), metadata.is_file().then_some(metadata.len()))
        };
        let input = decode(input).map_err(named)?;
        let refused = |fault: Fault| Failure::new(fault.fatal.unwrap_or(CORRUPT), self.name(&fault));
        let rows: Box<dyn ReadRows> = match format {
            RowFormat::Csv => Box::new(CsvRows::new(input, self.columns.clone()).map_err(refused)?),
            RowFormat::Json => Box::new(JsonRows::new(input)),
        };
        Ok((rows, bytes))
    }

    fn file_name(&self) -> String {
        if self.is_stdin() { "standard input".into() } else { self.file.display().to_string() }
    }

    fn name(&self, fault: &Fault) -> String {
        match fault.line {
            0 => format!("{}: {}", self.file_name(), fault.why),
            line => format!("{}:{line}: {}", self.file_name(), fault.why),
        }
    }
}

/// Imports a file and says what came of it.
pub(crate) fn run(global: &Global, args: &Args) -> Result<ExitCode, Failure> {
    let (rows, bytes) = args.open()?;
    super::runtime()?.block_on(async {
        let client = super::connect(global).await?;
        let progress = progress(global, args, &client).await?;
        let from = progress.as_ref().and_then(Progress::from);
        let meter = Meter::new(bytes);
        if let Some((rows, _)) = from {
            meter.say(&format!("resuming an interrupted import after row {rows}"));
        }
        let (topology, keyspace) = (client.topology().await?, global.keyspace.as_deref());
        let keys = topology.keyspace(keyspace).unwrap_or(KeyspaceId::DEFAULT).keys();
        let rules = Rules { prefix: args.prefix.clone(), keys, skip_bad: args.skip_bad, from };
        let (sender, news) = mpsc::channel(CHUNKS_AHEAD);
        read_aside(rows, rules, sender);
        let lanes = Lanes::new(&topology, keyspace);
        let end = Mark { rows: from.map_or(0, |(rows, _)| rows), ..Mark::default() };
        let import = Import {
            args,
            client,
            lanes,
            progress,
            meter,
            end,
            stored: 0,
            skipped: Skipped::default(),
            fault: None,
            complete: false,
        };
        import.run(news).await?.report(global.output)
    })
}

/// Reads in a thread of its own, since reading standard input may block for as long as it likes.
#[allow(clippy::disallowed_methods, reason = "the command line is not simulated")]
fn read_aside(rows: Box<dyn ReadRows>, rules: Rules, sender: mpsc::Sender<News>) {
    std::thread::spawn(move || reading::read(rows, &rules, &sender));
}

/// What is left of an earlier import; none where there is no place to keep it.
async fn progress(global: &Global, args: &Args, client: &Client) -> Result<Option<Progress>, Failure> {
    if args.is_stdin() && args.resume.is_none() {
        return Ok(None);
    }
    let cluster = client.cluster_status().await?.cluster_id.map_or_else(String::new, |id| id.to_string());
    let keyspace = global.keyspace.clone().unwrap_or_else(|| "default".to_owned());
    let id = client.topology().await?.keyspace(global.keyspace.as_deref());
    Progress::open(&args.file, args.resume.as_ref(), args.restart, cluster, (keyspace, id)).map(Some)
}

/// An import under way.
struct Import<'a> {
    args: &'a Args,
    client: Client,
    lanes: Lanes,
    progress: Option<Progress>,
    meter: Meter,
    /// All rows before it are stored.
    end: Mark,
    /// Rows stored by this run.
    stored: u64,
    skipped: Skipped,
    /// Why the file is not read on.
    fault: Option<Fault>,
    /// The file was read to its end.
    complete: bool,
}

impl Import<'_> {
    async fn run(mut self, mut news: mpsc::Receiver<News>) -> Result<Self, Failure> {
        let storer = &Storer::new(self.client.clone(), self.args.on_conflict == OnConflict::Skip);
        let store = |batch: Batch| async move { (storer.store(&batch).await, batch) };
        let mut running = FuturesUnordered::new();
        let mut reads = true;
        let mut save = tokio::time::interval(SAVE);
        let interrupted = tokio::signal::ctrl_c();
        tokio::pin!(interrupted);
        while reads || !running.is_empty() {
            tokio::select! {
                some = news.recv(), if reads && self.lanes.has_room() => match some {
                    Some(some) => self.hear(some),
                    None => reads = false,
                },
                Some((skipped, batch)) = running.next(), if !running.is_empty() => self.done(&batch, skipped)?,
                _ = save.tick() => self.save(),
                _ = &mut interrupted => return Err(self.interrupted(INTERRUPTED, "interrupted")),
            }
            while let Some(batch) = self.lanes.next() {
                running.push(store(batch));
            }
            if let Some(end) = self.lanes.stored() {
                self.end = end;
                self.meter.show(end.bytes, format!("{} rows", end.rows));
            }
        }
        match self.fault.take() {
            Some(fault) => {
                let why = self.args.name(&fault);
                Err(self.interrupted(fault.fatal.unwrap_or(CORRUPT), &why))
            }
            None if self.complete => Ok(self),
            None => Err(self.interrupted(FAILED, "the thread that reads the file died")),
        }
    }

    fn hear(&mut self, news: News) {
        match news {
            News::Chunk(chunk) => self.lanes.add(chunk),
            News::Last(chunk) => {
                self.complete = true;
                self.lanes.add(chunk);
            }
            News::Note(note) => self.meter.say(&format!("{}: {note}", self.args.file_name())),
            News::Bad(fault) => self.meter.say(&format!("skipped: {}", self.args.name(&fault))),
            News::Failed(fault) => self.fault = Some(fault),
        }
    }

    /// A batch has ended.
    fn done(&mut self, batch: &Batch, skipped: Result<Skipped, Error>) -> Result<(), Failure> {
        let Skipped { existed, expired } =
            skipped.map_err(|error| self.interrupted(error.code.row().exit, &error.to_string()))?;
        self.lanes.done(batch);
        self.skipped.existed += existed;
        self.skipped.expired += expired;
        self.stored += batch.rows.len() as u64 - existed - expired;
        Ok(())
    }

    fn save(&mut self) {
        let Some(progress) = &mut self.progress else { return };
        if let Err(error) = progress.save(self.end) {
            self.meter.say(&format!(
                "cannot save progress, so an interrupted import will restart from the beginning: {error}"
            ));
            self.progress = None;
        }
    }

    /// Says how far it came, and how to go on.
    fn interrupted(&mut self, exit: u8, why: &str) -> Failure {
        self.save();
        let rows = self.end.rows;
        let rest = match (rows, &self.progress) {
            (0, _) => String::new(),
            (_, Some(_)) => format!("\ntrandb: stored up to row {rows}; repeat the command to resume"),
            (_, None) => format!("\ntrandb: stored up to row {rows}"),
        };
        Failure::new(exit, format!("{why}{rest}"))
    }

    /// Everything is stored.
    fn report(mut self, format: Format) -> Result<ExitCode, Failure> {
        if let Some(Err(error)) = self.progress.take().map(Progress::finish) {
            self.meter.say(&format!("the progress file could not be removed: {error}"));
        }
        let (stored, Skipped { existed, expired }, bad) = (self.stored, self.skipped, self.end.bad);
        let mut line = format!("stored {}", self.meter.rate(stored));
        if existed > 0 {
            line += &format!(", {existed} rows skipped because their keys exist");
        }
        if expired > 0 {
            line += &format!(", {expired} rows had expired");
        }
        if bad > 0 {
            line += &format!(", {bad} bad rows skipped");
        }
        self.meter.say(&line);
        if format != Format::Table {
            let seconds = self.meter.elapsed().as_secs_f64();
            let fields = vec![json!(stored), json!(existed), json!(bad), json!(seconds), json!(expired)];
            let headings = &["stored", "existed", "bad", "seconds", "expired"];
            output::print_fields(headings, fields, format, &mut std::io::stdout().lock())?;
        }
        Ok(ExitCode::SUCCESS)
    }
}
