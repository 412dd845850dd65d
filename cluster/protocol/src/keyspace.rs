//! Keyspaces: key placement, settings, and administrative requests.
//!
//! A keyspace's placement cannot change once it has keys. It is therefore encoded in the keyspace's ID, which
//! prefixes every stored key, so that clients, nodes and partitions agree on it regardless of their map version.
//!
//! ```text
//!  31       24 23                    22                             21                    0
//! │ placement │ whether keys are bytes │ whether values are compressed │ number, never reused │
//! ```
//!
//! After these 22 bits, cluster version 12 continues with *wide* IDs: the top bit and a 31-bit number, whose last ten bits imply the
//! placement and the flags. A new keyspace skips to the next number of its kind. Half of all numbers are of the two kinds that SQL creates.
//!
//! | placement | keys are stored together if they share |
//! |---|---|
//! | `whole` | nothing; only `default` has this placement |
//! | `hash` | the text in their first `{braces}` |
//! | `prefix` | their first component, up to a separator; such keys are ordered |
//! | `range` | an interval of keys; all keys are ordered |
//! | `directory` | as `range`; named prefixes are also assigned to named node groups |
//! | `column` | their first component up to `/`, across all keyspaces with this placement: SQL tables and indexes |
//! | `local` | the first component of the row key that ends them, as with `column`: local SQL indexes |

use crate::compression::Compression;
use crate::ids::{KeyspaceId, PartitionId};
use crate::limits::{
    BINARY_KEY_BYTES_MAX, DIRECTORY_MAX, HISTORY_MS_MAX, HISTORY_MS_MIN, KEY_BYTES_MAX, KEYSPACE_BYTES_MAX,
    REPLICATION_MAX, Rate,
};
use crate::times::Lifetime;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use trandb_api::Error;

/// The keyspaces of a cluster, by name and by ID.
pub type KeyspaceNames = trandb_collections::IndexedMap<String, KeyspaceId>;

/// The highest number of an ID that is not wide. See the [module](self).
pub const NUMBER_MAX: u32 = (1 << 22) - 1;

/// The highest number of a wide ID. IDs that begin with the byte 255 are left to [`KeyspaceId::CHANGES`] and [`KeyspaceId::INTERNAL`].
pub const WIDE_NUMBER_MAX: u32 = 0x7eff_ffff;

/// The bit that marks a wide ID.
const WIDE: u32 = 1 << 31;

/// The part of a key that determines its partition. See the [module](self).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Placement {
    /// The hash of the whole key.
    Whole,
    /// The hash of the text in the first braces, or of the whole key if there is no such text.
    Hash,
    /// The key itself: partitions hold intervals.
    Range,
    /// The hash of the part before this separator, or of the whole key if it has no separator.
    Prefix(u8),
    /// The key itself, as with `Range`. The keyspace's settings say which group of nodes holds which prefixes.
    Directory,
    /// The hash of the part before the first `/`, independent of the keyspace, so that keys of different
    /// keyspaces with the same first component are stored together.
    Column,
}

impl Placement {
    /// Each key ends with another key and that key's length in two big-endian bytes, and has the token that [`Self::Column`] gives
    /// the other key. It is no variant, because clients match them exhaustively.
    #[doc(hidden)]
    pub const LOCAL: Self = Self::Prefix(LOCAL_CODE);

    /// The code in a keyspace's ID. `Prefix` uses its separator, so the other codes must not be ASCII punctuation.
    fn code(self) -> u8 {
        match self {
            Self::Whole => 0,
            Self::Hash => 1,
            Self::Range => 2,
            Self::Directory => 3,
            Self::Column => 4,
            Self::Prefix(separator) => separator,
        }
    }

    #[inline]
    fn of_code(code: u8) -> Self {
        match code {
            1 => Self::Hash,
            2 => Self::Range,
            3 => Self::Directory,
            4 => Self::Column,
            LOCAL_CODE => Self::LOCAL,
            separator if separator.is_ascii_punctuation() => Self::Prefix(separator),
            _ => Self::Whole,
        }
    }

    /// Whether all keys are ordered, and partitions hold key intervals.
    pub fn is_ordered(self) -> bool {
        matches!(self, Self::Range | Self::Directory)
    }

    /// The default separator of prefixes.
    pub const SEPARATOR: char = '/';

    /// Parses a placement's name and optional separator.
    ///
    /// # Errors
    /// The reason why they are invalid.
    pub fn named(name: &str, separator: Option<char>) -> Result<Self, String> {
        let placement = match name {
            "hash" => Self::Hash,
            "range" => Self::Range,
            "directory" => Self::Directory,
            "prefix" => {
                let separator = separator.unwrap_or(Self::SEPARATOR);
                if !separator.is_ascii_punctuation() {
                    return Err(format!("the separator is {separator:?}, it must be ASCII punctuation"));
                }
                return Ok(Self::Prefix(separator as u8));
            }
            _ => {
                return Err(format!("the placement is {name:?}, it can be hash, prefix, range or directory"));
            }
        };
        match separator {
            Some(_) => Err("only the placement prefix has a separator".to_owned()),
            None => Ok(placement),
        }
    }

    /// The part of a key that is hashed; keys that differ only after it are stored together. None if the
    /// whole key determines the placement.
    pub fn shared_part(self, key: &[u8]) -> Option<&[u8]> {
        match self {
            Self::Whole | Self::Range | Self::Directory | Self::LOCAL => None,
            Self::Hash => {
                let (_, behind) = split_at(key, b'{')?;
                split_at(behind, b'}').map(|(tag, _)| tag).filter(|tag| !tag.is_empty())
            }
            Self::Prefix(separator) => split_at(key, separator).map(|(component, _)| component),
            Self::Column => split_at(key, Self::SEPARATOR as u8).map(|(component, _)| component),
        }
    }
}

/// The key that ends a key with [`Placement::LOCAL`].
pub(crate) fn row_of_local(key: &[u8]) -> Option<&[u8]> {
    let (rest, length) = key.split_last_chunk()?;
    rest.get(rest.len().checked_sub(u16::from_be_bytes(*length).into())?..)
}

/// Splits a key around the first occurrence of `byte`.
fn split_at(key: &[u8], byte: u8) -> Option<(&[u8], &[u8])> {
    let at = memchr::memchr(byte, key)?;
    Some((&key[..at], &key[at + 1..]))
}

impl fmt::Display for Placement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match *self {
            Self::LOCAL => "local",
            Self::Whole => "whole",
            Self::Hash => "hash",
            Self::Range => "range",
            Self::Prefix(_) => "prefix",
            Self::Directory => "directory",
            Self::Column => "column",
        })
    }
}

/// The kind of keys that a keyspace accepts.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum KeyKind {
    /// UTF-8 of up to [`KEY_BYTES_MAX`] bytes.
    #[default]
    Text,
    /// Any bytes, up to [`BINARY_KEY_BYTES_MAX`].
    Bytes,
}

impl KeyKind {
    /// Checks a key.
    ///
    /// # Errors
    /// `invalid` if the key is empty, exceeds the limit, or is not UTF-8 in a text keyspace.
    pub fn check(self, key: &[u8]) -> Result<(), Error> {
        let bytes_max = match self {
            Self::Text => KEY_BYTES_MAX,
            Self::Bytes => BINARY_KEY_BYTES_MAX,
        };
        if key.is_empty() {
            return Err(Error::invalid("the key is empty"));
        }
        if key.len() > bytes_max {
            let bytes = key.len();
            return Err(Error::invalid(format!("the key has {bytes} bytes, the limit is {bytes_max}")));
        }
        if self == Self::Text
            && let Err(error) = std::str::from_utf8(key)
        {
            return Err(Error::invalid(format!("the key is not UTF-8 at byte {}", error.valid_up_to())));
        }
        Ok(())
    }
}

/// The bit of a keyspace's ID that marks compressed values.
const COMPRESSED: u32 = 1 << 22;

/// The placement code of a colocation group's ID. No keyspace has it.
const GROUP_CODE: u32 = 5;

/// The code of [`Placement::LOCAL`].
const LOCAL_CODE: u8 = 6;

impl KeyspaceId {
    /// The ID of the [colocation group](crate::colocation) that starts as this partition.
    pub fn of_group(first: PartitionId) -> Self {
        Self(GROUP_CODE << 24 | first.0)
    }

    /// Whether it is the ID of a colocation group rather than of a keyspace.
    pub fn is_group(self) -> bool {
        self.0 >> 24 == GROUP_CODE
    }

    /// The ID of a new keyspace. `number` is at most [`NUMBER_MAX`].
    pub fn new(number: u32, placement: Placement, keys: KeyKind) -> Self {
        debug_assert!(number <= NUMBER_MAX, "the number exceeds the limit");
        let kind = u32::from(keys == KeyKind::Bytes) << 23;
        Self(u32::from(placement.code()) << 24 | kind | number)
    }

    /// The ID of the same kind with the lowest number above `last`. None if the numbers are used up.
    #[doc(hidden)]
    pub fn next_after(self, last: u32) -> Option<Self> {
        if last < NUMBER_MAX {
            return Some(Self(self.kind() | (last + 1)));
        }
        let candidates = (last + 1..=WIDE_NUMBER_MAX).take(1024);
        candidates.map(|number| Self(WIDE | number)).find(|id| id.kind() == self.kind())
    }

    fn is_wide(self) -> bool {
        (WIDE..=(WIDE | WIDE_NUMBER_MAX)).contains(&self.0)
    }

    /// The placement and the flags, in the bits where an ID that is not wide has them.
    #[inline]
    fn kind(self) -> u32 {
        match self.0 % 1024 {
            _ if !self.is_wide() => self.0 & !NUMBER_MAX,
            kind @ 0..512 => kind << 22,
            slot if slot & 1 == 0 => Self::new(0, Placement::Column, KeyKind::Bytes).0,
            _ => Self::new(0, Placement::Range, KeyKind::Bytes).0,
        }
    }

    /// This ID with the given compression. The ID must not be wide.
    #[must_use]
    pub fn with_compression(self, compression: Compression) -> Self {
        match compression {
            Compression::None => Self(self.0 & !COMPRESSED),
            Compression::Lz4 => Self(self.0 | COMPRESSED),
        }
    }

    /// How its values are stored.
    #[inline]
    pub fn compression(self) -> Compression {
        if self.kind() & COMPRESSED == 0 { Compression::None } else { Compression::Lz4 }
    }

    /// The keyspace's number within the cluster, starting at 1.
    #[inline]
    pub fn number(self) -> u32 {
        if self.is_wide() { self.0 & !WIDE } else { self.0 & NUMBER_MAX }
    }

    /// The placement of its keys.
    #[inline]
    pub fn placement(self) -> Placement {
        Placement::of_code((self.kind() >> 24) as u8)
    }

    /// The kind of its keys.
    pub fn keys(self) -> KeyKind {
        if self.kind() & (1 << 23) == 0 { KeyKind::Text } else { KeyKind::Bytes }
    }
}

/// Checks a new keyspace's name, which must be usable in URLs, on command lines and in metrics.
///
/// # Errors
/// The reason why the name is invalid.
pub fn check_name(name: &str) -> Result<(), String> {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.');
    if name.is_empty() || name.len() > KEYSPACE_BYTES_MAX {
        return Err(format!("a keyspace's name has 1 to {KEYSPACE_BYTES_MAX} characters"));
    }
    if !name.bytes().all(is_plain) || !name.as_bytes()[0].is_ascii_alphanumeric() {
        return Err(format!(
            "{name:?} is not a valid keyspace name: it must consist of letters, digits, dots, hyphens and underscores, and begin with a letter or a digit"
        ));
    }
    Ok(())
}

/// The name of the keyspace that exists from the start.
pub const DEFAULT_KEYSPACE: &str = "default";

/// Whether a keyspace belongs to a job, and is hidden from clients. [`check_name`] refuses such names.
pub fn is_hidden(name: &str) -> bool {
    name.starts_with('_')
}

/// The name prefix of SQL's keyspaces.
pub const SQL_PREFIX: &str = "sql-";

/// Ends the names of a reference table's keyspaces.
pub const SQL_REFERENCE_SUFFIX: &str = ".r";

/// The prefix of the keys of a table's large values, from cluster version 10. They follow its rows, and change only with them.
pub const SQL_LARGE_VALUES: &[u8] = &[u8::MAX];

/// The keyspace of the SQL catalog.
pub const SQL_CATALOG: &str = "sql-catalog";

/// Ends the hidden name under which a job loads an ordered SQL table or index, so that it is colocated like one.
pub const STAGED_TABLE_SUFFIX: &str = ".sql";

/// The mutable settings of a keyspace.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct KeyspaceSettings {
    /// The number of replicas of its partitions; none means the cluster's default. If it is set at creation,
    /// the keyspace gets its own partitions.
    pub replicas: Option<u32>,
    /// How long history stays readable, in milliseconds; none means `storage.history_ms`. If it is set at
    /// creation, the keyspace gets its own partitions.
    pub history_ms: Option<u64>,
    /// The node group for each key prefix; the longest matching prefix applies. Only for the placement
    /// `directory`. The prefixes are fixed at creation, but their groups can change.
    pub directory: BTreeMap<String, String>,
    /// The default TTL of values in milliseconds; none or zero means no expiry.
    pub ttl_ms: Option<u64>,
    /// The maximum number of keys; none means unlimited.
    pub keys_max: Option<u64>,
    /// The maximum size of its keys and values in bytes, each counted once; none means unlimited.
    pub bytes_max: Option<u64>,
    /// The maximum rate of operations on its keys, per node; none means unlimited.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub requests_per_second: Option<u64>,
    /// The maximum rate of key and value bytes received and sent, per node; none means unlimited.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bytes_per_second: Option<u64>,
    /// Whether every operation on its keys is recorded in the audit log.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub audit: bool,
}

/// The amount of live data in a keyspace.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Usage {
    /// Keys that have a value.
    pub keys: u64,
    /// The size of these keys and their values in bytes.
    pub bytes: u64,
}

impl std::ops::AddAssign for Usage {
    fn add_assign(&mut self, more: Self) {
        self.keys += more.keys;
        self.bytes += more.bytes;
    }
}

impl KeyspaceSettings {
    /// The rate limits.
    pub fn rate(&self) -> Rate {
        Rate { requests: self.requests_per_second, bytes: self.bytes_per_second }
    }

    /// Whether the keyspace has a quota.
    pub fn is_limited(&self) -> bool {
        self.keys_max.is_some() || self.bytes_max.is_some()
    }

    /// The reason for rejecting further puts, if a quota is exhausted.
    pub fn over_limit(&self, usage: Usage) -> Option<String> {
        match (self.keys_max, self.bytes_max) {
            (Some(max), _) if usage.keys >= max => {
                Some(format!("it has {} keys, the limit is {max}", usage.keys))
            }
            (_, Some(max)) if usage.bytes >= max => {
                Some(format!("its keys and values have {} bytes, the limit is {max}", usage.bytes))
            }
            _ => None,
        }
    }

    /// Whether these settings require dedicated partitions.
    pub fn want_own_partitions(&self) -> bool {
        self.replicas.is_some() || self.history_ms.is_some()
    }

    /// The group of nodes that should hold the keys from `first_key` on, in a partition that ends with its longest prefix.
    pub fn group_of(&self, first_key: &[u8]) -> Option<&str> {
        let of_key = self.directory.iter().filter(|(prefix, _)| first_key.starts_with(prefix.as_bytes()));
        of_key.max_by_key(|(prefix, _)| prefix.len()).map(|(_, group)| group.as_str())
    }

    /// The TTL of values that are written without one.
    pub fn lifetime(&self) -> Lifetime {
        Lifetime::of_ms(self.ttl_ms.unwrap_or_default())
    }

    /// Validates the settings.
    ///
    /// # Errors
    /// The reason why they are invalid.
    pub fn check(&self) -> Result<(), String> {
        self.lifetime().check().map_err(|error| error.message)?;
        if self.requests_per_second == Some(0) || self.bytes_per_second == Some(0) {
            return Err("a rate limit must be at least 1 per second".to_owned());
        }
        if let Some(history_ms) = self.history_ms
            && !(HISTORY_MS_MIN..=HISTORY_MS_MAX).contains(&history_ms)
        {
            return Err(format!(
                "a history of {history_ms} ms, a keyspace has {HISTORY_MS_MIN} to {HISTORY_MS_MAX} ms"
            ));
        }
        if self.directory.len() > DIRECTORY_MAX {
            return Err(format!("{} prefixes, a keyspace has at most {DIRECTORY_MAX}", self.directory.len()));
        }
        for (prefix, group) in &self.directory {
            check_name(group)
                .map_err(|_| format!("{group:?}, for the prefix {prefix:?}, is not a valid group name"))?;
        }
        match self.replicas {
            Some(replicas) if !(1..=REPLICATION_MAX).contains(&(replicas as usize)) => {
                Err(format!("{replicas} replicas, a keyspace has 1 to {REPLICATION_MAX}"))
            }
            _ => Ok(()),
        }
    }
}

/// The definition of a new keyspace.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewKeyspace {
    /// The keyspace's name.
    pub name: String,
    /// The placement of its keys.
    pub placement: Placement,
    /// The kind of its keys.
    #[serde(default)]
    pub keys: KeyKind,
    /// How its values are stored.
    #[serde(default)]
    pub compression: Compression,
    /// For an ordered placement, the first key of each partition except the first.
    #[serde(default)]
    pub bounds: Vec<Bytes>,
    /// The rest. Default settings are omitted, because they would double the size of a list of definitions.
    #[serde(default, skip_serializing_if = "are_default")]
    pub settings: KeyspaceSettings,
}

fn are_default(settings: &KeyspaceSettings) -> bool {
    *settings == KeyspaceSettings::default()
}

/// A request about keyspaces.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum KeyspaceRequest {
    /// Creates a keyspace. Repeating it with an identical definition has no effect.
    Make(NewKeyspace),
    /// Replaces a keyspace's settings.
    Alter {
        /// The keyspace's name.
        name: String,
        /// The complete new settings.
        settings: KeyspaceSettings,
    },
    /// Drops a keyspace and all its keys.
    Drop {
        /// The keyspace's name.
        name: String,
    },
    /// Lists the keyspaces. Returns [`KeyspaceResponse::List`].
    List,
}

impl KeyspaceRequest {
    /// Whether it changes anything.
    pub fn is_write(&self) -> bool {
        !matches!(self, Self::List)
    }
}

/// The response to a [`KeyspaceRequest`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum KeyspaceResponse {
    /// The keyspace exists as requested.
    Is(KeyspaceView),
    /// All keyspaces, sorted by name.
    List(Vec<KeyspaceView>),
    /// The name is free again, and the keys can no longer be read or written.
    Dropped,
}

/// A keyspace as reported to clients.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyspaceView {
    /// The keyspace's name.
    pub name: String,
    /// The keyspace's number.
    pub id: KeyspaceId,
    /// The keyspace's settings.
    pub settings: KeyspaceSettings,
    /// The keyspace's dedicated partitions; empty if it shares partitions with other keyspaces.
    pub partitions: Vec<PartitionId>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn id_encodes_placement_key_kind_and_compression() {
        let placements = [
            Placement::Whole,
            Placement::Hash,
            Placement::Range,
            Placement::Directory,
            Placement::Column,
            Placement::Prefix(b'/'),
            Placement::LOCAL,
        ];
        let values = [Compression::None, Compression::Lz4];
        for placement in placements {
            for (keys, values) in [KeyKind::Text, KeyKind::Bytes].into_iter().zip(values) {
                let id = KeyspaceId::new(NUMBER_MAX, placement, keys).with_compression(values);
                assert_eq!((id.number(), id.placement()), (NUMBER_MAX, placement));
                assert_eq!((id.keys(), id.compression()), (keys, values));
                assert!(id < KeyspaceId::INTERNAL);
            }
        }
        let default = KeyspaceId::DEFAULT;
        assert_eq!(default, KeyspaceId::new(1, Placement::Whole, KeyKind::Text));
        assert_eq!(default.to_string(), "ks1");
    }

    #[test]
    fn shared_part_is_the_tag_or_first_component() {
        let part = |placement: Placement, key: &'static str| {
            placement.shared_part(key.as_bytes()).map(|part| std::str::from_utf8(part).expect("text"))
        };
        let tag = |key| part(Placement::Hash, key);
        assert_eq!([tag("a{b}c{d}"), tag("{b}"), tag("}a{b}")], [Some("b"); 3]);
        assert_eq!([tag("ab"), tag("a{b"), tag("a{}{b}"), tag("a}b{")], [None; 4]);
        let component = |key| part(Placement::Prefix(b'/'), key);
        assert_eq!([component("a/b/c"), component("a/"), component("/a")], [Some("a"), Some("a"), Some("")]);
        assert_eq!(
            [component("ab"), part(Placement::Whole, "{a}/b"), part(Placement::Range, "{a}/b")],
            [None; 3]
        );
    }

    #[test]
    fn empty_oversized_and_non_utf8_keys_are_rejected() {
        for (kind, max) in [(KeyKind::Text, KEY_BYTES_MAX), (KeyKind::Bytes, BINARY_KEY_BYTES_MAX)] {
            assert!(kind.check(&vec![b'k'; max]).is_ok());
            let error = kind.check(&vec![b'k'; max + 1]).expect_err("over the limit");
            assert_eq!(error.message, format!("the key has {} bytes, the limit is {max}", max + 1));
            assert_eq!(kind.check(b"").expect_err("empty").message, "the key is empty");
        }
        assert!(KeyKind::Bytes.check(b"ab\xff").is_ok());
        let error = KeyKind::Text.check(b"ab\xff").expect_err("not UTF-8");
        assert_eq!(error.message, "the key is not UTF-8 at byte 2");
    }

    #[test]
    fn quota_applies_once_usage_reaches_it() {
        let limits = |keys_max, bytes_max| KeyspaceSettings { keys_max, bytes_max, ..Default::default() };
        let usage = Usage { keys: 7, bytes: 100 };
        for (settings, is_over) in [
            (limits(None, None), false),
            (limits(Some(8), Some(101)), false),
            (limits(Some(7), None), true),
            (limits(Some(8), Some(100)), true),
        ] {
            assert_eq!(settings.over_limit(usage).is_some(), is_over, "{settings:?}");
        }
    }

    #[test]
    fn the_longest_prefix_names_the_group() {
        let directory = [("eu/", "europe"), ("eu/fr/", "france")];
        let directory = directory.map(|(prefix, group)| (prefix.to_owned(), group.to_owned()));
        let settings = KeyspaceSettings { directory: directory.into(), ..KeyspaceSettings::default() };
        let groups = [&b"eu/"[..], b"eu/de", b"eu/fr/1", b"eu0", b""].map(|first| settings.group_of(first));
        assert_eq!(groups, [Some("europe"), Some("europe"), Some("france"), None, None]);
    }

    #[test]
    fn names_allow_only_plain_characters() {
        for good in ["a", "redis-0", "Shop.orders_2", "9"] {
            assert_eq!(check_name(good), Ok(()), "{good}");
        }
        for bad in ["", "-a", ".", "a b", "a/b", "grün", &"a".repeat(65)] {
            assert!(check_name(bad).is_err(), "{bad}");
        }
    }
}
