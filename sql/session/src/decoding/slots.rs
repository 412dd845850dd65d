//! Creates, uses and drops replication slots, for replication commands and SQL functions. None of this is transactional.

use super::command::{Command, PluginOption, SnapshotAction};
use super::decoder::Decoder;
use super::origins::check_table_copy;
use super::start::Consumer;
use crate::{Answer, Open, Session, Status, failed};
use futures_util::future::BoxFuture;
use std::collections::BTreeMap;
use std::sync::Arc;
use trandb_sql_catalog::catalog::{Object, ObjectId};
use trandb_sql_catalog::store::Snapshot;
use trandb_sql_exec::kv::lsn;
use trandb_sql_exec::kv::replication::{NewSlot, OwnedSlot, PLUGIN, Replication, is_table_copy};
use trandb_sql_planner::bind::Field;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::types::{Modifier, Type};
use trandb_sql_types::value::Value;
use trandb_sql_types::value::scalars::Lsn;

const INVALID_NAME: &str = "42602";
const NAME_BYTES_MAX: usize = 63;

/// The time between two attempts to drop an active slot.
const DROP_RETRY_MICROS: u64 = 200_000;

/// The slots that a session keeps until it ends: temporary ones, and those of table copies.
pub(crate) type KeptSlots = BTreeMap<String, Arc<dyn OwnedSlot>>;

/// The result of a replication command.
pub enum Reply {
    /// It is complete.
    Done(Box<Answer>),
    /// The caller streams the changes, and then calls [`Session::finish_slot`].
    Stream(Arc<dyn OwnedSlot>, Box<Decoder>),
}

fn check_name(name: &str) -> Result<()> {
    let is_valid = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'_';
    if (1..=NAME_BYTES_MAX).contains(&name.len()) && name.bytes().all(is_valid) {
        return Ok(());
    }
    Err(SqlError::new(INVALID_NAME, format!("invalid replication slot name \"{name:.64}\""))
        .hint("Use 1 to 63 lower case letters, digits and underscores."))
}

fn single_row(tag: &str, columns: [(&str, Value); 4]) -> Answer {
    let field = |(name, value): &(&str, Value)| {
        Field::new(*name, if value.as_int().is_some() { Type::Int4 } else { Type::Text }, Modifier::NONE)
    };
    let fields = columns.iter().map(field).collect();
    Answer::Rows {
        fields,
        rows: vec![columns.map(|(_, value)| value).to_vec()],
        tag: tag.to_owned(),
        names: None,
        taken: 0,
    }
}

fn lsn_text(position: u64) -> Value {
    Value::text(Lsn(lsn::end(position)).to_string())
}

impl Open {
    /// The keys of the databases that it has dropped.
    pub(crate) fn dropped_databases(&self) -> Vec<ObjectId> {
        let was_database = |id| matches!(self.written_by.object(id), Some(Object::Schema(schema)) if schema.name == "public");
        self.changed
            .iter()
            .copied()
            .filter(|id| was_database(*id) && self.catalog.object(*id).is_none())
            .collect()
    }
}

impl Session {
    pub(crate) fn replication(&self) -> Result<&dyn Replication> {
        self.shared
            .database
            .replication()
            .ok_or_else(|| SqlError::unsupported("logical replication in this database"))
    }

    /// Requires the `REPLICATION` attribute.
    ///
    /// # Errors
    /// `42501`.
    pub fn require_replication_role(&self) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            let (catalog, authority) = (self.committed_catalog(false).await?, self.authority());
            match authority.is_superuser() || authority.rights(&catalog).replicates {
                true => Ok(()),
                false => Err(authority
                    .refusal("must be superuser or have the REPLICATION attribute to use replication")),
            }
        })
    }

    /// A standby does not keep the boundaries of its primary's transactions.
    pub(super) async fn require_decoding(&self) -> Result<()> {
        self.require_replication_role().await?;
        match self.shared.database.is_in_recovery() {
            true => Err(SqlError::unsupported("logical decoding on a read-only cluster")),
            false => Ok(()),
        }
    }

    pub(super) async fn database_key(&self) -> Result<ObjectId> {
        let catalog = self.committed_catalog(false).await?;
        catalog.find_database(catalog.database_name())
    }

    /// Returns the position at which the slot starts.
    pub(super) async fn create_slot(
        &mut self,
        (name, plugin): (&str, &str),
        is_temporary: bool,
        copy_of: Option<String>,
    ) -> Result<u64> {
        self.require_decoding().await?;
        check_name(name)?;
        if plugin != PLUGIN {
            return Err(
                SqlError::unsupported(format!("the output plugin \"{plugin}\"")).hint("Use pgoutput.")
            );
        }
        if self.open.as_ref().is_some_and(Open::writes) {
            let message = "cannot create logical replication slot in transaction that has performed writes";
            return Err(SqlError::new(state::ACTIVE_SQL_TRANSACTION, message));
        }

        Box::pin(check_table_copy(name, self)).await?;

        // A commit that began before its table was published has logged nothing, so it must be in the slot's snapshot.
        if copy_of.is_none() && !self.committed_catalog(false).await?.publications().is_empty() {
            self.wait_for_writers().await?;
        }
        let new = NewSlot { database: self.database_key().await?, is_temporary, copy_of };
        let owned = self.replication()?.acquire_slot(name, self.connection, Some(new)).await?;
        self.shared.database.audit(&format!("CREATE_REPLICATION_SLOT {name}"), None);
        // The slot of a table copy stays active, so that it can be told from an abandoned one.
        if is_temporary || is_table_copy(name) {
            self.kept_slots.insert(name.to_owned(), owned.clone());
        } else {
            owned.release().await?;
        }
        Ok(owned.slot().progress.confirmed)
    }

    pub(super) async fn drop_slot(&mut self, name: &str, waits: bool) -> Result<()> {
        self.require_replication_role().await?;
        check_name(name)?;
        if let Some(owned) = self.kept_slots.remove(name) {
            owned.release().await?;
            if owned.slot().is_temporary {
                return Ok(());
            }
        }
        loop {
            match self.replication()?.drop_slot(name).await {
                Err(error) if waits && error.state() == state::OBJECT_IN_USE => self.check_cancelled()?,
                result => {
                    return result.map(|()| {
                        self.shared.database.audit(&format!("DROP_REPLICATION_SLOT {name}"), None)
                    });
                }
            }
            self.shared.database.sleep(DROP_RETRY_MICROS).await;
        }
    }

    pub(crate) async fn drop_slots_of(&self, databases: &[ObjectId]) -> Result<()> {
        let Some(replication) = self.shared.database.replication() else { return Ok(()) };
        for slot in replication.slots().await? {
            if databases.contains(&slot.database) {
                replication.drop_slot(&slot.name).await?;
            }
        }
        Ok(())
    }

    /// Takes a slot of the current database. [`Self::finish_slot`] must follow.
    pub(super) async fn use_slot(&self, name: &str) -> Result<Arc<dyn OwnedSlot>> {
        self.require_decoding().await?;
        check_name(name)?;
        if let Some(owned) = self.kept_slots.get(name) {
            return owned.save().await.map(|()| owned.clone());
        }

        let database = self.database_key().await?;
        let owned = self.replication()?.acquire_slot(name, self.connection, None).await?;
        if owned.slot().database != database {
            owned.release().await?;
            let message = format!("replication slot \"{name}\" was not created in this database");
            return Err(SqlError::new(state::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
        }
        Ok(owned)
    }

    /// Stores the progress of a slot, and releases it unless the session keeps it.
    ///
    /// # Errors
    /// `55000` with the reason if the slot has been invalidated.
    pub fn finish_slot<'a>(&'a self, owned: &'a dyn OwnedSlot) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let saved = owned.save().await;
            if !self.kept_slots.contains_key(&owned.slot().name) {
                // After a failure the lease expires instead. An error would discard changes that are already confirmed.
                drop(owned.release().await);
            }
            saved
        })
    }

    /// Runs a command of a replication connection.
    ///
    /// # Errors
    /// Those of the command.
    pub fn run_replication_command<'a>(
        &'a mut self,
        command: &'a Command,
        consumer: Consumer,
    ) -> BoxFuture<'a, Result<Reply>> {
        Box::pin(async move {
            let answer = match command {
                _ if self.is_failed => return Err(failed()),
                Command::IdentifySystem => self.identify_system().await?,
                Command::CreateSlot { name, is_temporary, plugin, snapshot } => {
                    self.create_slot_with_snapshot((name, plugin), *is_temporary, *snapshot).await?
                }
                Command::DropSlot { name, waits } => {
                    self.drop_slot(name, *waits).await?;
                    Answer::Done("DROP_REPLICATION_SLOT".to_owned())
                }
                Command::Start { slot, lsn, options } => {
                    return self.start_replication(slot, *lsn, options, consumer).await;
                }
            };
            Ok(Reply::Done(Box::new(answer)))
        })
    }

    async fn identify_system(&self) -> Result<Answer> {
        let position = self.replication()?.position().await?;
        let system = self.shared.database.system_identifier();
        let columns = [
            ("systemid", system.map_or(Value::Null, |id| Value::text(id.to_string()))),
            ("timeline", Value::Int(1)),
            ("xlogpos", lsn_text(position)),
            ("dbname", Value::text(self.database.as_deref().unwrap_or(trandb_sql_types::DATABASE))),
        ];
        Ok(single_row("IDENTIFY_SYSTEM", columns))
    }

    async fn create_slot_with_snapshot(
        &mut self,
        (name, plugin): (&str, &str),
        is_temporary: bool,
        action: SnapshotAction,
    ) -> Result<Answer> {
        let can_import = self.open.as_ref().is_some_and(|open| {
            !open.has_run && open.savepoints.is_empty() && open.begin.isolation.has_single_snapshot()
        });
        if action == SnapshotAction::Use && !can_import {
            let message = "SNAPSHOT 'use' must be the first command of a REPEATABLE READ transaction";
            return Err(SqlError::new(state::ACTIVE_SQL_TRANSACTION, message));
        }

        let position = self.create_slot((name, plugin), is_temporary, None).await?;
        let snapshot = Snapshot(position).to_string();
        if action == SnapshotAction::Use {
            self.import_snapshot(&snapshot).await?;
        }
        let columns = [
            ("slot_name", Value::text(name)),
            ("consistent_point", lsn_text(position)),
            (
                "snapshot_name",
                if action == SnapshotAction::Export { Value::text(snapshot) } else { Value::Null },
            ),
            ("output_plugin", Value::text(PLUGIN)),
        ];
        Ok(single_row("CREATE_REPLICATION_SLOT", columns))
    }

    async fn start_replication(
        &mut self,
        name: &str,
        start: u64,
        options: &[PluginOption],
        consumer: Consumer,
    ) -> Result<Reply> {
        if self.status() != Status::Idle {
            return Err(SqlError::new(
                state::ACTIVE_SQL_TRANSACTION,
                "START_REPLICATION cannot run inside a transaction block",
            ));
        }
        if self.settings.known().is_latin1 {
            return Err(SqlError::unsupported("logical replication with a client encoding other than UTF8"));
        }
        let owned = self.use_slot(name).await?;
        let (slot, start) = (owned.slot(), lsn::timestamp(start));
        let opened = async {
            self.check_start(&slot, start, consumer).await?;
            Decoder::open(self, name, start.max(slot.progress.confirmed), options).await
        };
        match opened.await {
            Ok(decoder) => Ok(Reply::Stream(owned, Box::new(decoder))),
            Err(error) => self.finish_slot(&*owned).await.and(Err(error)),
        }
    }
}
