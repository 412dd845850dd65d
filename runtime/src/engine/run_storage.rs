//! The part of a storage engine that holds runs: immutable sequences of opaque blocks.

use super::EngineError;
use bytes::Bytes;

/// Stores runs by id. All calls block.
pub trait RunStorage: Send + Sync + 'static {
    /// The ids of all runs, including those that were never finished.
    ///
    /// # Errors
    /// See [`EngineError`], which applies to all other calls too.
    fn list(&self) -> Result<Vec<u64>, EngineError>;

    /// Starts a run with an unused id.
    ///
    /// # Errors
    /// When the disk is full or read-only.
    fn create(&self, id: u64) -> Result<Box<dyn RunWriter>, EngineError>;

    /// Opens a finished run.
    ///
    /// # Errors
    /// [`EngineError::Corrupt`] when it is missing or damaged.
    fn open(&self, id: u64) -> Result<Box<dyn RunReader>, EngineError>;

    /// Deletes a run that is not open, if it exists. A crash may undo that.
    ///
    /// # Errors
    /// When the disk is read-only.
    fn delete(&self, id: u64) -> Result<(), EngineError>;
}

/// A run that is being written.
pub trait RunWriter: Send {
    /// Appends the next block.
    ///
    /// # Errors
    /// When the disk is full. The run is unusable then.
    fn append(&mut self, block: &[u8]) -> Result<(), EngineError>;

    /// Completes a run of at least one block, and makes it durable.
    ///
    /// # Errors
    /// As [`Self::append`].
    fn finish(self: Box<Self>) -> Result<(), EngineError>;
}

/// An open run.
pub trait RunReader: Send + Sync {
    /// Reads a block; none past the last.
    ///
    /// # Errors
    /// [`EngineError::Corrupt`] when the storage detects damage.
    fn read(&self, number: u32) -> Result<Option<Bytes>, EngineError>;
}

pub(super) fn corrupt(what: impl Into<String>) -> EngineError {
    EngineError::Corrupt { partition: None, what: what.into() }
}
