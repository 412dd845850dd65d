//! A table as the publications of one consumer present it, and its rows in their published form.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use trandb_sql_catalog::definitions::publications::{Operation, Publishing, refuse_compression};
use trandb_sql_catalog::definitions::{Catalog, Column, Index, ReplicaIdentity, Table};
use trandb_sql_expr::eval::{Context, eval};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::plan::Expr;
use trandb_sql_planner::bind::of_row;
use trandb_sql_session::shown;
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::pgoutput::{self, Datum, Message, OldTuple, Relation, Tuple};
use trandb_sql_types::value::{Value, to_binary};

/// Consumers know the types with lower OIDs.
const FIRST_ANNOUNCED_TYPE: u32 = 10_000;

/// The published tables of one version of the catalog, by keyspace.
pub(super) type PublishedTables = BTreeMap<u32, Arc<PublishedTable>>;

#[derive(Clone)]
pub(super) struct PublishedTable {
    /// The table that stores the rows. `relation` describes it, or an ancestor.
    pub(super) table: Arc<Table>,
    pub(super) keyspace: u32,
    pub(super) relation: Arc<Relation>,
    /// The description for updates and deletes. If no key identifies the old row, it has the identity `FULL`.
    pub(super) keyed_relation: Arc<Relation>,
    pub(super) types: Vec<Message>,
    /// The position in `table` of each published column.
    pub(super) places: Vec<usize>,
    /// If all its publications are among the table's late ones, the position of the first.
    pub(super) first_late_publication: Option<usize>,
    /// One of its publications is partial, so its writers log their changes.
    pub(super) is_logged: bool,
    /// The operations and the row filter of each publication.
    filters: Vec<(BTreeSet<Operation>, Option<Expr>)>,
    /// The numbers of the columns that filters, unique indexes and exclusion constraints read.
    examined: BTreeSet<u32>,
    environment: Arc<Environment>,
    is_binary: bool,
}

pub(super) fn unique_indexes(table: &Table) -> impl Iterator<Item = &Index> {
    table.indexes.iter().filter(|index| index.is_unique)
}

pub(super) fn exclusion_columns(table: &Table) -> impl Iterator<Item = u32> {
    table.indexes.iter().filter(|index| index.is_exclusion()).flat_map(Index::needs)
}

fn describe(table: &Table, columns: &[&Column], catalog: &Catalog) -> Relation {
    let (identity, is_full) = (table.identity_columns(), table.replica_identity == ReplicaIdentity::Full);
    let column = |column: &&Column| pgoutput::Column {
        key: is_full || identity.iter().any(|key| key.id == column.id),
        name: column.name.clone(),
        type_oid: column.declared_type_id(),
        type_modifier: column.modifier().typmod(),
    };
    Relation {
        oid: table.id,
        schema: catalog.schema_name(table.schema),
        name: table.name.clone(),
        replica_identity: table.replica_identity.letter() as u8,
        columns: columns.iter().map(column).collect(),
    }
}

/// A domain is announced with the name of its base type.
fn announce_type(column: &Column, catalog: &Catalog) -> Option<Message> {
    let oid = Some(column.declared_type_id()).filter(|oid| *oid >= FIRST_ANNOUNCED_TYPE)?;
    let ty = column.ty().element().unwrap_or(column.ty());
    let schema =
        ty.identity().map(|own| own.schema).or(ty.extension().map(|name| catalog.extension_schema(name)));
    let schema = schema.map(|schema| catalog.schema_name(schema)).unwrap_or_default();
    Some(Message::Type { oid, schema, name: column.ty().catalog_name() })
}

impl PublishedTable {
    /// `all` has an entry for each publication that includes the table, at least one.
    pub(super) fn new(
        (table, keyspace): (&Arc<Table>, u32),
        all: &[Publishing<'_>],
        environment: &Arc<Environment>,
        is_binary: bool,
    ) -> Result<Self> {
        refuse_compression(table)?;
        let catalog = &environment.catalog;
        let topmost =
            all.iter().min_by_key(|one| catalog.ancestors(one.as_table).len()).expect("it is published");
        let (as_table, columns) = (topmost.as_table, topmost.columns());
        let own_places = as_table.places_in(table);
        let own_place =
            |place: usize| own_places[place].expect("a partition has the columns of its ancestors");

        let mut filters = Vec::new();
        let mut examined: BTreeSet<u32> =
            unique_indexes(table).flat_map(Index::needs).chain(exclusion_columns(table)).collect();
        for one in all {
            let mut operations = one.publication.operations.clone();
            let mut filter = None;
            if one.as_table.id != as_table.id {
                // The filters of the topmost ancestor take precedence.
                let decisive = all.iter().filter(|other| other.as_table.id == as_table.id);
                decisive
                    .flat_map(|other| &other.publication.operations)
                    .for_each(|known| _ = operations.remove(known));
            } else if one.columns() != columns {
                let message = format!(
                    "table \"{}\" has different column lists in different publications",
                    as_table.name
                );
                return Err(SqlError::new(state::FEATURE_NOT_SUPPORTED, message));
            } else if let Some(text) = one.membership.and_then(|membership| membership.filter.as_ref()) {
                let bound = of_row(as_table, text, Some((Type::Bool, Modifier::NONE)), environment)?
                    .moved(&own_place);
                bound.columns(0, &mut |place| _ = examined.insert(table.columns[place].id));
                filter = Some(bound);
            }
            filters.push((operations, filter));
        }

        let relation = Arc::new(describe(as_table, &columns, catalog));
        let identity = as_table.identity_columns();
        let late_position = |one: &Publishing<'_>| {
            table.late_publications()?.publications.iter().position(|id| *id == one.publication.id)
        };
        let published = Self {
            table: table.clone(),
            keyspace,
            keyed_relation: relation.clone(),
            relation,
            types: columns.iter().filter_map(|column| announce_type(column, catalog)).collect(),
            places: columns.iter().filter_map(|column| as_table.place(column.id)).map(own_place).collect(),
            first_late_publication: all.iter().map(late_position).min().flatten(),
            is_logged: all.iter().any(|one| one.publication.is_partial()),
            filters,
            examined,
            environment: environment.clone(),
            is_binary,
        };
        let has_key = !identity.is_empty() && identity.iter().all(|key| columns.contains(key));
        Ok(if has_key { published } else { published.with_full_identity() })
    }

    /// A copy that publishes whole old rows.
    pub(super) fn with_full_identity(&self) -> Self {
        let mut relation = Relation { replica_identity: b'f', ..Relation::clone(&self.relation) };
        relation.columns.iter_mut().for_each(|column| column.key = true);
        Self { keyed_relation: Arc::new(relation), ..self.clone() }
    }

    pub(super) fn publishes(&self, operation: Operation) -> bool {
        self.filters.iter().any(|(operations, _)| operations.contains(&operation))
    }

    /// The positions of the published columns, or of those that identify an old row.
    pub(super) fn sent_places(&self, is_whole: bool) -> impl Iterator<Item = Option<usize>> {
        let columns = self.places.iter().zip(&self.keyed_relation.columns);
        columns.map(move |(place, column)| (is_whole || column.key).then_some(*place))
    }

    /// Whether decoding reads the column of this number.
    pub(super) fn reads(&self, column: u32, is_whole: bool) -> bool {
        self.examined.contains(&column)
            || self.sent_places(is_whole).flatten().any(|place| self.table.columns[place].id == column)
    }

    /// The published columns of a row, or those that identify an old one.
    pub(super) fn tuple(&self, row: &[Value], is_whole: bool) -> Result<Tuple> {
        let datum = |place: usize| self.datum(&row[place], self.table.columns[place].ty());
        self.sent_places(is_whole).map(|place| place.map_or(Ok(Datum::Null), datum)).collect()
    }

    pub(super) fn old_tuple(&self, tuple: Tuple) -> OldTuple {
        if self.keyed_relation.replica_identity == b'f' {
            OldTuple::Full(tuple)
        } else {
            OldTuple::Key(tuple)
        }
    }

    /// The old row of an update, unless the new one has the same key.
    pub(super) fn replaced(&self, old: Tuple, new: &Tuple) -> Option<OldTuple> {
        let mut columns = self.keyed_relation.columns.iter().zip(old.iter().zip(new));
        let is_needed = self.keyed_relation.replica_identity == b'f'
            || columns.any(|(column, (old, new))| column.key && old != new);
        is_needed.then(|| self.old_tuple(old))
    }

    pub(super) fn datum(&self, value: &Value, ty: Type) -> Result<Datum> {
        if value.is_null() {
            return Ok(Datum::Null);
        }
        if self.is_binary {
            let mut bytes = Vec::new();
            match to_binary(value, ty, &mut bytes) {
                Err(error) if error.state() == state::FEATURE_NOT_SUPPORTED => {}
                result => return result.map(|()| Datum::Binary(bytes.into())),
            }
        }
        Ok(Datum::Text(shown(value, ty, Some(&self.environment)).into()))
    }

    /// Whether an operation on a row is published.
    pub(super) fn matches(&self, operation: Operation, row: &[Value]) -> Result<bool> {
        let context =
            Context { params: &[], outer: &[], slots: &BTreeMap::new(), environment: &self.environment };
        for (_, filter) in self.filters.iter().filter(|(operations, _)| operations.contains(&operation)) {
            if filter
                .as_ref()
                .map_or(Ok(true), |filter| eval(filter, row, context).map(|value| value.is_true()))?
            {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
