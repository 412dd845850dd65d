//! The functions, operators and casts of dates, times and intervals.

mod arguments;
mod arithmetic;
pub mod bucket;
pub mod bucket_grid;
mod constructors;
mod conversions;
mod current;
mod extract;
pub mod gapfill;
mod truncate;

pub(super) use conversions::CASTS;

pub(super) const TABLES: &[&[super::Function]] = &[
    arithmetic::FUNCTIONS,
    bucket::FUNCTIONS,
    constructors::FUNCTIONS,
    conversions::FUNCTIONS,
    current::FUNCTIONS,
    extract::FUNCTIONS,
    truncate::FUNCTIONS,
];
