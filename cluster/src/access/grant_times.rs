//! When each user, membership and key-value grant began. A historical read needs rights that are no younger than its moment.
//!
//! Whatever has no entry has always been held, such as the grants from before cluster version 13. A revocation removes the entry, so a
//! right that is granted again begins anew. The times belong to this cluster's history: backups and standbys do not copy them.

use super::{Access, AccessCommand, Grant, UserId, stored_role_name};
use crate::timestamp::Timestamp;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The beginnings of the rights in one [`Access`].
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GrantTimes {
    latest: Timestamp,
    users: BTreeMap<UserId, Timestamp>,
    /// By user and role.
    memberships: BTreeMap<UserId, BTreeMap<String, Timestamp>>,
    /// By role. Each grant has one right.
    grants: BTreeMap<String, BTreeMap<Grant, Timestamp>>,
    /// The last removal from the list of `PUBLIC`, whose markers close SQL keyspaces to key-value clients.
    unmarked: Timestamp,
}

/// One grant for each right.
fn single_rights(grants: Vec<Grant>) -> impl Iterator<Item = Grant> {
    grants.into_iter().flat_map(|grant| {
        let rights = grant.rights.clone().into_iter();
        rights.map(move |right| Grant { rights: [right].into(), ..grant.clone() })
    })
}

fn covers(wide: &Grant, narrow: &Grant) -> bool {
    wide.rights == narrow.rights
        && (wide.keyspace.is_none() || wide.keyspace == narrow.keyspace)
        && narrow.prefix.starts_with(&wide.prefix)
}

/// The name of a role before some commands. None if they have dropped the earlier role of that name.
fn earlier_name(role: &str, commands: &[AccessCommand]) -> Option<String> {
    commands.iter().rev().try_fold(role.to_owned(), |role, command| match command {
        AccessCommand::Rename { name, to } if stored_role_name(to) == role => Some(stored_role_name(name)),
        AccessCommand::Rename { name, .. } if stored_role_name(name) == role => None,
        AccessCommand::DropRole { name } if *name == role => None,
        _ => Some(role),
    })
}

impl GrantTimes {
    /// Whether nothing was recorded.
    pub fn is_empty(&self) -> bool {
        self.latest == Timestamp::ZERO
    }

    /// The newest beginning. All present rights apply to a read from this moment on.
    pub fn latest(&self) -> Timestamp {
        self.latest
    }

    /// Whether the SQL keyspaces that are open to key-value clients were so at a moment.
    pub(super) fn has_markers_of(&self, at: Timestamp) -> bool {
        self.unmarked <= at
    }

    /// When a user's membership in a role began.
    pub(super) fn member_since(&self, user: UserId, role: &str) -> Timestamp {
        self.memberships.get(&user).and_then(|roles| roles.get(role)).copied().unwrap_or_default()
    }

    fn granted_since(&self, role: &str, grant: &Grant) -> Timestamp {
        self.grants.get(role).and_then(|grants| grants.get(grant)).copied().unwrap_or_default()
    }

    /// The present grants that a role has held since a moment.
    pub(super) fn grants_at(&self, access: &Access, role: &str, at: Timestamp) -> Vec<Grant> {
        let mut grants = access.grants(role);
        for grant in &mut grants {
            let place = Grant { rights: Default::default(), ..grant.clone() };
            let single = |right| Grant { rights: [right].into(), ..place.clone() };
            grant.rights.retain(|right| self.granted_since(role, &single(*right)) <= at);
        }
        grants
    }

    /// The present users, without the users, memberships and grants that began after a moment.
    pub fn access_at(&self, access: &Access, at: Timestamp) -> Access {
        let mut earlier = access.clone();
        earlier.users.retain(|_, user| self.users.get(&user.id).is_none_or(|since| *since <= at));
        for user in earlier.users.values_mut() {
            user.roles.retain(|role| self.member_since(user.id, role) <= at);
        }
        for (role, grants) in &mut earlier.roles {
            *grants = self.grants_at(access, role, at);
        }
        earlier
    }

    /// The times after the users have changed from `old` to `new` at a moment. `commands` tell which roles were renamed.
    pub(crate) fn after(&self, [old, new]: [&Access; 2], commands: &[AccessCommand], at: Timestamp) -> Self {
        let mut next = Self { latest: self.latest, unmarked: self.unmarked, ..Self::default() };
        let mut record = |held_since: Option<Timestamp>| {
            let since = held_since.unwrap_or(at);
            next.latest = next.latest.max(since);
            Some(since).filter(|since| *since > Timestamp::ZERO)
        };
        let earlier: BTreeMap<&String, Option<String>> =
            new.roles.keys().map(|role| (role, earlier_name(role, commands))).collect();
        let old_users: BTreeMap<UserId, _> = old.users.values().map(|user| (user.id, &user.roles)).collect();

        for user in new.users.values() {
            let old_roles = old_users.get(&user.id);
            let created = old_roles.map(|_| self.users.get(&user.id).copied().unwrap_or_default());
            next.users.extend(record(created).map(|since| (user.id, since)));
            for role in &user.roles {
                let name = earlier.get(role).map_or(Some(role), Option::as_ref);
                let held = name.filter(|name| old_roles.is_some_and(|roles| roles.contains(*name)));
                if let Some(since) = record(held.map(|name| self.member_since(user.id, name))) {
                    next.memberships.entry(user.id).or_default().insert(role.clone(), since);
                }
            }
        }

        for (role, name) in earlier {
            let name = name.unwrap_or_default();
            if old.roles.get(&name) == new.roles.get(role) {
                next.grants.extend(self.grants.get(&name).map(|times| (role.clone(), times.clone())));
                continue;
            }
            let held: Vec<Grant> = single_rights(old.grants(&name)).collect();
            for grant in single_rights(new.grants(role)) {
                let wider = held.iter().filter(|wide| covers(wide, &grant));
                if let Some(since) = record(wider.map(|wide| self.granted_since(&name, wide)).min()) {
                    next.grants.entry(role.clone()).or_default().insert(grant, since);
                }
            }
        }

        let is_lost = |(id, bits): (&u32, &u16)| bits & !new.acls.public.get(id).copied().unwrap_or(0) != 0;
        if old.acls.public.iter().any(is_lost) {
            next.unmarked = record(None).unwrap_or_default();
        }
        next
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::{Password, Right, UserChange};

    fn role(name: &str, prefixes: &[&str]) -> AccessCommand {
        let grant = |prefix: &&str| Grant {
            rights: [Right::Read].into(),
            keyspace: None,
            prefix: (*prefix).to_owned(),
        };
        AccessCommand::PutRole {
            name: name.to_owned(),
            grants: prefixes.iter().map(grant).collect(),
            was: None,
        }
    }

    fn member(role: &str, is_member: bool) -> AccessCommand {
        AccessCommand::AlterUser("ada".to_owned(), UserChange::Member(role.to_owned(), is_member))
    }

    fn rename(name: &str, to: &str) -> AccessCommand {
        AccessCommand::Rename { name: name.to_owned(), to: to.to_owned() }
    }

    /// Applies each change at its position, from 1 on. Returns the first moment at which the user holds all its present rights.
    fn held_since(changes: Vec<Vec<AccessCommand>>) -> u64 {
        let (stored_key, server_key) = ([0; 32], [0; 32]);
        let password =
            Password { salt: [0; 16], iterations: 1, stored_key, server_key, is_normalized: false };
        let (mut access, mut times) = (Access::default(), GrantTimes::default());
        let before = vec![
            AccessCommand::put_admin("ada".to_owned(), password),
            role("old", &["a/"]),
            member("old", true),
        ];
        access.apply(0, AccessCommand::All(before)).expect("is valid");

        for (at, commands) in (1..).zip(changes) {
            let old = access.clone();
            access.apply(at, AccessCommand::All(commands.clone())).expect("is valid");
            times = times.after([&old, &access], &commands, Timestamp(at));
        }
        (0..).find(|at| times.access_at(&access, Timestamp(*at)) == access).expect("the present is one")
    }

    #[test]
    fn only_new_rights_begin_with_their_change() {
        assert_eq!(held_since(vec![vec![role("old", &["a/b"])]]), 0, "a narrower grant");
        assert_eq!(
            held_since(vec![vec![role("old", &["a"])], vec![role("old", &["a/"])]]),
            1,
            "a wider grant"
        );
        assert_eq!(held_since(vec![vec![member("old", false)], vec![member("old", true)]]), 2);
        assert_eq!(held_since(vec![vec![rename("old", "reader")], vec![rename("reader", "new")]]), 0);

        let replace = vec![rename("old", "new"), member("new", false), role("old", &[]), member("old", true)];
        assert_eq!(held_since(vec![replace]), 1, "another role has taken the name");
    }
}
