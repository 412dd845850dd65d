//! Full-text search.
//!
//! ```text
//! text ──parser──▶ tokens ──configuration──▶ lexemes with positions ──▶ tsvector ──matching, ranking──▶ result
//! ```
//!
//! **Caveat:** stored vectors and index expressions depend on the parser, the stop words and the stemmers, so none of them may change.

mod configuration;
mod headline;
mod literal;
mod matching;
pub(crate) mod parser;
mod query;
mod query_builder;
mod query_parser;
mod rank;
mod rewrite;
#[cfg(test)]
mod tests;
pub(crate) mod trigram;
mod vector;

pub(crate) use configuration::{
    Configuration, configuration_name, configuration_oid, configurations, dictionaries, dictionary_name,
    dictionary_oid, lexize, unaccent,
};
pub(crate) use headline::Headline;
pub(crate) use query::{Operator, Query, TsQuery};
pub(crate) use rank::Ranking;
pub(crate) use vector::{Position, TsVector, VectorBuilder, weight_of};
