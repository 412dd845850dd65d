//! A user's effective privileges at one moment.

use super::{Acl, Grantee, Privileges, Roles, key_value, merge};
use crate::catalog::{Catalog, Object, ObjectId, Sequence, SequenceFunction};
use crate::error::{Result, SqlError, state};
use std::collections::BTreeSet;
use std::fmt;
use std::sync::{Arc, LazyLock};

/// The privileges of a user or role, with those of its roles and of `PUBLIC`.
#[derive(Debug, Default)]
pub(crate) struct Rights {
    /// May run any DDL, and has all privileges on all objects.
    pub(crate) is_owner: bool,
    /// May operate the cluster, which includes seeing and ending the sessions of others.
    pub(crate) is_operator: bool,
    /// May manage users, roles and privileges.
    pub(crate) manages_roles: bool,
    everywhere: Privileges,
    acl: Acl,
    from_key_value: Acl,
}

impl Rights {
    /// The rights of the user with this name, or else of the role. An unknown name has those of `PUBLIC`.
    pub(crate) fn of(name: &str, roles: &Roles) -> Self {
        let mut grantees = vec![Grantee::Public];
        let member_of: Vec<&str> = match roles.users.get(name) {
            Some(user) => {
                grantees.push(Grantee::User(name.to_owned()));
                user.roles.iter().map(String::as_str).collect()
            }
            None => vec![name],
        };
        grantees.extend(member_of.iter().map(|&role| Grantee::Role(role.to_owned())));

        let mut acl = Acl::new();
        grantees.iter().filter_map(|grantee| roles.acls.get(grantee)).for_each(|own| merge(&mut acl, own));

        let grants = || member_of.iter().filter_map(|&role| roles.roles.get(role)).flatten();
        let global: BTreeSet<String> = grants()
            .filter(|grant| grant.keyspace.is_none() && grant.prefix.is_empty())
            .flat_map(|grant| grant.rights.iter().cloned())
            .collect();
        let has_all_data = key_value::DATA_RIGHTS.iter().all(|right| global.contains(*right));
        Self {
            is_owner: has_all_data && global.contains("admin"),
            is_operator: global.contains("admin"),
            manages_roles: global.contains("users"),
            everywhere: key_value::everywhere(&global),
            acl,
            from_key_value: key_value::acl_of(grants()),
        }
    }

    pub(crate) fn is_superuser(&self) -> bool {
        self.is_owner && self.manages_roles
    }

    /// Whether it may write to every table.
    pub(crate) fn writes_everywhere(&self) -> bool {
        self.is_owner || self.everywhere.contains(Privileges::DML)
    }

    /// Its privileges on an object. A session owns its temporary objects.
    pub(crate) fn on(&self, id: ObjectId, catalog: &Catalog) -> Privileges {
        let Some(object) = catalog.object(id) else { return Privileges::NONE };
        if self.is_owner || object.is_temporary() {
            return Privileges::of(object);
        }

        let listed = |acl: &Acl| acl.get(&id).copied().unwrap_or_default();
        let mut held = self.everywhere | listed(&self.acl) | listed(&self.from_key_value);
        if matches!(object, Object::View(_)) && key_value::allows_view(&self.from_key_value, id, catalog) {
            held |= Privileges::SELECT;
        }
        held & Privileges::of(object)
    }
}

/// The privileges of a session's user. The database hands out a new one whenever users or privileges may have changed.
pub struct Authority {
    own: Rights,
    is_signed_in: bool,
    /// Copied only for statements that look at other users.
    roles: LazyLock<Roles, Box<dyn FnOnce() -> Roles + Send>>,
}

impl fmt::Debug for Authority {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.own.fmt(f)
    }
}

impl Authority {
    /// For a user. `own` needs to contain only that user, its roles and their lists; `all` returns every user and role.
    pub fn of_user(name: &str, own: &Roles, all: impl FnOnce() -> Roles + Send + 'static) -> Self {
        Self { own: Rights::of(name, own), is_signed_in: true, roles: LazyLock::new(Box::new(all)) }
    }

    /// For a cluster without users, where everybody is a superuser.
    pub fn unrestricted(all: impl FnOnce() -> Roles + Send + 'static) -> Self {
        let own = Rights { is_owner: true, is_operator: true, manages_roles: true, ..Rights::default() };
        Self { own, is_signed_in: true, roles: LazyLock::new(Box::new(all)) }
    }

    /// For a session whose user was dropped, whose credentials are no longer valid, or that began before there were users.
    pub fn signed_out() -> Self {
        Self { own: Rights::default(), is_signed_in: false, roles: LazyLock::new(Box::new(Roles::default)) }
    }

    /// The authority of the database itself.
    pub fn internal() -> Arc<Self> {
        static INTERNAL: LazyLock<Arc<Authority>> =
            LazyLock::new(|| Arc::new(Authority::unrestricted(Roles::default)));
        INTERNAL.clone()
    }

    /// Whether the session's credentials are still valid.
    pub fn is_signed_in(&self) -> bool {
        self.is_signed_in
    }

    /// Whether the user may do everything.
    pub fn is_superuser(&self) -> bool {
        self.own.is_superuser()
    }

    pub(crate) fn rights(&self) -> &Rights {
        &self.own
    }

    pub(crate) fn roles(&self) -> &Roles {
        &self.roles
    }

    /// Requires at least one of these privileges on an object.
    pub(crate) fn require(&self, id: ObjectId, any_of: Privileges, catalog: &Catalog) -> Result<()> {
        if self.own.is_owner || self.own.on(id, catalog).intersects(any_of) {
            return Ok(());
        }
        let object = catalog.object(id);
        let name = object.and_then(Object::qualified_name).map_or_else(|| id.to_string(), |(_, name)| name);
        let kind = object.map_or("relation", Object::kind);
        Err(self.refusal(format!("permission denied for {kind} {name}")).table(name))
    }

    /// Requires the privilege for a sequence function.
    ///
    /// The default of an identity column needs none on its sequence. Neither do the default and `currval` of a `serial` column for a
    /// user who may read and change its table in every way: such a grant has always included them.
    pub(crate) fn require_sequence(
        &self,
        function: SequenceFunction,
        sequence: &Sequence,
        catalog: &Catalog,
    ) -> Result<()> {
        if self.own.is_owner {
            return Ok(());
        }
        let (on_table, is_identity) = sequence.owner.map_or((Privileges::NONE, false), |(table, column)| {
            let column = catalog.table(table).and_then(|table| table.column(column));
            (self.own.on(table, catalog), column.is_some_and(|column| column.identity.is_some()))
        });
        let has_table = on_table.contains(Privileges::DML);
        let writes_identity = is_identity && on_table.intersects(Privileges::INSERT | Privileges::UPDATE);

        let any_of = match function {
            SequenceFunction::Default if has_table || writes_identity => return Ok(()),
            SequenceFunction::Current | SequenceFunction::Last if has_table => return Ok(()),
            SequenceFunction::Default | SequenceFunction::Next => Privileges::USAGE | Privileges::UPDATE,
            SequenceFunction::Current | SequenceFunction::Last => Privileges::USAGE | Privileges::SELECT,
            SequenceFunction::Set => Privileges::UPDATE,
        };
        self.require(sequence.id, any_of, catalog)
    }

    /// The error for a missing privilege, or for invalid credentials if those are the cause.
    pub(crate) fn refusal(&self, message: impl Into<String>) -> SqlError {
        if self.is_signed_in {
            return SqlError::new(state::INSUFFICIENT_PRIVILEGE, message);
        }
        SqlError::new(
            state::INVALID_AUTHORIZATION,
            "authentication required: provide a user and password, or a token",
        )
        .hint("Reconnect: this session has no valid credentials.")
    }
}
