//! Power cuts. The disk operations of a node under load are recorded, the disk is rebuilt as a power cut at some point could leave it, and
//! a node is started on it. The node must start, must have every write that was acknowledged before the cut, and must have no data that was
//! never written.
//!
//! ```text
//! load ─▶ node ─▶ disk          recording: every change, and when it began and ended
//!   │ acknowledged: when           │ a cut: what was synced before it, and of the rest nothing, all, a
//!   ▼                              ▼ beginning, or any sectors
//! history ───────▶ judge ◀─ node on the rebuilt disk
//! ```
//!
//! There are two kinds of recording. *Inside*, an in-process node uses a disk interface and a storage engine that record their calls; the
//! engine's contract ([`trandb_runtime::engine`]) defines which data it may lose. *Outside*, `strace` records the system calls of a real
//! process on its data directory, including those of the storage engine.
//!
//! Planted faults test the checker itself: a sync is omitted, and the checker must detect the loss.
//!
//! `.ci/run system` makes twenty cuts of each recording, and `just power-cuts` a thousand.
//!
//! | variable | meaning | default |
//! |---|---|---|
//! | `TRANDB_POWER_CUTS` | cuts of each recording | 50 |
//! | `TRANDB_POWER_CUT_MS` | the minimum duration of the load | 2500 |
//! | `TRANDB_POWER_CUT_SEED` | the seed of all random choices | random, and printed |
//!
//! # Caveats
//!
//! Writes are torn at sectors of 512 bytes, which a disk writes atomically. Directory changes (create, rename, remove) are lost
//! independently, as POSIX allows; journaling file systems preserve their order.

mod broken;
mod cuts;
mod full;
mod held_history;
mod inside;
mod judge;
mod load;
mod outside;
mod read_only;
mod recorder;
mod reserve;
mod settings;
mod tables;
mod trace_file;

pub(crate) use full::Mount;
