//! PostgreSQL's rules for choosing among overloaded functions and for polymorphic types (chapters 10.3 and 38.2.5 of its manual).

use super::cast::{common_type, is_implicit};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};

/// The types that the arguments of a call imply for one family of polymorphic types.
#[derive(Debug, Clone, Copy, Default)]
struct Family {
    element: Option<Type>,
    /// A range or multirange type.
    range: Option<Type>,
}

/// The actual types that the polymorphic types of a call stand for.
#[derive(Debug, Clone, Copy, Default)]
pub struct Polymorphic {
    simple: Family,
    compatible: Family,
}

fn mismatch(message: String) -> SqlError {
    SqlError::new(state::DATATYPE_MISMATCH, message)
}

fn is_compatible_family(param: Type) -> bool {
    param >= Type::AnyCompatible
}

impl Family {
    /// None if the argument does not fit its parameter or the earlier arguments.
    fn add(&mut self, param: Type, arg: Type) -> Option<()> {
        let element = match (param, arg) {
            (Type::AnyElement | Type::AnyCompatible, _) | (Type::AnyEnum, Type::Enum(_)) => arg,
            (Type::AnyNonArray | Type::AnyCompatibleNonArray, _) if arg.element().is_none() => arg,
            (Type::AnyArray | Type::AnyCompatibleArray, _) => arg.element()?,
            (Type::AnyRange | Type::AnyCompatibleRange, Type::Range(own))
            | (Type::AnyMultirange | Type::AnyCompatibleMultirange, Type::Multirange(own)) => {
                (self.range.get_or_insert(arg).range_type() == Some(own)).then_some(own.subtype)?
            }
            _ => return None,
        };
        self.element = Some(match self.element {
            Some(known) if is_compatible_family(param) || known.is_anonymous_record() => {
                common_type(known, element)?
            }
            Some(known) if known != element => return None,
            _ => element,
        });
        self.range.is_none_or(|range| range.subtype() == self.element).then_some(())
    }
}

impl Polymorphic {
    /// Deduces the actual types.
    ///
    /// # Errors
    /// `42804` if the arguments are inconsistent.
    pub fn bind(params: &[Type], args: &[Type]) -> Result<Self> {
        let mut bound = Self::default();
        for (&param, &arg) in
            params.iter().zip(args).filter(|(param, arg)| param.is_polymorphic() && **arg != Type::Unknown)
        {
            let family = if is_compatible_family(param) { &mut bound.compatible } else { &mut bound.simple };
            family
                .add(param, arg)
                .ok_or_else(|| mismatch(format!("argument declared {param} cannot be of type {arg}")))?;
        }
        if params.contains(&Type::AnyEnum) && !matches!(bound.simple.element, Some(Type::Enum(_))) {
            return Err(mismatch("type matched to anyenum is not an enum type".to_owned()));
        }
        Ok(bound)
    }

    /// The actual type of a parameter or result.
    ///
    /// # Errors
    /// `42804` if the arguments do not determine it, `42704` if there is no such array type.
    pub fn concrete(&self, ty: Type) -> Result<Type> {
        let (element, range) = match ty {
            _ if !ty.is_polymorphic() => return Ok(ty),
            _ if is_compatible_family(ty) => {
                (self.compatible.element.or(Some(Type::Text)), self.compatible.range)
            }
            _ => (self.simple.element, self.simple.range),
        };
        let actual = match (ty, element) {
            (Type::AnyArray | Type::AnyCompatibleArray, Some(element)) => Some(array_type(element)?),
            (Type::AnyRange | Type::AnyCompatibleRange, _) => {
                range.and_then(Type::range_type).map(Type::Range)
            }
            (Type::AnyMultirange | Type::AnyCompatibleMultirange, _) => {
                range.and_then(Type::range_type).map(Type::Multirange)
            }
            _ => element,
        };
        actual.ok_or_else(|| {
            mismatch("could not determine polymorphic type because input has type unknown".to_owned())
        })
    }
}

pub fn array_type(element: Type) -> Result<Type> {
    let array = element.array().filter(|array| array.oid() != 0);
    array.ok_or_else(|| {
        SqlError::new(state::UNDEFINED_OBJECT, format!("could not find array type for data type {element}"))
    })
}

fn accepts(params: &[Type], args: &[Type]) -> bool {
    let fits = |(&param, &arg): (&Type, &Type)| {
        param.is_polymorphic() || param == Type::Any || is_implicit(arg, param)
    };
    params.len() == args.len() && params.iter().zip(args).all(fits) && Polymorphic::bind(params, args).is_ok()
}

/// The candidates that are still in question.
struct Remaining<'a>(Vec<(usize, &'a [Type])>);

impl Remaining<'_> {
    fn keep_best<K: Ord>(&mut self, score: impl Fn(&[Type]) -> K) {
        let best = self.0.iter().map(|(_, params)| score(params)).max();
        self.0.retain(|(_, params)| Some(score(params)) == best);
    }

    /// The category that an untyped argument gets, and whether a candidate takes its preferred type.
    fn category_at(&self, at: usize) -> Option<(usize, char, bool)> {
        let types = || self.0.iter().map(|(_, params)| params[at]);
        let first = types().next()?.category();
        let category = match types().any(|ty| ty.category() == 'S') {
            true => 'S',
            false => types().all(|ty| ty.category() == first).then_some(first)?,
        };
        Some((at, category, types().any(|ty| ty.category() == category && ty.is_preferred())))
    }
}

/// The positions of the candidates that fit the arguments best: several if the call is ambiguous.
pub fn choose(candidates: &[Vec<Type>], args: &[Type]) -> Vec<usize> {
    let mut remaining = Remaining(
        candidates
            .iter()
            .map(Vec::as_slice)
            .enumerate()
            .filter(|(_, params)| accepts(params, args))
            .collect(),
    );
    remaining.keep_best(|params| {
        let pairs = || params.iter().zip(args);
        let preferred = pairs().filter(|(param, arg)| {
            param != arg && param.is_preferred() && param.category() == arg.category()
        });
        (pairs().filter(|(param, arg)| param == arg).count(), preferred.count())
    });

    let untyped = (0..args.len()).filter(|at| args[*at] == Type::Unknown);
    if let Some(categories) = untyped.map(|at| remaining.category_at(at)).collect::<Option<Vec<_>>>() {
        remaining.keep_best(|params| {
            categories.iter().all(|&(at, category, is_preferred)| {
                params[at].category() == category && params[at].is_preferred() == is_preferred
            })
        });
    }

    let mut typed = args.iter().filter(|arg| **arg != Type::Unknown);
    if let Some(first) = typed.next().filter(|first| typed.all(|other| other == *first)) {
        remaining.keep_best(|params| accepts(params, &vec![*first; args.len()]));
    }
    remaining.0.into_iter().map(|(at, _)| at).collect()
}
