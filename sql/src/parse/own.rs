//! Statements that the parser has no tree for. It reads them as the call of a procedure that has the statement's name, with the rest of its
//! text, and what that says is read here.

use super::rewrite::{end_of_name, is_word, places};
use crate::error::{Result, SqlError, state};
use sqlparser::ast::{
    Expr, Function, FunctionArg, FunctionArgExpr, FunctionArguments, ObjectName, Statement, Value,
};
use sqlparser::dialect::PostgreSqlDialect;
use sqlparser::parser::Parser;
use sqlparser::tokenizer::{Token, TokenWithSpan, Whitespace};

const OWNER: &str = "ALTER OWNER";
const DATABASE: &str = "ALTER DATABASE";
const SEQUENCE: &str = "ALTER SEQUENCE";
const CONSTRAINTS: &str = "SET CONSTRAINTS";
const REFRESH: &str = "REFRESH MATERIALIZED VIEW";

/// A statement that was read here.
#[derive(Debug, Clone, PartialEq)]
pub enum Own {
    /// `ALTER … OWNER TO …`.
    Owner {
        /// The kind of object, as the statement has it.
        kind: String,
        /// The object.
        name: ObjectName,
        /// Its new owner.
        owner: ObjectName,
    },
    /// `ALTER DATABASE … RENAME TO …`.
    RenameDatabase {
        /// Its name.
        old: ObjectName,
        /// Its next name.
        new: ObjectName,
    },
    /// `ALTER SEQUENCE`.
    Sequence {
        /// `IF EXISTS`.
        if_exists: bool,
        /// The sequence, and how it is to be: a `CREATE SEQUENCE`.
        wanted: Box<Statement>,
        /// `RESTART`, and with which number.
        restart: Option<Option<i64>>,
    },
    /// `SET CONSTRAINTS`.
    Constraints {
        /// Which ones; none: all.
        names: Vec<ObjectName>,
        /// They are looked at when the transaction ends.
        wait: bool,
    },
    /// `REFRESH MATERIALIZED VIEW`.
    Refresh {
        /// The view.
        name: ObjectName,
        /// It is to have rows.
        with_data: bool,
    },
}

/// The statement that a call stands for; none if it is a call.
///
/// # Errors
/// `42601` where it cannot be read.
pub fn own(call: &Function) -> Result<Option<Own>> {
    let FunctionArguments::List(list) = &call.args else { return Ok(None) };
    let text = |arg: &FunctionArg| match arg {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(Expr::Value(value))) => match &value.value {
            Value::SingleQuotedString(text) | Value::EscapedStringLiteral(text) => Some(text.clone()),
            _ => None,
        },
        _ => None,
    };
    let Some(texts) = list.args.iter().map(text).collect::<Option<Vec<String>>>() else { return Ok(None) };
    let statement = call.name.0.first().and_then(|part| part.as_ident()).map_or("", |name| &name.value);
    Ok(Some(match (statement, &texts[..]) {
        (OWNER, [kind, name, owner]) => {
            Own::Owner { kind: kind.clone(), name: name_in(name)?, owner: name_in(owner)? }
        }
        (DATABASE, [old, new]) => Own::RenameDatabase { old: name_in(old)?, new: name_in(new)? },
        (SEQUENCE, [if_exists, wanted, restart]) => {
            let wanted = super::statements(wanted)?.pop();
            let number = || {
                let message = format!("RESTART requires a number, not \"{restart}\"");
                restart.parse().map_err(|_| SqlError::new(state::SYNTAX_ERROR, message))
            };
            let restart = match &**restart {
                "" => None,
                "RESTART" => Some(None),
                _ => Some(Some(number()?)),
            };
            let wanted =
                wanted.ok_or_else(|| SqlError::new(state::SYNTAX_ERROR, "a sequence has no name"))?;
            Own::Sequence { if_exists: !if_exists.is_empty(), wanted: Box::new(wanted), restart }
        }
        (CONSTRAINTS, [names, when]) => {
            let is_all = names.eq_ignore_ascii_case("all");
            let names = names.split(',').filter(|_| !is_all).map(name_in).collect::<Result<_>>()?;
            let wait = match when.to_lowercase().as_str() {
                "deferred" => true,
                "immediate" => false,
                _ => {
                    return Err(SqlError::new(
                        state::SYNTAX_ERROR,
                        format!("syntax error at or near \"{when}\""),
                    ));
                }
            };
            Own::Constraints { names, wait }
        }
        (REFRESH, [name, no_data]) => Own::Refresh { name: name_in(name)?, with_data: no_data.is_empty() },
        _ => return Ok(None),
    }))
}

/// Reads the name of an object.
///
/// # Errors
/// `42601`.
pub fn name_in(text: &str) -> Result<ObjectName> {
    let parser = Parser::new(&PostgreSqlDialect {}).try_with_sql(text);
    parser
        .and_then(|mut parser| parser.parse_object_name(false))
        .map_err(|error| super::syntax_error(error, text))
}

/// Writes a statement as a call, if it is one of these.
pub(super) fn as_call(tokens: &mut Vec<TokenWithSpan>) {
    let places = places(tokens);
    let is = |number: usize, names: &[&str]| {
        places.get(number).is_some_and(|&place| is_word(&tokens[place].token, names))
    };
    let end = tokens.iter().rposition(|token| !is_end(&token.token)).map_or(0, |last| last + 1);
    let rest = |from: usize, to: usize| {
        places.get(from).map_or(String::new(), |&place| text_of(&tokens[place..to.max(place)]))
    };
    let call = if is(0, &["refresh"]) && is(1, &["materialized"]) && is(2, &["view"]) {
        let name = if is(3, &["concurrently"]) { 4 } else { 3 };
        let with = (name..places.len()).find(|&number| is(number, &["with"]));
        let no_data = with.is_some_and(|with| is(with + 1, &["no"]) && is(with + 2, &["data"]));
        let to = with.map_or(end, |with| places[with]);
        (REFRESH, vec![rest(name, to), if no_data { "NO DATA".to_owned() } else { String::new() }])
    } else if is(0, &["set"]) && is(1, &["constraints"]) {
        let last = places.len() - 1;
        (CONSTRAINTS, vec![rest(2, places[last]), rest(last, end)])
    } else if is(0, &["alter"]) && !is(1, &["table"]) {
        let count = places.len();
        if count > 4 && is(count - 3, &["owner"]) && is(count - 2, &["to"]) {
            let name = if is(2, &["view", "table", "language"]) { 3 } else { 2 };
            let kind = places[1..name].iter().map(|&place| tokens[place].token.to_string().to_uppercase());
            (
                OWNER,
                vec![kind.collect::<Vec<_>>().join(" "), rest(name, places[count - 3]), rest(count - 1, end)],
            )
        } else if count == 6 && is(1, &["database"]) && is(3, &["rename"]) && is(4, &["to"]) {
            (DATABASE, vec![rest(2, places[3]), rest(5, end)])
        } else if count > 4 && is(count - 3, &["rename"]) && is(count - 2, &["to"]) {
            // `ALTER TABLE` renames sequences and views as well.
            let words = if is(1, &["materialized"]) { 2 } else { 1 };
            if is(words, &["sequence", "view"]) {
                tokens[places[words]].token = Token::make_keyword("TABLE");
                tokens.drain(places[1]..places[words]);
            }
            return;
        } else if is(1, &["sequence"]) {
            let if_exists = is(2, &["if"]) && is(3, &["exists"]);
            let name = if if_exists { 4 } else { 2 };
            let behind = end_of_name(tokens, places.get(name).copied().unwrap_or(end)).min(end);
            let mut wanted = tokens[behind..end].to_vec();
            let restart = super::sequence::in_order(&mut wanted);
            let wanted = format!("CREATE SEQUENCE {} {}", rest(name, behind), text_of(&wanted));
            (SEQUENCE, vec![if if_exists { "IF EXISTS".to_owned() } else { String::new() }, wanted, restart])
        } else {
            return;
        }
    } else {
        return;
    };
    let (Some(&first), (name, args)) = (places.first(), call) else { return };
    let span = tokens[first].span;
    let mut call = vec![
        Token::make_keyword("CALL"),
        Token::Whitespace(Whitespace::Space),
        Token::make_word(name, Some('"')),
        Token::LParen,
    ];
    for arg in args {
        if call.last() != Some(&Token::LParen) {
            call.push(Token::Comma);
        }
        call.push(Token::SingleQuotedString(arg));
    }
    call.push(Token::RParen);
    tokens.splice(first..end, call.into_iter().map(|token| TokenWithSpan { token, span }));
}

fn is_end(token: &Token) -> bool {
    matches!(token, Token::SemiColon | Token::EOF | Token::Whitespace(_))
}

fn text_of(tokens: &[TokenWithSpan]) -> String {
    tokens.iter().map(|token| token.token.to_string()).collect::<String>().trim().to_owned()
}
