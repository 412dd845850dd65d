//! The parts of statements on large objects that need the catalog: their keyspaces, comments, owners and privileges.

use super::grants::Request;
use super::targets::refuse_invalid;
use super::{Editor, Requested};
use crate::{Schema, keyspace_of_table};
use futures_util::future::BoxFuture;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{AclItem, AclKind, LargeObjectStore, ObjectId, RoleId};
use trandb_sql_catalog::large_objects::{LargeObject, PRIVILEGES};
use trandb_sql_catalog::store::Placement;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{Grant, GrantKind};

/// The comments on a database's large objects share one record. A comment that would exceed this total fails with `54000`.
const COMMENTS_BYTES_MAX: usize = 1 << 20;

/// The size of a comment's entry, beside its text.
const ENTRY_BYTES: usize = 16;

impl Schema<'_> {
    /// Creates the keyspaces of a store, independently of the transaction. They are orphans until a record names them.
    pub fn create_large_object_store(&self) -> BoxFuture<'_, Result<LargeObjectStore>> {
        Box::pin(async move {
            let (first, second) = (self.next_id().await?, self.next_id().await?);
            let [metadata, pages] = [first, second].map(|id| format!("{}.{id}", keyspace_of_table(id)));
            self.create_keyspace(&metadata, Placement::Column, &self.catalog.database_policy()).await?;
            self.create_keyspace(&pages, Placement::Column, &self.catalog.database_policy()).await?;
            Ok(LargeObjectStore { metadata: metadata.into(), pages: pages.into() })
        })
    }

    pub(crate) fn drop_large_objects(&mut self, database: ObjectId) {
        if let Some(store) = self.catalog.large_objects_in(database) {
            self.keyspaces.dropped.extend(store.keyspaces().map(str::to_owned));
        }
        // This also conflicts with a concurrent creation of the record.
        self.remove(LargeObjectStore::id_for(database));
    }

    pub fn comment_on_large_object(&mut self, id: u32, text: Option<&str>) -> Result<()> {
        let key = self.catalog.find_database(self.catalog.database_name())?;
        let mut database = self.editor().database_access(key);
        let comments = Arc::make_mut(&mut database.large_object_comments);
        comments.remove(&id);
        comments.extend(text.map(|text| (id, text.to_owned())));
        if comments.values().map(|text| ENTRY_BYTES + text.len()).sum::<usize>() > COMMENTS_BYTES_MAX {
            let message = format!(
                "the comments on a database's large objects cannot exceed {COMMENTS_BYTES_MAX} bytes"
            );
            return Err(SqlError::new(state::PROGRAM_LIMIT_EXCEEDED, message));
        }
        self.editor().put_database(key, database);
        Ok(())
    }

    /// Gives a role an OID that rows can store.
    pub fn record_role(&mut self, name: String) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move { self.editor().stored_id(&name).await.map(drop) })
    }
}

impl Editor<'_> {
    /// Applies `GRANT` or `REVOKE`.
    pub fn grant_on_large_object(
        &mut self,
        object: &mut LargeObject,
        grant: &Grant,
        grantees: &[RoleId],
    ) -> Result<()> {
        self.check_grantor(grant.granted_by.as_ref())?;
        // A sequence has the same privileges, and `USAGE`.
        let mut requested = Requested::of(grant, GrantKind::Tables, AclKind::Sequence)?;
        if requested.is_all {
            requested.whole = PRIVILEGES;
        }
        refuse_invalid(requested.whole - PRIVILEGES, "large object")?;

        let owner = object.access.owner;
        self.require(
            self.grants_as(owner) || !object.privileges(&self.rights()).is_empty(),
            &format!("permission denied for large object {}", object.id),
        )?;
        object.access.acl.get_or_insert_with(|| vec![AclItem::new(owner, owner, PRIVILEGES)]);
        let request = Request { grant, grantees, id: 0, kind: AclKind::Sequence, privileges: requested };
        object.access = self.edit_access(object.access.clone(), &request)?;
        Ok(())
    }
}
