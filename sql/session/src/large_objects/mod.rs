//! Large objects. They are rows in two keyspaces of their database, which the session's transaction reads and writes like any others.
//!
//! | file | contents |
//! |---|---|
//! | `storage` | reads and writes of metadata and pages |
//! | `objects` | the store of a database, OIDs and privilege checks |
//! | `descriptors` | open objects, their positions and their snapshots |
//! | `functions` | the SQL functions |
//! | `statements` | `GRANT`, `COMMENT`, `ALTER LARGE OBJECT`, and the statements that remove a role |
//!
//! **Caveats.** A writer locks the whole object. All pages of an object are in one partition. There is no index on owners, so `DROP ROLE`
//! reads the metadata of all objects.

mod descriptors;
mod functions;
mod objects;
pub(crate) mod statements;
mod storage;

pub(crate) use descriptors::Descriptors;
pub use functions::NATIVES;
