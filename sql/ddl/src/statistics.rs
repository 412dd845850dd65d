//! `CREATE`, `ALTER` and `DROP STATISTICS`. These statements authorize themselves, because an object's owner need not own its table.

use super::Schema;
use super::cascade::Part;
use super::column_definition::refuse_set_functions;
use super::errors::{fail, place_of, wrong_object};
use super::names::Target;
use trandb_sql_catalog::definitions::{
    KeySet, Name, Object, ObjectId, StatisticsKind, StatisticsObject, TEMPORARY, Table,
};
use trandb_sql_catalog::privileges::{Privileges, Rights};
use trandb_sql_planner::bind::{Binder, Stored, of_row};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{
    AlterStatistics, CreateStatistics, Expr, Ident, QualifiedName, StatisticsDdl,
};

/// The columns and expressions of one object, as in PostgreSQL.
const KEYS_MAX: usize = KeySet::BITS as usize;

/// A higher target is lowered to this, as in PostgreSQL.
const TARGET_MAX: i64 = 10_000;

fn kinds_of(create: &CreateStatistics) -> Result<Vec<StatisticsKind>> {
    if create.keys.len() == 1 {
        return match create.kinds.is_empty() {
            true => Ok(Vec::new()),
            false => Err(SqlError::unsupported("a statistics kind for a single expression")),
        };
    }
    let mut kinds = StatisticsKind::ALL.to_vec();
    if let Some(unknown) =
        create.kinds.iter().find(|written| kinds.iter().all(|kind| kind.name() != written.name))
    {
        return fail(state::SYNTAX_ERROR, format!("unrecognized statistics kind \"{}\"", unknown.name));
    }
    kinds.retain(|kind| {
        create.kinds.is_empty() || create.kinds.iter().any(|written| written.name == kind.name())
    });
    Ok(kinds)
}

impl Schema<'_> {
    pub(super) async fn run_statistics(&mut self, statement: &StatisticsDdl) -> Result<()> {
        match statement {
            StatisticsDdl::Create(create) => self.create_statistics(create).await,
            StatisticsDdl::Alter { name, action } => self.alter_statistics(name, action).await,
            StatisticsDdl::Drop { names, if_exists } => {
                names.iter().try_for_each(|name| self.drop_statistics(name, *if_exists))
            }
        }
    }

    async fn create_statistics(&mut self, create: &CreateStatistics) -> Result<()> {
        let table_name = self.catalog.object_name(&create.table)?;
        let table = match self.find_target(&table_name)? {
            Some(Target::Relation(Object::Table(table))) => table,
            Some(_) => {
                return wrong_object(format!("cannot define statistics for relation \"{table_name}\""));
            }
            None => {
                return Err(self
                    .schema_error(&table_name)
                    .unwrap_or_else(|| SqlError::missing_relation(&table_name)));
            }
        };
        self.environment.authority.require_owner(table.id, &self.catalog)?;
        let (schema, name) = self.place(&self.catalog.object_name(&create.name)?, false)?;
        self.check_statistics_schema(&table, schema)?;
        if let Err(error) = self.check_statistics_name(schema, &name) {
            return self.skip_if(create.if_not_exists, error);
        }

        let ((columns, expressions), kinds) = (self.define_keys(&table, &create.keys)?, kinds_of(create)?);
        let id = self.next_id().await?;
        let owner = self.editor().stored_id("current_user").await?;
        let object = StatisticsObject { id, schema, name, owner, columns, expressions, kinds, target: None };
        self.check_statistics_keys(&table, &object)?;
        self.edit_table(table.id, |table| table.statistics_objects.push(object))
    }

    fn define_keys(&self, table: &Table, keys: &[Expr]) -> Result<(Vec<u32>, Vec<String>)> {
        if keys.len() > KEYS_MAX {
            return fail(
                state::TOO_MANY_COLUMNS,
                format!("cannot have more than {KEYS_MAX} columns in statistics"),
            );
        }
        let (mut columns, mut expressions) = (Vec::new(), Vec::new());
        for key in keys.iter().map(Expr::without_parens) {
            match key.as_name() {
                Some(name) => columns.push(table.columns[place_of(table, name)?].id),
                None => expressions.push(Stored::OfRow(table).define(&key.to_string(), self.environment)?),
            }
        }

        columns.sort_unstable();
        let repeats_expression =
            (0..expressions.len()).any(|at| expressions[..at].contains(&expressions[at]));
        if repeats_expression || columns.windows(2).any(|pair| pair[0] == pair[1]) {
            return fail(state::DUPLICATE_COLUMN, "duplicate column or expression in statistics definition");
        }
        if columns.len() < 2 && expressions.is_empty() {
            return fail(state::INVALID_OBJECT_DEFINITION, "extended statistics require at least 2 columns");
        }
        Ok((columns, expressions))
    }

    /// Checks that `ANALYZE` can compute and sort the keys.
    pub(super) fn check_statistics_keys(&self, table: &Table, object: &StatisticsObject) -> Result<()> {
        let mut types: Vec<_> =
            object.columns.iter().filter_map(|id| Some(table.column(*id)?.ty())).collect();
        for text in &object.expressions {
            let expr = of_row(table, text, None, self.environment)?;
            refuse_set_functions(&expr, "statistics expressions")?;
            if expr.any(&mut |part| part.subplan().is_some()) {
                return Err(SqlError::unsupported("a subquery in a statistics expression"));
            }
            types.push(expr.ty);
        }
        match types.into_iter().find(|ty| ty.check_ordering().is_err()) {
            Some(ty) => Err(SqlError::unsupported(format!("a statistics object on type {ty}"))),
            None => Ok(()),
        }
    }

    fn check_statistics_schema(&self, table: &Table, schema: ObjectId) -> Result<()> {
        match schema {
            TEMPORARY if table.schema == TEMPORARY => Ok(()),
            TEMPORARY => Err(SqlError::unsupported("a temporary statistics object on a permanent table")),
            _ => self.environment.authority.require(schema, Privileges::CREATE, &self.catalog),
        }
    }

    fn check_statistics_name(&self, schema: ObjectId, name: &str) -> Result<()> {
        match self.catalog.statistics_object_named(schema, name) {
            Some(_) => fail(state::DUPLICATE_OBJECT, format!("statistics object \"{name}\" already exists")),
            None => Ok(()),
        }
    }

    fn find_statistics(&self, name: &QualifiedName) -> Result<(Table, StatisticsObject)> {
        let name = self.catalog.object_name(name)?;
        Binder::new(self.environment, Vec::new()).require_schema(&name)?;
        let schemas = self.catalog.schemas_of(&name, &self.environment.path);
        match schemas.iter().find_map(|schema| self.catalog.statistics_object_named(*schema, &name.name)) {
            Some((table, object)) => Ok((table.clone(), object.clone())),
            None => fail(state::UNDEFINED_OBJECT, format!("statistics object \"{name}\" does not exist")),
        }
    }

    fn require_statistics_owner(&mut self, object: &StatisticsObject) -> Result<()> {
        let editor = self.editor();
        let is_owner = editor.rights().inherits(editor.directory().current_id(object.owner));
        editor.require(is_owner, &format!("must be owner of statistics object {}", object.name))
    }

    async fn alter_statistics(&mut self, name: &QualifiedName, action: &AlterStatistics) -> Result<()> {
        let (mut table, mut object) = self.find_statistics(name)?;
        self.require_statistics_owner(&object)?;
        match action {
            AlterStatistics::Rename(to) => {
                self.check_statistics_schema(&table, object.schema)?;
                self.check_statistics_name(object.schema, &to.name)?;
                object.name.clone_from(&to.name);
            }
            AlterStatistics::SetSchema(to) => {
                let (schema, _) =
                    self.place(&Name { schema: Some(to.name.clone()), name: object.name.clone() }, false)?;
                if std::mem::replace(&mut object.schema, schema) != schema {
                    self.check_statistics_schema(&table, schema)?;
                    self.check_statistics_name(schema, &object.name)?;
                }
            }
            AlterStatistics::SetOwner(owner) => self.set_statistics_owner(&mut object, owner).await?,
            AlterStatistics::SetTarget(target @ ..-1) => {
                return fail(
                    state::INVALID_PARAMETER_VALUE,
                    format!("statistics target {target} is too low"),
                );
            }
            AlterStatistics::SetTarget(target) => {
                if *target > TARGET_MAX {
                    self.editor().warn(&format!("lowering statistics target to {TARGET_MAX}"));
                }
                object.target = u32::try_from(TARGET_MAX.min(*target)).ok();
            }
            AlterStatistics::Comment(text) => {
                table.comments.retain(|(about, _)| *about != object.id);
                table
                    .comments
                    .extend(text.clone().filter(|text| !text.is_empty()).map(|text| (object.id, text)));
            }
        }
        table
            .statistics_objects
            .iter_mut()
            .filter(|old| old.id == object.id)
            .for_each(|old| old.clone_from(&object));
        self.put_table(table);
        Ok(())
    }

    async fn set_statistics_owner(&mut self, object: &mut StatisticsObject, owner: &Ident) -> Result<()> {
        let mut editor = self.editor();
        let owner = editor.new_owner(&owner.name).await?;
        if owner == object.owner {
            return Ok(());
        }
        let held = Rights::of(owner, &editor.directory()).on(object.schema, editor.catalog);
        if !editor.rights().owns_everything && !held.contains(Privileges::CREATE) {
            return Err(editor.environment.authority.denied(object.schema, editor.catalog));
        }
        object.owner = owner;
        Ok(())
    }

    fn drop_statistics(&mut self, name: &QualifiedName, if_exists: bool) -> Result<()> {
        let (table, object) = match self.find_statistics(name) {
            Ok(found) => found,
            Err(error) => {
                return self.skip_if(if_exists && error.state() != state::INSUFFICIENT_PRIVILEGE, error);
            }
        };
        if self.environment.authority.require_owner(object.schema, &self.catalog).is_err() {
            self.require_statistics_owner(&object)?;
        }
        self.edit_table(table.id, |table| table.remove_statistics_objects(|other| other.id == object.id))
    }

    /// Drops the objects that remain in a schema after its tables were dropped.
    pub(super) async fn drop_statistics_in(&mut self, schema: ObjectId, cascade: bool) -> Result<()> {
        let parts = (self.catalog.statistics_objects())
            .filter(|(_, object)| object.schema == schema)
            .map(|(table, object)| (table.id, Part::Statistics(object.id)))
            .collect();
        self.drop_parts(&format!("schema {}", self.catalog.schema_name(schema)), parts, cascade).await
    }

    /// Copies an object for `LIKE … INCLUDING STATISTICS`, and returns the OID of the copy.
    pub(super) async fn copy_statistics(
        &mut self,
        (source, old): (&Table, &StatisticsObject),
        table: &mut Table,
    ) -> Result<ObjectId> {
        let id = self.next_id().await?;
        let owner = self.editor().stored_id("current_user").await?;
        let mut names: Vec<&str> =
            old.columns.iter().filter_map(|id| Some(&*source.column(*id)?.name)).collect();
        let mut columns: Vec<u32> =
            names.iter().filter_map(|name| Some(table.column_named(name)?.id)).collect();
        columns.sort_unstable();

        names.extend(old.expressions.iter().map(|_| "expr"));
        let name = self.free_name_where(table.schema, &[&table.name, &names.join("_")], "stat", |name| {
            self.check_statistics_name(table.schema, name).is_ok()
                && table.statistics_objects.iter().all(|own| own.name != *name)
        });
        table.statistics_objects.push(StatisticsObject {
            id,
            schema: table.schema,
            name,
            owner,
            columns,
            target: None,
            ..old.clone()
        });
        Ok(id)
    }
}
