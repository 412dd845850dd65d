//! The progress file, which is kept beside the input so that an interrupted import can be resumed.

use super::reading::Mark;
use crate::failure::{FAILED, Failure};
use serde::{Deserialize, Serialize};
use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};
use trandb_client::KeyspaceId;

/// The suffix that is appended to the input's name.
const SUFFIX: &str = ".trandb-import";

/// The contents of the progress file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Saved {
    /// The target cluster. Progress is valid only for the same cluster and keyspace.
    cluster: String,
    keyspace: String,
    /// A keyspace that is created again has another id. A progress file may lack it.
    #[serde(default)]
    keyspace_id: Option<KeyspaceId>,
    /// The number of leading rows that are stored.
    rows: u64,
    /// The digest of those rows.
    digest: u64,
}

/// The progress of one import.
#[derive(Debug)]
pub(super) struct Progress {
    path: PathBuf,
    saved: Saved,
}

impl Progress {
    /// Opens the progress file at `path`, or by default beside `input`. Loads an earlier import's progress unless `restart` is set.
    pub(super) fn open(
        input: &Path,
        path: Option<&PathBuf>,
        restart: bool,
        cluster: String,
        (keyspace, keyspace_id): (String, Option<KeyspaceId>),
    ) -> Result<Self, Failure> {
        let path = path.cloned().unwrap_or_else(|| {
            let mut name = input.as_os_str().to_owned();
            name.push(SUFFIX);
            name.into()
        });
        let new = Saved { cluster, keyspace, keyspace_id, rows: 0, digest: 0 };
        let refuse = |why: String| {
            Failure::new(FAILED, format!("{}: {why}: --restart imports all rows", path.display()))
        };
        let saved = match std::fs::read(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => new,
            _ if restart => new,
            Err(error) => return Err(refuse(error.to_string())),
            Ok(bytes) => {
                let saved: Saved = serde_json::from_slice(&bytes)
                    .map_err(|error| refuse(format!("not an import progress file: {error}")))?;
                if (&saved.cluster, &saved.keyspace) != (&new.cluster, &new.keyspace) {
                    let (cluster, keyspace) = (saved.cluster, saved.keyspace);
                    return Err(refuse(format!(
                        "an import into another database was interrupted (cluster {cluster}, keyspace {keyspace})"
                    )));
                }
                if saved.keyspace_id.is_some() && saved.keyspace_id != keyspace_id {
                    return Err(refuse(format!(
                        "the keyspace {} was dropped since the interruption",
                        new.keyspace
                    )));
                }
                saved
            }
        };
        Ok(Self { path, saved })
    }

    /// The number and digest of the rows that an earlier import stored.
    pub(super) fn from(&self) -> Option<(u64, u64)> {
        (self.saved.rows > 0).then_some((self.saved.rows, self.saved.digest))
    }

    /// Records that all rows before `mark` are stored. The update is atomic: a crash leaves either the old or the new state.
    pub(super) fn save(&mut self, mark: Mark) -> io::Result<()> {
        if mark.rows <= self.saved.rows {
            return Ok(());
        }
        self.saved = Saved { rows: mark.rows, digest: mark.digest, ..self.saved.clone() };
        let mut new = self.path.as_os_str().to_owned();
        new.push(".new");
        let mut file = File::create(&new)?;
        file.write_all(&serde_json::to_vec(&self.saved)?)?;
        file.sync_data()?;
        std::fs::rename(&new, &self.path)
    }

    /// Removes the progress file of a completed import.
    pub(super) fn finish(self) -> io::Result<()> {
        match std::fs::remove_file(&self.path) {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        }
    }
}
