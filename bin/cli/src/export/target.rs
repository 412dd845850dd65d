//! The output of an export: standard output, or a file that is renamed to its final name once it is complete.

use crate::failure::{Failure, IO};
use crate::output::{hex, unhex};
use crate::rows::{Row, RowFormat};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::fs::{File, OpenOptions};
use std::io::{self, ErrorKind, Seek, SeekFrom, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::time::Instant;

/// The interval between updates of the progress file.
const SAVE_INTERVAL: Duration = Duration::from_secs(2);

/// The source and options of an export. An interrupted export is resumed only if they are unchanged.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ExportSpec {
    pub(super) cluster: String,
    pub(super) keyspace: String,
    pub(super) prefix: String,
    pub(super) format: RowFormat,
    pub(super) no_ttl: bool,
}

/// The contents of the progress file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Saved {
    place: ExportSpec,
    /// The cursor at which the scan resumes, in hexadecimal.
    cursor: String,
    with_expiry: bool,
    rows: u64,
    bytes: u64,
}

/// Writes the exported rows, and saves the progress of a file export.
pub(super) struct Target {
    format: RowFormat,
    with_expiry: bool,
    output: Output,
    buffer: Vec<u8>,
    rows: u64,
    bytes: u64,
}

enum Output {
    Stdout,
    File(Partial),
}

/// An incomplete export file.
struct Partial {
    path: PathBuf,
    place: ExportSpec,
    file: File,
    /// The cursor saved by an interrupted export.
    cursor: Option<Bytes>,
    saved: Instant,
}

impl Target {
    pub(super) fn stdout(format: RowFormat) -> Self {
        Self::new(format, Output::Stdout)
    }

    fn new(format: RowFormat, output: Output) -> Self {
        Self { format, with_expiry: false, output, buffer: Vec::new(), rows: 0, bytes: 0 }
    }

    /// Opens an export to `path`, resuming from the partial file of an interrupted export if possible.
    pub(super) fn file(path: &Path, place: ExportSpec) -> Result<Self, Failure> {
        // The finished file replaces the one that a link points to.
        let path = &path.canonicalize().unwrap_or_else(|_| path.to_owned());
        let replaced = path.metadata().ok();
        if replaced.as_ref().is_some_and(|replaced| !replaced.is_file()) {
            let why = "is not a regular file: leave it out, and redirect standard output";
            return Err(Failure::new(IO, format!("{} {why}", path.display())));
        }
        let part = with_suffix(path, PART);
        let named = |error: io::Error| Failure::new(IO, format!("{}: {error}", part.display()));
        let file = open_private(&part, false).map_err(named)?;
        if let Some(replaced) = replaced.filter(|replaced| !replaced.permissions().readonly()) {
            file.set_permissions(replaced.permissions()).map_err(named)?;
        }
        let length = file.metadata().map_err(named)?.len();
        let saved = std::fs::read(with_suffix(path, STATE)).ok();
        let saved = saved.and_then(|bytes| serde_json::from_slice::<Saved>(&bytes).ok());
        let saved = saved.filter(|saved| saved.place == place && saved.bytes <= length);
        let cursor = saved.as_ref().and_then(|saved| unhex(&saved.cursor).ok());
        let (format, path) = (place.format, path.to_owned());
        let partial = Partial { path, place, file, cursor: cursor.clone(), saved: Instant::now() };
        let mut target = Self::new(format, Output::File(partial));
        if let (Some(saved), Some(_)) = (saved, cursor) {
            target.cut(saved.bytes)?;
            (target.rows, target.with_expiry) = (saved.rows, saved.with_expiry);
        }
        Ok(target)
    }

    /// The cursor at which the scan resumes; none if the export has to [`start`](Self::start).
    pub(super) fn cursor(&self) -> Option<Bytes> {
        match &self.output {
            Output::Stdout => None,
            Output::File(partial) => partial.cursor.clone(),
        }
    }

    pub(super) fn rows(&self) -> u64 {
        self.rows
    }

    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Whether rows are written with their expiry times.
    pub(super) fn with_expiry(&self) -> bool {
        self.with_expiry
    }

    /// Discards all rows, and writes the header.
    pub(super) fn start(&mut self, with_expiry: bool) -> Result<(), Failure> {
        (self.rows, self.with_expiry) = (0, with_expiry);
        self.cut(0)?;
        self.put(self.format.header(with_expiry))
    }

    /// Truncates the output to `bytes`.
    fn cut(&mut self, bytes: u64) -> Result<(), Failure> {
        self.bytes = bytes;
        let Output::File(partial) = &mut self.output else { return Ok(()) };
        let cut = partial.file.set_len(bytes).and_then(|()| partial.file.seek(SeekFrom::Start(bytes)));
        cut.map(drop).map_err(|error| self.failed(&error))
    }

    /// Appends rows. `cursor` is the scan position after them.
    pub(super) fn write(&mut self, rows: &[Row], cursor: Option<&Bytes>) -> Result<(), Failure> {
        let mut buffer = std::mem::take(&mut self.buffer);
        buffer.clear();
        self.format.write(rows, self.with_expiry, &mut buffer)?;
        self.put(buffer)?;
        self.rows += rows.len() as u64;
        let (rows, bytes) = (self.rows, self.bytes);
        match (&mut self.output, cursor) {
            (Output::File(partial), Some(cursor)) if partial.saved.elapsed() >= SAVE_INTERVAL => {
                partial.save(cursor, self.with_expiry, rows, bytes).map_err(|error| self.failed(&error))
            }
            _ => Ok(()),
        }
    }

    fn put(&mut self, bytes: Vec<u8>) -> Result<(), Failure> {
        let written = match &mut self.output {
            Output::Stdout => io::stdout().write_all(&bytes),
            Output::File(partial) => partial.file.write_all(&bytes),
        };
        self.bytes += bytes.len() as u64;
        self.buffer = bytes;
        written.map_err(|error| self.failed(&error))
    }

    /// Flushes the output, and renames a file to its final name.
    pub(super) fn finish(&mut self) -> Result<(), Failure> {
        let finished = match &self.output {
            Output::Stdout => io::stdout().flush(),
            Output::File(partial) => partial.finish(),
        };
        finished.map_err(|error| self.failed(&error))
    }

    /// Removes the files of an export that can no longer be completed.
    pub(super) fn discard(&self) {
        if let Output::File(partial) = &self.output {
            // A file that cannot be removed is overwritten by the next export.
            let _ = std::fs::remove_file(with_suffix(&partial.path, PART));
            let _ = std::fs::remove_file(with_suffix(&partial.path, STATE));
        }
    }

    fn failed(&self, error: &io::Error) -> Failure {
        let rows = self.rows;
        let message = match &self.output {
            // Unlike in other commands, a closed pipe is an error here, because the export is incomplete.
            Output::Stdout if error.kind() == ErrorKind::BrokenPipe => {
                format!("standard output was closed after about {rows} rows")
            }
            Output::Stdout => format!("standard output: {error}, after {rows} rows"),
            Output::File(partial) => {
                let part = with_suffix(&partial.path, PART);
                format!("{}: {error}, after {rows} rows", part.display())
            }
        };
        Failure::new(IO, message)
    }
}

/// The suffix of an incomplete export file.
const PART: &str = ".part";

/// The suffix of the progress file.
const STATE: &str = ".trandb-export";

fn with_suffix(path: &Path, ending: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(ending);
    name.into()
}

/// Opens a file for writing. A new one is accessible only to its owner.
fn open_private(path: &Path, truncate: bool) -> io::Result<File> {
    OpenOptions::new().create(true).truncate(truncate).write(true).mode(0o600).open(path)
}

impl Partial {
    /// Syncs the rows written so far, then saves the progress.
    fn save(&mut self, cursor: &Bytes, with_expiry: bool, rows: u64, bytes: u64) -> io::Result<()> {
        self.file.sync_data()?;
        let saved = Saved { place: self.place.clone(), cursor: hex(cursor), with_expiry, rows, bytes };
        let (state, new) = (with_suffix(&self.path, STATE), with_suffix(&self.path, ".trandb-export.new"));
        open_private(&new, true)?.write_all(&serde_json::to_vec(&saved)?)?;
        std::fs::rename(new, state)?;
        self.saved = Instant::now();
        Ok(())
    }

    fn finish(&self) -> io::Result<()> {
        self.file.sync_all()?;
        std::fs::rename(with_suffix(&self.path, PART), &self.path)?;
        let folder = self.path.parent().filter(|folder| !folder.as_os_str().is_empty());
        File::open(folder.unwrap_or(Path::new(".")))?.sync_all()?;
        match std::fs::remove_file(with_suffix(&self.path, STATE)) {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn place(prefix: &str) -> ExportSpec {
        ExportSpec {
            cluster: "one".to_owned(),
            keyspace: "default".to_owned(),
            prefix: prefix.to_owned(),
            format: RowFormat::Csv,
            no_ttl: false,
        }
    }

    fn write(target: &mut Target, key: &'static str, cursor: Option<&'static str>) {
        let row = Row { key: key.into(), value: "1".into(), lifetime: None };
        target.write(&[row], cursor.map(Bytes::from).as_ref()).expect("is written");
    }

    #[test]
    #[cfg(unix)]
    fn an_export_follows_links_keeps_permissions_and_replaces_only_files() {
        use std::os::unix::fs::{PermissionsExt, symlink};
        let folder = tempfile::tempdir().expect("a folder");
        let [file, link, socket] = ["file", "link", "socket"].map(|name| folder.path().join(name));
        std::fs::write(&file, "old").expect("is written");
        std::fs::set_permissions(&file, PermissionsExt::from_mode(0o640)).expect("is ours");
        symlink(&file, &link).expect("is created");
        let mut target = Target::file(&link, place("")).expect("a file");
        target.start(false).and_then(|()| target.finish()).expect("is written");
        assert!(link.is_symlink());
        assert_eq!(std::fs::read_to_string(&file).expect("is there"), "key,value\n");
        assert_eq!(file.metadata().expect("is there").permissions().mode() & 0o777, 0o640);

        let new = folder.path().join("new");
        let mut target = Target::file(&new, place("")).expect("a file");
        target.start(false).and_then(|()| target.finish()).expect("is written");
        assert_eq!(new.metadata().expect("is there").permissions().mode() & 0o777, 0o600);

        let _listener = std::os::unix::net::UnixListener::bind(&socket).expect("is created");
        assert!(Target::file(&socket, place("")).is_err());
    }

    #[test]
    fn interrupted_export_resumes_from_saved_progress() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("all.csv");
        let interrupt = || {
            let mut target = Target::file(&path, place("")).expect("a new file");
            target.start(true).expect("is written");
            write(&mut target, "a", Some("not saved yet"));
            let Output::File(partial) = &mut target.output else { panic!("a file was asked for") };
            partial.saved = Instant::now() - SAVE_INTERVAL;
            write(&mut target, "b", Some("after b"));
            write(&mut target, "lost", Some("not saved either"));
        };
        interrupt();
        assert!(!path.exists(), "a partial file is not renamed");
        let mut target = Target::file(&path, place("")).expect("the partial file");
        assert_eq!((target.cursor(), target.rows()), (Some("after b".into()), 2));
        write(&mut target, "c", None);
        target.finish().expect("is renamed");
        assert_eq!(
            std::fs::read_to_string(&path).expect("is complete"),
            "key,value,trandb_expires_ms\na,1,\nb,1,\nc,1,\n"
        );
        assert_eq!(std::fs::read_dir(folder.path()).expect("a folder").count(), 1);

        interrupt();
        let mut other = Target::file(&path, place("b")).expect("starts again");
        assert_eq!((other.cursor(), other.rows()), (None, 0));
        other.start(false).expect("is written");
        write(&mut other, "b", None);
        other.finish().expect("is renamed");
        assert_eq!(std::fs::read_to_string(&path).expect("is complete"), "key,value\nb,1\n");
    }
}
