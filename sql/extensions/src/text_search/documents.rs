//! The functions that parse a text or the strings of a JSON document.

use super::{TEXTS, array_of, configured, default_configuration, scalar_at};
use std::sync::Arc;
use trandb_sql_expr::functions::{Environment, Function, Run, f, int_at, invalid, local, stable, text_at};
use trandb_sql_types::data_types::Type::{
    self, Bool, Json as Plain, Jsonb, Regconfig, Regdictionary, Text, Tsquery, Tsvector,
};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::text_search::{Configuration, Headline, TsQuery, TsVector, lexize, unaccent};
use trandb_sql_types::value::{Json, Value, write_json_string};

fn text_vector(args: &[Value], environment: &Environment) -> Result<Value> {
    let (configuration, args) = configured(args, environment)?;
    TsVector::of_words(&configuration.words(text_at(args, 0))?).map(Value::scalar)
}

/// The kinds of JSON token that a filter selects.
fn selected_kinds(filter: Option<&Value>) -> Result<Vec<&'static str>> {
    let Some(Value::Json(filter)) = filter else { return Ok(vec!["string"]) };
    let flags = if let Json::Array(flags) = &**filter { &flags[..] } else { std::slice::from_ref(&**filter) };
    let kind = |flag: &Json| {
        let is_named = |kind: &&str| matches!(flag, Json::Text(name) if name.eq_ignore_ascii_case(kind));
        let kind = ["string", "numeric", "boolean", "key", "all"].into_iter().find(is_named);
        kind.ok_or_else(|| invalid(format!("wrong flag in flag array: {flag}")))
    };
    flags.iter().map(kind).collect()
}

/// The text of a `json` or `jsonb` value.
fn json_text(document: &Value) -> String {
    match document {
        Value::Json(json) => json.to_string(),
        other => other.as_text().unwrap_or_default().to_owned(),
    }
}

fn json_vector(args: &[Value], environment: &Environment) -> Result<Value> {
    let (configuration, args) = configured(args, environment)?;
    let (kinds, text, mut words) = (selected_kinds(args.get(1))?, json_text(&args[0]), Vec::new());
    let mut tokens = Json::tokens(&text).peekable();
    while let Some(token) = tokens.next() {
        let kind = match token.as_bytes()[0] {
            b'"' if tokens.peek() == Some(&":") => "key",
            b'"' => "string",
            b't' | b'f' => "boolean",
            b'-' | b'0'..=b'9' => "numeric",
            _ => continue,
        };
        if kinds.contains(&kind) || kinds.contains(&"all") {
            let mut own = configuration.words(&Json::unquoted(token)?.unwrap_or_default())?;
            // The gap keeps a phrase from matching across two values.
            own.extend(own.iter().any(Option::is_some).then_some(None));
            words.append(&mut own);
        }
    }
    TsVector::of_words(&words).map(Value::scalar)
}

fn query(
    args: &[Value],
    environment: &Environment,
    build: fn(Configuration, &str) -> Result<TsQuery>,
) -> Result<Value> {
    let (configuration, args) = configured(args, environment)?;
    build(configuration, text_at(args, 0)).map(Value::scalar)
}

const QUERY: Run = |args, environment| query(args, environment, Configuration::query);
const PLAIN_QUERY: Run = |args, environment| query(args, environment, Configuration::plain_query);
const PHRASE_QUERY: Run = |args, environment| query(args, environment, Configuration::phrase_query);
const WEB_QUERY: Run = |args, environment| query(args, environment, Configuration::web_query);

fn text_matches(args: &[Value], environment: &Environment) -> Result<Value> {
    let (configuration, args) = configured(args, environment)?;
    let vector = TsVector::of_words(&configuration.words(text_at(args, 0))?)?;
    Ok(Value::Bool(match args[1].as_text() {
        Some(text) => vector.matches(&configuration.plain_query(text)?)?,
        None => vector.matches(scalar_at(args, 1)?)?,
    }))
}

fn text_headline(args: &[Value], environment: &Environment) -> Result<Value> {
    let (configuration, args) = configured(args, environment)?;
    Headline::parse(text_at(args, 2))?
        .of(text_at(args, 0), configuration, scalar_at(args, 1)?)
        .map(Value::text)
}

fn json_headline(args: &[Value], environment: &Environment) -> Result<Value> {
    let (configuration, args) = configured(args, environment)?;
    let (headline, text, mut out) = (Headline::parse(text_at(args, 2))?, json_text(&args[0]), String::new());
    let mut tokens = Json::tokens(&text).peekable();
    while let Some(token) = tokens.next() {
        if token.starts_with('"') && tokens.peek() != Some(&":") {
            let string = Json::unquoted(token)?.unwrap_or_default();
            write_json_string(&headline.of(&string, configuration, scalar_at(args, 1)?)?, &mut out);
            trandb_sql_types::value::size::check(out.len())?;
        } else {
            out += token;
        }
    }
    Ok(if matches!(args[0], Value::Json(_)) { Value::Json(Arc::new(Json::parse(&out)?)) } else { out.into() })
}

fn lexemes(args: &[Value], environment: &Environment) -> Result<Option<Vec<String>>> {
    lexize(int_at(args, 0) as u32, text_at(args, 1), environment.semantics().has_corrected_stemmers)
}

/// A function that uses the session's default configuration.
const fn by_default(name: &'static str, args: &'static [Type], returns: Type, run: Run) -> Function {
    local(stable(f(name, args, returns, run)))
}

pub(super) const FUNCTIONS: &[Function] = &[
    f("to_tsvector", &[Regconfig, Text], Tsvector, text_vector),
    by_default("to_tsvector", &[Text], Tsvector, text_vector),
    f("to_tsvector", &[Regconfig, Jsonb], Tsvector, json_vector),
    by_default("to_tsvector", &[Jsonb], Tsvector, json_vector),
    f("to_tsvector", &[Regconfig, Plain], Tsvector, json_vector),
    by_default("to_tsvector", &[Plain], Tsvector, json_vector),
    f("jsonb_to_tsvector", &[Regconfig, Jsonb, Jsonb], Tsvector, json_vector),
    by_default("jsonb_to_tsvector", &[Jsonb, Jsonb], Tsvector, json_vector),
    f("json_to_tsvector", &[Regconfig, Plain, Jsonb], Tsvector, json_vector),
    by_default("json_to_tsvector", &[Plain, Jsonb], Tsvector, json_vector),
    f("to_tsquery", &[Regconfig, Text], Tsquery, QUERY),
    by_default("to_tsquery", &[Text], Tsquery, QUERY),
    f("plainto_tsquery", &[Regconfig, Text], Tsquery, PLAIN_QUERY),
    by_default("plainto_tsquery", &[Text], Tsquery, PLAIN_QUERY),
    f("phraseto_tsquery", &[Regconfig, Text], Tsquery, PHRASE_QUERY),
    by_default("phraseto_tsquery", &[Text], Tsquery, PHRASE_QUERY),
    f("websearch_to_tsquery", &[Regconfig, Text], Tsquery, WEB_QUERY),
    by_default("websearch_to_tsquery", &[Text], Tsquery, WEB_QUERY),
    f("ts_headline", &[Regconfig, Text, Tsquery], Text, text_headline),
    by_default("ts_headline", &[Text, Tsquery], Text, text_headline),
    f("ts_headline", &[Regconfig, Text, Tsquery, Text], Text, text_headline),
    by_default("ts_headline", &[Text, Tsquery, Text], Text, text_headline),
    f("ts_headline", &[Regconfig, Jsonb, Tsquery], Jsonb, json_headline),
    by_default("ts_headline", &[Jsonb, Tsquery], Jsonb, json_headline),
    f("ts_headline", &[Regconfig, Jsonb, Tsquery, Text], Jsonb, json_headline),
    by_default("ts_headline", &[Jsonb, Tsquery, Text], Jsonb, json_headline),
    f("ts_headline", &[Regconfig, Plain, Tsquery], Plain, json_headline),
    by_default("ts_headline", &[Plain, Tsquery], Plain, json_headline),
    f("ts_headline", &[Regconfig, Plain, Tsquery, Text], Plain, json_headline),
    by_default("ts_headline", &[Plain, Tsquery, Text], Plain, json_headline),
    by_default("@@", &[Text, Text], Bool, text_matches),
    by_default("@@", &[Text, Tsquery], Bool, text_matches),
    by_default("get_current_ts_config", &[], Regconfig, |_, environment| {
        Ok(Value::Int(default_configuration(environment)?.into()))
    }),
    f("ts_lexize", &[Regdictionary, Text], TEXTS, |args, environment| {
        Ok(lexemes(args, environment)?.map_or(Value::Null, array_of))
    }),
    f("unaccent", &[Text], Text, |args, _| Ok(unaccent(text_at(args, 0)).into())),
    f("unaccent", &[Regdictionary, Text], Text, |args, environment| {
        Ok(lexemes(args, environment)?
            .into_iter()
            .flatten()
            .next()
            .map_or_else(|| args[1].clone(), Value::text))
    }),
];
