//! Matches a publisher's table and its columns with local ones, by their names.

use super::batch::RowChange;
use std::collections::BTreeMap;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{
    Catalog, Deferral, Index, Name, Relation, ReplicaIdentity, Table, TriggerEvent,
};
use trandb_sql_expr::functions::text::quote_name;
use trandb_sql_planner::bind::ReplicatedRows;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::pgoutput::{self, Datum, Tuple};

pub(super) fn local_table(schema: &str, name: &str, catalog: &Catalog) -> Result<Arc<Table>> {
    let name = Name { schema: Some(schema.to_owned()), name: name.to_owned() };
    match catalog.relation(&name, &[])? {
        Relation::Table(table) if table.holds.is_none() => Ok(table),
        _ => Err(SqlError::new(
            state::WRONG_OBJECT_TYPE,
            format!("the logical replication target \"{name}\" is not a table"),
        )),
    }
}

pub(super) fn quoted_name(table: &Table, catalog: &Catalog) -> String {
    format!("{}.{}", quote_name(&catalog.schema_name(table.schema)), quote_name(&table.name))
}

fn unfit(table: &Table, reason: &str) -> SqlError {
    let message = format!("logical replication target relation \"{}\" {reason}", table.name);
    SqlError::new(state::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
}

/// The position of the column that takes the values of a publisher's column.
pub(super) fn local_place(table: &Table, name: &str) -> Result<usize> {
    let column = table.column_named(name).filter(|column| column.generated.is_none());
    column
        .and_then(|column| table.place(column.id))
        .ok_or_else(|| unfit(table, &format!("is missing replicated column \"{name}\"")))
}

/// How updates and deletes find their rows.
pub(super) enum Identity {
    /// By the publisher's columns at these positions, which have a unique index here.
    Key(Vec<usize>),
    /// By all columns.
    Full,
    Missing,
}

pub(super) struct Target {
    pub(super) table: Arc<Table>,
    pub(super) identity: Identity,
    /// The local position of each of the publisher's columns.
    places: Vec<usize>,
}

impl Target {
    pub(super) fn new(relation: &pgoutput::Relation, table: Arc<Table>) -> Result<Self> {
        let places: Vec<usize> =
            relation.columns.iter().map(|column| local_place(&table, &column.name)).collect::<Result<_>>()?;
        let is_full = relation.replica_identity == b'f';
        let sent = |id: u32| {
            let at = places.iter().position(|place| table.columns[*place].id == id)?;
            (is_full || relation.columns[at].key).then_some(at)
        };
        let key_of = |index: &Index| {
            index.columns.iter().map(|part| sent(part.column)).collect::<Option<Vec<usize>>>()
        };
        let is_identity = |index: &&Index| {
            index.deferral == Deferral::Never
                && (index.id == table.rows.id || table.replica_identity == ReplicaIdentity::Index(index.id))
        };

        let key = table.all_indexes().filter(is_identity).find_map(key_of);
        let identity = key.map_or(if is_full { Identity::Full } else { Identity::Missing }, Identity::Key);
        Ok(Self { table, identity, places })
    }

    fn key(&self, event: TriggerEvent) -> Result<Vec<usize>> {
        match &self.identity {
            _ if event == TriggerEvent::Insert => Ok(Vec::new()),
            Identity::Key(key) => Ok(key.clone()),
            Identity::Full => Ok((0..self.places.len()).collect()),
            Identity::Missing => Err(unfit(
                &self.table,
                "has no primary key or replica identity index within the publisher's replica identity",
            )),
        }
    }

    /// The statements of a step, in their order. Updates share one if they leave the same TOAST values unchanged.
    pub(super) fn statements(&self, step: &[RowChange]) -> Result<Vec<ReplicatedRows>> {
        let mut groups: BTreeMap<(u8, TriggerEvent, Vec<usize>), Vec<&RowChange>> = BTreeMap::new();
        for change in step {
            let all = 0..self.places.len();
            let group = match (&change.old, &change.new) {
                (_, None) => (0, TriggerEvent::Delete, Vec::new()),
                (Some(_), Some(new)) => {
                    (1, TriggerEvent::Update, all.filter(|at| new[*at] != Datum::Unchanged).collect())
                }
                (None, Some(_)) => (2, TriggerEvent::Insert, all.collect()),
            };
            groups.entry(group).or_default().push(change);
        }

        let mut statements = Vec::new();
        for ((_, event, assigned), changes) in groups {
            let key = self.key(event)?;
            let values = |change: &RowChange| -> Tuple {
                pick(change.old.as_ref(), &key).chain(pick(change.new.as_ref(), &assigned)).collect()
            };
            let rows = changes.into_iter().map(values).collect();
            let [key, assigned] = [key, assigned]
                .map(|sent| sent.into_iter().map(|at| self.places[at]).collect::<Vec<usize>>());
            statements.push(ReplicatedRows {
                event,
                key,
                is_key_unique: matches!(self.identity, Identity::Key(_)),
                assigned,
                rows,
            });
        }
        Ok(statements)
    }
}

fn pick<'a>(row: Option<&'a Tuple>, positions: &'a [usize]) -> impl Iterator<Item = Datum> + 'a {
    positions.iter().filter_map(move |at| row?.get(*at).cloned())
}
