//! Privileges on tables, views and sequences.
//!
//! The cluster stores an access control list for each user, each role and `PUBLIC`. SQL reaches storage under an internal identity, so
//! every check happens in this crate, against the session's [`Authority`]:
//!
//! | checked in | what |
//! |---|---|
//! | `bind/privileges.rs` | relations that a query reads, locks or modifies |
//! | `exec/subplan.rs` | sequence functions, whose argument is known only at run time |
//! | `session/authorize.rs` | all other statements, before they change anything |
//!
//! Foreign keys, and the tables under a permanent view, are accessed without a check, as if by their owner.
//!
//! **Caveat:** superusers own all permanent objects. There are no other owners, no column privileges and no grant options.

mod authority;
pub(crate) mod key_value;
mod roles;

pub use authority::Authority;
pub use roles::{AclChange, Grant, Grantee, RoleChange, Roles, User};

pub(crate) use authority::Rights;

use crate::catalog::{Object, ObjectId};
use std::collections::BTreeMap;
use std::ops::{BitAnd, BitOr, BitOrAssign, Sub};

/// An access control list: the privileges of one grantee, by object.
pub type Acl = BTreeMap<ObjectId, Privileges>;

/// A set of privileges. The cluster stores these bits, so their meaning is permanent.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct Privileges(pub u16);

impl Privileges {
    pub(crate) const NONE: Self = Self(0);
    pub(crate) const INSERT: Self = Self(1);
    pub(crate) const SELECT: Self = Self(1 << 1);
    pub(crate) const UPDATE: Self = Self(1 << 2);
    pub(crate) const DELETE: Self = Self(1 << 3);
    pub(crate) const TRUNCATE: Self = Self(1 << 4);
    pub(crate) const REFERENCES: Self = Self(1 << 5);
    pub(crate) const TRIGGER: Self = Self(1 << 6);
    pub(crate) const USAGE: Self = Self(1 << 8);

    /// `SELECT`, `INSERT`, `UPDATE` and `DELETE`.
    pub(crate) const DML: Self = Self(0b1111);
    /// All privileges of a table or view.
    pub(crate) const OF_TABLE: Self = Self(0b111_1111);
    /// All privileges of a sequence.
    pub(crate) const OF_SEQUENCE: Self = Self(Self::SELECT.0 | Self::UPDATE.0 | Self::USAGE.0);

    /// Each privilege with its keyword and its letter, in the order of PostgreSQL's `aclitem`.
    const EACH: [(Self, &str, char); 8] = [
        (Self::INSERT, "INSERT", 'a'),
        (Self::SELECT, "SELECT", 'r'),
        (Self::UPDATE, "UPDATE", 'w'),
        (Self::DELETE, "DELETE", 'd'),
        (Self::TRUNCATE, "TRUNCATE", 'D'),
        (Self::REFERENCES, "REFERENCES", 'x'),
        (Self::TRIGGER, "TRIGGER", 't'),
        (Self::USAGE, "USAGE", 'U'),
    ];

    /// All privileges that apply to an object of this kind.
    pub(crate) fn of(object: &Object) -> Self {
        match object {
            Object::Table(_) | Object::View(_) => Self::OF_TABLE,
            Object::Sequence(_) => Self::OF_SEQUENCE,
            _ => Self::NONE,
        }
    }

    pub(crate) fn named(keyword: &str) -> Option<Self> {
        Self::EACH.into_iter().find(|(_, name, _)| name.eq_ignore_ascii_case(keyword)).map(|(one, ..)| one)
    }

    pub(crate) fn keywords(self) -> impl Iterator<Item = &'static str> {
        Self::EACH.into_iter().filter(move |(one, ..)| self.contains(*one)).map(|(_, name, _)| name)
    }

    pub(crate) fn letters(self) -> String {
        Self::EACH.into_iter().filter(|(one, ..)| self.contains(*one)).map(|(.., letter)| letter).collect()
    }

    pub(crate) fn is_empty(self) -> bool {
        self == Self::NONE
    }

    pub(crate) fn contains(self, other: Self) -> bool {
        self & other == other
    }

    pub(crate) fn intersects(self, other: Self) -> bool {
        !(self & other).is_empty()
    }
}

impl BitOr for Privileges {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }
}

impl BitOrAssign for Privileges {
    fn bitor_assign(&mut self, other: Self) {
        self.0 |= other.0;
    }
}

impl BitAnd for Privileges {
    type Output = Self;

    fn bitand(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }
}

impl Sub for Privileges {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }
}

/// Adds the entries of one list to another.
pub(crate) fn merge(into: &mut Acl, from: &Acl) {
    for (id, privileges) in from {
        *into.entry(*id).or_default() |= *privileges;
    }
}
