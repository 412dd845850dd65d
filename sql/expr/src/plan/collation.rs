//! Collations in plans: their derivation while an expression is bound, and the calls that apply them afterwards.

use super::{Expr, Kind};
use crate::functions::collation::{COLLATE, UNCOLLATE, internal};
use trandb_sql_catalog::definitions::{DEFAULT_COLLATION, OBJECT_ID_END, ObjectId};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::value::{Collator, Value};

/// The collation of an expression, and its precedence in the bits above the OID. It fits in the padding of [`Expr`].
#[derive(Debug, Default, Clone, Copy)]
pub struct Derivation(u32);

/// It does not change the value of an expression: `GROUP BY a` also groups `a COLLATE "C"`.
impl PartialEq for Derivation {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Derivation {
    /// The binder has not derived it yet.
    pub const PENDING: Self = Self(0);
    /// The database's collation, which yields to any other. A type without collations has it too.
    pub const DEFAULT: Self = Self::new(1, DEFAULT_COLLATION);
    /// Two implicit collations conflict.
    pub const INDETERMINATE: Self = Self::new(3, 0);

    const fn new(precedence: u32, id: ObjectId) -> Self {
        Self(precedence * OBJECT_ID_END + id)
    }

    /// That of a column or a variable. The inverse of [`Self::id`].
    pub fn implicit(id: ObjectId) -> Self {
        match id {
            0 => Self::INDETERMINATE,
            DEFAULT_COLLATION => Self::DEFAULT,
            _ => Self::new(2, id),
        }
    }

    /// That of a column which may declare none, and then has the collation of its type.
    pub fn declared(id: Option<ObjectId>) -> Self {
        id.map_or(Self::PENDING, Self::implicit)
    }

    /// That of a `COLLATE` clause.
    pub fn explicit(id: ObjectId) -> Self {
        Self::new(4, id)
    }

    /// Zero if it is pending or indeterminate.
    pub fn id(self) -> ObjectId {
        self.0 % OBJECT_ID_END
    }

    /// The inverse of [`Self::declared`], but None for the database's collation too.
    pub fn unless_default(self) -> Option<ObjectId> {
        (self.precedence() > Self::DEFAULT.precedence()).then(|| self.id())
    }

    pub fn precedence(self) -> u32 {
        self.0 / OBJECT_ID_END
    }

    pub fn is_pending(self) -> bool {
        self.0 == Self::PENDING.0
    }

    pub fn is_explicit(self) -> bool {
        self.precedence() > Self::INDETERMINATE.precedence()
    }

    /// That of a literal, parameter or constructor once it is given a type: only a `COLLATE` clause remains.
    #[must_use]
    pub fn for_literal(self, ty: Type) -> Self {
        if self.is_explicit() && ty.is_collatable() { self } else { Self::PENDING }
    }

    /// The same, seen from outside of its query.
    #[must_use]
    pub fn as_implicit(self) -> Self {
        if self.is_explicit() { Self::implicit(self.id()) } else { self }
    }
}

impl Expr {
    /// Makes its strings compare by a collator.
    #[must_use]
    pub fn collated(mut self, collator: Option<Collator>) -> Self {
        if let Some(collator) = collator {
            self.collate_by(Value::Bytes(collator.to_bytes().into()));
        }
        self
    }

    /// The same by a rule: the bytes of a collator, or a record with a rule or NULL for each field.
    pub fn collate_by(&mut self, rule: Value) {
        self.pass_to(COLLATE, rule);
    }

    /// Returns to ordinary strings after an operation that returns one of its collated inputs.
    pub fn uncollate(&mut self) {
        self.pass_to(UNCOLLATE, Value::Bool(true));
    }

    /// Makes it the first argument of an internal function of collations that returns the same type.
    pub fn pass_to(&mut self, function: &str, setting: Value) {
        let operand = Self { kind: std::mem::replace(&mut self.kind, Kind::Const(Value::Null)), ..*self };
        self.kind = Kind::Call {
            function: internal(function),
            args: vec![operand, Self::value(setting, Type::Internal)],
        };
    }

    pub fn is_collated(&self) -> bool {
        matches!(&self.kind, Kind::Call { function, .. } if function.name == COLLATE)
    }

    /// The operand of [`Self::collate_by`], or else itself.
    pub fn uncollated(&self) -> &Self {
        match &self.kind {
            Kind::Call { args, .. } if self.is_collated() => &args[0],
            _ => self,
        }
    }

    pub fn uncollated_mut(&mut self) -> &mut Self {
        if !self.is_collated() {
            return self;
        }
        let Kind::Call { args, .. } = &mut self.kind else { unreachable!("it is a call") };
        &mut args[0]
    }

    /// The inverse of [`Self::collated`]. A collated record stays as it is.
    pub fn split_collator(&self) -> (&Self, Option<Collator>) {
        if let Kind::Call { args, .. } = &self.kind
            && self.is_collated()
            && let Some(Value::Bytes(bytes)) = args[1].as_const()
            && let Ok(collator) = Collator::from_bytes(bytes)
        {
            return (&args[0], Some(collator));
        }
        (self, None)
    }
}
