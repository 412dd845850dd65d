//! Co-located merge joins. A child table whose key begins with its parent's primary key has its rows in the same partitions, in the same order.
//! So a leader merges a page of children with the page of parents that begins at the first child.

use super::{PackedPage, Step};
use crate::plan::Expr;
use serde::{Deserialize, Serialize};
use trandb_sql_catalog::encoding::{Part, decode_key, token_prefix};
use trandb_sql_catalog::stored::{Entry, RowReader};
use trandb_sql_types::value::{Row, Value};

/// The side of a join that has at most one row for each row of the fragment's scan.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Parent {
    pub keyspace: String,
    pub reader: RowReader,
    /// Filters and projections of its rows before the join.
    pub steps: Vec<Step>,
    /// The number of columns after these steps.
    pub width: usize,
    /// Its columns precede the child's.
    pub is_left: bool,
    /// A child without a match is returned with NULLs.
    pub is_optional: bool,
    /// A further condition on the joined row.
    pub on: Option<Expr>,
    /// The columns of its key, if there are several. A node that cannot decode the field leaves the fragment to its sender.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub key: Vec<Part>,
    /// It is a semi join, or with [`Self::is_optional`] an anti join. Fields are encoded by position, so this needs [`Self::key`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub only_filters: bool,
}

/// Whether a parent's key sorts before that of a child's parent. No encoded column is a prefix of another, so a key is the parent's if the
/// child's begins with it.
pub(super) fn precedes_parent(parent: &[u8], child: &[u8]) -> bool {
    parent < &child[..child.len().min(parent.len())]
}

impl Parent {
    /// Returns the key that a child's parent has. A damaged key is reported when its row is read.
    pub(super) fn key_of<'a>(&self, child: &'a [u8]) -> &'a [u8] {
        if self.key.is_empty() {
            return token_prefix(child);
        }
        decode_key(child, &self.key).map_or(child, |(_, rest)| &child[..child.len() - rest.len()])
    }

    /// Returns the leading children whose parents are on the page if they exist.
    pub(super) fn covered<'a>(&self, children: &'a [Entry<'a>], parents: &PackedPage) -> &'a [Entry<'a>] {
        let is_covered =
            |(key, _): &Entry<'_>| parents.next.as_ref().is_none_or(|next| self.key_of(key) < &next[..]);
        &children[..children.partition_point(is_covered)]
    }

    /// Writes the joined row. Without a parent, its columns are NULL.
    pub(super) fn combine(&self, child: &[Value], parent: Option<&[Value]>, joined: &mut Row) {
        joined.clear();
        for is_parent in [self.is_left, !self.is_left] {
            match (is_parent, parent) {
                (false, _) => joined.extend_from_slice(child),
                (true, Some(parent)) => joined.extend_from_slice(parent),
                (true, None) => joined.resize(joined.len() + self.width, Value::Null),
            }
        }
    }
}

/// The position of a merge in a page of parents.
pub(super) struct Cursor<'a> {
    /// The memory of the page.
    pub(super) page: &'a bytes::Bytes,
    /// The entries that do not precede the last child's parent.
    pub(super) rest: &'a [Entry<'a>],
    /// The first of them, once decoded. The inner `None` means that the parent's steps rejected it.
    pub(super) decoded: Option<Option<Row>>,
}

impl<'a> Cursor<'a> {
    /// Advances to a child's parent, and returns its entry if it exists.
    pub(super) fn seek(&mut self, child: &[u8]) -> Option<&'a Entry<'a>> {
        while let [(first, _), rest @ ..] = self.rest
            && precedes_parent(first, child)
        {
            (self.rest, self.decoded) = (rest, None);
        }
        self.rest.first().filter(|(first, _)| child.starts_with(first))
    }
}
