//! Switches a `COPY` into an empty table to bulk ingest once it is too large to buffer. That is how dumps are restored.
//!
//! The switch is a table rewrite, so it conflicts with concurrent writers of the table. It is therefore made only when the `COPY` is close to
//! failing without it, and only outside a transaction block, where no savepoint needs the buffered rows.

use super::Load;
use crate::errors::without_transaction;
use crate::schema::ddl::{Definition, run_ddl};
use crate::schema::table_locks::schema_changes::lock_own_changes;
use crate::schema::table_locks::turns::Turns;
use crate::{CopyIn, Session};
use bytes::Bytes;
use trandb_sql_catalog::definitions::{TEMPORARY, Table};
use trandb_sql_catalog::store::{Range, ReadMode};
use trandb_sql_types::error::Result;

/// A `COPY` with less input is never switched, and one with more always is.
const INPUT_BYTES: (u64, u64) = (8 << 20, 256 << 20);

/// In between, it is switched when the node has no memory for so many times its input.
const MEMORY_FACTOR: u64 = 8;

/// Before rows are written that more will follow. `bytes` is the size of their input.
pub(super) async fn plan_large_copy(session: &mut Session, copy: &mut CopyIn, bytes: usize) -> Result<()> {
    let open = session.open.as_mut().ok_or_else(without_transaction)?;
    let (database, keyspace) = (&session.shared.database, copy.change.table.rows.keyspace.clone());
    match copy.load {
        Load::Starting => {
            open.store.expect_bulk();
            // Queued triggers hold the old definition.
            let is_plain = copy.change.table.triggers.is_empty() && !copy.change.table.is_partitioned();
            let may_switch = open.is_implicit && copy.change.table.schema != TEMPORARY && is_plain;
            let mut is_empty = may_switch;
            for keyspace in
                [&keyspace].into_iter().chain(copy.change.table.batch_keyspace()).filter(|_| may_switch)
            {
                let (keyspace, read_mode) = (keyspace.clone(), ReadMode::Snapshot);
                let page = open
                    .store
                    .scan(Range { keyspace, start: Bytes::new(), end: None, limit: 1, read_mode })
                    .await?;
                is_empty &= page.entries.is_empty() && page.next.is_none();
            }
            copy.load = if is_empty { Load::Buffered(bytes as u64) } else { Load::Settled };
        }
        Load::Buffered(_) if open.store.has_ingested(&keyspace) => copy.load = Load::Settled,
        Load::Buffered(input)
            if input >= INPUT_BYTES.1
                || input >= INPUT_BYTES.0 && !database.has_memory_for(MEMORY_FACTOR * input) =>
        {
            copy.load = Load::Switched;
            switch_to_ingest(session, copy).await?;
        }
        Load::Buffered(input) => copy.load = Load::Buffered(input + bytes as u64),
        Load::Settled | Load::Switched => {}
    }
    Ok(())
}

/// After the last rows of a switched `COPY`: waits for the queries that still read the empty table.
pub(super) async fn finish_large_copy(session: &mut Session, copy: &CopyIn) -> Result<()> {
    if !matches!(copy.load, Load::Switched) {
        return Ok(());
    }
    session.transaction().ddl.turns = Some(Turns::new(session));
    let locked = Box::pin(lock_own_changes(session)).await;
    session.transaction().ddl.turns = None;
    locked
}

async fn switch_to_ingest(session: &mut Session, copy: &mut CopyIn) -> Result<()> {
    let before = copy.change.table.clone();
    run_ddl(session, Definition::Rewrite(&before)).await?;
    let Table { id, rows, indexes, .. } = &*before;
    for index in std::iter::once(rows).chain(indexes) {
        session.transaction().store.discard(&index.keyspace).await?;
    }
    let open = session.open.as_mut().ok_or_else(without_transaction)?;
    copy.change.table = open.catalog.table(*id).ok_or_else(without_transaction)?.clone();
    Ok(())
}
