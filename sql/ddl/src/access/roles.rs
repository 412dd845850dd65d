//! `CREATE`, `ALTER` and `DROP ROLE`. A role with `LOGIN` or a password is a user of the cluster.

use super::{Editor, role_name};
use std::collections::BTreeSet;
use std::slice::from_ref;
use trandb_sql_catalog::definitions::{BOOTSTRAP_ROLE, PUBLIC_ROLE, Role, SessionDefaults};
use trandb_sql_catalog::privileges::{Entry, Rights, RoleChange, Roles};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{Ident, RoleOptions, SetValue, SettingChange};
use trandb_sql_types::value::{Value, from_text};

const RESERVED_NAME: &str = "42939";

fn reserved(name: &str) -> SqlError {
    SqlError::new(RESERVED_NAME, format!("role name \"{name}\" is reserved"))
}

fn check_options(options: &RoleOptions) -> Result<()> {
    if let Some(limit) = options.connection_limit.filter(|limit| !(-1..1 << 31).contains(limit)) {
        return Err(SqlError::new(
            state::INVALID_PARAMETER_VALUE,
            format!("invalid connection limit: {limit}"),
        ));
    }
    Ok(())
}

fn needs_user(options: &RoleOptions) -> bool {
    options.login == Some(true)
        || options.password.is_some()
        || options.connection_limit.is_some_and(|limit| limit >= 0)
}

/// `roles` is none for an existing user.
fn put_user(name: &str, options: &RoleOptions, roles: Option<BTreeSet<String>>) -> RoleChange {
    let connections = options.connection_limit.map(|limit| u32::try_from(limit).ok());
    RoleChange::PutUser { name: name.to_owned(), password: options.password.clone(), roles, connections }
}

impl Editor<'_> {
    /// Requires the right to alter or drop a role.
    fn require_control(&self, entry: &Entry) -> Result<()> {
        if entry.is_predefined() {
            return Err(reserved(&entry.role.name));
        }
        let rights = self.rights();
        let is_allowed = rights.manages_roles
            || rights.creates_roles && !Rights::of(entry.id, &self.directory()).is_protected();
        self.require(is_allowed, &format!("permission denied to change role \"{}\"", entry.role.name))
    }

    fn authorize_options(&self, options: &RoleOptions) -> Result<()> {
        check_options(options)?;
        let is_special = [options.superuser, options.replication, options.bypass_rls].contains(&Some(true));
        self.require(
            !is_special || self.rights().manages_roles,
            "must be superuser to grant SUPERUSER, REPLICATION or BYPASSRLS",
        )
    }

    fn check_new_name(&self, name: &str) -> Result<()> {
        if matches!(name, "public" | "none")
            || name.starts_with("pg_")
            // Other protocols know an application's role `admin` as `sql:admin`.
            || name.strip_prefix("sql:").and_then(Roles::reserved_name).is_some()
            || role_name(name, &self.environment.authority) != name
        {
            return Err(reserved(name));
        }
        if self.directory().cluster.has(name) {
            return Err(SqlError::new(state::DUPLICATE_OBJECT, format!("role \"{name}\" already exists")));
        }
        Ok(())
    }

    pub(super) async fn create_role(&mut self, written: &Ident, options: &RoleOptions) -> Result<()> {
        let name = written.name.as_str();
        self.require(self.rights().creates_roles, "permission denied to create role")?;
        self.authorize_options(options)?;
        self.check_new_name(name)?;

        // The first user must be an administrator from the start.
        let is_admin = options.superuser == Some(true)
            || self.rights().manages_roles && options.member_of.iter().any(|role| role.name == Roles::ADMIN);
        self.defer(match needs_user(options) {
            true => {
                put_user(name, options, Some(is_admin.then(|| Roles::ADMIN.to_owned()).into_iter().collect()))
            }
            false => RoleChange::CreateRole(name.to_owned()),
        })
        .await?;
        if self.has_catalog {
            self.record_of(name).await?;
        }
        self.set_attributes(name, options, false).await?;
        self.restrict_login(name, options, true).await?;

        self.change_memberships(&options.member_of, from_ref(written), true, false).await?;
        self.change_memberships(from_ref(written), &options.members, true, false).await?;
        self.change_memberships(from_ref(written), &options.admins, true, true).await
    }

    pub(super) async fn alter_role(&mut self, name: &Ident, options: &RoleOptions) -> Result<()> {
        let entry = self.entry(&name.name)?;
        let name = entry.role.name.as_str();
        let is_user = self.directory().cluster.users.contains_key(name);
        let is_only_password = RoleOptions { password: None, ..options.clone() } == RoleOptions::default();
        if !(is_user && is_only_password && entry.id == self.rights().id && name == self.environment.user) {
            self.require_control(&entry)?;
        }
        self.authorize_options(options)?;
        if options.clears_password && is_user {
            return Err(SqlError::unsupported("removing a password").hint("Use NOLOGIN, or drop the user."));
        }

        if is_user {
            self.alter_user(name, options).await?;
        } else if needs_user(options) {
            if self.directory().cluster.built_in(name).is_some() {
                return Err(reserved(name));
            }
            let is_superuser =
                options.superuser.unwrap_or(entry.role.is_superuser || entry.id == BOOTSTRAP_ROLE);
            let roles =
                [self.directory().cluster.has(name).then_some(name), is_superuser.then_some(Roles::ADMIN)];
            self.defer(put_user(
                name,
                options,
                Some(roles.into_iter().flatten().map(str::to_owned).collect()),
            ))
            .await?;
        }
        let could_log_in = if is_user { !entry.role.no_login } else { entry.id == BOOTSTRAP_ROLE };
        self.set_attributes(name, options, could_log_in).await?;
        self.restrict_login(name, options, !is_user).await?;

        let (id, directory) = (self.entry(name)?.id, self.directory());
        let is_implicit = self.environment.authority.is_open() && is_user;
        if options.superuser == Some(false) && !is_implicit && Rights::of(id, &directory).is_superuser() {
            let message = format!("role \"{name}\" is a superuser because of its key-value permissions");
            return Err(SqlError::new(state::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
        }
        Ok(())
    }

    pub(super) async fn rename_role(&mut self, name: &str, to: &str) -> Result<()> {
        let (entry, directory, authority) =
            (self.entry(name)?, self.directory(), &self.environment.authority);
        let name = entry.role.name.as_str();
        if [
            self.environment.user.as_str(),
            authority.session_user(),
            authority.user(),
            authority.invoker().user(),
        ]
        .contains(&name)
        {
            return Err(SqlError::new(
                state::FEATURE_NOT_SUPPORTED,
                "the session user and the current user cannot be renamed",
            ));
        }
        self.require_control(&entry)?;
        if !directory.cluster.users.contains_key(name)
            && (directory.cluster.built_in(name).is_some() || !directory.cluster.has(name))
        {
            return Err(reserved(name));
        }
        self.check_new_name(to)?;
        // In a cluster without users, the session's user is a role too.
        if directory.named(to).is_ok() {
            return Err(SqlError::new(state::DUPLICATE_OBJECT, format!("role \"{to}\" already exists")));
        }

        let id = self.record_of(name).await?;
        self.defer(RoleChange::Rename { name: name.to_owned(), to: to.to_owned() }).await?;
        self.put_record(id, Role { name: to.to_owned(), ..entry.role });
        Ok(())
    }

    async fn alter_user(&mut self, name: &str, options: &RoleOptions) -> Result<()> {
        if let Some(is_member) = options.superuser {
            self.defer(RoleChange::Membership {
                user: name.to_owned(),
                role: Roles::ADMIN.to_owned(),
                is_member,
            })
            .await?;
        }
        if options.password.is_some() || options.connection_limit.is_some() {
            self.defer(put_user(name, options, None)).await?;
        }
        Ok(())
    }

    /// Passes `NOLOGIN` and `VALID UNTIL` on to the cluster. For an existing user it passes only those that the statement names, so that an
    /// attribute from before cluster version 8 keeps restricting only SQL.
    async fn restrict_login(&mut self, name: &str, options: &RoleOptions, is_new: bool) -> Result<()> {
        if !self.directory().cluster.users.contains_key(name) {
            return Ok(());
        }

        let role = self.entry(name)?.role;
        let is_disabled =
            Some(role.no_login).filter(|no_login| if is_new { *no_login } else { options.login.is_some() });
        let valid_until = role.valid_until.filter(|_| is_new || options.valid_until.is_some());
        if is_disabled.is_some() || valid_until.is_some() {
            self.defer(RoleChange::Login { user: name.to_owned(), is_disabled, valid_until }).await?;
        }
        Ok(())
    }

    /// Stores the attributes of a role in the catalog.
    async fn set_attributes(&mut self, name: &str, options: &RoleOptions, could_log_in: bool) -> Result<()> {
        let (Entry { role: old, id, .. }, directory) = (self.entry(name)?, self.directory());
        let is_user = directory.cluster.users.contains_key(name);
        let is_implied = !self.has_catalog && Rights::of(id, &directory).is_superuser();
        let flag = |option: Option<bool>, old| option.filter(|_| !is_implied).unwrap_or(old);
        let valid_until = match options
            .valid_until
            .as_deref()
            .map(|text| from_text(text, Type::Timestamptz))
            .transpose()?
        {
            Some(Value::Timestamp(time)) => Some(time),
            _ => old.valid_until,
        };
        self.put_role(Role {
            is_superuser: flag(
                options.superuser.map(|is_superuser| is_superuser && !is_user),
                old.is_superuser,
            ),
            creates_databases: flag(options.create_db, old.creates_databases),
            creates_roles: flag(options.create_role, old.creates_roles),
            bypasses_row_security: flag(options.bypass_rls, old.bypasses_row_security),
            replicates: flag(options.replication, old.replicates),
            no_inherit: options.inherit.map_or(old.no_inherit, |inherit| !inherit),
            no_login: is_user && !options.login.unwrap_or(could_log_in),
            valid_until,
            ..old
        })
        .await
    }

    pub(super) async fn drop_roles(&mut self, names: &[Ident], if_exists: bool) -> Result<()> {
        self.require(self.rights().creates_roles, "permission denied to drop role")?;
        for Ident { name, .. } in names {
            match self.directory().named(name) {
                Err(_) if if_exists => self.notices.push(format!("role \"{name}\" does not exist, skipping")),
                entry => self.drop_role(entry?).await?,
            }
        }
        Ok(())
    }

    async fn drop_role(&mut self, entry: &Entry) -> Result<()> {
        let (name, directory, authority) = (&entry.role.name, self.directory(), &self.environment.authority);
        self.require_control(entry)?;
        // A cluster without users takes any name from a client.
        let is_in_use = match *name == self.environment.user {
            true => !authority.is_open(),
            false => [authority.user(), authority.session_user()].contains(&name.as_str()),
        };
        if is_in_use || !directory.cluster.has(name) {
            return Err(SqlError::new(state::OBJECT_IN_USE, "current user cannot be dropped"));
        }
        if let Some(id) = entry.record {
            self.check_unreferenced(id, name)?;
            if self.has_catalog {
                self.forget_role(id);
            }
        }

        let is_user = directory.cluster.users.contains_key(name);
        if is_user {
            self.defer(RoleChange::DropUser(name.clone())).await?;
        }
        match (directory.cluster.roles.contains_key(name), directory.cluster.built_in(name).is_some()) {
            (true, true) if !is_user => Err(SqlError::new(
                state::OBJECT_NOT_IN_PREREQUISITE_STATE,
                format!("the role {name} is built in and cannot be dropped"),
            )),
            (true, false) => {
                for (user, _) in directory
                    .cluster
                    .users
                    .iter()
                    .filter(|(user, known)| *user != name && known.roles.contains(name))
                {
                    self.defer(RoleChange::Membership {
                        user: user.clone(),
                        role: name.clone(),
                        is_member: false,
                    })
                    .await?;
                }
                self.defer(RoleChange::DropRole(name.clone())).await
            }
            _ => Ok(()),
        }
    }

    /// `ALTER ROLE … SET` and `ALTER DATABASE … SET`. The session has checked the setting.
    pub(crate) async fn alter_setting(
        &mut self,
        role: Option<&Ident>,
        database: Option<&Ident>,
        change: &SettingChange,
    ) -> Result<()> {
        match change {
            SettingChange::FromCurrent(name) => self.environment.check_setting_access(name)?,
            SettingChange::Reset(Some(name)) if !self.environment.may_change_setting(name) => {
                let message = format!("permission denied to set parameter \"{name}\"");
                return Err(self.environment.authority.refusal(message));
            }
            _ => {}
        }
        let entry = role.map(|role| self.entry(&role.name)).transpose()?;
        if let Some(entry) = entry.as_ref().filter(|entry| entry.id != self.rights().id) {
            self.require_control(entry)?;
        }
        let (key, role) = match (entry, database) {
            (None, None) => return Err(SqlError::unsupported("a setting for all roles in all databases")),
            (Some(Entry { mut role, .. }), None) => {
                self.change_setting(&mut role.settings, change);
                return self.put_role(role).await;
            }
            (Some(entry), Some(database)) => {
                (self.catalog.find_database(&database.name)?, self.stored_id(&entry.role.name).await?)
            }
            (None, Some(database)) => (self.owned_database(&database.name)?, PUBLIC_ROLE),
        };
        let mut database = self.database_access(key);
        self.change_setting(database.settings.entry(role).or_default(), change);
        self.put_database(key, database);
        Ok(())
    }

    fn change_setting(&self, settings: &mut SessionDefaults, change: &SettingChange) {
        let (name, value) = match change {
            SettingChange::Set { name, value: SetValue::Text(value) | SetValue::Interval(value) } => {
                (name, Some(value.clone()))
            }
            SettingChange::FromCurrent(name) => (name, self.environment.setting(name)),
            SettingChange::Reset(Some(name)) => (name, None),
            SettingChange::Reset(None) => {
                return settings.retain(|(name, _)| !self.environment.may_change_setting(name));
            }
        };
        match (settings.iter_mut().find(|(known, _)| known.eq_ignore_ascii_case(name)), value) {
            (Some((_, old)), Some(value)) => *old = value,
            (None, Some(value)) => settings.push((name.clone(), value)),
            (_, None) => settings.retain(|(known, _)| !known.eq_ignore_ascii_case(name)),
        }
    }
}
