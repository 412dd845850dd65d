//! Backup destinations. `docs/administration/backup.md` describes the layout and the file format.
//!
//! | module | contents |
//! |---|---|
//! | `store`, `bucket`, `credentials` | open a directory or a bucket |
//! | `transport`, `connector`, `proxy` | the HTTP client of buckets |
//! | `client`, `retries` | retry operations after transient failures |
//! | `envelope` | compression, encryption and the checksum of one file |
//! | `repository`, `listing` | read, write and list manifests and data files |
//! | `extent` | the markers, the owner, and the commit of a backup |
//! | `chains` | finds the backups for a point in time |
//! | `base`, `verify` | check a chain by its listing, and by its contents |
//! | `prune` | deletes expired chains |

mod base;
mod bucket;
mod chains;
mod client;
mod credentials;
mod envelope;
mod extent;
mod listing;
mod prune;
mod repository;
mod retries;
mod store;
#[cfg(test)]
mod tests;
mod transport;
mod verify;

pub use base::ChainCache;
pub use chains::CONCURRENT_MANIFESTS;
pub use client::StoreClient;
pub use extent::{Extent, Tip};
pub use prune::Pruned;
pub use repository::{Checked, Damage, Repository, is_destination_full};
pub use store::normalize_url;
pub use verify::{OnRead, Report};
