//! Named arguments of built-in functions.

use super::aggregates::undefined;
use super::{Binder, Scope};
use trandb_sql_expr::plan::Expr;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast;

/// A name, and the SQL text of its default.
type Parameter = (&'static str, Option<&'static str>);

const ZERO: Option<&str> = Some("0");

/// The functions whose parameters have names.
const SIGNATURES: &[(&str, &[Parameter])] = &[
    (
        "make_interval",
        &[
            ("years", ZERO),
            ("months", ZERO),
            ("weeks", ZERO),
            ("days", ZERO),
            ("hours", ZERO),
            ("mins", ZERO),
            ("secs", ZERO),
        ],
    ),
    ("st_asgeojson", &[("geom", None), ("maxdecimaldigits", Some("9")), ("options", Some("8"))]),
    ("st_point", &[("x", None), ("y", None), ("srid", ZERO)]),
];

/// The argument for each of these parameters, unless it is left out.
pub(super) fn arrange(names: &[&str], call: &ast::Call, args: Vec<Expr>) -> Result<Vec<Option<Expr>>> {
    if args.len() > names.len() {
        return Err(undefined(call.name.name(), &args));
    }
    let unnamed = args.len() - call.arg_names.len();
    let mut arranged = vec![None; names.len()];
    for (at, arg) in args.into_iter().enumerate() {
        let name = at.checked_sub(unnamed).map_or(names[at], |at| &call.arg_names[at].name);
        let place = names.iter().position(|known| *known == name).filter(|place| arranged[*place].is_none());
        let unknown = || {
            SqlError::new(
                state::UNDEFINED_FUNCTION,
                format!("there is no argument {name}, or it is given twice"),
            )
        };
        arranged[place.ok_or_else(unknown)?] = Some(arg);
    }
    Ok(arranged)
}

/// An argument without a default.
pub(super) fn required(arg: Option<Expr>, name: &str, call: &ast::Call) -> Result<Expr> {
    arg.ok_or_else(|| {
        SqlError::new(
            state::UNDEFINED_FUNCTION,
            format!("function {} needs the argument {name}", call.name.name()),
        )
    })
}

impl Binder<'_> {
    /// The arguments of a built-in function in positional notation.
    pub(super) fn positional(&self, call: &ast::Call, args: Vec<Expr>) -> Result<Vec<Expr>> {
        let function = call.name.name();
        // The other functions have an overload for each number of arguments.
        if call.arg_names.is_empty() && function != "make_interval" {
            return Ok(args);
        }
        let Some((_, parameters)) = SIGNATURES.iter().find(|(name, _)| *name == function) else {
            return Err(SqlError::unsupported(format!("{function} with named arguments")));
        };
        let names: Vec<&str> = parameters.iter().map(|(name, _)| *name).collect();
        let complete = |(arg, (name, default)): (Option<Expr>, &Parameter)| match (arg, default) {
            (None, Some(default)) => self.elsewhere(|| {
                self.expr(&trandb_sql_types::parse::stored_expression(default)?, &Scope::default())
            }),
            (arg, _) => required(arg, name, call),
        };
        arrange(&names, call, args)?.into_iter().zip(*parameters).map(complete).collect()
    }
}
