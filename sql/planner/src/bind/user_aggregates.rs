//! Definitions and calls of user-defined aggregates.

use super::{Binder, Scope};
use trandb_sql_catalog::definitions::aggregates::{AggregateDefinition, Support};
use trandb_sql_catalog::definitions::{Routine, Volatility};
use trandb_sql_catalog::privileges::Privileges;
use trandb_sql_expr::functions::overload::Polymorphic;
use trandb_sql_expr::plan::{Expr, Kind, SubplanKind};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{self, CallSyntax, CreateAggregate, ParameterMode, TypeName};
use trandb_sql_types::value::Value;

const ATTRIBUTES: [&str; 5] = ["sfunc", "stype", "initcond", "finalfunc", "parallel"];

fn invalid(message: impl Into<String>) -> SqlError {
    SqlError::new(state::INVALID_FUNCTION_DEFINITION, message)
}

/// The row that a transition function sees.
fn step_arguments(state: Type, args: &[Type]) -> Vec<Expr> {
    std::iter::once(&state)
        .chain(args)
        .enumerate()
        .map(|(at, ty)| Expr::column(at, *ty, Modifier::NONE))
        .collect()
}

/// A concrete type with which a polymorphic definition is checked.
fn example_of(ty: Type) -> Result<Type> {
    match ty {
        Type::AnyElement | Type::AnyNonArray | Type::AnyCompatible | Type::AnyCompatibleNonArray => {
            Ok(Type::Int4)
        }
        Type::AnyArray | Type::AnyCompatibleArray => Ok(Type::Array(&Type::Int4)),
        _ if ty.is_pseudo() => Err(SqlError::unsupported(format!("the type {ty} in an aggregate"))),
        _ => Ok(ty),
    }
}

impl Binder<'_> {
    /// Checks a definition. The result has no name and no OID yet.
    pub fn define_aggregate(&self, create: &CreateAggregate) -> Result<Routine> {
        if let Some(other) =
            create.attributes.iter().find(|attribute| !ATTRIBUTES.contains(&&*attribute.option.name))
        {
            return Err(SqlError::unsupported(format!("the aggregate attribute {}", other.option.name)));
        }
        let find = |name: &str| create.attributes.iter().rfind(|attribute| attribute.option.name == name);
        let text = |name| find(name).and_then(|attribute| attribute.option.value.clone());
        let named = |name| {
            find(name)
                .and_then(|attribute| attribute.ty.as_ref())
                .ok_or_else(|| invalid(format!("aggregate {name} must be specified")))
        };
        let parallel = text("parallel").map_or("unsafe".to_owned(), |parallel| parallel.to_lowercase());
        if !["safe", "restricted", "unsafe"].contains(&&*parallel) {
            return Err(SqlError::new(
                state::SYNTAX_ERROR,
                "parameter \"parallel\" must be SAFE, RESTRICTED, or UNSAFE",
            ));
        }
        let parameters = create
            .parameters
            .iter()
            .map(|parameter| self.aggregate_parameter(parameter))
            .collect::<Result<_>>()?;
        let routine =
            Routine { parameters, parallel, volatility: Volatility::Immutable, ..Routine::default() };

        let (catalog, (state, modifier)) = (&self.environment.catalog, self.data_type(named("stype")?)?);
        let declared_state = modifier.domain().unwrap_or(state.oid());
        let types =
            routine.parameter_types(catalog).into_iter().map(example_of).collect::<Result<Vec<_>>>()?;
        let args = step_arguments(example_of(state)?, &types);
        let finish = find("finalfunc").map(|_| self.support(named("finalfunc")?, &args[..1])).transpose()?;
        let returns = match &finish {
            None => declared_state,
            Some(Support::Routine(id)) if let Some(finish) = catalog.routine(*id) => finish.returns,
            Some(_) if state.is_polymorphic() => {
                return Err(SqlError::unsupported("a built-in final function of a polymorphic state"));
            }
            Some(finish) => self.call_support(finish, args[..1].to_vec())?.0.ty.oid(),
        };
        let mut definition = AggregateDefinition {
            state: declared_state,
            initial: text("initcond"),
            transition: self.support(named("sfunc")?, &args)?,
            finish,
        };
        self.transition(&routine, &definition, &types)?;

        let element = state.element().map(Type::oid);
        let needs = definition
            .ids_mut()
            .map(|id| *id)
            .chain(element)
            .filter(|id| catalog.object(*id).is_some())
            .collect();
        Ok(Routine { returns, needs, aggregate: Some(definition), ..routine })
    }

    fn aggregate_parameter(&self, parameter: &ast::Parameter) -> Result<(String, u32)> {
        if parameter.mode != ParameterMode::In || parameter.default.is_some() {
            return Err(SqlError::unsupported("an aggregate's parameter with a mode or a default"));
        }
        Ok((
            parameter.name.as_ref().map(|name| name.name.clone()).unwrap_or_default(),
            self.parameter_type(&parameter.ty)?,
        ))
    }

    fn support(&self, function: &TypeName, args: &[Expr]) -> Result<Support> {
        match self
            .resolve_routine(&ast::Call::new(function.name.clone(), CallSyntax::Plain, Vec::new()), args)?
        {
            None => Ok(Support::BuiltIn(function.name.name().to_owned())),
            Some(routine)
                if routine.kind_name() == "function"
                    && !routine.returns_set
                    && routine.parameters.len() == args.len() =>
            {
                Ok(Support::Routine(routine.id))
            }
            Some(routine) => Err(super::aggregates::undefined(&routine.name, args)),
        }
    }

    /// Also tells whether the function is strict.
    fn call_support(&self, function: &Support, args: Vec<Expr>) -> Result<(Expr, bool)> {
        match function {
            Support::BuiltIn(name) => {
                let call = self.built_in_call(name, args)?;
                let is_strict = !matches!(call.kind, Kind::Call { function, .. } if !function.strict);
                Ok((call, is_strict))
            }
            Support::Routine(id) => {
                let routine = self
                    .environment
                    .catalog
                    .routine(*id)
                    .ok_or_else(|| SqlError::internal("a function of an aggregate is missing"))?;
                let call = self.call_of(routine, args)?;
                let (ty, modifier) = call.types.returns;
                Ok((self.subplan(SubplanKind::Routine(call), ty, modifier), routine.is_strict))
            }
        }
    }

    /// The initial state, the next state, and whether the transition is strict.
    fn transition(
        &self,
        routine: &Routine,
        definition: &AggregateDefinition,
        args: &[Type],
    ) -> Result<(Expr, Expr, bool)> {
        let catalog = &self.environment.catalog;
        let ty = Polymorphic::bind(&routine.parameter_types(catalog), args)?
            .concrete(catalog.type_of(definition.state).unwrap_or(Type::Unknown))?;
        let (step, is_strict) = self.call_support(&definition.transition, step_arguments(ty, args))?;
        if step.ty != ty {
            return Err(SqlError::new(
                state::DATATYPE_MISMATCH,
                format!("return type of transition function is not {ty}"),
            ));
        }
        if is_strict && definition.initial.is_none() && args.first() != Some(&ty) {
            return Err(invalid(
                "must not omit initial value when transition function is strict and transition type is not compatible with input type",
            ));
        }
        let initial =
            Expr::value(definition.initial.as_deref().map_or(Value::Null, Value::text), Type::Unknown);
        Ok((self.implicit(initial, ty)?, step, is_strict))
    }

    /// None unless the call resolves to a user-defined aggregate.
    pub(super) fn user_aggregate(
        &self,
        call: &ast::Call,
        args: &[Expr],
        scope: &Scope<'_>,
    ) -> Result<Option<Expr>> {
        let Some(routine) = self.resolve_routine(call, args)? else { return Ok(None) };
        let Some(definition) = &routine.aggregate else { return Ok(None) };
        if !call.arg_names.is_empty() {
            return Err(SqlError::unsupported("an aggregate with named arguments"));
        }
        self.mention_function(&call.name, routine.id);

        self.require_schema_of(routine, call)?;
        self.environment.authority.require(routine.id, Privileges::EXECUTE, &self.environment.catalog)?;
        let args = self.call_of(routine, args.to_vec())?.args;
        let transition =
            self.transition(routine, definition, &args.iter().map(|arg| arg.ty).collect::<Vec<_>>())?;
        let state = self.fold(call, args, transition, scope)?;
        Ok(Some(match &definition.finish {
            Some(finish) => self.call_support(finish, vec![state])?.0,
            None => state,
        }))
    }
}
