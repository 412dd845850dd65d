//! Derives a standby's users from those of its primary.

use super::{Access, Acls, READY, User, UserId, UserToken};
use std::collections::BTreeMap;

impl Access {
    /// The users, roles, tokens and privileges of a standby that has these, after those of its primary changed from `previous` to `primary`.
    ///
    /// The result equals `primary`, with two exceptions that keep the standby's operator from being locked out:
    ///
    /// - An administrator that the primary has never had stays, with its tokens and built-in roles.
    /// - An administrator of both clusters keeps its password until the primary changes it.
    ///
    /// A user that exists keeps its ID, by which open sessions know it.
    #[must_use]
    pub fn mirroring(&self, previous: Option<&Self>, primary: &Self) -> Self {
        let mut next = Self { roles: primary.roles.clone(), last_user: self.last_user, ..Self::default() };
        let mut ids: BTreeMap<UserId, UserId> = BTreeMap::new();
        let mut users: Vec<(&String, &User)> = primary.users.iter().collect();
        users.sort_by_key(|(_, user)| user.id);
        for (name, user) in users {
            let own = self.users.get(name);
            let id = own.map_or(user.id.max(UserId(next.last_user.0 + 1)), |own| own.id);
            let keeps_password = |own: &&User| match previous {
                Some(previous) => previous.users.get(name).is_some_and(|was| was.password == user.password),
                None => own.password.is_some() && self.can_manage(own) && primary.can_manage(user),
            };
            let password = own.filter(keeps_password).unwrap_or(user).password.clone();
            next.users.insert(name.clone(), User { id, password, ..user.clone() });
            next.last_user = next.last_user.max(id);
            ids.insert(user.id, id);
        }

        let renumbered = |(&id, token): (&u64, &UserToken)| {
            Some((id, UserToken { user: *ids.get(&token.user)?, ..token.clone() }))
        };
        next.tokens = primary.tokens.iter().filter_map(renumbered).collect();
        let acls = primary.acls.users.iter().filter_map(|(id, acl)| Some((*ids.get(id)?, acl.clone())));
        next.acls = Acls { users: acls.collect(), ..primary.acls.clone() };

        for (name, user) in &self.users {
            let is_replicated = |access: &Self| access.users.contains_key(name);
            if !is_replicated(primary) && !previous.is_some_and(is_replicated) && self.can_manage(user) {
                next.keep_administrator(name, user, self);
            }
        }
        next
    }

    fn keep_administrator(&mut self, name: &str, user: &User, own: &Self) {
        let mut kept = user.clone();
        kept.roles.retain(|role| READY.iter().any(|(ready, _)| ready == role));
        // It could have given itself this role.
        kept.roles.insert("admin".to_owned());
        self.users.insert(name.to_owned(), kept);

        for (&id, token) in own.tokens.iter().filter(|(_, token)| token.user == user.id) {
            let id = if self.tokens.contains_key(&id) { self.token_id_above(own) } else { id };
            self.tokens.insert(id, token.clone());
        }
    }

    /// An ID above those of all tokens here and in `other`.
    fn token_id_above(&self, other: &Self) -> u64 {
        let highest = self.tokens.keys().next_back().max(other.tokens.keys().next_back());
        highest.map_or(1, |id| id + 1)
    }

    /// The first ID from `index` on that no token has. Restored and replicated tokens have the log indexes of another cluster.
    pub fn free_token_id(&self, index: u64) -> u64 {
        (index..u64::MAX).find(|id| !self.tokens.contains_key(id)).unwrap_or(index)
    }

    /// Prepares a [merge](Self::merge) into `target`: leaves out the tokens that it has, and renumbers only those whose ID it uses.
    #[must_use]
    pub fn without_tokens_of(mut self, target: &Self) -> Self {
        self.tokens.retain(|_, token| target.tokens.values().all(|own| own.digest != token.digest));
        for id in target.tokens.keys() {
            let free = self.token_id_above(target);
            if let Some(token) = self.tokens.remove(id) {
                self.tokens.insert(free, token);
            }
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::{AccessCommand, Grant, Password, TokenDigest};

    fn password(mark: u8) -> Password {
        Password {
            salt: [0; 16],
            iterations: 1,
            stored_key: [mark; 32],
            server_key: [0; 32],
            is_normalized: false,
        }
    }

    fn admin(name: &str, mark: u8) -> AccessCommand {
        AccessCommand::put_admin(name.to_owned(), password(mark))
    }

    fn token(user: &str, mark: u8) -> AccessCommand {
        AccessCommand::MakeToken {
            user: user.to_owned(),
            digest: TokenDigest([mark; 32]),
            ends_ms: None,
            now_ms: 0,
        }
    }

    fn changed(mut access: Access, commands: Vec<(u64, AccessCommand)>) -> Access {
        for (index, command) in commands {
            access.apply(index, command).expect("is valid");
        }
        access
    }

    fn marks(access: &Access) -> Vec<(u64, u8)> {
        access.tokens.iter().map(|(id, token)| (*id, token.digest.0[0])).collect()
    }

    #[test]
    fn a_standby_keeps_only_its_separate_administrators() {
        let role =
            AccessCommand::PutRole { name: "app".to_owned(), grants: vec![Grant::default()], was: None };
        let own = vec![
            (1, admin("olga", 1)),
            (2, admin("ada", 2)),
            (3, role),
            (4, token("ada", 4)),
            (5, token("olga", 5)),
        ];
        let own = changed(Access::default(), own);
        let first = changed(
            Access::default(),
            vec![(1, admin("ada", 3)), (2, admin("eve", 4)), (5, token("eve", 6))],
        );

        let copied = own.mirroring(None, &first);
        assert_eq!(copied.users.keys().collect::<Vec<_>>(), ["ada", "eve", "olga"]);
        assert!(copied.roles.is_empty());
        assert_eq!(marks(&copied), [(5, 6), (6, 5)]);
        assert_eq!(copied.tokens[&5].user, copied.users["eve"].id);
        assert_eq!(copied.users["ada"], own.users["ada"]);
        assert_eq!(copied.mirroring(Some(&first), &first), copied);

        let drop_eve = AccessCommand::DropUser { name: "eve".to_owned() };
        let second = changed(first.clone(), vec![(6, admin("ada", 7)), (7, drop_eve)]);
        let followed = copied.mirroring(Some(&first), &second);
        assert_eq!(followed.users.keys().collect::<Vec<_>>(), ["ada", "olga"]);
        assert_eq!(followed.users["ada"].password, Some(password(7)));
        assert_eq!(marks(&followed), [(6, 5)]);
    }

    #[test]
    fn restored_tokens_keep_their_ids_unless_these_are_in_use() {
        let mut own = changed(
            Access::default(),
            vec![(1, admin("ada", 1)), (7, token("ada", 1)), (3, token("ada", 2))],
        );
        let backup =
            vec![(1, admin("ada", 1)), (2, token("ada", 2)), (7, token("ada", 3)), (8, token("ada", 4))];
        let restored = changed(Access::default(), backup).without_tokens_of(&own);
        own.merge(&restored);
        assert_eq!(marks(&own), [(3, 2), (7, 1), (8, 4), (9, 3)]);
        assert_eq!(own.free_token_id(7), 10);
    }
}
