//! Client sessions, independent of the protocol.
//!
//! A protocol authenticates its user, opens a [`ClientSession`] and calls it. Results return through the
//! protocol's implementation of [`Client`], by reference and in the same task, so a slow client slows down
//! its statement and nothing is queued. Admission, timeouts, cancellation, implicit transactions, audit,
//! metrics and notifications are implemented here, once.
//!
//! Every session runs in the task of a supervised actor, through which it is listed, cancelled and
//! terminated. A PostgreSQL or native connection uses its own actor. Protocols with several sessions on one
//! connection start a [`SessionTask`] for each.
//!
//! **Caveats.** A statement whose client has disconnected is cancelled a second later at the earliest. One
//! that waits for the database notices only when it has its response.

mod admission;
mod cancel;
mod client;
mod client_session;
pub mod encoding;
mod interrupts;
mod metrics;
mod notifications;
mod portals;
mod results;
mod runner;
mod task;
mod timer;
mod walsender;

pub use admission::{PROTOCOL_EXTENSION, Profile, STARTUP_TIMEOUT, SessionOptions, startup_timed_out};
pub use client::{Abort, Client, CopyInput, End, RowFormat, report_text};
pub use client_session::ClientSession;
pub use interrupts::Interrupts;
pub use portals::{Binding, FunctionCall, Parameter};
pub use task::{SessionTask, SessionWork, check_no_zero_byte};
