//! The small file beside the input that says how far an import has come, so that it can go on after its end.

use super::reading::Mark;
use crate::failure::{FAILED, Failure};
use serde::{Deserialize, Serialize};
use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};
use trandb_client::KeyspaceId;

/// Put behind the input's name.
const ENDING: &str = ".trandb-import";

/// What the file holds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Saved {
    /// Where the rows went: progress in one database says nothing about another.
    cluster: String,
    keyspace: String,
    /// A keyspace that is created again has another id. Earlier releases did not record it.
    #[serde(default)]
    keyspace_id: Option<KeyspaceId>,
    /// Rows that are stored, from the first on.
    rows: u64,
    /// Over these rows.
    digest: u64,
}

/// The progress of one import.
#[derive(Debug)]
pub(super) struct Progress {
    path: PathBuf,
    saved: Saved,
}

impl Progress {
    /// Of the import of `input`, kept beside it unless `path` names another place. What an earlier import left there is
    /// taken up, unless `restart`.
    pub(super) fn open(
        input: &Path,
        path: Option<&PathBuf>,
        restart: bool,
        cluster: String,
        (keyspace, keyspace_id): (String, Option<KeyspaceId>),
    ) -> Result<Self, Failure> {
        let path = path.cloned().unwrap_or_else(|| {
            let mut name = input.as_os_str().to_owned();
            name.push(ENDING);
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

    /// Rows that were stored before, and their digest.
    pub(super) fn from(&self) -> Option<(u64, u64)> {
        (self.saved.rows > 0).then_some((self.saved.rows, self.saved.digest))
    }

    /// Remembers that all rows before `mark` are stored. Whenever the program or the machine ends, either the old or the
    /// new state is there.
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

    /// All is done: there is nothing to go on with.
    pub(super) fn finish(self) -> io::Result<()> {
        match std::fs::remove_file(&self.path) {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        }
    }
}
