//! Full-text search.
//!
//! ```text
//! text ──parser──▶ tokens ──configuration──▶ lexemes with positions ──▶ tsvector ──matching, ranking──▶ result
//! ```
//!
//! **Caveat:** stored vectors and index expressions depend on the parser, the stop words and the stemmers, so none of them may change
//! in an existing database.

mod configuration;
mod headline;
mod literal;
mod matching;
pub mod parser;
mod query;
mod query_builder;
mod query_parser;
mod rank;
mod rewrite;
mod stemmers;
#[cfg(test)]
mod tests;
pub mod trigram;
mod vector;

pub use configuration::{
    Configuration, configuration_name, configuration_oid, configurations, dictionaries, dictionary_name,
    dictionary_oid, lexize, unaccent,
};
pub use headline::Headline;
pub use query::{Operator, Query, TsQuery};
pub use rank::Ranking;
pub use vector::{Position, TsVector, VectorBuilder, weight_of};
