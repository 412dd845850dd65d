//! The stored record of a user-defined type.

use crate::definitions::{Dependency, is_default};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use trandb_sql_types::data_types::{Modifier, ObjectId, Type, TypeIdentity};
use trandb_sql_types::error::{Result, SqlError, state};

/// The distance between the numbers of enum labels, which leaves room for later ones.
const LABEL_STEP: i64 = 1 << 32;

/// An enum, a domain, a composite type or a range type.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct UserType {
    /// Its OID.
    pub id: ObjectId,
    /// The OID of its array type.
    pub array_id: ObjectId,
    /// Its schema.
    pub schema: ObjectId,
    /// Its name.
    pub name: String,
    /// The labels of an enum, by the numbers that stand for them.
    pub labels: BTreeMap<i64, String>,
    /// It got the name of a built-in type at cluster version 6 or later, and does not hide that type.
    #[serde(default, skip_serializing_if = "is_default")]
    pub yields_to_built_in: bool,
    /// The rest of its definition.
    #[serde(default, skip_serializing_if = "is_default")]
    pub kind: TypeKind,
    /// The dependencies of a domain's default and checks.
    #[serde(default, skip_serializing_if = "is_default")]
    pub dependencies: Vec<Dependency>,
}

/// The kinds of user-defined types.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub enum TypeKind {
    /// `CREATE TYPE … AS ENUM`
    #[default]
    Enum,
    /// `CREATE DOMAIN`
    Domain(Domain),
    /// `CREATE TYPE … AS (…)`
    Composite {
        /// Its OID in `pg_class`.
        relation: ObjectId,
        /// Its attributes, numbered from one. None for a dropped one.
        attributes: Vec<Option<(String, TypeReference)>>,
    },
    /// `CREATE TYPE … AS RANGE`
    Range {
        /// The type of its bounds.
        subtype: TypeReference,
        /// Its multirange type.
        multirange: TypeIdentity,
    },
}

/// A type as a definition declares it.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct TypeReference {
    /// The OID of the base type.
    pub type_id: u32,
    /// The modifier or domain.
    pub modifier: Modifier,
    /// The collation, if that is not the type's.
    #[serde(default, skip_serializing_if = "is_default")]
    pub collation: Option<ObjectId>,
}

impl TypeReference {
    pub fn new((ty, modifier): (Type, Modifier)) -> Self {
        Self { type_id: ty.oid(), modifier, collation: None }
    }

    /// The OID of the domain, or else of the type.
    pub fn oid(self) -> u32 {
        self.modifier.domain().unwrap_or(self.type_id)
    }
}

/// The definition of a domain.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Domain {
    /// The underlying type, which may be another domain.
    pub base: TypeReference,
    /// NULL is refused.
    pub not_null: bool,
    /// The default of columns that have none.
    pub default: Option<String>,
    /// Its check constraints.
    pub checks: Vec<DomainCheck>,
}

/// A check constraint of a domain.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct DomainCheck {
    /// Its OID.
    pub id: ObjectId,
    /// Its name.
    pub name: String,
    /// A condition on the column `value`.
    pub expression: String,
    /// Stored values may violate it.
    pub is_not_valid: bool,
}

impl UserType {
    pub(super) fn identity(&self) -> TypeIdentity {
        TypeIdentity { id: self.id, array_id: self.array_id, schema: self.schema, name: self.name.clone() }
    }

    /// Whether it needs cluster version 6.
    pub fn is_extended(&self) -> bool {
        self.kind != TypeKind::Enum
    }

    /// Its definition, if it is a domain.
    pub fn domain(&self) -> Option<&Domain> {
        if let TypeKind::Domain(domain) = &self.kind { Some(domain) } else { None }
    }

    /// The same, to change it.
    pub fn domain_mut(&mut self) -> Option<&mut Domain> {
        if let TypeKind::Domain(domain) = &mut self.kind { Some(domain) } else { None }
    }

    /// A domain with only the constraints that stored values must satisfy now, and did not have to before. None if there are none.
    pub fn constraints_since(&self, old: &Self) -> Option<Self> {
        let (old, mut added) = (old.domain()?, self.clone());
        let domain = added.domain_mut()?;
        domain.not_null &= !old.not_null;
        domain.checks.retain(|check| {
            !check.is_not_valid && old.checks.iter().all(|known| known.id != check.id || known.is_not_valid)
        });
        (domain.not_null || !domain.checks.is_empty()).then_some(added)
    }

    pub fn multirange(&self) -> Option<&TypeIdentity> {
        if let TypeKind::Range { multirange, .. } = &self.kind { Some(multirange) } else { None }
    }

    /// The OIDs of all types that it defines.
    pub(crate) fn oids(&self) -> impl Iterator<Item = u32> {
        [self.id, self.array_id]
            .into_iter()
            .chain(self.multirange().into_iter().flat_map(|own| [own.id, own.array_id]))
    }

    /// Returns the number for a new label: at the end, or directly before or after another label.
    ///
    /// # Errors
    /// `54000` if no number is free there.
    pub fn label_position(&self, beside: Option<(i64, bool)>) -> Result<i64> {
        let Some((number, is_after)) = beside else {
            return Ok(self.labels.keys().next_back().map_or(LABEL_STEP, |last| last + LABEL_STEP));
        };
        let (lower, upper) = if is_after {
            (
                number,
                self.labels.range(number + 1..).next().map_or(number + 2 * LABEL_STEP, |(next, _)| *next),
            )
        } else {
            (
                self.labels.range(..number).next_back().map_or(number - 2 * LABEL_STEP, |(next, _)| *next),
                number,
            )
        };

        // Labels are often added in a series, so most of the room is left on the side that has had fewer insertions.
        let start = lower.div_euclid(LABEL_STEP) * LABEL_STEP;
        let is_inserted = |number: &&i64| **number > start && **number < start + LABEL_STEP;
        let below = self.labels.keys().filter(is_inserted).filter(|number| **number <= lower).count() as i64;
        let above = self.labels.keys().filter(is_inserted).count() as i64 - below;
        let between = lower + ((upper - lower) / (below + above + 2) * (above + 1)).max(1);
        if between >= upper {
            return Err(SqlError::new(
                state::PROGRAM_LIMIT_EXCEEDED,
                "no sort position is left for an enum label at that place",
            ));
        }
        Ok(between)
    }
}
