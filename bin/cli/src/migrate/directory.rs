//! The files of a migration directory: `0001_name.up.sql`, and optionally `0001_name.down.sql`.

use crate::failure::{CORRUPT, Failure, USAGE};
use crate::rows::decode;
use crate::sql::session::io_failure;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

/// A file is held in memory while it runs. A larger one is refused.
const FILE_BYTES_MAX: u64 = 64 << 20;

/// The digits of the first version that `new` creates.
const DIGITS_DEFAULT: usize = 4;

const UP: &str = ".up.sql";
const DOWN: &str = ".down.sql";

/// One version.
pub(super) struct Migration {
    pub(super) version: i64,
    pub(super) name: String,
    pub(super) up: PathBuf,
    pub(super) down: Option<PathBuf>,
    /// The checksum of the `up` file.
    pub(super) checksum: String,
}

/// The migrations of a directory, by version.
pub(super) type Migrations = BTreeMap<i64, Migration>;

/// The parts of a file's name.
struct FileName {
    version: i64,
    digits: usize,
    name: String,
    is_up: bool,
}

impl FileName {
    fn parse(text: &str) -> Option<Self> {
        let lower = text.to_ascii_lowercase();
        let stem = lower.strip_suffix(UP).or_else(|| lower.strip_suffix(DOWN))?;
        let (number, name) = text[..stem.len()].split_once('_')?;
        let version = number.parse().ok().filter(|_| number.bytes().all(|byte| byte.is_ascii_digit()))?;
        Some(Self { version, digits: number.len(), name: name.to_owned(), is_up: lower.ends_with(UP) })
    }
}

fn file_failure(path: &Path, error: io::Error) -> Failure {
    let failure = io_failure(error);
    Failure::new(failure.exit, format!("{}: {}", path.display(), failure.message))
}

/// Lists the SQL files in the order of their versions, each `up` before its `down`.
fn list(directory: &Path) -> Result<Vec<(FileName, PathBuf)>, Failure> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(directory).map_err(|error| file_failure(directory, error))? {
        let entry = entry.map_err(|error| file_failure(directory, error))?;
        let (path, name) = (entry.path(), entry.file_name().to_string_lossy().into_owned());
        // Notepad appends `.txt`. Such a file must not be skipped silently.
        let is_sql = name.to_ascii_lowercase().trim_end_matches(".txt").ends_with(".sql");
        if !is_sql || name.starts_with('.') {
            continue;
        }
        let Some(parsed) = FileName::parse(&name) else {
            let why = format!(
                "{}: a migration must be named like 0001_name{UP} or 0001_name{DOWN}",
                path.display()
            );
            return Err(Failure::new(CORRUPT, why));
        };
        files.push((parsed, path));
    }
    files.sort_by_cached_key(|(file, path)| (file.version, !file.is_up, path.clone()));
    Ok(files)
}

/// Reads a directory. Hidden files, and those that are not SQL, are ignored.
pub(super) fn read(directory: &Path) -> Result<Migrations, Failure> {
    let mut migrations = Migrations::new();
    for (FileName { version, name, is_up, .. }, path) in list(directory)? {
        let known = migrations.get_mut(&version);
        let twin = known.as_ref().and_then(|known| if is_up { Some(&known.up) } else { known.down.as_ref() });
        if let Some(twin) = twin {
            let why =
                format!("{} and {} have the same version: renumber one", twin.display(), path.display());
            return Err(Failure::new(CORRUPT, why));
        }
        if is_up {
            let checksum = checksum(&read_text(&path)?);
            migrations.insert(version, Migration { version, name, up: path, down: None, checksum });
        } else if let Some(known) = known.filter(|known| known.name == name) {
            known.down = Some(path);
        } else {
            let why = format!("{} has no {UP} file of the same version and name", path.display());
            return Err(Failure::new(CORRUPT, why));
        }
    }
    Ok(migrations)
}

/// Returns a file as UTF-8, with line feeds if all its lines end alike. Mixed line endings may be data, and are kept.
pub(super) fn read_text(path: &Path) -> Result<Vec<u8>, Failure> {
    let mut text = Vec::new();
    File::open(path)
        .and_then(|file| decode(Box::new(file)))
        .and_then(|decoded| decoded.take(FILE_BYTES_MAX + 1).read_to_end(&mut text))
        .map_err(|error| file_failure(path, error))?;
    if text.len() as u64 > FILE_BYTES_MAX {
        let limit = FILE_BYTES_MAX >> 20;
        return Err(Failure::new(
            CORRUPT,
            format!("{} is larger than {limit} MiB: split it", path.display()),
        ));
    }
    let has_bare_feed =
        text.starts_with(b"\n") || text.windows(2).any(|pair| pair[0] != b'\r' && pair[1] == b'\n');
    Ok(if has_bare_feed { text } else { with_line_feeds(&text) })
}

fn with_line_feeds(text: &[u8]) -> Vec<u8> {
    let kept =
        text.iter().enumerate().filter(|&(at, &byte)| byte != b'\r' || text.get(at + 1) != Some(&b'\n'));
    kept.map(|(_, &byte)| if byte == b'\r' { b'\n' } else { byte }).collect()
}

/// Databases store it, so it must never change. It ignores line endings, and white space at the end of the text.
pub(super) fn checksum(text: &[u8]) -> String {
    format!("{:032x}", xxhash_rust::xxh3::xxh3_128(with_line_feeds(text).trim_ascii_end()))
}

/// Creates the two files of the next version, and the directory if it is missing.
pub(super) fn create(directory: &Path, name: &str) -> Result<[PathBuf; 2], Failure> {
    let name = name.split_whitespace().collect::<Vec<_>>().join("_");
    if name.is_empty() || !name.chars().all(|c| c.is_alphanumeric() || c == '_' || c == '-') {
        return Err(Failure::new(USAGE, "a migration's name consists of letters, digits, spaces, _ and -"));
    }
    std::fs::create_dir_all(directory).map_err(|error| file_failure(directory, error))?;
    let (last, digits) =
        list(directory)?.last().map_or((0, DIGITS_DEFAULT), |(file, _)| (file.version, file.digits));
    let version =
        last.checked_add(1).ok_or_else(|| Failure::new(USAGE, format!("no version follows {last}")))?;

    let paths = [UP, DOWN].map(|suffix| directory.join(format!("{version:0digits$}_{name}{suffix}")));
    for path in &paths {
        File::create_new(path).map_err(|error| file_failure(path, error))?;
    }
    Ok(paths)
}
