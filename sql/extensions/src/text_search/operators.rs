//! The functions and operators on `tsvector` and `tsquery` values.

use super::{TEXTS, array_of, scalar_at};
use std::collections::BTreeSet;
use trandb_sql_expr::functions::{Environment, Function, Run, f, float_at, int_at, invalid};
use trandb_sql_types::data_types::Type::{self, Bool, Float4, Int4, Text, Tsquery, Tsvector};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::text_search::{
    Operator, Position, Query, Ranking, TsQuery, TsVector, VectorBuilder, weight_of,
};
use trandb_sql_types::value::{Scalar, Value};

/// The default values of the weights D, C, B and A.
const DEFAULT_WEIGHTS: [f32; 4] = [0.1, 0.2, 0.4, 1.0];

fn vector(args: &[Value], at: usize) -> Result<&TsVector> {
    scalar_at(args, at)
}

fn query(args: &[Value], at: usize) -> Result<&TsQuery> {
    scalar_at(args, at)
}

/// The elements of an array, or a single value.
fn elements(value: &Value) -> &[Value] {
    if let Value::Array(array) = value { &array.elements } else { std::slice::from_ref(value) }
}

fn lexeme_set(value: &Value) -> BTreeSet<&[u8]> {
    elements(value).iter().filter_map(Value::as_text).map(str::as_bytes).collect()
}

fn null_element(array: &str) -> SqlError {
    SqlError::new(state::NULL_VALUE_NOT_ALLOWED, format!("{array} array may not contain nulls"))
}

fn weight(label: &Value) -> Result<u8> {
    let label = label.as_text().ok_or_else(|| null_element("weight"))?;
    label
        .chars()
        .next()
        .and_then(weight_of)
        .ok_or_else(|| invalid(format!("unrecognized weight: \"{label}\"")))
}

fn set_weight(args: &[Value], _: &Environment) -> Result<Value> {
    let (weight, only) = (weight(&args[1])?, args.get(2).map(lexeme_set));
    let changed = vector(args, 0)?.map(|lexeme| {
        let is_meant = only.as_ref().is_none_or(|only| only.contains(lexeme.text));
        Some(lexeme.positions().map(|at| if is_meant { Position { weight, ..at } } else { at }).collect())
    });
    changed.map(Value::scalar)
}

fn delete(args: &[Value], _: &Environment) -> Result<Value> {
    let deleted = lexeme_set(&args[1]);
    vector(args, 0)?
        .map(|lexeme| (!deleted.contains(lexeme.text)).then(|| lexeme.positions().collect()))
        .map(Value::scalar)
}

fn filter(args: &[Value], _: &Environment) -> Result<Value> {
    let weights = elements(&args[1]).iter().map(weight).collect::<Result<BTreeSet<u8>>>()?;
    let filtered = vector(args, 0)?.map(|lexeme| {
        let kept: Vec<Position> = lexeme.positions().filter(|at| weights.contains(&at.weight)).collect();
        Some(kept).filter(|kept| !kept.is_empty())
    });
    filtered.map(Value::scalar)
}

fn of_array(args: &[Value], _: &Environment) -> Result<Value> {
    let mut builder = VectorBuilder::default();
    for element in elements(&args[0]) {
        match element.as_text().ok_or_else(|| null_element("lexeme"))? {
            "" => return Err(SqlError::new("2200F", "lexeme array may not contain empty strings")),
            lexeme => builder.add(lexeme.as_bytes(), [])?,
        }
    }
    builder.finish().map(Value::scalar)
}

fn join(operator: Operator, args: &[Value]) -> Result<Value> {
    TsQuery::new(Query::join(operator, query(args, 0)?.0.clone(), query(args, 1)?.0.clone()))
        .map(Value::scalar)
}

fn lexemes(query: &TsQuery) -> BTreeSet<&str> {
    query.0.iter().flat_map(Query::terms).map(|term| &*term.text).collect()
}

fn weights(values: &[Value]) -> Result<[f32; 4]> {
    if values.len() < DEFAULT_WEIGHTS.len() {
        return Err(SqlError::new(state::ARRAY_SUBSCRIPT_ERROR, "array of weight is too short"));
    }
    if values.iter().any(Value::is_null) {
        return Err(null_element("weight"));
    }
    let weights: [f32; 4] = std::array::from_fn(|at| {
        Some(float_at(values, at) as f32).filter(|given| *given >= 0.0).unwrap_or(DEFAULT_WEIGHTS[at])
    });
    if weights.iter().all(|weight| *weight <= 1.0) {
        Ok(weights)
    } else {
        Err(invalid("weight out of range"))
    }
}

fn rank(args: &[Value], method: fn(&Ranking<'_>) -> Result<f32>) -> Result<Value> {
    let (weights, args) = match args {
        [Value::Array(given), rest @ ..] => (weights(&given.elements)?, rest),
        _ => (DEFAULT_WEIGHTS, args),
    };
    let Some(query) = &query(args, 1)?.0 else { return Ok(Value::Float(0.0)) };
    Ok(Value::Float(
        method(&Ranking { weights, vector: vector(args, 0)?, query, normalization: int_at(args, 2) })?.into(),
    ))
}

const RANK: Run = |args, _| rank(args, |ranking| ranking.by_frequency());
const RANK_CD: Run = |args, _| rank(args, |ranking| ranking.by_cover_density());
const MATCHES: Run = |args, _| vector(args, 0)?.matches(query(args, 1)?).map(Value::Bool);
const IS_MATCHED: Run = |args, _| vector(args, 1)?.matches(query(args, 0)?).map(Value::Bool);
const CONCAT: Run = |args, _| vector(args, 0)?.concat(vector(args, 1)?).map(Value::scalar);

const WEIGHTS: Type = Type::Array(&Float4);
const QUERIES: &[Type] = &[Tsquery, Tsquery];

pub(super) const FUNCTIONS: &[Function] = &[
    f("@@", &[Tsvector, Tsquery], Bool, MATCHES),
    f("@@", &[Tsquery, Tsvector], Bool, IS_MATCHED),
    f("@@@", &[Tsvector, Tsquery], Bool, MATCHES),
    f("@@@", &[Tsquery, Tsvector], Bool, IS_MATCHED),
    f("ts_match_vq", &[Tsvector, Tsquery], Bool, MATCHES),
    f("||", &[Tsvector, Tsvector], Tsvector, CONCAT),
    f("tsvector_concat", &[Tsvector, Tsvector], Tsvector, CONCAT),
    f("length", &[Tsvector], Int4, |args, _| Ok(Value::Int(vector(args, 0)?.lexemes().count() as i64))),
    f("strip", &[Tsvector], Tsvector, |args, _| {
        vector(args, 0)?.map(|_| Some(Vec::new())).map(Value::scalar)
    }),
    f("setweight", &[Tsvector, Text], Tsvector, set_weight),
    f("setweight", &[Tsvector, Text, TEXTS], Tsvector, set_weight),
    f("ts_delete", &[Tsvector, Text], Tsvector, delete),
    f("ts_delete", &[Tsvector, TEXTS], Tsvector, delete),
    f("ts_filter", &[Tsvector, TEXTS], Tsvector, filter),
    f("array_to_tsvector", &[TEXTS], Tsvector, of_array),
    f("tsvector_to_array", &[Tsvector], TEXTS, |args, _| {
        Ok(array_of(vector(args, 0)?.lexemes().map(|lexeme| Value::text(lexeme.word()))))
    }),
    f("&&", QUERIES, Tsquery, |args, _| join(Operator::And, args)),
    f("||", QUERIES, Tsquery, |args, _| join(Operator::Or, args)),
    f("<->", QUERIES, Tsquery, |args, _| join(Operator::Phrase(1), args)),
    f("tsquery_phrase", QUERIES, Tsquery, |args, _| join(Operator::Phrase(1), args)),
    f("tsquery_phrase", &[Tsquery, Tsquery, Int4], Tsquery, |args, _| {
        join(Operator::phrase(int_at(args, 2))?, args)
    }),
    f("!!", &[Tsquery], Tsquery, |args, _| {
        TsQuery::new(query(args, 0)?.0.clone().map(Query::negated)).map(Value::scalar)
    }),
    f("@>", QUERIES, Bool, |args, _| {
        Ok(lexemes(query(args, 0)?).is_superset(&lexemes(query(args, 1)?)).into())
    }),
    f("<@", QUERIES, Bool, |args, _| {
        Ok(lexemes(query(args, 0)?).is_subset(&lexemes(query(args, 1)?)).into())
    }),
    f("numnode", &[Tsquery], Int4, |args, _| Ok(Value::Int(query(args, 0)?.node_count() as i64))),
    f("querytree", &[Tsquery], Text, |args, _| match query(args, 0)?.0.as_ref().map(Query::indexable) {
        Some(None) => Ok("T".into()),
        indexable => Ok(TsQuery(indexable.flatten()).text().into()),
    }),
    f("ts_rewrite", &[Tsquery, Tsquery, Tsquery], Tsquery, |args, _| {
        query(args, 0)?.rewritten(query(args, 1)?, query(args, 2)?).map(Value::scalar)
    }),
    f("ts_rewrite", &[Tsquery, Text], Tsquery, |_, _| {
        Err(SqlError::unsupported("ts_rewrite with a SELECT command"))
    }),
    f("ts_rank", &[Tsvector, Tsquery], Float4, RANK),
    f("ts_rank", &[Tsvector, Tsquery, Int4], Float4, RANK),
    f("ts_rank", &[WEIGHTS, Tsvector, Tsquery], Float4, RANK),
    f("ts_rank", &[WEIGHTS, Tsvector, Tsquery, Int4], Float4, RANK),
    f("ts_rank_cd", &[Tsvector, Tsquery], Float4, RANK_CD),
    f("ts_rank_cd", &[Tsvector, Tsquery, Int4], Float4, RANK_CD),
    f("ts_rank_cd", &[WEIGHTS, Tsvector, Tsquery], Float4, RANK_CD),
    f("ts_rank_cd", &[WEIGHTS, Tsvector, Tsquery, Int4], Float4, RANK_CD),
];
