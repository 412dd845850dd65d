//! The role that a statement runs as.

use super::rights::GlobalRights;
use super::{Directory, Rights, Roles};
use crate::definitions::{Catalog, ObjectId};
use std::fmt;
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError};

/// The derived authorities that one keeps. Beyond this the oldest is dropped, which only invalidates its cached plans.
const DERIVED_MAX: usize = 64;

/// No role can have this name, so it has no rights.
const NOBODY: &str = "no role";

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// How a session was authenticated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Login {
    /// The database itself.
    Internal,
    /// The cluster has no users.
    Open,
    Superuser,
    User,
    SignedOut,
}

/// When the cluster's users, memberships and key-value grants began.
pub struct RoleHistory {
    /// The timestamp of the newest one.
    pub latest: u64,
    /// Returns those that are no newer than a timestamp.
    pub roles_at: Box<dyn Fn(u64) -> Roles + Send + Sync>,
}

/// The cluster's users at one moment.
struct Cluster {
    login: Login,
    /// Not copied for the ordinary statements of a superuser.
    roles: LazyLock<Arc<Roles>, Box<dyn FnOnce() -> Arc<Roles> + Send>>,
    history: Option<RoleHistory>,
    directory: Mutex<Option<Arc<Directory>>>,
}

#[derive(Debug, Default, Clone, PartialEq, Eq)]
struct Identity {
    /// The authenticated user.
    login: String,
    /// Differs after `SET SESSION AUTHORIZATION`.
    session_user: String,
    current_user: String,
    /// The session's choice, while the current user is the owner of an object instead.
    switched_from: Option<String>,
    /// See [`Authority::is_restricted`].
    is_restricted: bool,
    /// During a schema change, the role that functions run as. See [`Authority::for_definitions`].
    defines_for: Option<String>,
}

/// A current role and the users of the cluster. The database hands out a new one whenever these may have changed, and the same role
/// otherwise keeps the same `Arc`, so a cached plan is valid as long as that pointer and the catalog are.
pub struct Authority {
    cluster: Arc<Cluster>,
    identity: Identity,
    /// With the generation of the catalog's access records.
    rights: Mutex<Option<(Arc<()>, Arc<Rights>)>>,
    derived: Mutex<Vec<Arc<Self>>>,
}

impl fmt::Debug for Authority {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.identity.fmt(f)
    }
}

impl Identity {
    fn of(names: [&str; 3]) -> Self {
        let [login, session_user, current_user] = names.map(str::to_owned);
        Self { login, session_user, current_user, ..Self::default() }
    }

    fn is_switched(&self) -> bool {
        self.switched_from.is_some()
    }

    fn names(&self) -> [&str; 3] {
        [&self.login, &self.session_user, &self.current_user]
    }
}

impl Authority {
    fn new(
        login: Login,
        name: &str,
        all: impl FnOnce() -> Roles + Send + 'static,
        history: Option<RoleHistory>,
    ) -> Self {
        let cluster = Cluster {
            login,
            roles: LazyLock::new(Box::new(|| Arc::new(all()))),
            history,
            directory: Mutex::default(),
        };
        Self::with_identity(Arc::new(cluster), Identity::of([name; 3]))
    }

    fn with_identity(cluster: Arc<Cluster>, identity: Identity) -> Self {
        Self { cluster, identity, rights: Mutex::default(), derived: Mutex::default() }
    }

    /// For a user. `own` needs to contain only that user and its roles; `all` returns every user and role.
    pub fn of_user(
        name: &str,
        own: &Roles,
        all: impl FnOnce() -> Roles + Send + 'static,
        history: RoleHistory,
    ) -> Self {
        let roles: Vec<&str> =
            own.users.get(name).into_iter().flat_map(|user| &user.roles).map(String::as_str).collect();
        let rights = GlobalRights::of(&roles, own);
        Self::new(
            if rights.owns_everything() && rights.manages_roles() { Login::Superuser } else { Login::User },
            name,
            all,
            Some(history),
        )
    }

    /// For a cluster without users, where every session is a superuser.
    pub fn unrestricted(all: impl FnOnce() -> Roles + Send + 'static) -> Self {
        Self::new(Login::Open, "", all, None)
    }

    /// For a session whose user was dropped, whose credentials are no longer valid, or that began before there were users.
    pub fn signed_out() -> Self {
        Self::new(Login::SignedOut, "", Roles::default, None)
    }

    /// The authority of the database itself. It binds stored definitions without any check or policy.
    pub fn internal() -> Arc<Self> {
        static INTERNAL: LazyLock<Arc<Authority>> =
            LazyLock::new(|| Arc::new(Authority::new(Login::Internal, "", Roles::default, None)));
        INTERNAL.clone()
    }

    fn derive(&self, identity: Identity) -> Arc<Self> {
        let mut derived = lock(&self.derived);
        if let Some(known) = derived.iter().find(|known| known.identity == identity) {
            return known.clone();
        }
        if derived.len() == DERIVED_MAX {
            derived.remove(0);
        }
        let new = Arc::new(Self::with_identity(self.cluster.clone(), identity));
        derived.push(new.clone());
        new
    }

    /// For the roles that a session has chosen. If it may not choose them, the result has no rights.
    pub fn for_session(self: Arc<Self>, login: &str, session_user: &str, current_user: &str) -> Arc<Self> {
        let (mut names, signed_in) = ([login, session_user, current_user], self.identity.login.as_str());
        // The user was renamed, and the session has not noticed that yet.
        if !signed_in.is_empty() && signed_in != login {
            names = names.map(|name| if name == login && !name.is_empty() { signed_in } else { name });
            names[0] = signed_in;
        }
        let is_it = |identity: &Identity| {
            identity.names() == names && !identity.is_switched() && identity.defines_for.is_none()
        };
        if is_it(&self.identity) {
            return self;
        }
        let known = lock(&self.derived).iter().find(|known| is_it(&known.identity)).cloned();
        known.unwrap_or_else(|| self.derive(Identity::of(names)))
    }

    fn switch_to(self: &Arc<Self>, current_user: String) -> Arc<Self> {
        let switched_from = self.identity.switched_from.clone().or_else(|| Some(self.user().to_owned()));
        let identity = Identity { current_user, switched_from, defines_for: None, ..self.identity.clone() };
        if identity == self.identity { self.clone() } else { self.derive(identity) }
    }

    /// With the owner of an object as the current user, which `SET ROLE` cannot change.
    pub fn as_owner_of(self: &Arc<Self>, id: ObjectId, catalog: &Catalog) -> Arc<Self> {
        let directory = self.directory(catalog);
        self.switch_to(directory.name(directory.owner(id, catalog)))
    }

    /// The same with a role as the current user.
    pub fn as_role(self: &Arc<Self>, role: ObjectId, catalog: &Catalog) -> Arc<Self> {
        self.switch_to(self.directory(catalog).name(role))
    }

    /// The role that the session has chosen, without the owner's privileges of views and functions.
    pub fn invoker(self: &Arc<Self>) -> Arc<Self> {
        match &self.identity.switched_from {
            Some(role) => self.derive(Identity::of([&self.identity.login, self.session_user(), role])),
            None => self.clone(),
        }
    }

    /// The same as [`Self::as_owner_of`] for the maintenance of an object.
    pub fn for_maintenance(self: &Arc<Self>, id: ObjectId, catalog: &Catalog) -> Arc<Self> {
        let owner = self.as_owner_of(id, catalog);
        if owner.user() == self.user() {
            owner
        } else {
            self.derive(Identity { is_restricted: true, ..owner.identity.clone() })
        }
    }

    /// Whether the session maintains an object of another role. That role's functions must leave nothing behind that the session would
    /// later run with its own rights, such as a deferred trigger, a search path or a prepared statement.
    pub fn is_restricted(&self) -> bool {
        self.identity.is_restricted
    }

    /// The authority for the body of a routine. None: that of the session.
    pub fn for_call(
        self: &Arc<Self>,
        routine: ObjectId,
        is_security_definer: bool,
        catalog: &Catalog,
    ) -> Option<Arc<Self>> {
        match &self.identity.defines_for {
            _ if is_security_definer => Some(self.as_owner_of(routine, catalog)),
            _ if self.cluster.login == Login::Internal => Some(self.switch_to(NOBODY.to_owned())),
            Some(role) => Some(self.switch_to(role.clone())),
            None => self.identity.is_switched().then(|| self.clone()),
        }
    }

    /// For a schema change. Its queries are stored and not run, so they need no privileges on relations and get no policies. The functions
    /// that it evaluates on the rows of `table` run as the table's owner.
    pub fn for_definitions(&self, table: Option<ObjectId>, catalog: &Catalog) -> Arc<Self> {
        let directory = self.directory(catalog);
        let role =
            table.map_or_else(|| self.user().to_owned(), |id| directory.name(directory.owner(id, catalog)));
        self.derive(Identity {
            is_restricted: self.is_restricted() || role != self.user(),
            defines_for: Some(role),
            ..self.identity.clone()
        })
    }

    /// Whether the binder checks relations and applies policies.
    pub fn runs_queries(&self) -> bool {
        self.identity.defines_for.is_none()
            && (self.cluster.login != Login::Internal || self.identity.is_switched())
    }

    /// `current_user`.
    pub fn user(&self) -> &str {
        &self.identity.current_user
    }

    /// `session_user`.
    pub fn session_user(&self) -> &str {
        &self.identity.session_user
    }

    /// Whether the session's credentials are still valid.
    pub fn is_signed_in(&self) -> bool {
        self.cluster.login != Login::SignedOut
    }

    /// Whether the cluster has no users.
    pub fn is_open(&self) -> bool {
        matches!(self.cluster.login, Login::Internal | Login::Open)
    }

    pub fn is_authenticated_as_superuser(&self) -> bool {
        self.is_open() || self.cluster.login == Login::Superuser
    }

    /// Whether the current user is the authenticated one, and a superuser. It needs no catalog, and passes every check.
    pub fn is_superuser(&self) -> bool {
        self.is_authenticated_as_superuser() && self.identity.current_user == self.identity.login
    }

    /// The cluster's users, without the pending changes of a transaction.
    pub fn roles(&self) -> &Roles {
        &self.cluster.roles
    }

    /// Whether a user, membership or key-value grant of the cluster began after a timestamp.
    pub fn has_grants_after(&self, at: u64) -> bool {
        self.cluster.history.as_ref().is_some_and(|history| history.latest > at)
    }

    pub fn directory(&self, catalog: &Catalog) -> Arc<Directory> {
        let (mut cached, login) = (lock(&self.cluster.directory), &self.identity.login);
        cached.take_if(|directory| !directory.is_for(login, catalog));
        let new = || {
            let present = || Arc::clone(&self.cluster.roles);
            let mut directory = Directory::new(present(), self.is_open(), login, catalog);
            directory.earlier = catalog.moment().map(|(at, then)| {
                let history = self.cluster.history.as_ref().filter(|history| history.latest > at);
                let roles = history.map_or_else(present, |history| Arc::new((history.roles_at)(at)));
                Arc::new(Directory::new(roles, self.is_open(), login, then))
            });
            Arc::new(directory)
        };
        cached.get_or_insert_with(new).clone()
    }

    /// The rights of the current user.
    pub fn rights(&self, catalog: &Catalog) -> Arc<Rights> {
        let mut cached = lock(&self.rights);
        cached.take_if(|(generation, rights)| {
            !Arc::ptr_eq(generation, &catalog.access.generation)
                || !rights.directory.is_for(&self.identity.login, catalog)
        });
        let new = || {
            let directory = self.directory(catalog);
            let rights = self.chosen_rights(&directory).unwrap_or_else(|| Rights::none(&directory));
            (catalog.access.generation.clone(), Arc::new(rights))
        };
        cached.get_or_insert_with(new).1.clone()
    }

    /// None if the role was dropped, or the session may no longer use it.
    fn chosen_rights(&self, directory: &Arc<Directory>) -> Option<Rights> {
        let Identity { login, session_user, current_user, .. } = &self.identity;
        let id = directory.named(current_user).ok()?.id;
        let is_member =
            || directory.named(login).is_ok_and(|login| directory.memberships(login.id, false).contains(&id));
        let may_choose = self.identity.is_switched()
            || self.is_authenticated_as_superuser()
            || session_user == login && is_member();
        let rights = (self.is_signed_in() && may_choose).then(|| Rights::of(id, directory))?;
        Some(if self.identity.is_switched() { rights } else { rights.chosen_by(session_user) })
    }
}
