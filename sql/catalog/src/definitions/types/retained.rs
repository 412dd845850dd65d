//! Keeps the definitions of dropped types for a session, whose variables and results may outlive the catalog of their statement.

use crate::definitions::Catalog;
use std::collections::BTreeMap;
use std::sync::Arc;
use trandb_collections::SharedMap;
use trandb_sql_types::data_types::TypeOwner;

/// The owners of the types of all catalogs that a session has used since [`Self::release_dropped`].
#[derive(Debug, Default)]
pub struct RetainedTypes {
    /// Those of the latest catalog, by OID.
    latest: SharedMap<u32, Arc<TypeOwner>>,
    dropped: BTreeMap<u32, Arc<TypeOwner>>,
}

impl RetainedTypes {
    /// Adds the types of a catalog.
    pub fn add(&mut self, catalog: &Catalog) {
        let owners = &catalog.types.owners;
        if self.latest.is_same_version(owners) {
            return;
        }
        for oid in self.latest.changed_keys(owners, |_, _| true) {
            if let Some(owner) = self.latest.get(oid) {
                self.dropped.insert(*oid, owner.clone());
            }
        }
        self.latest = owners.clone();
    }

    /// Keeps only the types of the latest catalog.
    pub fn release_dropped(&mut self) {
        self.dropped.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::definitions::{Object, PUBLIC, UserType};
    use trandb_sql_types::data_types::Type;

    /// Definitions are shared within a process, so each test has its own OID.
    fn add_enum(catalog: &mut Catalog, id: u32, name: &str) -> Type {
        let own =
            UserType { id, array_id: id + 1, schema: PUBLIC, name: name.to_owned(), ..UserType::default() };
        catalog.put(Object::Type(Arc::new(own)));
        catalog.type_of(id).unwrap()
    }

    #[test]
    fn a_type_is_freed_with_the_last_catalog_that_has_it() {
        let mut catalog = Catalog::default();
        let versions = ["old", "new"].map(|name| add_enum(&mut catalog, 900_000, name));
        let savepoint = catalog.clone();

        catalog.remove(900_000);
        assert_eq!(versions.map(|ty| ty.to_string()), ["old", "new"]);
        drop(savepoint);
        assert!(versions.iter().all(|ty| ty.check_defined().is_err()));
    }

    #[test]
    fn a_session_keeps_a_dropped_type_until_it_releases_it() {
        let (mut catalog, mut retained) = (Catalog::default(), RetainedTypes::default());
        let (dropped, kept) =
            (add_enum(&mut catalog, 900_010, "dropped"), add_enum(&mut catalog, 900_020, "kept"));
        retained.add(&catalog);
        catalog.remove(900_010);
        retained.add(&catalog);
        drop(catalog);

        assert_eq!(dropped.to_string(), "dropped");
        retained.release_dropped();
        assert_eq!([dropped, kept].map(|ty| ty.check_defined().is_ok()), [false, true]);
    }
}
