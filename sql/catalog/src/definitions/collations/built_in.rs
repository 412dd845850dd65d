//! The collations of `pg_catalog`. Records store their OIDs, which are positions in the lists of locales: only append to those.

use super::{Collation, Locale};
use crate::definitions::{ObjectId, PG_CATALOG};
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::LazyLock;

/// Stands for the locale of the database.
pub const DEFAULT_COLLATION: ObjectId = 100;
pub const C_COLLATION: ObjectId = 950;
const ICU_IDS: Range<ObjectId> = 10_000..11_200;
const LIBC_IDS: Range<ObjectId> = 11_200..12_000;

/// The OID, name and locale of the collations that need no cluster version 11.
const LEGACY: [(ObjectId, &str, &str); 5] = [
    (DEFAULT_COLLATION, "default", "C"),
    (C_COLLATION, "C", "C"),
    (951, "POSIX", "POSIX"),
    (12_340, "ucs_basic", "C"),
    (12_341, "C.utf8", "C.utf8"),
];

static BYTEWISE: LazyLock<Vec<Collation>> = LazyLock::new(|| {
    LEGACY
        .iter()
        .filter_map(|&(id, name, locale)| {
            Some(collation(id, name.to_owned(), Locale::libc(locale, locale).ok()?))
        })
        .collect()
});

static LINGUISTIC: LazyLock<BTreeMap<ObjectId, Collation>> = LazyLock::new(|| {
    let icu = include_str!("icu_locales.txt")
        .split_whitespace()
        .map(|tag| (format!("{tag}-x-icu"), Locale::icu(tag, true)));
    let libc = super::locale::libc_locales().flat_map(|short| {
        let long = format!("{short}.utf8");
        let locale = Locale::libc(&long, &long);
        [(long, locale.clone()), (short.to_owned(), locale)]
    });
    let all = ICU_IDS.zip(icu).chain(LIBC_IDS.zip(libc));
    all.map(|(id, (name, locale))| (id, collation(id, name, locale.expect("the listed locales are valid"))))
        .collect()
});

fn collation(id: ObjectId, name: String, locale: Locale) -> Collation {
    Collation { id, schema: PG_CATALOG, name, locale }
}

/// Whether releases without linguistic collations know it.
pub fn is_legacy_collation(id: ObjectId) -> bool {
    LEGACY.iter().any(|(known, ..)| *known == id)
}

pub(super) fn is_linguistic(id: ObjectId) -> bool {
    ICU_IDS.contains(&id) || LIBC_IDS.contains(&id)
}

/// Whether a locale sorts by code point.
pub fn is_bytewise(locale: &str) -> bool {
    legacy_id(locale).is_some()
}

fn legacy_id(name: &str) -> Option<ObjectId> {
    let name = match name {
        "c" => "C",
        "posix" => "POSIX",
        "C.UTF-8" => "C.utf8",
        other => other,
    };
    LEGACY.iter().find(|(_, known, _)| *known == name).map(|(id, ..)| *id)
}

pub(super) fn ids() -> impl Iterator<Item = ObjectId> {
    BYTEWISE.iter().chain(LINGUISTIC.values()).map(|collation| collation.id)
}

pub(super) fn with_id(id: ObjectId) -> Option<&'static Collation> {
    if is_linguistic(id) { LINGUISTIC.get(&id) } else { BYTEWISE.iter().find(|collation| collation.id == id) }
}

pub(super) fn named(name: &str) -> Option<&'static Collation> {
    let has_name = |collation: &&Collation| collation.name == name;
    BYTEWISE.iter().find(has_name).or_else(|| LINGUISTIC.values().find(has_name))
}

/// Finds stored spellings that ignore the schema, and those of other platforms, such as `en_US.UTF-8`.
pub(super) fn with_alias(name: &str) -> Option<&'static Collation> {
    legacy_id(name).and_then(with_id).or_else(|| named(&format!("{}.utf8", name.strip_suffix(".UTF-8")?)))
}

/// Stores a column's collation as its OID, or by name if it needs no cluster version 11.
pub(in crate::definitions) mod by_legacy_name {
    use super::{LEGACY, ObjectId, legacy_id};
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    #[derive(Serialize, Deserialize)]
    #[serde(untagged)]
    enum Stored {
        Id(ObjectId),
        Name(String),
    }

    pub(in crate::definitions) fn serialize<S: Serializer>(
        id: &Option<ObjectId>,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        let legacy = LEGACY.iter().find(|(known, ..)| Some(*known) == *id);
        legacy
            .map(|(_, name, _)| Stored::Name((*name).to_owned()))
            .or(id.map(Stored::Id))
            .serialize(serializer)
    }

    pub(in crate::definitions) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Option<ObjectId>, D::Error> {
        Ok(Option::<Stored>::deserialize(deserializer)?.and_then(|stored| match stored {
            Stored::Id(id) => Some(id),
            Stored::Name(name) => legacy_id(&name),
        }))
    }
}
