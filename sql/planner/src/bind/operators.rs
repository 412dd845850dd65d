//! Operators: comparisons, and those that are functions.

mod compare;
mod spatial;

pub(super) use spatial::operator_extension;

use super::Binder;
use trandb_sql_expr::functions::overload::array_type;
use trandb_sql_expr::functions::{CastKind, can_cast, resolve};
use trandb_sql_expr::plan::{Expr, Kind, Test};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{Call, TypeName};
use trandb_sql_types::value::scalars::CallTypes;
use trandb_sql_types::value::{Comparison, Value};

fn comparison(operator: &str) -> Option<Comparison> {
    Some(match operator {
        "=" => Comparison::Equal,
        "<>" => Comparison::NotEqual,
        "<" => Comparison::Less,
        "<=" => Comparison::LessOrEqual,
        ">" => Comparison::Greater,
        ">=" => Comparison::GreaterOrEqual,
        _ => return None,
    })
}

/// The common type of two numbers, which is the wider one.
fn number_type(left: Type, right: Type) -> Type {
    match (left, right) {
        (Type::Float4, Type::Float4) => Type::Float4,
        (Type::Float4 | Type::Float8, _) | (_, Type::Float4 | Type::Float8) => Type::Float8,
        (Type::Numeric, _) | (_, Type::Numeric) => Type::Numeric,
        (Type::Int8, _) | (_, Type::Int8) => Type::Int8,
        (Type::Int2, Type::Int2) => Type::Int2,
        _ => Type::Int4,
    }
}

/// The operator for `text` that one for `citext` stands for.
fn without_case(operator: &str) -> &str {
    match operator {
        "~" => "~*",
        "!~" => "!~*",
        "~~" => "~~*",
        "!~~" => "!~~*",
        other => other,
    }
}

impl Binder<'_> {
    pub(super) fn binary(&self, operator: &str, left: Expr, right: Expr) -> Result<Expr> {
        let (left, right) = self.spatial_operands(operator, left, right)?;
        match comparison(operator) {
            Some(comparison) => self.compare(comparison, left, right),
            None => self.operate(operator, left, right),
        }
    }

    /// An operator that is a function.
    fn operate(&self, sign: &str, left: Expr, right: Expr) -> Result<Expr> {
        let (left, right) = (self.with_inferred_type(left), self.with_inferred_type(right));
        if left.ty.is_number()
            && right.ty.is_number()
            && matches!(sign, "+" | "-" | "*" | "/" | "%" | "&" | "|" | "#" | "^")
        {
            let mut ty = number_type(left.ty, right.ty);
            if sign == "^" && ty.is_integer() {
                ty = Type::Float8;
            }
            if sign == "%" && matches!(ty, Type::Float4 | Type::Float8) {
                return Err(SqlError::new(
                    state::UNDEFINED_FUNCTION,
                    format!("operator does not exist: {} % {}", left.ty, right.ty),
                ));
            }
            return self.call_bound(sign, vec![self.implicit(left, ty)?, self.implicit(right, ty)?]);
        }
        if (left.ty, sign, right.ty) == (Type::Time, "+", Type::Time) {
            let message = format!("operator is not unique: {0} + {0}", Type::Time);
            self.refuse_if_strict(state::AMBIGUOUS_FUNCTION, message)?;
        }
        // Beside an array, an untyped parameter, NULL or a literal in braces is an array too.
        let is_array_literal = |expr: &Expr| match &expr.kind {
            Kind::Const(value) => {
                expr.ty == Type::Unknown
                    && value.as_text().is_none_or(|text| {
                        text.starts_with('{') || text.starts_with('[') && text.contains("]={")
                    })
            }
            _ => expr.ty == Type::Unknown,
        };
        if sign == "||"
            && [(&left, &right), (&right, &left)]
                .iter()
                .any(|(a, b)| a.ty.element().is_some() && is_array_literal(b))
        {
            return self.call_bound("array_cat", vec![left, right]);
        }
        if sign == "@>" && right.ty == Type::Aclitem {
            return self.call_bound("aclcontains", vec![left, right]);
        }
        // A literal has the type of the other side, if there is such an operator.
        let (guess_left, guess_right) = match (left.ty, right.ty) {
            (Type::Unknown, Type::Unknown) => (Type::Text, Type::Text),
            (Type::Array(Type::Ltree), Type::Unknown) => (left.ty, Type::Ltree),
            (Type::Unknown, Type::Array(Type::Ltree)) => (Type::Ltree, right.ty),
            (Type::Unknown, other) => (other, other),
            (other, Type::Unknown) => (other, other),
            both => both,
        };
        let is_guessed = left.ty == Type::Unknown || right.ty == Type::Unknown;
        if is_guessed
            && let Ok(function) = resolve(sign, &[guess_left, guess_right])
            && function.args == [guess_left, guess_right]
        {
            let sides = vec![self.implicit(left, guess_left)?, self.implicit(right, guess_right)?];
            return self.call_bound(sign, sides);
        }
        let joins_texts = |ty: Type| ty.is_text() || matches!(ty, Type::Unknown | Type::Citext);
        let is_plain =
            |ty: Type| ty.element().is_none() && !matches!(ty, Type::Jsonb | Type::Bytea | Type::Ltree);
        let is_bits = |ty: Type| matches!(ty, Type::Bit | Type::Varbit | Type::Unknown);
        if sign == "||" && is_bits(left.ty) && is_bits(right.ty) {
            return self.call_bound(
                sign,
                vec![self.implicit(left, Type::Varbit)?, self.implicit(right, Type::Varbit)?],
            );
        }
        if sign == "||"
            && (joins_texts(left.ty) || joins_texts(right.ty))
            && is_plain(left.ty)
            && is_plain(right.ty)
        {
            let text = |expr: Expr| self.coerce(expr, Type::Text, Modifier::NONE, CastKind::Assignment);
            return self.call_bound(sign, vec![text(left)?, text(right)?]);
        }
        self.call_bound(sign, vec![left, right])
    }

    /// The test that an operator applies to each element or row.
    pub(super) fn test(&self, op: &str, left: Type, right: Type) -> Result<Test> {
        match comparison(op) {
            Some(comparison) => Ok(comparison.into()),
            None => {
                let settled = |ty| if ty == Type::Unknown { Type::Text } else { ty };
                let op = if left == Type::Citext { without_case(op) } else { op };
                let types = [settled(left), settled(right)];
                let function = resolve(op, &types)?;
                if function.types(&types)?.1 != Type::Bool {
                    return Err(SqlError::new(
                        state::WRONG_OBJECT_TYPE,
                        "op ANY/ALL (array) requires operator to yield boolean",
                    ));
                }
                if function.is_typed {
                    return Err(SqlError::unsupported(format!("{op} with ANY or ALL")));
                }
                Ok(Test::Call(function))
            }
        }
    }

    /// `left op ANY (array)` or `ALL`. None if the operator is a comparison.
    pub(super) fn quantified_call(
        &self,
        op: &str,
        left: &Expr,
        array: &Expr,
        all: bool,
    ) -> Result<Option<Expr>> {
        let element = array.ty.element().or((array.ty == Type::Unknown).then_some(Type::Unknown));
        let Some(element) = element.filter(|_| comparison(op).is_none()) else { return Ok(None) };
        let Kind::Call { mut args, .. } =
            self.operate(op, left.clone(), Expr::value(Value::Null, element))?.kind
        else {
            return Ok(None);
        };

        let test =
            self.test(if left.ty == Type::Citext { without_case(op) } else { op }, args[0].ty, args[1].ty)?;
        let right = Box::new(self.implicit(array.clone(), array_type(args[1].ty)?)?);
        Ok(Some(Expr::new(
            Kind::Quantified { test, left: Box::new(args.swap_remove(0)), right, all },
            Type::Bool,
        )))
    }

    /// Calls a function with arguments that are resolved.
    pub(super) fn call_bound(&self, name: &str, mut args: Vec<Expr>) -> Result<Expr> {
        let is_citext = args.first().is_some_and(|first| first.ty == Type::Citext);
        let name = if is_citext { without_case(name) } else { name };
        self.add_citext_flag(name, &mut args)?;
        // An untyped end of a period is a timestamp like the others, unless it only reads as an interval.
        if name == "overlaps"
            && let Some(ty) = args
                .iter()
                .map(|arg| arg.ty)
                .find(|ty| ty.category() == 'D')
                .filter(|ty| *ty == Type::Timestamp)
        {
            for arg in args.iter_mut().filter(|arg| arg.ty == Type::Unknown) {
                if let Ok(time) = self.implicit(arg.clone(), ty) {
                    *arg = time;
                }
            }
        }

        if let Some(backlog) = self.backlog(name, &args)? {
            return Ok(backlog);
        }
        let args = self.arguments_in_output_style(name, args)?;
        let types: Vec<Type> = args.iter().map(|arg| arg.ty).collect();
        let function = self.visible_function(name, &types)?;
        let (types, returns) = function.types(&types)?;
        // Patterns are matched against a `character` value including its trailing spaces.
        let sees_blanks = name.contains('~') || matches!(name, "octet_length" | "similar_to");
        let cast = |(at, (arg, ty)): (usize, (Expr, Type))| match (arg.ty, ty) {
            (Type::Char, Type::Text) if at == 0 && sees_blanks => Ok(arg),
            (from, Type::Text) if !from.is_plain() => {
                self.coerce(arg, ty, Modifier::NONE, CastKind::Explicit)
            }
            (from, to) if from == to => Ok(arg),
            _ => self.implicit(arg, ty),
        };
        let mut args: Vec<Expr> =
            args.into_iter().zip(types.iter().copied()).enumerate().map(cast).collect::<Result<_>>()?;
        if function.is_typed {
            args.push(Expr::value(Value::scalar(CallTypes { args: types, returns }), Type::Internal));
        }
        Ok(Expr::new(Kind::Call { function, args }, returns))
    }

    /// Makes a regular expression function ignore case for `citext`.
    pub(super) fn add_citext_flag(&self, name: &str, args: &mut Vec<Expr>) -> Result<()> {
        let place = match name {
            "regexp_match" | "regexp_matches" | "regexp_split_to_array" | "regexp_split_to_table" => 2,
            "regexp_replace" => 3,
            _ => return Ok(()),
        };
        let has_only_flags = args.len() == place || args.len() == place + 1 && !args[place].ty.is_integer();
        if has_only_flags && args[0].ty == Type::Citext && matches!(args[1].ty, Type::Citext | Type::Unknown)
        {
            let flags = args
                .drain(place..)
                .try_fold(super::unknown("i"), |first, given| self.operate("||", first, given))?;
            args.push(flags);
        }
        Ok(())
    }

    /// A call of the function that has the name of a range or multirange type.
    pub(super) fn range_constructor(&self, call: &Call, args: &[Expr]) -> Option<Result<Expr>> {
        if !call.is_plain() || !self.environment.catalog.has_range_named(call.name.name()) {
            return None;
        }
        let written = TypeName::named(call.name.clone());
        let (ty, _) = self.data_type(&written).ok()?;
        let (function, parameters) = match (ty, args.len()) {
            (Type::Range(own), 2 | 3) => (
                "range()",
                vec![(own.subtype, own.modifier), (own.subtype, own.modifier), (Type::Text, Modifier::NONE)],
            ),
            (Type::Multirange(own), count) => {
                ("multirange()", vec![(Type::Range(own), Modifier::NONE); count])
            }
            _ => return None,
        };
        if args
            .iter()
            .zip(&parameters)
            .any(|(arg, (ty, _))| can_cast(arg.ty, *ty) != Some(CastKind::Implicit))
        {
            return None;
        }

        self.mention_type(&written);
        let given = args.iter().cloned().chain([super::unknown("[)")]).zip(parameters);
        let coerced = given.map(|(arg, (ty, modifier))| self.coerce(arg, ty, modifier, CastKind::Implicit));
        let args = [Ok(Expr::value(Value::Null, ty))].into_iter().chain(coerced).collect::<Result<_>>();
        Some(args.and_then(|args| self.call_bound(function, args)))
    }
}
