//! Schema changes that publish or unpublish a table which their transaction has written.
//!
//! These checks apply while slots reconstruct changes from the committed rows, as before cluster version 12. That decoding sees only the
//! catalog of the commit.

use crate::Open;
use std::collections::BTreeSet;
use std::sync::Arc;
use trandb_sql_catalog::definitions::publications::{
    LatePublications, Membership, Operation, Publication, Publishing,
};
use trandb_sql_catalog::definitions::{Catalog, Object, ObjectId, Table};
use trandb_sql_catalog::row_version::RowVersion;
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::routines::transaction_id;
use trandb_sql_types::error::{Result, SqlError};

/// Whether a publication of a later catalog sends the same changed rows of a table as `old`, or these are of no use any more.
/// It may send more columns, as after `ADD COLUMN`.
fn keeps_publishing(
    old: Publishing<'_>,
    publication: &Publication,
    table: ObjectId,
    later: &Catalog,
) -> bool {
    if later.table(old.as_table.id).is_none() {
        return true;
    }
    let Some(new) = later.table(table).and_then(|table| later.publishing(publication, table)) else {
        return false;
    };

    let unrestricted = Membership::default();
    let [earlier, member] = [old, new].map(|publishing| publishing.membership.unwrap_or(&unrestricted));
    let keeps_rows = earlier.id == member.id
        || earlier.filter == member.filter
            && (member.columns.is_empty() || earlier.columns == member.columns);
    let operations = &old.publication.operations;
    keeps_rows
        && operations.is_subset(&publication.operations)
        && publication.operations.difference(operations).all(|added| *added == Operation::Truncate)
        && [table, new.as_table.id].contains(&old.as_table.id)
}

fn publications_of(table: &Arc<Table>, catalog: &Catalog) -> Vec<ObjectId> {
    let including = catalog.publications().iter().filter(|known| catalog.publishing(known, table).is_some());
    including.map(|known| known.id).collect()
}

/// How a table was published under the name that a statement gives to another publication. Consumers know only the name.
fn under_reused_name<'a>(
    new: &Publication,
    table: ObjectId,
    [committed, before]: [&'a Catalog; 2],
) -> Option<Publishing<'a>> {
    if before.publication(&new.name).is_ok_and(|known| known.id == new.id) {
        return None;
    }
    committed.publishing(committed.publication(&new.name).ok()?, committed.table(table)?)
}

/// Keeps the earlier writes to a table from the publications that a statement, such as `ATTACH PARTITION`, adds it to.
/// Returns the tables whose records it has changed.
pub(super) fn mark_late_publications(
    open: &Open,
    before: &Environment,
    later: &mut Catalog,
) -> Vec<ObjectId> {
    let mut marked = Vec::new();
    if !later.has_legacy_decoding() {
        return marked;
    }
    let xmin = RowVersion::inserted_by(transaction_id(before)).xmin();

    // Bulk loads, rewrites and truncations bypass the write buffer.
    let mut keyspaces = open.store.written_keyspaces();
    for table in open.changed.iter().filter_map(|id| before.catalog.table(*id)) {
        if open.store.has_ingested(&table.rows.keyspace)
            || table.storage_origin.rewritten_by == Some(xmin)
            || open.written_by.table(table.id).is_some_and(|old| old.rows.keyspace != table.rows.keyspace)
        {
            keyspaces.insert(table.rows.keyspace.clone());
        }
    }

    for old in before.catalog.tables_in(&keyspaces) {
        // A materialized view is a plain table while it is refreshed.
        let Some(new) = later.table(old.id).filter(|_| old.holds.is_none()) else { continue };
        let (mut earlier, mut added) = (publications_of(old, &before.catalog), publications_of(new, later));
        let catalogs: [&Catalog; 2] = [&open.written_by, &before.catalog];
        let successors =
            later.publications().iter().filter(|known| under_reused_name(known, old.id, catalogs).is_some());
        earlier.extend(successors.map(|known| known.id));
        added.retain(|id| !earlier.contains(id));
        if added.is_empty() {
            continue;
        }

        let known = new.late_publications().filter(|late| late.xmin == xmin);
        let mut publications = known.map(|late| late.publications.clone()).unwrap_or_default();
        publications.extend(added);
        let late = LatePublications { xmin, keyspace: new.rows.keyspace.to_string(), publications };
        let mut table = Table::clone(new);
        table.storage_origin.late_publications = Some(Box::new(late));
        later.put(Object::Table(Arc::new(table)));
        marked.push(old.id);
    }
    marked
}

/// Decoding finds a transaction's changes to a rewritten table by comparing it with its earlier state, which must have been published too.
pub(super) fn refuse_rewriting_newly_published(
    open: &Open,
    before: &Catalog,
    later: &Catalog,
    changed: &BTreeSet<ObjectId>,
) -> Result<()> {
    if !before.has_legacy_decoding() {
        return Ok(());
    }
    for id in changed {
        let [Some(committed), Some(old), Some(new)] =
            [&*open.written_by, before, later].map(|at| at.table(*id))
        else {
            continue;
        };
        // All rows of a truncated table are new. A materialized view is a plain table while it is refreshed.
        let is_truncated = committed.storage_origin.truncations != new.storage_origin.truncations;
        if old.rows.keyspace == new.rows.keyspace || is_truncated || committed.holds.is_some() {
            continue;
        }

        let earlier = publications_of(committed, &open.written_by);
        let was_published = |publication: &Publication| {
            earlier.contains(&publication.id)
                || open
                    .written_by
                    .publication(&publication.name)
                    .is_ok_and(|known| earlier.contains(&known.id))
        };
        let is_new = |known: &&Publication| before.publishing(known, old).is_some() && !was_published(known);
        if let Some(publication) = before.publications().iter().find(is_new) {
            return Err(SqlError::unsupported(format!(
                "rewriting table \"{}\" in the transaction that added it to publication \"{}\"",
                old.name, publication.name
            ))
            .hint("Rewrite the table first, or use separate transactions."));
        }
    }
    Ok(())
}

/// `TRUNCATE` discards the transaction's earlier writes. A subscriber that does not receive the `TRUNCATE` would need them.
pub(super) fn refuse_discarding_published_writes(open: &Open, truncated: &[ObjectId]) -> Result<()> {
    if !open.catalog.has_legacy_decoding() {
        return Ok(());
    }
    for table in truncated.iter().filter_map(|id| open.catalog.table(*id)) {
        let mut definitions = open.written_by.table(table.id).into_iter().chain([table]);
        if definitions.any(|known| open.store.has_written(&known.rows.keyspace))
            && let Some(publication) = open.catalog.publication_without_truncate(table, truncated)
        {
            return Err(SqlError::unsupported(format!(
                "truncating table \"{}\" after changing its rows",
                table.name
            ))
            .detail(format!(
                "Publication \"{}\" sends those changes, but not this TRUNCATE.",
                publication.name
            ))
            .hint("Use separate transactions."));
        }
    }
    Ok(())
}

/// Fails if a statement would change which of the transaction's earlier writes a publication sends.
/// `later` is the result of that statement, such as `DETACH PARTITION` or `ALTER PUBLICATION`.
pub(super) fn refuse_changing_published_writes(open: &Open, later: &Catalog) -> Result<()> {
    if !open.written_by.has_legacy_decoding() {
        return Ok(());
    }
    let (catalog, keyspaces) = (&open.catalog, open.store.written_keyspaces());
    let written = [catalog.tables_in(&keyspaces), open.written_by.tables_in(&keyspaces)].concat();
    let written = written.iter().filter_map(|table| catalog.table(table.id)).map(|table| (table, true));
    let truncated = open.changed.iter().filter_map(|id| catalog.table(*id)).filter(|table| {
        let committed = open.written_by.table(table.id);
        committed.is_some_and(|old| old.storage_origin.truncations != table.storage_origin.truncations)
    });

    for (table, has_rows) in written.chain(truncated.map(|table| (table, false))) {
        // A materialized view is a plain table while it is filled.
        if later.table(table.id).is_some_and(|table| table.holds.is_some()) {
            continue;
        }
        let sends_truncation = |publishing: Publishing<'_>| {
            publishing.as_table.id == table.id
                && publishing.publication.operations.contains(&Operation::Truncate)
        };
        let differs = |old: &Publishing<'_>, new: &Publication| {
            if has_rows || sends_truncation(*old) {
                return !keeps_publishing(*old, new, table.id, later);
            }
            later.table(table.id).and_then(|table| later.publishing(new, table)).is_some_and(sends_truncation)
        };
        let catalogs: [&Catalog; 2] = [&open.written_by, catalog];
        let changed = later.publications().iter().find_map(|new| {
            let same = catalog.publications().iter().find(|known| known.id == new.id);
            let same = same.and_then(|known| catalog.publishing(known, table));
            same.into_iter().chain(under_reused_name(new, table.id, catalogs)).find(|old| differs(old, new))
        });
        if let Some(old) = changed {
            return Err(SqlError::unsupported(format!(
                "this schema change after changing rows of table \"{}\"",
                table.name
            ))
            .detail(format!(
                "It would alter which of those changes publication \"{}\" sends.",
                old.publication.name
            ))
            .hint("Use separate transactions."));
        }
    }
    Ok(())
}
