//! `CREATE FUNCTION` and `DROP FUNCTION`.

use super::Schema;
use crate::bind::{bind_body, dotted, object_name};
use crate::catalog::{Object, Routine, Volatility};
use crate::error::{Result, SqlError, state};
use crate::functions::Environment;
use crate::parse::ast::{CreateFunction, Parameter, Signature, TypeName};
use crate::types::Type;
use std::sync::Arc;

/// As in PostgreSQL.
const PARAMETERS_MAX: usize = 100;

fn invalid(message: impl Into<String>) -> SqlError {
    SqlError::new(state::INVALID_FUNCTION_DEFINITION, message)
}

/// Checks the body of a new function, unless `check_function_bodies` is off. The catalog must have it, since it may call itself.
pub(crate) fn check_body(routine: &Routine, environment: &Environment) -> Result<()> {
    let setting = environment.settings.get("check_function_bodies");
    if setting.is_some_and(|value| ["off", "false"].iter().any(|off| value.eq_ignore_ascii_case(off))) {
        return Ok(());
    }
    bind_body(routine, environment).map(drop).map_err(|error| error.in_function(&routine.name))
}

/// Refuses a replacement that would break callers.
fn check_replacement(old: &Routine, new: &Routine) -> Result<()> {
    if old.returns != new.returns {
        return Err(invalid("cannot change return type of existing function"));
    }
    let mut names = old.parameters.iter().zip(&new.parameters).map(|((old, _), (new, _))| (old, new));
    match names.find(|(old, new)| !old.is_empty() && old != new) {
        Some((old, _)) => Err(invalid(format!("cannot change name of input parameter \"{old}\""))),
        None => Ok(()),
    }
}

impl Schema<'_> {
    fn routine_type(&self, written: &TypeName, is_result: bool) -> Result<u32> {
        match self.data_type(written)?.0 {
            Type::Void if is_result => Ok(Type::Void.oid()),
            ty @ (Type::Void | Type::Record | Type::Unknown) => {
                Err(SqlError::unsupported(format!("the type {ty} in a function's signature")))
            }
            ty => Ok(ty.oid()),
        }
    }

    fn parameters(&self, written: &[Parameter]) -> Result<Vec<(String, u32)>> {
        if written.len() > PARAMETERS_MAX {
            let message = format!("functions cannot have more than {PARAMETERS_MAX} arguments");
            return Err(SqlError::new(state::TOO_MANY_ARGUMENTS, message));
        }
        let mut parameters: Vec<(String, u32)> = Vec::new();
        for Parameter { name, ty } in written {
            let name = name.as_ref().map_or_else(String::new, |name| name.name.clone());
            if !name.is_empty() && parameters.iter().any(|(other, _)| *other == name) {
                return Err(invalid(format!("parameter name \"{name}\" used more than once")));
            }
            parameters.push((name, self.routine_type(ty, false)?));
        }
        Ok(parameters)
    }

    pub(crate) async fn create_function(&mut self, create: &CreateFunction) -> Result<()> {
        if !self.database.is_upgraded() {
            return Err(SqlError::unsupported(
                "CREATE FUNCTION before the upgrade to cluster version 2 is finalized",
            ));
        }
        let parallel = create.parallel.as_deref().unwrap_or("unsafe");
        if !["safe", "restricted", "unsafe"].contains(&parallel) {
            return Err(SqlError::new(
                state::SYNTAX_ERROR,
                "parameter \"parallel\" must be SAFE, RESTRICTED, or UNSAFE",
            ));
        }
        let (schema, name) = self.catalog.place(&object_name(&create.name)?, &self.environment.path)?;
        let mut routine = Routine {
            id: 0,
            schema,
            name,
            parameters: self.parameters(&create.parameters)?,
            returns: self.routine_type(&create.returns, true)?,
            body: create.body.clone(),
            volatility: match create.volatility.as_deref() {
                Some("immutable") => Volatility::Immutable,
                Some("stable") => Volatility::Stable,
                _ => Volatility::Volatile,
            },
            is_strict: create.is_strict,
            parallel: parallel.to_owned(),
        };
        routine.id = match self.catalog.named(schema, &routine.unique_name()) {
            Some(Object::Function(old)) if create.or_replace => {
                check_replacement(old, &routine).map(|()| old.id)?
            }
            Some(_) => {
                let message =
                    format!("function \"{}\" already exists with same argument types", routine.name);
                return Err(SqlError::new(state::DUPLICATE_FUNCTION, message));
            }
            None => self.next_id().await?,
        };
        self.put(Object::Function(Arc::new(routine)));
        Ok(())
    }

    pub(crate) fn find_function(&self, Signature { name, parameters }: &Signature) -> Result<&Arc<Routine>> {
        let mut found = self.environment.catalog.routines(&object_name(name)?, &self.environment.path);
        if let Some(parameters) = parameters {
            let wanted = self.parameters(parameters)?;
            found.retain(|routine| {
                routine.parameters.iter().map(|(_, ty)| ty).eq(wanted.iter().map(|(_, ty)| ty))
            });
        }
        match found[..] {
            [routine] => Ok(routine),
            [] => Err(SqlError::new(
                state::UNDEFINED_FUNCTION,
                format!("function {} does not exist", dotted(name)),
            )),
            _ => Err(SqlError::new(
                state::AMBIGUOUS_FUNCTION,
                format!("function name \"{}\" is not unique", dotted(name)),
            )),
        }
    }

    pub(crate) fn drop_functions(&mut self, functions: &[Signature], if_exists: bool) -> Result<()> {
        for function in functions {
            match self.find_function(function) {
                Err(error)
                    if if_exists
                        && [state::UNDEFINED_FUNCTION, state::UNDEFINED_OBJECT].contains(&error.state()) =>
                {
                    self.notices.push(format!("{}, skipping", error.fields().message));
                }
                found => self.remove(found?.id),
            }
        }
        Ok(())
    }
}
