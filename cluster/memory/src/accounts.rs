//! The tree of memory accounts: node, user, session, and the [`Charge`] of each statement, cursor or other holder.
//!
//! No owner has a fixed share. Each may use a fraction of the memory that the others leave free, so the largest one reaches its limit
//! first, and a new one always gets some memory. A user's own limit applies in addition.
//!
//! | limit | a user's fraction of the node | a session's fraction of its user | beyond it |
//! |---|---|---|---|
//! | [`Account::spill_bytes`] | 15/16 of the smaller pool | 1/2 | holders that can spill to disk do so |
//! | [`Charge::resize`] | 15/16 of the pool | 15/16 | the holder fails |
//!
//! Checks and charges are not atomic together, so concurrent holders can exceed a limit by one step each.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

const UNLIMITED: usize = usize::MAX / 64;

/// A statement or transaction up to this size is never rejected because of other sessions' memory use.
const SMALL_WORK_BYTES: usize = 1 << 20;

/// The same for a session, which also never spills up to this size.
const SMALL_SESSION_BYTES: usize = 256 << 10;

/// A statement up to this size runs even if its user is at the limit, so that it can free memory.
const TINY_STATEMENT_BYTES: usize = 64 << 10;

/// Statements and transactions are counted in these steps, so that short ones touch no shared counter.
const STEP_BYTES: usize = 16 << 10;

/// The kind of object that holds memory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// A running statement: its sorts, hash tables and results in transit.
    Statement,
    /// The reads and writes of an open transaction.
    Transaction,
    /// Cursors and portals.
    Cursor,
    /// Temporary tables and their indexes.
    TemporaryTable,
    /// Prepared and cached statements.
    PreparedStatement,
    /// The values of settings.
    Settings,
}

const KINDS: [(Kind, &str); 6] = [
    (Kind::Statement, "statement"),
    (Kind::Transaction, "transaction"),
    (Kind::Cursor, "cursor"),
    (Kind::TemporaryTable, "temporary_table"),
    (Kind::PreparedStatement, "prepared_statement"),
    (Kind::Settings, "settings"),
];

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

struct Pool {
    bytes: AtomicUsize,
    bytes_max: AtomicUsize,
    spill_bytes: AtomicUsize,
}

struct User {
    pool: Arc<Pool>,
    bytes: AtomicUsize,
    bytes_max: AtomicUsize,
    name: Mutex<String>,
    sessions: Mutex<Vec<Weak<Session>>>,
}

struct Session {
    user: Arc<User>,
    pid: Option<i32>,
    bytes: AtomicUsize,
    kinds: [AtomicUsize; KINDS.len()],
}

/// The root of the tree.
pub struct Accounts {
    pool: Arc<Pool>,
    /// Each user's account for work outside of SQL sessions. It also holds the reference to the `User`.
    users: Mutex<BTreeMap<u64, Account>>,
    anonymous: Account,
}

/// The account of a session. Clones share it.
#[derive(Clone)]
pub struct Account(Arc<Session>);

/// The memory of one holder, until it is dropped.
#[derive(Debug)]
pub struct Charge {
    account: Account,
    kind: Kind,
    counted: usize,
}

/// The limit that a charge would exceed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Exhausted {
    /// The limit of the named user, in bytes.
    User(String, usize),
    /// The session's share of the node, in bytes.
    Share(usize),
}

/// The memory of one kind in one session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Owner {
    /// Empty while the cluster has no users.
    pub user: String,
    /// None for key-value transactions.
    pub pid: Option<i32>,
    /// The name of the [`Kind`].
    pub kind: &'static str,
    /// The size.
    pub bytes: usize,
}

impl Default for Accounts {
    /// Creates accounts without limits.
    fn default() -> Self {
        let (bytes_max, spill_bytes) = (AtomicUsize::new(UNLIMITED), AtomicUsize::new(UNLIMITED));
        let pool = Arc::new(Pool { bytes: AtomicUsize::new(0), bytes_max, spill_bytes });
        Self { anonymous: Account::of_new_user(&pool), pool, users: Mutex::default() }
    }
}

impl Accounts {
    /// Sets the limit for all clients together, and the smaller pool beyond which they spill.
    pub fn set_pool(&self, bytes_max: usize, spill_bytes: usize) {
        self.pool.bytes_max.store(bytes_max.min(UNLIMITED), Relaxed);
        self.pool.spill_bytes.store(spill_bytes.min(UNLIMITED), Relaxed);
    }

    /// The memory use of all clients.
    pub fn bytes(&self) -> usize {
        self.pool.bytes.load(Relaxed)
    }

    /// A user's account for work outside of SQL sessions. `describe` returns the name and limit of a user that has no account yet.
    pub fn of_user(
        &self,
        id: Option<u64>,
        describe: impl FnOnce(u64) -> Option<(String, Option<u64>)>,
    ) -> Account {
        let Some(id) = id else { return self.anonymous.clone() };
        let new = || {
            let account = Account::of_new_user(&self.pool);
            account.0.user.update(describe(id));
            account
        };
        lock(&self.users).entry(id).or_insert_with(new).clone()
    }

    /// Updates the names and limits of the users, and forgets those that have no session and no transaction.
    pub fn update_users(&self, describe: impl Fn(u64) -> Option<(String, Option<u64>)>) {
        let mut users = lock(&self.users);
        users.retain(|_, Account(own)| Arc::strong_count(own) > 1 || Arc::strong_count(&own.user) > 1);
        users.iter().for_each(|(id, account)| account.0.user.update(describe(*id)));
    }

    /// All owners, the largest first.
    pub fn owners(&self) -> Vec<Owner> {
        let (accounts, mut owners) = (Vec::from_iter(lock(&self.users).values().cloned()), Vec::new());
        for user in accounts.iter().chain([&self.anonymous]).map(|account| &account.0.user) {
            let name = lock(&user.name).clone();
            for session in lock(&user.sessions).iter().filter_map(Weak::upgrade) {
                let kinds =
                    KINDS.iter().zip(&session.kinds).map(|((_, kind), bytes)| (*kind, bytes.load(Relaxed)));
                let owner = |(kind, bytes)| Owner { user: name.clone(), pid: session.pid, kind, bytes };
                owners.extend(kinds.filter(|(_, bytes)| *bytes > 0).map(owner));
            }
        }
        owners.sort_by_key(|owner| std::cmp::Reverse(owner.bytes));
        owners
    }
}

impl User {
    /// A user that was dropped keeps its name and limit.
    fn update(&self, described: Option<(String, Option<u64>)>) {
        let Some((name, limit)) = described else { return };
        *lock(&self.name) = name;
        self.bytes_max.store(limit.map_or(UNLIMITED, |limit| limit.min(UNLIMITED as u64) as usize), Relaxed);
    }
}

impl Default for Account {
    /// Creates an unlimited account that belongs to no node.
    fn default() -> Self {
        Accounts::default().anonymous
    }
}

impl fmt::Debug for Account {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Account({:?})", self.0.pid)
    }
}

impl Account {
    fn of_new_user(pool: &Arc<Pool>) -> Self {
        let (bytes, name, sessions) = Default::default();
        let user = User { pool: pool.clone(), bytes, bytes_max: AtomicUsize::new(UNLIMITED), name, sessions };
        Self::new(&Arc::new(user), None)
    }

    fn new(user: &Arc<User>, pid: Option<i32>) -> Self {
        let (bytes, kinds) = Default::default();
        let session = Arc::new(Session { user: user.clone(), pid, bytes, kinds });
        let mut sessions = lock(&user.sessions);
        if sessions.len() == sessions.capacity() {
            sessions.retain(|other| other.strong_count() > 0);
        }
        sessions.push(Arc::downgrade(&session));
        Self(session)
    }

    /// The account of a new session of the same user.
    #[must_use]
    pub fn for_session(&self, pid: i32) -> Self {
        Self::new(&self.0.user, Some(pid))
    }

    /// An empty charge.
    pub fn charge(&self, kind: Kind) -> Charge {
        Charge { account: self.clone(), kind, counted: 0 }
    }

    /// The session's memory use.
    pub fn bytes(&self) -> usize {
        self.0.bytes.load(Relaxed)
    }

    /// The bytes of a pool, and of the user's limit, that the other sessions leave available.
    fn available(&self, pool: &AtomicUsize) -> (usize, usize) {
        let user = &self.0.user;
        let of_user = user.bytes.load(Relaxed);
        let (of_other_users, of_siblings) =
            (user.pool.bytes.load(Relaxed).saturating_sub(of_user), of_user.saturating_sub(self.bytes()));
        let user_share = pool.load(Relaxed).saturating_sub(of_other_users) / 16 * 15;
        (user_share.saturating_sub(of_siblings), user.bytes_max.load(Relaxed).saturating_sub(of_siblings))
    }

    /// The session size at which its holders should spill.
    pub fn spill_bytes(&self) -> usize {
        let (of_pool, of_limit) = self.available(&self.0.user.pool.spill_bytes);
        (of_pool.min(of_limit) / 2).max(SMALL_SESSION_BYTES)
    }
}

impl Charge {
    /// The account that it is charged to.
    pub fn account(&self) -> &Account {
        &self.account
    }

    /// The size at which this holder should spill, given the other holders of its session.
    pub fn spill_bytes(&self) -> usize {
        let others = self.account.bytes().saturating_sub(self.counted);
        self.account.spill_bytes().saturating_sub(others).max(SMALL_SESSION_BYTES)
    }

    #[inline]
    fn rounded(&self, bytes: usize) -> usize {
        let is_exact = match self.kind {
            Kind::Statement => false,
            Kind::Transaction => self.account.0.user.bytes_max.load(Relaxed) < UNLIMITED,
            _ => true,
        };
        if is_exact { bytes } else { bytes / STEP_BYTES * STEP_BYTES }
    }

    /// Records the holder's size without checking the limits.
    #[inline]
    pub fn set(&mut self, bytes: usize) {
        let bytes = self.rounded(bytes);
        if bytes == self.counted {
            return;
        }
        let (session, change) = (&*self.account.0, bytes.wrapping_sub(self.counted));
        let user = &session.user;
        for counter in [&session.kinds[self.kind as usize], &session.bytes, &user.bytes, &user.pool.bytes] {
            counter.fetch_add(change, Relaxed);
        }
        self.counted = bytes;
    }

    /// Checks that the holder may have this size.
    ///
    /// # Errors
    /// The limit that it would exceed.
    #[inline]
    pub fn check(&self, bytes: usize) -> Result<(), Exhausted> {
        let bytes = self.rounded(bytes);
        if bytes <= self.counted { Ok(()) } else { self.check_growth(bytes) }
    }

    fn check_growth(&self, bytes: usize) -> Result<(), Exhausted> {
        let user = &self.account.0.user;
        let total = self.account.bytes().saturating_sub(self.counted).saturating_add(bytes);
        let (of_pool, of_limit) = self.account.available(&user.pool.bytes_max);
        if total > of_limit && (self.kind != Kind::Statement || bytes > TINY_STATEMENT_BYTES) {
            return Err(Exhausted::User(lock(&user.name).clone(), user.bytes_max.load(Relaxed)));
        }
        let share = (of_pool / 16 * 15).max(SMALL_SESSION_BYTES);
        let is_small = matches!(self.kind, Kind::Statement | Kind::Transaction) && bytes <= SMALL_WORK_BYTES;
        if total > share && !is_small { Err(Exhausted::Share(share)) } else { Ok(()) }
    }

    /// Records the holder's size if the limits allow it.
    ///
    /// # Errors
    /// The limit that it would exceed. The charge is then unchanged.
    #[inline]
    pub fn resize(&mut self, bytes: usize) -> Result<(), Exhausted> {
        self.check(bytes).map(|()| self.set(bytes))
    }
}

impl Drop for Charge {
    #[inline]
    fn drop(&mut self) {
        self.set(0);
    }
}

impl fmt::Display for Exhausted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::User(name, bytes) => write!(f, "the user {name} is limited to {bytes} bytes on this node"),
            Self::Share(bytes) => {
                write!(f, "the session's share of the node's memory is {} KiB", bytes >> 10)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;

    fn user(accounts: &Accounts, id: u64, limit: Option<u64>) -> Account {
        accounts.of_user(Some(id), |id| Some((format!("u{id}"), limit)))
    }

    /// Grows a charge until it is refused.
    fn hoard(account: &Account) -> Charge {
        let mut charge = account.charge(Kind::PreparedStatement);
        while charge.resize(charge.counted + STEP_BYTES).is_ok() {}
        charge
    }

    #[test]
    fn a_user_with_many_sessions_leaves_memory_for_others() {
        let accounts = Accounts::default();
        accounts.set_pool(256 * MIB, 128 * MIB);
        let greedy = user(&accounts, 1, None);
        let hoards: Vec<Charge> = (0..20).map(|pid| hoard(&greedy.for_session(pid))).collect();
        assert!((240 * MIB..246 * MIB).contains(&accounts.bytes()), "{}", accounts.bytes());
        assert_eq!(greedy.for_session(20).charge(Kind::Statement).resize(MIB), Ok(()));

        let mut other = user(&accounts, 2, None).for_session(21).charge(Kind::Cursor);
        assert_eq!(other.resize(8 * MIB), Ok(()));
        assert_eq!(other.account().spill_bytes(), SMALL_SESSION_BYTES);
        drop(hoards);
        assert_eq!(other.account().spill_bytes(), 60 * MIB);
        let owner = Owner { user: "u2".into(), pid: Some(21), kind: "cursor", bytes: 8 * MIB };
        assert_eq!(accounts.owners(), [owner]);
    }

    #[test]
    fn a_limit_covers_all_sessions_and_kinds_of_its_user() {
        let accounts = Accounts::default();
        let own = user(&accounts, 1, Some(4 << 20));
        let (mut table, mut transaction) =
            (own.for_session(1).charge(Kind::TemporaryTable), own.charge(Kind::Transaction));
        assert_eq!(table.resize(3 * MIB), Ok(()));
        assert_eq!(transaction.resize(MIB + 1), Err(Exhausted::User("u1".into(), 4 * MIB)));
        assert_eq!(transaction.resize(MIB), Ok(()));
        assert_eq!(own.charge(Kind::Statement).resize(TINY_STATEMENT_BYTES), Ok(()));

        accounts.update_users(|_| Some(("renamed".into(), None)));
        assert_eq!(transaction.resize(9 * MIB), Ok(()));
        drop((own, table, transaction));
        accounts.update_users(|_| None);
        assert_eq!((accounts.bytes(), lock(&accounts.users).len()), (0, 0));
    }
}
