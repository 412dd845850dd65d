//! The role that a session runs as, and whether it may connect.

use crate::Session;
use crate::schema::table_locks::databases::use_database;
use crate::settings::Known;
use crate::settings::advisor::refuse_database_setting;
use crate::settings::is_for_superusers;
use futures_util::future::BoxFuture;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{Catalog, ObjectId, PUBLIC_ROLE};
use trandb_sql_catalog::privileges::{Authority, Privileges, Rights};
use trandb_sql_types::error::{Result, SqlError, state};

const TOO_MANY_CONNECTIONS: &str = "53300";

/// The authority that a session's settings have chosen among some users.
pub(crate) struct Chosen {
    users: Arc<Authority>,
    known: Arc<Known>,
    authority: Arc<Authority>,
    /// The settings show its attributes.
    is_followed: bool,
}

impl Session {
    /// The current user's privileges at this moment.
    pub fn authority(&self) -> Arc<Authority> {
        self.acting.clone().unwrap_or_else(|| self.chosen_authority())
    }

    /// The same for a caller that has the cluster's users. It compares no names while these and the settings stay the same.
    #[inline]
    pub(crate) fn authority_among(&mut self, users: &Arc<Authority>) -> Arc<Authority> {
        if let Some(acting) = &self.acting {
            return acting.clone();
        }
        let known = self.settings.known();
        self.chosen
            .take_if(|chosen| !Arc::ptr_eq(&chosen.users, users) || !Arc::ptr_eq(&chosen.known, known));
        let choose = || Chosen {
            authority: users.clone().for_session(&self.user, &known.session_user, &known.current_user),
            users: users.clone(),
            known: known.clone(),
            is_followed: false,
        };
        self.chosen.get_or_insert_with(choose).authority.clone()
    }

    /// The current user's privileges outside of functions.
    fn chosen_authority(&self) -> Arc<Authority> {
        let known = self.settings.known();
        self.shared.database.authority().for_session(&self.user, &known.session_user, &known.current_user)
    }

    /// Runs as the owner of an object, until the caller restores `acting` from the result.
    pub(crate) fn act_as_owner_of(&mut self, id: ObjectId, catalog: &Catalog) -> Option<Arc<Authority>> {
        let owner = self.authority().for_maintenance(id, catalog);
        self.acting.replace(owner)
    }

    /// See [`Authority::is_restricted`].
    pub(crate) fn refuse_if_restricted(&self, command: &str) -> Result<()> {
        match self.acting.as_ref().filter(|role| role.is_restricted()) {
            Some(role) => {
                Err(role.refusal(format!("cannot execute {command} within security-restricted operation")))
            }
            None => Ok(()),
        }
    }

    /// The search path without the schemas that a role may not use.
    pub(crate) fn search_path(&self, authority: &Authority, catalog: &Catalog) -> Arc<[String]> {
        let known = self.settings.known();
        let path = if authority.user() == known.current_user {
            known.path.clone()
        } else {
            self.settings.path_for(authority.user())
        };
        if authority.is_superuser() || !authority.is_signed_in() {
            return path;
        }
        authority.usable_path(path, catalog)
    }

    /// [`Self::follow_role`] after a statement that has just chosen its authority.
    pub(crate) fn follow_chosen_role(&mut self) {
        let is_current = |chosen: &Chosen| Arc::ptr_eq(&chosen.known, self.settings.known());
        // The attributes of another role are in the catalog, and are followed between transactions.
        let is_stable = |chosen: &Chosen| {
            self.open.is_some()
                || self.settings.roles.chosen.is_empty() && chosen.authority.user() == self.user
        };
        if !self
            .chosen
            .as_ref()
            .is_some_and(|chosen| chosen.is_followed && is_current(chosen) && is_stable(chosen))
        {
            self.follow_role();
            let known = self.settings.known();
            self.chosen.iter_mut().for_each(|chosen| chosen.is_followed = Arc::ptr_eq(&chosen.known, known));
        }
    }

    /// Updates the setting `is_superuser`.
    pub(crate) fn follow_role(&mut self) {
        let authority = self.chosen_authority();
        let is_superuser = authority.is_superuser()
            || authority.user() != self.user && authority.rights(&self.cached_catalog()).is_superuser();
        self.has_new_settings |= self.settings.set_superuser(is_superuser);
        self.note_chosen_roles(&authority);
    }

    /// Checks the settings that need a privilege.
    pub(crate) fn authorize_setting(&self, name: &str, value: Option<&str>) -> Result<()> {
        refuse_database_setting(name)?;
        let name = name.to_lowercase();
        let is_identity = matches!(&*name, "role" | "session_authorization");
        if !is_identity && !is_for_superusers(&name) {
            return Ok(());
        }
        let (authority, catalog) = (self.authority(), self.cached_catalog());
        if self.acting.is_some() && is_identity {
            return Err(authority
                .refusal(format!("cannot set parameter \"{name}\" within security-definer function")));
        }

        let directory = authority.directory(&catalog);
        let role = |name| {
            directory.named(name).map_err(|error| {
                SqlError::new(state::INVALID_PARAMETER_VALUE, error.fields().message.clone())
            })
        };
        let is_allowed = match (&*name, value) {
            (_, None) | ("role", Some("none")) => true,
            ("role", Some(requested)) => {
                Rights::of(role(authority.session_user())?.id, &directory).is_member(role(requested)?.id)
            }
            ("session_authorization", Some(requested)) => {
                role(requested)?.role.name == self.user || authority.is_authenticated_as_superuser()
            }
            _ => authority.owns_everything(&catalog),
        };
        if is_allowed {
            Ok(())
        } else if is_identity {
            Err(authority
                .refusal(format!("permission denied to set {name} to \"{}\"", value.unwrap_or_default())))
        } else {
            Err(authority.refusal(format!("permission denied to set parameter \"{name}\"")))
        }
    }

    /// Checks that the user may connect to its database, and applies the settings of both.
    ///
    /// # Errors
    /// `28000` for a role that cannot log in, `42501` without `CONNECT`, `55000` or `53300` if the database takes no connection.
    pub fn admit(&mut self) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            use_database(self).await?;
            let (catalog, authority) = (self.catalog(false).await?, self.authority());
            if catalog.access.shared.is_empty() {
                return Ok(());
            }
            let (name, directory) = (catalog.database_name(), authority.directory(&catalog));
            let mut database = catalog.database_access(catalog.find_database(name)?);
            database.map_roles(|id| directory.current_id(id));
            let entry = directory.named(authority.user())?;

            if entry.role.no_login
                || entry.role.valid_until.is_some_and(|until| until < self.shared.database.now())
            {
                return Err(SqlError::new(
                    state::INVALID_AUTHORIZATION,
                    format!("role \"{}\" is not permitted to log in", self.user),
                ));
            }
            if database.refuses_connections {
                let message = format!("database \"{name}\" is not currently accepting connections");
                return Err(SqlError::new(state::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
            }
            authority.require_on_database(Privileges::CONNECT, &catalog)?;
            if let Some(limit) = database.connection_limit.filter(|_| !authority.is_superuser())
                && self.shared.database.sessions().await.iter().filter(|other| other.database == name).count()
                    >= limit as usize
            {
                return Err(SqlError::new(
                    TOO_MANY_CONNECTIONS,
                    format!("too many connections for database \"{name}\""),
                ));
            }

            let defaults = [
                database.settings.get(&PUBLIC_ROLE),
                Some(&entry.role.settings),
                database.settings.get(&entry.id),
            ];
            for (name, value) in defaults.into_iter().flatten().flatten() {
                // The other settings were authorized when they were stored.
                let is_role = name.eq_ignore_ascii_case("role");
                let role = is_role.then(|| directory.named_in_text(value).ok()).flatten();
                let value = role.map_or(value, |entry| &entry.role.name);
                let allowed = if is_role { self.authorize_setting(name, Some(value)) } else { Ok(()) };
                if let Err(error) = allowed.and_then(|()| self.settings.set(name, Some(value))) {
                    self.notices.push(("WARNING", error.fields().message.clone()));
                }
            }
            self.apply_zone_settings();
            self.follow_role();
            Ok(())
        })
    }
}
