//! Finds, creates and removes large objects for the current role.

use super::storage::{Storage, missing};
use crate::Session;
use bytes::Bytes;
use std::future::ready;
use trandb_sql_catalog::catalog::{
    AccessRecord, Catalog, FIRST_ID, LargeObjectStore, ObjectAccess, Privileges, RoleId,
};
use trandb_sql_catalog::large_objects::LargeObject;
use trandb_sql_catalog::store::Begin;
use trandb_sql_ddl::access::role_name;
use trandb_sql_types::error::{Result, SqlError, state};

/// The counter from which OIDs are assigned, in the catalog's keyspace.
const COUNTER: Bytes = Bytes::from_static(b"next-large-object");

/// Assigned OIDs wrap around within this range. They fit a signed integer, and are rarely those of other objects.
const ASSIGNED_IDS: std::ops::Range<i64> = 1 << 28..1 << 31;

/// The OIDs that are tried for a new object before it fails with `54000`. The distance doubles, to pass restored objects quickly.
const ATTEMPTS_MAX: u32 = 32;

/// The requirement on the current role.
#[derive(Clone, Copy)]
pub(super) enum Needs {
    Privileges(Privileges),
    Ownership,
}

impl Session {
    pub(super) fn storage(&mut self, store: &LargeObjectStore) -> Storage<'_> {
        Storage::new(&mut *self.transaction().store, store)
    }

    /// The store may be newer than the catalog of the statement, and than that of the node.
    pub(super) async fn large_object_store(&self) -> Result<Option<LargeObjectStore>> {
        if let Some(store) = self.committed_catalog(false).await?.large_objects() {
            return Ok(Some(store.clone()));
        }
        Ok(self.committed_catalog(true).await?.large_objects().cloned())
    }

    /// Commits the record in a transaction of its own, so that concurrent creators of objects do not wait for the client's.
    async fn add_large_object_store(&mut self) -> Result<LargeObjectStore> {
        let (shared, environment) = (self.shared.clone(), self.current_environment());
        let name = environment.catalog.database_name();
        let key = environment.catalog.find_database(name)?;
        let schema = self.schema(&shared, &environment, Catalog::clone(&environment.catalog))?;
        let new = schema.create_large_object_store().await?;
        drop(schema);

        let record = |catalog: &Catalog| {
            let is_needed =
                catalog.find_database(name).ok() == Some(key) && catalog.large_objects_in(key).is_none();
            is_needed.then(|| new.clone().into_record(key))
        };
        self.change_record(LargeObjectStore::id_for(key), record).await?;
        shared.database.wait_for_nodes().await;

        let store = self.large_object_store().await?;
        if shared.catalog(true).await?.large_objects_in(key) != Some(&new) {
            self.drop_keyspaces(new.keyspaces().map(str::to_owned).into()).await;
        }
        store.ok_or_else(crate::catalog_changes::concurrent_change)
    }

    /// The OID under which rows refer to a role. A role that was created outside of SQL first needs a record, which is a schema change.
    pub(super) async fn stored_role(&mut self, name: &str) -> Result<RoleId> {
        let authority = self.authority();
        let name = role_name(name, &authority);
        let directory = authority.directory(&*self.open_catalog()?);
        let entry = directory.named(name)?;
        if entry.id < FIRST_ID || entry.record.is_some() {
            return Ok(entry.id);
        }
        self.edit_catalog(&[], |schema| schema.record_role(name.to_owned())).await?;
        Ok(authority.directory(&*self.open_catalog()?).named(name)?.id)
    }

    /// Creates an object with these contents. An OID of zero asks for an unused one.
    pub(super) async fn create_large_object(&mut self, wanted: u32, contents: &[u8]) -> Result<u32> {
        let store = match self.large_object_store().await? {
            Some(store) => store,
            None => Box::pin(self.add_large_object_store()).await?,
        };
        let access = ObjectAccess::owned_by(self.stored_role("current_user").await?);
        let id = match wanted {
            0 => self.reserve_unused_id(&store).await?,
            _ if self.storage(&store).reserve(wanted).await? => wanted,
            _ => {
                return Err(SqlError::new(
                    state::UNIQUE_VIOLATION,
                    format!("large object {wanted} already exists"),
                ));
            }
        };
        let identity = self.shared.database.random() as i64;
        let object = LargeObject { id, access, identity, version: identity, ..LargeObject::default() };
        self.storage(&store).write(object, 0, contents).await?;
        Ok(id)
    }

    async fn reserve_unused_id(&mut self, store: &LargeObjectStore) -> Result<u32> {
        for attempt in 0..ATTEMPTS_MAX {
            let number = self.shared.database.allocate(COUNTER, 1 << attempt).await?;
            let id = (ASSIGNED_IDS.start + number % (ASSIGNED_IDS.end - ASSIGNED_IDS.start)) as u32;
            if self.storage(store).reserve(id).await? {
                return Ok(id);
            }
        }
        Err(SqlError::new(state::PROGRAM_LIMIT_EXCEEDED, "no unused OID was found for a large object"))
    }

    pub(super) fn with_new_version(&self, object: LargeObject) -> LargeObject {
        LargeObject { version: self.shared.database.random() as i64, ..object }
    }

    fn authorize_large_object(&self, object: &LargeObject, needs: Needs) -> Result<()> {
        let authority = self.authority();
        let rights = authority.rights(&*self.open_catalog()?);
        let problem = match needs {
            Needs::Privileges(all) if !object.privileges(&rights).contains(all) => "permission denied for",
            Needs::Ownership if !rights.inherits(object.access.owner) => "must be owner of",
            _ => return Ok(()),
        };
        Err(authority.refusal(format!("{problem} large object {}", object.id)))
    }

    /// Reads the metadata of an object at the statement's snapshot.
    pub(super) async fn find_large_object(
        &mut self,
        id: u32,
        needs: Needs,
    ) -> Result<(LargeObjectStore, LargeObject)> {
        let store = self.large_object_store().await?.ok_or_else(|| missing(id))?;
        let object = self.storage(&store).get(id).await?.ok_or_else(|| missing(id))?;
        self.authorize_large_object(&object, needs)?;

        // A historical read also needs the present privileges. Only the owner can read an object that has been removed.
        if self.modes().at.is_some() {
            let mut now = self.shared.database.begin(Begin { read_only: true, ..Begin::default() }).await?;
            let present = Storage::new(&mut *now, &store).get(id).await;
            now.abort().await;
            match present?.filter(|present| present.identity == object.identity) {
                Some(present) => self.authorize_large_object(&present, needs)?,
                None => self.authorize_large_object(&object, Needs::Ownership)?,
            }
        }
        Ok((store, object))
    }

    /// Locks an object. A role that may not change it takes no lock.
    pub(super) async fn lock_large_object(
        &mut self,
        id: u32,
        needs: Needs,
    ) -> Result<(LargeObjectStore, LargeObject)> {
        let (store, _) = self.find_large_object(id, needs).await?;
        let object = self.storage(&store).lock(id).await?.ok_or_else(|| missing(id))?;
        self.authorize_large_object(&object, needs)?;
        Ok((store, object))
    }

    /// Removes a locked object, with its comment and its descriptors.
    pub(super) async fn remove_large_object(
        &mut self,
        store: &LargeObjectStore,
        object: &LargeObject,
    ) -> Result<()> {
        if object.has_comment {
            self.put_large_object_comment(object.id, None).await?;
        }
        self.transaction().descriptors.close_object(object.id);
        self.storage(store).remove(object).await
    }

    pub(super) async fn put_large_object_comment(&mut self, id: u32, text: Option<&str>) -> Result<()> {
        let record = AccessRecord::id_for_database(self.open_catalog()?.own_database_key());
        self.edit_catalog(&[record], |schema| Box::pin(ready(schema.comment_on_large_object(id, text)))).await
    }
}
