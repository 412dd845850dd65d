//! A hash of everything that a simulation did: every message delivered, all bytes read, every connection opened or broken, and every line
//! that nodes log, each with its simulated time.

use std::fmt::{self, Write as _};
use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::mem;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tracing::Event;
use tracing::field::{Field, Visit};
use xxhash_rust::xxh3::Xxh3;

/// A running hash of all events. Clones share their state.
#[derive(Clone)]
pub struct Trace(Arc<Mutex<State>>);

struct State {
    hash: Xxh3,
    events: u64,
    /// Messages that arrived.
    delivered: u64,
    /// Messages that the network lost or held back.
    withheld: u64,
    /// Simulated time.
    now: Duration,
    /// Receives the full trace, for finding where two runs diverge.
    file: Option<BufWriter<File>>,
    /// A reusable buffer for an event's text.
    text: String,
}

impl Trace {
    /// Creates an empty trace. With `file`, every event is also written there.
    ///
    /// # Errors
    /// When the file cannot be created.
    pub fn new(file: Option<&Path>) -> io::Result<Self> {
        let file = file.map(File::create).transpose()?.map(BufWriter::new);
        let state = State {
            hash: Xxh3::new(),
            events: 0,
            delivered: 0,
            withheld: 0,
            now: Duration::ZERO,
            file,
            text: String::new(),
        };
        Ok(Self(Arc::new(Mutex::new(state))))
    }

    /// Sets the simulated time of subsequent events.
    pub fn now(&self, elapsed: Duration) {
        self.state().now = elapsed;
    }

    /// Adds an event.
    pub fn event(&self, event: &Event<'_>) {
        let (mut text, shows) = {
            let mut state = self.state();
            (mem::take(&mut state.text), state.file.is_some())
        };
        text.clear();
        let mut line =
            Line { text, content: shows.then(String::new), is_redundant: false, fate: Delivery::None };
        event.record(&mut line);
        let Line { text, content, is_redundant, fate } = line;
        let mut state = self.state();
        match fate {
            Delivery::Delivered => state.delivered += 1,
            Delivery::Withheld => state.withheld += 1,
            Delivery::None => {}
        }
        if !is_redundant {
            state.take(event.metadata().target(), &text, content);
        }
        state.text = text;
    }

    /// Hash and number of events so far.
    pub fn digest(&self) -> (u128, u64) {
        let state = self.state();
        (state.hash.digest128(), state.events)
    }

    /// The number of messages delivered so far, each after its own random delay.
    pub fn delivered(&self) -> u64 {
        self.state().delivered
    }

    /// Messages that the network lost or held back so far.
    pub fn withheld(&self) -> u64 {
        self.state().withheld
    }

    /// Flushes the trace file.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn flush(&self) -> io::Result<()> {
        self.state().file.as_mut().map_or(Ok(()), Write::flush)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        // A hash has no invariant that a panicking holder could have broken.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn take(&mut self, target: &str, text: &str, content: Option<String>) {
        self.events += 1;
        self.hash.update(&self.now.as_nanos().to_le_bytes());
        self.hash.update(target.as_bytes());
        self.hash.update(text.as_bytes());
        self.hash.update(b"\n");
        if let Some(file) = &mut self.file {
            let content = content.unwrap_or_default();
            let line = format!("{} {target}{text}{content}\n", self.now.as_millis());
            if let Err(error) = file.write_all(line.as_bytes()) {
                eprintln!("the trace is not written any more: {error}");
                self.file = None;
            }
        }
    }
}

/// The maximum length of a field's text and of a message's displayed content.
const FIELD_BYTES_MAX: usize = 256;

/// The field of a network event that holds what was sent, byte by byte: `TCP [0x0, 0x1F, ...]`.
const SENT: &str = "protocol";

/// A writer that accepts a limited number of bytes and then fails.
struct Truncating<'a> {
    text: &'a mut String,
    remaining: usize,
}

impl fmt::Write for Truncating<'_> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.remaining = self.remaining.checked_sub(text.len()).ok_or(fmt::Error)?;
        self.text.push_str(text);
        Ok(())
    }
}

/// A writer that keeps a message's kind and fails at the start of its bytes.
struct Kind<'a>(&'a mut String);

impl fmt::Write for Kind<'_> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        let end = text.find('[').unwrap_or(text.len());
        self.0.push_str(&text[..end]);
        if end < text.len() { Err(fmt::Error) } else { Ok(()) }
    }
}

/// An event's fields as text.
struct Line {
    text: String,
    /// The beginning of a message, if the trace is written to a file. Its bytes are hashed in full where they are read
    /// ([`crate::net::READS`]), because formatting them as text would take a tenth of a run's time.
    content: Option<String>,
    /// Whether the event is redundant: a step of the simulation, or the sending or reading of a message, which is traced on delivery.
    is_redundant: bool,
    /// The fate of a message, if the event reports one.
    fate: Delivery,
}

/// The fate of a message.
#[derive(Clone, Copy)]
enum Delivery {
    /// It arrived.
    Delivered,
    /// It was lost, or is held back.
    Withheld,
    /// The event reports neither.
    None,
}

impl Visit for Line {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        if self.is_redundant {
            return;
        }
        let from = self.text.len();
        // Writing to a string cannot fail. An error only stops the formatting of truncated text.
        let _ = write!(self.text, " {}=", field.name());
        if field.name() == SENT {
            let _ = write!(Kind(&mut self.text), "{value:?}");
            if let Some(content) = &mut self.content {
                let _ = write!(Truncating { text: content, remaining: FIELD_BYTES_MAX }, " {value:?}");
            }
            return;
        }
        let _ = write!(Truncating { text: &mut self.text, remaining: FIELD_BYTES_MAX }, "{value:?}");
        if field.name() == "message" {
            let message = &self.text[from + " message=".len()..];
            self.is_redundant = message.starts_with("step ") || ["Send", "Recv", "Peek"].contains(&message);
            self.fate = match message {
                "Delivered" => Delivery::Delivered,
                "Drop" | "Hold" => Delivery::Withheld,
                _ => Delivery::None,
            };
        }
    }
}
