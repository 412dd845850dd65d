//! `ALTER DEFAULT PRIVILEGES`.

use super::grants::AclEdit;
use super::targets::{kind_of, schema_named};
use super::{Editor, INVALID_GRANT_OPERATION, Requested};
use trandb_sql_catalog::definitions::{AclItem, AclKind, DefaultAcl, ObjectId, RoleId};
use trandb_sql_catalog::privileges::acl;
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::parse::ast::{Grant, GrantKind, Ident};

impl Editor<'_> {
    pub(crate) fn current_database(&self) -> Result<ObjectId> {
        self.catalog.find_database(self.catalog.database_name())
    }

    pub(super) async fn change_defaults(
        &mut self,
        roles: &[Ident],
        schemas: &[Ident],
        written: GrantKind,
        grant: &Grant,
    ) -> Result<()> {
        let kind = kind_of(written);
        let requested = Requested::of(grant, written, kind)?;
        if !requested.columns.is_empty() {
            return Err(SqlError::new(
                INVALID_GRANT_OPERATION,
                "default privileges cannot be set for columns",
            ));
        }
        if kind == AclKind::Schema && !schemas.is_empty() {
            return Err(SqlError::new(
                INVALID_GRANT_OPERATION,
                "cannot use IN SCHEMA clause when using GRANT/REVOKE ON SCHEMAS",
            ));
        }
        let grantees = self.grantees(&grant.grantees).await?;
        let mut schemas: Vec<_> = schemas
            .iter()
            .map(|schema| schema_named(&schema.name, self.catalog).map(Some))
            .collect::<Result<_>>()?;
        schemas.extend(schemas.is_empty().then_some(None));

        let key = self.current_database()?;
        let mut database = self.database_access(key);
        let names: Vec<&str> =
            roles.iter().map(|role| &*role.name).chain(roles.is_empty().then_some("current_user")).collect();
        for name in names {
            self.require_member(name)?;
            let role = self.stored_id(name).await?;
            for &schema in &schemas {
                let is_meant =
                    |known: &DefaultAcl| (known.role, known.schema, known.kind) == (role, schema, kind);
                if !database.default_acls.iter().any(is_meant) {
                    let new = DefaultAcl { id: self.next_id().await?, role, schema, kind, acl: Vec::new() };
                    database.default_acls.push(DefaultAcl { acl: new.initial(), ..new });
                }
                let edit = AclEdit { grant, owner: role, directory: &self.directory(), outer: &[] };
                for DefaultAcl { acl, .. } in database.default_acls.iter_mut().filter(|known| is_meant(known))
                {
                    grantees.iter().try_for_each(|grantee| {
                        edit.apply(acl, AclItem::new(*grantee, role, requested.whole))
                    })?;
                    acl.sort_by_key(|item| item.grantee);
                }
            }
        }
        database.default_acls.retain(DefaultAcl::has_effect);
        self.put_database(key, database);
        Ok(())
    }

    /// The privileges on a new object. None: the built-in default.
    pub(super) fn initial_acl(&self, owner: RoleId, schema: ObjectId, kind: AclKind) -> Option<Vec<AclItem>> {
        let defaults = self.database_access(self.current_database().ok()?).default_acls;
        let find = |schema| {
            defaults.iter().find(|known| (known.role, known.schema, known.kind) == (owner, schema, kind))
        };
        let mut items = find(None).map_or_else(|| kind.default_acl(owner), |global| global.acl.clone());
        find(Some(schema))
            .into_iter()
            .flat_map(|own| &own.acl)
            .for_each(|item| acl::grant(&mut items, *item));
        items.sort_by_key(|item| item.grantee);
        (items != kind.default_acl(owner)).then_some(items)
    }
}
