//! `import`: stores the rows of a file as keys and values.
//!
//! ```text
//! file ──▶ reading: a thread that checks rows ──▶ lanes: one batch in flight per partition ──▶ storing
//!            waits while lanes are full                │
//!                                                      └─▶ progress: all rows before this one are stored
//! ```
//!
//! A resumed import rereads the file from the start and skips the stored rows. Skipping is about twenty times as fast as storing, and
//! verifies that the rows are unchanged.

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
use reading::{Event, Mark, Rules};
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

/// The interval between updates of the progress file.
const SAVE_INTERVAL: Duration = Duration::from_secs(2);

/// Import the rows of a file as keys and values.
///
/// CSV needs a header line (or --no-header). JSON lines look like {"key":"k","value":"v"}, with
/// "value_base64" for a binary value; an array of such objects is also accepted. Text must be UTF-8 or
/// UTF-16. The output of `trandb export` is restored exactly, including expiry times.
///
/// Repeating the command resumes an interrupted import: progress is saved in FILE.trandb-import until it
/// completes. If a key occurs in several rows, the last row wins; in CSV, only if the key column is `key` or
/// is named with --key-column.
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

    /// Opens the input, and returns its size if it is a regular file.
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

    /// Reads a regular file once, so that a wrong guess of its key column is refused before any row is stored.
    fn check_guessed_key(&self) -> Result<(), Failure> {
        if self.is_stdin() || !self.file.is_file() {
            return Ok(());
        }
        let (mut rows, _) = self.open()?;
        while let Some(row) = rows.next().filter(|_| rows.guesses_key()) {
            match row {
                Err(fault) if fault.fatal == Some(USAGE) => {
                    return Err(Failure::new(USAGE, self.name(&fault)));
                }
                Err(fault) if fault.fatal.is_some() => break,
                _ => {}
            }
        }
        Ok(())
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

/// Imports a file and prints a summary.
pub(crate) fn run(global: &Global, args: &Args) -> Result<ExitCode, Failure> {
    args.check_guessed_key()?;
    let (rows, bytes) = args.open()?;
    crate::setup::runtime()?.block_on(async {
        let client = crate::setup::connect(global).await?;
        let progress = progress(global, args, &client).await?;
        let from = progress.as_ref().and_then(Progress::from);
        let meter = Meter::new(bytes);
        if let Some((rows, _)) = from {
            meter.say(&format!("resuming an interrupted import after row {rows}"));
        }
        let (topology, keyspace) = (client.topology().await?, global.keyspace.as_deref());
        let keys = topology.keyspace(keyspace).unwrap_or(KeyspaceId::DEFAULT).keys();
        let rules = Rules { prefix: args.prefix.clone(), keys, skip_bad: args.skip_bad, from };
        let (sender, events) = mpsc::channel(CHUNKS_AHEAD);
        spawn_reader(rows, rules, sender);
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
        import.run(events).await?.report(global.output)
    })
}

/// Reads on a separate thread, because standard input can block indefinitely.
#[allow(clippy::disallowed_methods, reason = "the command line is not simulated")]
fn spawn_reader(rows: Box<dyn ReadRows>, rules: Rules, sender: mpsc::Sender<Event>) {
    std::thread::spawn(move || reading::read(rows, &rules, &sender));
}

/// Loads the progress of an earlier import. Returns none for standard input without `--resume`, which has no progress file.
async fn progress(global: &Global, args: &Args, client: &Client) -> Result<Option<Progress>, Failure> {
    if args.is_stdin() && args.resume.is_none() {
        return Ok(None);
    }
    let cluster = client.cluster_status().await?.cluster_id.map_or_else(String::new, |id| id.to_string());
    let keyspace = global.keyspace.clone().unwrap_or_else(|| "default".to_owned());
    let id = client.topology().await?.keyspace(global.keyspace.as_deref());
    Progress::open(&args.file, args.resume.as_ref(), args.restart, cluster, (keyspace, id)).map(Some)
}

/// An import in progress.
struct Import<'a> {
    args: &'a Args,
    client: Client,
    lanes: Lanes,
    progress: Option<Progress>,
    meter: Meter,
    /// All rows before this position are stored.
    end: Mark,
    /// Rows stored by this run.
    stored: u64,
    skipped: Skipped,
    /// The error that stopped the reader.
    fault: Option<Fault>,
    /// The file was read to its end.
    complete: bool,
}

impl Import<'_> {
    async fn run(mut self, mut events: mpsc::Receiver<Event>) -> Result<Self, Failure> {
        let storer = &Storer::new(self.client.clone(), self.args.on_conflict == OnConflict::Skip);
        let store = |batch: Batch| async move { (storer.store(&batch).await, batch) };
        let mut running = FuturesUnordered::new();
        let mut reads = true;
        let mut save = tokio::time::interval(SAVE_INTERVAL);
        let interrupted = tokio::signal::ctrl_c();
        tokio::pin!(interrupted);
        while reads || !running.is_empty() {
            tokio::select! {
                event = events.recv(), if reads && self.lanes.has_capacity() => match event {
                    Some(event) => self.handle(event),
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

    fn handle(&mut self, event: Event) {
        match event {
            Event::Chunk(chunk) => self.lanes.add(chunk),
            Event::Last(chunk) => {
                self.complete = true;
                self.lanes.add(chunk);
            }
            Event::Note(note) => self.meter.say(&format!("{}: {note}", self.args.file_name())),
            Event::Bad(fault) => self.meter.say(&format!("skipped: {}", self.args.name(&fault))),
            Event::Failed(fault) => self.fault = Some(fault),
        }
    }

    /// Records the result of a batch.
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

    /// Saves the progress, and returns a failure that reports the last stored row and how to resume.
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

    /// Removes the progress file and prints the summary of a completed import.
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
