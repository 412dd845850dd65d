//! Runs the statements about roles and privileges.
//!
//! They are schema changes. Their changes to the cluster's users wait in the transaction's catalog, and its commit decides them.
//! A statement that ends the session's own credentials runs outside of any transaction instead.

use crate::errors::{concurrent_change, inside_transaction_block};
use crate::large_objects::statements::{change_large_object, release_large_objects};
use crate::schema::ddl::{Definition, run_ddl};
use crate::{Open, Session, Shared, StatementResult};
use std::cell::LazyCell;
use std::collections::BTreeSet;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{AccessData, Catalog, Mark, Object, ObjectId};
use trandb_sql_catalog::privileges::{Acl, AclChange, Grantee, Privileges, RoleChange, Roles};
use trandb_sql_ddl::access::{Editor, needs_catalog, role_name};
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::parse::ast::{Access, AlterDatabase, Ddl, Ident, SetValue, SettingChange, Statement};

/// The pending changes in the order of their statements, each with the OID of its record.
fn pending(catalog: &Catalog) -> Vec<(ObjectId, RoleChange)> {
    let mut all = Vec::new();
    for record in catalog.access.shared.values() {
        if let AccessData::Pending(changes) = &record.data {
            all.extend(changes.iter().map(|change| (record.id, change.clone())));
        }
    }
    all
}

/// Whether a change only hides values from key-value clients. It must be in effect before the commit stores these.
fn only_hides(change: &RoleChange) -> bool {
    let hides = |one: &AclChange| {
        one.revoke.is_empty()
            && one.converted.is_none()
            && one.grant.values().all(|granted| *granted == Privileges::ROW_SECURITY_MARKER)
    };
    matches!(change, RoleChange::Acls(all) if all.iter().all(hides))
}

/// Closes the tables with row-level security to key-value clients. One that has lost it is opened by a later commit, since this one
/// may still fail. A marker without a table stays: a restore may be about to create that.
fn row_security_markers(
    [before, after]: [&Catalog; 2],
    changed: &BTreeSet<ObjectId>,
    cluster: &Roles,
) -> Option<RoleChange> {
    let marker = Privileges::ROW_SECURITY_MARKER;
    let is_enabled = |catalog: &Catalog, id| catalog.table(id).map(|table| table.security.is_enabled);
    let is_marked = |id| cluster.has_marker(&Grantee::Public, id, marker);
    let is_new =
        |id: &&ObjectId| is_enabled(after, **id) == Some(true) && is_enabled(before, **id) != Some(true);
    let is_over = |id: &&ObjectId| {
        is_marked(**id) && is_enabled(before, **id) == Some(false) && is_enabled(after, **id) != Some(true)
    };

    let grant: Acl = changed.iter().filter(is_new).map(|id| (*id, marker)).collect();
    let revoke: Acl = cluster
        .acls
        .get(&Grantee::Public)
        .into_iter()
        .flat_map(Acl::keys)
        .filter(is_over)
        .map(|id| (*id, marker))
        .collect();
    let has_changes = !grant.is_empty() || !revoke.is_empty();
    has_changes.then(|| {
        RoleChange::Acls(vec![AclChange { grantee: Grantee::Public, grant, revoke, converted: None }])
    })
}

/// Closes the tables with dropped columns to key-value clients, since their rows keep the values. The markers of tables that an earlier
/// commit has dropped are removed.
fn dropped_column_markers([before, after]: [&Catalog; 2], cluster: &Roles) -> Option<RoleChange> {
    let marker = Privileges::DROPPED_COLUMN_MARKER;
    let is_marked = |id| cluster.has_marker(&Grantee::Public, id, marker);
    let is_new = |object: &&Object| match object {
        Object::Table(table) => !object.is_temporary() && !is_marked(table.id),
        _ => false,
    };
    let is_over =
        |id: &&ObjectId| is_marked(**id) && before.table(**id).is_none() && after.table(**id).is_none();

    let grant: Acl =
        after.marked_records(Mark::DroppedValues).filter(is_new).map(|table| (table.id(), marker)).collect();
    let listed = cluster.acls.get(&Grantee::Public).into_iter().flat_map(Acl::keys);
    let revoke: Acl = listed.filter(is_over).map(|id| (*id, marker)).collect();
    let has_changes = !grant.is_empty() || !revoke.is_empty();
    has_changes.then(|| {
        RoleChange::Acls(vec![AclChange { grantee: Grantee::Public, grant, revoke, converted: None }])
    })
}

/// Does the part of a statement that needs the session, and not its transaction. None: the statement still has to run.
pub(crate) async fn run_role_statement(
    session: &mut Session,
    statement: &Statement,
) -> Option<Result<StatementResult>> {
    match (statement, statement.as_ddl()) {
        _ if session.is_failed => None,
        (Statement::Query(_) | Statement::Call(_) | Statement::Do { .. } | Statement::Show(_), _) => None,
        _ if session.acting.is_some()
            && let Err(error) = session.refuse_if_restricted(&statement.command()) =>
        {
            Some(Err(error))
        }
        (Statement::Access(Access::AlterRoleSetting { change, .. }), _)
        | (_, Some(Ddl::AlterDatabase { action: AlterDatabase::Setting(change), .. })) => {
            check_default(session, change, statement.as_ddl().is_some()).err().map(Err)
        }
        (Statement::Access(access), _) if ends_credentials(session, access) => Some(
            Box::pin(change_cluster(session, access))
                .await
                .map(|()| StatementResult::Done(access.command().to_owned())),
        ),
        // The role may have been created on another node.
        (Statement::Set { name, .. }, _) if name == "role" || name == "session_authorization" => {
            Box::pin(session.catalog(false)).await.err().map(Err)
        }
        _ => None,
    }
}

pub(crate) async fn run_access(session: &mut Session, statement: &Access) -> Result<StatementResult> {
    if let Access::LargeObjects { ids, change } = statement {
        for id in ids {
            change_large_object(session, *id, change).await?;
        }
        return Ok(StatementResult::Done(statement.command().to_owned()));
    }
    let before = session.open_catalog()?;
    let answer = run_ddl(session, Definition::Access(statement)).await?;
    release_large_objects(session, statement, &before).await?;
    Ok(answer)
}

/// A stored setting must be one that the user could make.
fn check_default(session: &Session, change: &SettingChange, is_of_database: bool) -> Result<()> {
    let (name, value) = match change {
        SettingChange::Set { name, value: SetValue::Text(value) } => (name, Some(value.as_str())),
        SettingChange::Set { .. } => {
            return Err(SqlError::unsupported("an interval as a stored time zone"));
        }
        SettingChange::FromCurrent(name) => (name, session.settings.get(name)),
        SettingChange::Reset(_) => return Ok(()),
    };
    if name.eq_ignore_ascii_case("session_authorization")
        || session.modes().setting(&name.to_lowercase()).is_some()
    {
        return Err(SqlError::unsupported(format!("a stored value for {name}")));
    }
    if !(is_of_database && trandb_sql_catalog::advisor::is_setting(name)) {
        session.authorize_setting(name, value)?;
    }
    session.settings.clone().set(name, value).map(drop)
}

/// Whether the session could not commit after a statement: it creates the first user, or changes its own password.
fn ends_credentials(session: &Session, statement: &Access) -> bool {
    let authority = session.authority();
    let is_own = |role: &Ident| !authority.is_open() && role_name(&role.name, &authority) == session.user;
    match statement {
        Access::CreateRole { name, options } | Access::AlterRole { name, options } => {
            options.password.is_some()
                && (is_own(name) || authority.is_open() && authority.roles().users.is_empty())
        }
        _ => false,
    }
}

/// Runs a statement that may change only the cluster's users.
async fn change_cluster(session: &mut Session, statement: &Access) -> Result<()> {
    if session.open.is_some() {
        return Err(inside_transaction_block(&format!("this {}", statement.command()))
            .hint("The first user and the session's own password need a statement of their own."));
    }
    // Also waits until this node knows the current users.
    let environment = session.environment(session.catalog(true).await?);

    let database = &*session.shared.database;
    let (mut catalog, mut changed, mut notices) =
        (Catalog::clone(&environment.catalog), BTreeSet::new(), Vec::new());
    let mut editor = Editor {
        database,
        environment: &environment,
        catalog: &mut catalog,
        changed: &mut changed,
        notices: &mut notices,
        has_catalog: false,
    };
    editor.run(statement).await?;
    let changes = pending(&catalog);
    if changes.len() < changed.len() {
        return Err(needs_catalog());
    }
    database.change_roles(changes.into_iter().map(|(_, change)| change).collect(), None).await?;
    for notice in notices {
        session.notices.push(
            notice
                .strip_prefix("WARNING: ")
                .map_or(("NOTICE", notice.clone()), |text| ("WARNING", text.to_owned())),
        );
    }
    Ok(())
}

/// Prepares the transaction's changes to the cluster's users. The catalog's version is locked.
pub(crate) async fn prepare_role_changes(open: &mut Open, shared: &Shared) -> Result<()> {
    let database = &shared.database;
    let (catalogs, authority) = ([&*open.written_by, &*open.catalog], database.authority());
    let markers = [
        row_security_markers(catalogs, &open.changed, authority.roles()),
        dropped_column_markers(catalogs, authority.roles()),
    ];
    let (records, changes): (Vec<_>, Vec<_>) = pending(&open.catalog).into_iter().unzip();
    records.into_iter().for_each(|record| Arc::make_mut(&mut open.catalog).remove(record));
    let (hiding, changes): (Vec<_>, Vec<_>) = changes.into_iter().partition(only_hides);
    for change in markers.into_iter().flatten().chain(hiding) {
        database.change_roles(vec![change], None).await?;
    }
    if !changes.is_empty() {
        open.store.prepare_roles(changes.clone(), open.catalog.version).await?;
    }

    // A node that lags behind the cluster may have taken a role's record for that of a dropped one.
    let roles = LazyCell::new(|| {
        let mut roles = Roles::clone(database.authority().roles());
        changes.into_iter().for_each(|change| roles.apply(change));
        roles
    });
    let is_in_use = |id: &ObjectId| matches!(open.written_by.access_data(*id), Some(AccessData::Role(role)) if roles.holder_of(*id, &role.name).is_some());
    if open.changed.iter().filter(|id| open.catalog.object(**id).is_none()).any(is_in_use) {
        Err(concurrent_change())
    } else {
        Ok(())
    }
}
