//! Schema changes: the statements that create, alter and drop tables, indexes, views, sequences and schemas.
//! The main type is [`Schema`]. Read `statement.rs` first, which dispatches each statement to its module.
//!
//! They change the transaction's copy of the catalog, whose records the session writes at commit. Keyspaces are not transactional: new ones
//! are created before the commit and dropped on rollback, and old ones are dropped after the commit.

#![allow(missing_docs, reason = "only the other layers of the engine import this crate")]

pub mod access;
mod aggregate;
mod alter;
mod alter_column;
mod analyze;
mod cascade;
mod collation;
mod column;
mod column_definition;
mod column_types;
mod comment;
mod constraint;
pub mod continuous;
mod corrections;
mod database;
mod dependent_views;
mod drop;
mod errors;
mod extension;
mod foreign_keys;
mod function;
mod function_signature;
mod generated;
mod graph;
mod host;
pub mod hypertable;
mod identity;
mod index;
mod inherit;
mod keys;
mod like;
mod names;
mod oids;
mod overloads;
mod partition;
mod partition_bounds;
mod partition_indexes;
mod placement;
mod publication;
mod reference;
mod references;
mod renames;
mod restore;
mod rewrite;
mod sequence;
mod statement;
mod statistics;
mod storage;
mod subscription;
mod table;
mod trigger_definition;
mod triggers;
mod truncate;
mod types;
mod validation;
mod view;
mod writers;

pub use analyze::sample_table;
pub use corrections::may_be_invalid;
pub use database::template_of;
pub use dependent_views::{check_field_references, follow_relations};
pub use host::{SchemaHost, Transaction};
pub use index::{
    Backfill, Computed, ROWS_PER_BATCH, computed_columns, duplicate, duplicate_entry, fill_next,
    has_expressions, indexed_columns, limit_rows, new_index_keyspace, push_entries, rows_from, scan_indexed,
    write_entries,
};
pub use oids::OidAllocator;
pub use overloads::Overloads;
pub use renames::follow_renames;
pub use statement::Fill;
pub use subscription::SubscriptionChange;
pub use truncate::truncated_tables;
pub use writers::Writers;

use trandb_sql_catalog::definitions::{Catalog, Index, Name, Object, ObjectId, TEMPORARY, Table};
use trandb_sql_expr::functions::Environment;
use trandb_sql_planner::bind::Binder;
use trandb_sql_types::error::{Result, SqlError, state};

use futures_util::future::BoxFuture;
use std::collections::BTreeSet;
use std::sync::Arc;
use trandb_sql_catalog::store::{
    KeyspaceHome, KeyspaceName, Placement, PolicyOptions, REFERENCE_SUFFIX, temporary_keyspace,
};
use trandb_sql_exec::kv::Database;
use trandb_sql_exec::sequences::Sequences;
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::parse::ast::{LockMode, TypeName};

/// The key of the OID counter.
pub const NEXT_ID: &[u8] = b"next-id";

/// The length of an identifier.
const NAME_BYTES_MAX: usize = 63;

/// The keyspaces that a statement creates and drops.
#[derive(Debug, Default, Clone)]
pub struct Keyspaces {
    /// The created ones, which are dropped unless the transaction commits.
    pub made: Vec<String>,
    /// The ones to drop after the commit.
    pub dropped: Vec<String>,
}

impl Keyspaces {
    pub fn mark(&self) -> KeyspacesMark {
        KeyspacesMark { made: self.made.len(), dropped: self.dropped.len() }
    }

    /// Rolls back to a savepoint: keyspaces that were to be dropped since then are needed again, and those created since then are not.
    pub fn back_to(&mut self, then: KeyspacesMark) {
        self.dropped.truncate(then.dropped);
        self.dropped.extend_from_slice(&self.made[then.made..]);
    }

    /// Adds those of a later statement.
    pub fn append(&mut self, later: Self) {
        self.made.extend(later.made);
        self.dropped.extend(later.dropped);
    }
}

/// The lengths of the lists in [`Keyspaces`] at some moment.
#[derive(Debug, Clone, Copy)]
pub struct KeyspacesMark {
    pub made: usize,
    dropped: usize,
}

/// Applies schema changes within a transaction.
pub struct Schema<'a> {
    /// The transaction.
    pub store: Transaction<'a>,
    /// The cluster.
    pub database: &'a dyn Database,
    /// The node's sequences.
    pub sequences: &'a Sequences,
    /// The source of new OIDs.
    pub oids: Arc<OidAllocator>,
    /// The session.
    pub environment: &'a Environment,
    /// The catalog, with all changes so far.
    pub catalog: Catalog,
    /// The keyspaces to create and drop.
    pub keyspaces: Keyspaces,
    /// The notices for the client.
    pub notices: Vec<String>,
    /// How it coordinates with the writers of existing tables.
    pub writers: Writers,
    /// The tables that this transaction has created, in which no other transaction has rows.
    pub own: Vec<ObjectId>,
    /// The objects that were created, changed or dropped.
    pub changed: BTreeSet<ObjectId>,
}

/// The common prefix, up to a dot, of the names of a table's keyspaces. A grant on this name covers all of them.
pub fn keyspace_of_table(id: ObjectId) -> String {
    format!("sql-{id}")
}

/// The name of a table's keyspace with this number. The first one of an index has the index's number.
fn keyspace_name(table: &Table, number: ObjectId) -> String {
    let suffix = if table.is_reference() { REFERENCE_SUFFIX } else { "" };
    format!("{}.{number}{suffix}", keyspace_of_table(table.id))
}

impl Schema<'_> {
    /// Allocates the OID of a new object.
    async fn next_id(&self) -> Result<ObjectId> {
        self.oids.allocate(self.database).await
    }

    /// The schema of a new table or view, and its name.
    fn place(&self, name: &Name, is_temporary: bool) -> Result<(ObjectId, String)> {
        let schema = match &name.schema {
            Some(schema) => Some(self.catalog.schema(schema).ok_or_else(|| errors::missing_schema(schema))?),
            None => self
                .environment
                .path
                .iter()
                .find_map(|schema| self.catalog.schema(schema))
                .filter(|_| !is_temporary),
        };
        match (is_temporary, schema) {
            (_, Some(TEMPORARY)) | (true, None) => Ok((TEMPORARY, name.name.clone())),
            (true, _) => {
                let message = "cannot create temporary relation in non-temporary schema";
                Err(SqlError::new(state::INVALID_TABLE_DEFINITION, message))
            }
            (false, _) => self.catalog.place(name, &self.environment.path),
        }
    }

    fn data_type(&self, written: &TypeName) -> Result<(Type, Modifier)> {
        Binder::new(self.environment, Vec::new()).data_type(written)
    }

    /// Adds or replaces an object. Its new dependencies are recorded at the end of the statement.
    pub fn put(&mut self, object: Object) {
        let mut object = renames::normalized(&object, &self.catalog, self.environment);
        if self.catalog.has_routines() {
            object = overloads::with_function_ids(&object, &self.catalog, self.environment);
        }
        if let Object::Table(table) = &mut object {
            Arc::make_mut(table).prune_dependencies();
            self.record_collation_version(Arc::make_mut(table));
        }
        self.changed.insert(object.id());
        self.catalog.put(object);
    }

    fn table_copy(&self, id: ObjectId) -> Result<Table> {
        self.catalog.table(id).map(|table| Table::clone(table)).ok_or_else(|| SqlError::missing_relation(id))
    }

    fn put_table(&mut self, table: Table) {
        self.put(Object::Table(Arc::new(table)));
    }

    pub fn edit_table(&mut self, id: ObjectId, edit: impl FnOnce(&mut Table)) -> Result<()> {
        let mut table = self.table_copy(id)?;
        edit(&mut table);
        self.put_table(table);
        Ok(())
    }

    fn edit_index(&mut self, table: ObjectId, id: ObjectId, edit: impl FnOnce(&mut Index)) -> Result<()> {
        self.edit_table(table, |table| table.indexes_mut().find(|index| index.id == id).map_or((), edit))
    }

    /// Turns an error into a notice if the statement has `IF EXISTS` or `IF NOT EXISTS`.
    fn skip_if(&mut self, may_skip: bool, error: SqlError) -> Result<()> {
        if !may_skip {
            return Err(error);
        }
        self.notices.push(format!("{}, skipping", error.fields().message));
        Ok(())
    }

    fn placement(&self, table: &Table, keyspace: &str) -> Result<Placement> {
        if table.schema == TEMPORARY { Ok(Placement::default()) } else { self.database.placement(keyspace) }
    }

    fn remove(&mut self, id: ObjectId) {
        self.changed.insert(id);
        self.catalog.remove(id);
    }

    /// Creates a keyspace for the rows of a table, or for one of its indexes.
    async fn keyspace(&mut self, table: &Table, id: ObjectId, placement: Placement) -> Result<KeyspaceName> {
        if table.schema == TEMPORARY {
            return Ok(temporary_keyspace(id));
        }
        let name = keyspace_name(table, id);
        self.create_keyspace(&name, placement, &self.catalog.table_policy(table)).await?;
        self.keyspaces.made.push(name.clone());
        Ok(name.into())
    }

    /// Creates a keyspace beside those of the other tables. An ordered table is no guide, because it may have its own partitions.
    fn create_keyspace(
        &self,
        name: &str,
        placement: Placement,
        policy: &PolicyOptions,
    ) -> BoxFuture<'static, Result<()>> {
        let mut keyspaces = self.catalog.permanent_tables().map(|table| &*table.rows.keyspace);
        let neighbor =
            keyspaces.find(|keyspace| matches!(self.database.placement(keyspace), Ok(Placement::Column)));
        self.database.create_keyspace(
            name,
            placement,
            KeyspaceHome { database: self.catalog.placement_id(), neighbor, policy },
        )
    }

    /// Permits bulk ingest into a new keyspace, which only this transaction fills.
    async fn make_private(&mut self, table: &Table, keyspace: &KeyspaceName) -> Result<()> {
        if table.schema == TEMPORARY {
            Ok(())
        } else {
            self.store.add_new_keyspace(keyspace.clone());
            Ok(())
        }
    }

    /// Creates an empty keyspace with the placement of `old`, which is dropped after the commit.
    async fn replace_keyspace(&mut self, table: &Table, old: &str) -> Result<KeyspaceName> {
        self.replace_keyspace_with(table, old, self.placement(table, old)?).await
    }

    /// Like [`Self::replace_keyspace`], with any placement.
    async fn replace_keyspace_with(
        &mut self,
        table: &Table,
        old: &str,
        placement: Placement,
    ) -> Result<KeyspaceName> {
        self.exclude_writers(table, LockMode::AccessExclusive).await?;
        self.keyspaces.dropped.push(old.to_owned());

        let id = self.next_id().await?;
        let keyspace = self.keyspace(table, id, placement).await?;
        // A job may be filling an unfinished index.
        if !table.indexes.iter().any(|index| *index.keyspace == *old && index.is_building) {
            self.make_private(table, &keyspace).await?;
        }
        Ok(keyspace)
    }

    /// Generates an unused name from these parts.
    fn free_name(&self, schema: ObjectId, parts: &[&str], ending: &str, taken: &[String]) -> String {
        self.free_name_where(schema, parts, ending, |name| !taken.contains(name))
    }

    /// Generates an unused name that satisfies a condition.
    fn free_name_where(
        &self,
        schema: ObjectId,
        parts: &[&str],
        ending: &str,
        may_use: impl Fn(&String) -> bool,
    ) -> String {
        let (table, columns) = (parts[0], parts[1..].join("_"));
        let name = |number: usize| {
            let ending = if number == 0 { ending.to_owned() } else { format!("{ending}{number}") };
            // The longer part is shortened first.
            let room = NAME_BYTES_MAX - ending.len() - parts.len().min(2);
            let for_columns = columns.len().min((room / 2).max(room.saturating_sub(table.len())));
            let kept = [
                &table[..table.floor_char_boundary(room - for_columns)],
                &columns[..columns.floor_char_boundary(for_columns)],
            ];
            format!("{}_{ending}", kept[..parts.len().min(2)].join("_"))
        };
        let is_free = |name: &String| !self.catalog.is_taken(schema, name) && may_use(name);
        (0..).map(name).find(is_free).unwrap_or_else(|| unreachable!("there are more numbers than names"))
    }

    fn already_exists(&self, name: &str) -> SqlError {
        SqlError::new(state::DUPLICATE_TABLE, format!("relation \"{name}\" already exists"))
    }
}
