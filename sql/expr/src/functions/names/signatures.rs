//! The input and output of `regproc`, `regprocedure`, `regoper` and `regoperator`.

use super::{Authorize, look_up, name_in, name_in_path, qualified_name};
use crate::functions::text::quote_name;
use crate::functions::{Environment, built_in};
use std::sync::Arc;
use trandb_sql_catalog::definitions::{Name, PG_CATALOG, Routine};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};

/// Parses a name, and for `regprocedure` and `regoperator` the argument types behind it.
fn parse(
    text: &str,
    ty: Type,
    environment: &Environment,
    authorize: Authorize<'_>,
) -> Result<(Name, Option<Vec<u32>>)> {
    let usable =
        |text| qualified_name(text, &environment.catalog).and_then(|name| authorize(&name).map(|()| name));
    if matches!(ty, Type::Regproc | Type::Regoper) {
        return Ok((usable(text)?, None));
    }
    let Some((name, list)) = text.trim().strip_suffix(')').and_then(|text| text.rsplit_once('(')) else {
        return Err(SqlError::new(state::INVALID_TEXT_REPRESENTATION, "expected a left parenthesis"));
    };
    let written = list.split(',').map(str::trim).filter(|name| !name.is_empty());
    let types = written.map(|name| match ty == Type::Regoperator && name.eq_ignore_ascii_case("none") {
        true => Ok(0),
        false => look_up(name, Type::Regtype, Some(environment), authorize).map(|oid| oid as u32),
    });
    Ok((usable(name)?, Some(types.collect::<Result<_>>()?)))
}

fn only(found: &[u32], kind: &str, text: &str) -> Result<i64> {
    match found {
        [id] => Ok((*id).into()),
        [] => Err(SqlError::new(state::UNDEFINED_FUNCTION, format!("{kind} \"{text}\" does not exist"))),
        _ => Err(SqlError::new(state::AMBIGUOUS_FUNCTION, format!("more than one {kind} named \"{text}\""))),
    }
}

/// A user's functions come first, so that a built-in function does not change what a name refers to.
pub(super) fn find_routine(
    text: &str,
    ty: Type,
    environment: &Environment,
    authorize: Authorize<'_>,
) -> Result<i64> {
    let (name, types) = parse(text, ty, environment, authorize)?;
    let Environment { catalog, path, .. } = environment;
    let id_if_fitting = |routine: &Arc<Routine>| {
        let fits = types.as_ref().is_none_or(|types| routine.parameters.iter().map(|(_, ty)| ty).eq(types));
        fits.then_some(routine.id)
    };
    let mut found: Vec<u32> = catalog.routines(&name, path).into_iter().filter_map(id_if_fitting).collect();
    if found.is_empty() {
        let schemas = catalog.schemas_of(&name, path);
        let installed = built_in::routines_named(&name.name).iter().filter(|routine| {
            built_in::all()[&routine.id].extension.is_none_or(|extension| catalog.has_extension(extension))
        });
        let all = installed.chain(built_in::natives(environment));
        found.extend(
            all.filter(|own| own.name == name.name && schemas.contains(&own.schema))
                .filter_map(id_if_fitting),
        );
    }
    only(&found, "function", text)
}

pub(super) fn find_operator(
    text: &str,
    ty: Type,
    environment: &Environment,
    authorize: Authorize<'_>,
) -> Result<i64> {
    let (name, types) = parse(text, ty, environment, authorize)?;
    let is_searched = environment.catalog.schemas_of(&name, &environment.path).contains(&PG_CATALOG);
    let found = built_in::operators().iter().filter(|own| {
        is_searched
            && own.name == name.name
            && types.as_ref().is_none_or(|types| *types == [own.left, own.right])
    });
    only(&found.map(|own| own.id).collect::<Vec<_>>(), "operator", text)
}

fn type_list(types: &[u32], environment: &Environment, path: &[String]) -> String {
    let name = |oid: &u32| match *oid {
        0 => "NONE".to_owned(),
        oid => name_in_path(oid.into(), Type::Regtype, Some(environment), path),
    };
    types.iter().map(name).collect::<Vec<_>>().join(",")
}

pub(super) fn routine_name(id: u32, ty: Type, environment: &Environment, path: &[String]) -> Option<String> {
    let catalog = &environment.catalog;
    let Some(routine) = built_in::any_routine(id, environment) else {
        return built_in::support_name(id, catalog).map(quote_name);
    };
    let visible = catalog.routines(&Name { schema: None, name: routine.name.clone() }, path).len();
    let name = match routine.schema {
        PG_CATALOG
            if visible > 0 || ty == Type::Regproc && built_in::routines_named(&routine.name).len() > 1 =>
        {
            format!("pg_catalog.{}", quote_name(&routine.name))
        }
        schema => name_in(
            schema,
            &routine.name,
            catalog,
            if ty == Type::Regproc && visible > 1 { &[] } else { path },
        ),
    };
    let types: Vec<u32> = routine.parameters.iter().map(|(_, ty)| *ty).collect();
    Some(if ty == Type::Regproc { name } else { format!("{name}({})", type_list(&types, environment, path)) })
}

pub(super) fn operator_name(id: u32, ty: Type, environment: &Environment, path: &[String]) -> Option<String> {
    let all = built_in::operators();
    let built_in::Operator { name, left, right, .. } = *all.iter().find(|own| own.id == id)?;
    Some(match ty {
        Type::Regoperator => format!("{name}({})", type_list(&[left, right], environment, path)),
        _ if all.iter().any(|other| other.name == name && other.id != id) => format!("pg_catalog.{name}"),
        _ => name.to_owned(),
    })
}
