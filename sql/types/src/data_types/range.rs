//! Range types, each with its multirange type.

use super::{Modifier, Type, TypeIdentity, pool};
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::{LazyLock, Mutex, OnceLock, PoisonError};

/// A range type.
#[derive(Debug)]
pub struct RangeType {
    /// Its OIDs and name.
    pub identity: TypeIdentity,
    /// Those of its multirange type.
    pub multirange: TypeIdentity,
    /// The type of its bounds.
    pub subtype: Type,
    /// The domain of its bounds, if they have one.
    pub modifier: Modifier,
    /// Its values are normalized to the form `[lower,upper)`.
    pub is_discrete: bool,
    pub(super) element: Element,
    pub(super) multirange_element: Element,
}

impl PartialEq for RangeType {
    fn eq(&self, other: &Self) -> bool {
        self.identity.id == other.identity.id
    }
}

impl Eq for RangeType {}

impl PartialOrd for RangeType {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for RangeType {
    fn cmp(&self, other: &Self) -> Ordering {
        self.identity.id.cmp(&other.identity.id)
    }
}

impl Hash for RangeType {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.identity.id.hash(state);
    }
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

/// User-defined range types, by a key that describes each completely. They are small, and are never freed.
static INTERNED: Mutex<BTreeMap<String, &'static RangeType>> = Mutex::new(BTreeMap::new());

static BUILT_IN: LazyLock<[RangeType; 6]> = LazyLock::new(|| {
    [
        ("int4", Type::Int4, 3904, 4451, 6150),
        ("num", Type::Numeric, 3906, 4532, 6151),
        ("ts", Type::Timestamp, 3908, 4533, 6152),
        ("tstz", Type::Timestamptz, 3910, 4534, 6153),
        ("date", Type::Date, 3912, 4535, 6155),
        ("int8", Type::Int8, 3926, 4536, 6157),
    ]
    .map(|(prefix, subtype, id, multirange, multirange_array)| {
        let identity = TypeIdentity::built_in(id, id + 1, &format!("{prefix}range"));
        let multirange = TypeIdentity::built_in(multirange, multirange_array, &format!("{prefix}multirange"));
        let is_discrete = subtype.is_integer() || subtype == Type::Date;
        RangeType { is_discrete, ..RangeType::new(identity, multirange, subtype, Modifier::NONE) }
    })
});

impl RangeType {
    pub fn new(identity: TypeIdentity, multirange: TypeIdentity, subtype: Type, modifier: Modifier) -> Self {
        let (element, multirange_element) = Default::default();
        Self { identity, multirange, subtype, modifier, is_discrete: false, element, multirange_element }
    }

    pub fn interned(self) -> &'static Self {
        let key =
            format!("r{:?}", (&self.identity, &self.multirange, pool::identity(self.subtype), self.modifier));
        let mut interned = INTERNED.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = interned.get(&key).copied() {
            return known;
        }
        let new: &'static Self = Box::leak(Box::new(self));
        interned.insert(key, new);
        new
    }
}

/// The built-in range and multirange types.
pub(super) fn built_in() -> impl Iterator<Item = Type> {
    BUILT_IN.iter().flat_map(|range| [Type::Range(range), Type::Multirange(range)])
}

impl Type {
    /// The definition of a range or multirange type.
    pub fn range_type(self) -> Option<&'static RangeType> {
        if let Self::Range(own) | Self::Multirange(own) = self { Some(own) } else { None }
    }

    /// The type of the bounds of a range or multirange.
    pub fn subtype(self) -> Option<Self> {
        self.range_type().map(|range| range.subtype)
    }
}
