//! The collations of columns and keys, and the collation version of a table.

use crate::Schema;
use crate::table::plain_column;
use trandb_sql_catalog::definitions::{
    Column, Index, KeyOrder, ObjectId, OperatorClass, PartitionStrategy, Table, TypeReference,
};
use trandb_sql_expr::functions::variables::Declared;
use trandb_sql_expr::plan::{Derivation, Expr};
use trandb_sql_planner::bind::{Binder, Field, computed};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::QualifiedName;
use trandb_sql_types::value::collation::{Collator, VERSION};

impl Schema<'_> {
    pub(crate) fn written_collation(
        &self,
        written: Option<&QualifiedName>,
        ty: Type,
    ) -> Result<Option<ObjectId>> {
        written.map_or(Ok(None), |name| Binder::new(self.environment, Vec::new()).collation_for(name, ty))
    }

    /// Returns a collation unless it is implied.
    pub(crate) fn stored_collation(
        &self,
        collation: Option<ObjectId>,
        implied: ObjectId,
    ) -> Option<ObjectId> {
        collation.filter(|id| *id != implied)
    }

    /// A base type or the type of an attribute, with its `COLLATE` clause.
    pub(crate) fn collated_type(
        &self,
        (ty, modifier): Declared,
        written: Option<&QualifiedName>,
    ) -> Result<TypeReference> {
        let collation = self.stored_collation(
            self.written_collation(written, ty)?,
            self.catalog.type_collation(ty, modifier),
        );
        Ok(TypeReference { collation, ..TypeReference::new((ty, modifier)) })
    }

    /// Gives a column a collation, or that of its type.
    pub(crate) fn set_collation(&self, column: &mut Column, collation: Option<ObjectId>) {
        let implied = self.catalog.type_collation(column.ty(), column.modifier());
        column.collation = collation.filter(|id| *id != implied);
        column.collator = self.catalog.collator(collation.unwrap_or(implied), column.ty());
    }

    /// The collation to store for a column that an expression computes.
    pub(crate) fn derived_collation(
        &self,
        subject: &str,
        (ty, modifier): Declared,
        derived: Derivation,
    ) -> Result<Option<ObjectId>> {
        if !ty.is_collatable() || derived.is_pending() {
            return Ok(None);
        }
        if derived.id() == 0 {
            let message = format!("no collation was derived for {subject} with collatable type {ty}");
            return Err(SqlError::new(state::INDETERMINATE_COLLATION, message)
                .hint("Use the COLLATE clause to set the collation explicitly."));
        }
        Ok(self.stored_collation(Some(derived.id()), self.catalog.type_collation(ty, modifier)))
    }

    /// A column for the results of a query.
    pub(crate) fn column_for(&self, name: &str, field: &Field) -> Result<Column> {
        let collation = self.derived_collation(
            &format!("column \"{name}\""),
            (field.ty, field.modifier),
            field.collation,
        )?;
        let mut column = plain_column(name.to_owned(), field.ty, field.modifier);
        self.set_collation(&mut column, collation);
        Ok(column)
    }

    /// Gives the hidden column of a key the collation of its expression.
    pub(crate) fn set_key_collation(&self, column: &mut Column, expr: &Expr) -> Result<()> {
        let collation =
            self.derived_collation("a key expression", (expr.ty, expr.modifier), expr.collation)?;
        self.set_collation(column, collation);
        Ok(())
    }

    /// Chooses the stored order of each key column. Only a B-tree with the default class needs more than the collation's equality.
    pub(crate) fn set_key_orders(&self, table: &Table, index: &mut Index) -> Result<()> {
        use OperatorClass::{CharPattern, TextPattern, VarcharPattern};

        for (position, key) in index.columns.iter_mut().enumerate() {
            let Some(column) = table.column(key.column) else { continue };
            key.collation.take_if(|_| !column.ty().is_collatable());
            let mut collator =
                key.collation.map_or(column.collator, |id| self.catalog.collator(id, column.ty()));

            let is_pattern =
                matches!(index.options.class(position), TextPattern | VarcharPattern | CharPattern);
            if is_pattern || !index.options.method.is_ordered() {
                collator = collator.and_then(Collator::for_equality);
            }
            if is_pattern && collator.is_some() {
                return Err(SqlError::unsupported(
                    "a nondeterministic collation with a pattern operator class",
                ));
            }
            key.order = if collator == column.collator {
                KeyOrder::Column
            } else {
                collator.map_or(KeyOrder::Bytes, KeyOrder::Collator)
            };
        }
        Ok(())
    }

    /// Records the version once a table depends on sort keys. Only a rewrite removes it.
    pub(crate) fn record_collation_version(&self, table: &mut Table) {
        if table.collation_version.is_some() {
            return;
        }
        let mut keys = std::iter::once(&table.rows).chain(&table.indexes).flat_map(|index| &index.columns);
        // A user-defined function may compare its arguments.
        let is_linguistic = self.catalog.database_locale().is_some()
            || table.columns.iter().any(|column| column.collator.is_some());
        let compares = |(_, expr): &(usize, Expr)| {
            expr.any(&mut |part| part.is_collated() || part.needs_database() && is_linguistic)
        };
        let depends = keys.any(|key| table.part(key).collator.is_some())
            || (0..table.partition_columns().len())
                .any(|position| table.partition_collator(position).is_some())
            || computed(table, self.environment).is_ok_and(|all| all.iter().any(compares));
        table.collation_version = depends.then(|| VERSION.to_owned());
    }

    /// Refuses the keys of the changed tables that could not follow their collations.
    pub fn check_collated_keys(&self) -> Result<()> {
        let mut changed = self.changed.iter().filter_map(|id| self.catalog.own_object(*id)?.as_table());
        changed
            .find_map(|table| self.unsupported_key(table))
            .map_or(Ok(()), |key| Err(SqlError::unsupported(key)))
    }

    fn unsupported_key(&self, table: &Table) -> Option<&'static str> {
        let binder = Binder::new(self.environment, Vec::new());
        let has_collated_fields = |id, is_ordered| {
            table.column(id).is_some_and(|column| binder.has_collated_fields(column, is_ordered))
        };

        let strategy = table.partition_key.as_ref().map(|key| key.strategy);
        for &id in table.partition_columns() {
            if has_collated_fields(id, strategy == Some(PartitionStrategy::Range)) {
                return Some("a partition key with collated fields");
            }
            if strategy == Some(PartitionStrategy::Hash) && table.equality_collator(id).is_some() {
                return Some("hash partitioning with a nondeterministic collation");
            }
        }

        let segments = table.compression().map_or(&[][..], |compression| &compression.segment_by);
        for key in table
            .all_indexes()
            .filter(|index| index.is_unique || index.is_constraint)
            .flat_map(|index| &index.columns)
        {
            if has_collated_fields(key.column, false) {
                return Some("a unique key on a composite type with a nondeterministic collation");
            }
            if table.partition_columns().contains(&key.column) && !table.has_column_equality(key) {
                return Some("a unique key with another collation than the partition key");
            }
            if segments.contains(&key.column)
                && table.part(key).collator.and_then(Collator::for_equality).is_some()
            {
                return Some("a unique key with a nondeterministic collation in compress_segmentby");
            }
        }
        None
    }
}
