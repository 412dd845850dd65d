//! Reference tables: every node reads them from copies in its own memory.
//!
//! ```text
//!            writer raises the window's end ─▶ expires the nodes' checks ─▶ commits before that end
//! timestamps ──────────────────────────────────────────────────────────────┼─ end ─▶ copies are loaded
//! ```
//!
//! A table's *write window* is a counter in the catalog's keyspace: the time before which its writes must commit. A copy that was loaded
//! after that time stays current until the counter rises. A node's check of the counter lasts as long as its copy of the catalog.

mod copies;
mod copy;
mod window;

pub use copies::{LoadOutcome, ReferenceCopies};
pub(crate) use copy::KeyspaceCopy;
pub(crate) use window::open_windows;
