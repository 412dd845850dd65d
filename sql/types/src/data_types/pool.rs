//! The definitions of enums and composite types. [`Type`] is `Copy`, so it holds a [`TypeHandle`], and others keep the definition alive:
//!
//! - the [`TypeOwner`]s of an OID, for all versions of that type, and for anonymous records in which it is the newest type;
//! - [`PinnedTypes`], for single versions;
//! - a definition, for those that are nested in it.
//!
//! A definition whose OID has no owner stays until an owner has come and gone. So a missing owner causes a leak, not a stale handle.
//!
//! **Caveat:** anonymous records of built-in types are never freed, and neither is the small element cell of an array type.

use super::composite::RECORD;
use super::{Composite, Enum, ObjectId, Type};
use crate::error::{Result, SqlError, state};
use std::any::Any;
use std::cell::RefCell;
use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

/// Bytes of the keys of anonymous record types beyond which no further one is interned. Such a record then has unknown fields.
const RECORD_BYTES_MAX: usize = 64 << 20;

/// The bits of a type's OID that number the object which defines it.
const OBJECT_BITS: u32 = (1 << 29) - 1;

/// A type's OID, and a digest of its definition. A definition that is interned again therefore revives its old handles.
type Address = (ObjectId, u32);

struct Slot {
    /// Describes the definition completely.
    key: String,
    definition: Arc<dyn Any + Send + Sync>,
    nested: Vec<Address>,
    /// The OID whose owners keep it.
    owner: ObjectId,
    references: usize,
}

#[derive(Default)]
struct Owned {
    owners: usize,
    definitions: BTreeSet<Address>,
}

struct Pool {
    slots: BTreeMap<Address, Slot>,
    owned: BTreeMap<ObjectId, Owned>,
    /// The elements of array types, by the OID of the array type and the address of the element.
    elements: BTreeMap<(ObjectId, Address), &'static Type>,
    record_bytes: usize,
}

static POOL: RwLock<Pool> = RwLock::new(Pool {
    slots: BTreeMap::new(),
    owned: BTreeMap::new(),
    elements: BTreeMap::new(),
    record_bytes: 0,
});

thread_local! {
    /// The definitions that [`PinnedTypes::collect`] has pinned so far.
    static COLLECTED: RefCell<Option<Vec<Address>>> = const { RefCell::new(None) };
}

fn read() -> RwLockReadGuard<'static, Pool> {
    POOL.read().unwrap_or_else(PoisonError::into_inner)
}

fn write() -> RwLockWriteGuard<'static, Pool> {
    POOL.write().unwrap_or_else(PoisonError::into_inner)
}

impl Pool {
    /// The address that has this definition, or else a free one.
    fn locate(&self, id: ObjectId, key: &str) -> Address {
        let mut hasher = DefaultHasher::new();
        key.hash(&mut hasher);
        let mut digest = hasher.finish() as u32;
        while self.slots.get(&(id, digest)).is_some_and(|slot| slot.key != key) {
            digest = digest.wrapping_add(1);
        }
        (id, digest)
    }

    /// Adds a reference. False if the definition has been freed.
    fn acquire(&mut self, address: Address) -> bool {
        let Some(slot) = self.slots.get_mut(&address) else { return false };
        slot.references += 1;
        true
    }

    fn release(&mut self, mut addresses: Vec<Address>) {
        while let Some(address) = addresses.pop() {
            let Some(slot) = self.slots.get_mut(&address) else { continue };
            slot.references -= 1;
            if slot.references > 0 {
                continue;
            }
            addresses.append(&mut slot.nested);
            if address.0 == RECORD {
                self.record_bytes -= slot.key.len();
            }
            self.slots.remove(&address);
        }
    }
}

/// Interns a definition under a key that describes it completely. `members` are the types of its fields.
pub(super) fn intern(
    (id, array_id): (ObjectId, ObjectId),
    key: String,
    definition: Arc<dyn Any + Send + Sync>,
    members: &[Type],
) -> TypeHandle {
    let mut pool = write();
    let address = pool.locate(id, &key);
    if !pool.slots.contains_key(&address) {
        let mut nested = addresses_in(members.iter().copied());
        nested.retain(|member| pool.acquire(*member));
        let mut owner = id;
        if id == RECORD {
            let owners = nested.iter().map(|member| pool.slots[member].owner);
            owner = owners.max_by_key(|oid| *oid & OBJECT_BITS).unwrap_or(RECORD);
            pool.record_bytes += key.len();
        }
        pool.slots.insert(address, Slot { key, definition, nested, owner, references: 0 });
    }

    let owner = pool.slots[&address].owner;
    let is_new_reference = COLLECTED.with_borrow_mut(|collected| match collected {
        Some(pinned) => {
            pinned.push(address);
            true
        }
        None => pool.owned.entry(owner).or_default().definitions.insert(address),
    });
    if is_new_reference {
        pool.acquire(address);
    }
    TypeHandle { id, array_id, digest: address.1 }
}

/// Whether an anonymous record type may be interned.
pub(super) fn can_intern(key: &str) -> bool {
    let pool = read();
    pool.record_bytes + key.len() <= RECORD_BYTES_MAX || pool.slots.contains_key(&pool.locate(RECORD, key))
}

/// Distinguishes the versions of a type, which compare equal.
pub(super) fn identity(ty: Type) -> (u32, usize) {
    let version = match ty.element().unwrap_or(ty) {
        Type::Enum(own) | Type::Composite(own) => own.digest as usize,
        Type::Range(own) | Type::Multirange(own) => std::ptr::from_ref(own).addr(),
        _ => 0,
    };
    (ty.oid(), version)
}

fn addresses_in(types: impl Iterator<Item = Type>) -> Vec<Address> {
    types.filter_map(Type::innermost_handle).map(TypeHandle::address).collect()
}

impl Type {
    /// The enum or composite type that it is, or of which it is an array or a range.
    pub(super) fn innermost_handle(self) -> Option<TypeHandle> {
        match self {
            Self::Enum(own) | Self::Composite(own) => Some(own),
            _ => self.element().or(self.subtype())?.innermost_handle(),
        }
    }

    /// Checks that its definition has not been freed.
    ///
    /// # Errors
    /// `42704`.
    pub fn check_defined(self) -> Result<()> {
        self.innermost_handle().map_or(Ok(()), |own| own.definition().map(drop))
    }
}

/// A version of an enum or composite type. The versions of a named type compare equal.
#[derive(Debug, Clone, Copy)]
pub struct TypeHandle {
    pub(super) id: ObjectId,
    pub(super) array_id: ObjectId,
    digest: u32,
}

impl TypeHandle {
    fn address(self) -> Address {
        (self.id, self.digest)
    }

    fn missing(self) -> SqlError {
        SqlError::new(state::UNDEFINED_OBJECT, format!("type with OID {} does not exist", self.id))
    }

    fn definition(self) -> Result<Arc<dyn Any + Send + Sync>> {
        let found = read().slots.get(&self.address()).map(|slot| Arc::clone(&slot.definition));
        found.ok_or_else(|| self.missing())
    }

    /// The definition of an enum.
    ///
    /// # Errors
    /// `42704` if it has been freed.
    pub fn enumeration(self) -> Result<Arc<Enum>> {
        self.definition()?.downcast::<Enum>().map_err(|_| self.missing())
    }

    /// The definition of a composite type.
    ///
    /// # Errors
    /// `42704` if it has been freed.
    pub fn composite(self) -> Result<Arc<Composite>> {
        self.definition()?.downcast::<Composite>().map_err(|_| self.missing())
    }

    /// The array type of `element`, which is the type with this handle.
    pub(super) fn array_of(self, element: Type) -> Type {
        let key = (self.array_id, self.address());
        if let Some(known) = read().elements.get(&key).copied() {
            return Type::Array(known);
        }
        let new: &'static Type = Box::leak(Box::new(element));
        write().elements.insert(key, new);
        Type::Array(new)
    }
}

impl Ord for TypeHandle {
    fn cmp(&self, other: &Self) -> Ordering {
        if (self.id, other.id) != (RECORD, RECORD) || self.digest == other.digest {
            return self.id.cmp(&other.id);
        }
        Type::Composite(*self).attributes().cmp(&Type::Composite(*other).attributes())
    }
}

impl PartialOrd for TypeHandle {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for TypeHandle {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for TypeHandle {}

impl Hash for TypeHandle {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.id.hash(hasher);
    }
}

/// Keeps the definitions of the type with an OID. They are freed with its last owner.
#[derive(Debug)]
pub struct TypeOwner(ObjectId);

impl TypeOwner {
    /// Adds an owner of an OID.
    pub fn new(oid: ObjectId) -> Self {
        write().owned.entry(oid).or_default().owners += 1;
        Self(oid)
    }
}

impl Drop for TypeOwner {
    fn drop(&mut self) {
        let mut pool = write();
        let Some(owned) = pool.owned.get_mut(&self.0) else { return };
        owned.owners -= 1;
        if owned.owners == 0 {
            let definitions = Vec::from_iter(std::mem::take(&mut owned.definitions));
            pool.owned.remove(&self.0);
            pool.release(definitions);
        }
    }
}

/// Keeps certain versions of types, for a holder that has no catalog.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct PinnedTypes(Vec<Address>);

impl PinnedTypes {
    /// Pins those of these types that are still defined.
    pub fn of(types: impl Iterator<Item = Type>) -> Self {
        let mut addresses = addresses_in(types);
        addresses.retain(|address| write().acquire(*address));
        Self(addresses)
    }

    /// Runs `work`, and pins the types that it interns instead of giving them to their owners.
    pub fn collect<T>(work: impl FnOnce() -> T) -> (T, Self) {
        let outer = COLLECTED.replace(Some(Vec::new()));
        let result = work();
        (result, Self(COLLECTED.replace(outer).unwrap_or_default()))
    }
}

impl Clone for PinnedTypes {
    fn clone(&self) -> Self {
        Self(self.0.iter().copied().filter(|address| write().acquire(*address)).collect())
    }
}

impl Drop for PinnedTypes {
    fn drop(&mut self) {
        if !self.0.is_empty() {
            write().release(std::mem::take(&mut self.0));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::data_types::{Attribute, Modifier, TypeIdentity};

    /// The pool is shared, so each test has its own OIDs.
    fn named(id: ObjectId) -> TypeIdentity {
        TypeIdentity { id, array_id: id + 1, schema: 2200, name: format!("t{id}") }
    }

    fn composite(id: ObjectId, ty: Type) -> Type {
        let field = Attribute { id: 1, name: "a".to_owned(), ty, modifier: Modifier::NONE, collation: None };
        Type::composite(named(id), vec![field], 1)
    }

    fn record_of(ty: Type) -> Type {
        Type::record([("a".to_owned(), ty, Modifier::NONE)])
    }

    #[test]
    fn a_type_has_16_bytes() {
        assert_eq!([size_of::<Type>(), size_of::<Option<Type>>()], [16; 2]);
    }

    #[test]
    fn the_last_owner_frees_all_versions_and_their_records() {
        // It precedes its owners, which adopt it.
        let old = composite(900_000, Type::Int4);
        let (first, second) = (TypeOwner::new(900_000), TypeOwner::new(900_000));
        let new = composite(900_000, Type::Text);
        let array = new.array().unwrap();
        let all = [old, new, array, record_of(array), record_of(record_of(old))];
        assert_eq!([old, new].map(|ty| ty.attributes().unwrap()[0].ty), [Type::Int4, Type::Text]);
        assert_eq!((old, record_of(old)), (new, record_of(new)));
        assert_ne!(record_of(old), record_of(array));

        drop(first);
        assert!(all.iter().all(|ty| ty.check_defined().is_ok()));
        drop(second);
        for ty in all {
            assert_eq!(ty.check_defined().unwrap_err().state(), state::UNDEFINED_OBJECT);
        }
        assert_eq!(all.map(Type::oid), [900_000, 900_000, 900_001, RECORD, RECORD]);
        assert!(!read().owned.contains_key(&900_000));
    }

    #[test]
    fn a_pin_keeps_nested_types_beyond_their_owners() {
        let owners = [900_010, 900_020].map(TypeOwner::new);
        let mood = Type::enumeration(named(900_010), [(1, "calm".to_owned())].into());
        let outer = composite(900_020, mood);
        let pinned = PinnedTypes::of([outer].into_iter());
        let copy = pinned.clone();

        drop((owners, pinned));
        assert_eq!(mood.innermost_handle().unwrap().enumeration().unwrap().label(1), "calm");
        drop(copy);
        assert!(mood.check_defined().is_err() && outer.attributes().is_none());
    }

    #[test]
    fn a_decoded_type_lives_as_long_as_its_pin() {
        let owner = TypeOwner::new(900_030);
        let encoded = rmp_serde::to_vec(&composite(900_030, Type::Int4)).unwrap();
        drop(owner);

        let (decoded, pinned) = PinnedTypes::collect(|| rmp_serde::from_slice::<Type>(&encoded).unwrap());
        assert_eq!(decoded.attributes().unwrap()[0].ty, Type::Int4);
        drop(pinned);
        assert!(decoded.check_defined().is_err());
    }
}
