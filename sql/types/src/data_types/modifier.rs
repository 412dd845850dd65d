//! Type modifiers, and domains.
//!
//! A domain is its base [`Type`] with a modifier that holds the domain's negated OID, or that of its array type. Code that ignores
//! modifiers thus sees the base type, and casts enforce the domain like any other modifier.

use super::spatial::SpatialModifier;
use super::{ObjectId, Type};
use serde::{Deserialize, Serialize};

/// A type's length, precision or scale, encoded as PostgreSQL's type modifier. -1 for none.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Modifier(pub i32);

impl Modifier {
    /// No limit.
    pub const NONE: Self = Self(-1);

    /// The least OID of a domain, which belongs to `information_schema`.
    pub const FIRST_DOMAIN: ObjectId = 14_800;

    /// The modifier of a domain, or of the array type of a domain.
    pub fn of_domain(oid: ObjectId) -> Self {
        Self(oid.cast_signed().wrapping_neg())
    }

    /// The inverse of [`Self::of_domain`].
    pub fn domain(self) -> Option<ObjectId> {
        (self.0 <= -Self::FIRST_DOMAIN.cast_signed()).then(|| self.0.unsigned_abs())
    }

    /// Keeps a domain, and drops any other modifier.
    #[must_use]
    pub fn only_domain(self) -> Self {
        self.domain().map_or(Self::NONE, Self::of_domain)
    }

    /// The OID of the declared type: the domain, or else `ty`.
    pub fn type_oid(self, ty: Type) -> ObjectId {
        self.domain().unwrap_or_else(|| ty.oid())
    }

    /// The value of `pg_attribute.atttypmod`.
    pub fn typmod(self) -> i32 {
        self.0.max(-1)
    }

    /// The modifier for a maximum number of characters.
    pub fn length(characters: u32) -> Self {
        Self(characters as i32 + 4)
    }

    /// The maximum number of characters.
    pub fn characters(self) -> Option<usize> {
        usize::try_from(self.0 - 4).ok()
    }

    /// The modifier for a precision and a scale.
    pub fn digits(precision: u16, scale: i16) -> Self {
        Self((i32::from(precision) << 16 | i32::from(scale) & 0x7ff) + 4)
    }

    /// The inverse of [`Self::digits`].
    pub fn precision_and_scale(self) -> Option<(u32, i32)> {
        let packed = self.0 - 4;
        let scale = ((packed & 0x7ff) ^ 1024) - 1024;
        (self.0 >= 4).then_some(((packed >> 16) as u32 & 0xffff, scale))
    }

    /// The upper half has a bit for each field, and the lower half is the precision.
    fn describe_interval(self) -> String {
        const FIELDS: [(&str, u32); 6] =
            [("year", 2), ("month", 1), ("day", 3), ("hour", 10), ("minute", 11), ("second", 12)];
        let (bits, digits) = (self.0 >> 16, self.0 & 0xffff);
        let mut fields = FIELDS.iter().filter(|(_, bit)| bits != 0x7fff && bits >> bit & 1 == 1);
        let first = fields.next().map(|(name, _)| format!(" {name}"));
        let last = fields.next_back().map(|(name, _)| format!(" to {name}"));
        let precision = (digits != 0xffff).then(|| format!("({digits})"));
        [Some("interval".to_owned()), first, last, precision].into_iter().flatten().collect()
    }

    /// The type's name with this modifier, as `format_type` shows it.
    pub fn describe(self, ty: Type) -> String {
        let element = ty.element().filter(|_| matches!(ty, Type::Array(_))).unwrap_or(ty);
        let name = match element {
            _ if self.0 < 0 => element.to_string(),
            Type::Varchar | Type::Char => match self.characters() {
                Some(characters) => format!("{element}({characters})"),
                None => element.to_string(),
            },
            Type::Numeric => match self.precision_and_scale() {
                Some((precision, scale)) => format!("numeric({precision},{scale})"),
                None => "numeric".to_owned(),
            },
            Type::Timestamp => format!("timestamp({}) without time zone", self.0),
            Type::Timestamptz => format!("timestamp({}) with time zone", self.0),
            Type::Time => format!("time({}) without time zone", self.0),
            Type::Timetz => format!("time({}) with time zone", self.0),
            Type::Bit | Type::Varbit => format!("{element}({})", self.0),
            Type::Geometry | Type::Geography => {
                format!("{element}{}", SpatialModifier::unpack(self).unwrap_or_default())
            }
            Type::Interval => self.describe_interval(),
            _ => element.to_string(),
        };
        if matches!(ty, Type::Array(_)) { format!("{name}[]") } else { name }
    }
}

/// The attributes of a base type, as `information_schema` shows them. Each is None where it does not apply.
impl Modifier {
    /// The maximum length in characters or bits.
    pub fn character_length(self, ty: Type) -> Option<i64> {
        match ty {
            Type::Varchar | Type::Char => self.characters().map(|length| length as i64),
            Type::Bit | Type::Varbit => (self.0 >= 0).then_some(self.0.into()),
            _ => None,
        }
    }

    /// The maximum length in bytes.
    pub fn octet_length(self, ty: Type) -> Option<i64> {
        matches!(ty, Type::Text | Type::Varchar | Type::Char)
            .then(|| self.character_length(ty).map_or(1 << 30, |length| (length * 4).min(1 << 30)))
    }

    /// The number of digits in [`Self::numeric_radix`].
    pub fn numeric_precision(self, ty: Type) -> Option<i64> {
        match ty {
            Type::Float4 => Some(24),
            Type::Float8 => Some(53),
            Type::Numeric => Some(self.precision_and_scale()?.0.into()),
            _ => ty.is_integer().then(|| i64::from(ty.size()) * 8),
        }
    }

    /// The base of the precision and the scale.
    pub fn numeric_radix(self, ty: Type) -> Option<i64> {
        if ty == Type::Numeric { Some(10) } else { self.numeric_precision(ty).map(|_| 2) }
    }

    /// The number of fractional digits of an exact number.
    pub fn numeric_scale(self, ty: Type) -> Option<i64> {
        if ty == Type::Numeric {
            Some(self.precision_and_scale()?.1.into())
        } else {
            ty.is_integer().then_some(0)
        }
    }

    /// The number of fractional digits of the seconds.
    pub fn datetime_precision(self, ty: Type) -> Option<i64> {
        let digits = if ty == Type::Date { 0 } else { (self.0 & 0xffff).min(6) };
        matches!(ty.category(), 'D' | 'T').then_some(digits.into())
    }

    /// The fields of an interval, such as `YEAR TO MONTH`.
    pub fn interval_fields(self, ty: Type) -> Option<String> {
        self.describe(ty).strip_prefix("interval ").filter(|_| ty == Type::Interval).map(str::to_uppercase)
    }
}
