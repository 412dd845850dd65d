//! Interned type definitions. [`Type`] is `Copy`, so a process allocates each distinct definition once and never frees it.

use super::Type;
use std::any::Any;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Mutex, OnceLock, PoisonError};

/// Bytes of keys beyond which no further anonymous record type is interned. Such a record then has unknown fields.
const OPTIONAL_BYTES_MAX: usize = 64 << 20;

struct Pool {
    definitions: BTreeMap<String, &'static (dyn Any + Send + Sync)>,
    optional_bytes: usize,
}

static POOL: Mutex<Pool> = Mutex::new(Pool { definitions: BTreeMap::new(), optional_bytes: 0 });

/// Interns a definition under a key that describes it completely.
pub(super) fn intern<T: Any + Send + Sync>(key: String, definition: T) -> &'static T {
    let mut pool = POOL.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(known) = pool.definitions.get(&key).copied().and_then(|known| known.downcast_ref()) {
        return known;
    }
    let interned: &'static T = Box::leak(Box::new(definition));
    pool.definitions.insert(key, interned);
    interned
}

/// Counts a definition that no catalog needs. False if it may not be interned.
pub(super) fn reserve(key: &str) -> bool {
    let mut pool = POOL.lock().unwrap_or_else(PoisonError::into_inner);
    pool.definitions.contains_key(key) || {
        pool.optional_bytes += key.len();
        pool.optional_bytes <= OPTIONAL_BYTES_MAX
    }
}

/// Distinguishes the versions of a type, which compare equal.
pub(super) fn identity(ty: Type) -> (u32, usize) {
    let address = match ty.element().unwrap_or(ty) {
        Type::Enum(own) => std::ptr::from_ref(own).addr(),
        Type::Composite(own) => std::ptr::from_ref(own).addr(),
        Type::Range(own) | Type::Multirange(own) => std::ptr::from_ref(own).addr(),
        _ => 0,
    };
    (ty.oid(), address)
}

/// The element of a definition's array type. It refers back to the definition.
#[derive(Default)]
pub(super) struct Element(OnceLock<Type>);

impl Element {
    pub(super) fn array_of(&'static self, ty: Type) -> Type {
        Type::Array(self.0.get_or_init(|| ty))
    }
}

impl fmt::Debug for Element {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("..")
    }
}

/// Compares and hashes a definition by its method `key`.
macro_rules! compared_by_key {
    ($ty:ty) => {
        impl PartialEq for $ty {
            fn eq(&self, other: &Self) -> bool {
                std::ptr::eq(self, other) || self.key() == other.key()
            }
        }

        impl Eq for $ty {}

        impl PartialOrd for $ty {
            fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
                Some(self.cmp(other))
            }
        }

        impl Ord for $ty {
            fn cmp(&self, other: &Self) -> std::cmp::Ordering {
                self.key().cmp(&other.key())
            }
        }

        impl std::hash::Hash for $ty {
            fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
                self.key().hash(state);
            }
        }
    };
}
pub(super) use compared_by_key;
