//! The types of the extension `ltree`: label paths, and the two kinds of pattern that match them.

mod label;
mod lquery;
mod ltxtquery;
mod path;

pub use label::LabelPattern;
pub use lquery::{Level, Lquery};
pub use ltxtquery::{Ltxtquery, Operation};
pub use path::Ltree;
