//! Expressions.

use super::{Ident, QualifiedName, Query, Span, TypeName};

#[derive(Debug, Clone, PartialEq)]
pub enum Expr {
    Column(QualifiedName),
    /// `t.*` outside of a select list.
    WholeRow(QualifiedName),
    Literal(Literal, Span),
    /// `$1`.
    Param(usize),
    /// `DEFAULT`, as the value of a column.
    Default,
    /// `date '2000-01-01'`.
    TypedLiteral(Box<TypedLiteral>),
    Paren(Box<Self>),
    Prefix {
        operator: String,
        operand: Box<Self>,
    },
    Binary {
        operator: String,
        /// The schema in `OPERATOR(schema.op)`, unless it is `pg_catalog`.
        schema: Option<String>,
        /// The span of the operator.
        span: Span,
        left: Box<Self>,
        right: Box<Self>,
    },
    And(Vec<Self>),
    Or(Vec<Self>),
    Not(Box<Self>),
    Is {
        operand: Box<Self>,
        test: IsTest,
        negated: bool,
    },
    IsDistinctFrom {
        left: Box<Self>,
        right: Box<Self>,
        negated: bool,
    },
    Between {
        operand: Box<Self>,
        low: Box<Self>,
        high: Box<Self>,
        negated: bool,
        symmetric: bool,
    },
    InList {
        operand: Box<Self>,
        list: Vec<Self>,
        negated: bool,
    },
    InSubquery {
        operand: Box<Self>,
        query: Box<Query>,
        negated: bool,
    },
    /// `= ANY (…)` or `= ALL (…)`, of an array or a subquery.
    Quantified {
        operator: String,
        left: Box<Self>,
        right: Box<Self>,
        all: bool,
    },
    Like {
        kind: LikeKind,
        operand: Box<Self>,
        pattern: Box<Self>,
        escape: Option<Box<Self>>,
        negated: bool,
    },
    AtTimeZone {
        operand: Box<Self>,
        zone: Box<Self>,
    },
    Collate {
        operand: Box<Self>,
        collation: Box<QualifiedName>,
    },
    /// `a::t` if `is_postfix`, and otherwise `CAST(a AS t)`.
    Cast {
        operand: Box<Self>,
        ty: Box<TypeName>,
        is_postfix: bool,
    },
    Call(Box<Call>),
    Case {
        operand: Option<Box<Self>>,
        branches: Vec<(Self, Self)>,
        otherwise: Option<Box<Self>>,
    },
    Array(Vec<Self>),
    /// `ARRAY(SELECT …)`.
    ArraySubquery(Box<Query>),
    Row(Vec<Self>),
    Subquery(Box<Query>),
    Exists(Box<Query>),
    /// Subscripts and fields of a value.
    Indirection {
        base: Box<Self>,
        accessors: Vec<Accessor>,
    },
}

impl Expr {
    pub fn without_parens(&self) -> &Self {
        let mut expr = self;
        while let Self::Paren(inner) = expr {
            expr = inner;
        }
        expr
    }

    /// Returns the name if it is a column without a qualifier.
    pub fn as_name(&self) -> Option<&str> {
        match self {
            Self::Column(name) if name.qualifiers.is_empty() => Some(name.name()),
            _ => None,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Literal {
    Null,
    Bool(bool),
    /// In decimal digits, without a sign.
    Number(String),
    String(String),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TypedLiteral {
    pub ty: TypeName,
    pub text: String,
    /// The span of the string.
    pub span: Span,
    /// The fields of `interval '1' day` or `interval '1:30' hour to minute`, in lower case.
    pub unit: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IsTest {
    Null,
    True,
    False,
    Unknown,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LikeKind {
    Like,
    ILike,
    SimilarTo,
}

#[derive(Debug, Clone, PartialEq)]
pub enum Accessor {
    Field(Ident),
    /// `(value).*`. It is the last accessor.
    Star,
    Subscript(Expr),
    Slice(Option<Expr>, Option<Expr>),
}

/// A call of a function, an aggregate or a window function.
#[derive(Debug, Clone, PartialEq)]
pub struct Call {
    pub name: QualifiedName,
    pub syntax: CallSyntax,
    pub args: Vec<Expr>,
    /// The names of the last arguments, as in `f(1, b => 2)`.
    pub arg_names: Vec<Ident>,
    /// The last argument has `VARIADIC`.
    pub is_variadic: bool,
    /// `count(*)`.
    pub is_star: bool,
    pub is_distinct: bool,
    pub order_by: Vec<SortBy>,
    pub within_group: Vec<SortBy>,
    pub filter: Option<Expr>,
    pub over: Option<Over>,
}

impl Call {
    /// Whether it has only positional arguments, and no clause.
    pub fn is_plain(&self) -> bool {
        let has_order = !self.order_by.is_empty() || !self.within_group.is_empty();
        let has_clause = self.is_star || self.is_distinct || self.filter.is_some() || self.over.is_some();
        !matches!(self.syntax, CallSyntax::Position | CallSyntax::Json(_) | CallSyntax::IsJson(_))
            && self.arg_names.is_empty()
            && !self.is_variadic
            && !has_order
            && !has_clause
    }

    pub fn new(name: QualifiedName, syntax: CallSyntax, args: Vec<Expr>) -> Self {
        Self {
            name,
            syntax,
            args,
            arg_names: Vec::new(),
            is_variadic: false,
            is_star: false,
            is_distinct: false,
            order_by: Vec::new(),
            within_group: Vec::new(),
            filter: None,
            over: None,
        }
    }
}

/// The way in which a call was written. The arguments are in the order of the text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CallSyntax {
    Plain,
    /// Without parentheses, such as `CURRENT_DATE`.
    Keyword,
    /// `EXTRACT(a FROM b)`.
    Extract,
    /// `POSITION(a IN b)`.
    Position,
    /// `OVERLAY(a PLACING b FROM c FOR d)`.
    Overlay,
    /// `SUBSTRING(a FROM b FOR c)`.
    Substring,
    /// `TRIM(BOTH b FROM a)`. The string is the first argument.
    Trim,
    /// `JSON_OBJECT`, `JSON_ARRAY` and their aggregates. The keys and values of an object alternate.
    Json(JsonClauses),
    /// `a IS JSON`.
    IsJson(JsonTest),
}

/// The clauses of a SQL/JSON constructor. `FORMAT JSON` is a cast of its argument, and `RETURNING text` one of the call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct JsonClauses {
    pub omits_nulls: bool,
    pub has_unique_keys: bool,
    /// Without `RETURNING`, the types of the arguments decide.
    pub returns_jsonb: Option<bool>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct JsonTest {
    /// `VALUE`, `SCALAR`, `ARRAY` or `OBJECT`.
    pub item: &'static str,
    pub has_unique_keys: bool,
}

impl JsonClauses {
    /// Writes a call with the name of a constructor. `order` is the `ORDER BY` clause of an aggregate.
    pub fn written(self, name: &str, args: &[String], order: &str) -> String {
        let items: Vec<String> = match name.starts_with("json_object") {
            true => args.chunks(2).map(|pair| pair.join(" : ")).collect(),
            false => args.to_vec(),
        };
        let nulls = match (self.omits_nulls, name.starts_with("json_object")) {
            (true, true) => " ABSENT ON NULL",
            (false, false) => " NULL ON NULL",
            _ => "",
        };
        let unique = if self.has_unique_keys { " WITH UNIQUE KEYS" } else { "" };
        let returns = self.returns_jsonb.map_or("", |is_binary| match is_binary {
            true => " RETURNING jsonb",
            false => " RETURNING json",
        });
        let list = format!("{}{order}{nulls}{unique}{returns}", items.join(", "));
        format!("{}({})", name.to_uppercase(), list.trim_start())
    }
}

impl std::fmt::Display for JsonTest {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("IS JSON")?;
        if self.item != "VALUE" {
            write!(f, " {}", self.item)?;
        }
        f.write_str(if self.has_unique_keys { " WITH UNIQUE KEYS" } else { "" })
    }
}

#[derive(Debug, Clone, PartialEq)]
pub struct SortBy {
    pub expr: Expr,
    pub descending: bool,
    pub nulls_first: Option<bool>,
}

#[derive(Debug, Clone, PartialEq)]
pub enum Over {
    Named(Ident),
    Spec(Box<WindowSpec>),
}

#[derive(Debug, Clone, Default, PartialEq)]
pub struct WindowSpec {
    /// The named window that it extends.
    pub base: Option<Ident>,
    pub partition_by: Vec<Expr>,
    pub order_by: Vec<SortBy>,
    pub frame: Option<Frame>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct Frame {
    pub unit: FrameUnit,
    pub start: FrameBound,
    pub end: FrameBound,
    pub exclusion: FrameExclusion,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FrameExclusion {
    NoOthers,
    CurrentRow,
    Group,
    Ties,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FrameUnit {
    Rows,
    Range,
    Groups,
}

#[derive(Debug, Clone, PartialEq)]
pub enum FrameBound {
    UnboundedPreceding,
    Preceding(Expr),
    CurrentRow,
    Following(Expr),
    UnboundedFollowing,
}
