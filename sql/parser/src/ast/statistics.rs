//! Statements about extended statistics.

use super::{Expr, Ident, QualifiedName};

#[derive(Debug, Clone, PartialEq)]
pub enum StatisticsDdl {
    Create(CreateStatistics),
    Alter { name: QualifiedName, action: AlterStatistics },
    Drop { names: Vec<QualifiedName>, if_exists: bool },
}

#[derive(Debug, Clone, PartialEq)]
pub struct CreateStatistics {
    pub name: QualifiedName,
    pub if_not_exists: bool,
    pub kinds: Vec<Ident>,
    /// Columns and expressions.
    pub keys: Vec<Expr>,
    pub table: QualifiedName,
}

#[derive(Debug, Clone, PartialEq)]
pub enum AlterStatistics {
    Rename(Ident),
    SetSchema(Ident),
    SetOwner(Ident),
    SetTarget(i64),
    /// `COMMENT ON STATISTICS`.
    Comment(Option<String>),
}

impl StatisticsDdl {
    pub(super) fn command(&self) -> &'static str {
        match self {
            Self::Create(_) => "CREATE STATISTICS",
            Self::Alter { action: AlterStatistics::Comment(_), .. } => "COMMENT",
            Self::Alter { .. } => "ALTER STATISTICS",
            Self::Drop { .. } => "DROP STATISTICS",
        }
    }
}
