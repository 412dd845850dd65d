//! Collations: their records, and the collations of types, columns and keys.

mod built_in;
mod keys;
mod locale;

pub(super) use built_in::by_legacy_name;
pub use built_in::{C_COLLATION, DEFAULT_COLLATION, is_bytewise, is_legacy_collation};
pub use keys::KeyOrder;
pub use locale::{Locale, Provider};

use super::{
    AccessData, AccessRecord, Catalog, Column, FIRST_ID, INFORMATION_SCHEMA, Mark, Name, Object, ObjectId,
    PG_CATALOG, SystemTable,
};
use serde::{Deserialize, Serialize};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::Collator;
use trandb_sql_types::value::collation::{CaseMapping, Ctype};

/// A row of `pg_collation`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Collation {
    pub id: ObjectId,
    pub schema: ObjectId,
    pub name: String,
    pub locale: Locale,
}

impl Collation {
    /// Collations have a namespace of their own.
    pub(super) fn unique_name(name: &str) -> String {
        format!("{name}\0collation")
    }
}

impl Catalog {
    pub fn collation(&self, id: ObjectId) -> Option<&Collation> {
        if id < FIRST_ID {
            return built_in::with_id(id);
        }
        if let Object::Collation(collation) = self.own_object(id)? { Some(collation) } else { None }
    }

    /// The built-in collations, and database errors.
    pub fn collations(&self) -> impl Iterator<Item = &Collation> {
        let ids = built_in::ids().chain(self.marked(Mark::Collation).map(Object::id));
        ids.filter_map(|id| self.collation(id))
    }

    pub fn collation_in(&self, schema: ObjectId, name: &str) -> Option<&Collation> {
        if schema == PG_CATALOG {
            return built_in::named(name);
        }
        self.collation(self.named(schema, &Collation::unique_name(name))?.id())
    }

    /// # Errors
    /// `42704`, or `3F000` for an unknown schema.
    pub fn collation_named(&self, name: &Name, path: &[String]) -> Result<&Collation> {
        let schemas = self.schemas_of(name, path);
        let found = schemas.iter().find_map(|schema| self.collation_in(*schema, &name.name));
        found.or_else(|| built_in::with_alias(&name.name)).ok_or_else(|| match &name.schema {
            Some(schema) if schemas.is_empty() => {
                SqlError::new(state::INVALID_SCHEMA_NAME, format!("schema \"{schema}\" does not exist"))
            }
            _ => SqlError::new(
                state::UNDEFINED_OBJECT,
                format!("collation \"{name}\" for encoding \"UTF8\" does not exist"),
            ),
        })
    }

    /// The default locale of the database. None if it was created without one, or with a bytewise one.
    pub fn database_locale(&self) -> Option<&Locale> {
        self.database.as_ref()?;
        match self.access_data(AccessRecord::id_for_database(self.own_database_key()))? {
            AccessData::Database(database) => database.collation.as_deref(),
            _ => None,
        }
    }

    fn locale(&self, collation: ObjectId) -> Option<&Locale> {
        if collation == DEFAULT_COLLATION {
            self.database_locale()
        } else {
            Some(&self.collation(collation)?.locale)
        }
    }

    /// The order of a type's values under a collation. None: by bytes.
    pub fn collator(&self, collation: ObjectId, ty: Type) -> Option<Collator> {
        if !ty.is_collatable() {
            return None;
        }
        let mut collator = self.locale(collation)?.collator?;
        // The equality of `citext` ignores the collation.
        collator.is_deterministic |= ty.element().unwrap_or(ty) == Type::Citext;
        Some(collator)
    }

    /// Whether a collation behaves exactly as in the releases that had only bytewise order. Their indexes may hold results of `lower`.
    pub fn is_legacy_order(&self, collation: ObjectId) -> bool {
        is_legacy_collation(collation) && self.database_locale().is_none()
    }

    pub fn case_mapping(&self, collation: ObjectId) -> CaseMapping {
        self.locale(collation)
            .filter(|_| !self.is_legacy_order(collation))
            .map_or(CaseMapping::Full, Locale::case_mapping)
    }

    /// The character classes of a collation. Those of a bytewise database are its `LC_CTYPE`'s, by default `C.UTF-8`.
    pub fn ctype(&self, collation: ObjectId) -> Ctype {
        if let Some(locale) = self.locale(collation) {
            return locale.ctype();
        }
        match self.access_data(AccessRecord::id_for_database(self.own_database_key())) {
            Some(AccessData::Database(database)) => {
                database.locale.1.as_deref().map_or(Ctype::Libc, locale::libc_ctype)
            }
            _ => Ctype::Libc,
        }
    }

    /// The collation of a type or domain. Zero if it has none.
    pub fn type_collation(&self, ty: Type, modifier: Modifier) -> ObjectId {
        let base = modifier.domain().and_then(|oid| Some(self.user_type(oid)?.domain()?.base));
        match base {
            _ if !ty.is_collatable() => 0,
            Some(base) => base.collation.unwrap_or_else(|| self.type_collation(ty, base.modifier)),
            None if matches!(ty, Type::Name | Type::Array(Type::Name)) => C_COLLATION,
            None => DEFAULT_COLLATION,
        }
    }

    /// Zero if its type has none.
    pub fn column_collation(&self, column: &Column) -> ObjectId {
        column.collation.unwrap_or_else(|| self.type_collation(column.ty(), column.modifier()))
    }
}

impl SystemTable {
    /// See [`Column::collation`]. As in PostgreSQL, only the views of `pg_catalog` follow the database's locale.
    pub fn collation(&self, ty: Type) -> Option<ObjectId> {
        const FIRST_VIEW_ID: ObjectId = 10_000;
        (ty.is_collatable() && (self.id < FIRST_VIEW_ID || self.schema == INFORMATION_SCHEMA))
            .then_some(C_COLLATION)
    }
}

impl Object {
    /// The collations that its columns, attributes, base type and indexes declare.
    pub fn declared_collations(&self) -> Vec<ObjectId> {
        let Self::Table(table) = self else {
            return self.type_members().iter().filter_map(|(.., member)| member.collation).collect();
        };
        let of_columns =
            table.columns.iter().filter(|column| !column.is_dropped).map(|column| column.collation);
        let of_keys = table.indexes.iter().flat_map(|index| &index.columns).map(|key| key.collation);
        of_columns.chain(of_keys).flatten().collect()
    }
}
