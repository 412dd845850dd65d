//! The functions of [advisory locks](crate::locks), and those that report lock waits.

use super::Exec;
use crate::locks::{Level, Numbers, Scope, blocking_pids, key_mode};
use bytes::Bytes;
use std::sync::Arc;
use std::time::Duration;
use trandb_sql_catalog::store::{AdvisoryMode, CATALOG, LockMode, LockTarget, LockTimeout, ReadMode};
use trandb_sql_expr::plan::{LockFunction, LockWait};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Array, Value};

/// A request for an advisory lock.
struct Request {
    numbers: Numbers,
    scope: Scope,
    mode: AdvisoryMode,
    level: Level,
    /// The session holds the lock in shared mode. It must not queue behind sessions that wait for it.
    is_upgrade: bool,
}

impl Exec<'_> {
    /// Evaluates one of these functions. They are strict.
    ///
    /// # Errors
    /// See [`Exec::lock`].
    pub(super) async fn lock_function(&mut self, function: LockFunction, args: &[Value]) -> Result<Value> {
        if args.iter().any(Value::is_null) {
            return Ok(Value::Null);
        }
        if !matches!(function, LockFunction::TakeForTransaction(..)) {
            self.store.0.require_own_session()?;
        }
        let numbers: Numbers = args.iter().filter_map(Value::as_int).collect();
        let is_done = match function {
            LockFunction::Take(mode, wait) => self.take_advisory(numbers, mode, Level::Session, wait).await?,
            LockFunction::TakeForTransaction(mode, wait) => {
                self.take_advisory(numbers, mode, Level::Transaction, wait).await?
            }
            LockFunction::GiveBack(mode) => {
                let was_held = self.locks.give_back(&numbers, mode).await;
                if !was_held {
                    self.store.0.warn(format!("you don't own a lock of type {}", mode.name()));
                }
                was_held
            }
            LockFunction::GiveAllBack => {
                self.locks.release_all().await;
                true
            }
            LockFunction::NotificationQueueUsage => {
                return Ok(Value::Float(self.database.notification_queue_usage()));
            }
            LockFunction::BlockingPids | LockFunction::IsBlocked => {
                let pids = blocking_pids(numbers[0] as i32, &*self.database).await?;
                let pids: Vec<Value> = pids.into_iter().map(|pid| Value::Int(pid.into())).collect();
                match args.get(1) {
                    Some(Value::Array(wanted)) => pids.iter().any(|pid| wanted.elements.contains(pid)),
                    _ => return Ok(Value::Array(Arc::new(Array::of(pids)))),
                }
            }
        };
        Ok(if function.answers() { Value::Bool(is_done) } else { Value::text("") })
    }

    /// Returns whether the session has the lock.
    async fn take_advisory(
        &mut self,
        numbers: Numbers,
        mode: AdvisoryMode,
        level: Level,
        wait: LockWait,
    ) -> Result<bool> {
        self.check()?;
        let new_scope = self.advisory_scope()?;
        let held = self.locks.held(&numbers).await;
        let scope = held.map_or(new_scope, |(scope, _)| scope);
        let request = Request { numbers, scope, mode, level, is_upgrade: held.is_some() };
        if held.is_some_and(|(_, held)| held >= mode) {
            self.count_advisory(&request).await;
            return Ok(true);
        }

        self.locks.reserve(self.store.0.account()).await?;
        // As in PostgreSQL, a transaction's snapshot precedes the wait.
        if self.store.has_single_snapshot() {
            self.store.get(&CATALOG.into(), &scope.queue(&request.numbers), ReadMode::Snapshot).await?;
        }
        if self.try_advisory(&request).await? {
            return Ok(true);
        }
        if wait != LockWait::Wait {
            return Ok(false);
        }
        let waited = self.wait_for_advisory(&request).await;
        self.locks.withdraw(&request.numbers, scope).await;
        waited.map(|()| true)
    }

    fn advisory_scope(&self) -> Result<Scope> {
        let catalog = &self.environment.catalog;
        if catalog.database_name() == trandb_sql_types::DATABASE {
            return Ok(Scope::BuiltInDatabase);
        }
        let database = catalog.databases().into_iter().find(|(_, name)| name == catalog.database_name());
        database.map(|(id, _)| Scope::Database(id)).ok_or_else(|| {
            let message = format!("database \"{}\" does not exist", catalog.database_name());
            SqlError::new(state::INVALID_CATALOG_NAME, message)
        })
    }

    async fn count_advisory(&mut self, request: &Request) {
        self.locks.add(&request.numbers, request.scope, request.mode, request.level).await;
        if request.level == Level::Transaction {
            self.store.0.transaction_locks().note_advisory(&request.numbers, request.mode);
        }
    }

    /// Takes a lock unless that means waiting. A shared request fails if other sessions are waiting.
    async fn try_advisory(&mut self, request: &Request) -> Result<bool> {
        let Request { numbers, scope, mode, .. } = request;
        let queue = (*mode == AdvisoryMode::Shared).then(|| (scope.queue(numbers), LockMode::Share));
        let (has_queue, mut result) = (queue.is_some(), Ok(true));
        for key in queue.into_iter().chain([(scope.key(numbers), key_mode(*mode))]) {
            result = self.locks.try_key(&*self.database, &key, Duration::ZERO).await;
            if !matches!(result, Ok(true)) {
                break;
            }
        }

        let is_held = matches!(result, Ok(true));
        if is_held {
            self.count_advisory(request).await;
        }
        if has_queue || !is_held {
            self.locks.withdraw(numbers, *scope).await;
        }
        result
    }

    async fn wait_for_advisory(&mut self, request: &Request) -> Result<()> {
        let Request { numbers, scope, mode, .. } = request;
        let _waiting = self.locks.list.add(LockTarget::advisory(numbers, *mode), false);
        let mut timeout = LockTimeout::new(self.environment.settings.get("lock_timeout"));

        let queue = (scope.queue(numbers), LockMode::Update);
        if request.is_upgrade {
            self.locks.try_key(&*self.database, &queue, Duration::ZERO).await?;
        } else {
            match self.wait_for_key(&queue, &mut timeout).await {
                // Skipping the queue may resolve the deadlock. If not, it is found again.
                Err(error) if error.state() == state::DEADLOCK_DETECTED => {}
                result => result?,
            }
        }

        self.wait_for_key(&(scope.key(numbers), key_mode(*mode)), &mut timeout).await?;
        self.count_advisory(request).await;
        Ok(())
    }

    async fn wait_for_key(&mut self, key: &(Bytes, LockMode), timeout: &mut LockTimeout) -> Result<()> {
        while !self.locks.try_key(&*self.database, key, timeout.wait()?).await? {
            self.check()?;
        }
        self.check()
    }
}
