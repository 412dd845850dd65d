//! History files. They hold values and passwords, so only their owner may read them.

use reedline::{FileBackedHistory, Reedline};
use std::fs::{OpenOptions, Permissions};
use std::io;
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

/// Maximum lines of history: enough for about a week, and few enough to load quickly.
const LINES_MAX: usize = 10_000;

const OWNER_ONLY: u32 = 0o600;

/// Gives an editor the history in `path`, or else in the file `name` of the user's state directory.
pub(crate) fn with_history(editor: Reedline, path: Option<PathBuf>, name: &str) -> Reedline {
    let default = || Some(crate::setup::user_folder("XDG_STATE_HOME", ".local/state")?.join(name));
    let Some(path) = path.or_else(default) else {
        eprintln!("trandb: no history, because neither XDG_STATE_HOME nor HOME is set");
        return editor;
    };
    match open(&path) {
        Ok(history) => editor.with_history(Box::new(history)),
        Err(error) => {
            eprintln!("trandb: no history in {}: {error}", path.display());
            editor
        }
    }
}

fn open(path: &Path) -> io::Result<FileBackedHistory> {
    if let Some(directory) = path.parent() {
        std::fs::create_dir_all(directory)?;
    }
    let file = OpenOptions::new().append(true).create(true).mode(OWNER_ONLY).open(path)?;
    // Earlier versions created it readable by everybody. A device such as /dev/null is left alone.
    if file.metadata()?.is_file() {
        file.set_permissions(Permissions::from_mode(OWNER_ONLY))?;
    }
    FileBackedHistory::with_file(LINES_MAX, path.to_owned())
        .map_err(|error| io::Error::other(error.to_string()))
}
