//! Dispatches the tracing events of nodes, the network and the simulation to their consumers. A single subscriber suffices, because
//! dispatch depends only on target and level, and spans are unused. A stack of filtered layers would take a seventh of a run's time.

use crate::entries::{Entries, Process};
use crate::net::READS;
use crate::observe::Observer;
use crate::trace::Trace;
use std::cell::RefCell;
use std::collections::HashMap;
use std::fmt::{self, Write};
use tokio::runtime::{self, Handle};
use tracing::field::{Field, Visit};
use tracing::span::{Attributes, Id, Record};
use tracing::subscriber::{Interest, SetGlobalDefaultError};
use tracing::{Event, Level, Metadata, Subscriber};
use trandb_runtime::peer::CALLS;
use trandb_runtime::raft::witness::ENTRIES;

/// Targets whose events at level info and above are part of the trace.
const TRACED: [&str; 7] = [
    "trandb_actors",
    "trandb_gateway",
    "trandb_server",
    "trandb_sql_service",
    "trandb_runtime",
    "trandb_client",
    "trandb_sim",
];

/// The consumers of events.
pub struct Listeners {
    /// Receives every network message and the nodes' logs.
    pub trace: Trace,
    /// Receives the nodes' logs, including level debug.
    pub observer: Observer,
    /// Receives an event for every log entry.
    pub entries: Entries,
    /// Log messages at this level and above are printed to standard error.
    pub shown: Option<Level>,
}

impl Listeners {
    /// Installs the global subscriber. The process runs nothing but the simulation.
    ///
    /// # Errors
    /// If a subscriber is already installed.
    pub fn start(self) -> Result<(), SetGlobalDefaultError> {
        tracing::subscriber::set_global_default(self)
    }

    fn is_shown(&self, of: &Metadata<'_>) -> bool {
        let most =
            if of.target().starts_with("trandb") { self.shown } else { self.shown.and(Some(Level::ERROR)) };
        most.is_some_and(|most| *of.level() <= most)
    }
}

thread_local! {
    /// The runtimes of the hosts of a second cluster.
    static IGNORED: RefCell<Vec<runtime::Id>> = const { RefCell::new(Vec::new()) };
    /// The process that each host's runtime runs.
    static PROCESSES: RefCell<HashMap<runtime::Id, Process>> = RefCell::default();
}

/// Attributes the calling host's log entries to this process.
pub(crate) fn register(process: Process) {
    PROCESSES.with_borrow_mut(|processes| processes.insert(Handle::current().id(), process));
}

fn current_process() -> Option<Process> {
    let id = Handle::try_current().ok()?.id();
    PROCESSES.with_borrow(|processes| processes.get(&id).cloned())
}

/// Hides the calling host's events from the invariants. They check one cluster, and a second one has the same groups and terms.
pub(crate) fn ignore_this_host() {
    IGNORED.with_borrow_mut(|ignored| ignored.push(Handle::current().id()));
}

fn is_ignored() -> bool {
    IGNORED.with_borrow(|ignored| {
        !ignored.is_empty() && Handle::try_current().is_ok_and(|it| ignored.contains(&it.id()))
    })
}

fn is_traced(of: &Metadata<'_>) -> bool {
    let target = of.target();
    target.starts_with("turmoil")
        || target == READS
        || *of.level() <= Level::INFO && TRACED.iter().any(|traced| target.starts_with(traced))
}

fn is_observed(of: &Metadata<'_>) -> bool {
    *of.level() <= Level::DEBUG && of.target().starts_with("trandb")
}

fn is_entry(of: &Metadata<'_>) -> bool {
    of.target() == ENTRIES
}

fn is_call(of: &Metadata<'_>) -> bool {
    of.target() == CALLS
}

impl Subscriber for Listeners {
    fn register_callsite(&self, of: &'static Metadata<'static>) -> Interest {
        if self.enabled(of) { Interest::always() } else { Interest::never() }
    }

    fn enabled(&self, of: &Metadata<'_>) -> bool {
        !of.is_span()
            && (is_traced(of) || is_observed(of) || is_entry(of) || is_call(of) || self.is_shown(of))
    }

    fn event(&self, event: &Event<'_>) {
        let of = event.metadata();
        if is_entry(of) {
            if !is_ignored() {
                self.entries.event(event, current_process());
            }
            return;
        }
        if is_call(of) {
            self.observer.call(event);
        }
        if is_traced(of) {
            self.trace.event(event);
        }
        if is_observed(of) && !is_ignored() {
            self.observer.event(event);
        }
        if self.is_shown(of) {
            let mut line = FormattedFields::default();
            event.record(&mut line);
            eprintln!("{:>5} {}:{}", of.level(), of.target(), line.0);
        }
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}

/// An event's fields in human-readable form.
#[derive(Default)]
struct FormattedFields(String);

impl Visit for FormattedFields {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        // Writing to a string does not fail.
        let _ = match field.name() {
            "message" => write!(self.0, " {value:?}"),
            name => write!(self.0, " {name}={value:?}"),
        };
    }
}
