//! Temporary disk space for statements that exceed their memory limit.

use futures_util::future::BoxFuture;
use trandb_runtime::scratch::{Place, ScratchError, ScratchFile};
use trandb_sql::kv::Scratch;
use trandb_sql::{Result, SqlError, state};

/// The file of one statement.
pub(crate) struct OnDisk {
    file: ScratchFile,
    places: Vec<Place>,
}

impl OnDisk {
    pub(crate) fn new(file: ScratchFile) -> Self {
        Self { file, places: Vec::new() }
    }
}

fn scratch_error(error: ScratchError) -> SqlError {
    SqlError::new(state::DISK_FULL, "the statement exceeds the disk space available for temporary files")
        .detail(error.to_string())
}

impl Scratch for OnDisk {
    fn keep(&mut self, bytes: Vec<u8>) -> BoxFuture<'_, Result<usize>> {
        Box::pin(async move {
            self.places.push(self.file.write(bytes).await.map_err(scratch_error)?);
            Ok(self.places.len() - 1)
        })
    }

    fn read(&mut self, number: usize) -> BoxFuture<'_, Result<Vec<u8>>> {
        Box::pin(async move { self.file.read(self.places[number]).await.map_err(scratch_error) })
    }
}
