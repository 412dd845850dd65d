//! The options of `EXPLAIN`, which decide how its statement is planned and run.

use trandb_sql_planner::bind::Field;
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{NamedOption, Statement};

#[derive(Default)]
pub(crate) struct Options {
    pub(crate) is_run: bool,
    pub(crate) is_generic: bool,
    pub(crate) is_json: bool,
    pub(crate) hides_times: bool,
    pub(crate) hides_summary: bool,
    pub(crate) shows_tokens: bool,
}

impl Options {
    pub(crate) fn parse(named: &[NamedOption]) -> Result<Self> {
        let mut options = Self::default();
        for option @ NamedOption { name, value } in named {
            let invalid = || {
                SqlError::new(
                    state::INVALID_PARAMETER_VALUE,
                    format!("unrecognized value for EXPLAIN option \"{name}\""),
                )
            };
            match (name.as_str(), option.is_on(), value.as_deref().map(str::to_uppercase).as_deref()) {
                ("analyze", is_on, _) => options.is_run = is_on.ok_or_else(invalid)?,
                ("generic_plan", is_on, _) => options.is_generic = is_on.ok_or_else(invalid)?,
                ("timing", is_on, _) => options.hides_times = !is_on.ok_or_else(invalid)?,
                ("summary", is_on, _) => options.hides_summary = !is_on.ok_or_else(invalid)?,
                ("tokens", is_on, _) => options.shows_tokens = is_on.ok_or_else(invalid)?,
                // These select the amount of detail, which is always the same.
                ("buffers" | "costs" | "settings" | "verbose" | "wal", is_on, _) => {
                    is_on.map(drop).ok_or_else(invalid)?
                }
                ("format", _, Some(format @ ("TEXT" | "JSON"))) => options.is_json = format == "JSON",
                ("format", _, Some(format @ ("XML" | "YAML"))) => {
                    return Err(SqlError::unsupported(format!("EXPLAIN (FORMAT {format})")));
                }
                ("format", ..) => return Err(invalid()),
                _ => {
                    return Err(SqlError::new(
                        state::SYNTAX_ERROR,
                        format!("unrecognized EXPLAIN option \"{name}\""),
                    ));
                }
            }
        }
        if options.is_run && options.is_generic {
            return Err(SqlError::new(
                state::INVALID_PARAMETER_VALUE,
                "EXPLAIN options ANALYZE and GENERIC_PLAN cannot be used together",
            ));
        }
        Ok(options)
    }
}

/// The statement that an `EXPLAIN ANALYZE` runs.
pub(crate) fn analyzed(statement: &Statement) -> Option<&Statement> {
    let Statement::Explain { statement, options } = statement else { return None };
    Options::parse(options).is_ok_and(|options| options.is_run).then_some(&**statement)
}

/// Whether a statement is `EXPLAIN (GENERIC_PLAN)`, which takes no values for its parameters.
pub(crate) fn is_generic(statement: &Statement) -> bool {
    matches!(statement, Statement::Explain { options, .. } if Options::parse(options).is_ok_and(|options| options.is_generic))
}

/// The result column of `EXPLAIN`.
pub(crate) fn fields(options: &[NamedOption]) -> Vec<Field> {
    let is_json = Options::parse(options).is_ok_and(|options| options.is_json);
    vec![Field::new("QUERY PLAN", if is_json { Type::Json } else { Type::Text }, Modifier::NONE)]
}
