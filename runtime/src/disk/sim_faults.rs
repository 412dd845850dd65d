//! Fault injection for the simulated disk.

use super::SimDisk;
use std::io;

/// A kind of call that can be made to fail once.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Call {
    /// A file read, which returns no data.
    Read,
    /// A file write, of which the first half takes effect.
    Write,
}

/// The operations that fail on a full disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Full {
    /// Creating and extending files fails. Allocated space remains writable, as on most file systems.
    ToGrow,
    /// Overwriting fails too, as on a copy-on-write file system.
    ToChange,
}

/// The injected faults.
#[derive(Clone, Default)]
pub(super) struct DiskFaults {
    /// Mutating calls left before the power fails; `None` means never.
    pub(super) calls_left: Option<u64>,
    /// Whether a call has already failed from the power loss.
    pub(super) off: bool,
    /// Whether the next sync fails.
    pub(super) fail_sync: bool,
    /// The kind of call that fails once, and how many such calls succeed first.
    pub(super) fail_call: Option<(Call, u64)>,
    /// Whether the disk is full, and in which mode.
    pub(super) full: Option<Full>,
    /// Mutating calls left before the disk becomes read-only; `None` means never.
    pub(super) writable_calls: Option<u64>,
}

impl SimDisk {
    /// Lets `calls` more mutating calls (create, write, sync, rename, …) succeed; every one after them fails
    /// until the next [`SimDisk::crash`].
    pub fn power_off_after(&self, calls: u64) {
        self.with_faults(|faults| faults.calls_left = Some(calls));
    }

    /// Makes the next file sync fail, once. The unsynced writes stay readable but never become durable.
    pub fn fail_next_sync(&self) {
        self.with_faults(|faults| faults.fail_sync = true);
    }

    /// Lets `calls` more calls of this kind succeed and makes the next one fail, once.
    pub fn fail_call_after(&self, call: Call, calls: u64) {
        self.with_faults(|faults| faults.fail_call = Some((call, calls)));
    }

    /// Makes the disk full, or frees it with `None`. The setting survives a crash.
    pub fn fill(&self, full: Option<Full>) {
        self.with_faults(|faults| faults.full = full);
    }

    /// Lets `calls` more mutating calls succeed. Then the disk is read-only, also after a crash, until
    /// [`SimDisk::make_writable`]: nothing can be changed, synced, or opened for writing.
    pub fn read_only_after(&self, calls: u64) {
        self.with_faults(|faults| faults.writable_calls = Some(calls));
    }

    /// Undoes [`SimDisk::read_only_after`].
    pub fn make_writable(&self) {
        self.with_faults(|faults| faults.writable_calls = None);
    }
}

impl DiskFaults {
    /// Clears the faults after a crash, except that a full disk stays full and a pending read-only fault takes effect.
    pub(super) fn crash(&mut self) {
        let writable_calls = self.writable_calls.map(|_| 0);
        *self = Self { full: self.full, writable_calls, ..Self::default() };
    }

    /// Fails if the disk is read-only.
    pub(super) fn writable(&self) -> io::Result<()> {
        match self.writable_calls {
            Some(0) => Err(failed(io::ErrorKind::ReadOnlyFilesystem.into())),
            _ => Ok(()),
        }
    }

    /// Counts a mutating call, and fails if the disk is read-only or the power is off.
    pub(super) fn count_mutation(&mut self) -> io::Result<()> {
        self.writable()?;
        if let Some(left) = &mut self.writable_calls {
            *left -= 1;
        }
        match &mut self.calls_left {
            Some(0) => {
                self.off = true;
                Err(failed(io::Error::other("the power is off")))
            }
            Some(left) => {
                *left -= 1;
                Ok(())
            }
            None => Ok(()),
        }
    }

    /// Fails if this call is the one that was chosen.
    pub(super) fn check_fault(&mut self, call: Call) -> io::Result<()> {
        match &mut self.fail_call {
            Some((chosen, 0)) if *chosen == call => {
                self.fail_call = None;
                Err(failed(io::Error::other("the disk reports an I/O error")))
            }
            Some((chosen, left)) if *chosen == call => {
                *left -= 1;
                Ok(())
            }
            _ => Ok(()),
        }
    }

    /// Fails if the disk is too full for a write. `grows` says whether it needs new space.
    pub(super) fn check_space(&self, grows: bool) -> io::Result<()> {
        match self.full {
            Some(Full::ToGrow) if grows => Err(failed(io::ErrorKind::StorageFull.into())),
            Some(Full::ToChange) => Err(failed(io::ErrorKind::StorageFull.into())),
            _ => Ok(()),
        }
    }
}

/// Logs an injected failure, so that failures can be counted.
pub(super) fn failed(why: io::Error) -> io::Error {
    tracing::debug!(%why, "the disk fails a call");
    why
}
