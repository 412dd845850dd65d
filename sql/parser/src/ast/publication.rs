//! Statements about publications.

use super::{Expr, Ident, NamedOption, QualifiedName};

#[derive(Debug, Clone, PartialEq)]
pub enum PublicationStatement {
    Create { name: Ident, all_tables: bool, objects: PublicationObjects, options: Vec<NamedOption> },
    Alter { name: Ident, action: AlterPublication },
    Drop { names: Vec<Ident>, if_exists: bool },
}

#[derive(Debug, Clone, PartialEq)]
pub enum AlterPublication {
    Add(PublicationObjects),
    Set(PublicationObjects),
    Drop(PublicationObjects),
    Options(Vec<NamedOption>),
    Owner(Ident),
    Rename(Ident),
    Comment(Option<String>),
}

#[derive(Debug, Clone, Default, PartialEq)]
pub struct PublicationObjects {
    pub tables: Vec<PublicationTable>,
    /// None stands for `CURRENT_SCHEMA`.
    pub schemas: Vec<Option<Ident>>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct PublicationTable {
    pub name: QualifiedName,
    pub only: bool,
    pub columns: Vec<Ident>,
    pub filter: Option<Expr>,
}

impl PublicationStatement {
    /// Returns the command tag.
    pub fn command(&self) -> &'static str {
        match self {
            Self::Create { .. } => "CREATE PUBLICATION",
            Self::Alter { action: AlterPublication::Comment(_), .. } => "COMMENT",
            Self::Alter { .. } => "ALTER PUBLICATION",
            Self::Drop { .. } => "DROP PUBLICATION",
        }
    }
}
