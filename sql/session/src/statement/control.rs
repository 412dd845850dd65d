//! Session control statements: transactions, settings and prepared statements.

use crate::access::roles::run_role_statement;
use crate::errors::{failed, inside_transaction_block};
use crate::statement_result::done;
use crate::temporary::Temporary;
use crate::{Open, Prepared, Receiver, Session, StatementResult, Status};
use std::collections::BTreeMap;
use std::sync::Arc;
use trandb_sql_catalog::store::{Begin, Isolation};
use trandb_sql_expr::eval::{Context, eval};
use trandb_sql_expr::functions::CastKind;
use trandb_sql_planner::bind::{Binder, Scope};
use trandb_sql_types::data_types::Modifier;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{self, Discard, IsolationLevel, Statement, Transaction, TransactionModes};
use trandb_sql_types::value::Value;

/// The isolation level and the read-only mode, if a statement specifies them.
type Modes = (Option<Isolation>, Option<bool>);

fn modes(modes: TransactionModes) -> Modes {
    let isolation = modes.isolation.map(|level| match level {
        IsolationLevel::ReadUncommitted => Isolation::ReadUncommitted,
        IsolationLevel::ReadCommitted => Isolation::ReadCommitted,
        IsolationLevel::RepeatableRead => Isolation::RepeatableRead,
        IsolationLevel::Serializable => Isolation::Serializable,
    });
    (isolation, modes.read_only)
}

fn is_on(value: &str) -> Option<bool> {
    ast::NamedOption { name: String::new(), value: Some(value.to_owned()) }.is_on()
}

/// `SET transaction_isolation` and `SET transaction_read_only` are other forms of `SET TRANSACTION`.
fn modes_of_setting(name: &str, value: &str) -> Option<Modes> {
    const LEVELS: [Isolation; 4] = [
        Isolation::ReadUncommitted,
        Isolation::ReadCommitted,
        Isolation::RepeatableRead,
        Isolation::Serializable,
    ];
    match name {
        "transaction_isolation" => {
            Some((Some(LEVELS.into_iter().find(|level| level.name().eq_ignore_ascii_case(value))?), None))
        }
        "transaction_read_only" => Some((None, Some(is_on(value)?))),
        _ => None,
    }
}

impl Session {
    /// Runs a session control statement. Returns `None` for any other statement.
    pub(crate) async fn control(
        &mut self,
        statement: &Statement,
        written: &Prepared,
    ) -> Option<Result<StatementResult>> {
        if let Some(answer) = run_role_statement(self, statement).await {
            return Some(answer);
        }
        Some(match statement {
            Statement::Transaction(Transaction::Begin(requested)) => self.start(*requested).await,
            Statement::Transaction(Transaction::Commit) => self.end_block(true).await,
            Statement::Transaction(Transaction::Rollback) => self.end_block(false).await,
            Statement::Transaction(Transaction::RollbackTo(name)) => {
                self.roll_back_to_named(&name.name).await
            }
            Statement::Transaction(Transaction::CommitAndChain) => Box::pin(self.chain(true)).await,
            Statement::Transaction(Transaction::RollbackAndChain) => Box::pin(self.chain(false)).await,
            _ if self.is_failed => return None,
            Statement::Transaction(Transaction::Savepoint(name)) => self.savepoint(&name.name).await,
            Statement::Transaction(Transaction::Release(name)) => self.release(&name.name).await,
            Statement::Transaction(Transaction::SetModes(requested)) => {
                self.set_deferrable(requested.deferrable);
                self.set_transaction(modes(*requested)).await
            }
            Statement::Transaction(Transaction::SetDefaultModes(requested)) => {
                self.set_default_modes(*requested)
            }
            Statement::Transaction(Transaction::SetSnapshot(identifier)) => {
                self.import_snapshot(identifier).await
            }
            Statement::Transaction(Transaction::SetConstraints { names, is_deferred }) => {
                Box::pin(self.set_constraints(names, *is_deferred)).await
            }
            Statement::Set { name, value: Some(ast::SetValue::Text(value)), .. }
                if let Some(modes) = modes_of_setting(name, value) =>
            {
                self.set_transaction(modes).await
            }
            Statement::Set { name, value: Some(ast::SetValue::Text(value)), .. }
                if name == "transaction_deferrable"
                    && let Some(is_on) = is_on(value) =>
            {
                self.set_deferrable(Some(is_on));
                self.set_transaction((None, None)).await
            }
            Statement::Set { name, value, is_local } => self.set_statement(name, value.as_ref(), *is_local),
            Statement::Show(name) => self.show(name),
            Statement::Reset(None) => {
                self.reset_settings();
                done("RESET")
            }
            Statement::Reset(Some(name)) => {
                self.change_setting(name, None, false).and_then(|()| done("RESET"))
            }
            Statement::Fetch { cursor, direction, returns_rows } => {
                Box::pin(self.fetch(&cursor.name, *direction, *returns_rows, None)).await
            }
            Statement::Close(cursor) => self.cursors.close(cursor.as_ref().map(|cursor| &*cursor.name)),
            Statement::Discard(what) => Box::pin(self.discard(*what)).await,
            Statement::Prepare { name, types, statement } => {
                Box::pin(self.prepare_named(&name.name, types, statement, written)).await
            }
            Statement::Deallocate(None) => {
                self.prepared.clear();
                done("DEALLOCATE ALL")
            }
            Statement::Deallocate(Some(name)) => {
                let found = self.statement(&name.name);
                self.close_statement(&name.name);
                found.and_then(|_| done("DEALLOCATE"))
            }
            Statement::Execute { name, args } => {
                Box::pin(self.execute_named(&name.name, args, false, None)).await
            }
            Statement::Listen(channel) => self.listen(Some(channel.name.clone()), true).await,
            Statement::Unlisten(channel) => {
                self.listen(channel.as_ref().map(|channel| channel.name.clone()), false).await
            }
            Statement::Notify { channel, payload } => {
                self.notify(vec![(channel.name.clone(), payload.clone())]).await.and_then(|()| done("NOTIFY"))
            }
            _ => return None,
        })
    }

    /// `COMMIT` or `ROLLBACK`. A failed transaction is rolled back by both.
    async fn end_block(&mut self, commits: bool) -> Result<StatementResult> {
        if self.status() == Status::Idle {
            self.notices.push(("WARNING", "there is no transaction in progress".to_owned()));
        }
        if commits && self.status() != Status::Failed {
            return self.commit().await.and_then(|()| done("COMMIT"));
        }
        // The session's next query must show the commits that its row counts have relied on. `ROLLBACK` succeeds even if that wait fails.
        if self.has_predecessors()
            && !self.is_failed
            && let Err(error) = Box::pin(self.await_predecessors()).await
        {
            let warning =
                format!("the row counts of this transaction relied on an unconfirmed commit: {error}");
            self.notices.push(("WARNING", warning));
        }
        self.roll_back().await;
        done("ROLLBACK")
    }

    /// Ends the transaction, and begins one with the same modes.
    async fn chain(&mut self, commits: bool) -> Result<StatementResult> {
        let Begin { isolation, read_only, is_deferrable, .. } =
            self.explicit(if commits { "COMMIT AND CHAIN" } else { "ROLLBACK AND CHAIN" })?.begin;
        let answer = self.end_block(commits).await?;
        // The commit has succeeded, so the next statement reports it if the new transaction cannot begin.
        if let Err(error) = self.begin(Some(isolation), Some(read_only), false, None).await {
            let begin = Begin { isolation, read_only, ..Begin::default() };
            let store = self.begin_store(begin).await?;
            self.adopt(store, begin, self.cached_catalog(), false);
            self.is_failed = true;
            self.notices.push(("WARNING", format!("the next transaction could not begin: {error}")));
        }
        self.set_deferrable(Some(is_deferrable));
        Ok(answer)
    }

    async fn discard(&mut self, what: Discard) -> Result<StatementResult> {
        let tag = match what {
            Discard::All => "DISCARD ALL",
            Discard::Temp => "DISCARD TEMP",
            Discard::Plans => return done("DISCARD PLANS"),
            Discard::Sequences => {
                self.discard_sequence_values();
                return done("DISCARD SEQUENCES");
            }
        };
        if self.open.is_some() {
            return Err(inside_transaction_block(tag));
        }
        self.temporary = Temporary::new(&self.account);
        if what == Discard::All {
            self.discard_sequence_values();
            self.prepared.clear();
            self.close_portals();
            self.cursors.by_name.clear();
            self.change_channels(vec![(None, false)]);
            self.locks.release_all().await;
            self.reset_settings();
            self.settings.reset_identity();
        }
        done(tag)
    }

    async fn start(&mut self, requested: TransactionModes) -> Result<StatementResult> {
        if self.is_failed {
            return Err(failed());
        }
        if self.status() != Status::Idle {
            self.notices.push(("WARNING", "there is already a transaction in progress".to_owned()));
        }
        let (isolation, read_only) = modes(requested);
        // Earlier statements of the same message become part of the block.
        match &mut self.open {
            Some(open) => {
                open.is_implicit = false;
                self.set_transaction((isolation, read_only)).await?;
            }
            None => self.begin(isolation, read_only, false, None).await?,
        }
        self.set_deferrable(requested.deferrable);
        done("BEGIN")
    }

    /// Changes the modes of the open transaction. Before its first query, this restarts it.
    async fn set_transaction(&mut self, (isolation, read_only): Modes) -> Result<StatementResult> {
        let Some(open) = &mut self.open else {
            self.notices
                .push(("WARNING", "SET TRANSACTION can only be used in transaction blocks".to_owned()));
            return done("SET");
        };
        let isolation = isolation.unwrap_or(open.begin.isolation);
        let read_only = read_only.unwrap_or(open.begin.read_only);
        let too_late = |what: &str| {
            Err(SqlError::new(state::ACTIVE_SQL_TRANSACTION, format!("{what} must be set before any query")))
        };
        if open.has_run || !open.savepoints.is_empty() {
            if isolation != open.begin.isolation {
                return too_late("the transaction isolation level");
            }
            if open.begin.read_only && !read_only {
                return too_late("transaction read-write mode");
            }
            open.begin.read_only = read_only;
        } else if (isolation, read_only) != (open.begin.isolation, open.begin.read_only) {
            let begin = Begin { isolation, read_only: read_only || open.begin.at.is_some(), ..open.begin };
            self.restart(begin, None).await?;
        }
        done("SET")
    }

    pub(crate) fn explicit(&mut self, what: &str) -> Result<&mut Open> {
        let open = self.open.as_deref_mut().filter(|open| !open.is_implicit);
        open.ok_or_else(|| {
            SqlError::new(
                state::NO_ACTIVE_SQL_TRANSACTION,
                format!("{what} can only be used in transaction blocks"),
            )
        })
    }

    fn set_deferrable(&mut self, requested: Option<bool>) {
        if let (Some(open), Some(requested)) = (&mut self.open, requested) {
            open.begin.is_deferrable = requested;
        }
    }

    fn set_default_modes(&mut self, requested: TransactionModes) -> Result<StatementResult> {
        let switch = |is_on| if is_on { "on" } else { "off" };
        let values = [
            ("isolation", modes(requested).0.map(Isolation::name)),
            ("read_only", requested.read_only.map(switch)),
            ("deferrable", requested.deferrable.map(switch)),
        ];
        for (mode, value) in values.into_iter().filter(|(_, value)| value.is_some()) {
            self.change_setting(&format!("default_transaction_{mode}"), value, false)?;
        }
        done("SET")
    }

    async fn prepare_named(
        &mut self,
        name: &str,
        types: &[ast::TypeName],
        statement: &Statement,
        written: &Prepared,
    ) -> Result<StatementResult> {
        let environment = self.environment(self.catalog(false).await?);
        let resolve = |ty| Binder::new(&environment, Vec::new()).data_type(ty);
        let declared = types.iter().map(resolve).collect::<Result<Vec<_>>>()?;
        let (types, modifiers): (Vec<_>, Vec<_>) = declared.into_iter().unzip();
        let mut prepared = self.prepare_statement(Some(statement.clone()), types).await?;
        let domain = |modifier: Modifier| if modifier.domain().is_some() { modifier } else { Modifier::NONE };
        prepared
            .domains
            .splice(..modifiers.len().min(prepared.domains.len()), modifiers.into_iter().map(domain));
        prepared.prepare_command = Some(written.full_text().into());
        self.add_statement(name.to_owned(), prepared)?;
        done("PREPARE")
    }

    pub(super) async fn execute_named(
        &mut self,
        name: &str,
        arguments: &[ast::Expr],
        is_autocommit: bool,
        receiver: Option<&mut dyn Receiver>,
    ) -> Result<StatementResult> {
        // The arguments are evaluated first.
        self.forget_arrival();
        let (prepared, values) = self.named(name, arguments).await?;
        let Some(statement) = &prepared.statement else { return Ok(StatementResult::Empty) };
        self.in_transaction(&prepared, statement, &values, is_autocommit, receiver).await
    }

    /// The prepared statement of this name, with the values of its parameters.
    pub(crate) async fn named(
        &self,
        name: &str,
        arguments: &[ast::Expr],
    ) -> Result<(Arc<Prepared>, Vec<Value>)> {
        let prepared = self.statement(name)?;
        if arguments.len() != prepared.params.len() {
            let message = format!("wrong number of parameters for prepared statement \"{name}\"");
            let detail =
                format!("Expected {} parameters but got {}.", prepared.params.len(), arguments.len());
            return Err(SqlError::new(state::SYNTAX_ERROR, message).detail(detail));
        }
        let environment = self.environment(self.catalog(false).await?);
        let binder = Binder::new(&environment, Vec::new());
        let mut values = Vec::with_capacity(arguments.len());
        for (at, (argument, ty)) in arguments.iter().zip(&prepared.params).enumerate() {
            let domain = prepared.domains.get(at).copied().unwrap_or(Modifier::NONE);
            let expr = binder.expr(argument, &Scope::default())?;
            let expr = binder.coerce(expr, *ty, domain, CastKind::Assignment)?;
            let context =
                Context { params: &[], outer: &[], slots: &BTreeMap::new(), environment: &environment };
            values.push(eval(&expr, &[], context)?);
        }
        Ok((prepared, values))
    }
}
