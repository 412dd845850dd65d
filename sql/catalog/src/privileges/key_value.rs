//! The privileges that key-value grants imply.
//!
//! A grant on all keyspaces, such as that of `reader`, covers all tables and sequences. Cluster version 1 has no access control lists, and
//! stores `GRANT` as a key-value grant on `sql-TABLE` or on a sequence's key in the catalog. Such grants stay valid after an upgrade,
//! until the next `GRANT` or `REVOKE` for their role converts them.

use super::{Acl, Grant, Privileges};
use crate::definitions::{BOOTSTRAP_ROLE, Catalog, Object, ObjectId};
use crate::store::CATALOG;
use std::collections::BTreeSet;

/// The key-value rights on data.
pub(super) const DATA_RIGHTS: [&str; 4] = ["read", "scan", "write", "delete"];

/// Key-value rights, and the privileges that they stand for.
type Mapping = [(&'static [&'static str], Privileges); 3];

const ON_TABLE: Mapping = [
    (&["read", "scan"], Privileges::SELECT),
    (&["write"], Privileges(Privileges::INSERT.0 | Privileges::UPDATE.0)),
    (&["delete"], Privileges::DELETE),
];

const ON_SEQUENCE: Mapping = [
    (&["read", "scan"], Privileges::SELECT),
    (&["write"], Privileges::USAGE),
    (&["delete"], Privileges::UPDATE),
];

fn implied(rights: &BTreeSet<String>, mapping: &Mapping) -> Privileges {
    let held = mapping.iter().filter(|(needed, _)| needed.iter().all(|right| rights.contains(*right)));
    held.fold(Privileges::NONE, |all, (_, privileges)| all | *privileges)
}

/// The privileges on every object that come with these rights on all keyspaces.
pub(super) fn everywhere(rights: &BTreeSet<String>) -> Privileges {
    let usage = if rights.contains("write") { Privileges::USAGE } else { Privileges::NONE };
    implied(rights, &ON_TABLE) | usage
}

/// The table or sequence that a grant is on.
fn target(grant: &Grant) -> Option<(ObjectId, &'static Mapping)> {
    match (grant.keyspace.as_deref()?, grant.prefix.as_str()) {
        (CATALOG, key) => {
            Some((key.strip_prefix("sequence/")?.strip_suffix('/')?.parse().ok()?, &ON_SEQUENCE))
        }
        (keyspace, "") => Some((keyspace.strip_prefix("sql-")?.parse().ok()?, &ON_TABLE)),
        _ => None,
    }
}

/// The privileges on single tables and sequences that these grants imply.
pub fn acl_of<'a>(grants: impl IntoIterator<Item = &'a Grant>) -> Acl {
    let mut acl = Acl::new();
    for grant in grants {
        if let Some((id, mapping)) = target(grant) {
            *acl.entry(id).or_default() |= implied(&grant.rights, mapping);
        }
    }
    acl
}

/// Whether key-value grants allow reading a view. Views cannot be named in them, so it depends on the tables under the view.
pub(super) fn allows_view(acl: &Acl, view: ObjectId, catalog: &Catalog) -> bool {
    // A view of another owner is newer than such grants.
    if acl.is_empty() || catalog.stored_access(view).is_some_and(|access| access.owner != BOOTSTRAP_ROLE) {
        return false;
    }
    let (mut pending, mut seen, mut reads_data) = (vec![view], BTreeSet::new(), false);
    while let Some(id) = pending.pop() {
        match catalog.object(id) {
            _ if !seen.insert(id) => {}
            Some(Object::View(view)) => pending.extend(&view.needs),
            // The view would bypass its policies.
            Some(Object::Table(table)) if table.security.is_enabled => return false,
            Some(Object::Table(_) | Object::Sequence(_)) => {
                if !acl.get(&id).is_some_and(|held| held.contains(Privileges::SELECT)) {
                    return false;
                }
                reads_data = true;
            }
            _ => {}
        }
    }
    reads_data
}

/// The privileges that grants imply on one object.
pub fn on_object(grants: &[Grant], id: ObjectId, catalog: &Catalog) -> Option<Privileges> {
    let acl = acl_of(grants);
    acl.get(&id).copied().or_else(|| allows_view(&acl, id, catalog).then_some(Privileges::SELECT))
}

/// Splits grants into a list for the objects of the catalog's database, views included, and the grants that remain.
pub fn convert(grants: &[Grant], catalog: &Catalog) -> (Acl, Vec<Grant>) {
    let mut acl = acl_of(grants);
    if acl.is_empty() {
        return (acl, grants.to_vec());
    }

    let here: BTreeSet<ObjectId> = catalog.objects().map(Object::id).collect();
    let is_readable_view = |id: &&ObjectId| {
        matches!(catalog.object(**id), Some(view @ Object::View(_)) if !view.is_temporary())
            && allows_view(&acl, **id, catalog)
    };
    let views: Vec<ObjectId> = here.iter().filter(is_readable_view).copied().collect();
    acl.extend(views.into_iter().map(|id| (id, Privileges::SELECT)));
    acl.retain(|id, _| here.contains(id));

    (acl, without(grants, |id| here.contains(&id) || catalog.object(id).is_none()))
}

/// The grants without their rights on the data of some objects.
pub fn without(grants: &[Grant], is_meant: impl Fn(ObjectId) -> bool) -> Vec<Grant> {
    let mut grants = grants.to_vec();
    for grant in grants.iter_mut().filter(|grant| target(grant).is_some_and(|(id, _)| is_meant(id))) {
        grant.rights.retain(|right| !DATA_RIGHTS.contains(&right.as_str()));
    }
    grants.retain(|grant| !grant.rights.is_empty());
    grants
}
