//! Keeps the version of SQL's catalog increasing across a resync.
//!
//! Nodes know their cached catalog by its version, which a primary that was rolled back or replaced can repeat. So a resync stores an
//! offset above all versions that the standby has had, and the offset is added to every version that is copied or applied afterwards.

use super::Standby;
use crate::jobs::run::persist;
use bytes::Bytes;
use trandb_backend::CATALOG_VERSION;
use trandb_cluster::Error;
use trandb_cluster::keyspace::SQL_CATALOG;

/// The key of the offset in the keyspace of the position.
pub(super) const CATALOG_OFFSET: &[u8] = b"catalog-offset";

/// Parses a version or an offset. A missing one is zero.
pub(super) fn parse(value: Option<&Bytes>) -> Result<i64, Error> {
    let Some(value) = value else { return Ok(0) };
    let number = std::str::from_utf8(value).ok().and_then(|text| text.parse().ok());
    number.ok_or_else(|| Error::internal("the version of the SQL catalog is not a number"))
}

/// Adds the offset to a version.
pub(super) fn shift(version: &mut Option<Bytes>, offset: i64) -> Result<(), Error> {
    *version = Some(parse(version.as_ref())?.saturating_add(offset).to_string().into());
    Ok(())
}

impl Standby<'_> {
    /// The offset for a new copy.
    pub(super) async fn next_catalog_offset(&self) -> Result<i64, Error> {
        let mut highest = 0;
        for key in [(SQL_CATALOG, CATALOG_VERSION), (self.keyspace.as_str(), CATALOG_OFFSET)] {
            let stored =
                persist(|context| Box::pin(async move { self.run.kv.value_at(key, None, &context).await }))
                    .await?;
            highest = highest.max(parse(stored.as_ref().map(|stored| &stored.value))?);
        }
        // A recovery can lose the version's partition. A time in milliseconds is above any count of schema changes.
        Ok(highest.saturating_add(1).max(self.run.now().await?.millis() as i64))
    }
}
