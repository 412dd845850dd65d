//! Runs commands from a file or pipe: `trandb < commands.txt`.
//!
//! Commands run concurrently, and their results are printed in input order.
//!
//! ```text
//!   put a 1        ┐
//!   put b 2        ├ run concurrently, because their keys differ
//!   get c          ┘
//!   get a            waits for the earlier write of `a`, without blocking later lines
//!   scan             waits for all earlier lines and blocks all later ones, as does every line of a transaction
//! ```
//!
//! A line that fails stops only its [transaction](super::block). Each failure names its line, and the first one decides the exit code.

use super::super::args::Global;
use super::super::failure::{FAILED, Failure};
use super::super::online::{Online, online};
use super::super::output::ScriptOutput;
use super::super::place::Place;
use super::super::suggestions::may_mean_begin;
use super::block::{Block, Invalid};
use super::grammar::{self, LineCommand};
use super::session::{self, Session};
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesOrdered;
use std::collections::BTreeMap;
use std::io::{self, BufRead, BufWriter, Read, Write};
use std::pin::Pin;
use std::process::ExitCode;
use std::sync::Arc;
use std::task::Poll;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::{OwnedRwLockReadGuard, OwnedRwLockWriteGuard, RwLock, mpsc};
use trandb_client::Client;
use trandb_cluster::limits::VALUE_BYTES_MAX;

/// Maximum requests in flight: enough to keep a cluster's disks busy. Further lines wait.
const REQUESTS_MAX: usize = 512;

/// Maximum total size of the lines in flight, since values may be large. The last line admitted may exceed it.
const REQUEST_BYTES_MAX: usize = 16 << 20;

/// Maximum number of lines that are read ahead.
const LINES_WAITING_MAX: usize = 64;

/// Maximum length of a line: the largest value with every character escaped, plus a margin for the rest of the command.
const LINE_BYTES_MAX: usize = 2 * VALUE_BYTES_MAX + (1 << 20);

const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// A channel of input lines.
pub(super) type Lines = mpsc::Receiver<io::Result<Vec<u8>>>;

/// Reads standard input on a separate thread, so that results are printed while the next line is awaited.
#[allow(clippy::disallowed_methods, reason = "the command line is not simulated")]
pub(super) fn standard_input() -> Lines {
    let (sender, lines) = mpsc::channel(LINES_WAITING_MAX);
    std::thread::spawn(move || {
        let mut input = io::stdin().lock();
        loop {
            let mut line = Vec::new();
            let read = input.by_ref().take(LINE_BYTES_MAX as u64 + 1).read_until(b'\n', &mut line);
            let line = match read {
                Ok(0) => return,
                Ok(length) if length > LINE_BYTES_MAX => {
                    let reason = format!("a line is longer than {LINE_BYTES_MAX} bytes");
                    Err(io::Error::new(io::ErrorKind::InvalidData, reason))
                }
                read => read.map(|_| line),
            };
            let ends = line.is_err();
            // The receiver is dropped after an `exit` command.
            if sender.blocking_send(line).is_err() || ends {
                return;
            }
        }
    });
    lines
}

/// A line's result.
struct Done {
    line: u64,
    /// The key that the command accessed.
    key: String,
    bytes: usize,
    out: Vec<u8>,
    result: Result<ExitCode, Failure>,
}

/// The single-key commands in flight.
#[derive(Default)]
struct InFlight {
    requests: FuturesOrdered<Pin<Box<dyn Future<Output = Done>>>>,
    bytes: usize,
    /// For each key, the number of commands in flight and the lock that orders them.
    keys: BTreeMap<String, (usize, Arc<RwLock<()>>)>,
}

/// A command's lock on its key, exclusive for writes. The lock is fair, so commands acquire it in input order.
enum KeyGuard {
    Reads { _guard: OwnedRwLockReadGuard<()> },
    Writes { _guard: OwnedRwLockWriteGuard<()> },
}

impl InFlight {
    fn is_full(&self) -> bool {
        self.requests.len() >= REQUESTS_MAX || self.bytes >= REQUEST_BYTES_MAX
    }

    async fn add(&mut self, line: u64, bytes: usize, command: Online, client: Client, global: Arc<Global>) {
        let (key, writes) = one_key(&command).expect("the command accesses one key");
        let key = key.to_owned();
        let (count, lock) = self.keys.entry(key.clone()).or_default();
        *count += 1;
        self.bytes += bytes;
        let lock = lock.clone();
        let mut turn: BoxFuture<'static, KeyGuard> = match writes {
            true => Box::pin(async { KeyGuard::Writes { _guard: lock.write_owned().await } }),
            false => Box::pin(async { KeyGuard::Reads { _guard: lock.read_owned().await } }),
        };
        // Polls once to join the lock's queue ahead of later lines.
        let first = std::future::poll_fn(|context| Poll::Ready(turn.as_mut().poll(context))).await;
        self.requests.push_back(Box::pin(async move {
            let _turn = match first {
                Poll::Ready(turn) => turn,
                Poll::Pending => turn.await,
            };
            let mut out = Vec::new();
            let result = online(command, &global, Place::Cluster(&client), &mut out).await;
            Done { line, key, bytes, out, result }
        }));
    }

    /// Waits for the next result in input order. Never completes if no command is in flight.
    async fn next(&mut self) -> Done {
        let Some(done) = self.requests.next().await else { return std::future::pending().await };
        self.bytes -= done.bytes;
        if let Some((count, _)) = self.keys.get_mut(&done.key) {
            *count -= 1;
            if *count == 0 {
                self.keys.remove(&done.key);
            }
        }
        done
    }
}

/// For a single-key command, returns the key and whether the command writes it.
fn one_key(command: &Online) -> Option<(&str, bool)> {
    match command {
        Online::Get(args) if !args.for_update => Some((&args.key, false)),
        Online::Exists(args) => Some((&args.key, false)),
        Online::Put(args) => Some((&args.key, true)),
        Online::Increment(args) => Some((&args.key, true)),
        Online::Append(args) => Some((&args.key, true)),
        Online::Del(args) => Some((&args.key, true)),
        _ => None,
    }
}

/// Prints results, and counts failures.
struct Report {
    out: BufWriter<ScriptOutput<io::Stdout>>,
    lines: u64,
    failed: u64,
    /// The first failure's line and exit code.
    first: Option<(u64, ExitCode)>,
}

impl Report {
    fn add(&mut self, line: u64, result: Result<ExitCode, Failure>) -> Result<(), Failure> {
        let code = match result {
            Ok(code) => code,
            Err(failure) => {
                // Flushes first, to keep the input order when stdout and stderr go to the same file.
                self.out.flush()?;
                Failure { message: format!("line {line}: {}", failure.message), ..failure }.report()
            }
        };
        if code != ExitCode::SUCCESS {
            self.failed += 1;
            self.first.get_or_insert((line, code));
        }
        Ok(())
    }

    fn done(&mut self, done: Done) -> Result<(), Failure> {
        self.out.write_all(&done.out)?;
        self.add(done.line, done.result)
    }

    fn end(mut self) -> Result<ExitCode, Failure> {
        self.out.flush()?;
        let Some((line, code)) = self.first else { return Ok(ExitCode::SUCCESS) };
        eprintln!("trandb: {} of {} lines failed, the first was line {line}", self.failed, self.lines);
        Ok(code)
    }
}

/// Runs all lines.
pub(super) async fn run(session: &mut Session, mut lines: Lines) -> Result<ExitCode, Failure> {
    let mut in_flight = InFlight::default();
    let mut report =
        Report { out: BufWriter::new(ScriptOutput(io::stdout())), lines: 0, failed: 0, first: None };
    let mut block = Block::default();
    let mut end = end()?;
    loop {
        let line = tokio::select! {
            biased;
            () = &mut end => {
                session.abort_open_txn().await;
                return Err(Failure::new(super::super::failure::INTERRUPTED, "stopped before the last line"));
            }
            done = in_flight.next() => {
                report.done(done)?;
                // The caller may wait for this result before it writes the next line.
                if in_flight.requests.is_empty() {
                    report.out.flush()?;
                }
                continue;
            }
            line = lines.recv() => line,
        };
        let Some(line) = line else { break };
        report.lines += 1;
        let number = report.lines;
        let mut line = line?;
        // Editors on Windows begin a file with a byte order mark.
        if number == 1 && line.starts_with(BYTE_ORDER_MARK) {
            line.drain(..BYTE_ORDER_MARK.len());
        }
        let line = String::from_utf8(line);
        let command = match line.as_ref().map(|line| (line, session.grammar.parse(line))) {
            Ok((_, Ok(None))) => continue,
            Ok((_, Ok(Some(command)))) => Ok(command),
            Ok((line, Err(error))) => {
                Err(Invalid { reason: brief(&error), may_mean_begin: may_mean_begin(line, &error) })
            }
            Err(_) => Err(Invalid { reason: "it is not UTF-8".to_owned(), may_mean_begin: false }),
        };
        let command = match command {
            Ok(LineCommand::Online(command)) if block.is_closed(session) && one_key(&command).is_some() => {
                while in_flight.is_full() {
                    report.done(in_flight.next().await)?;
                }
                let bytes = line.map_or(0, |line| line.len());
                let (client, global) = (session.client.clone(), session.global.clone());
                in_flight.add(number, bytes, command, client, global).await;
                continue;
            }
            command => command,
        };
        while !in_flight.requests.is_empty() {
            report.done(in_flight.next().await)?;
        }
        match block.run(session, number, command, &mut report.out).await {
            Ok(session::Turn::End) => break,
            Ok(session::Turn::Next(code)) => report.add(number, Ok(code))?,
            Err(failure) => report.add(number, Err(failure))?,
        }
        report.out.flush()?;
    }
    while !in_flight.requests.is_empty() {
        report.done(in_flight.next().await)?;
    }
    report.out.flush()?;
    let left_open = session.abort_open_txn().await;
    // The writes of a transaction that was left open are lost, so the script must fail.
    let code = report.end()?;
    Ok(if left_open && code == ExitCode::SUCCESS { ExitCode::from(FAILED) } else { code })
}

/// Completes on SIGINT, SIGTERM or SIGHUP.
fn end() -> io::Result<BoxFuture<'static, ()>> {
    let kinds = [SignalKind::interrupt(), SignalKind::terminate(), SignalKind::hangup()];
    let signals = kinds.map(signal).into_iter().collect::<io::Result<Vec<Signal>>>()?;
    Ok(Box::pin(async move {
        let waits = signals.into_iter().map(|mut signal| Box::pin(async move { signal.recv().await }));
        futures_util::future::select_all(waits).await;
    }))
}

/// Condenses a parse error to one line.
fn brief(error: &clap::Error) -> String {
    let text = grammar::named(error.render().to_string());
    let lines = text.lines().take_while(|line| !line.starts_with("Usage:") && !line.starts_with("For more"));
    let words = lines.flat_map(str::split_whitespace).collect::<Vec<_>>().join(" ");
    words.strip_prefix("error: ").unwrap_or(&words).to_owned()
}
