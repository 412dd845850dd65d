//! Resolves the domains in type modifiers.

use super::{Domain, UserType};
use crate::definitions::{Catalog, Column, ObjectId, Table};
use std::any::Any;
use std::sync::Arc;
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::Result;

impl Catalog {
    /// The domain that a modifier names. None for the array type of a domain.
    pub fn domain_of(&self, modifier: Modifier) -> Option<(&UserType, &Domain)> {
        let oid = modifier.domain()?;
        let own = self.user_type(oid).filter(|own| own.id == oid)?;
        Some((own, own.domain()?))
    }

    /// A domain, and then the domains that it is based on.
    pub fn domain_chain(&self, modifier: Modifier) -> impl Iterator<Item = (&UserType, &Domain)> {
        std::iter::successors(self.domain_of(modifier), |(_, domain)| self.domain_of(domain.base.modifier))
    }

    /// The modifier below all domains. That of an array may still name the domain of its elements.
    pub fn underlying_modifier(&self, modifier: Modifier) -> Modifier {
        self.domain_chain(modifier).last().map_or(modifier, |(_, domain)| domain.base.modifier)
    }

    /// The modifier that clients see with the base type.
    pub fn base_modifier(&self, modifier: Modifier) -> Modifier {
        Modifier(self.underlying_modifier(modifier).typmod())
    }

    /// The modifier of an array's elements.
    pub fn element_modifier(&self, array: Modifier) -> Modifier {
        let modifier = self.underlying_modifier(array);
        modifier
            .domain()
            .and_then(|oid| self.user_type(oid))
            .map_or(modifier, |own| Modifier::of_domain(own.id))
    }

    /// The modifier of an array of such elements.
    pub fn array_modifier(&self, element: Modifier) -> Modifier {
        self.domain_of(element).map_or(element, |(own, _)| Modifier::of_domain(own.array_id))
    }

    /// The default of a domain.
    pub fn domain_default(&self, modifier: Modifier) -> Option<&str> {
        self.domain_of(modifier)?.1.default.as_deref()
    }

    /// Caches the bound condition of a check, whose type belongs to a later layer.
    pub fn bound_check<T: Any + Send + Sync>(
        &self,
        check: ObjectId,
        bind: impl FnOnce() -> Result<T>,
    ) -> Result<Arc<T>> {
        let cached = self.type_cache().checks.get(&check).cloned();
        if let Some(bound) = cached.and_then(|bound| bound.downcast().ok()) {
            return Ok(bound);
        }
        let bound = Arc::new(bind()?);
        self.type_cache().checks.insert(check, bound.clone());
        Ok(bound)
    }
}

impl Domain {
    /// A table with the one column `value`, over which the checks are bound.
    pub fn value_table(&self, catalog: &Catalog) -> Table {
        let mut column = Column { id: 1, name: "value".to_owned(), ..Column::default() };
        column.set_type(catalog.type_of(self.base.type_id).unwrap_or(Type::Unknown), self.base.modifier);
        Table { columns: vec![column], ..Table::default() }
    }
}
