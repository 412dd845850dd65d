//! Sets of privileges.

use super::{AclItem, AclKind, Object, ObjectId, PUBLIC_ROLE, RoleId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ops::{BitAnd, BitOr, BitOrAssign, Sub};

/// An access control list of the cluster: the privileges of one grantee, by object.
pub type Acl = BTreeMap<ObjectId, Privileges>;

/// A set of privileges. The cluster stores these bits, so their meaning is permanent.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Privileges(pub u16);

impl Privileges {
    pub const NONE: Self = Self(0);
    pub const INSERT: Self = Self(1);
    pub const SELECT: Self = Self(1 << 1);
    pub const UPDATE: Self = Self(1 << 2);
    pub const DELETE: Self = Self(1 << 3);
    pub const TRUNCATE: Self = Self(1 << 4);
    pub const REFERENCES: Self = Self(1 << 5);
    pub const TRIGGER: Self = Self(1 << 6);
    pub const EXECUTE: Self = Self(1 << 7);
    pub const USAGE: Self = Self(1 << 8);
    pub const CREATE: Self = Self(1 << 9);
    pub const TEMPORARY: Self = Self(1 << 10);
    pub const CONNECT: Self = Self(1 << 11);

    /// A marker in the cluster's list for `PUBLIC`: the table's rows may hold values of dropped columns, so key-value clients must not read it.
    pub const DROPPED_COLUMN_MARKER: Self = Self(1 << 13);
    /// A marker in the cluster's list for `PUBLIC`: the table has row-level security, so key-value clients must not read it.
    pub const ROW_SECURITY_MARKER: Self = Self(1 << 14);
    /// A marker in the cluster's list for a user or role: the OID is that of its record in the catalog.
    pub const ROLE_MARKER: Self = Self(1 << 15);

    /// `SELECT`, `INSERT`, `UPDATE` and `DELETE`.
    pub const DML: Self = Self(0b1111);
    /// All privileges of a table or view.
    pub const OF_TABLE: Self = Self(0b111_1111);
    /// All privileges of a column.
    pub const OF_COLUMN: Self = Self(0b10_0111);
    /// All privileges of a sequence.
    pub const OF_SEQUENCE: Self = Self(Self::SELECT.0 | Self::UPDATE.0 | Self::USAGE.0);

    /// Each privilege with its keyword and its letter, in the order of PostgreSQL's `aclitem`.
    pub const EACH: [(Self, &str, char); 12] = [
        (Self::INSERT, "INSERT", 'a'),
        (Self::SELECT, "SELECT", 'r'),
        (Self::UPDATE, "UPDATE", 'w'),
        (Self::DELETE, "DELETE", 'd'),
        (Self::TRUNCATE, "TRUNCATE", 'D'),
        (Self::REFERENCES, "REFERENCES", 'x'),
        (Self::TRIGGER, "TRIGGER", 't'),
        (Self::EXECUTE, "EXECUTE", 'X'),
        (Self::USAGE, "USAGE", 'U'),
        (Self::CREATE, "CREATE", 'C'),
        (Self::TEMPORARY, "TEMPORARY", 'T'),
        (Self::CONNECT, "CONNECT", 'c'),
    ];

    pub fn named(keyword: &str) -> Option<Self> {
        let keyword = if keyword.eq_ignore_ascii_case("TEMP") { "TEMPORARY" } else { keyword };
        Self::EACH.into_iter().find(|(_, name, _)| name.eq_ignore_ascii_case(keyword)).map(|(one, ..)| one)
    }

    pub fn keywords(self) -> impl Iterator<Item = &'static str> {
        Self::EACH.into_iter().filter(move |(one, ..)| self.contains(*one)).map(|(_, name, _)| name)
    }

    pub fn is_empty(self) -> bool {
        self == Self::NONE
    }

    pub fn contains(self, other: Self) -> bool {
        self & other == other
    }

    pub fn intersects(self, other: Self) -> bool {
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
pub fn merge_acl(into: &mut Acl, from: &Acl) {
    for (id, privileges) in from {
        *into.entry(*id).or_default() |= *privileges;
    }
}

impl AclKind {
    /// None for an object that has an owner, but no privileges.
    pub fn of(object: &Object) -> Option<Self> {
        match object {
            Object::Table(_) | Object::View(_) => Some(Self::Relation),
            Object::Sequence(_) => Some(Self::Sequence),
            Object::Function(_) => Some(Self::Function),
            Object::Type(_) => Some(Self::Type),
            Object::Schema(_) => Some(Self::Schema),
            _ => None,
        }
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Relation => "relation",
            Self::Sequence => "sequence",
            Self::Function => "function",
            Self::Type => "type",
            Self::Schema => "schema",
            Self::Database => "database",
        }
    }

    /// All privileges that apply to it.
    pub fn privileges(self) -> Privileges {
        match self {
            Self::Relation => Privileges::OF_TABLE,
            Self::Sequence => Privileges::OF_SEQUENCE,
            Self::Function => Privileges::EXECUTE,
            Self::Type => Privileges::USAGE,
            Self::Schema => Privileges::USAGE | Privileges::CREATE,
            Self::Database => Privileges::CREATE | Privileges::TEMPORARY | Privileges::CONNECT,
        }
    }

    /// The privileges before the first `GRANT` or `REVOKE`.
    pub fn default_acl(self, owner: RoleId) -> Vec<AclItem> {
        let public = match self {
            Self::Relation | Self::Sequence | Self::Schema => Privileges::NONE,
            Self::Function | Self::Type | Self::Database => self.privileges() - Privileges::CREATE,
        };
        let items = [AclItem::new(PUBLIC_ROLE, owner, public), AclItem::new(owner, owner, self.privileges())];
        items.into_iter().filter(|item| !item.privileges.is_empty()).collect()
    }
}

impl AclItem {
    /// An entry without grant options.
    pub fn new(grantee: RoleId, grantor: RoleId, privileges: Privileges) -> Self {
        Self { grantee, grantor, privileges, grantable: Privileges::NONE }
    }
}
