//! The functions and operators of `pg_trgm`.

use super::{Environment, Function, f, float_at, invalid, local, resolve, stable, text_at, volatile};
use std::sync::Arc;
use trandb_sql_types::budget::reserve;
use trandb_sql_types::data_types::Type::{self, Bool, Float4, Text};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::text_search::trigram::Measure::{self, StrictWord, Whole, Word};
use trandb_sql_types::value::text_search::trigram::{Trigram, distinct};
use trandb_sql_types::value::{Array, Value};

/// The name and the default of a measure's threshold.
fn setting(measure: Measure) -> (&'static str, f64) {
    match measure {
        Whole => ("pg_trgm.similarity_threshold", 0.3),
        Word => ("pg_trgm.word_similarity_threshold", 0.6),
        StrictWord => ("pg_trgm.strict_word_similarity_threshold", 0.5),
    }
}

/// The least similarity that the operators accept.
pub fn threshold(measure: Measure, environment: &Environment) -> f64 {
    let (name, default) = setting(measure);
    environment.setting(name).and_then(|text| text.parse().ok()).unwrap_or(default)
}

/// `first` is the position of the argument that is searched for in the other.
fn similarity(measure: Measure, first: usize, args: &[Value]) -> Result<f32> {
    measure.similarity(text_at(args, first), text_at(args, 1 - first))
}

fn is_similar(measure: Measure, first: usize, args: &[Value], environment: &Environment) -> Result<Value> {
    Ok(Value::Bool(f64::from(similarity(measure, first, args)?) >= threshold(measure, environment)))
}

fn real(number: f32) -> Result<Value> {
    Ok(Value::Float(number.into()))
}

fn set_limit(args: &[Value], environment: &Environment) -> Result<Value> {
    let (name, limit) = (setting(Whole).0, float_at(args, 0) as f32);
    if !(0.0..=1.0).contains(&limit) {
        return Err(invalid(format!("{limit} is outside the valid range for parameter \"{name}\" (0 .. 1)")));
    }
    (resolve("set_config", &[Text, Text, Bool])?.run)(
        &[name.into(), limit.to_string().into(), false.into()],
        environment,
    )?;
    real(limit)
}

const TWO: &[Type] = &[Text, Text];

pub(super) const FUNCTIONS: &[Function] = &[
    f("similarity", TWO, Float4, |args, _| real(similarity(Whole, 0, args)?)),
    f("word_similarity", TWO, Float4, |args, _| real(similarity(Word, 0, args)?)),
    f("strict_word_similarity", TWO, Float4, |args, _| real(similarity(StrictWord, 0, args)?)),
    f("<->", TWO, Float4, |args, _| real(1.0 - similarity(Whole, 0, args)?)),
    f("<<->", TWO, Float4, |args, _| real(1.0 - similarity(Word, 0, args)?)),
    f("<->>", TWO, Float4, |args, _| real(1.0 - similarity(Word, 1, args)?)),
    f("<<<->", TWO, Float4, |args, _| real(1.0 - similarity(StrictWord, 0, args)?)),
    f("<->>>", TWO, Float4, |args, _| real(1.0 - similarity(StrictWord, 1, args)?)),
    local(stable(f("%", TWO, Bool, |args, session| is_similar(Whole, 0, args, session)))),
    local(stable(f("<%", TWO, Bool, |args, session| is_similar(Word, 0, args, session)))),
    local(stable(f("%>", TWO, Bool, |args, session| is_similar(Word, 1, args, session)))),
    local(stable(f("<<%", TWO, Bool, |args, session| is_similar(StrictWord, 0, args, session)))),
    local(stable(f("%>>", TWO, Bool, |args, session| is_similar(StrictWord, 1, args, session)))),
    local(stable(f("show_limit", &[], Float4, |_, session| real(threshold(Whole, session) as f32)))),
    volatile(f("set_limit", &[Float4], Float4, set_limit)),
    f("show_trgm", &[Text], Type::Array(&Text), |args, _| {
        reserve(text_at(args, 0).len() * 2 * size_of::<Trigram>())?;
        let trigrams =
            distinct(text_at(args, 0)).into_iter().map(|trigram| String::from_iter(trigram).into());
        Ok(Value::Array(Arc::new(Array::of(trigrams.collect()))))
    }),
];
