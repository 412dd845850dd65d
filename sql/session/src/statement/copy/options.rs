//! The options of `COPY`.

use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{self, NamedOption};

/// The data format of a `COPY`.
#[derive(Debug, Clone, PartialEq)]
pub struct Format {
    /// CSV instead of PostgreSQL's text format.
    pub(super) is_csv: bool,
    /// The binary format, in which drivers also send parameters.
    pub is_binary: bool,
    pub(super) delimiter: char,
    pub(super) null: String,
    pub(super) has_header: bool,
    pub(super) quote: char,
    pub(super) escape: char,
    /// `HEADER MATCH`: the header must have the columns' names.
    pub(super) checks_header: bool,
    pub(super) force_quote: Columns,
    pub(super) force_null: Columns,
    pub(super) force_not_null: Columns,
}

/// The columns that a `FORCE_` option applies to.
#[derive(Debug, Default, Clone, PartialEq)]
pub(super) struct Columns {
    is_all: bool,
    names: Vec<String>,
    positions: Vec<usize>,
}

impl Columns {
    /// Parses `*` or a list in parentheses.
    fn parse(option: &str, text: &str) -> Result<Self> {
        if text == "*" {
            return Ok(Self { is_all: true, ..Self::default() });
        }
        let names = match trandb_sql_types::parse::stored_expression(&format!("f{text}")) {
            Ok(ast::Expr::Call(call)) => {
                call.args.iter().map(|name| name.as_name().map(str::to_owned)).collect()
            }
            _ => None,
        };
        let invalid = || {
            SqlError::new(
                state::INVALID_PARAMETER_VALUE,
                format!("argument to option \"{option}\" must be a list of column names"),
            )
        };
        Ok(Self { names: names.ok_or_else(invalid)?, ..Self::default() })
    }

    pub(super) fn contains(&self, position: usize) -> bool {
        self.is_all || self.positions.contains(&position)
    }
}

impl Format {
    /// Parses the options of a statement.
    ///
    /// # Errors
    /// `0A000`, naming the option, if one is not supported.
    pub(super) fn new(options: &[NamedOption], is_input: bool) -> Result<Self> {
        let name =
            options.iter().find(|option| option.name == "format").and_then(|option| option.value.as_deref());
        let (is_csv, is_binary) = match name.unwrap_or("text").to_lowercase().as_str() {
            "text" => (false, false),
            "csv" => (true, false),
            "binary" => (false, true),
            other => return Err(SqlError::unsupported(format!("COPY format \"{other}\""))),
        };
        let mut format = Self {
            is_csv,
            is_binary,
            delimiter: if is_csv { ',' } else { '\t' },
            null: if is_csv { String::new() } else { "\\N".to_owned() },
            has_header: false,
            quote: '"',
            escape: '"',
            checks_header: false,
            force_quote: Columns::default(),
            force_null: Columns::default(),
            force_not_null: Columns::default(),
        };
        let mut named_escape = None;
        for (at, option) in options.iter().enumerate() {
            let name = option.name.as_str();
            if options[..at].iter().any(|earlier| earlier.name == name) {
                return Err(SqlError::new(state::SYNTAX_ERROR, "conflicting or redundant options"));
            }
            let required = |what: &str| SqlError::new(state::SYNTAX_ERROR, format!("{name} requires {what}"));
            let text = || option.value.as_deref().ok_or_else(|| required("a parameter"));
            let character = || {
                text()?.parse::<char>().map_err(|_| {
                    SqlError::new(
                        state::FEATURE_NOT_SUPPORTED,
                        format!("COPY {name} must be a single one-byte character"),
                    )
                })
            };
            match name {
                "format" => _ = text()?,
                "freeze" => _ = option.is_on().ok_or_else(|| required("a Boolean value"))?,
                "delimiter" => format.delimiter = character()?,
                "null" => text()?.clone_into(&mut format.null),
                "header" if option.value.as_deref() == Some("match") => {
                    if !is_input {
                        return Err(SqlError::unsupported("HEADER MATCH in COPY TO"));
                    }
                    (format.has_header, format.checks_header) = (true, true);
                }
                "header" => format.has_header = option.is_on().ok_or_else(|| required("a Boolean value"))?,
                "quote" => format.quote = character()?,
                "escape" => named_escape = Some(character()?),
                "encoding" if matches!(&*text()?.to_lowercase(), "utf8" | "utf-8" | "sql_ascii") => {}
                "force_quote" if is_csv && !is_input => format.force_quote = Columns::parse(name, text()?)?,
                "force_null" if is_csv && is_input => format.force_null = Columns::parse(name, text()?)?,
                "force_not_null" if is_csv && is_input => {
                    format.force_not_null = Columns::parse(name, text()?)?
                }
                "force_quote" | "force_null" | "force_not_null" => {
                    let direction = if name == "force_quote" { "TO" } else { "FROM" };
                    return Err(SqlError::new(
                        state::FEATURE_NOT_SUPPORTED,
                        format!("{name} is available only for COPY {direction} in CSV mode"),
                    ));
                }
                "encoding" | "default" | "on_error" => {
                    return Err(SqlError::unsupported(format!("the COPY option {}", name.to_uppercase())));
                }
                _ => {
                    return Err(SqlError::new(
                        state::SYNTAX_ERROR,
                        format!("option \"{name}\" not recognized"),
                    ));
                }
            }
        }
        format.escape = named_escape.unwrap_or(format.quote);
        if !(format.quote.is_ascii() && format.escape.is_ascii()) {
            let message = "COPY quote and escape must be single one-byte characters";
            return Err(SqlError::new(state::FEATURE_NOT_SUPPORTED, message));
        }
        format.validate(options)?;
        Ok(format)
    }

    /// Rejects options that the format would ignore, and separators that would make the data ambiguous.
    fn validate(&self, options: &[NamedOption]) -> Result<()> {
        let given = |names: [&'static str; 2]| {
            names.into_iter().find(|name| options.iter().any(|option| option.name == *name))
        };
        if let Some(name) = given(["delimiter", "null"]).filter(|_| self.is_binary) {
            let message = format!("cannot specify {} in BINARY mode", name.to_uppercase());
            return Err(SqlError::new(state::SYNTAX_ERROR, message));
        }
        if let Some(name) = given(["quote", "escape"]).filter(|_| !self.is_csv) {
            let message = format!("COPY {name} available only in CSV mode");
            return Err(SqlError::new(state::FEATURE_NOT_SUPPORTED, message));
        }

        let (invalid, unsupported) = (state::INVALID_PARAMETER_VALUE, state::FEATURE_NOT_SUPPORTED);
        let is_in_escapes = matches!(self.delimiter, '\\' | '.' | 'a'..='z' | '0'..='9');
        let (state, message) = if self.is_binary && self.has_header {
            (unsupported, "cannot specify HEADER in BINARY mode")
        } else if matches!(self.delimiter, '\r' | '\n') {
            (invalid, "COPY delimiter cannot be newline or carriage return")
        } else if self.null.contains(['\r', '\n']) {
            (invalid, "COPY null representation cannot use newline or carriage return")
        } else if !self.is_csv && is_in_escapes {
            (
                invalid,
                "COPY delimiter cannot be a backslash, a period, a lowercase letter or a digit in text mode",
            )
        } else if self.is_csv && self.delimiter == self.quote {
            (invalid, "COPY delimiter and quote must be different")
        } else if self.null.contains(self.delimiter) {
            (unsupported, "COPY delimiter must not appear in the NULL specification")
        } else if self.is_csv && self.null.contains(self.quote) {
            (unsupported, "CSV quote character must not appear in the NULL specification")
        } else {
            return Ok(());
        };
        Err(SqlError::new(state, message))
    }

    /// Finds the columns of the `FORCE_` options among those that are copied.
    pub(super) fn resolve_columns(&mut self, copied: &[String]) -> Result<()> {
        let position = |name: &String| {
            copied.iter().position(|known| known == name).ok_or_else(|| {
                SqlError::new(
                    state::INVALID_COLUMN_REFERENCE,
                    format!("column \"{name}\" not referenced by COPY"),
                )
            })
        };
        for columns in [&mut self.force_quote, &mut self.force_null, &mut self.force_not_null] {
            columns.positions = columns.names.iter().map(position).collect::<Result<_>>()?;
        }
        Ok(())
    }
}
