//! Tables that take their columns from elsewhere: `LIKE`, and typed tables.

use super::Schema;
use super::errors::{duplicate_constraint, fail, mismatch, wrong_object};
use super::table::plain_column;
use trandb_sql_catalog::definitions::{Check, Column, Object, ObjectId, Relation, Table};
use trandb_sql_catalog::store::Placement;
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{AlterTableAction, Like, LikeOption, QualifiedName, SequenceOption};

fn copy_comment(like: &Like, (source, old): (&Table, u32), (table, new): (&mut Table, u32)) {
    let comments = source
        .comments
        .iter()
        .filter(|(about, _)| *about == old && like.including.contains(&LikeOption::Comments));
    table.comments.extend(comments.map(|(_, text)| (new, text.clone())));
}

impl Schema<'_> {
    fn numbered<'c>(
        &self,
        columns: impl Iterator<Item = (&'c str, Type, Modifier, Option<ObjectId>)>,
    ) -> Vec<Column> {
        let mut all = Vec::new();
        for (id, (name, ty, modifier, collation)) in (1..).zip(columns) {
            let mut column = Column { id, ..plain_column(name.to_owned(), ty, modifier) };
            self.set_collation(&mut column, collation);
            all.push(column);
        }
        all
    }

    /// Returns the table that `LIKE` names. For a view or a composite type, it has only columns.
    pub(super) fn like_source(&self, like: &Like) -> Result<Table> {
        let name = self.catalog.object_name(&like.table)?;
        let columns = match self.catalog.find_relation(&name, &self.environment.path)? {
            Some(Relation::Table(table)) => return Ok(Table::clone(&table)),
            Some(Relation::Sequence(_)) => {
                return wrong_object(format!("relation \"{name}\" is invalid in LIKE clause"));
            }
            Some(Relation::System(table)) => self.numbered(
                table.declared_columns().map(|(name, ty, domain)| (name, ty, domain, table.collation(ty))),
            ),
            Some(Relation::View(view)) => {
                self.numbered((1..).zip(&view.columns).filter_map(|(number, (name, ty, modifier))| {
                    Some((&**name, self.catalog.type_of(*ty)?, Modifier(*modifier), view.collation(number)))
                }))
            }
            None => self.type_columns(&like.table).map_err(|_| SqlError::missing_relation(name))?.1,
        };
        Ok(Table { columns, ..Table::default() })
    }

    pub(super) async fn copy_like_columns(&mut self, table: &mut Table, like: &Like) -> Result<()> {
        let (source, has) = (self.like_source(like)?, |option| like.including.contains(&option));
        for old in source.visible_columns() {
            let mut column = old.copy_for(table);
            column.default.take_if(|_| !has(LikeOption::Defaults));
            column.generated.take_if(|_| !has(LikeOption::Generated));
            column.storage.take_if(|_| !has(LikeOption::Storage));
            column.compression.take_if(|_| !has(LikeOption::Compression));
            let place = self.declare_column(table, column)?;

            let mut column = table.columns[place].clone();
            if let Some(sequence) =
                self.identity_sequence(source.id, old).filter(|_| has(LikeOption::Identity))
            {
                let options = [
                    SequenceOption::Increment(sequence.increment),
                    SequenceOption::MinValue(Some(sequence.min)),
                    SequenceOption::MaxValue(Some(sequence.max)),
                    SequenceOption::Start(sequence.start),
                    SequenceOption::Cache(sequence.cache),
                    SequenceOption::Cycle(sequence.cycles),
                ];
                column.identity = old.identity;
                self.number(table, &mut column, &options).await?;
            }
            copy_comment(like, (&source, old.id), (table, column.id));
            table.columns[place] = column;
        }
        Ok(())
    }

    /// Copies checks and indexes. The new table has its primary key already.
    pub(super) async fn copy_like_constraints(&mut self, id: ObjectId, like: &Like) -> Result<()> {
        let (source, mut table) = (self.like_source(like)?, self.table_copy(id)?);
        for old in source.checks.iter().filter(|_| like.including.contains(&LikeOption::Constraints)) {
            let check = Check {
                id: self.next_id().await?,
                is_not_valid: false,
                is_only_inherited: false,
                ..old.clone()
            };
            match table.checks.iter_mut().find(|known| known.name == old.name) {
                Some(known) if known.is_only_inherited && known.expression == old.expression => {
                    known.is_only_inherited = false
                }
                Some(_) => return Err(duplicate_constraint(&table, &old.name)),
                None => {
                    copy_comment(like, (&source, old.id), (&mut table, check.id));
                    table.checks.push(check);
                }
            }
        }
        for old in source
            .indexes
            .iter()
            .filter(|index| !index.is_automatic && like.including.contains(&LikeOption::Indexes))
        {
            let index = self.copy_index(&source, old, &mut table).await?;
            copy_comment(like, (&source, old.id), (&mut table, index.id));
            self.add_filled_index(&mut table, index, Placement::Column).await?;
        }
        if like.including.contains(&LikeOption::Statistics) {
            for old in &source.statistics_objects {
                let copy = self.copy_statistics((&source, old), &mut table).await?;
                copy_comment(like, (&source, old.id), (&mut table, copy));
            }
        }
        self.put_table(table);
        Ok(())
    }

    /// Returns the OID and the attributes of a type from `CREATE TYPE … AS (…)`.
    fn type_columns(&self, name: &QualifiedName) -> Result<(ObjectId, Vec<Column>)> {
        let name = self.catalog.object_name(name)?;
        let Some(ty) = self.catalog.type_named(&name, &self.environment.path) else {
            return fail(state::UNDEFINED_OBJECT, format!("type \"{name}\" does not exist"));
        };
        let is_named = matches!(self.object_named(&name), Some(Object::Type(found)) if found.id == ty.oid());
        let Some(attributes) = ty.attributes().filter(|_| is_named) else {
            return wrong_object(format!("type {name} is not a composite type"));
        };
        Ok((
            ty.oid(),
            self.numbered(
                attributes.iter().map(|field| (&*field.name, field.ty, field.modifier, field.collation)),
            ),
        ))
    }

    /// `CREATE TABLE … OF`.
    pub(super) fn take_type_columns(&self, table: &mut Table, name: &QualifiedName) -> Result<()> {
        let (id, columns) = self.type_columns(name)?;
        (table.of_type, table.columns) = (Some(id), columns);
        Ok(())
    }

    /// Changes the attributes of a composite type, and with `cascade` the columns of its typed tables.
    pub(super) async fn alter_composite_with_tables(
        &mut self,
        name: &QualifiedName,
        actions: &[AlterTableAction],
        cascade: bool,
    ) -> Result<()> {
        self.alter_composite(name, actions).await?;
        let id = self.user_type_named(name)?.id;
        let users = self.catalog.object(id).map(|own| self.catalog.users_of(own)).unwrap_or_default();
        let tables = users.into_iter().filter_map(Object::as_table);
        for table in tables.filter(|table| table.of_type == Some(id)).cloned().collect::<Vec<_>>() {
            if !cascade {
                let message =
                    format!("cannot alter type \"{}\" because it is the type of a typed table", name.name());
                return fail(state::DEPENDENT_OBJECTS_STILL_EXIST, message);
            }
            self.alter_family(&table, actions, false).await?;
        }
        Ok(())
    }

    /// `ALTER TABLE … OF` and `NOT OF`.
    pub(super) fn set_table_type(&self, table: &mut Table, name: Option<&QualifiedName>) -> Result<()> {
        let Some(name) = name else {
            return table.of_type.take().map_or_else(
                || wrong_object(format!("\"{}\" is not a typed table", table.name)),
                |_| Ok(()),
            );
        };
        let (id, columns) = self.type_columns(name)?;
        if !table.parents.is_empty() {
            return wrong_object("typed tables cannot inherit");
        }
        let shape = |column: &Column| (column.name.clone(), column.type_id, column.modifier);
        if !table.visible_columns().map(shape).eq(columns.iter().map(shape)) {
            return mismatch(format!(
                "the columns of table \"{}\" do not match the attributes of type {name}",
                table.name
            ));
        }
        table.of_type = Some(id);
        Ok(())
    }
}
