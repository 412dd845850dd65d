//! Matches positional, named and variadic arguments to parameters.

use std::sync::Arc;
use trandb_sql_catalog::definitions::routines::{Mode, Parameter};
use trandb_sql_catalog::definitions::{Catalog, Routine};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::parse::ast;

/// A routine that takes a call's number and names of arguments.
pub(super) struct Candidate<'a> {
    pub(super) routine: &'a Arc<Routine>,
    pub(super) parameters: Vec<Parameter>,
    /// The parameter of each argument.
    pub(super) positions: Vec<usize>,
    /// The type that each argument must have.
    pub(super) types: Vec<Type>,
    /// The last arguments are the elements of its variadic parameter.
    pub(super) collects: bool,
}

/// The type of the arguments that a variadic parameter collects.
pub fn variadic_element(ty: Type) -> Option<Type> {
    match ty {
        Type::AnyArray => Some(Type::AnyElement),
        Type::AnyCompatibleArray => Some(Type::AnyCompatible),
        ty => ty.element(),
    }
}

impl<'a> Candidate<'a> {
    pub(super) fn new(
        routine: &'a Arc<Routine>,
        call: &ast::Call,
        count: usize,
        catalog: &Catalog,
    ) -> Option<Self> {
        let parameters = routine.all_parameters();
        let passed: Vec<usize> = (0..parameters.len())
            .filter(|at| routine.is_procedure || parameters[*at].mode.is_input())
            .collect();
        let variadic =
            passed.last().copied().filter(|at| parameters[*at].mode == Mode::Variadic && !call.is_variadic);
        if variadic.is_some() && !call.arg_names.is_empty() {
            return None;
        }

        let mut positions = (0..count - call.arg_names.len())
            .map(|at| passed.get(at).copied().or(variadic))
            .collect::<Option<Vec<_>>>()?;
        for name in &call.arg_names {
            positions.push(
                *passed.iter().find(|at| parameters[**at].name == name.name && !positions.contains(at))?,
            );
        }
        if passed.iter().any(|at| !positions.contains(at) && parameters[*at].default.is_none()) {
            return None;
        }

        let ty = |at: &usize| {
            catalog
                .type_of(parameters[*at].ty)
                .and_then(|ty| if variadic == Some(*at) { variadic_element(ty) } else { Some(ty) })
        };
        let types = positions.iter().map(ty).collect::<Option<_>>()?;
        Some(Self {
            routine,
            collects: variadic.is_some_and(|at| positions.contains(&at)),
            parameters,
            positions,
            types,
        })
    }
}
