//! Resolves the names of variables and transition tables.

use crate::bind::references::Meaning;
use crate::bind::{Binder, Field, Query, dotted};
use std::borrow::Cow;
use trandb_sql_expr::functions::text::quote_name;
use trandb_sql_expr::functions::variables::{Declared, DeclaredCollation, TransitionTables, Variables};
use trandb_sql_expr::plan::{Derivation, Expr, Kind, Plan};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::QualifiedName;
use trandb_sql_types::parse::plpgsql::{Conflict, Name};

/// The error for a field that a record variable of this type lacks.
pub fn missing_field(record: &str, ty: Type, field: &str) -> SqlError {
    match ty {
        Type::Record => SqlError::new(
            state::OBJECT_NOT_IN_PREREQUISITE_STATE,
            format!("record \"{record}\" is not assigned yet"),
        ),
        _ => SqlError::new(state::UNDEFINED_COLUMN, format!("record \"{record}\" has no field \"{field}\"")),
    }
}

impl<'a> Binder<'a> {
    /// Makes the variables of the running function visible.
    #[must_use]
    pub fn with_variables(mut self) -> Self {
        self.body.variables = self.environment.frame.variables.as_deref().map(Cow::Borrowed);
        self
    }

    /// Makes these variables visible.
    #[must_use]
    pub fn seeing(mut self, variables: &'a Variables) -> Self {
        self.body.variables = Some(Cow::Borrowed(variables));
        self
    }

    fn reference(&self, variables: &Variables, (name, (ty, modifier)): &(Name, Declared)) -> Result<Expr> {
        let kind = variables
            .constants
            .as_ref()
            .map_or(Kind::Param(name.slot), |values| Kind::Const(values[name.slot].clone()));
        let collation = match variables.collations.declared.iter().find(|(slot, _)| *slot == name.slot) {
            _ if !ty.is_collatable() => None,
            Some((_, DeclaredCollation::Named(written))) => self.collation_for(written, *ty)?,
            Some((_, DeclaredCollation::OfColumn(column))) => {
                let columns =
                    column.parent().and_then(|table| self.row_type_named(&table).ok()?.attributes());
                columns.and_then(|all| all.iter().find(|own| own.name == column.name())?.collation)
            }
            // A SQL-standard body was bound when it was created.
            None => variables.collations.input.filter(|_| !variables.is_stored),
        };
        Ok(Expr { kind, ty: *ty, modifier: *modifier, collation: Derivation::declared(collation) })
    }

    /// Views, defaults and policies do not see them.
    pub(in crate::bind) fn variables(&self) -> Option<&Variables> {
        self.body.variables.as_deref().filter(|_| !self.is_stored.get() && !self.is_in_view_or_policy())
    }

    pub(in crate::bind) fn is_in_stored_body(&self) -> bool {
        self.variables().is_some_and(|variables| variables.is_stored)
    }

    /// Records a name that was bound to a parameter, or to one of its fields.
    pub(in crate::bind) fn refer_to_parameter(&self, name: &QualifiedName, bound: &Expr) {
        let Some(variables) = self.variables().filter(|_| self.record.borrow().is_some()) else { return };
        let mut parts: Vec<&str> =
            name.qualifiers.iter().chain([&name.last]).map(|part| &*part.name).collect();
        let (mut parameter, mut fields) = (bound, String::new());
        while let Kind::Subscript { array, .. } = &parameter.kind {
            fields = format!(".{}{fields}", quote_name(parts.pop().unwrap_or_default()));
            parameter = array;
        }
        let is_number =
            |known: &&Name| parameter.kind == Kind::Param(known.slot) && known.name.starts_with('$');
        let Some(number) = variables.names.iter().map(|(known, _)| known).find(is_number) else { return };

        let numbered =
            if fields.is_empty() { number.name.clone() } else { format!("({}){fields}", number.name) };
        self.refer_by_name(name, bound, || Meaning::Parameter(numbered));
    }

    fn find_variable(&self, variables: &Variables, name: &QualifiedName) -> Option<Result<Expr>> {
        let parts: Vec<&String> = name.qualifiers.iter().chain([&name.last]).map(|part| &part.name).collect();
        variables.names.iter().find_map(|variable @ (known, (ty, _))| {
            let fields = match &parts[..] {
                [label, name, fields @ ..] if known.label.as_ref() == Some(label) && known.name == **name => {
                    fields
                }
                [name, fields @ ..] if known.name == **name && (fields.is_empty() || ty.is_record()) => {
                    fields
                }
                _ => return None,
            };
            let select = |record: Expr, field: &&String| {
                self.named_field(&record, field).ok_or_else(|| missing_field(&known.name, record.ty, field))
            };
            Some(self.reference(variables, variable).and_then(|whole| fields.iter().try_fold(whole, select)))
        })
    }

    /// Decides between a variable and the result of looking a name up among the columns.
    pub(in crate::bind) fn variable(&self, name: &QualifiedName, column: Result<Expr>) -> Result<Expr> {
        let Some(variables) = self.variables() else { return column };
        let Some(variable) = self.find_variable(variables, name) else { return column };
        match (column, variable, variables.conflict) {
            (_, Ok(variable), Conflict::UseVariable) => Ok(variable),
            (Err(error), variable, _)
                if ![state::AMBIGUOUS_COLUMN, state::INSUFFICIENT_PRIVILEGE].contains(&error.state()) =>
            {
                variable
            }
            (Ok(_), Ok(_), Conflict::Error) => Err(SqlError::new(
                state::AMBIGUOUS_COLUMN,
                format!("column reference \"{}\" is ambiguous", dotted(name)),
            )
            .detail("It could refer to either a PL/pgSQL variable or a table column.")),
            (column, ..) => column,
        }
    }

    /// `$n` in a function's body. None elsewhere.
    pub(in crate::bind) fn numbered_variable(&self, number: usize) -> Option<Result<Expr>> {
        let (variables, name) = (self.variables()?, format!("${number}"));
        let found = variables.names.iter().find(|(known, _)| known.name == name);
        let missing = || SqlError::new(state::UNDEFINED_PARAMETER, format!("there is no parameter {name}"));
        Some(found.ok_or_else(missing).and_then(|variable| self.reference(variables, variable)))
    }

    pub(in crate::bind) fn transition_table(&self, name: &str) -> Option<Query> {
        let transitions = self.variables().and(self.environment.frame.transitions.as_ref())?;
        let id = TransitionTables::id(transitions.tables.iter().position(|(known, _)| known == name)?);
        let fields = fields_of(transitions.row_type)?;
        Some(Query { plan: Plan::Named { id, width: fields.len() }, fields })
    }
}

/// The fields of a row type, as the columns of a query.
pub fn fields_of(row_type: Type) -> Option<Vec<Field>> {
    Some(row_type.attributes()?.iter().map(Field::of_attribute).collect())
}
