//! The audit log: changes to the cluster and rejected requests, with their users, as JSON lines in a file.
//!
//! A full file is rotated: `audit.log.1` is the most recent old file, and the oldest is deleted. Lines contain no values or secrets.
//!
//! A request waits until its event is written. A write that fails is repeated. While the log is stalled, callers refuse audited actions, and
//! the events of refused requests are queued without waiting, until the queue is full.

use crate::config::AuditConfig;
use crate::line_queue::LineQueue;
use serde::Serialize;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The number of rotated files that are kept in addition to the current one.
const ROTATED_FILES_MAX: u32 = 9;

/// The pause before a write that has failed is repeated, with the file opened again.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// An action that a user performed or attempted.
#[derive(Debug, Serialize)]
pub struct Event<'a> {
    /// Milliseconds of Unix time.
    pub time_ms: u64,
    /// The node that received the request.
    pub node: String,
    /// The client's address, unless the node itself acted.
    pub from: Option<String>,
    /// `None` if the client was not authenticated.
    pub user: Option<&'a str>,
    /// The name of the action.
    pub action: &'a str,
    /// The object of the action.
    pub on: Option<&'a str>,
    /// `done`, or the reason for the failure.
    pub result: &'a str,
}

/// See the [module](self).
pub struct AuditLog(LineQueue);

/// The file, which the queue's thread writes.
struct AuditFile {
    path: PathBuf,
    bytes_max: u64,
    /// With its size. None after a failure.
    open: Option<(File, u64)>,
}

fn append(path: &Path) -> io::Result<(File, u64)> {
    let file = OpenOptions::new().create(true).append(true).mode(0o600).open(path)?;
    let bytes = file.metadata()?.len();
    Ok((file, bytes))
}

impl AuditLog {
    /// Opens the configured audit log. Returns `None` if it is disabled.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub fn open(config: &AuditConfig) -> io::Result<Option<Self>> {
        if config.file.as_os_str().is_empty() {
            return Ok(None);
        }
        let open = Some(append(&config.file)?);
        let mut file = AuditFile { path: config.file.clone(), bytes_max: config.bytes_max, open };
        Ok(Some(Self(LineQueue::start("audit", move |line| {
            let mut is_reported = false;
            while let Err(error) = file.write(line) {
                if !std::mem::replace(&mut is_reported, true) {
                    tracing::error!(%error, file = %file.path.display(), "the audit log cannot be written");
                }
                #[expect(clippy::disallowed_methods, reason = "the queue has a thread of its own")]
                std::thread::sleep(RETRY_PAUSE);
            }
            Ok(())
        }))))
    }

    /// Whether an earlier event is overdue.
    pub fn is_stalled(&self) -> bool {
        self.0.is_stalled()
    }

    /// Appends an event.
    pub fn note(&self, event: &Event<'_>) {
        let mut line = serde_json::to_vec(event).expect("plain data always encodes");
        line.push(b'\n');
        self.0.push(&line);
        self.0.flush_unless_stalled();
    }
}

impl AuditFile {
    fn write(&mut self, line: &[u8]) -> io::Result<()> {
        let (mut file, mut bytes) = match self.open.take() {
            Some(open) => open,
            None => append(&self.path)?,
        };
        if bytes > 0 && bytes + line.len() as u64 > self.bytes_max {
            self.rotate()?;
            (file, bytes) = append(&self.path)?;
        }
        // A full disk may take a part of the line. A pipe cannot be truncated.
        file.write_all(line).inspect_err(|_| _ = file.set_len(bytes))?;
        self.open = Some((file, bytes + line.len() as u64));
        Ok(())
    }

    fn rotate(&self) -> io::Result<()> {
        let numbered = |number: u32| {
            let mut name = self.path.as_os_str().to_owned();
            name.push(format!(".{number}"));
            PathBuf::from(name)
        };
        for number in (1..ROTATED_FILES_MAX).rev() {
            match fs::rename(numbered(number), numbered(number + 1)) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                _ => {}
            }
        }
        fs::rename(&self.path, numbered(1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rotates_full_files_and_deletes_the_oldest() {
        let folder = tempfile::tempdir().expect("a folder");
        let file = folder.path().join("audit.log");
        let log = AuditLog::open(&AuditConfig { file: file.clone(), bytes_max: 300 })
            .expect("is made")
            .expect("wanted");
        for time_ms in 0..40 {
            let (node, on) = ("n1".to_owned(), Some("orders"));
            log.note(&Event {
                time_ms,
                node,
                from: None,
                user: Some("ada"),
                action: "drop",
                on,
                result: "done",
            });
        }
        drop(log);
        let lines = |path: PathBuf| fs::read_to_string(path).expect("is there").lines().count();
        let last = fs::read_to_string(&file).expect("is there");
        assert!(last.contains(r#""time_ms":39,"node":"n1","from":null,"user":"ada""#), "{last}");
        assert!(last.len() <= 300);
        let files = fs::read_dir(folder.path()).expect("a folder").count();
        assert_eq!(files, 1 + ROTATED_FILES_MAX as usize);
        assert_eq!(lines(folder.path().join("audit.log.1")), lines(folder.path().join("audit.log.9")));
    }
}
