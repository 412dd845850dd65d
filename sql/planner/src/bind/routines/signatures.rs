//! Resolves the signatures in DDL, and `%TYPE`.

use crate::bind::{Binder, dotted};
use std::sync::Arc;
use trandb_sql_catalog::definitions::routines::Mode;
use trandb_sql_catalog::definitions::{Relation, Routine};
use trandb_sql_expr::functions::variables::Declared;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{ParameterMode, ParameterType, QualifiedName, Signature};

pub fn mode_of(mode: ParameterMode) -> Mode {
    match mode {
        ParameterMode::In => Mode::In,
        ParameterMode::Out => Mode::Out,
        ParameterMode::InOut => Mode::InOut,
        ParameterMode::Variadic => Mode::Variadic,
        ParameterMode::Table => Mode::Table,
    }
}

impl<'a> Binder<'a> {
    /// `name%ROWTYPE`.
    pub fn row_type_named(&self, name: &QualifiedName) -> Result<Type> {
        let (catalog, path, name) =
            (&self.environment.catalog, &self.environment.path, self.environment.catalog.object_name(name)?);
        match catalog.relation(&name, path) {
            Ok(Relation::System(table)) => Ok(Type::record(
                table.declared_columns().map(|(name, ty, domain)| (name.to_owned(), ty, domain)),
            )),
            Ok(relation) => catalog.row_type(relation.id()).ok_or_else(|| {
                SqlError::new(
                    state::WRONG_OBJECT_TYPE,
                    format!("relation \"{name}\" does not have a composite type"),
                )
            }),
            Err(error) => catalog.type_named(&name, path).filter(|ty| ty.is_record()).ok_or(error),
        }
    }

    /// `table.column%TYPE`.
    pub fn type_of_column(&self, name: &QualifiedName) -> Result<Declared> {
        let table = name.parent().ok_or_else(|| {
            SqlError::new(state::SYNTAX_ERROR, format!("improper %TYPE reference: {}", name.name()))
        })?;
        let columns = self.row_type_named(&table)?.attributes().unwrap_or_default();
        let column = columns.iter().find(|column| &*column.name == name.name());
        column.map(|column| (column.ty, column.modifier)).ok_or_else(|| {
            SqlError::new(
                state::UNDEFINED_COLUMN,
                format!("column \"{}\" of relation \"{}\" does not exist", name.name(), table.name()),
            )
        })
    }

    /// The OID of a parameter's type. As in PostgreSQL, a length is discarded.
    pub fn parameter_type(&self, written: &ParameterType) -> Result<u32> {
        let (ty, modifier) = match written {
            ParameterType::Named(name) => self.data_type(name)?,
            ParameterType::OfColumn(name) => self.type_of_column(name)?,
        };
        Ok(modifier.type_oid(ty))
    }

    pub fn find_routine(&self, Signature { name, parameters }: &Signature) -> Result<&'a Arc<Routine>> {
        let catalog = &self.environment.catalog;
        let (mut found, mut shown) = (
            catalog.routines(&self.environment.catalog.object_name(name)?, &self.environment.path),
            dotted(name),
        );
        if let Some(parameters) = parameters {
            let inputs = parameters.iter().filter(|parameter| mode_of(parameter.mode).is_input());
            let wanted = inputs.map(|input| self.parameter_type(&input.ty)).collect::<Result<Vec<_>>>()?;
            found.retain(|routine| {
                routine.parameters.iter().map(|(_, ty)| ty).eq(&wanted)
                    || routine.is_procedure
                        && routine.all_parameters().iter().map(|parameter| &parameter.ty).eq(&wanted)
            });
            let types: Vec<String> =
                wanted.iter().filter_map(|oid| catalog.type_of(*oid)).map(|ty| ty.to_string()).collect();
            shown = format!("{shown}({})", types.join(", "));
        }
        match found[..] {
            [routine] => Ok(routine),
            [] => Err(SqlError::new(state::UNDEFINED_FUNCTION, format!("function {shown} does not exist"))),
            _ => Err(SqlError::new(
                state::AMBIGUOUS_FUNCTION,
                format!("function name \"{}\" is not unique", dotted(name)),
            )),
        }
    }
}
