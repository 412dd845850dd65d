//! Authorizes a schema change by the objects that it names, before it locks anything or reads a row.
//!
//! A name that does not resolve is left to the statement. `settle.rs` checks afterwards what has really changed.

use crate::column_definition::serial;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{Catalog, Object, ObjectId, TEMPORARY};
use trandb_sql_catalog::privileges::{Authority, Privileges};
use trandb_sql_expr::functions::Environment;
use trandb_sql_planner::bind::Binder;
use trandb_sql_types::error::Result;
use trandb_sql_types::parse::ast::{
    AlterFunction, AlterTable, AlterTableAction, ColumnValue, CommentObject, Constraint, ConstraintKind,
    CreateTable, CreateTableAs, CreateTrigger, Ddl, FunctionOptions, ObjectKind, QualifiedName, Signature,
    StatisticsDdl,
};

/// Returns the authority for the statement's environment.
pub fn authorize(ddl: &Ddl, environment: &Environment) -> Result<Arc<Authority>> {
    let Environment { authority, catalog, .. } = environment;
    let check = Check { environment, authority, catalog };
    if !authority.owns_everything(catalog) {
        check.statement(ddl)?;
    }
    let maintained = match ddl {
        Ddl::CreateIndex(index) => check.find(ObjectKind::Table, &index.table)?,
        Ddl::AlterTable(AlterTable { kind, name, .. }) | Ddl::Reindex { kind, name } => {
            check.find(*kind, name)?
        }
        Ddl::Refresh { name, .. } | Ddl::Cluster { table: Some(name), .. } => {
            check.find(ObjectKind::Table, name)?
        }
        _ => None,
    };
    Ok(authority.for_definitions(maintained, catalog))
}

struct Check<'a> {
    environment: &'a Environment,
    authority: &'a Authority,
    catalog: &'a Catalog,
}

impl Check<'_> {
    /// It has no default arm, so a new kind of statement does not compile until it has a rule.
    fn statement(&self, ddl: &Ddl) -> Result<()> {
        match ddl {
            Ddl::CreateTable(table) | Ddl::CreateTableAs(CreateTableAs { table, .. }) => {
                self.create_table(table)
            }
            Ddl::CreateIndex(index) => self.owns(ObjectKind::Table, &index.table),
            Ddl::Statistics(StatisticsDdl::Create(create)) => self.owns(ObjectKind::Table, &create.table),
            // The statement checks the owner of the statistics object.
            Ddl::Statistics(_) => Ok(()),
            Ddl::CreateSequence { name, is_temporary, .. } => self.creates(name, *is_temporary),
            Ddl::CreateEnum { name, .. }
            | Ddl::CreateComposite { name, .. }
            | Ddl::CreateCollation { name, .. }
            | Ddl::CreateRange { name, .. } => self.creates(name, false),
            Ddl::CreateGraph { name, is_temporary, .. } => self.creates(name, *is_temporary),
            Ddl::AlterGraph { name, .. } => self.owns(ObjectKind::PropertyGraph, name),
            Ddl::RefreshCollation(name) => self.owns(ObjectKind::Collation, name),
            Ddl::CreateDomain(domain) => self.creates(&domain.name, false),
            Ddl::CreateAggregate(aggregate) => self.creates(&aggregate.name, false),
            Ddl::CreateFunction(function) => {
                self.creates(&function.name, false).and(self.function_options(&function.options))
            }
            Ddl::CreateSchema { .. } => self.authority.require_on_database(Privileges::CREATE, self.catalog),
            Ddl::Cluster { table, .. } => {
                table.iter().try_for_each(|table| self.owns(ObjectKind::Table, table))
            }
            Ddl::CreateTrigger(trigger) => self.create_trigger(trigger),
            Ddl::AlterTable(alter) => self.alter_table(alter),
            Ddl::AlterFunction { function, action, .. } => {
                self.routine(function)?
                    .map_or(Ok(()), |id| self.authority.require_owner(id, self.catalog))?;
                if let AlterFunction::Options(options) = action {
                    self.function_options(options)
                } else {
                    Ok(())
                }
            }
            Ddl::CreatePolicy(policy) | Ddl::AlterPolicy(policy) => {
                self.owns(ObjectKind::Table, &policy.table)
            }
            Ddl::RenameTrigger { table: name, .. }
            | Ddl::DropTrigger { table: name, .. }
            | Ddl::RenamePolicy { table: name, .. }
            | Ddl::DropPolicy { table: name, .. }
            | Ddl::AlterSequence { name, .. }
            | Ddl::Refresh { name, .. } => self.owns(ObjectKind::Table, name),
            Ddl::AlterDomain { name, .. }
            | Ddl::AlterComposite { name, .. }
            | Ddl::AlterEnum { name, .. } => self.owns(ObjectKind::Type, name),
            Ddl::SetSchema { kind, name, .. }
            | Ddl::Reindex { kind, name }
            | Ddl::Rename { kind, name, .. }
            | Ddl::SetOwner { kind, name, .. } => self.owns(*kind, name),
            Ddl::Drop(drop) if drop.kind == ObjectKind::Database => {
                drop.names.iter().try_for_each(|name| self.owns(drop.kind, name))
            }
            Ddl::Drop(drop) => drop.names.iter().try_for_each(|name| self.drops(self.find(drop.kind, name)?)),
            Ddl::DropFunctions { functions, .. } => {
                functions.iter().try_for_each(|function| self.drops(self.routine(function)?))
            }
            Ddl::Truncate(truncate) => {
                truncate.tables.iter().try_for_each(|table| self.has(table, Privileges::TRUNCATE))
            }
            Ddl::Comment { object, .. } => self.comment(object),
            // These check for themselves.
            Ddl::Publication(_) => Ok(()),
            Ddl::CreateDatabase { .. } | Ddl::AlterDatabase { .. } => Ok(()),
            // These read no rows, and are judged by their effect: a view may turn out to be temporary, and an extension to exist.
            Ddl::CreateView(_)
            | Ddl::CreateExtension { .. }
            | Ddl::UpdateExtension { .. }
            | Ddl::DropExtensions { .. } => Ok(()),
        }
    }

    /// Resolves a name. An index stands for its table.
    fn find(&self, kind: ObjectKind, name: &QualifiedName) -> Result<Option<ObjectId>> {
        let (name, catalog) = (self.catalog.object_name(name)?, self.catalog);
        Binder::new(self.environment, Vec::new()).require_schema(&name)?;
        let schemas = catalog.schemas_of(&name, &self.environment.path);
        let index = || {
            schemas
                .iter()
                .find_map(|schema| catalog.index_named(*schema, &name.name))
                .map(|(table, _)| table.id)
        };
        let object = |is_type: bool| {
            let mut all = schemas.iter().filter_map(|schema| catalog.named(*schema, &name.name));
            all.find(|object| matches!(object, Object::Type(_)) == is_type).map(Object::id)
        };
        Ok(match kind {
            ObjectKind::Database => None,
            ObjectKind::Schema => catalog.schema(&name.name),
            ObjectKind::Collation => catalog
                .collation_named(&name, &self.environment.path)
                .ok()
                .and_then(|found| catalog.object(found.id))
                .map(Object::id),
            ObjectKind::Index => index().or_else(|| object(false)),
            ObjectKind::Type | ObjectKind::Domain => object(true).or_else(|| object(false)),
            ObjectKind::Table
            | ObjectKind::View
            | ObjectKind::MaterializedView
            | ObjectKind::PropertyGraph
            | ObjectKind::Sequence => object(false).or_else(index),
        })
    }

    fn routine(&self, signature: &Signature) -> Result<Option<ObjectId>> {
        let binder = Binder::new(self.environment, Vec::new());
        binder.require_schema(&self.catalog.object_name(&signature.name)?)?;
        Ok(binder.find_routine(signature).ok().map(|routine| routine.id))
    }

    fn owns(&self, kind: ObjectKind, name: &QualifiedName) -> Result<()> {
        if kind == ObjectKind::Database
            && let Ok(key) = self.catalog.find_database(name.name())
            && !self.authority.rights(self.catalog).inherits(self.catalog.database_access(key).access.owner)
        {
            return Err(self.authority.refusal(format!("must be owner of database {}", name.name())));
        }
        self.find(kind, name)?.map_or(Ok(()), |id| self.authority.require_owner(id, self.catalog))
    }

    fn has(&self, relation: &QualifiedName, privilege: Privileges) -> Result<()> {
        self.find(ObjectKind::Table, relation)?
            .map_or(Ok(()), |id| self.authority.require(id, privilege, self.catalog))
    }

    /// The owner of a schema may drop everything in it.
    fn drops(&self, id: Option<ObjectId>) -> Result<()> {
        let Some(id) = id else { return Ok(()) };
        let schema = self.catalog.object(id).map_or(id, Object::schema);
        self.authority
            .require_owner(schema, self.catalog)
            .or_else(|_| self.authority.require_owner(id, self.catalog))
    }

    fn creates(&self, name: &QualifiedName, is_temporary: bool) -> Result<()> {
        match self.catalog.place(&self.catalog.object_name(name)?, &self.environment.path) {
            Ok((schema, _)) if !is_temporary && schema != TEMPORARY => {
                self.authority.require(schema, Privileges::CREATE, self.catalog)
            }
            _ => Ok(()),
        }
    }

    fn function_options(&self, options: &FunctionOptions) -> Result<()> {
        match options.is_leakproof {
            Some(true) => Err(self.authority.refusal("only superuser can define a leakproof function")),
            _ => Ok(()),
        }
    }

    fn create_table(&self, table: &CreateTable) -> Result<()> {
        self.creates(&table.name, table.is_temporary)?;
        // PostgreSQL adds keys and sequences by further statements, which look the new table up.
        let looks_up = |name: &QualifiedName| self.find(ObjectKind::Table, name).map(drop);
        let columns = || table.columns.iter().chain(&table.column_options);
        for constraint in columns().flat_map(|column| &column.constraints).chain(&table.constraints) {
            match &constraint.kind {
                ConstraintKind::Check(_) => {}
                ConstraintKind::ForeignKey(key) => {
                    looks_up(&table.name).and_then(|()| looks_up(&key.table))?
                }
                _ => looks_up(&table.name)?,
            }
        }
        if columns().any(|column| {
            serial(&column.ty).is_some() || matches!(column.value, Some(ColumnValue::Identity(_)))
        }) {
            looks_up(&table.name)?;
        }

        let mut parents = table.inherits.iter().chain(table.partition_of.iter().map(|(parent, _)| parent));
        parents.try_for_each(|parent| self.owns(ObjectKind::Table, parent))?;
        table.likes.iter().try_for_each(|like| self.has(&like.table, Privileges::SELECT))
    }

    fn create_trigger(&self, trigger: &CreateTrigger) -> Result<()> {
        trigger
            .referenced
            .iter()
            .chain([&trigger.table])
            .try_for_each(|table| self.has(table, Privileges::TRIGGER))
    }

    fn alter_table(&self, alter: &AlterTable) -> Result<()> {
        self.owns(alter.kind, &alter.name)?;
        alter.actions.iter().try_for_each(|action| match action {
            AlterTableAction::AttachPartition { name, .. } | AlterTableAction::Inherit(name) => {
                self.owns(alter.kind, name)
            }
            AlterTableAction::AddConstraint(constraint) => self.constraint(constraint),
            AlterTableAction::AddColumn { column, .. } => {
                column.constraints.iter().try_for_each(|constraint| self.constraint(constraint))
            }
            _ => Ok(()),
        })
    }

    /// Validating a foreign key reveals which keys the other table has.
    fn constraint(&self, constraint: &Constraint) -> Result<()> {
        let ConstraintKind::ForeignKey(key) = &constraint.kind else { return Ok(()) };
        let Some(table) = self.find(ObjectKind::Table, &key.table)?.and_then(|id| self.catalog.table(id))
        else {
            return Ok(());
        };
        let columns: Vec<u32> = match &key.columns[..] {
            [] => table.rows.column_ids(),
            names => names.iter().filter_map(|column| Some(table.column_named(&column.name)?.id)).collect(),
        };
        self.authority.require_columns(table.id, Privileges::REFERENCES, &columns, self.catalog)
    }

    fn comment(&self, object: &CommentObject) -> Result<()> {
        match object {
            CommentObject::Object(kind, name) => self.owns(*kind, name),
            CommentObject::Routine(_, function) => {
                self.routine(function)?.map_or(Ok(()), |id| self.authority.require_owner(id, self.catalog))
            }
            CommentObject::DomainConstraint { domain, .. } => self.owns(ObjectKind::Domain, domain),
            CommentObject::Trigger { table, .. }
            | CommentObject::Policy { table, .. }
            | CommentObject::Column { table, .. }
            | CommentObject::Constraint { table, .. } => self.owns(ObjectKind::Table, table),
            CommentObject::Extension(_) => {
                self.authority.require_on_database(Privileges::CREATE, self.catalog)
            }
            CommentObject::Role(_) if self.authority.rights(self.catalog).creates_roles => Ok(()),
            CommentObject::Role(_) => Err(self.authority.refusal("must have CREATEROLE privilege")),
        }
    }
}
