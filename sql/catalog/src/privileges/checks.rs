//! Checks that fail with `42501`.

use super::{Authority, Privileges};
use crate::definitions::{AclKind, Catalog, Name, Object, ObjectId, Sequence, SequenceFunction, Table};
use std::sync::Arc;
use trandb_sql_types::error::{Result, SqlError, state};

impl Authority {
    /// Requires at least one of these privileges on an object.
    pub fn require(&self, id: ObjectId, any_of: Privileges, catalog: &Catalog) -> Result<()> {
        let is_allowed = self.is_superuser() || self.rights(catalog).on(id, catalog).intersects(any_of);
        if is_allowed { Ok(()) } else { Err(self.denied(id, catalog)) }
    }

    /// Requires a privilege on a relation, or on all of these columns. No columns stand for any one.
    pub fn require_columns(
        &self,
        id: ObjectId,
        privilege: Privileges,
        columns: &[u32],
        catalog: &Catalog,
    ) -> Result<()> {
        let is_allowed =
            self.is_superuser() || self.rights(catalog).has_columns(id, privilege, columns, catalog);
        if is_allowed { Ok(()) } else { Err(self.denied(id, catalog)) }
    }

    pub fn require_owner(&self, id: ObjectId, catalog: &Catalog) -> Result<()> {
        let is_allowed = self.is_superuser() || self.rights(catalog).owns(id, catalog);
        if is_allowed { Ok(()) } else { Err(self.refusal_about("must be owner of", id, catalog)) }
    }

    /// Requires a privilege on the current database.
    pub fn require_on_database(&self, privilege: Privileges, catalog: &Catalog) -> Result<()> {
        if self.is_superuser() {
            return Ok(());
        }
        let rights = self.rights(catalog);
        match rights.by_access(&rights.directory.database_access, AclKind::Database).0.contains(privilege) {
            true => Ok(()),
            false => Err(self.refusal(format!("permission denied for database {}", catalog.database_name()))),
        }
    }

    /// Requires `USAGE` on the schema of a qualified name. The search path holds only usable schemas.
    pub fn require_schema(&self, name: &Name, catalog: &Catalog) -> Result<()> {
        let schema = name.schema.as_ref().filter(|_| !self.is_superuser() && self.is_signed_in());
        schema
            .and_then(|schema| catalog.schema(schema))
            .map_or(Ok(()), |id| self.require(id, Privileges::USAGE, catalog))
    }

    /// A search path without the schemas on which the current user lacks `USAGE`.
    pub fn usable_path(&self, path: Arc<[String]>, catalog: &Catalog) -> Arc<[String]> {
        let rights = self.rights(catalog);
        let is_usable = |name: &String| {
            name == "pg_temp"
                || catalog.schema(name).is_none_or(|id| rights.on(id, catalog).contains(Privileges::USAGE))
        };
        if path.iter().all(is_usable) {
            path
        } else {
            path.iter().filter(|name| is_usable(name)).cloned().collect()
        }
    }

    /// Whether the current user has all privileges on all objects.
    pub fn owns_everything(&self, catalog: &Catalog) -> bool {
        self.is_superuser() || self.rights(catalog).owns_everything
    }

    pub fn is_subject_to_policies(&self, table: &Table, catalog: &Catalog) -> bool {
        table.security.is_enabled
            && !self.is_superuser()
            && self.rights(catalog).is_subject_to_policies(table, catalog)
    }

    /// The error for a missing privilege on an object.
    pub fn denied(&self, id: ObjectId, catalog: &Catalog) -> SqlError {
        let error = self.refusal_about("permission denied for", id, catalog);
        match catalog.moment() {
            Some(_) => error.hint("Data of a past moment needs the privileges and policies of both that moment and the present."),
            None => error,
        }
    }

    fn refusal_about(&self, problem: &str, id: ObjectId, catalog: &Catalog) -> SqlError {
        if catalog.acl_kind(id) == Some(AclKind::Schema) {
            let name = catalog.schema_name(id);
            return self.refusal(format!("{problem} schema {name}")).schema(name);
        }
        let Some(object) = catalog.object(id) else {
            return self.refusal(format!("{problem} a system catalog"));
        };
        let error = self.refusal(format!("{problem} {}", object.description()));
        match (object, object.qualified_name()) {
            (Object::Table(_) | Object::View(_) | Object::Sequence(_), Some((_, name))) => error.table(name),
            _ => error,
        }
    }

    /// Requires the privilege for a sequence function.
    ///
    /// The default of an identity column needs none on its sequence. Neither do the default and `currval` of a `serial` column for a
    /// user who may read and change its table in every way: such a grant has always included them.
    pub fn require_sequence(
        &self,
        function: SequenceFunction,
        sequence: &Sequence,
        catalog: &Catalog,
    ) -> Result<()> {
        if self.is_superuser() {
            return Ok(());
        }
        let (on_table, is_identity) = sequence.owner.map_or((Privileges::NONE, false), |(table, column)| {
            let column = catalog.table(table).and_then(|table| table.column(column));
            (self.rights(catalog).on(table, catalog), column.is_some_and(|column| column.identity.is_some()))
        });
        let has_table = on_table.contains(Privileges::DML);
        let writes = |(table, _)| {
            self.rights(catalog).has_columns(table, Privileges::INSERT | Privileges::UPDATE, &[], catalog)
        };
        let writes_identity = is_identity && sequence.owner.is_some_and(writes);

        let any_of = match function {
            SequenceFunction::Default if has_table || writes_identity => return Ok(()),
            SequenceFunction::Current | SequenceFunction::Last if has_table => return Ok(()),
            SequenceFunction::Default | SequenceFunction::Next => Privileges::USAGE | Privileges::UPDATE,
            SequenceFunction::Current | SequenceFunction::Last => Privileges::USAGE | Privileges::SELECT,
            SequenceFunction::Set => Privileges::UPDATE,
        };
        self.require(sequence.id, any_of, catalog)
    }

    /// The error for a missing privilege, or for invalid credentials if those are the cause.
    pub fn refusal(&self, message: impl Into<String>) -> SqlError {
        if self.is_signed_in() {
            return SqlError::new(state::INSUFFICIENT_PRIVILEGE, message);
        }
        SqlError::new(
            state::INVALID_AUTHORIZATION,
            "authentication required: provide a user and password, or a token",
        )
        .hint("Reconnect: this session has no valid credentials.")
    }
}
