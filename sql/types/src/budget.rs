//! Counts the work of a statement, so that a heavy one can be stopped anywhere, even within one call of a function.
//!
//! Code that can run long or allocate much calls `spend`. The unit is about one byte read or produced. After each million units the
//! statement's [`Watch`] decides whether it may go on. Light statements never get that far, so they run even on a node without free memory.
//!
//! The count belongs to a task ([`watched`]). Like the time zone, it is thread-local while the task is polled.

use crate::error::{Result, SqlError};
use std::cell::{Cell, RefCell};
use std::pin::Pin;
use std::sync::Arc;

/// The work of a small step, such as a call or a comparison.
pub const STEP: usize = 16;

/// The work between two checks of the watch.
const CHECK_AFTER: u64 = 1 << 20;

/// The work after which a statement should yield: a few milliseconds.
pub const TURN: usize = 4 << 20;

/// The node's view of a running statement.
pub trait Watch: Send + Sync {
    /// Decides whether the statement may continue.
    ///
    /// # Errors
    /// `57014` if it was cancelled or its time is up.
    fn check_cancelled(&self) -> Result<()>;

    /// Decides whether it may allocate this many more bytes.
    ///
    /// # Errors
    /// `53200` if the node lacks the memory.
    fn check_memory(&self, bytes: usize) -> Result<()>;
    /// Whether a cancellation wakes the statement's task and ends its wait for a lock.
    fn interrupts_waits(&self) -> bool {
        false
    }
    /// The statement has overrun its turn and cannot yield. The other tasks of its thread should move to another one.
    fn step_aside(&self);
}

struct Watching {
    watch: Arc<dyn Watch>,
    /// The count at the start of this poll.
    polled_at: u64,
    /// The work within this poll at which it steps aside next.
    aside_after: u64,
    /// A refusal is final, so it ends the statement even if a caller ignores it.
    refusal: Option<SqlError>,
}

thread_local! {
    /// The work so far, and the count at which the watch is asked next.
    static COUNT: Cell<(u64, u64)> = const { Cell::new((0, 0)) };
    static WATCHING: RefCell<Option<Watching>> = const { RefCell::new(None) };
}

/// A task's count and watch.
struct Account((u64, u64), Option<Watching>);

impl Account {
    fn swap_with_thread(&mut self) {
        self.0 = COUNT.replace(self.0);
        WATCHING.with_borrow_mut(|watching| std::mem::swap(watching, &mut self.1));
    }
}

/// Restores an account from the thread-local state, also after a panic.
struct AccountGuard<'a>(&'a mut Account);

impl Drop for AccountGuard<'_> {
    fn drop(&mut self) {
        self.0.swap_with_thread();
    }
}

/// Runs work under a watch, with a count of its own.
pub fn watched<F: Future + Unpin>(
    watch: Arc<dyn Watch>,
    mut work: F,
) -> impl Future<Output = F::Output> + Unpin {
    let watching = Watching { watch, polled_at: 0, aside_after: 0, refusal: None };
    let mut account = Account((0, CHECK_AFTER), Some(watching));
    std::future::poll_fn(move |context| {
        if let Account((spent, _), Some(watching)) = &mut account {
            (watching.polled_at, watching.aside_after) = (*spent, 2 * TURN as u64);
        }
        account.swap_with_thread();
        let _lent = AccountGuard(&mut account);
        Pin::new(&mut work).poll(context)
    })
}

/// Counts work.
///
/// # Errors
/// The errors of its [`Watch`].
#[inline]
pub fn spend(units: usize) -> Result<()> {
    count(units, 0)
}

/// Counts work that is about to allocate so many bytes.
///
/// # Errors
/// The errors of its [`Watch`].
#[inline]
pub fn reserve(bytes: usize) -> Result<()> {
    count(bytes, bytes)
}

/// Reports a refusal that came where no error could be returned.
///
/// # Errors
/// The errors of its [`Watch`].
#[inline]
pub fn check_refused() -> Result<()> {
    spend(0)
}

/// Asks the watch now whether the statement was cancelled or its time is up. For waits, which do no work.
///
/// # Errors
/// `57014`.
pub fn check_cancelled() -> Result<()> {
    WATCHING
        .with_borrow(|watching| watching.as_ref().map_or(Ok(()), |watching| watching.watch.check_cancelled()))
}

/// See [`Watch::interrupts_waits`].
pub fn interrupts_waits() -> bool {
    WATCHING
        .with_borrow(|watching| watching.as_ref().is_some_and(|watching| watching.watch.interrupts_waits()))
}

#[inline]
fn count(units: usize, bytes: usize) -> Result<()> {
    let (spent, due) = COUNT.get();
    let spent = spent.saturating_add(units as u64);
    COUNT.set((spent, due));
    if spent < due { Ok(()) } else { poll_watch(spent, bytes) }
}

#[cold]
fn poll_watch(spent: u64, bytes: usize) -> Result<()> {
    WATCHING.with_borrow_mut(|watching| {
        if let Some(Watching { watch, polled_at, aside_after, refusal }) = watching {
            *refusal = refusal
                .take()
                .or_else(|| watch.check_cancelled().and_then(|()| watch.check_memory(bytes)).err());
            if let Some(refusal) = refusal {
                return Err(refusal.clone());
            }
            if spent - *polled_at >= *aside_after {
                *aside_after = (spent - *polled_at).saturating_mul(2);
                watch.step_aside();
            }
        }
        COUNT.set((spent, spent.saturating_add(CHECK_AFTER)));
        Ok(())
    })
}

/// An amount of work that may be done from now on.
#[derive(Clone, Copy)]
pub struct Allowance(u64);

impl Allowance {
    #[inline]
    pub fn of(units: usize) -> Self {
        Self(COUNT.get().0.saturating_add(units as u64))
    }

    #[inline]
    pub fn is_left(self) -> bool {
        COUNT.get().0 <= self.0
    }
}

/// Yields to the other tasks of the thread.
pub async fn yield_now() {
    let mut has_yielded = false;
    std::future::poll_fn(|context| {
        if std::mem::replace(&mut has_yielded, true) {
            return std::task::Poll::Ready(());
        }
        context.waker().wake_by_ref();
        std::task::Poll::Pending
    })
    .await;
}
