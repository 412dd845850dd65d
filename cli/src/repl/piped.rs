//! Lines from a file or a program: `trandb < commands.txt`.
//!
//! Many are under way at once, and their results are printed in the order of the lines.
//!
//! ```text
//!   put a 1        ┐
//!   put b 2        ├ at the same time: each about a key of its own
//!   get c          ┘
//!   get a            is sent when the line above that writes `a` is done; those below are not held up by it
//!   scan             waits for all lines above, and those below wait for it; so does every line of a transaction
//! ```
//!
//! A line that fails does not stop the others. Each failure names its line, and the first one decides the exit code.

use super::super::args::{Global, Online};
use super::super::failure::{FAILED, Failure, USAGE};
use super::super::online;
use super::super::place::Place;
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

/// Requests under way at once: enough to keep the disks of a cluster busy. More lines wait.
const REQUESTS_MAX: usize = 512;

/// Bytes of their lines, since values may be large. One line may be longer.
const REQUEST_BYTES_MAX: usize = 16 << 20;

/// Lines that have been read and not looked at.
const LINES_WAITING_MAX: usize = 64;

/// Bytes of a line: the largest value, with a backslash before every character, and room for the rest.
const LINE_BYTES_MAX: usize = 2 * VALUE_BYTES_MAX + (1 << 20);

/// Lines as they are read.
pub(super) type Lines = mpsc::Receiver<io::Result<Vec<u8>>>;

/// Standard input, read by a thread of its own, so that results are printed while the next line is waited for.
#[allow(clippy::disallowed_methods, reason = "the command line is no part of the simulation")]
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
            // Nobody reads any more once `exit` was among the lines.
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
    /// The key that it was about.
    key: String,
    bytes: usize,
    out: Vec<u8>,
    result: Result<ExitCode, Failure>,
}

/// Lines that are about one key each.
#[derive(Default)]
struct UnderWay {
    requests: FuturesOrdered<Pin<Box<dyn Future<Output = Done>>>>,
    bytes: usize,
    /// For each key how many lines are about it, and whose turn it is.
    keys: BTreeMap<String, (usize, Arc<RwLock<()>>)>,
}

/// A line's turn with its key: alone, if it writes. The lock is fair, so lines have it in the order in which they ask.
enum Turn {
    Reads { _guard: OwnedRwLockReadGuard<()> },
    Writes { _guard: OwnedRwLockWriteGuard<()> },
}

impl UnderWay {
    fn is_full(&self) -> bool {
        self.requests.len() >= REQUESTS_MAX || self.bytes >= REQUEST_BYTES_MAX
    }

    async fn add(&mut self, line: u64, bytes: usize, command: Online, client: Client, global: Arc<Global>) {
        let (key, writes) = one_key(&command).expect("the line is about one key");
        let key = key.to_owned();
        let (count, lock) = self.keys.entry(key.clone()).or_default();
        *count += 1;
        self.bytes += bytes;
        let lock = lock.clone();
        let mut turn: BoxFuture<'static, Turn> = match writes {
            true => Box::pin(async { Turn::Writes { _guard: lock.write_owned().await } }),
            false => Box::pin(async { Turn::Reads { _guard: lock.read_owned().await } }),
        };
        // Takes its place in the queue now, before later lines can ask.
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

    /// The next line's result; never while there is none to come.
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

/// The key that a command is about if it is about one and nothing else, and whether it writes it.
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

/// Prints results, and remembers what failed.
struct Report {
    out: BufWriter<io::Stdout>,
    lines: u64,
    failed: u64,
    /// The first failure's line and exit code.
    first: Option<(u64, ExitCode)>,
}

impl Report {
    fn add(&mut self, line: u64, result: Result<ExitCode, Failure>) -> Result<(), Failure> {
        let code = match result {
            Ok(code) => code,
            // Whoever reads our output has seen enough.
            Err(failure) if failure.exit == 0 && failure.message.is_empty() => return Err(failure),
            Err(failure) => {
                // In the order of the lines, also where both streams end up in one file.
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
    let mut under_way = UnderWay::default();
    let mut report = Report { out: BufWriter::new(io::stdout()), lines: 0, failed: 0, first: None };
    let mut end = end()?;
    loop {
        let line = tokio::select! {
            biased;
            () = &mut end => {
                session.leave().await;
                return Err(Failure::new(super::super::failure::INTERRUPTED, "stopped before the last line"));
            }
            done = under_way.next() => {
                report.done(done)?;
                // Who waits for it before the next line is written must see it.
                if under_way.requests.is_empty() {
                    report.out.flush()?;
                }
                continue;
            }
            line = lines.recv() => line,
        };
        let Some(line) = line else { break };
        report.lines += 1;
        let number = report.lines;
        let line = String::from_utf8(line?);
        let command = match line.as_ref().map(|line| session.grammar.parse(line)) {
            Ok(Ok(None)) => continue,
            Ok(Ok(Some(command))) => Ok(command),
            Ok(Err(error)) => Err(brief(&error)),
            Err(_) => Err("it is not UTF-8".to_owned()),
        };
        let command = match command {
            Ok(LineCommand::Online(command)) if session.txn.is_none() && one_key(&command).is_some() => {
                while under_way.is_full() {
                    report.done(under_way.next().await)?;
                }
                let bytes = line.map_or(0, |line| line.len());
                let (client, global) = (session.client.clone(), session.global.clone());
                under_way.add(number, bytes, command, client, global).await;
                continue;
            }
            command => command,
        };
        while !under_way.requests.is_empty() {
            report.done(under_way.next().await)?;
        }
        let result = match command {
            Ok(command) => session.run(command, &mut report.out).await,
            Err(reason) => Err(Failure::new(USAGE, reason)),
        };
        match result {
            Ok(session::Turn::End) => break,
            Ok(session::Turn::Next(code)) => report.add(number, Ok(code))?,
            Err(failure) => report.add(number, Err(failure))?,
        }
        report.out.flush()?;
    }
    while !under_way.requests.is_empty() {
        report.done(under_way.next().await)?;
    }
    report.out.flush()?;
    let left_open = session.leave().await;
    // What such lines wrote is not there, which a script must notice.
    let code = report.end()?;
    Ok(if left_open && code == ExitCode::SUCCESS { ExitCode::from(FAILED) } else { code })
}

/// Comes when somebody wants the process to end.
fn end() -> io::Result<BoxFuture<'static, ()>> {
    let kinds = [SignalKind::interrupt(), SignalKind::terminate(), SignalKind::hangup()];
    let signals = kinds.map(signal).into_iter().collect::<io::Result<Vec<Signal>>>()?;
    Ok(Box::pin(async move {
        let waits = signals.into_iter().map(|mut signal| Box::pin(async move { signal.recv().await }));
        futures_util::future::select_all(waits).await;
    }))
}

/// What is wrong with a line, in one.
fn brief(error: &clap::Error) -> String {
    let text = grammar::named(error.render().to_string());
    let lines = text.lines().take_while(|line| !line.starts_with("Usage:") && !line.starts_with("For more"));
    let words = lines.flat_map(str::split_whitespace).collect::<Vec<_>>().join(" ");
    words.strip_prefix("error: ").unwrap_or(&words).to_owned()
}
