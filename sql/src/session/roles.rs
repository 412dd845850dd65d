//! Users, roles and what they may do: PostgreSQL's words for what the whole cluster knows.
//!
//! The cluster tells users, who sign in, from roles, which allow something. Here both are roles, and one with `LOGIN` is a user. What is
//! granted to a user itself goes to a role of the same name, which he gets.

use super::Answer;
use super::Session;
use crate::bind::{ident, object_name, parts};
use crate::catalog::{Catalog, Object, Relation};
use crate::error::{Result, SqlError, state};
use crate::schema::keyspace_of_table;
use crate::sequences::key_of;
use crate::store::{CATALOG, Grant, RoleChange, Roles};
use sqlparser::ast::{
    self, Action, AlterRoleOperation, CreateRole, Expr, GrantObjects, GranteeName, Password, Privileges,
    RoleOption, Statement,
};
use std::collections::BTreeSet;

const READS: &[&str] = &["read", "scan"];
const CHANGES: &[&str] = &["read", "scan", "write", "delete"];

/// What is said of a role when it is made or altered.
#[derive(Default)]
struct Options {
    login: Option<bool>,
    password: Option<String>,
    connections: Option<Option<u32>>,
    is_admin: Option<bool>,
    member_of: Vec<String>,
}

fn text_of(expr: &Expr) -> Result<String> {
    match expr {
        Expr::Value(value) => {
            Ok(value.value.clone().into_string().unwrap_or_else(|| value.value.to_string()))
        }
        other => Err(SqlError::unsupported(format!("{other} as an option"))),
    }
}

fn unsupported(is_there: bool, what: &str) -> Result<()> {
    if is_there { Err(SqlError::unsupported(format!("a role with {what}"))) } else { Ok(()) }
}

impl Options {
    fn take(&mut self, option: &RoleOption) -> Result<()> {
        match option {
            RoleOption::Login(login) => self.login = Some(*login),
            RoleOption::SuperUser(is_admin) => self.is_admin = Some(*is_admin),
            RoleOption::Password(Password::Password(text)) => self.password = Some(text_of(text)?),
            RoleOption::Password(Password::NullPassword) => unsupported(true, "PASSWORD NULL")?,
            RoleOption::ConnectionLimit(limit) => {
                let text = text_of(limit)?;
                let limit = text.parse::<i64>().ok().filter(|limit| (-1..1 << 31).contains(limit));
                let limit = limit.ok_or_else(|| {
                    SqlError::new(state::INVALID_PARAMETER_VALUE, format!("invalid connection limit: {text}"))
                })?;
                self.connections = Some(u32::try_from(limit).ok());
            }
            RoleOption::Inherit(inherits) => unsupported(!inherits, "NOINHERIT")?,
            RoleOption::BypassRLS(is_set) => unsupported(*is_set, "BYPASSRLS")?,
            RoleOption::CreateDB(is_set) => unsupported(*is_set, "CREATEDB")?,
            RoleOption::CreateRole(is_set) => unsupported(*is_set, "CREATEROLE")?,
            RoleOption::Replication(is_set) => unsupported(*is_set, "REPLICATION")?,
            RoleOption::ValidUntil(_) => unsupported(true, "VALID UNTIL")?,
        }
        Ok(())
    }

    fn of(create: &CreateRole) -> Result<Self> {
        let mut options = Self::default();
        let flags = [
            create.login.map(RoleOption::Login),
            create.inherit.map(RoleOption::Inherit),
            create.bypassrls.map(RoleOption::BypassRLS),
            create.superuser.map(RoleOption::SuperUser),
            create.create_db.map(RoleOption::CreateDB),
            create.create_role.map(RoleOption::CreateRole),
            create.replication.map(RoleOption::Replication),
            create.password.clone().map(RoleOption::Password),
            create.connection_limit.clone().map(RoleOption::ConnectionLimit),
            create.valid_until.clone().map(RoleOption::ValidUntil),
        ];
        flags.iter().flatten().try_for_each(|option| options.take(option))?;
        unsupported(
            !(create.role.is_empty() && create.user.is_empty() && create.admin.is_empty()),
            "members: GRANT it to them",
        )?;
        options.member_of = create.in_role.iter().chain(&create.in_group).map(ident).collect();
        Ok(options)
    }

    /// The roles that a user has with these options, who had those.
    fn roles(&self, mut had: BTreeSet<String>) -> BTreeSet<String> {
        match self.is_admin {
            Some(true) => drop(had.insert("admin".to_owned())),
            Some(false) => drop(had.remove("admin")),
            None => {}
        }
        had.extend(self.member_of.iter().cloned());
        had
    }
}

fn missing(name: &str) -> SqlError {
    SqlError::new(state::UNDEFINED_OBJECT, format!("role \"{name}\" does not exist"))
}

/// What a `GRANT` or `REVOKE` is about.
enum About {
    Roles(Vec<String>),
    /// Rights, and where.
    Rights(&'static [&'static str], Vec<Place>),
}

/// A keyspace, or the keys in it that begin so.
type Place = (String, String);

fn in_catalog(sequence: u32) -> Place {
    (CATALOG.to_owned(), String::from_utf8_lossy(&key_of(sequence)).into_owned())
}

/// The keyspace of a table, and the sequences that belong to it.
fn places_of(catalog: &Catalog, relation: Relation, all: &mut Vec<Place>) {
    match relation {
        Relation::Table(table) => {
            all.push((keyspace_of_table(table.id), String::new()));
            let owned = catalog.objects().filter_map(|object| match object {
                Object::Sequence(sequence) if sequence.owner.is_some_and(|(id, _)| id == table.id) => {
                    Some(in_catalog(sequence.id))
                }
                _ => None,
            });
            all.extend(owned);
        }
        Relation::Sequence(sequence) => all.push(in_catalog(sequence.id)),
        // A view is read with the rights on its tables.
        _ => {}
    }
}

impl Session {
    /// Runs a statement about users and roles; none if it is another one.
    pub(super) async fn about_roles(&mut self, statement: &Statement) -> Option<Result<Answer>> {
        let tag = match statement {
            Statement::CreateRole(_) => "CREATE ROLE",
            Statement::AlterRole { .. } => "ALTER ROLE",
            Statement::Drop { object_type: ast::ObjectType::Role, .. } => "DROP ROLE",
            Statement::Grant(_) => "GRANT",
            Statement::Revoke(_) => "REVOKE",
            _ => return None,
        };
        if self.open.is_some() {
            let message = format!("{tag} cannot run inside a transaction block");
            return Some(Err(SqlError::new(state::ACTIVE_SQL_TRANSACTION, message)));
        }
        Some(Box::pin(self.change_roles(statement)).await.map(|()| Answer::Done(tag.to_owned())))
    }

    async fn change_roles(&mut self, statement: &Statement) -> Result<()> {
        let roles = self.shared.database.roles().await?;
        match statement {
            Statement::CreateRole(create) => self.create_roles(create, &roles).await,
            Statement::AlterRole { name, operation: AlterRoleOperation::WithOptions { options: given } } => {
                let (name, mut options) = (ident(name), Options::default());
                given.iter().try_for_each(|option| options.take(option))?;
                let had = roles.users.get(&name).ok_or_else(|| match roles.has(&name) {
                    true => SqlError::unsupported("options of a role that cannot log in"),
                    false => missing(&name),
                })?;
                unsupported(options.login == Some(false), "NOLOGIN instead of LOGIN")?;
                let change = RoleChange::PutUser {
                    roles: Some(options.roles(had.clone())),
                    name,
                    password: options.password,
                    connections: options.connections,
                };
                self.shared.database.change_role(change).await
            }
            Statement::Drop { names, if_exists, .. } => {
                for name in names {
                    let name = parts(name).join(".");
                    if !roles.has(&name) && !*if_exists {
                        return Err(missing(&name));
                    }
                    if roles.users.contains_key(&name) {
                        self.shared.database.change_role(RoleChange::DropUser(name.clone())).await?;
                    }
                    if roles.roles.contains_key(&name) {
                        self.shared.database.change_role(RoleChange::DropRole(name)).await?;
                    }
                }
                Ok(())
            }
            Statement::Grant(grant) => {
                if grant.with_grant_option || grant.granted_by.is_some() || grant.as_grantor.is_some() {
                    return Err(SqlError::unsupported("GRANT OPTION and GRANTED BY"));
                }
                let about = self.about(&grant.privileges, grant.objects.as_ref(), true).await?;
                for name in grantees(&grant.grantees)? {
                    self.grant(&about, name, &roles).await?;
                }
                Ok(())
            }
            Statement::Revoke(revoke) => {
                if revoke.grant_option_for || revoke.granted_by.is_some() {
                    return Err(SqlError::unsupported("GRANT OPTION and GRANTED BY"));
                }
                let about = self.about(&revoke.privileges, revoke.objects.as_ref(), false).await?;
                for name in grantees(&revoke.grantees)? {
                    self.revoke(&about, name, &roles).await?;
                }
                Ok(())
            }
            other => Err(SqlError::unsupported(format!("{other}"))),
        }
    }

    async fn create_roles(&mut self, create: &CreateRole, roles: &Roles) -> Result<()> {
        let options = Options::of(create)?;
        for name in &create.names {
            let name = parts(name).join(".");
            if roles.has(&name) {
                let message = format!("role \"{name}\" already exists");
                return Err(SqlError::new(state::DUPLICATE_OBJECT, message));
            }
            let change = if options.login == Some(true) {
                RoleChange::PutUser {
                    name,
                    password: options.password.clone(),
                    roles: Some(options.roles(BTreeSet::new())),
                    connections: options.connections,
                }
            } else {
                let is_plain = options.password.is_none()
                    && options.connections.is_none()
                    && options.is_admin != Some(true)
                    && options.member_of.is_empty();
                unsupported(!is_plain, "these options and without LOGIN")?;
                RoleChange::PutRole { name, grants: Vec::new(), was: Vec::new() }
            };
            self.shared.database.change_role(change).await?;
        }
        Ok(())
    }

    async fn about(
        &mut self,
        privileges: &Privileges,
        objects: Option<&GrantObjects>,
        is_grant: bool,
    ) -> Result<About> {
        let role = |action: &Action| match action {
            Action::Role { role } => Ok(parts(role).join(".")),
            other => Err(SqlError::unsupported(format!("{other} on nothing"))),
        };
        let actions = match privileges {
            Privileges::Actions(actions) => actions.as_slice(),
            Privileges::All { .. } => &[],
        };
        let catalog = self.catalog(true).await?;
        let mut places = Vec::new();
        match objects {
            None => return actions.iter().map(role).collect::<Result<_>>().map(About::Roles),
            Some(GrantObjects::Tables(names) | GrantObjects::Sequences(names)) => {
                let path = self.environment(catalog.clone()).path;
                for name in names {
                    places_of(&catalog, catalog.relation(&object_name(name)?, &path)?, &mut places);
                }
            }
            Some(
                GrantObjects::AllTablesInSchema { schemas } | GrantObjects::AllSequencesInSchema { schemas },
            ) => {
                for schema in schemas {
                    let name = parts(schema).join(".");
                    let schema = catalog.schema(&name).ok_or_else(|| {
                        let message = format!("schema \"{name}\" does not exist");
                        SqlError::new(state::INVALID_SCHEMA_NAME, message)
                    })?;
                    for object in catalog.objects() {
                        match object {
                            Object::Table(table) if table.schema == schema => {
                                places_of(&catalog, Relation::Table(table.clone()), &mut places);
                            }
                            Object::Sequence(sequence) if sequence.schema == schema => {
                                places.push(in_catalog(sequence.id));
                            }
                            _ => {}
                        }
                    }
                }
            }
            // Everybody who signs in has these.
            Some(GrantObjects::Schemas(_)) if is_grant && actions == [Action::Usage] => {}
            Some(GrantObjects::Databases(_))
                if is_grant
                    && !actions.is_empty()
                    && actions.iter().all(|action| matches!(action, Action::Connect | Action::Temporary)) => {
            }
            Some(other) => return Err(SqlError::unsupported(format!("rights on {other}"))),
        }
        let are_sequences =
            matches!(objects, Some(GrantObjects::Sequences(_) | GrantObjects::AllSequencesInSchema { .. }));
        Ok(About::Rights(if are_sequences { CHANGES } else { rights(actions, is_grant)? }, places))
    }

    async fn grant(&mut self, about: &About, name: String, roles: &Roles) -> Result<()> {
        match about {
            About::Roles(given) => {
                let had = roles.users.get(&name).ok_or_else(|| match roles.has(&name) {
                    true => SqlError::unsupported("a role that is a member of another one"),
                    false => missing(&name),
                })?;
                let all = had.iter().chain(given).cloned().collect();
                if let Some(role) = given.iter().find(|role| !roles.roles.contains_key(*role)) {
                    return Err(missing(role));
                }
                self.give(name, all).await
            }
            About::Rights(rights, places) => {
                if !roles.has(&name) {
                    return Err(missing(&name));
                }
                let was = roles.roles.get(&name).cloned().unwrap_or_default();
                let mut grants = was.clone();
                for (keyspace, prefix) in places {
                    grants.retain(|grant| !grant.is_on(keyspace, prefix) || !grant.allows_only(rights));
                    if !grants.iter().any(|grant| grant.is_on(keyspace, prefix) && grant.allows(rights)) {
                        grants.push(Grant::new(rights, keyspace, prefix));
                    }
                }
                self.shared
                    .database
                    .change_role(RoleChange::PutRole { name: name.clone(), grants, was })
                    .await?;
                match roles.users.get(&name) {
                    Some(had) if !had.contains(&name) => {
                        let all = had.iter().cloned().chain([name.clone()]).collect();
                        self.give(name, all).await
                    }
                    _ => Ok(()),
                }
            }
        }
    }

    async fn revoke(&mut self, about: &About, name: String, roles: &Roles) -> Result<()> {
        if !roles.has(&name) {
            return Err(missing(&name));
        }
        match about {
            About::Roles(taken) => {
                let had = roles.users.get(&name).cloned().unwrap_or_default();
                self.give(name, had.into_iter().filter(|role| !taken.contains(role)).collect()).await
            }
            About::Rights(rights, places) => {
                let Some(was) = roles.roles.get(&name).cloned() else { return Ok(()) };
                let mut grants = was.clone();
                for grant in &mut grants {
                    if places.iter().any(|(keyspace, prefix)| grant.is_on(keyspace, prefix)) {
                        grant.rights.retain(|right| !rights.contains(&right.as_str()));
                    }
                }
                grants.retain(|grant| !grant.rights.is_empty());
                self.shared.database.change_role(RoleChange::PutRole { name, grants, was }).await
            }
        }
    }

    /// These are the roles of a user from now on.
    async fn give(&mut self, name: String, roles: BTreeSet<String>) -> Result<()> {
        let change = RoleChange::PutUser { name, password: None, roles: Some(roles), connections: None };
        self.shared.database.change_role(change).await
    }
}

/// What privileges on tables are to the cluster. It cannot tell a new row from a changed one, so these go together.
fn rights(actions: &[Action], is_grant: bool) -> Result<&'static [&'static str]> {
    let [mut reads, mut inserts, mut updates, mut deletes] = [actions.is_empty(); 4];
    for action in actions {
        match action {
            Action::Select { columns: None } => reads = true,
            Action::Insert { columns: None } => inserts = true,
            Action::Update { columns: None } => updates = true,
            Action::Delete => deletes = true,
            other => return Err(SqlError::unsupported(format!("the privilege {other}"))),
        }
    }
    match (reads, inserts && updates && deletes, inserts || updates || deletes) {
        (true, false, false) => Ok(READS),
        (true, true, _) => Ok(CHANGES),
        (false, true, _) if !is_grant => Ok(&["write", "delete"]),
        _ => Err(SqlError::unsupported("some of the privileges to change a table")
            .hint("Name SELECT alone, or SELECT, INSERT, UPDATE and DELETE together.")),
    }
}

fn grantees(grantees: &[ast::Grantee]) -> Result<Vec<String>> {
    let name = |grantee: &ast::Grantee| match &grantee.name {
        Some(GranteeName::ObjectName(name)) => Ok(parts(name).join(".")),
        _ => Err(SqlError::unsupported(format!("rights of {grantee}"))),
    };
    grantees.iter().map(name).collect()
}
