//! The access rules against which requests are checked. They are rebuilt with each partition map.

use super::{Access, GrantTimes, Login, Proof, Rate, Right, SignedIn, TokenDigest, UserId, UserLimits};
use crate::change::Change;
use crate::command::Write;
use crate::error::Error;
use crate::ids::KeyspaceId;
use crate::key::EncodedKey;
use crate::keyspace::{KeyspaceNames, KeyspaceSettings, SQL_CATALOG, SQL_PREFIX, SQL_REFERENCE_SUFFIX};
use crate::timestamp::Timestamp;
use crate::version::ClusterVersion;
use crate::wire::KeyOp;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The permission that a request requires. Every new kind of request must declare one.
#[derive(Debug, Clone, Copy)]
pub enum Permission<'a> {
    /// Any authenticated user.
    SignedIn,
    /// Rights on a key.
    Key(&'a [Right], &'a EncodedKey),
    /// To scan the keys of a keyspace that have this prefix.
    Range(KeyspaceId, &'a [u8]),
    /// To change a keyspace.
    Keyspace(KeyspaceId),
    /// To operate the cluster.
    Cluster,
    /// To manage users, roles and tokens.
    Users,
    /// All rights on all keyspaces. A backup contains all data and password hashes.
    Administrator,
}

/// Whether a keyspace name is reserved for SQL: `sql-catalog`, and `sql-TABLE.INDEX` with two numbers, which a reference table's suffix may follow.
pub fn is_sql_keyspace(name: &str) -> bool {
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let numbered = name.strip_suffix(SQL_REFERENCE_SUFFIX).unwrap_or(name);
    let numbers = numbered.strip_prefix(SQL_PREFIX).and_then(|rest| rest.split_once('.'));
    name == SQL_CATALOG || numbers.is_some_and(|(table, index)| is_number(table) && is_number(index))
}

/// The keyspaces that a grant on `name` covers: normally just the one of that name. The keyspaces of a
/// table's rows and indexes have names like `sql-16384.16385`, and a grant on `sql-16384` covers all of them.
fn covered_keyspaces(name: &str, keyspaces: &KeyspaceNames) -> Vec<KeyspaceId> {
    let of_table = format!("{name}.");
    let all = keyspaces.seek(|known| *known < of_table).take_while(|(known, _)| known.starts_with(&of_table));
    let is_table = name.starts_with(SQL_PREFIX);
    keyspaces.get(name).into_iter().chain(all.map(|(_, id)| id).filter(|_| is_table)).copied().collect()
}

/// A grant whose keyspace name is resolved to an ID.
#[derive(Debug, Clone, PartialEq, Eq)]
struct ResolvedGrant {
    rights: Vec<Right>,
    keyspace: Option<KeyspaceId>,
    prefix: Vec<u8>,
}

impl ResolvedGrant {
    /// Whether it covers all keys of a keyspace that begin with `prefix`. A `keyspace` of none means all keyspaces.
    fn covers(&self, right: Right, keyspace: Option<KeyspaceId>, prefix: &[u8]) -> bool {
        self.rights.contains(&right)
            && (self.keyspace.is_none() || self.keyspace == keyspace)
            && prefix.starts_with(&self.prefix)
    }
}

/// A user with resolved grants, for checking requests.
#[derive(Debug, Clone, PartialEq, Eq)]
struct ResolvedUser {
    name: String,
    allowed: Vec<ResolvedGrant>,
    password: Option<[u8; 8]>,
    external: bool,
    limits: UserLimits,
    login: Login,
}

/// The rules for all requests to a keyspace.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyspaceRules {
    /// Its name.
    pub name: String,
    /// Its rate limits.
    pub rate: Rate,
    /// Whether each request is recorded in the audit log.
    pub is_audited: bool,
}

/// The part of the rules that follows from the users, roles and tokens.
#[derive(Debug, Default, PartialEq, Eq)]
struct Principals {
    users: BTreeMap<UserId, ResolvedUser>,
    tokens: BTreeMap<TokenDigest, (UserId, Option<u64>)>,
    /// Some grant names a keyspace, so a change of the keyspaces may change it too.
    names_keyspaces: bool,
}

/// The users and tokens, and their permissions.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct Rules {
    principals: Arc<Principals>,
    /// The keyspaces that have their own rules.
    keyspaces: BTreeMap<KeyspaceId, KeyspaceRules>,
    names: KeyspaceNames,
    access: Arc<Access>,
    grant_times: Arc<GrantTimes>,
    version: ClusterVersion,
    /// The reason why clients cannot write.
    read_only: Option<&'static str>,
}

impl Principals {
    fn new(access: &Access, keyspaces: &KeyspaceNames) -> Self {
        let allowed = |role: &String| {
            access.grants(role).into_iter().flat_map(|grant| {
                let on = match &grant.keyspace {
                    // A grant on a nonexistent keyspace allows nothing.
                    Some(name) => covered_keyspaces(name, keyspaces).into_iter().map(Some).collect(),
                    None => vec![None],
                };
                let rights: Vec<Right> = grant.rights.into_iter().collect();
                let prefix = grant.prefix.into_bytes();
                on.into_iter().map(move |keyspace| ResolvedGrant {
                    rights: rights.clone(),
                    keyspace,
                    prefix: prefix.clone(),
                })
            })
        };
        let users = access.users.iter().map(|(name, user)| {
            let known = ResolvedUser {
                name: name.clone(),
                allowed: user.roles.iter().flat_map(allowed).collect(),
                password: user.password.as_ref().map(super::Password::mark),
                external: user.external,
                limits: user.limits,
                login: user.login,
            };
            (user.id, known)
        });
        let tokens = access.tokens.values().map(|token| (token.digest, (token.user, token.ends_ms)));
        let names_keyspaces = access.roles.values().flatten().any(|grant| grant.keyspace.is_some());
        Self { users: users.collect(), tokens: tokens.collect(), names_keyspaces }
    }
}

impl Rules {
    /// Builds the rules of a state, sharing unchanged parts with `earlier`.
    pub fn new(
        access: &Arc<Access>,
        keyspaces: &KeyspaceNames,
        settings: &BTreeMap<KeyspaceId, KeyspaceSettings>,
        earlier: &Self,
    ) -> Self {
        let principals = if Arc::ptr_eq(access, &earlier.access) && !earlier.principals.names_keyspaces {
            earlier.principals.clone()
        } else {
            Arc::new(Principals::new(access, keyspaces))
        };
        let with_rules = settings.iter().filter_map(|(id, settings)| {
            let name = keyspaces.key_of(*id)?;
            let rules =
                KeyspaceRules { name: name.clone(), rate: settings.rate(), is_audited: settings.audit };
            (rules.is_audited || !rules.rate.is_unlimited()).then_some((*id, rules))
        });
        Self {
            principals,
            keyspaces: with_rules.collect(),
            names: keyspaces.clone(),
            access: access.clone(),
            grant_times: Arc::default(),
            version: ClusterVersion::default(),
            read_only: None,
        }
    }

    /// The same rules in a cluster of this version.
    #[must_use]
    pub fn in_version(self, version: ClusterVersion) -> Self {
        Self { version, ..self }
    }

    /// The same rules, whose rights began at these times.
    #[must_use]
    pub fn with_grant_times(self, grant_times: Arc<GrantTimes>) -> Self {
        Self { grant_times, ..self }
    }

    /// The same rules in a cluster that refuses the writes of clients for this reason, if there is one.
    #[must_use]
    pub fn with_read_only(self, read_only: Option<&'static str>) -> Self {
        Self { read_only, ..self }
    }

    /// Checks that clients may write.
    ///
    /// # Errors
    /// `denied` on a standby, and during a restore of the whole cluster.
    pub fn check_writable(&self) -> Result<(), Error> {
        self.read_only.map_or(Ok(()), |reason| Err(Error::read_only(reason)))
    }

    /// The cluster version, which decides how privileges are stored.
    pub fn version(&self) -> ClusterVersion {
        self.version
    }

    /// The users, roles and privileges from which the rules were built.
    pub fn access(&self) -> &Access {
        &self.access
    }

    /// When their rights began.
    pub fn grant_times(&self) -> &GrantTimes {
        &self.grant_times
    }

    /// Whether both have the same users, roles and privileges, and the same version. It compares pointers, so it may miss equal ones.
    pub fn has_access_of(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.access, &other.access) && self.version == other.version
    }

    /// Whether any keyspace belongs to SQL.
    pub fn has_sql_keyspaces(&self) -> bool {
        let names = self.names.seek(|name| name.as_str() < SQL_PREFIX).map(|(name, _)| name);
        names.take_while(|name| name.starts_with(SQL_PREFIX)).any(|name| is_sql_keyspace(name))
    }

    /// Refuses a client's change to a keyspace of SQL, regardless of the user.
    ///
    /// # Errors
    /// `denied`.
    pub fn protect_sql(&self, keyspace: KeyspaceId) -> Result<(), Error> {
        match self.names.key_of(keyspace).is_some_and(|name| is_sql_keyspace(name)) {
            true => Err(Error::denied("the keyspace belongs to SQL: only SQL statements change it")),
            false => Ok(()),
        }
    }

    /// Whether there are no users, so that all requests are allowed.
    pub fn are_open(&self) -> bool {
        self.principals.users.is_empty()
    }

    /// Whether requests need no checks at all.
    pub fn need_no_checks(&self) -> bool {
        self.principals.users.is_empty() && self.keyspaces.is_empty() && self.read_only.is_none()
    }

    /// Authenticates a token; none if it is invalid.
    pub fn by_token(&self, token: TokenDigest, now_ms: u64) -> Option<SignedIn> {
        let (user, _) = self.principals.tokens.get(&token)?;
        let signed = SignedIn { user: *user, proof: Proof::Token(token) };
        self.user(signed, now_ms).map(|_| signed)
    }

    /// Accepts an externally authenticated identity, if that user allows external authentication.
    pub fn sign_in_external(&self, name: &str, ends_ms: Option<u64>) -> Option<SignedIn> {
        let (user, _) = self.principals.users.iter().find(|(_, user)| user.external && user.name == name)?;
        Some(SignedIn { user: *user, proof: Proof::External { ends_ms } })
    }

    /// The signed-in user, if its proof is still valid.
    pub fn user(&self, signed: SignedIn, now_ms: u64) -> Option<UserId> {
        let user = self.principals.users.get(&signed.user)?;
        let lasts = |ends_ms: Option<u64>| ends_ms.is_none_or(|end| now_ms < end);
        let is_valid = match signed.proof {
            Proof::Password(mark) => user.password == Some(mark),
            Proof::Token(token) => {
                self.principals.tokens.get(&token).is_some_and(|(_, ends_ms)| lasts(*ends_ms))
            }
            Proof::External { ends_ms } => user.external && lasts(ends_ms),
        };
        is_valid.then_some(signed.user)
    }

    /// The restrictions on signing in as a user.
    pub fn login(&self, user: UserId) -> Login {
        self.principals.users.get(&user).map(|user| user.login).unwrap_or_default()
    }

    /// A user's name and limits.
    pub fn about(&self, user: UserId) -> Option<(&str, UserLimits)> {
        self.principals.users.get(&user).map(|user| (user.name.as_str(), user.limits))
    }

    /// A keyspace's own rules, if it has any.
    pub fn keyspace(&self, keyspace: KeyspaceId) -> Option<&KeyspaceRules> {
        self.keyspaces.get(&keyspace)
    }

    /// Checks that a user has a permission.
    ///
    /// # Errors
    /// `unauthenticated` if there is no user or it was dropped; `denied` if it lacks the permission.
    pub fn check(&self, user: Option<UserId>, need: &Permission<'_>) -> Result<(), Error> {
        self.check_rights(user, need)?;
        match need {
            Permission::Key(rights, key) if rights.iter().any(|right| *right != Right::Read) => {
                self.protect_sql(key.keyspace())
            }
            _ => Ok(()),
        }
    }

    fn check_rights(&self, user: Option<UserId>, need: &Permission<'_>) -> Result<(), Error> {
        if self.are_open() {
            return Ok(());
        }
        let Some(allowed) = user.and_then(|user| self.principals.users.get(&user)) else {
            return Err(Error::unauthenticated(
                "authentication required: provide a user and password, or a token",
            ));
        };
        let has = |right, keyspace, prefix: &[u8]| {
            if allowed.allowed.iter().any(|one| one.covers(right, keyspace, prefix)) {
                Ok(())
            } else {
                Err(right)
            }
        };
        let result = match need {
            Permission::SignedIn => Ok(()),
            Permission::Key(rights, key) => {
                rights.iter().try_for_each(|&right| has(right, Some(key.keyspace()), key.user_bytes()))
            }
            Permission::Range(keyspace, prefix) => has(Right::Scan, Some(*keyspace), prefix),
            Permission::Keyspace(keyspace) => has(Right::Admin, Some(*keyspace), b""),
            Permission::Cluster => has(Right::Admin, None, b""),
            Permission::Users => has(Right::Users, None, b""),
            Permission::Administrator => Right::ALL.into_iter().try_for_each(|right| has(right, None, b"")),
        };
        result.map_err(|right| {
            let on = match need {
                Permission::Administrator => {
                    return Error::denied("permission denied: the role admin is required");
                }
                Permission::Key(..) | Permission::Range(..) => "on these keys",
                Permission::Keyspace(_) => "on the keyspace",
                _ => "on the cluster",
            };
            Error::denied(format!("permission denied: the {right} right is required {on}"))
        })
    }

    /// Checks that a user has held a right on the keys with a prefix since a moment. It follows [`Self::check`] for a historical read.
    ///
    /// # Errors
    /// `denied`, unless the user is an administrator.
    pub fn check_since(
        &self,
        user: Option<UserId>,
        (right, keyspace, prefix): (Right, KeyspaceId, &[u8]),
        at: Timestamp,
    ) -> Result<(), Error> {
        let (access, times) = (&*self.access, &*self.grant_times);
        if at >= times.latest() || self.check(user, &Permission::Administrator).is_ok() {
            return Ok(());
        }

        let user = user.and_then(|user| access.users.get(self.about(user)?.0));
        let is_held = user.is_some_and(|user| {
            let roles = user.roles.iter().filter(|role| times.member_since(user.id, role) <= at);
            roles.flat_map(|role| times.grants_at(access, role, at)).any(|grant| {
                grant.rights.contains(&right)
                    && prefix.starts_with(grant.prefix.as_bytes())
                    && grant
                        .keyspace
                        .is_none_or(|name| covered_keyspaces(&name, &self.names).contains(&keyspace))
            })
        });
        if !is_held {
            return Err(Error::denied(format!(
                "permission denied: the {right} right on these keys was granted after the timestamp {at}"
            )));
        }
        match times.has_markers_of(at) || self.protect_sql(keyspace).is_ok() {
            true => Ok(()),
            false => Err(Error::denied(format!(
                "permission denied: the keyspace may have had row-level security at the timestamp {at}"
            ))),
        }
    }

    /// Like [`Self::check`], for an operation on a key.
    ///
    /// # Errors
    /// As for [`Self::check`].
    pub fn check_op(&self, user: Option<UserId>, op: &KeyOp) -> Result<(), Error> {
        let rights = match op {
            KeyOp::Get { .. } | KeyOp::Exists { .. } => &[Right::Read][..],
            KeyOp::Write(write) => rights_for(write),
        };
        self.check(user, &Permission::Key(rights, op.key()))?;
        match op {
            KeyOp::Get { key, at: Some(at) } => {
                self.check_since(user, (Right::Read, key.keyspace(), key.user_bytes()), *at)
            }
            _ => Ok(()),
        }
    }
}

fn rights_for(write: &Write) -> &'static [Right] {
    match (&write.change, &write.value) {
        (Some(Change::Increment(_) | Change::Append(_) | Change::Overwrite(_)), _) => {
            &[Right::Read, Right::Write]
        }
        (None, Some(_)) => &[Right::Write],
        (None, None) => &[Right::Delete],
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::{Grant, User};
    use crate::error::ErrorCode;
    use std::collections::BTreeSet;

    const OTHER: KeyspaceId = KeyspaceId(5);

    fn rules_of(access: &Access, keyspaces: &KeyspaceNames) -> Rules {
        Rules::new(&Arc::new(access.clone()), keyspaces, &BTreeMap::new(), &Rules::default())
    }

    fn rules() -> Rules {
        let grant = |rights: &[Right], keyspace: &str, prefix: &str| Grant {
            rights: rights.iter().copied().collect(),
            keyspace: Some(keyspace.to_owned()),
            prefix: prefix.to_owned(),
        };
        let seller =
            vec![grant(&[Right::Read, Right::Scan], "other", "shop/"), grant(&[Right::Admin], "gone", "")];
        let user = |id, role: &str| {
            let user = User {
                id: UserId(id),
                password: None,
                roles: [role.to_owned()].into(),
                external: role == "reader",
                limits: UserLimits::default(),
                login: Login::default(),
            };
            (role.to_owned(), user)
        };
        let names = ["reader", "writer", "operator", "admin", "seller", "nobody"];
        let access = Access {
            users: (1..).zip(names).map(|(id, role)| user(id, role)).collect(),
            roles: [("seller".to_owned(), seller)].into(),
            ..Access::default()
        };
        let keyspaces = [("default".to_owned(), KeyspaceId::DEFAULT), ("other".to_owned(), OTHER)];
        rules_of(&access, &keyspaces.into())
    }

    #[test]
    fn each_role_has_the_expected_rights() {
        let rules = rules();
        let in_shop = EncodedKey::from_parts(OTHER, b"shop/1");
        let beside = EncodedKey::from_parts(OTHER, b"shop");
        // By reader, writer, operator, admin, seller, and a user without rights.
        for (need, expected) in [
            (Permission::SignedIn, [true; 6]),
            (Permission::Key(&[Right::Read], &in_shop), [true, true, false, true, true, false]),
            (Permission::Key(&[Right::Read], &beside), [true, true, false, true, false, false]),
            (Permission::Key(&[Right::Write], &in_shop), [false, true, false, true, false, false]),
            (Permission::Key(&[Right::Delete], &in_shop), [false, true, false, true, false, false]),
            (
                Permission::Key(&[Right::Read, Right::Write], &in_shop),
                [false, true, false, true, false, false],
            ),
            (Permission::Range(OTHER, b"shop/a"), [true, true, false, true, true, false]),
            (Permission::Range(OTHER, b"shop"), [true, true, false, true, false, false]),
            (Permission::Range(KeyspaceId::DEFAULT, b"shop/a"), [true, true, false, true, false, false]),
            (Permission::Keyspace(OTHER), [false, false, true, true, false, false]),
            (Permission::Cluster, [false, false, true, true, false, false]),
            (Permission::Users, [false, false, false, true, false, false]),
        ] {
            for (id, expected) in (1..).zip(expected) {
                let result = rules.check(Some(UserId(id)), &need);
                assert_eq!(result.is_ok(), expected, "{need:?} by user {id}: {result:?}");
            }
            for unknown in [None, Some(UserId(9))] {
                let error = rules.check(unknown, &need).expect_err("an unknown user has no rights");
                assert_eq!(error.code, ErrorCode::Unauthenticated);
            }
            assert_eq!(Rules::default().check(None, &need), Ok(()), "there are no users");
        }
    }

    #[test]
    fn a_grant_applies_to_a_keyspace_that_is_created_later() {
        let (earlier, created) = (rules(), KeyspaceId(9));
        let keyspaces = [("gone".to_owned(), created)].into();
        let later = Rules::new(&earlier.access, &keyspaces, &BTreeMap::new(), &earlier);
        let may_alter = |rules: &Rules| rules.check(Some(UserId(5)), &Permission::Keyspace(created)).is_ok();
        assert_eq!([&earlier, &later].map(may_alter), [false, true]);
    }

    #[test]
    fn table_grant_covers_all_its_keyspaces() {
        let names = ["sql-1.1", "sql-1.7", "sql-12.1", "sql-1", "sql-catalog", "shop", "shop.1"];
        let keyspaces =
            names.iter().zip(1..).map(|(name, id)| ((*name).to_owned(), KeyspaceId(id))).collect();
        assert_eq!(covered_keyspaces("sql-1", &keyspaces), [4, 1, 2].map(KeyspaceId));
        assert_eq!(covered_keyspaces("shop", &keyspaces), [KeyspaceId(6)]);
        assert_eq!(covered_keyspaces("sql-9", &keyspaces), []);

        let user = User {
            id: UserId(1),
            password: None,
            roles: BTreeSet::new(),
            external: false,
            limits: UserLimits::default(),
            login: Login::default(),
        };
        let access = Access { users: [("ada".to_owned(), user)].into(), ..Access::default() };
        let rules = rules_of(&access, &keyspaces);
        let may = |right, id| {
            rules
                .check(
                    Some(UserId(1)),
                    &Permission::Key(&[right], &EncodedKey::from_parts(KeyspaceId(id), b"x")),
                )
                .is_ok()
        };
        assert!(!may(Right::Read, 5), "the catalog holds statistics with values");
        assert!(!may(Right::Write, 5) && !may(Right::Read, 1));

        let open = rules_of(&Access::default(), &keyspaces);
        let writable = [1, 2, 3, 4, 5, 6, 7].map(|id| {
            let key = EncodedKey::from_parts(KeyspaceId(id), b"x");
            open.check(None, &Permission::Key(&[Right::Write], &key)).is_ok()
        });
        assert_eq!(writable, [false, false, false, true, false, true, true], "also without users");
    }

    #[test]
    fn authentication_lasts_while_the_proof_is_valid() {
        let password = |first| super::super::Password {
            salt: [0; 16],
            iterations: 1,
            stored_key: [first; 32],
            server_key: [0; 32],
            is_normalized: false,
        };
        let (one, token) = (UserId(1), TokenDigest([7; 32]));
        let mut user = User {
            id: one,
            password: Some(password(1)),
            roles: ["admin".to_owned()].into(),
            external: true,
            limits: UserLimits::default(),
            login: Login::default(),
        };
        let mut access = Access::default();
        access.tokens.insert(5, crate::access::UserToken { digest: token, user: one, ends_ms: Some(10) });
        let rules = |access: &Access, user: &User| {
            let users = [("ada".to_owned(), user.clone())].into();
            rules_of(&Access { users, ..access.clone() }, &KeyspaceNames::default())
        };
        let before = rules(&access, &user);
        let by_password = SignedIn { user: one, proof: Proof::Password([1; 8]) };
        let by_token = before.by_token(token, 9).expect("is good");
        let sign_in_external = before.sign_in_external("ada", Some(10)).expect("counts");
        for signed in [by_password, by_token, sign_in_external] {
            assert_eq!(before.user(signed, 9), Some(one), "{signed:?}");
        }
        assert_eq!(
            [by_token, sign_in_external].map(|signed| before.user(signed, 10)),
            [None; 2],
            "they have expired"
        );
        assert_eq!((before.by_token(token, 10), before.sign_in_external("bob", None)), (None, None));

        (user.password, user.external) = (Some(password(2)), false);
        access.tokens.clear();
        let after = rules(&access, &user);
        for signed in [by_password, by_token, sign_in_external] {
            assert_eq!(after.user(signed, 9), None, "{signed:?}");
        }
        assert_eq!(after.sign_in_external("ada", None), None);
    }
}
