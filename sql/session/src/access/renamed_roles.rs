//! Keeps an open session's roles when they are renamed. The settings hold their names, so the session also remembers their OIDs.

use crate::Session;
use std::collections::BTreeMap;
use std::sync::Arc;
use trandb_sql_catalog::definitions::BOOTSTRAP_ROLE;
use trandb_sql_catalog::privileges::Authority;

impl Session {
    /// Returns a function for the current name of the authenticated user, if there is one. It works while the session is idle.
    pub fn user_name_source(&self) -> Box<dyn Fn() -> Option<String> + Send + Sync> {
        let database = self.shared.database.clone();
        Box::new(move || Some(database.authority().user().to_owned()).filter(|name| !name.is_empty()))
    }

    /// After a statement: records the OIDs of the roles that the session has chosen.
    pub(super) fn note_chosen_roles(&mut self, authority: &Authority) {
        let (known, roles) = (self.settings.known(), &self.settings.roles);
        let names =
            || [&known.session_user, &known.current_user].into_iter().filter(|name| **name != roles.login);
        if names().eq(roles.chosen.iter().map(|(name, _)| name)) {
            return;
        }
        let directory = authority.directory(&self.cached_catalog());
        let chosen = names().filter_map(|name| {
            let entry = directory.named(name).ok()?;
            // The OID of the bootstrap role can pass to another administrator.
            Some((name.clone(), entry.record.or((entry.id != BOOTSTRAP_ROLE).then_some(entry.id))?))
        });
        let chosen = chosen.collect();
        Arc::make_mut(&mut self.settings.roles).chosen = chosen;
    }

    /// Before a client's statement: adopts new names. The worker of a forwarded statement leaves that to the origin.
    pub(crate) fn follow_renamed_roles(&mut self) {
        if self.forwarded.is_some() || self.is_nested() {
            return;
        }
        let (signed_in, roles) = (self.shared.database.authority(), &self.settings.roles);
        let login = signed_in.user();
        let is_renamed = !login.is_empty() && (login != roles.login || login != self.user);
        if !is_renamed && roles.chosen.is_empty() {
            return;
        }
        let mut renames = BTreeMap::new();
        if !roles.chosen.is_empty() {
            let directory = self.authority().directory(&self.cached_catalog());
            for (old, id) in &roles.chosen {
                let new = directory.entry(*id).map(|entry| &entry.role.name).filter(|new| *new != old);
                renames.extend(new.map(|new| (old.clone(), new.clone())));
            }
        }
        if is_renamed {
            renames.insert(roles.login.clone(), login.to_owned());
            login.clone_into(&mut self.user);
        }
        if !renames.is_empty() {
            self.settings.rename_roles(&renames);
            self.has_new_settings = true;
        }
    }
}
