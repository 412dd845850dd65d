//! Examines a SQL-standard body, which is a stored definition like the query of a view.

use crate::bind::{Binder, Scope};
use std::borrow::Cow;
use trandb_sql_catalog::catalog::Routine;
use trandb_sql_catalog::catalog::routines::Language;
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::routines::CallSignature;
use trandb_sql_expr::functions::variables::{Variables, parameter_names};
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::parse::ast::Statement;
use trandb_sql_types::parse::plpgsql::Conflict;

/// Returns a binder that has recorded the objects and columns that the body uses.
pub fn read_body<'a>(text: &str, routine: &Routine, environment: &'a Environment) -> Result<Binder<'a>> {
    let catalog = &environment.catalog;
    let types = CallSignature::new(routine, &routine.parameter_types(catalog), catalog)?.parameters;
    let names = parameter_names(routine).into_iter().map(|name| (name.clone(), types[name.slot])).collect();
    let mut binder = Binder::new(environment, Vec::new());
    binder.body.variables =
        Some(Cow::Owned(Variables { names, conflict: Conflict::UseColumn, constants: None }));
    binder.record.replace(Some(Default::default()));

    if routine.language == Language::SqlReturn {
        return binder.expr(&trandb_sql_parser::expression(text)?, &Scope::default()).map(|_| binder);
    }
    for (statement, _) in trandb_sql_types::parse::script(text, &|_| false)?.statements {
        match &statement {
            Statement::Query(query) => drop(binder.whole_query(query)?),
            Statement::Dml(dml) => drop(binder.change(dml)?),
            other => {
                return Err(SqlError::unsupported(format!(
                    "{} in an unquoted SQL function body",
                    other.command()
                )));
            }
        }
        binder.named.take();
    }
    Ok(binder)
}
