//! The part of a run that a partition reads, if it shares the run's file with the other targets of a split or merge.

use crate::change_records::home_of;
use crate::ids::KeyspaceId;
use crate::key::{EncodedKey, Token, keyspace_of, ring_token_of, same_token_prefix};
use crate::span::Span;
use crate::timestamp::Timestamp;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// A filter on the entries of a run. It never includes a partition's internal keys.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Slice {
    /// The first key.
    pub(super) start: EncodedKey,
    /// Keys are below this.
    pub(super) end: EncodedKey,
    /// The first token on the ring.
    first_token: Token,
    /// Tokens are below this.
    end_token: Option<Token>,
    /// Keyspaces that are left out.
    excluded: BTreeSet<KeyspaceId>,
    /// Versions are not newer than this.
    pub(super) upto: Timestamp,
    /// Its run has change records. It includes those whose homes it includes, even beyond `end`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) has_records: bool,
}

/// A key that a slice excludes, and the neighbours that it excludes too.
#[derive(Debug, Clone, Copy)]
pub(super) enum Hidden<'a> {
    /// All keys before the slice's start.
    Before,
    /// All keys from its end on.
    After,
    /// All keys with this prefix.
    Prefix(&'a [u8]),
    /// Only this key.
    Key,
}

impl Slice {
    /// The versions of a partition's keys up to a timestamp, without some keyspaces.
    pub fn new(span: &Span, excluded: BTreeSet<KeyspaceId>, upto: Timestamp) -> Self {
        let first_of = |keyspace| EncodedKey::from_parts(keyspace, b"");
        let (start, end) = (first_of(KeyspaceId(0)), first_of(KeyspaceId::INTERNAL));
        let all =
            Self { start, end, first_token: Token(0), end_token: None, excluded, upto, has_records: false };
        match span.start.keyspace.filter(|_| span.is_ordered()) {
            Some(keyspace) => Self {
                start: EncodedKey::from_parts(keyspace, &span.start.first_key),
                end: match &span.end {
                    Some(end) => EncodedKey::from_parts(keyspace, &end.first_key),
                    None => first_of(KeyspaceId(keyspace.0 + 1)),
                },
                ..all
            },
            None => Self {
                first_token: span.start.start,
                end_token: span.end.as_ref().map(|end| end.start),
                ..all
            },
        }
    }

    /// The same without further keyspaces.
    pub(crate) fn without(&self, keyspaces: impl Iterator<Item = KeyspaceId>) -> Self {
        let mut slice = self.clone();
        slice.excluded.extend(keyspaces);
        slice
    }

    /// The timestamp of the first split or merge that shared the run.
    pub fn upto(&self) -> Timestamp {
        self.upto
    }

    /// The intersection with an earlier slice of a run that has these keyspaces.
    pub(super) fn narrow(&self, earlier: Option<&Self>, keyspaces: impl Iterator<Item = KeyspaceId>) -> Self {
        let (other, keyspaces) = (earlier.unwrap_or(self), Vec::from_iter(keyspaces));
        Self {
            start: Ord::max(&self.start, &other.start).clone(),
            end: Ord::min(&self.end, &other.end).clone(),
            first_token: self.first_token.max(other.first_token),
            end_token: self.end_token.into_iter().chain(other.end_token).min(),
            has_records: keyspaces.contains(&KeyspaceId::CHANGES),
            excluded: keyspaces
                .into_iter()
                .filter(|id| self.excluded.contains(id) || other.excluded.contains(id))
                .collect(),
            upto: self.upto.min(other.upto),
        }
    }

    /// All keys that it includes are below this.
    pub(super) fn limit(&self) -> &[u8] {
        if self.has_records { &[u8::MAX; EncodedKey::KEYSPACE_BYTES] } else { self.end.as_bytes() }
    }

    /// Whether it can include keys of a keyspace.
    pub(super) fn overlaps(&self, keyspace: KeyspaceId) -> bool {
        self.start.keyspace() <= keyspace
            && (EncodedKey::from_parts(keyspace, b"") < self.end || keyspace == KeyspaceId::CHANGES)
            && !self.excluded.contains(&keyspace)
    }

    /// None if it includes the key.
    pub(super) fn hides<'a>(&self, key: &'a [u8]) -> Option<Hidden<'a>> {
        if let Some(home) = home_of(key) {
            return self.hides(home).map(|_| Hidden::Key);
        }
        if *key < *self.start.as_bytes() {
            return Some(Hidden::Before);
        }
        if *key >= *self.end.as_bytes() {
            return Some(Hidden::After);
        }
        if self.excluded.contains(&keyspace_of(key)) {
            return Some(key.get(..EncodedKey::KEYSPACE_BYTES).map_or(Hidden::Key, Hidden::Prefix));
        }
        if self.first_token == Token(0) && self.end_token.is_none() {
            return None;
        }

        let token = ring_token_of(key);
        let is_inside = self.first_token <= token && self.end_token.is_none_or(|end| token < end);
        (!is_inside).then(|| same_token_prefix(key).map_or(Hidden::Key, Hidden::Prefix))
    }
}
