//! Chooses among the built-in functions of one name. Unlike in [`overload`](super::overload), the first of equally good ones wins.

use super::cast::{common_type, is_implicit};
use super::overload::Polymorphic;
use super::{ANY, ANY_ARRAY, Function, Returns, named};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};

impl Function {
    /// The error for a call that no function or operator fits.
    pub fn undefined(name: &str, args: &[Type]) -> SqlError {
        let types: Vec<String> = args.iter().map(ToString::to_string).collect();
        let is_operator = !name.starts_with(|first: char| first.is_alphabetic() || first == '_');
        if let Some(Err(unsupported)) = args.iter().map(|ty| ty.check_supported()).find(Result::is_err)
            && is_operator
        {
            return unsupported;
        }
        let (what, hint) = match (is_operator, &types[..]) {
            (true, [left, right]) => (format!("operator does not exist: {left} {name} {right}"), "operator"),
            (true, _) => (format!("operator does not exist: {name} {}", types.join(", ")), "operator"),
            _ => (format!("function {name}({}) does not exist", types.join(", ")), "function"),
        };
        SqlError::new(state::UNDEFINED_FUNCTION, what).hint(format!(
            "No {hint} matches the given name and argument types. You might need to add explicit type casts."
        ))
    }

    pub(super) fn arg(&self, at: usize) -> Option<Type> {
        self.args.get(at).copied().or_else(|| self.args.last().copied().filter(|_| self.variadic))
    }

    fn takes(&self, count: usize) -> bool {
        count == self.args.len() || self.variadic && count + 1 >= self.args.len()
    }

    /// Scores a match by the number of exact arguments, and of preferred types among the others. None if the arguments do not match.
    fn fit(&self, args: &[Type]) -> Option<(usize, usize)> {
        if !self.takes(args.len()) {
            return None;
        }
        self.common_element(args)?;
        Polymorphic::bind(self.args, args).ok()?;
        fit_arguments(args, |at| self.arg(at))
    }

    /// The type that the elements of its arrays share with the elements beside them. None if they cannot be cast to one type.
    fn common_element(&self, args: &[Type]) -> Option<Type> {
        if !self.args.contains(&ANY_ARRAY) {
            return Some(Type::Text);
        }
        let given = |wanted: Type| {
            self.args.iter().zip(args).filter(move |(ty, _)| **ty == wanted).map(|(_, ty)| *ty)
        };
        let common = given(ANY_ARRAY)
            .filter_map(Type::element)
            .chain(given(ANY))
            .try_fold(Type::Unknown, common_type)?;
        if common == Type::Unknown { Some(Type::Text) } else { common.array().map(|_| common) }
    }

    /// The types that its arguments are cast to, and the type of its result.
    pub fn types(&self, args: &[Type]) -> Result<(Vec<Type>, Type)> {
        let actual = Polymorphic::bind(self.args, args)?;
        let element = self.common_element(args).unwrap_or(Type::Text);
        let cast_to = |(at, &given): (usize, &Type)| match self.arg(at) {
            // An array that is derived from an `int2vector` or `oidvector` is an ordinary one.
            Some(ANY_ARRAY)
                if matches!(
                    (given, &self.returns),
                    (Type::Int2Vector | Type::OidVector, Returns::Same(_))
                ) =>
            {
                element.array().unwrap_or(given)
            }
            Some(ANY_ARRAY) if given.element() != Some(element) => element.array().unwrap_or(given),
            Some(ANY) if self.args.contains(&ANY_ARRAY) => element,
            Some(ANY | Type::Any) if given == Type::Unknown => Type::Text,
            Some(ANY)
                if !self.is_typed && !given.is_plain() && matches!(self.returns, Returns::Is(Type::Text)) =>
            {
                Type::Text
            }
            Some(ANY | ANY_ARRAY | Type::Any) | None => given,
            Some(Type::Record) if given.is_record() => given,
            Some(wanted) => wanted,
        };
        let types: Vec<Type> =
            args.iter().enumerate().map(cast_to).map(|ty| actual.concrete(ty)).collect::<Result<_>>()?;
        let returns = match self.returns {
            Returns::Is(ty) => actual.concrete(ty)?,
            Returns::Outputs(outputs) => {
                Type::record(outputs.iter().map(|(name, ty)| ((*name).to_owned(), *ty, Modifier::NONE)))
            }
            Returns::Same(at) => types.get(at).copied().unwrap_or(Type::Unknown),
            Returns::Element(at) => types.get(at).and_then(|ty| ty.element()).unwrap_or(Type::Unknown),
        };
        Ok((types, returns))
    }
}

/// Counts the arguments that match their parameters exactly, and those that are cast to a preferred type. None if one cannot be cast.
fn fit_arguments(args: &[Type], parameter: impl Fn(usize) -> Option<Type>) -> Option<(usize, usize)> {
    let (mut exact, mut preferred) = (0, 0);
    for (at, &given) in args.iter().enumerate() {
        let wanted = parameter(at)?;
        let is_exact = given == wanted || wanted == ANY || wanted == ANY_ARRAY && (given.element().is_some());
        if is_exact {
            exact += usize::from(given != Type::Unknown);
            preferred += usize::from(given == Type::Unknown);
        } else if wanted == ANY_ARRAY && given == Type::Unknown
            || wanted.is_polymorphic()
            || wanted == Type::Any
        {
            // It fits, but any specific type fits better.
        } else if wanted == ANY_ARRAY || !is_implicit(given, wanted) {
            return None;
        } else {
            let is_preferred = matches!(
                wanted,
                Type::Text | Type::Float8 | Type::Timestamptz | Type::Interval | Type::Bool | Type::Oid
            ) || (given, wanted) == (Type::Unknown, Type::Name);
            preferred += usize::from(is_preferred && !given.is_spatial());
        }
    }
    Some((exact, preferred))
}

/// Finds the function of that name that fits these arguments best.
///
/// # Errors
/// `42883` if there is none, `42725` if several fit equally well.
pub fn resolve(name: &str, args: &[Type]) -> Result<&'static Function> {
    let is_ambiguous = matches!(
        (args, name),
        ([Type::Unknown, Type::Unknown], "+" | "-" | "*" | "/" | "%")
            | ([Type::Date, Type::Unknown] | [Type::Unknown, Type::Date], "+")
    );
    if is_ambiguous {
        let message = format!("operator is not unique: {} {name} {}", args[0], args[1]);
        return Err(SqlError::new(state::AMBIGUOUS_FUNCTION, message)
            .hint("Could not choose a best candidate operator. You might need to add explicit type casts."));
    }
    let fitting: Vec<(&'static Function, (usize, usize))> =
        named(name).filter_map(|function| Some((function, function.fit(args)?))).collect();
    let Some(best) = fitting.iter().map(|(_, fit)| *fit).max() else {
        return Err(Function::undefined(name, args));
    };
    // Among equally good matches, the table lists the most commonly intended one first.
    Ok(fitting
        .into_iter()
        .find(|(_, fit)| *fit == best)
        .map(|(function, _)| function)
        .unwrap_or_else(|| unreachable!("one has the best fit")))
}
