//! Names, types and positions.

use std::ops::Range;

/// A range of bytes in the parsed text. It is empty for a node that was not parsed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Span {
    pub start: u32,
    pub end: u32,
}

impl Span {
    /// Returns the span from its start to the end of `last`.
    pub fn to(self, last: Self) -> Self {
        Self { start: self.start, end: last.end }
    }

    pub fn range(self) -> Range<usize> {
        self.start as usize..self.end as usize
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ident {
    /// In lower case, unless it was quoted.
    pub name: String,
    pub is_quoted: bool,
    pub span: Span,
}

impl Ident {
    pub fn quoted(name: impl Into<String>) -> Self {
        Self { name: name.into(), is_quoted: true, span: Span::default() }
    }
}

/// A name such as `schema.table.column`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QualifiedName {
    pub qualifiers: Vec<Ident>,
    pub last: Ident,
}

impl QualifiedName {
    /// Returns the last part.
    pub fn name(&self) -> &str {
        &self.last.name
    }

    /// Returns the part before the last.
    pub fn qualifier(&self) -> Option<&str> {
        self.qualifiers.last().map(|ident| &*ident.name)
    }

    /// Returns the name without its last part.
    pub fn parent(&self) -> Option<Self> {
        let (last, qualifiers) = self.qualifiers.split_last()?;
        Some(Self { qualifiers: qualifiers.to_vec(), last: last.clone() })
    }

    pub fn span(&self) -> Span {
        self.qualifiers.first().unwrap_or(&self.last).span.to(self.last.span)
    }

    pub(crate) fn push(&mut self, part: Ident) {
        self.qualifiers.push(std::mem::replace(&mut self.last, part));
    }
}

impl From<Ident> for QualifiedName {
    fn from(last: Ident) -> Self {
        Self { qualifiers: Vec::new(), last }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TypeName {
    /// A type of several keywords has them as one unquoted name, such as `timestamp with time zone`.
    pub name: QualifiedName,
    /// A first modifier that is a name or a string, as in `geometry(Point, 4326)`.
    pub label: Option<String>,
    /// The numbers in parentheses.
    pub modifiers: Vec<i64>,
    pub is_array: bool,
    /// The fields of an interval type in lower case, such as `day to second`.
    pub interval_fields: Option<String>,
}

impl TypeName {
    pub fn named(name: QualifiedName) -> Self {
        Self { name, label: None, modifiers: Vec::new(), is_array: false, interval_fields: None }
    }

    /// Returns the name if it has neither quotes nor a schema.
    pub fn keyword(&self) -> Option<&str> {
        (self.name.qualifiers.is_empty() && !self.name.last.is_quoted).then(|| self.name.name())
    }
}

/// An option of `WITH (…)`, `COPY` or `EXPLAIN`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NamedOption {
    pub name: String,
    pub value: Option<String>,
}

impl NamedOption {
    /// Returns the value of a Boolean option, or none if it is something else.
    pub fn is_on(&self) -> Option<bool> {
        match self.value.as_deref().map(str::to_lowercase).as_deref() {
            None | Some("true" | "on" | "yes" | "1") => Some(true),
            Some("false" | "off" | "no" | "0") => Some(false),
            Some(_) => None,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ObjectKind {
    Table,
    View,
    MaterializedView,
    PropertyGraph,
    Sequence,
    Index,
    Type,
    Domain,
    Collation,
    Schema,
    Database,
}

impl ObjectKind {
    pub fn keyword(self) -> &'static str {
        match self {
            Self::Table => "TABLE",
            Self::View => "VIEW",
            Self::MaterializedView => "MATERIALIZED VIEW",
            Self::PropertyGraph => "PROPERTY GRAPH",
            Self::Sequence => "SEQUENCE",
            Self::Index => "INDEX",
            Self::Type => "TYPE",
            Self::Domain => "DOMAIN",
            Self::Collation => "COLLATION",
            Self::Schema => "SCHEMA",
            Self::Database => "DATABASE",
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SetValue {
    /// The values, separated by commas.
    Text(String),
    /// The text of an interval, for `SET TIME ZONE`.
    Interval(String),
}

/// The `SET` or `RESET` clause of a function, a role or a database.
#[derive(Debug, Clone, PartialEq)]
pub enum SettingChange {
    Set {
        name: String,
        value: SetValue,
    },
    FromCurrent(String),
    /// Also `SET … TO DEFAULT`. None stands for `ALL`.
    Reset(Option<String>),
}
