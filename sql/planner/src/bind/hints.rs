//! Chooses the types of parameters from their values, for clients that declare none.
//!
//! A value keeps its type, as if it were a literal. The types that inference would give correct two disadvantages of that: see [`Usage::refine`].
//!
//! **Caveats.** The choice does not depend on the data. An `integer` is widened only to `bigint`, even if a float was inferred for it.

use trandb_sql_expr::plan::{Expr, Kind};
use trandb_sql_types::data_types::Type;

/// The functions whose result can exceed the type of their arguments.
const OVERFLOWING: [&str; 9] = ["+", "-", "*", "/", "@", "<<", "abs", "gcd", "lcm"];

/// The type that a parameter's value suggests. Each type may be an array.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Hint {
    /// A string or NULL.
    Untyped,
    /// A list with strings, or without a value. It has this type only if the statement gives it none.
    List(Type),
    /// A value of this type.
    Typed(Type),
    /// A `bigint` so near the end of its range that a sum or a negation can overflow.
    Huge(Type),
    /// A float or decimal whose text is also that of an `integer`.
    Whole(Type),
    /// An instant with its offset from UTC, so that it also has a date.
    Zoned(Type),
    /// Such an instant at the start of its day, which is how some languages represent a date.
    Midnight(Type),
}

impl Hint {
    /// The value's type; unknown for strings and NULL.
    pub fn ty(self) -> Type {
        self.key()[0]
    }

    /// Identifies the hint in the statement cache.
    pub fn key(self) -> [Type; 2] {
        match self {
            Self::Untyped => [Type::Unknown; 2],
            Self::List(ty) => [ty, Type::Text],
            Self::Typed(ty) => [ty, Type::Unknown],
            Self::Huge(ty) => [ty, Type::Numeric],
            Self::Whole(ty) => [ty, Type::Int4],
            Self::Zoned(ty) => [ty, Type::Timetz],
            Self::Midnight(ty) => [ty, Type::Date],
        }
    }

    /// The type to declare. Text is inferred for a parameter without context.
    pub fn declared(self, inferred: Type) -> Type {
        match (self, base(self.ty()), base(inferred)) {
            (Self::List(_), ..) if inferred != Type::Text => Type::Unknown,
            (Self::Midnight(ty), _, Type::Date) => with_base(ty, Type::Date),
            (Self::Typed(ty), Type::Int4, Type::Int8) => with_base(ty, Type::Int8),
            _ => self.ty(),
        }
    }

    /// The type to declare if the statement does not bind with [`Self::declared`].
    pub fn fallback(self, inferred: Type) -> Type {
        match self.ty() {
            _ if inferred != Type::Text => Type::Unknown,
            ty if base(ty) == Type::Int4 => with_base(ty, Type::Int8),
            ty => ty,
        }
    }
}

fn base(ty: Type) -> Type {
    ty.element().unwrap_or(ty)
}

/// `base`, or an array of it if `ty` is an array.
fn with_base(ty: Type, base: Type) -> Type {
    ty.element().and_then(|_| base.array()).unwrap_or(base)
}

/// How a bound statement uses one parameter.
#[derive(Clone, Copy, Default)]
struct Uses {
    all: usize,
    as_varchar: usize,
    casts_to_date: usize,
    comparisons_with_integer: usize,
}

/// How a bound statement uses its parameters.
#[derive(Default)]
pub struct Usage {
    params: Vec<Uses>,
    has_integer_arithmetic: bool,
    has_bigint_arithmetic: bool,
    has_bigint_product: bool,
}

impl Usage {
    /// For a statement with so many parameters.
    pub fn new(parameters: usize) -> Self {
        Self { params: vec![Uses::default(); parameters], ..Self::default() }
    }

    /// Adds one of the statement's expressions, without its subqueries.
    pub fn add(&mut self, expr: &Expr) {
        match &expr.kind {
            Kind::Param(_) => {
                self.count(expr, |uses| &mut uses.all);
                if expr.ty == Type::Varchar {
                    self.count(expr, |uses| &mut uses.as_varchar);
                }
            }
            Kind::Cast { expr: inner, .. } if base(expr.ty) == Type::Date => {
                self.count(inner, |uses| &mut uses.casts_to_date);
            }
            Kind::Compare { left, right, .. } => {
                self.add_comparison(left, right);
                self.add_comparison(right, left);
            }
            Kind::Quantified { left, right, .. } => self.add_comparison(left, right),
            Kind::In { expr, list } => list.iter().for_each(|item| self.add_comparison(expr, item)),
            Kind::Call { function, .. } => {
                let can_overflow = OVERFLOWING.contains(&function.name);
                self.has_integer_arithmetic |= expr.ty == Type::Int4 && can_overflow;
                self.has_bigint_arithmetic |= expr.ty == Type::Int8 && can_overflow;
                self.has_bigint_product |= expr.ty == Type::Int8 && function.name == "*";
            }
            _ => {}
        }
        expr.for_each_child(&mut |child| self.add(child));
    }

    /// The types that the statement needs of its `inferred` parameters. Text is also inferred for one that is compared with a `varchar`.
    pub fn needed_types(&self, inferred: &[Type]) -> Vec<Type> {
        let needed = |(&ty, uses): (&Type, &Uses)| if uses.as_varchar > 0 { Type::Varchar } else { ty };
        inferred.iter().zip(&self.params).map(needed).collect()
    }

    fn add_comparison(&mut self, tested: &Expr, value: &Expr) {
        if matches!(&tested.kind, Kind::Cast { expr, is_explicit: false } if expr.ty.is_integer()) {
            self.count(value, |uses| &mut uses.comparisons_with_integer);
        }
    }

    fn count(&mut self, expr: &Expr, counter: fn(&mut Uses) -> &mut usize) {
        if let Kind::Param(number) = expr.kind
            && let Some(uses) = self.params.get_mut(number)
        {
            *counter(uses) += 1;
        }
    }

    /// Improves on the `declared` types, with which the statement binds as `typed`. The inferred types are unknown if inference fails.
    ///
    /// - An integer is widened if it could overflow where the inferred type would not.
    /// - A value takes the inferred type if that is all the statement makes of it. A whole number can then use the index of an integer column,
    ///   and an instant becomes the date at its own offset.
    pub fn refine(&self, hints: &[Hint], inferred: &[Type], declared: &[Type], typed: &[Type]) -> Vec<Type> {
        let narrows_string = (0..hints.len()).any(|at| {
            declared[at] == Type::Unknown && base(typed[at]) == Type::Int4 && inferred[at] != typed[at]
        });
        let refined = |at: usize| {
            let (ty, uses) = (declared[at], self.params[at]);
            let is_only = |count: usize| count > 0 && count == uses.all;
            let is_wider = matches!(base(inferred[at]), Type::Numeric | Type::Float4 | Type::Float8);
            let may_overflow = self.has_integer_arithmetic && (is_wider || inferred[at] == Type::Unknown);
            match (hints[at], base(ty)) {
                (Hint::Typed(_), Type::Int4) if may_overflow || narrows_string => with_base(ty, Type::Int8),
                (Hint::Typed(_), Type::Int8) if is_wider && self.has_bigint_product => {
                    with_base(ty, Type::Numeric)
                }
                (Hint::Huge(_), Type::Int8) if is_wider && self.has_bigint_arithmetic => {
                    with_base(ty, Type::Numeric)
                }
                (Hint::Whole(_), _) if is_only(uses.comparisons_with_integer) => with_base(ty, Type::Int4),
                (Hint::Zoned(_) | Hint::Midnight(_), _) if is_only(uses.casts_to_date) => {
                    with_base(ty, Type::Date)
                }
                _ => ty,
            }
        };
        (0..hints.len()).map(refined).collect()
    }
}
