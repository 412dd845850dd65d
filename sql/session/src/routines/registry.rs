//! The [native routines](crate::natives) of all crates, and the statements that the crates above this one run.

use crate::natives::Native;
use crate::{Session, StatementResult};
use futures_util::future::BoxFuture;
use std::sync::{Arc, OnceLock};
use trandb_sql_catalog::definitions::{ObjectId, Routine};
use trandb_sql_expr::functions::Environment;
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::parse::ast::SubscriptionStatement;

/// Runs `CREATE`, `ALTER` or `DROP SUBSCRIPTION`.
pub type RunSubscriptionStatement = for<'a> fn(
    &'a mut Session,
    &'a SubscriptionStatement,
    &'a Environment,
) -> BoxFuture<'a, Result<StatementResult>>;

/// The code that sessions call without being compiled with it.
pub struct Hooks {
    /// The routines of each feature. Their order determines their OIDs.
    pub natives: &'static [&'static [Native]],
    /// The statements about subscriptions.
    pub run_subscription_statement: RunSubscriptionStatement,
}

/// The hooks, and the declarations of their routines.
static REGISTERED: OnceLock<(&Hooks, Vec<Arc<Routine>>)> = OnceLock::new();

impl Hooks {
    /// Installs the hooks for the whole process, before its first session. Later calls have no effect.
    pub fn register(&'static self) {
        REGISTERED.get_or_init(|| {
            (self, self.numbered().map(|(id, native)| Arc::new(native.declaration(id))).collect())
        });
    }

    pub(crate) fn registered() -> Result<&'static Self> {
        REGISTERED.get().map(|(hooks, _)| *hooks).ok_or_else(|| SqlError::internal("no hooks are registered"))
    }

    fn numbered(&self) -> impl Iterator<Item = (ObjectId, &'static Native)> {
        Routine::NATIVE_IDS.zip(self.natives.iter().copied().flatten())
    }
}

/// The declarations for the binder.
pub(crate) fn declarations() -> &'static [Arc<Routine>] {
    REGISTERED.get().map_or(&[], |(_, declarations)| declarations)
}

/// None for a user-defined routine.
pub(super) fn native_of(routine: &Routine) -> Option<&'static Native> {
    let (hooks, _) = REGISTERED.get().filter(|_| routine.is_native())?;
    hooks.numbered().find(|(id, _)| *id == routine.id).map(|(_, native)| native)
}
