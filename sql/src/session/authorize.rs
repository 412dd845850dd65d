//! Authorizes the statements that have no plan, before they change anything. The binder authorizes the others.

use super::{Answer, Session};
use crate::bind::object_name;
use crate::catalog::{Catalog, Name, Object, ObjectId, Relation, TEMPORARY};
use crate::error::{Result, SqlError, state};
use crate::functions::Environment;
use crate::parse::ast::{
    self, AlterTableAction, CopyKind, Ddl, DropObjects, ObjectKind, QualifiedName, Statement,
};
use crate::privileges::{Authority, Privileges, Rights};

use std::sync::Arc;

/// Whether any user may start a statement: it concerns only the session, or consists of queries.
fn is_unprivileged(statement: &Statement) -> bool {
    match statement {
        Statement::Copy(copy) => !matches!(copy.kind, CopyKind::FromStdin { .. }),
        Statement::Maintain { analyzes, .. } => !analyzes,
        Statement::Ddl(_) | Statement::Access(_) | Statement::Lock(_) | Statement::Unsupported(_) => false,
        Statement::Query(_)
        | Statement::Dml(_)
        | Statement::Transaction(_)
        | Statement::Set { .. }
        | Statement::Reset(_)
        | Statement::Show(_)
        | Statement::Discard(_)
        | Statement::Prepare { .. }
        | Statement::Execute { .. }
        | Statement::Deallocate(_)
        | Statement::Declare(_)
        | Statement::Fetch { .. }
        | Statement::Close(_)
        | Statement::Listen(_)
        | Statement::Unlisten(_)
        | Statement::Notify { .. }
        | Statement::Explain { .. } => true,
    }
}

/// The role that a statement makes an owner, unless that is the current user.
fn new_owner(statement: &Statement) -> Option<&String> {
    let name = match statement.as_ddl()? {
        Ddl::AlterTable(alter) => alter.actions.iter().rev().find_map(|action| match action {
            AlterTableAction::SetOwner(owner) => Some(&owner.name),
            _ => None,
        }),
        Ddl::CreateSchema { owner: Some(owner), .. }
        | Ddl::SetOwner { owner, .. }
        | Ddl::SetFunctionOwner { owner, .. } => Some(&owner.name),
        Ddl::CreateDatabase { options, .. } => {
            options.iter().rfind(|option| option.name == "owner")?.value.as_ref()
        }
        _ => None,
    };
    name.filter(|name| !super::roles::is_current_user(name))
}

impl Session {
    /// The user's privileges at this moment.
    pub fn authority(&self) -> Arc<Authority> {
        self.shared.database.authority()
    }

    /// Fails unless the user may run a statement. Returns an answer if nothing is left to run.
    pub(super) async fn authorize(&mut self, statement: &Statement) -> Result<Option<Answer>> {
        if is_unprivileged(statement) {
            return Ok(None);
        }

        let authority = self.authority();
        if !authority.rights().is_owner
            && let Some(answer) = Box::pin(self.authorize_ordinary_user(statement)).await?
        {
            return Ok(Some(answer));
        }
        if let Some(owner) = new_owner(statement) {
            self.check_new_owner(owner, &authority)?;
        }
        Ok(None)
    }

    /// Superusers own everything, so only one of them can be named as an owner. A dump may name others: it is restored with a warning.
    fn check_new_owner(&mut self, name: &str, authority: &Authority) -> Result<()> {
        let roles = authority.roles();
        let error = if !roles.has(name) {
            // These stand for the initial superuser in any PostgreSQL installation.
            if name == self.user || matches!(name, "postgres" | "pg_database_owner") {
                return Ok(());
            }
            super::roles::missing(name)
        } else if roles.users.is_empty() || Rights::of(name, roles).is_owner {
            return Ok(());
        } else {
            SqlError::unsupported(format!("an owner that is not a superuser, such as \"{name}\","))
                .hint("Superusers own all objects. Use GRANT to give privileges to other roles.")
        };

        // Every script of `pg_dump` begins by turning this off.
        let checks = self.settings.get("check_function_bodies").unwrap_or("on");
        if !["off", "false"].iter().any(|off| checks.eq_ignore_ascii_case(off)) {
            return Err(error);
        }
        self.notices.push(("WARNING", format!("the owner is unchanged: {}", error.fields().message)));
        Ok(())
    }

    async fn authorize_ordinary_user(&mut self, statement: &Statement) -> Result<Option<Answer>> {
        let environment = self.environment(self.catalog(true).await?);
        let Environment { authority, catalog, path, .. } = &environment;
        let require = |name: &QualifiedName, any_of| match catalog.relation(&object_name(name)?, path)? {
            Relation::System(_) => Ok(()),
            relation => authority.require(relation.id(), any_of, catalog),
        };

        match (statement, statement.as_ddl()) {
            (Statement::Copy(copy), _) if let CopyKind::FromStdin { table, .. } = &copy.kind => {
                require(table, Privileges::INSERT)?
            }
            (Statement::Lock(tables), _) => {
                tables.iter().try_for_each(|table| require(table, Privileges::SELECT))?
            }
            (Statement::Maintain { tables, .. }, _) => {
                return self.authorize_analyze(tables, &statement.command(), &environment);
            }
            (_, Some(Ddl::Truncate(truncate))) => authorize_truncate(truncate, &environment)?,
            (_, Some(Ddl::CreateTable(table) | Ddl::CreateTableAs(ast::CreateTableAs { table, .. }))) => {
                authorize_create(&table.name, table.is_temporary, &environment)?
            }
            (_, Some(Ddl::CreateView(view))) => {
                authorize_create(&view.name, view.is_temporary, &environment)?
            }
            (_, Some(Ddl::CreateSequence { name, .. } | Ddl::CreateEnum { name, .. })) => {
                return Err(denied_in_schema(&object_name(name)?, &environment));
            }
            (
                _,
                Some(
                    Ddl::CreateIndex(ast::CreateIndex { table: name, .. })
                    | Ddl::AlterTable(ast::AlterTable { name, .. })
                    | Ddl::Rename {
                        kind: ObjectKind::View | ObjectKind::MaterializedView | ObjectKind::Sequence,
                        name,
                        ..
                    },
                ),
            ) => {
                require_owner(catalog.relation(&object_name(name)?, path)?.id(), &environment)?;
            }
            (_, Some(Ddl::Drop(drop)))
                if matches!(drop.kind, ObjectKind::Table | ObjectKind::View | ObjectKind::Index) =>
            {
                return self.authorize_drop(drop, &environment);
            }
            (_, Some(Ddl::CreateDatabase { .. })) => {
                return Err(authority.refusal("permission denied to create database"));
            }
            (_, Some(Ddl::CreateSchema { .. })) => {
                return Err(
                    authority.refusal(format!("permission denied for database {}", catalog.database_name()))
                );
            }
            _ => return Err(authority.refusal(format!("must be superuser to run {}", statement.command()))),
        }
        Ok(None)
    }

    /// As in PostgreSQL, a table that the user may not analyze is skipped with a warning.
    fn authorize_analyze(
        &mut self,
        tables: &[QualifiedName],
        tag: &str,
        environment: &Environment,
    ) -> Result<Option<Answer>> {
        let Environment { authority, catalog, path, .. } = environment;
        if authority.rights().writes_everywhere() {
            return Ok(None);
        }
        let mut are_temporary = !tables.is_empty();
        for table in tables {
            are_temporary &= is_temporary(catalog.relation(&object_name(table)?, path)?.id(), catalog);
        }
        if are_temporary {
            return Ok(None);
        }
        let names: Vec<String> = tables.iter().map(|table| format!("\"{}\"", table.name())).collect();
        let skipped = if names.is_empty() { "all tables".to_owned() } else { names.join(", ") };
        self.notices.push(("WARNING", format!("skipping {skipped}: permission denied to analyze")));
        Ok(Some(Answer::Done(tag.to_owned())))
    }

    /// An ordinary user drops only temporary objects. A name that does not resolve is never passed on: by then it might.
    fn authorize_drop(&mut self, drop: &DropObjects, environment: &Environment) -> Result<Option<Answer>> {
        let DropObjects { kind: object_type, names, if_exists, .. } = drop;
        let Environment { catalog, path, .. } = environment;
        let mut missing = Vec::new();
        for name in names {
            let name = object_name(name)?;
            let mut schemas = catalog.schemas_of(&name, path).into_iter();
            let found = schemas.find_map(|schema| match object_type {
                ObjectKind::Index => catalog.index_named(schema, &name.name).map(|(table, _)| table.id),
                _ => catalog.named(schema, &name.name).map(Object::id),
            });
            match found {
                Some(id) => require_owner(id, environment)?,
                None => missing.push(name),
            }
        }

        let kind = object_type.keyword().to_lowercase();
        let absent = |name: &Name| format!("{kind} \"{name}\" does not exist");
        match missing.first() {
            None => Ok(None),
            Some(_) if *if_exists && missing.len() == names.len() => {
                let notice = |name| ("NOTICE", format!("{}, skipping", absent(name)));
                self.notices.extend(missing.iter().map(notice));
                Ok(Some(Answer::Done(format!("DROP {}", object_type.keyword()))))
            }
            Some(name) if *object_type == ObjectKind::Index => {
                Err(SqlError::new(state::UNDEFINED_OBJECT, absent(name)))
            }
            Some(name) => Err(SqlError::new(state::UNDEFINED_TABLE, absent(name))),
        }
    }

    /// Removes the values from a constraint violation unless the user may read the tables that they come from.
    pub(super) fn redacted(&self, error: SqlError) -> SqlError {
        if !error.state().starts_with("23") {
            return error;
        }
        let authority = self.authority();
        if authority.rights().is_owner {
            return error;
        }

        let catalog = match &self.open {
            Some(open) => open.catalog.clone(),
            None => self
                .temporary
                .with(self.shared.of_database(self.shared.copy().0.clone(), self.database.as_ref())),
        };
        let fields = error.fields();
        let mut involved = Vec::new();
        for table in catalog.tables().filter(|table| Some(&table.name) == fields.table.as_ref()) {
            let keys = table.foreign_keys.iter().filter(|key| Some(&key.name) == fields.constraint.as_ref());
            // The values of a missing parent are the child's own. Those of a referenced one are the parent's.
            let is_referenced = fields.message.starts_with("update or delete");
            involved.extend(keys.filter(|_| is_referenced).map(|key| key.to).chain([table.id]));
        }
        let may_read = |id: &ObjectId| authority.rights().on(*id, &catalog).contains(Privileges::SELECT);
        if !involved.is_empty() && involved.iter().all(may_read) { error } else { error.without_detail() }
    }
}

fn is_temporary(id: ObjectId, catalog: &Catalog) -> bool {
    catalog.object(id).is_some_and(Object::is_temporary)
}

fn require_owner(id: ObjectId, environment: &Environment) -> Result<()> {
    match environment.catalog.object(id) {
        Some(object) if object.is_temporary() => Ok(()),
        Some(object) => {
            let name = object.qualified_name().map(|(_, name)| name).unwrap_or_default();
            let message = format!("must be owner of {} {name}", object.kind());
            Err(environment.authority.refusal(message).table(name))
        }
        None => Err(environment.authority.refusal("permission denied for a system catalog")),
    }
}

fn authorize_create(name: &QualifiedName, is_temporary: bool, environment: &Environment) -> Result<()> {
    let name = object_name(name)?;
    let schema = name.schema.as_ref().and_then(|schema| environment.catalog.schema(schema));
    if is_temporary || schema == Some(TEMPORARY) { Ok(()) } else { Err(denied_in_schema(&name, environment)) }
}

fn denied_in_schema(name: &Name, environment: &Environment) -> SqlError {
    match environment.catalog.place(name, &environment.path) {
        Ok((schema, _)) => {
            let schema = environment.catalog.schema_name(schema);
            environment.authority.refusal(format!("permission denied for schema {schema}"))
        }
        Err(error) => error,
    }
}

/// Requires `TRUNCATE` on every table that would be emptied, and ownership of the sequences that would restart.
fn authorize_truncate(truncate: &ast::Truncate, environment: &Environment) -> Result<()> {
    let Environment { authority, catalog, path, .. } = environment;
    let mut tables = Vec::new();
    for name in &truncate.tables {
        tables.push(catalog.relation(&object_name(name)?, path)?.id());
    }

    let mut next = 0;
    while let Some(&id) = tables.get(next) {
        authority.require(id, Privileges::TRUNCATE, catalog)?;
        if truncate.cascade {
            for (child, _) in catalog.references_to(id) {
                if !tables.contains(&child.id) {
                    tables.push(child.id);
                }
            }
        }
        next += 1;
    }

    if truncate.restarts_identity {
        for object in catalog.objects() {
            if let Object::Sequence(sequence) = object
                && sequence.owner.is_some_and(|(table, _)| tables.contains(&table))
            {
                require_owner(sequence.id, environment)?;
            }
        }
    }
    Ok(())
}
