//! Set-returning functions, and functions in `FROM`.

use super::from::rename;
use super::select::refuse_aggregates;
use super::{Binder, Field, Query, Scope};
use trandb_sql_expr::functions::overload::{Polymorphic, choose};
use trandb_sql_expr::functions::{RowsFunction, rows_named};
use trandb_sql_expr::plan::{Expr, Kind, Plan, RowsCall, RowsSource, SubplanKind, no_such_function};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{self, Alias, Ident, TypeName};

/// A call and its column definition list.
type Item<'a> = (&'a ast::Call, &'a [(Ident, TypeName)]);

impl Binder<'_> {
    /// Resolves a built-in set-returning function, if there is one of that name.
    pub(super) fn rows_call(&self, name: &str, args: &[Expr]) -> Result<Option<Expr>> {
        if rows_named(name).next().is_none() {
            return Ok(None);
        }
        let takes = |function: &&RowsFunction| {
            (function.args.len() - function.optional..=function.args.len()).contains(&args.len())
        };
        let candidates: Vec<_> = rows_named(name).filter(takes).collect();
        let declared = |ty: &Type| match *ty {
            Type::Array(Type::Unknown) => Type::AnyArray,
            Type::Unknown => Type::AnyElement,
            ty => ty,
        };
        let signatures: Vec<Vec<Type>> = candidates
            .iter()
            .map(|function| function.args[..args.len()].iter().map(declared).collect())
            .collect();
        let mut types: Vec<Type> = args.iter().map(|arg| arg.ty).collect();

        let chosen =
            choose(&signatures, &types).first().copied().ok_or_else(|| no_such_function(name, &types))?;
        let (function, signature) = (candidates[chosen], &signatures[chosen]);
        if let ([first @ Type::Unknown, ..], [Type::AnyArray, ..]) = (&mut types[..], &signature[..]) {
            *first = Type::Array(&Type::Text);
        }

        let bound = Polymorphic::bind(signature, &types)?;
        let cast = |(arg, ty): (&Expr, &Type)| match ty {
            Type::AnyArray if arg.ty != Type::Unknown => Ok(arg.clone()),
            _ => self.implicit(arg.clone(), bound.concrete(*ty)?),
        };
        let args = args.iter().zip(signature).map(cast).collect::<Result<_>>()?;
        let column = |(name, ty): &(&str, Type)| {
            Ok(((*name).to_owned(), bound.concrete(declared(ty))?, Modifier::NONE))
        };
        let columns = function.columns.iter().map(column).collect::<Result<Vec<_>>>()?;
        let ty = if let [(_, ty, _)] = columns[..] { ty } else { Type::record(columns) };
        Ok(Some(Expr::new(Kind::Rows(Box::new(RowsCall::new(RowsSource::BuiltIn(function), args))), ty)))
    }

    /// Functions whose rows stand side by side.
    pub(super) fn table_functions(
        &self,
        items: &[Item<'_>],
        with_number: bool,
        alias: Option<&Alias>,
        scope: &Scope<'_>,
    ) -> Result<Query> {
        let of_alias: Vec<_> = alias
            .iter()
            .flat_map(|alias| alias.columns.iter().cloned().zip(alias.types.iter().cloned()))
            .filter(|_| !matches!(items, [(call, [])] if self.ignores_alias_types(call)))
            .collect();
        if !of_alias.is_empty() && (with_number || !matches!(items, [(_, [])])) {
            return Err(SqlError::new(
                state::SYNTAX_ERROR,
                "the column definition list must be inside ROWS FROM(), once for each function",
            ));
        }

        let (mut calls, mut fields) = (Vec::new(), Vec::new());
        for &(call, definitions) in items {
            let defined =
                self.column_definitions(if of_alias.is_empty() { definitions } else { &of_alias })?;
            let name = call.name.name();
            let column = alias.filter(|_| items.len() == 1).map_or(name, |alias| &alias.name.name);
            for result in self.table_calls(call, defined.as_deref(), scope)? {
                let (call, columns) = as_table(result, name, column, defined.as_deref())?;
                refuse_aggregates(&call.args, "functions in FROM")?;
                calls.push((call, columns.len()));
                fields.extend(columns);
            }
        }
        fields.extend(with_number.then(|| Field::new("ordinality", Type::Int8, Modifier::NONE)));
        rename(&mut fields, alias, items.first().map(|(call, _)| call.name.name()))?;
        if let ([(call, _)], [field]) = (&calls[..], &mut fields[..]) {
            field.is_whole_row = call.expansion.is_none();
        }

        let plan = match &calls[..] {
            [(RowsCall { source: RowsSource::Scalar(_), args, expansion: None }, _)] if !with_number => {
                Plan::Values(vec![args.clone()])
            }
            _ => Plan::Rows { calls, with_number },
        };
        Ok(Query { plan, fields })
    }

    /// Binds a call. `unnest` of several arrays stands for one call for each.
    fn table_calls(
        &self,
        call: &ast::Call,
        defined: Option<&[Field]>,
        scope: &Scope<'_>,
    ) -> Result<Vec<Expr>> {
        let args = call.args.iter().map(|arg| self.expr(arg, scope)).collect::<Result<Vec<_>>>()?;
        let is_split = call.name.name() == "unnest" && args.len() > 1 && call.is_plain();
        let lists = if is_split { args.into_iter().map(|arg| vec![arg]).collect() } else { vec![args] };
        lists.into_iter().map(|args| self.derived(self.call_with(call, args, defined, scope)?)).collect()
    }

    fn column_definitions(&self, definitions: &[(Ident, TypeName)]) -> Result<Option<Vec<Field>>> {
        super::bounds::check_columns(definitions.len())?;
        let mut fields: Vec<Field> = Vec::new();
        for (Ident { name, .. }, written) in definitions {
            if fields.iter().any(|field| field.name == *name) {
                return Err(SqlError::new(
                    state::DUPLICATE_COLUMN,
                    format!("column name \"{name}\" specified more than once"),
                ));
            }
            let (ty, modifier) = self.data_type(written)?;
            self.mention_type(written);
            fields.push(Field::new(name, ty, modifier));
        }
        Ok(Some(fields).filter(|fields| !fields.is_empty()))
    }
}

/// The name of a function's only output parameter.
fn output_name(result: &Expr) -> Option<&str> {
    match &result.kind {
        Kind::Subplan(subplan) if let SubplanKind::Routine(call) = &subplan.what => {
            call.routine.output_name()
        }
        Kind::Rows(call) => match &call.source {
            RowsSource::Routine(call) => call.routine.output_name(),
            RowsSource::BuiltIn(function) => {
                function.columns.first().map(|(name, _)| *name).filter(|name| *name != function.name)
            }
            RowsSource::Scalar(_) => None,
        },
        _ => None,
    }
}

/// Turns a bound call into a source of rows. `column` names a scalar result.
pub(super) fn as_table(
    result: Expr,
    name: &str,
    column: &str,
    defined: Option<&[Field]>,
) -> Result<(RowsCall, Vec<Field>)> {
    let scalar = Field::of(output_name(&result).unwrap_or(column), &result);
    let mut call = match result.kind {
        Kind::Rows(call) => *call,
        _ => RowsCall::new(RowsSource::Scalar(name.to_owned()), vec![result]),
    };
    let has_columns = matches!(call.source, RowsSource::BuiltIn(function) if function.columns.len() > 1);
    let refused = |rule| {
        Err(SqlError::new(
            state::SYNTAX_ERROR,
            format!("a column definition list is {rule} for functions returning \"record\""),
        ))
    };
    let ty = match defined {
        Some(_) if has_columns || scalar.ty.oid() != Type::Record.oid() => return refused("only allowed"),
        Some(fields) => {
            Type::record(fields.iter().map(|field| (field.name.clone(), field.ty, field.modifier)))
        }
        None if scalar.ty == Type::Record && name != "unnest" => return refused("required"),
        None => scalar.ty,
    };

    let Some(attributes) = ty.attributes() else { return Ok((call, vec![scalar])) };
    call.expansion = (!has_columns).then_some((scalar.ty, ty));
    Ok((call, attributes.iter().map(Field::of_attribute).collect()))
}
