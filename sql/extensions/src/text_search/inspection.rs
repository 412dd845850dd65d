//! The set-returning functions that show tokens and lexemes.

use super::{TEXTS, array_of, configured, scalar_at};
use trandb_sql_expr::functions::rows::{Rows, f, one, rows};
use trandb_sql_expr::functions::{Environment, RowsFunction, text_at};
use trandb_sql_types::data_types::Type::{self, Int2, Int4, Regconfig, Regdictionary, Text, Tsvector};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::text_search::TsVector;
use trandb_sql_types::value::text_search::parser::{KINDS, tokens};
use trandb_sql_types::value::{Row, Value};

/// The rows of a function that returns none for a NULL argument.
fn strict(args: &[Value], make: impl FnOnce() -> Result<Vec<Row>>) -> Result<Rows> {
    if args.iter().any(Value::is_null) { one([]) } else { rows(make()?.into_iter()) }
}

/// The OID of the only row in `pg_ts_parser`.
const PARSER_OID: u32 = 3722;

fn check_parser(parser: &Value) -> Result<()> {
    let name =
        trandb_sql_types::value::to_text(parser, if parser.as_int().is_some() { Type::Oid } else { Text });
    match name.as_str() {
        _ if parser.as_int() == Some(PARSER_OID.into()) => Ok(()),
        "default" | "pg_catalog.default" => Ok(()),
        _ => Err(SqlError::new(
            state::UNDEFINED_OBJECT,
            format!("text search parser \"{name}\" does not exist"),
        )),
    }
}

fn token_types(args: &[Value], _: &Environment) -> Result<Rows> {
    strict(args, || {
        check_parser(&args[0])?;
        Ok(KINDS
            .into_iter()
            .zip(1..)
            .map(|((alias, description), id)| vec![Value::Int(id), alias.into(), description.into()])
            .collect())
    })
}

fn parse(args: &[Value], _: &Environment) -> Result<Rows> {
    strict(args, || {
        check_parser(&args[0])?;
        Ok(tokens(text_at(args, 1))?
            .into_iter()
            .map(|token| vec![Value::Int(token.kind as i64), token.text.into()])
            .collect())
    })
}

fn debug(args: &[Value], environment: &Environment) -> Result<Rows> {
    strict(args, || {
        let (configuration, args) = configured(args, environment)?;
        let rows = tokens(text_at(args, 0))?.into_iter().map(|token| {
            let ((alias, description), dictionary) =
                (KINDS[token.kind as usize - 1], configuration.dictionary(token));
            let oid = dictionary.map(|dictionary| i64::from(dictionary.oid()));
            let lexemes =
                dictionary.map_or(Value::Null, |dictionary| array_of(dictionary.lexeme(token.text)));
            vec![
                alias.into(),
                description.into(),
                token.text.into(),
                array_of(oid),
                oid.map_or(Value::Null, Value::Int),
                lexemes,
            ]
        });
        Ok(rows.collect())
    })
}

fn unnest(args: &[Value], _: &Environment) -> Result<Rows> {
    strict(args, || {
        let rows = scalar_at::<TsVector>(args, 0)?.lexemes().map(|lexeme| {
            let known = |array| if lexeme.is_stripped() { Value::Null } else { array };
            let numbers = array_of(lexeme.positions().map(|at| i64::from(at.number)));
            let weights = array_of(lexeme.positions().map(|at| at.label().to_string()));
            vec![Value::text(lexeme.word()), known(numbers), known(weights)]
        });
        Ok(rows.collect())
    })
}

const DEBUG_COLUMNS: &[(&str, Type)] = &[
    ("alias", Text),
    ("description", Text),
    ("token", Text),
    ("dictionaries", Type::Array(&Regdictionary)),
    ("dictionary", Regdictionary),
    ("lexemes", TEXTS),
];

pub(crate) const ROWS: &[RowsFunction] = &[
    f("ts_token_type", &[Text], 0, &[("tokid", Int4), ("alias", Text), ("description", Text)], token_types),
    f("ts_parse", &[Text, Text], 0, &[("tokid", Int4), ("token", Text)], parse),
    f(
        "ts_token_type",
        &[Type::Oid],
        0,
        &[("tokid", Int4), ("alias", Text), ("description", Text)],
        token_types,
    ),
    f("ts_parse", &[Type::Oid, Text], 0, &[("tokid", Int4), ("token", Text)], parse),
    f("ts_stat", &[Text, Text], 1, &[("word", Text), ("ndoc", Int4), ("nentry", Int4)], |_, _| {
        Err(SqlError::unsupported("ts_stat").hint("Group the rows of unnest(tsvector)."))
    }),
    f("ts_debug", &[Text], 0, DEBUG_COLUMNS, debug),
    f("ts_debug", &[Regconfig, Text], 0, DEBUG_COLUMNS, debug),
    f(
        "unnest",
        &[Tsvector],
        0,
        &[("lexeme", Text), ("positions", Type::Array(&Int2)), ("weights", TEXTS)],
        unnest,
    ),
];
