//! Opens the object store of a destination.

use super::bucket::Bucket;
use object_store::ObjectStore;
use object_store::local::LocalFileSystem;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;
use trandb_cluster::jobs::Destination;

/// The maximum length of a destination's URL.
const URL_BYTES_MAX: usize = 2048;

/// Returns the canonical form of a destination's URL, which identifies it in holds and metrics.
///
/// # Errors
/// A description of the problem.
pub fn normalize_url(url: &str) -> Result<String, String> {
    if url.len() > URL_BYTES_MAX || url.contains(char::is_control) {
        return Err("the destination is too long or contains control characters".to_owned());
    }
    if Bucket::parse(url)?.is_some() {
        let (path, query) = url.split_at(url.find('?').unwrap_or(url.len()));
        return Ok(format!("{}{query}", path.trim_end_matches('/')));
    }
    let path = Path::new(url.strip_prefix("file://").unwrap_or(url));
    if !path.is_absolute() || path.components().any(|part| part == Component::ParentDir) {
        return Err(format!(
            "{url:?} is neither an absolute path without `..` nor an s3://, gs:// or az:// URL"
        ));
    }
    Ok(path.components().collect::<PathBuf>().to_string_lossy().into_owned())
}

/// Whether a normalized destination is a directory.
pub(super) fn is_directory(url: &str) -> bool {
    url.starts_with('/')
}

/// Opens a store. This blocks on the file system. A missing directory is created if `may_create`.
pub(super) fn open(destination: &Destination, may_create: bool) -> Result<Arc<dyn ObjectStore>, String> {
    if let Some(bucket) = Bucket::parse(&destination.url)? {
        return bucket.open(destination.credentials.as_ref());
    }
    let path = Path::new(&destination.url);
    if may_create {
        std::fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(path)
            .map_err(|error| error.to_string())?;
    } else if !path.is_dir() {
        return Err("there is no such directory".to_owned());
    }
    let store = LocalFileSystem::new_with_prefix(path).map_err(|error| error.to_string())?;
    Ok(Arc::new(store.with_fsync(true).with_automatic_cleanup(true)))
}
