//! The functions, operators and casts of dates, times and intervals.

mod arguments;
mod arithmetic;
pub(crate) mod bucket;
pub(crate) mod bucket_grid;
mod constructors;
mod conversions;
mod current;
mod extract;
pub(crate) mod gapfill;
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
