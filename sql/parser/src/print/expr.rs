//! Prints expressions.

use super::{clause, list, string, when};
use crate::ast::{
    Accessor, Call, CallSyntax, Expr, Frame, FrameBound, FrameExclusion, FrameUnit, IsTest, LikeKind,
    Literal, Over, SortBy, TypedLiteral, WindowSpec,
};
use crate::precedence::{self, Dialect, Level, is_split_when_stored};
use std::fmt::{Display, Formatter, Result};

/// The least and the greatest precedence that an expression has in any dialect.
fn levels(expr: &Expr) -> (Level, Level) {
    let [a, b] = [Dialect::Postgres, Dialect::Stored].map(|dialect| match expr {
        Expr::Or(_) => precedence::OR,
        Expr::And(_) => precedence::AND,
        Expr::Not(_) => precedence::NOT,
        Expr::Is { .. } | Expr::IsDistinctFrom { .. } => precedence::IS,
        Expr::Call(call) if matches!(call.syntax, CallSyntax::IsJson(_)) => precedence::IS,
        Expr::Between { .. } | Expr::InList { .. } | Expr::InSubquery { .. } | Expr::Like { .. } => {
            precedence::LIKE
        }
        Expr::Binary { schema: Some(_), .. } => precedence::qualified(dialect),
        Expr::Binary { operator, .. } | Expr::Quantified { operator, .. } => {
            match is_split_when_stored(operator) {
                true => precedence::qualified(dialect),
                false => precedence::infix(operator, dialect),
            }
        }
        Expr::Prefix { operator, .. } => precedence::prefix(operator, dialect),
        Expr::AtTimeZone { .. } => precedence::AT_TIME_ZONE,
        Expr::Collate { .. } => precedence::COLLATE,
        Expr::Cast { is_postfix: true, .. } => precedence::CAST,
        _ => precedence::ATOM,
    });
    (a.min(b), a.max(b))
}

/// An infix operator, in a form that every dialect reads as one.
fn infix(operator: &str) -> impl Display {
    std::fmt::from_fn(move |f| match is_split_when_stored(operator) {
        true => write!(f, "OPERATOR({operator})"),
        false => f.write_str(operator),
    })
}

/// An operand, in parentheses unless it binds more tightly than its operator in every dialect.
struct Operand<'a> {
    expr: &'a Expr,
    is_bare: bool,
}

impl Display for Operand<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        if self.is_bare { self.expr.fmt(f) } else { write!(f, "({})", self.expr) }
    }
}

impl Expr {
    fn right<'a>(&self, operand: &'a Self) -> Operand<'a> {
        Operand { expr: operand, is_bare: levels(operand).0 > levels(self).1 }
    }

    /// The first operand, which may continue a chain of operators that associate to the left.
    fn left<'a>(&self, operand: &'a Self) -> Operand<'a> {
        let (least, greatest) = levels(self);
        let is_chain =
            least == greatest && least >= precedence::OTHER && levels(operand) == (least, greatest);
        Operand { expr: operand, is_bare: is_chain || self.right(operand).is_bare }
    }

    fn junction(&self, f: &mut Formatter<'_>, operands: &[Self], word: &str) -> Result {
        operands
            .iter()
            .enumerate()
            .try_for_each(|(number, operand)| write!(f, "{}{}", when(number > 0, word), self.right(operand)))
    }
}

impl Display for Expr {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        let not = |negated: &bool| when(*negated, " NOT");
        match self {
            Self::Column(name) => name.fmt(f),
            Self::WholeRow(table) => write!(f, "{table}.*"),
            Self::Literal(literal, _) => literal.fmt(f),
            Self::Param(number) => write!(f, "${number}"),
            Self::Default => f.write_str("DEFAULT"),
            Self::TypedLiteral(literal) => literal.fmt(f),
            Self::Paren(inner) => write!(f, "({inner})"),
            Self::Prefix { operator, operand } => {
                write!(f, "{operator}{}{}", when(!matches!(&**operator, "+" | "-"), " "), self.right(operand))
            }
            Self::Binary { operator, schema: Some(schema), left, right, .. } => {
                write!(
                    f,
                    "{} OPERATOR(\"{}\".{operator}) {}",
                    self.left(left),
                    schema.replace('"', "\"\""),
                    self.right(right)
                )
            }
            Self::Binary { operator, left, right, .. } => {
                write!(f, "{} {} {}", self.left(left), infix(operator), self.right(right))
            }
            Self::And(operands) => self.junction(f, operands, " AND "),
            Self::Or(operands) => self.junction(f, operands, " OR "),
            Self::Not(operand) => write!(f, "NOT {}", self.right(operand)),
            Self::Is { operand, test, negated } => {
                let test = match test {
                    IsTest::Null => "NULL",
                    IsTest::True => "TRUE",
                    IsTest::False => "FALSE",
                    IsTest::Unknown => "UNKNOWN",
                };
                write!(f, "{} IS{} {test}", self.left(operand), not(negated))
            }
            Self::IsDistinctFrom { left, right, negated } => {
                write!(f, "{} IS{} DISTINCT FROM {}", self.left(left), not(negated), self.right(right))
            }
            Self::Between { operand, low, high, negated, symmetric } => {
                write!(
                    f,
                    "{}{} BETWEEN{}",
                    self.left(operand),
                    not(negated),
                    when(*symmetric, " SYMMETRIC")
                )?;
                // The grammar takes no `COLLATE` or `AT TIME ZONE` in the lower bound.
                let is_bare = self.right(low).is_bare
                    && !matches!(**low, Self::Collate { .. } | Self::AtTimeZone { .. });
                write!(f, " {} AND {}", Operand { expr: low, is_bare }, self.right(high))
            }
            Self::InList { operand, list: items, negated } => {
                write!(f, "{}{} IN ({})", self.left(operand), not(negated), list(items))
            }
            Self::InSubquery { operand, query, negated } => {
                write!(f, "{}{} IN ({query})", self.left(operand), not(negated))
            }
            Self::Quantified { operator, left, right, all } => {
                write!(f, "{} {} {} ", self.left(left), infix(operator), if *all { "ALL" } else { "ANY" })?;
                Operand { expr: right, is_bare: matches!(**right, Self::Subquery(_)) }.fmt(f)
            }
            Self::Like { kind, operand, pattern, escape, negated } => {
                let kind = match kind {
                    LikeKind::Like => "LIKE",
                    LikeKind::ILike => "ILIKE",
                    LikeKind::SimilarTo => "SIMILAR TO",
                };
                write!(f, "{}{} {kind} {}", self.left(operand), not(negated), self.right(pattern))?;
                escape.iter().try_for_each(|escape| write!(f, " ESCAPE {}", self.right(escape)))
            }
            Self::AtTimeZone { operand, zone } => {
                write!(f, "{} AT TIME ZONE {}", self.left(operand), self.right(zone))
            }
            Self::Collate { operand, collation } => write!(f, "{} COLLATE {collation}", self.left(operand)),
            Self::Cast { operand, ty, is_postfix: true } => write!(f, "{}::{ty}", self.left(operand)),
            Self::Cast { operand, ty, is_postfix: false } => write!(f, "CAST({operand} AS {ty})"),
            Self::Call(call) => call.fmt(f),
            Self::Case { operand, branches, otherwise } => {
                f.write_str("CASE")?;
                operand.iter().try_for_each(|operand| write!(f, " {operand}"))?;
                branches
                    .iter()
                    .try_for_each(|(condition, result)| write!(f, " WHEN {condition} THEN {result}"))?;
                otherwise.iter().try_for_each(|otherwise| write!(f, " ELSE {otherwise}"))?;
                f.write_str(" END")
            }
            Self::Array(elements) => write!(f, "ARRAY[{}]", list(elements)),
            Self::ArraySubquery(query) => write!(f, "ARRAY({query})"),
            Self::Row(fields) => write!(f, "ROW({})", list(fields)),
            Self::Subquery(query) => write!(f, "({query})"),
            Self::Exists(query) => write!(f, "EXISTS ({query})"),
            Self::Indirection { base, accessors } => {
                let is_bare =
                    matches!(**base, Self::Column(_) | Self::Param(_) | Self::Paren(_) | Self::Subquery(_));
                Operand { expr: base, is_bare }.fmt(f)?;
                accessors.iter().try_for_each(|accessor| accessor.fmt(f))
            }
        }
    }
}

impl Display for Literal {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        match self {
            Self::Null => f.write_str("NULL"),
            Self::Bool(value) => value.fmt(f),
            Self::Number(digits) => f.write_str(digits),
            Self::String(text) => string(f, text),
        }
    }
}

impl Display for TypedLiteral {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        if self.ty.keyword() != Some("interval") || self.unit.is_none() && !self.ty.modifiers.is_empty() {
            write!(f, "{} ", self.ty)?;
            return string(f, &self.text);
        }
        f.write_str("INTERVAL ")?;
        string(f, &self.text)?;
        self.unit.iter().try_for_each(|unit| write!(f, " {}", unit.to_uppercase()))?;
        clause("(", &self.ty.modifiers, ")").fmt(f)
    }
}

impl Display for Accessor {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        match self {
            Self::Field(name) => write!(f, ".{name}"),
            Self::Star => f.write_str(".*"),
            Self::Subscript(index) => write!(f, "[{index}]"),
            Self::Slice(lower, upper) => write!(f, "[{}:{}]", list(lower.as_slice()), list(upper.as_slice())),
        }
    }
}

impl Display for Call {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        let name = &self.name;
        match (self.syntax, &self.args[..]) {
            (CallSyntax::Keyword, _) => return f.write_str(&name.name().to_uppercase()),
            (CallSyntax::Extract, [Expr::Literal(Literal::String(field), _), source]) => {
                let is_word =
                    !field.is_empty() && field.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_');
                f.write_str("EXTRACT(")?;
                if is_word { f.write_str(field) } else { string(f, field) }?;
                return write!(f, " FROM {source})");
            }
            (_, [text, Expr::Literal(Literal::String(form), _)])
                if name.to_string() == "normalize" && matches!(&**form, "NFC" | "NFD" | "NFKC" | "NFKD") =>
            {
                return write!(f, "{name}({text}, {form})");
            }
            (CallSyntax::Position, [part, whole]) => {
                let [part, whole] =
                    [part, whole].map(|expr| Operand { expr, is_bare: levels(expr).0 > precedence::LIKE });
                return write!(f, "{name}({part} IN {whole})");
            }
            (CallSyntax::Overlay, [whole, part, start, length @ ..]) => {
                return write!(
                    f,
                    "{name}({whole} PLACING {part} FROM {start}{})",
                    clause(" FOR ", length, "")
                );
            }
            (CallSyntax::Substring, [whole, start, length @ ..]) => {
                return write!(f, "{name}({whole} FROM {start}{})", clause(" FOR ", length, ""));
            }
            // In a stored definition, `TRIM` in capitals gives its column its name of cluster version 1.
            (CallSyntax::Trim, [whole]) => return write!(f, "trim({whole})"),
            (CallSyntax::Trim, [whole, characters]) => {
                let side = match name.name() {
                    "ltrim" => "LEADING",
                    "rtrim" => "TRAILING",
                    _ => "BOTH",
                };
                return write!(f, "trim({side} {characters} FROM {whole})");
            }
            (CallSyntax::IsJson(test), [expr]) => {
                return write!(f, "{} {test}", Operand { expr, is_bare: levels(expr).0 > precedence::IS });
            }
            (CallSyntax::Json(clauses), args) => {
                let args: Vec<String> = args.iter().map(ToString::to_string).collect();
                let order = clause(" ORDER BY ", &self.order_by, "").to_string();
                f.write_str(&clauses.written(name.name(), &args, &order))?;
                return self.write_clauses(f);
            }
            _ => write!(f, "{name}({}{}", when(self.is_distinct, "DISTINCT "), when(self.is_star, "*"))?,
        }
        let positional = self.args.len() - self.arg_names.len();
        for (number, arg) in self.args.iter().enumerate() {
            let name = number.checked_sub(positional).map_or(&[][..], |named| &self.arg_names[named..=named]);
            let variadic = when(self.is_variadic && number + 1 == self.args.len(), "VARIADIC ");
            write!(f, "{}{variadic}{}{arg}", when(number > 0, ", "), clause("", name, " => "))?;
        }
        write!(f, "{})", clause(" ORDER BY ", &self.order_by, ""))?;
        self.write_clauses(f)
    }
}

impl Call {
    /// The clauses after the arguments.
    fn write_clauses(&self, f: &mut Formatter<'_>) -> Result {
        clause(" WITHIN GROUP (ORDER BY ", &self.within_group, ")").fmt(f)?;
        clause(" FILTER (WHERE ", self.filter.as_slice(), ")").fmt(f)?;
        match &self.over {
            None => Ok(()),
            Some(Over::Named(name)) => write!(f, " OVER {name}"),
            Some(Over::Spec(window)) => write!(f, " OVER {window}"),
        }
    }
}

impl Display for SortBy {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        let nulls = self.nulls_first.map_or("", |first| if first { " NULLS FIRST" } else { " NULLS LAST" });
        write!(f, "{}{}{nulls}", self.expr, when(self.descending, " DESC"))
    }
}

impl Display for WindowSpec {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        let (base, frame) = (list(self.base.as_slice()), clause(" ", self.frame.as_slice(), ""));
        let (partition, order) =
            (clause(" PARTITION BY ", &self.partition_by, ""), clause(" ORDER BY ", &self.order_by, ""));
        write!(f, "({})", format!("{base}{partition}{order}{frame}").trim_start())
    }
}

impl Display for Frame {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        let unit = match self.unit {
            FrameUnit::Rows => "ROWS",
            FrameUnit::Range => "RANGE",
            FrameUnit::Groups => "GROUPS",
        };
        let exclusion = match self.exclusion {
            FrameExclusion::NoOthers => "",
            FrameExclusion::CurrentRow => " EXCLUDE CURRENT ROW",
            FrameExclusion::Group => " EXCLUDE GROUP",
            FrameExclusion::Ties => " EXCLUDE TIES",
        };
        write!(f, "{unit} BETWEEN {} AND {}{exclusion}", self.start, self.end)
    }
}

impl Display for FrameBound {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        match self {
            Self::UnboundedPreceding => f.write_str("UNBOUNDED PRECEDING"),
            Self::Preceding(offset) => write!(f, "{offset} PRECEDING"),
            Self::CurrentRow => f.write_str("CURRENT ROW"),
            Self::Following(offset) => write!(f, "{offset} FOLLOWING"),
            Self::UnboundedFollowing => f.write_str("UNBOUNDED FOLLOWING"),
        }
    }
}
