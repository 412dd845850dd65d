//! `pg_shdepend`: the references of objects to roles.

use super::databases::each_database;
use super::pg::table;
use super::{Definition, id, text};
use std::collections::BTreeSet;
use trandb_sql_catalog::definitions::subscriptions::PG_SUBSCRIPTION;
use trandb_sql_catalog::definitions::{
    AclItem, AclKind, BUILT_IN_DATABASE_OID, FIRST_ID, ObjectAccess, ObjectId, RoleId,
};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::definitions::classes::{COLLATION, STATISTICS};
use trandb_sql_types::data_types::Type::{Int4, Oid, OneChar};
use trandb_sql_types::value::Row;

const PG_AUTHID: ObjectId = 1260;
pub(super) const PG_DEFAULT_ACL: ObjectId = 826;
const PG_POLICY: ObjectId = 3256;
const PG_PUBLICATION: ObjectId = 6104;

/// The OID of the system table that lists objects of a kind.
fn class_of(kind: AclKind) -> ObjectId {
    match kind {
        AclKind::Relation | AclKind::Sequence => 1259,
        AclKind::Function => 1255,
        AclKind::Type => 1247,
        AclKind::Schema => 2615,
        AclKind::Database => 1262,
    }
}

/// The database, class, object and column; the role; the kind of reference.
#[derive(Default)]
struct References(BTreeSet<([ObjectId; 4], RoleId, &'static str)>);

impl References {
    fn add(&mut self, [database, class, object]: [ObjectId; 3], access: &ObjectAccess) {
        self.0.insert(([database, class, object, 0], access.owner, "o"));
        for (column, items) in access.acl.iter().map(|items| (&0, items)).chain(&access.columns) {
            let roles = items
                .iter()
                .flat_map(|item: &AclItem| [item.grantee, item.grantor])
                .filter(|role| *role != access.owner);
            self.0.extend(roles.map(|role| ([database, class, object, *column], role, "a")));
        }
    }
}

fn rows(environment: &Environment) -> Vec<Row> {
    let mut all = References::default();
    for (number, name, database) in each_database(environment) {
        all.add([0, class_of(AclKind::Database), number], &database.access);
        for subscription in &database.subscriptions {
            all.add([0, PG_SUBSCRIPTION, subscription.id], &ObjectAccess::owned_by(subscription.owner));
        }
        for publication in &database.publications {
            all.add([number, PG_PUBLICATION, publication.id], &ObjectAccess::owned_by(publication.owner));
        }
        for default in database.default_acls {
            all.add(
                [number, PG_DEFAULT_ACL, default.id],
                &ObjectAccess { acl: Some(default.acl), ..ObjectAccess::owned_by(default.role) },
            );
        }

        let catalog = environment.catalog.of_database((number != BUILT_IN_DATABASE_OID).then_some(name));
        for object in catalog.objects().filter(|object| !object.is_temporary()) {
            let class = AclKind::of(object)
                .map(class_of)
                .or_else(|| catalog.collation(object.id()).map(|_| COLLATION));
            if let (Some(class), Some(access)) = (class, catalog.stored_access(object.id())) {
                all.add([number, class, object.id()], access);
            }
        }
        all.0.extend(
            catalog
                .statistics_objects()
                .map(|(_, object)| ([number, STATISTICS, object.id, 0], object.owner, "o")),
        );
        for policy in catalog.tables().flat_map(|table| &table.security.policies) {
            all.0.extend(policy.roles.iter().map(|role| ([number, PG_POLICY, policy.id, 0], *role, "r")));
        }
    }
    let of_created_roles = all.0.into_iter().filter(|(_, role, _)| *role >= FIRST_ID);
    of_created_roles
        .map(|(object, role, kind)| {
            object.into_iter().chain([PG_AUTHID, role]).map(id).chain([text(kind)]).collect()
        })
        .collect()
}

pub(super) const TABLES: &[Definition] = &[table(
    1214,
    "pg_shdepend",
    &[
        ("dbid", Oid),
        ("classid", Oid),
        ("objid", Oid),
        ("objsubid", Int4),
        ("refclassid", Oid),
        ("refobjid", Oid),
        ("deptype", OneChar),
    ],
    rows,
)];
