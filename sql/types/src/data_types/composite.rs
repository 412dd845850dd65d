//! Composite types, the row types of relations, and anonymous records whose fields are known.

use super::{Modifier, ObjectId, Type, TypeIdentity, pool};
use std::fmt::Write;
use std::sync::Arc;

/// The most fields of a type, including those of nested types. It bounds every traversal of a type.
const FIELDS_MAX: usize = 20_000;

/// The deepest nesting of composite types.
const DEPTH_MAX: usize = 32;

pub(super) const RECORD: ObjectId = 2249;
const RECORD_ARRAY: ObjectId = 2287;

/// A field of a composite type.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Attribute {
    /// The number under which its value is stored. It is never reused.
    pub id: u32,
    /// Its name.
    pub name: String,
    /// Its type.
    pub ty: Type,
    /// Its type modifier or domain.
    pub modifier: Modifier,
    /// Its collation, if that is not its type's.
    pub collation: Option<ObjectId>,
}

/// A record type with known fields.
#[derive(Debug)]
pub struct Composite {
    /// Its OIDs and name: those of `record` if it is anonymous.
    pub identity: TypeIdentity,
    /// Its fields in order.
    pub attributes: Arc<[Attribute]>,
    /// The greatest attribute number so far, which may belong to a dropped attribute.
    pub last_id: u32,
    fields: usize,
    depth: usize,
}

impl Composite {
    fn new(identity: TypeIdentity, attributes: Vec<Attribute>) -> Self {
        let (mut fields, mut depth) = (attributes.len(), 1);
        for attribute in &attributes {
            let innermost =
                std::iter::successors(Some(attribute.ty), |ty| ty.element().or(ty.subtype())).last();
            if let Some(Type::Composite(handle)) = innermost
                && let Ok(nested) = handle.composite()
            {
                fields = fields.saturating_add(nested.fields);
                depth = depth.max(nested.depth + 1);
            }
        }
        Self { identity, attributes: attributes.into(), last_id: 0, fields, depth }
    }

    fn interned(self, key: String) -> Type {
        let members: Vec<Type> = self.attributes.iter().map(|attribute| attribute.ty).collect();
        let oids = (self.identity.id, self.identity.array_id);
        Type::Composite(pool::intern(oids, key, Arc::new(self), &members))
    }

    fn pool_key(&self) -> String {
        let mut key = format!("c{:?}{}", self.identity, self.last_id);
        for Attribute { id, name, ty, modifier, collation } in self.attributes.iter() {
            write!(key, "{:?}", (id, name, pool::identity(*ty), modifier.0, collation)).unwrap_or_default();
        }
        key
    }

    /// Whether it is nested too deeply or has too many fields.
    pub fn is_too_complex(&self) -> bool {
        self.fields > FIELDS_MAX || self.depth > DEPTH_MAX
    }
}

impl Type {
    pub fn composite(identity: TypeIdentity, attributes: Vec<Attribute>, last_id: u32) -> Self {
        let composite = Composite { last_id, ..Composite::new(identity, attributes) };
        let key = composite.pool_key();
        composite.interned(key)
    }

    /// The anonymous record type with these fields, or [`Type::Record`] if that would exceed a limit.
    pub fn record(fields: impl IntoIterator<Item = (String, Type, Modifier)>) -> Self {
        Self::collated_record(fields.into_iter().map(|(name, ty, modifier)| (name, ty, modifier, None)))
    }

    /// The same with an [`Attribute::collation`] for each field.
    pub fn collated_record(
        fields: impl IntoIterator<Item = (String, Type, Modifier, Option<ObjectId>)>,
    ) -> Self {
        let attributes = (1..).zip(fields).map(|(id, (name, ty, modifier, collation))| Attribute {
            id,
            name,
            ty,
            modifier,
            collation,
        });
        let composite =
            Composite::new(TypeIdentity::built_in(RECORD, RECORD_ARRAY, "record"), attributes.collect());
        let key = composite.pool_key();
        if composite.is_too_complex() || !pool::can_intern(&key) {
            return Self::Record;
        }
        composite.interned(key)
    }

    /// Whether its values are records.
    pub fn is_record(self) -> bool {
        matches!(self, Self::Record | Self::Composite(_))
    }

    /// Whether clients see it as `record`.
    pub fn is_anonymous_record(self) -> bool {
        self.is_record() && self.oid() == RECORD
    }

    /// The fields of a record type, if they are known.
    pub fn attributes(self) -> Option<Arc<[Attribute]>> {
        let Self::Composite(own) = self else { return None };
        own.composite().ok().map(|composite| composite.attributes.clone())
    }
}
