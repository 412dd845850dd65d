//! The JSON functions that need more than overload resolution: the types of their arguments, a column definition list, or defaults.

use super::{Binder, Field, unknown};
use trandb_sql_expr::functions::CastKind;
use trandb_sql_expr::functions::json::{POPULATE_RECORD, POPULATE_RECORDS};
use trandb_sql_expr::functions::to_json::{ELEMENTS_TO_JSON, TO_JSON};
use trandb_sql_expr::plan::{Expr, Kind, RowsCall, RowsSource, no_such_function};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast;
use trandb_sql_types::value::Value;
use trandb_sql_types::value::scalars::CallTypes;

/// The names of a function's parameters, and the defaults of the last ones.
type Parameters = (&'static [&'static str], &'static [&'static str]);

fn parameters(name: &str) -> Option<Parameters> {
    Some(match name {
        _ if name.starts_with("jsonb_path_") => (&["target", "path", "vars", "silent"], &["{}", "false"]),
        "jsonb_set" => (&["jsonb_in", "path", "replacement", "create_if_missing"], &["true"]),
        "jsonb_set_lax" => (
            &["jsonb_in", "path", "replacement", "create_if_missing", "null_value_treatment"],
            &["true", "use_json_null"],
        ),
        "jsonb_insert" => (&["jsonb_in", "path", "replacement", "insert_after"], &["false"]),
        "json_matches_schema" | "jsonb_matches_schema" | "jsonschema_validation_errors" => {
            (&["schema", "instance"], &[])
        }
        _ => return None,
    })
}

/// The arguments of a call in the order of the parameters. None if they do not fit.
fn positional(call: &ast::Call, args: &[Expr], (names, defaults): Parameters) -> Option<Vec<Expr>> {
    let unnamed = args.len() - call.arg_names.len();
    let named = call.arg_names.iter().map(|given| names.iter().position(|name| *name == given.name));
    let mut ordered = vec![None; names.len()];
    for (position, arg) in (0..unnamed).map(Some).chain(named).zip(args) {
        if ordered.get_mut(position?)?.replace(arg.clone()).is_some() {
            return None;
        }
    }
    for (arg, default) in ordered[names.len() - defaults.len()..].iter_mut().zip(defaults) {
        arg.get_or_insert_with(|| unknown(default));
    }
    ordered.into_iter().collect()
}

fn types_of(args: &[Expr]) -> Vec<Type> {
    args.iter().map(|arg| arg.ty).collect()
}

/// Appends the argument from which a typed function learns the types of its call.
fn with_types(mut args: Vec<Expr>, returns: Type) -> Vec<Expr> {
    args.push(Expr::value(Value::scalar(CallTypes { args: types_of(&args), returns }), Type::Internal));
    args
}

fn to_json(args: Vec<Expr>) -> Expr {
    Expr::new(Kind::Call { function: &TO_JSON, args: with_types(args, Type::Json) }, Type::Json)
}

impl Binder<'_> {
    /// Binds a call if it is of such a function. `columns` is its column definition list.
    pub(super) fn json_call(
        &self,
        call: &ast::Call,
        args: &[Expr],
        columns: Option<&[Field]>,
    ) -> Result<Option<Expr>> {
        let name = call.name.name();
        let undefined = || no_such_function(name, &types_of(args));
        if let Some(parameters) = parameters(name).filter(|_| !call.is_variadic) {
            let args = positional(call, args, parameters).ok_or_else(undefined)?;
            return self.rows_call(name, &args)?.map_or_else(|| self.call_bound(name, args), Ok).map(Some);
        }
        if !name.contains("json") || !call.arg_names.is_empty() {
            return Ok(None);
        }

        let ty = if name.contains("jsonb") { Type::Jsonb } else { Type::Json };
        let document = |arg: &Expr| {
            let is_document = arg.ty == ty || arg.ty == Type::Unknown;
            self.cast_document(
                self.implicit(is_document.then(|| arg.clone()).ok_or_else(undefined)?, ty)?,
                Type::Json,
            )
        };
        let plain_name = name.replacen("jsonb", "json", 1);
        Ok(Some(match (&*plain_name, args) {
            ("json_build_object" | "json_build_array", [array])
                if call.is_variadic && array.ty.element().is_some() =>
            {
                self.cast_document(build_of_elements(&plain_name, array)?, ty)?
            }
            _ if call.is_variadic => return Ok(None),
            ("to_json", [value]) if ty == Type::Json => self.json_of(value.clone(), ty)?,
            ("to_json", [_]) | ("json_build_object" | "json_build_array", _) => self.call_bound(
                name,
                args.iter().map(|arg| self.json_argument(arg.clone(), ty)).collect::<Result<_>>()?,
            )?,
            (_, [value] | [value, _])
                if name == "row_to_json" && value.ty.is_record()
                    || name == "array_to_json" && value.ty.element().is_some() =>
            {
                let is_pretty = args.get(1).map(|arg| self.boolean(arg.clone(), name)).transpose()?;
                to_json([value.clone()].into_iter().chain(is_pretty).collect())
            }
            ("json_to_record" | "json_to_recordset", [json]) => {
                populate(name, Expr::value(Value::Null, Type::Record), document(json)?, columns)?
            }
            ("json_populate_record" | "json_populate_recordset", [base, json]) => {
                populate(name, base.clone(), document(json)?, columns)?
            }
            _ => return Ok(None),
        }))
    }

    fn cast_document(&self, document: Expr, ty: Type) -> Result<Expr> {
        self.coerce(document, ty, Modifier::NONE, CastKind::Explicit)
    }

    /// Converts a value to `json` or `jsonb`.
    pub(super) fn json_of(&self, value: Expr, ty: Type) -> Result<Expr> {
        let value = self.settled(value)?;
        if value.ty == ty { Ok(value) } else { self.cast_document(to_json(vec![value]), ty) }
    }

    /// An argument of a function that builds a document. Those of `jsonb` convert simple values themselves, and can then be pushed down.
    fn json_argument(&self, value: Expr, ty: Type) -> Result<Expr> {
        let is_simple = value.ty.is_integer()
            || matches!(value.ty, Type::Unknown | Type::Text | Type::Varchar | Type::Numeric | Type::Bool);
        if ty == Type::Jsonb && is_simple { self.settled(value) } else { self.json_of(value, ty) }
    }
}

/// `json_build_object` or `json_build_array` of `VARIADIC array`.
fn build_of_elements(name: &str, array: &Expr) -> Result<Expr> {
    let ty = Type::Array(&Type::Json);
    let elements =
        Expr::new(Kind::Call { function: &ELEMENTS_TO_JSON, args: with_types(vec![array.clone()], ty) }, ty);
    Ok(Expr::new(
        Kind::Spread {
            function: trandb_sql_expr::functions::resolve(name, &[Type::Json])?,
            args: vec![elements],
        },
        Type::Json,
    ))
}

fn populate(name: &str, base: Expr, document: Expr, columns: Option<&[Field]>) -> Result<Expr> {
    let ty = match (base.ty, columns) {
        (ty, Some(columns))
            if ty.attributes().is_some_and(|own| {
                !own.iter().map(|field| field.ty).eq(columns.iter().map(|column| column.ty))
            }) =>
        {
            return Err(SqlError::new(
                state::DATATYPE_MISMATCH,
                "function return row and query-specified return row do not match",
            ));
        }
        (ty, _) if ty.attributes().is_some() => ty,
        (Type::Record, Some(columns)) if base.as_const().is_some_and(Value::is_null) => {
            Type::record(columns.iter().map(|column| (column.name.clone(), column.ty, column.modifier)))
        }
        (Type::Record, _) => {
            let message = format!("could not determine row type for result of {name}");
            return Err(SqlError::new(state::FEATURE_NOT_SUPPORTED, message)
                .hint("Call it in FROM with a column definition list."));
        }
        _ => {
            return Err(SqlError::new(
                state::DATATYPE_MISMATCH,
                format!("first argument of {name} must be a row type"),
            ));
        }
    };
    let modifier = Expr::value(Value::Int(base.modifier.0.into()), Type::Int4);
    let args = with_types(vec![base, document, modifier], ty);
    let kind = match name.ends_with("set") {
        true => Kind::Rows(Box::new(RowsCall::new(RowsSource::BuiltIn(&POPULATE_RECORDS), args))),
        false => Kind::Call { function: &POPULATE_RECORD, args },
    };
    Ok(Expr::new(kind, ty))
}
