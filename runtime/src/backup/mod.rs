//! Backup destinations. `docs/backup.md` describes the layout and the file format.
//!
//! | module | contents |
//! |---|---|
//! | `store`, `bucket`, `credentials` | open a directory or a bucket |
//! | `transport`, `connector`, `proxy` | the HTTP client of buckets |
//! | `client`, `retries` | repeat operations after transient failures |
//! | `envelope` | compression, encryption and the checksum of one file |
//! | `repository` | reads and writes manifests and data files |
//! | `chains` | finds the backups for a moment, and prunes |

mod bucket;
mod chains;
mod client;
mod connector;
mod credentials;
mod envelope;
mod proxy;
mod repository;
mod retries;
mod store;
#[cfg(test)]
mod tests;
mod transport;

pub use client::StoreClient;
pub use repository::Repository;
pub use store::normalize_url;
