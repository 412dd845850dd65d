//! Reading statements.

mod bounds;
mod long_names;
mod own;
mod rewrite;
mod sequence;
mod unsupported;

pub(crate) use bounds::OPERATORS_MAX;
pub(crate) use long_names::truncated;
pub use own::{Own, name_in, own};
pub use rewrite::NO_DATA;

use crate::error::{Result, SqlError, state};
use sqlparser::ast::{Expr, SelectInto, SetExpr, Statement};
use sqlparser::dialect::PostgreSqlDialect;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Token, TokenWithSpan, Tokenizer, TokenizerError, Word};
use std::fmt::Write;

/// Expressions within expressions at the most.
const DEPTH_MAX: usize = 100;

fn syntax_error(error: ParserError, text: &str) -> SqlError {
    let reason = match error {
        ParserError::TokenizerError(reason) | ParserError::ParserError(reason) => reason,
        ParserError::RecursionLimitExceeded => {
            return SqlError::new(state::STATEMENT_TOO_COMPLEX, "the statement is nested too deep");
        }
    };
    // It ends with the place: "… at Line: 1, Column: 8".
    let (reason, place) = reason.split_once(" at Line: ").unwrap_or((&reason, ""));
    let mut numbers = place.split(", Column: ").map(|number| number.parse::<usize>().ok());
    let position = match (numbers.next().flatten(), numbers.next().flatten()) {
        (Some(line), Some(column)) => {
            let before: usize =
                text.split('\n').take(line.saturating_sub(1)).map(|line| line.chars().count() + 1).sum();
            Some(before + column)
        }
        _ => None,
    };
    let found = reason.rsplit_once("found: ").map(|(_, found)| found);
    let message = match found {
        Some("EOF") => "syntax error at end of input".to_owned(),
        Some(found) => format!("syntax error at or near \"{found}\""),
        None => format!("syntax error: {reason}"),
    };
    SqlError::new(state::SYNTAX_ERROR, message).detail(reason.replace("Expected: ", "Expected ")).at(position)
}

/// Reads statements, each with its text.
///
/// # Errors
/// `42601` with the place.
pub fn statements(text: &str) -> Result<Vec<Statement>> {
    statements_of(Tokens::of(text)?)
}

/// A text that is within the limits, and its tokens.
pub(crate) struct Tokens<'a> {
    text: &'a str,
    tokens: Result<Vec<TokenWithSpan>, TokenizerError>,
}

impl<'a> Tokens<'a> {
    pub(crate) fn of(text: &'a str) -> Result<Self> {
        bounds::check_text(text)?;
        let tokens = Tokenizer::new(&PostgreSqlDialect {}, text).tokenize_with_location();
        bounds::check_tokens(tokens.as_deref().unwrap_or_default())?;
        Ok(Self { text, tokens })
    }
}

pub(crate) fn statements_of(Tokens { text, tokens }: Tokens<'_>) -> Result<Vec<Statement>> {
    let has_zero = |token: &TokenWithSpan| matches!(&token.token, Token::UnicodeStringLiteral(text) if text.contains('\0'));
    if tokens.as_ref().is_ok_and(|tokens| tokens.iter().any(has_zero)) {
        return Err(SqlError::new(state::SYNTAX_ERROR, "invalid Unicode escape value"));
    }
    if let Some(name) = tokens.as_ref().ok().and_then(|tokens| rewrite::odd_name(tokens)) {
        return Err(SqlError::unsupported(format!("the name {name}, with its quotes,")));
    }
    if tokens.as_ref().is_ok_and(|tokens| rewrite::has_computed_conflict_target(tokens)) {
        return Err(SqlError::unsupported("an ON CONFLICT target with expressions or WHERE")
            .hint("Name only the columns: they also match a partial index."));
    }
    let parsed = tokens.map_err(ParserError::from).and_then(parse);
    let parsed = parsed.map_err(|error| {
        unsupported_form(text).map_or_else(|| syntax_error(error, text), SqlError::unsupported)
    })?;
    parsed.into_iter().map(into_table).collect()
}

fn parse(tokens: Vec<TokenWithSpan>) -> Result<Vec<Statement>, ParserError> {
    let parser = Parser::new(&PostgreSqlDialect {}).with_recursion_limit(DEPTH_MAX);
    parser.with_tokens_with_locations(rewrite::rewrite(tokens)).parse_statements()
}

/// The form of the first statement that cannot be read, if PostgreSQL has that form.
fn unsupported_form(text: &str) -> Option<&'static str> {
    let tokens = Tokenizer::new(&PostgreSqlDialect {}, text).tokenize_with_location().ok()?;
    let mut statements = tokens.split(|token| token.token == Token::SemiColon);
    unsupported::form_of(statements.find(|statement| parse(statement.to_vec()).is_err())?)
}

/// An expression with another name for a column. Names of functions, tables and types stay. It goes by words alone, so the caller checks the result.
pub(crate) fn with_column_renamed(text: &str, old: &str, new: &str) -> String {
    let tokens =
        Tokenizer::new(&PostgreSqlDialect {}, text).with_unescape(false).tokenize().unwrap_or_default();
    let written = |(place, token): (usize, &Token)| {
        let is_old = matches!(token, Token::Word(word) if old == if word.quote_style.is_some() { word.value.clone() } else { word.value.to_lowercase() });
        let is_other = matches!(tokens.get(place + 1), Some(Token::LParen | Token::Period))
            || tokens[..place].last() == Some(&Token::DoubleColon);
        if is_old && !is_other { new.to_owned() } else { token.to_string() }
    };
    tokens.iter().enumerate().map(written).collect()
}

/// `SELECT … INTO` is an older way to write `CREATE TABLE … AS`.
fn into_table(statement: Statement) -> Result<Statement> {
    let Statement::Query(mut query) = statement else { return Ok(statement) };
    let into = if let SetExpr::Select(select) = &mut *query.body { select.into.take() } else { None };
    let Some(SelectInto { temporary, targets, .. }) = into else { return Ok(Statement::Query(query)) };
    let temporary = if temporary { "TEMPORARY " } else { "" };
    let Some(Statement::CreateTable(mut create)) =
        statements(&format!("CREATE {temporary}TABLE made AS SELECT 1"))?.pop()
    else {
        return Err(SqlError::internal("a statement was lost"));
    };
    create.name = match &targets[..] {
        [Expr::Identifier(name)] => vec![name.clone()].into(),
        [Expr::CompoundIdentifier(names)] => names.clone().into(),
        _ => return Err(SqlError::new(state::SYNTAX_ERROR, "SELECT INTO requires a single table name")),
    };
    create.query = Some(query);
    Ok(Statement::CreateTable(create))
}

/// Reads an expression.
///
/// # Errors
/// `42601`.
pub fn expression(text: &str) -> Result<Expr> {
    let dialect = PostgreSqlDialect {};
    let parser = Parser::new(&dialect).with_recursion_limit(DEPTH_MAX).try_with_sql(text);
    parser.and_then(|mut parser| parser.parse_expr()).map_err(|error| syntax_error(error, text))
}

/// The first words of a text in upper case, comments left out: for what has to be known before it is read.
pub fn first_words(text: &str, count: usize) -> Vec<String> {
    let dialect = PostgreSqlDialect {};
    let tokens = Tokenizer::new(&dialect, text).tokenize().unwrap_or_default();
    let word = |token: Token| match token {
        Token::Word(Word { value, .. }) => Some(value.to_uppercase()),
        _ => None,
    };
    tokens.into_iter().filter_map(word).take(count).collect()
}

/// A statement with a question mark instead of each constant, and without comments; nothing if it cannot be read.
pub fn without_constants(text: &str) -> String {
    let dialect = PostgreSqlDialect {};
    let mut short = String::with_capacity(text.len());
    for token in Tokenizer::new(&dialect, text).tokenize().unwrap_or_default() {
        match token {
            Token::Whitespace(_) if short.is_empty() || short.ends_with(' ') => {}
            Token::Whitespace(_) => short.push(' '),
            Token::Number(..)
            | Token::SingleQuotedString(_)
            | Token::DollarQuotedString(_)
            | Token::EscapedStringLiteral(_)
            | Token::UnicodeStringLiteral(_)
            | Token::NationalStringLiteral(_)
            | Token::HexStringLiteral(_)
            | Token::SingleQuotedByteStringLiteral(_) => short.push('?'),
            Token::SemiColon | Token::EOF => {}
            other => write!(short, "{other}").unwrap_or_default(),
        }
    }
    short.truncate(short.trim_end().len());
    short
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_that_the_parser_does_not_know_are_understood() {
        for text in
            ["COPY t FROM STDIN WITH (FREEZE on)", "SELECT 1; copy t to stdout (format csv, header OFF)"]
        {
            statements(text).expect("is known");
        }
        for text in ["VACUUM", "vacuum analyze t", "VACUUM (FULL, VERBOSE) t", "VACUUM (ANALYZE)"] {
            assert!(matches!(statements(text).expect("is known")[..], [Statement::Vacuum(_)]), "{text}");
        }
        for (text, known) in [
            ("CREATE USER ada WITH ENCRYPTED PASSWORD 'x'", "CREATE ROLE ada LOGIN PASSWORD 'x'"),
            ("create user \"Ada\"", "CREATE ROLE \"Ada\" LOGIN"),
            ("ALTER USER ada PASSWORD 'y'", "ALTER ROLE ada WITH PASSWORD 'y'"),
            ("DROP USER IF EXISTS ada, bob", "DROP ROLE IF EXISTS ada, bob"),
            ("SELECT 1 FOR NO KEY UPDATE NOWAIT", "SELECT 1"),
            ("SELECT 1 FROM t FOR SHARE", "SELECT 1 FROM t FOR SHARE"),
            ("SELECT 1 OPERATOR(pg_catalog.=) ANY (a)", "SELECT 1 = ANY(a)"),
            ("SELECT 1 FROM ONLY t FETCH FIRST 1 ROWS ONLY", "SELECT 1 FROM t FETCH FIRST 1 ROWS ONLY"),
            (
                "SELECT 1 OFFSET (1) ROWS FETCH NEXT ((2 + 3)) ROWS ONLY",
                "SELECT 1 LIMIT ((2 + 3)) OFFSET (1) ROWS",
            ),
            (
                "(SELECT 1 FETCH FIRST ($1) ROW ONLY) FETCH FIRST ($2) ROW ONLY",
                "(SELECT 1 LIMIT ($1)) LIMIT ($2)",
            ),
            ("SELECT 1 FETCH FIRST (2) ROWS WITH TIES", "SELECT 1 FETCH FIRST ROWS WITH TIES"),
            ("BEGIN READ ONLY, NOT DEFERRABLE", "BEGIN READ ONLY"),
            ("SET TRANSACTION READ ONLY, DEFERRABLE", "SET TRANSACTION READ ONLY"),
            ("COMMENT ON CONSTRAINT c ON s.t IS 'x'", "COMMENT ON COLLATION s.t.c IS 'x'"),
            ("GRANT reader, writer TO ada", "GRANT ROLE reader, ROLE writer TO ada"),
            ("REVOKE reader FROM ada", "REVOKE ROLE reader FROM ada"),
            ("GRANT SELECT ON t TO ada", "GRANT SELECT ON t TO ada"),
        ] {
            assert_eq!(statements(text).expect("is known")[0].to_string(), known);
        }
        let ties =
            |ones: usize| format!("SELECT 1 FETCH FIRST ({}) ROWS WITH TIES", vec!["1"; ones].join("+"));
        assert!(statements(&ties(31)).is_ok() && statements(&ties(32)).is_err());
        let many = "FETCH FIRST (1) ROWS ONLY ".repeat(100_000);
        assert!(statements(&format!("SELECT 1 {many}")).is_err());
        let join = statements("SELECT * FROM t JOIN header ON true").expect("is known");
        assert_eq!(join[0].to_string(), "SELECT * FROM t JOIN header ON true");
    }
}
